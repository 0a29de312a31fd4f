// The inside of group_consumer.h, shared by group_consumer.c (where it is, and what it is given),
// group_words.c (what it says) and nobody else.
#pragma once

#include "tests/simulation/clients/group_consumer.h"
#include "tests/simulation/clients/plain_client.h"

enum { SAID_MAX = 8 }; // acknowledgements that are not answered

struct held {
    struct ledger_place place;
    uint64_t attachment;
    uint64_t extended_for; // the attachment over which it was last extended
    int64_t at_ns;
    int64_t work_until_ns; // it is worked on for so long, and nothing else is said of it
    uint32_t attempt;
    bool is_chosen;
};

// An acknowledgement that is not answered.
struct said {
    uint64_t id;       // 0: none
    struct held *held; // of what
    uint32_t count;
    uint64_t attachment;
    bool is_exact; // each of them was named
};

// "Still at it", until it is answered.
struct extension {
    uint64_t id; // 0: none
    int64_t at_ns;
    uint64_t attachment;
    struct ledger_place *places;
    uint32_t count;
};

struct group_consumer {
    struct plain_client client;
    struct ledger *ledger;
    uint8_t index;
    struct random random;
    struct happening next;   // connect, hop, fail
    struct happening act;    // say something of what it holds
    struct happening extend; // say what it works on
    uint64_t request_last;
    uint64_t attach; // the request; 0: none
    bool is_attached;
    bool is_settled;
    bool creates;
    unsigned unreached_count; // refusals of a start at an id that the cluster had not reached
    bool starts_early;        // at the beginning, because the start of its ledger was refused
    bool is_dying;            // of what it was given
    bool is_stopping;         // it has said so
    bool has_named_read;      // and what it had read
    bool is_dismissed;  // the node has ended the attachment, which is not a failure of its events
    bool has_hung;      // something went silent since its last word, and that is counted
    int64_t hung_at_ns; // when that had come
    int64_t word_at_ns; // when it acknowledged or refused something last
    int64_t hung_until_ns; // by which word something silent had ended
    unsigned coordinator;
    unsigned hint; // where it was sent to; UINT32_MAX: nowhere
    uint64_t attachment;
    uint32_t in_flight_max;
    uint64_t credit_bytes;
    struct instant silent_until;
    struct instant heard_at;
    struct instant asked_at; // to be attached
    struct instant attached_at;
    uint32_t asked_lives[HOSTS_WITH_PATHS_MAX]; // by machine, when it asked
    uint32_t coordinator_life;                  // in which it answered
    struct ledger_route route;                  // of its node, when it heard that it is attached
    struct held *held;                          // in the order in which it came
    uint32_t held_count;
    uint32_t held_capacity;
    struct said said[SAID_MAX];
    struct extension extension;
};

static inline bool chance(struct group_consumer *consumer, unsigned percent)
{
    return random_below(&consumer->random, 100) < percent;
}

static inline int64_t between(struct group_consumer *consumer, int64_t low, int64_t high)
{
    return low + (int64_t)random_below(&consumer->random, (uint64_t)(high - low));
}

static inline struct world *world_of(const struct group_consumer *consumer)
{
    return consumer->ledger->world;
}

static inline bool knows_extend(const struct group_consumer *consumer)
{
    return (consumer->client.features & FEATURE_EXTEND) != 0;
}

void words_init(struct group_consumer *consumer);
void words_start(struct group_consumer *consumer);
void words_deinit(struct group_consumer *consumer);
void words_act_in(struct group_consumer *consumer, int64_t ms_max);
void words_take_answer(struct group_consumer *consumer, const struct reply *reply);
bool words_holds(const struct group_consumer *consumer, struct ledger_place place);
// What it has said is not answered any more.
void words_forget(struct group_consumer *consumer);
// It leaves, and says so; mostly also what it has read.
void words_stop(struct group_consumer *consumer);
