// Bounds how many subscriptions of a loop have a read open in the store. An open read holds
// iterators and buffers, so the others wait for a place, and hold nothing meanwhile.
#pragma once

#include <stdint.h>

#include "proto/base/list.h"

struct filter;
struct read;

enum ticket_state {
    TICKET_OUTSIDE,
    TICKET_WAITING,
    TICKET_READING, // it has a place, and a step in the store
    TICKET_IDLE,    // it has a place, which it loses if another read needs it
};

enum pool_kind {
    // The first steps of each reader.
    POOL_BOUNDED_READS,
    POOL_DIRECT_TAILS,    // of one name, or of everything
    POOL_SEARCHING_TAILS, // with a pattern or conditions
    // Later steps.
    POOL_REPLAYS,
    POOL_SEARCHES, // backwards
    POOL_KINDS,
};

// The claim of one reader. Its read is parked whenever it loses its place.
struct place_ticket {
    struct read *read;
    enum ticket_state state;
    enum pool_kind first_pool;
    struct place_pool *pool;
    struct list_node link;
    uint32_t steps;       // since place_ticket_renew
    uint32_t place_steps; // in its present place
    uint64_t idle_turn;
};

struct place_pool {
    uint32_t free_count;
    struct list_node waiting;
    struct list_node idle; // the longest first
    bool serves_newest;
};

struct read_places {
    struct place_pool pools[POOL_KINDS];
    uint64_t turn;
};

// Each pool gets at least one of the places.
void read_places_init(struct read_places *places, uint32_t count);

void place_ticket_init(struct place_ticket *ticket, struct read *read);

// Chooses the pool of the reader's first steps.
void place_ticket_classify(struct place_ticket *ticket, const struct filter *filter, bool is_tail);

// The reader's next steps count as its first ones.
static inline void place_ticket_renew(struct place_ticket *ticket)
{
    ticket->steps = 0;
}

// Asks to run the next step. Returns true if it can start now. Otherwise read_places_grant returns
// the ticket later.
bool read_places_request(struct read_places *places, struct place_ticket *ticket);

// Returns a waiting ticket whose step can start now, or NULL.
struct place_ticket *read_places_grant(struct read_places *places);

// Call it when a step has come back. Does nothing for a ticket without a place.
void read_places_end_step(struct read_places *places, struct place_ticket *ticket);

// Gives up the place, or the wait for it. No step may be in the store.
void read_places_leave(struct place_ticket *ticket);

// A reader keeps an idle place until the next turn, so that its client can take the step first.
static inline void read_places_begin_turn(struct read_places *places)
{
    places->turn++;
}

// Whether a waiting ticket will get an idle place in the next turn.
bool read_places_need_turn(const struct read_places *places);
