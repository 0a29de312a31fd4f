// Most reads end after a few steps, and must not wait for replays. So first steps have pools of
// their own, one for each kind of reader: a crowd that reconnects consists of tails, and does not
// hold up a read with an end, or a tail that need not search. Such a pool serves its newest and its
// oldest ticket alternately, so a newcomer overtakes the crowd of its own kind, which still moves.
//
// Replays take turns in another pool. A search backwards begins again when it is parked, so it
// keeps its place until it ends. Such searches have the last pool, where they hold up nobody else.

#include "server/delivery/read_places.h"

#include <assert.h>

#include "storage/store.h"

enum {
    BRIEF_POOLS = POOL_REPLAYS,
    BRIEF_PLACES_MAX = 8 * BRIEF_POOLS, // a newcomer may wait for a pool's steps to end
    BRIEF_STEPS_MAX = 4,
    PLACE_STEPS_MAX = 16, // before a place is passed on, if others wait
};

static void pool_init(struct place_pool *pool, uint32_t count)
{
    pool->free_count = count > 0 ? count : 1;
    list_init(&pool->waiting);
    list_init(&pool->idle);
}

void read_places_init(struct read_places *places, uint32_t count)
{
    uint32_t brief = count / 2 < BRIEF_PLACES_MAX ? count / 2 : BRIEF_PLACES_MAX;
    uint32_t searches = (count - brief) / 4;
    *places = (struct read_places){0};
    for (unsigned i = 0; i < BRIEF_POOLS; i++) {
        pool_init(&places->pools[i], (brief + BRIEF_POOLS - 1) / BRIEF_POOLS);
    }
    pool_init(&places->pools[POOL_REPLAYS], count - brief - searches);
    pool_init(&places->pools[POOL_SEARCHES], searches);
}

void place_ticket_init(struct place_ticket *ticket, struct read *read)
{
    *ticket = (struct place_ticket){.read = read};
    list_init(&ticket->link);
}

void place_ticket_classify(struct place_ticket *ticket, const struct filter *filter, bool is_tail)
{
    enum pool_kind tails = read_may_search(filter) ? POOL_SEARCHING_TAILS : POOL_DIRECT_TAILS;
    ticket->first_pool = is_tail ? tails : POOL_BOUNDED_READS;
}

void read_places_leave(struct place_ticket *ticket)
{
    assert(ticket->state != TICKET_READING);
    if (ticket->state == TICKET_IDLE) {
        ticket->pool->free_count++;
    }
    list_remove(&ticket->link);
    ticket->state = TICKET_OUTSIDE;
}

static void begin_step(struct place_ticket *ticket)
{
    list_remove(&ticket->link);
    ticket->state = TICKET_READING;
    ticket->steps += ticket->steps < UINT32_MAX;
    ticket->place_steps++;
}

static void take_place(struct place_pool *pool, struct place_ticket *ticket)
{
    assert(pool->free_count > 0);
    pool->free_count--;
    ticket->pool = pool;
    ticket->place_steps = 0;
    begin_step(ticket);
}

static enum pool_kind pool_for(const struct place_ticket *ticket)
{
    if (ticket->steps < BRIEF_STEPS_MAX) {
        return ticket->first_pool;
    }
    bool is_search = ticket->read->kind == READ_LAST || ticket->read->kind == READ_NEIGHBOR;
    return is_search ? POOL_SEARCHES : POOL_REPLAYS;
}

bool read_places_request(struct read_places *places, struct place_ticket *ticket)
{
    assert(ticket->state == TICKET_OUTSIDE || ticket->state == TICKET_IDLE);
    enum pool_kind kind = pool_for(ticket);
    struct place_pool *pool = &places->pools[kind];
    bool must_pass_on = kind == POOL_REPLAYS && ticket->place_steps >= PLACE_STEPS_MAX &&
                        !list_is_empty(&pool->waiting);
    if (ticket->state == TICKET_IDLE && ticket->pool == pool && !must_pass_on) {
        begin_step(ticket);
        return true;
    }
    read_places_leave(ticket);
    if (pool->free_count > 0 && list_is_empty(&pool->waiting)) {
        take_place(pool, ticket);
        return true;
    }
    read_park(ticket->read);
    ticket->state = TICKET_WAITING;
    list_append(&pool->waiting, &ticket->link);
    return false;
}

// Whether the pool has a waiting ticket and a place for it. Takes an idle place back if need be.
static bool can_grant(struct read_places *places, struct place_pool *pool)
{
    if (list_is_empty(&pool->waiting)) {
        return false;
    }
    if (pool->free_count == 0 && !list_is_empty(&pool->idle)) {
        struct place_ticket *idle = container_of(pool->idle.next, struct place_ticket, link);
        if (idle->idle_turn != places->turn) {
            read_park(idle->read);
            read_places_leave(idle);
        }
    }
    return pool->free_count > 0;
}

struct place_ticket *read_places_grant(struct read_places *places)
{
    for (enum pool_kind kind = 0; kind < POOL_KINDS; kind++) {
        struct place_pool *pool = &places->pools[kind];
        if (!can_grant(places, pool)) {
            continue;
        }
        struct list_node *link = pool->waiting.next;
        if (kind < POOL_REPLAYS) {
            pool->serves_newest = !pool->serves_newest;
            link = pool->serves_newest ? pool->waiting.previous : link;
        }
        struct place_ticket *ticket = container_of(link, struct place_ticket, link);
        take_place(pool, ticket);
        return ticket;
    }
    return NULL;
}

void read_places_end_step(struct read_places *places, struct place_ticket *ticket)
{
    if (ticket->state == TICKET_READING) {
        ticket->state = TICKET_IDLE;
        ticket->idle_turn = places->turn;
        list_append(&ticket->pool->idle, &ticket->link);
    }
}

bool read_places_need_turn(const struct read_places *places)
{
    for (enum pool_kind kind = 0; kind < POOL_KINDS; kind++) {
        const struct place_pool *pool = &places->pools[kind];
        if (!list_is_empty(&pool->waiting) && !list_is_empty(&pool->idle)) {
            return true;
        }
    }
    return false;
}
