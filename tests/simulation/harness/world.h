// A simulated cluster: machines, the network between them, clients, the history of what they saw,
// and one source of randomness. One seed decides everything.
#pragma once

#include "proto/base/random.h"
#include "tests/simulation/checks/check_once.h"
#include "tests/simulation/checks/check_second_copy.h"
#include "tests/simulation/checks/check_ticks.h"
#include "tests/simulation/checks/exceptions.h"
#include "tests/simulation/checks/health_watch.h"
#include "tests/simulation/checks/history.h"
#include "tests/simulation/checks/removal_book.h"
#include "tests/simulation/checks/series_book.h"
#include "tests/simulation/checks/timer_book.h"
#include "tests/simulation/checks/voting_watch.h"
#include "tests/simulation/harness/network.h"
#include "tests/simulation/harness/options.h"
#include "tests/simulation/harness/rare.h"
#include "tests/simulation/harness/schedule.h"

struct machine;
struct producer;
struct consumer;
struct ledger;
struct reader;
struct upkeep;
struct admin;
struct tokens;
struct access_book;
struct cause_book;
struct latest_reader;
struct number_reader;
struct numbered_client;
struct ambush;
struct remover;
struct redis_clients;
struct timer_client;
struct devices;
struct device_book;

enum { MESSAGE_KINDS = 128 };

// What members said to each other, by kind (enum peer_kind).
struct messages_sent {
    uint64_t messages[MESSAGE_KINDS];
    uint64_t bytes[MESSAGE_KINDS]; // of whole frames
};

struct violation {
    const char *check; // NULL: none
    struct instant at;
    char text[600];
    bool is_excused; // see exception_end_run
};

struct world {
    struct options options;
    struct schedule schedule;
    struct random random;
    struct network network;
    struct machine **machines;
    unsigned machines_count;
    struct producer **producers;
    unsigned producers_count;
    struct consumer **consumers;
    unsigned consumers_count;
    struct numbered_client **numbered;
    unsigned numbered_count;
    struct number_reader *number_reader;
    struct latest_reader *latest_reader;
    struct operations operations; // of the numbered clients
    struct redis_clients *redis;
    struct devices *devices;
    struct device_book *device_book;
    struct series_book series;
    struct voting_watch voting;
    struct ambush *ambush;
    struct removal_book removals;
    struct remover *remover;
    struct timer_book timers;
    struct timer_client *timer_client;
    struct rare_set seen;
    uint64_t exceptions; // a bit for each `enum exception` that a checker has used
    struct reader *reader;
    struct upkeep *upkeep;
    struct ledger **ledgers; // of durable subscriptions
    unsigned ledgers_count;
    struct happening upgrade; // upgrade.h
    struct happening look;    // at what nodes hold of groups
    struct admin *admin;
    struct tokens *tokens;
    struct access_book *access;
    struct cause_book *causes;
    struct machine *trial; // beside them, from a backup; or NULL
    struct machine *lone;  // the only member, when it was put back to a backup
    struct history history;
    struct ticks_book ticks;
    struct health_watch health;
    struct second_copy_book second_copies;
    struct messages_sent sent;
    struct violation violation;
    uint32_t clusters;     // how often one was founded from a backup, when all disks were lost
    bool is_calm;          // no more faults, everything is healed
    bool is_recovering;    // the operator has not finished with a loss
    bool has_slow_syncs;   // of seconds, now or earlier
    bool has_large_caches; // of the leaders; see long_faults.c
    bool is_traced;        // printed as it happens
    uint64_t trace;        // hash of all that happened
    uint64_t wall_ms;      // of instant 0
    uint64_t age_ms;       // of the first logs, at that instant
};

// The first violation counts; the run ends with it.
void world_violation(struct world *world, const char *check, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

// Something happened: goes into the hash, and is printed when traced.
void world_trace(struct world *world, const char *what, uint64_t a, uint64_t b, uint64_t c);

static inline void world_note(struct world *world, enum rare situation)
{
    world->seen.has[situation] = true;
}

static inline struct instant world_after(const struct world *world, int64_t ns)
{
    return (struct instant){.ns = world->schedule.now.ns + ns};
}

static inline struct instant world_after_ms(const struct world *world, int64_t ms)
{
    return world_after(world, ms * 1000000);
}

// The time that a right clock shows at this instant.
static inline uint64_t world_true_ms(const struct world *world, struct instant at)
{
    return world->wall_ms + (uint64_t)(at.ns / 1000000);
}

// low <= result < high
static inline int64_t world_between(struct world *world, int64_t low, int64_t high)
{
    return low + (int64_t)random_below(&world->random, (uint64_t)(high - low));
}

static inline bool world_chance(struct world *world, unsigned percent)
{
    return random_below(&world->random, 100) < percent;
}

// The cluster_timeout of a machine that starts.
uint32_t world_draw_timeout_ms(struct world *world);
