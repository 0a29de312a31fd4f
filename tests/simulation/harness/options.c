// Each subject has a generator of its own. So what a run is like does not depend on how it goes,
// and a change to one subject leaves most of planted_seeds valid.
#include "tests/simulation/harness/options.h"

#include <sys/param.h>

#include "proto/base/limits.h"
#include "proto/base/random.h"

enum { PRODUCERS_QUICK = 2 }; // so many may produce as often as they like

static const unsigned FORGETTING_SIZES[] = {1, 2, 2, 3, 3, 3, 4};

static bool chance(struct random *random, unsigned percent)
{
    return random_below(random, 100) < percent;
}

// For a subject that needs only one draw.
static bool has_drawn(const struct options *options, uint64_t salt, unsigned percent)
{
    struct random random;
    random_init(&random, options->seed ^ salt << 32);
    return chance(&random, percent);
}

static void choose_faults(struct options *options, struct random *random)
{
    options->crashes = chance(random, 60);
    options->partitions = chance(random, 60);
    options->cuts = chance(random, 50);
    options->slow_paths = chance(random, 40);
    options->freezes = chance(random, 40);
    options->slow_disks = chance(random, 30);
    options->disk_faults = chance(random, 40);
    options->clock_jumps = chance(random, 20);
    options->wiped_disks = options->nodes >= 3 && chance(random, 15);
    options->old_disks = options->nodes >= 2 && chance(random, 10);
    options->cloned_disks = options->nodes >= 3 && chance(random, 8);
    options->hostile = chance(random, 20);
    options->poison = options->nodes >= 3 && chance(random, 12);
    options->damage = options->nodes >= 2 && chance(random, 15);
    if (options->damage) {
        options->wiped_disks = options->old_disks = options->cloned_disks = false;
        options->poison = false;
    }
}

// What a scenario judges must not come from something else.
static void choose_scenario(struct options *options)
{
    struct random random;
    random_init(&random, options->seed ^ 0x5ce9a610ULL);
    if (options->nodes < 3 || options->scenario != SCENARIO_NONE) {
        return;
    }
    if (chance(&random, 25)) {
        options->scenario = SCENARIO_NONE + 1 + (unsigned)random_below(&random, SCENARIO_FORK - 1);
    } else if (chance(&random, 7)) {
        options->scenario = SCENARIO_FORK;
    } else if (chance(&random, 12)) {
        options->scenario = SCENARIO_PAUSES;
    } else {
        return;
    }
    if (options->scenario == SCENARIO_GAPS) {
        return;
    }
    options->crashes = options->partitions = options->cuts = options->slow_paths = false;
    options->freezes = options->disk_faults = options->poison = options->damage = false;
    options->wiped_disks = options->old_disks = options->cloned_disks = false;
    options->is_heavy = false;
    options->batch_max = options->batch_max > 40 ? 40 : options->batch_max;
    options->producers = options->nodes + 1;
    options->consumers = 4;
    options->stable_percent = options->scenario == SCENARIO_ALONE ? 100 : 60;
}

// Faults go on, except those of disks: what is lost with them is what the backup lacks.
static void choose_restore(struct options *options)
{
    struct random random;
    random_init(&random, options->seed ^ 0xc22a6dULL);
    if (!chance(&random, 6) || options->scenario != SCENARIO_NONE) {
        return;
    }
    options->scenario = SCENARIO_REPLACE + (unsigned)random_below(&random, 3);
    if (options->scenario == SCENARIO_REPLACE && options->nodes < 3) {
        options->scenario = SCENARIO_ANEW;
    }
    options->wiped_disks = options->old_disks = options->cloned_disks = false;
    options->poison = options->damage = options->is_heavy = options->clock_jumps = false;
}

// Only in a small cluster. All faults go on that leave the disks intact.
static void choose_departures(struct options *options)
{
    if (!has_drawn(options, 0xde9a, 6) || options->nodes < 2 || options->nodes > 5) {
        return;
    }
    options->scenario = SCENARIO_DEPARTURES;
    options->wiped_disks = options->old_disks = options->cloned_disks = false;
    options->poison = options->damage = options->is_heavy = false;
}

static bool founds_from_backup(const struct options *options)
{
    return options->scenario == SCENARIO_ANEW || options->scenario == SCENARIO_TRIAL;
}

// A machine alone goes back to a backup. It relies on its clock.
static void choose_backup(struct options *options)
{
    if (options->nodes == 1 && has_drawn(options, 0xbac0, 33) &&
        options->scenario == SCENARIO_NONE) {
        options->old_disks = true;
        options->clock_jumps = false;
        options->ledgers = 0;
    }
}

// A strand that forks has events in it that count on one node alone.
static void choose_ledgers(struct options *options)
{
    struct random random;
    random_init(&random, options->seed ^ 0x9209955ULL);
    if (chance(&random, 50) && options->scenario != SCENARIO_FORK &&
        options->scenario != SCENARIO_ANEW) {
        options->ledgers = 1 + (unsigned)random_below(&random, 3);
    }
}

// Not where a scenario or the operator needs its machines as they are. Who leaves keeps its disk
// until it has left.
static void choose_upkeep(struct options *options)
{
    struct random random;
    random_init(&random, options->seed ^ 0x09ee9);
    if (options->scenario != SCENARIO_NONE || options->wiped_disks || options->old_disks ||
        options->cloned_disks || options->poison) {
        return;
    }
    options->clean_stops = chance(&random, 50);
    options->full_disks = chance(&random, 40);
    options->slow_clients = chance(&random, 40);
    options->leaves = options->nodes >= 3 && !options->crashes && !options->disk_faults;
}

// Few, because each costs as much as several others: in a cluster of more than 8 not everybody has
// a link to everybody.
static void choose_many(struct options *options)
{
    struct random random;
    random_init(&random, options->seed ^ 0x3a97c1e5ULL);
    if (chance(&random, 3)) {
        options->nodes = 9 + (unsigned)random_below(&random, 4);
    }
}

// Members need a secret.
static void choose_access(struct options *options)
{
    options->access = has_drawn(options, 0xacce, 9) && !founds_from_backup(options);
    options->has_secret |= options->access;
}

// Not where a scenario needs its links or its operator for itself.
static void choose_upgrade(struct options *options)
{
    options->upgrades = has_drawn(options, 0x09ad, 14) && options->scenario == SCENARIO_NONE;
}

// Three seeds of four. Aimed faults are left out where a scenario needs its machines as they are.
static void choose_numbered(struct options *options)
{
    struct random random;
    random_init(&random, options->seed ^ 0x5e41e5ULL);
    if (chance(&random, 75)) {
        options->numbered = 2 + (unsigned)random_below(&random, 2);
        options->numbered_think_ms = 100 + (unsigned)random_below(&random, 300);
        options->ambushes = options->crashes && options->partitions && !options->old_disks &&
                            !options->cloned_disks && !options->poison;
    }
}

// A node that has forgotten its ids relies on its clock. Only the numbered clients can follow a
// revert.
static enum long_fault choose_long_fault(const struct options *options, struct random *random)
{
    uint64_t dice = random_below(random, 100);
    bool may_revert = options->producers == 0 && !options->clock_jumps;
    if (dice < 4) {
        return LONG_FAULT_SLOW_DISK;
    }
    if (dice < 7) {
        return LONG_FAULT_SLOW_DISKS;
    }
    if (dice < 10) {
        return LONG_FAULT_FULL_DISK;
    }
    if (dice < 20 && may_revert) {
        return LONG_FAULT_UNNOTICED_REVERT;
    }
    return dice < 25 && may_revert ? LONG_FAULT_LAST_MEMBER : LONG_FAULT_NONE;
}

static void choose_voting(struct options *options, uint64_t seed, unsigned nodes)
{
    static const unsigned SIZES[] = {1, 2, 2, 2, 3, 3, 3, 3, 3, 3, 3, 3, 3, 4, 5, 5, 5, 6};
    struct random random;
    random_init(&random, seed ^ 0x707e5ULL);
    unsigned own = SIZES[random_below(&random, sizeof SIZES / sizeof *SIZES)];
    *options = (struct options){
        .seed = seed,
        .nodes = nodes > 0 ? nodes : own,
        .scenario = SCENARIO_VOTING,
        .numbered = 3,
        .ambushes = true,
        .faults_ms = 12000,
        .think_ms = 400,
        .batch_max = 1,
        .stable_percent = 100,
        .start_wait_ms = 500,
        .recent_bytes = 1 * MIB,
        .walk_bytes = 1 * MIB,
    };
    options->numbered_think_ms = 100 + (unsigned)random_below(&random, 200);
    options->producers = options->consumers = chance(&random, 30);
    options->latecomers = chance(&random, 25) ? (unsigned)random_below(&random, options->nodes) : 0;
    if (options->nodes >= 5 && chance(&random, 40)) {
        options->latecomers = options->nodes - 3;
    }
    options->compress = chance(&random, 30);
    options->cuts = chance(&random, 30);
    options->slow_paths = chance(&random, 30);
    options->slow_disks = chance(&random, 30);
    options->disk_faults = chance(&random, 15);
    options->clock_jumps = chance(&random, 20);
    options->slow_syncs = chance(&random, 10);
    options->torn_logs = chance(&random, 30);
    options->clean_stops = chance(&random, 15);
    options->full_disks = chance(&random, 10);
    options->damage = options->nodes >= 2 && chance(&random, 12);
    options->long_fault = choose_long_fault(options, &random);
    options->mixed_timeouts = options->long_fault == LONG_FAULT_NONE && chance(&random, 15);
}

// A node that is alone relies on its clock after a restore, and so does a new cluster.
static void choose_forgetting(struct options *options)
{
    struct random random;
    random_init(&random, options->seed ^ 0xf049e7ULL);
    options->forgets = true;
    options->policies = chance(&random, 65);
    options->ttls = chance(&random, 40);
    options->wrong_clock = chance(&random, 25) && !options->clock_jumps &&
                           !founds_from_backup(options) &&
                           (options->nodes > 1 || !options->old_disks);
    options->short_reads = chance(&random, 50) && !options->is_heavy;
    options->short_lists = chance(&random, 50);
}

// The scenarios that part the network need it for themselves.
static void choose_losses(struct options *options)
{
    struct random random;
    random_init(&random, options->seed ^ 0x1055e5ULL);
    options->vanishing = true;
    if (options->scenario != SCENARIO_NONE || options->upgrades ||
        !chance(&random, options->nodes >= 3 ? 40 : 20)) {
        return;
    }
    uint64_t kinds = options->nodes >= 3 && chance(&random, 75) ? 2 : 0;
    options->scenario = kinds ? SCENARIO_FORCED + random_below(&random, kinds) : SCENARIO_LOST;
    options->damage = options->scenario == SCENARIO_LOST;
    options->wiped_disks = options->old_disks = options->cloned_disks = options->poison = false;
    options->leaves = options->ambushes = options->is_heavy = false;
    options->faults_ms = 15000;
    if (options->scenario != SCENARIO_LOST) {
        options->partitions = options->slow_paths = options->slow_clients = false;
        options->producers = options->nodes;
    } else if (options->nodes == 1 || chance(&random, 40)) {
        // After a crash, a single node with a damaged chunk refuses to start.
        options->crashes = options->disk_faults = options->clean_stops = false;
    }
}

// The faults are those of a mixed run, with more damage and restores. The load is lower, and the
// run is shorter unless its scenario needs the time.
static void choose_short(struct options *options)
{
    struct random random;
    random_init(&random, options->seed ^ 0x5047ULL);
    if (options->scenario == SCENARIO_NONE && options->nodes >= 2 && chance(&random, 30)) {
        options->damage = true;
        options->wiped_disks = options->old_disks = options->cloned_disks = options->poison = false;
    }
    if (options->scenario == SCENARIO_NONE && !options->old_disks && !options->cloned_disks) {
        options->faults_ms = 10000;
    }
    options->steady_ms = 1000;
    options->think_ms = options->producers * (unsigned)options->faults_ms / 100;
    options->is_heavy = false;
    options->batch_max = MIN(options->batch_max, 20);
    options->event_bytes_max = 60;
    options->consumers = MIN(options->consumers, 3);
    options->ledgers = MIN(options->ledgers, 1);
    options->numbered = chance(&random, 50) ? MIN(options->numbered, 2) : 0;
    options->numbered_think_ms *= 2;
    options->ambushes &= options->numbered > 0;
}

// Redis clients share the namespaces and the checkers of the numbered clients.
static void choose_clients(struct options *options, enum run_kind kind)
{
    struct random random;
    random_init(&random, options->seed ^ 0x4e5bULL);
    bool is_reverted = options->long_fault >= LONG_FAULT_UNNOTICED_REVERT;
    options->redis =
        options->numbered > 0 && !is_reverted && chance(&random, kind == RUN_FORGETTING ? 60 : 30);
    options->linearizable_reads = chance(&random, 30);
    options->http = chance(&random, 35);
    options->latest = chance(&random, 50);
    options->has_dialogue = chance(&random, kind == RUN_NUMBERED     ? 10
                                            : kind == RUN_FORGETTING ? 40
                                                                     : 100);
    options->replies = !options->is_large && options->nodes > 1 && chance(&random, 50);
    if (options->replies && kind == RUN_NUMBERED && options->consumers > 0) {
        options->consumers = 3;
        options->stable_percent = 30;
    }
}

// Few, and only where no scenario or operator needs the machines as they are.
static void choose_rare_faults(struct options *options)
{
    struct random random;
    random_init(&random, options->seed ^ 0x107f5ULL);
    if (options->is_large || options->scenario != SCENARIO_NONE || options->upgrades ||
        options->wiped_disks || options->old_disks || options->cloned_disks || options->poison) {
        return;
    }
    options->torn_logs = chance(&random, 30);
    options->latecomers = options->nodes >= 4 && chance(&random, 15) ? 2 : 0;
    if (chance(&random, 10)) {
        options->long_fault = LONG_FAULT_SLOW_DISK + (unsigned)random_below(&random, 3);
    }
}

static void choose_by_kind(struct options *options, enum run_kind kind)
{
    bool is_mixed = kind == RUN_MIXED && !options->is_large;
    bool is_forgetting = kind == RUN_FORGETTING && !options->is_large;
    if (!options->is_large && kind != RUN_PLAIN) {
        choose_numbered(options);
    }
    if (is_forgetting || (is_mixed && has_drawn(options, 0x1055, 40))) {
        choose_losses(options);
    }
    if (is_forgetting || (is_mixed && has_drawn(options, 0xf049, 20))) {
        choose_forgetting(options);
    }
    if (kind == RUN_FORGETTING) {
        choose_short(options);
    }
    choose_clients(options, kind);
}

static void choose_dialogue(struct options *options, uint64_t seed, unsigned nodes)
{
    struct random random;
    random_init(&random, seed ^ 0xd1a106ULL);
    unsigned own = 1 + (unsigned)random_below(&random, 3);
    *options = (struct options){
        .seed = seed,
        .nodes = nodes > 0 ? nodes : own,
        .is_dialogue = true,
        .forgets = true,
        .start_wait_ms = 500,
        .recent_bytes = 1 * MIB,
        .walk_bytes = 1 * MIB,
    };
    options->compress = chance(&random, 50);
    options->short_lists = chance(&random, 50);
    options->linearizable_reads = chance(&random, 30);
}

const char *condition_name(enum condition condition)
{
    static const char *const NAMES[CONDITIONS_COUNT] = {
        "stopped",   "frozen",      "cut-off",        "full",    "slow-sync",   "slow-line",
        "send",      "send-uneven", "send-after-cut", "fetch",   "fetch-large", "fetch-after-stop",
        "neighbour", "heal",        "uneven",         "restart", "drawn"};
    return NAMES[condition];
}

const char *role_name(enum role role)
{
    return role == ROLE_LEADER ? "leader" : "follower";
}

void options_set_condition(struct options *options, enum condition condition, unsigned nodes)
{
    static const unsigned SIZES[] = {3, 3, 3, 3, 3, 3, 4, 5};
    static const unsigned DRAWN_SIZES[] = {2, 3, 3, 4, 4, 5, 5, 5, 5, 5, 6, 7};
    struct random random;
    random_init(&random, options->seed ^ 0x51c4ULL);
    if (condition == CONDITION_DRAWN) {
        options->nodes =
            DRAWN_SIZES[random_below(&random, sizeof DRAWN_SIZES / sizeof *DRAWN_SIZES)];
    } else if (condition_has_sites(condition)) {
        options->nodes = 5;
    } else {
        options->nodes = SIZES[random_below(&random, sizeof SIZES / sizeof *SIZES)];
    }
    options->nodes = nodes > 0 ? nodes : options->nodes;
    options->sickness.condition = condition;
    options->replies = chance(&random, 50);
}

// Consecutive seeds go through all conditions and roles. Half of them draw their layout.
static void choose_sick(struct options *options, uint64_t seed, unsigned nodes)
{
    uint64_t place = seed / ROLES_COUNT % (UINT64_C(2) * CONDITION_DRAWN);
    *options = (struct options){
        .seed = seed,
        .scenario = SCENARIO_VOTING,
        .has_sick_member = true,
        .sickness.role = seed % ROLES_COUNT,
        .producers = 3,
        .consumers = 2,
        .numbered = 2,
        .think_ms = 500,
        .numbered_think_ms = 600,
        .batch_max = 4,
        .event_bytes_max = 60,
        .start_wait_ms = 500,
        .recent_bytes = 4 * MIB,
        .walk_bytes = 1 * MIB,
    };
    options_set_condition(options, (enum condition)MIN(place, CONDITION_DRAWN), nodes);
}

static void choose_mixed(struct options *options, uint64_t seed, unsigned nodes, enum run_kind kind)
{
    struct random random;
    random_init(&random, seed ^ 0x5eed0f0971035ULL);
    unsigned own = 1 + (unsigned)random_below(&random, 7);
    own = kind == RUN_FORGETTING ? FORGETTING_SIZES[own - 1] : own;
    *options = (struct options){.seed = seed, .nodes = nodes > 0 ? nodes : own};
    if (nodes == 0 && kind != RUN_FORGETTING) {
        choose_many(options);
    }
    options->is_large = options->nodes > 16;
    options->producers = 1 + (unsigned)random_below(&random, options->nodes + 1);
    options->consumers = 1 + (unsigned)random_below(&random, 4);
    options->faults_ms = 26000 + (int64_t)random_below(&random, 4000);
    options->steady_ms = 4000;
    options->think_ms = 20 + (unsigned)random_below(&random, 150);
    if (options->producers > PRODUCERS_QUICK) { // each produce costs something on every node
        options->think_ms = options->think_ms * options->producers / PRODUCERS_QUICK;
    }
    options->batch_max = chance(&random, 30) ? 40 : 4;
    options->event_bytes_max = chance(&random, 15) ? 3000 : 60;
    options->is_heavy = chance(&random, 5);
    if (options->is_heavy) {
        options->batch_max = 200;
        options->event_bytes_max = 3000;
        options->think_ms *= 2;
    }
    options->stable_percent = chance(&random, 50) ? 40 : 0;
    options->compress = chance(&random, 60);
    options->has_secret = chance(&random, 30);
    options->recent_bytes = chance(&random, 80) ? 1 * MIB : 4 * MIB;
    options->reader_bytes = has_drawn(options, 0x4ead, 33) ? 32 * KIB : 0; // few places
    options->walk_bytes = 1 * MIB;
    options->start_wait_ms = 5000;
    if (options->is_large) {
        // every event is applied by every machine: more machines, fewer events
        options->think_ms = 200 + options->nodes;
        options->producers = 20;
        options->consumers = 0;
        options->batch_max = 4;
        options->event_bytes_max = 60;
        options->has_secret = false;
        options->recent_bytes = 256 * KIB;
        options->start_wait_ms = 1000; // it is waited for in full: nobody has links to all members
    } else {
        choose_faults(options, &random);
        choose_departures(options);
        choose_scenario(options);
        choose_restore(options);
        choose_ledgers(options);
        choose_backup(options);
        choose_upkeep(options);
        choose_access(options);
        choose_upgrade(options);
    }
    choose_by_kind(options, kind);
    choose_rare_faults(options);
    // Not where a strand forks: its owner must meet the others and be rescued.
    if (options->nodes > 8 && options->scenario != SCENARIO_FORK) {
        options->faults_ms /= 2;
    }
}

// The devices' events are not among the history's names, so the run has no other readers, no `rm`
// and no policy. No event is issued again under another id.
static void choose_devices(struct options *options, uint64_t seed, unsigned nodes)
{
    static const unsigned SIZES[] = {1, 2, 2, 3, 3, 3, 3, 3, 4};
    struct random random;
    random_init(&random, seed ^ 0xde71ce5ULL);
    unsigned own = SIZES[random_below(&random, sizeof SIZES / sizeof *SIZES)];
    *options = (struct options){
        .seed = seed,
        .nodes = nodes > 0 ? nodes : own,
        .devices = true,
        .vanishing = true,
        .forgets = true,
        .faults_ms = 15000,
        .steady_ms = 1000,
        .think_ms = 500,
        .batch_max = 4,
        .event_bytes_max = 60,
        .start_wait_ms = 2000,
        .recent_bytes = 1 * MIB,
        .walk_bytes = 1 * MIB,
    };
    choose_faults(options, &random);
    options->old_disks = options->cloned_disks = options->poison = false;
    options->wrong_clock = !options->clock_jumps && has_drawn(options, 0xc10c, 40);
    choose_upkeep(options);
    options->device_think_ms = 100 + (unsigned)random_below(&random, 300);
    options->producers = chance(&random, 30);
    options->compress = chance(&random, 50);
    options->recent_bytes = chance(&random, 25) ? 2 * KIB : options->recent_bytes;
    options->short_reads = chance(&random, 30);
    options->torn_logs = chance(&random, 20);
    options->access = options->has_secret = chance(&random, 15);
    options->has_stream = chance(&random, 15);
    if (options->nodes > 1 && chance(&random, 30)) {
        options->long_fault = LONG_FAULT_CUT;
        options->cut_ms =
            chance(&random, 4) ? 3600000 : 10000 + (int64_t)random_below(&random, 60000);
    }
}

// Small caches evict streams, forget notes and leave gaps in the recent blocks.
static void choose_loads(struct options *options)
{
    static const uint64_t CACHE_BYTES[] = {8 * KIB, 32 * KIB, 1 * MIB, 0};
    struct random random;
    random_init(&random, options->seed ^ 0x10adULL);
    options->loads = true;
    options->cache_bytes = CACHE_BYTES[random_below(&random, 4)];
    options->latest &= options->cache_bytes == 0; // its tables need that memory
    options->recent_bytes = chance(&random, 50) ? 2 * KIB : options->recent_bytes;
    options->has_dialogue = false;
}

// Tiny tables drop the lanes of unanswered produces.
static void choose_once(struct options *options)
{
    struct random random;
    random_init(&random, options->seed ^ 0x09ceULL);
    if (options->is_large) {
        return;
    }
    options->tags = chance(&random, 60);
    options->local_keys = chance(&random, 40);
    options->lanes_max = chance(&random, 20) ? 1U << random_below(&random, 5) : 0;
}

void options_from_seed(struct options *options, uint64_t seed, unsigned nodes, enum run_kind kind)
{
    bool has_timers = kind == RUN_TIMERS;
    bool has_loads = kind == RUN_LOADS;
    if (has_timers || has_loads) {
        struct random random;
        random_init(&random, seed ^ 0x71e4ULL);
        kind = chance(&random, 50) ? RUN_NUMBERED : RUN_FORGETTING;
    }
    if (kind == RUN_DIALOGUE) {
        choose_dialogue(options, seed, nodes);
    } else if (kind == RUN_SICK) {
        choose_sick(options, seed, nodes);
    } else if (kind == RUN_DEVICES) {
        choose_devices(options, seed, nodes);
    } else if (kind == RUN_NUMBERED) {
        choose_voting(options, seed, nodes);
        choose_clients(options, kind);
    } else {
        choose_mixed(options, seed, nodes, kind);
    }
    choose_once(options);
    options->timers = has_timers || kind == RUN_SICK;
    options->has_dialogue &= !has_timers;
    if (has_loads) {
        choose_loads(options);
    }
}
