// What a run is like: taken from its seed, or from the command line.
#pragma once

#include <stdbool.h>
#include <stdint.h>

enum { SIMULATION_NODES_MAX = 1000, REDIS_CLIENTS = 2 };

// A sequence of faults that aims at one promise (scenario.h).
enum scenario_kind {
    SCENARIO_NONE,
    SCENARIO_ALONE,  // a node starts with nobody to ask
    SCENARIO_LIE,    // a disk loses what it had synced
    SCENARIO_RETIRE, // a member is retired that some still reach
    SCENARIO_MESH,   // not everybody reaches everybody
    SCENARIO_GAPS,   // a peer leaves out chunks
    SCENARIO_FORK,   // a disk loses what it had synced, and its machine starts alone
    SCENARIO_PAUSES, // nodes are paused, lose their power, leave (pauses.h)
    // Nodes start from a backup (restores.h):
    SCENARIO_REPLACE, // one, in the place of a member whose disk is lost
    SCENARIO_ANEW,    // one, as a new cluster, when all disks are lost
    SCENARIO_TRIAL,   // one, as a cluster of its own beside the one that lives
    SCENARIO_LOST,    // every copy of a chunk is damaged, and given up (lost_range.h)
    // Events lie after the seal of a retired member (sealed_off.h):
    SCENARIO_FORCED,     // at members that were absent
    SCENARIO_AHEAD,      // in a backup
    SCENARIO_DEPARTURES, // members leave and are retired at any moment (departures.h)
    SCENARIO_VOTING, // a short run with numbered clients, whose faults aim at the voters (ambush.h)
    SCENARIOS,
};

// A fault that comes alone, after the others have been healed.
enum long_fault {
    LONG_FAULT_NONE,
    LONG_FAULT_SLOW_DISK, // long_faults.h
    LONG_FAULT_SLOW_DISKS,
    LONG_FAULT_FULL_DISK,
    LONG_FAULT_CUT,
    LONG_FAULT_UNNOTICED_REVERT, // reverts.h
    LONG_FAULT_LAST_MEMBER,
};

// The condition of one member (sick_member.h), or a layout of sites (layout.h).
enum condition {
    CONDITION_STOPPED,
    CONDITION_FROZEN,
    CONDITION_CUT_OFF,
    CONDITION_FULL,
    CONDITION_SLOW_SYNC,
    CONDITION_SLOW_LINE,
    CONDITION_SEND,             // it imports events
    CONDITION_SEND_UNEVEN,      // and one of its lines is half as fast
    CONDITION_SEND_AFTER_CUT,   // it has imported them while it was cut off
    CONDITION_FETCH,            // another member imports events
    CONDITION_FETCH_LARGE,      // in produces of 1 MiB
    CONDITION_FETCH_AFTER_STOP, // or has imported them while this member was stopped
    // Three members are near each other. Two share a far site, and one of them imports events.
    CONDITION_NEIGHBOUR, // the other one gets numbered requests
    CONDITION_HEAL,      // the sites were cut apart, and the links return one by one
    CONDITION_UNEVEN,    // one of the three has lines that are twice as fast
    CONDITION_RESTART,   // one of the three restarts
    CONDITION_DRAWN,     // any layout
};
enum { CONDITIONS_COUNT = CONDITION_DRAWN + 1 };

// Of that member, or of a far one, when the condition begins.
enum role { ROLE_FOLLOWER, ROLE_LEADER };
enum { ROLES_COUNT = ROLE_LEADER + 1 };

struct sickness {
    enum condition condition;
    enum role role;
};

const char *condition_name(enum condition condition);
const char *role_name(enum role role);

static inline bool condition_sends(enum condition condition)
{
    return condition >= CONDITION_SEND && condition <= CONDITION_SEND_AFTER_CUT;
}

static inline bool condition_has_sites(enum condition condition)
{
    return condition >= CONDITION_NEIGHBOUR;
}

// What is told of a run while it goes on (narration.h): the way of one event, and what happens to
// the cluster.
struct story {
    bool is_told;
    uint64_t counter; // the event's id; 0: none
    uint16_t actor;
    uint32_t produce; // that made it; UINT32_MAX: no client's
    int64_t from_ns;  // since when it is told what happens to the cluster
};

enum run_kind {
    RUN_MIXED,      // most seeds have numbered clients beside everything else
    RUN_PLAIN,      // none has
    RUN_NUMBERED,   // SCENARIO_VOTING
    RUN_FORGETTING, // short runs that remove events
    RUN_DIALOGUE,   // only the dialogue
    RUN_TIMERS,     // RUN_NUMBERED or RUN_FORGETTING, with timers
    RUN_SICK,       // a minority is sick or far, and the delays at the others are judged
    RUN_LOADS,      // RUN_NUMBERED or RUN_FORGETTING, with repeated loads of streams
    RUN_DEVICES,    // MQTT devices
};

// The option of the command line that chooses it, after a space; or "".
static inline const char *run_kind_option(enum run_kind kind)
{
    static const char *const OPTIONS[] = {
        "",          " --plain", " --numbered", " --forgetting", " --dialogue",
        " --timers", " --sick",  " --loads",    " --devices"};
    return OPTIONS[kind];
}

enum { MIXED_TIMEOUT_MS_MAX = 6000 };

struct options {
    uint64_t seed;
    unsigned nodes;
    unsigned latecomers; // a fault starts the last machines, which the others do not know
    unsigned producers;
    unsigned consumers;
    unsigned numbered; // clients
    unsigned numbered_think_ms;
    unsigned device_think_ms;
    int64_t cut_ms;     // of LONG_FAULT_CUT
    unsigned ledgers;   // durable subscriptions
    int64_t faults_ms;  // how long the phase of faults lasts
    int64_t steady_ms;  // how long is measured at the end
    unsigned think_ms;  // between the produces of one producer, on average
    unsigned batch_max; // events
    unsigned event_bytes_max;
    unsigned stable_percent; // of consumers
    bool mixed_timeouts;     // each start of a machine draws its cluster_timeout
    int64_t start_wait_ms;
    bool compress;
    bool has_secret;
    bool linearizable_reads; // the setting for Redis clients
    bool redis;              // clients (redis_clients.h)
    bool devices;            // MQTT clients (devices.h); no other client reads until the end
    bool has_stream;         // of QoS 0 messages, at the end
    bool http;               // every second client speaks it (http_gateway.h)
    bool tags;               // most producers repeat their produces
    bool local_keys;         // producers use them
    uint32_t lanes_max;      // see struct store_config
    bool timers;             // a client sets them (timer_client.h)
    bool loads;              // a client repeats them (number_reader.h), and the loops answer hits
    uint64_t cache_bytes;    // of streams and latest ids; 0: the default
    bool latest;             // a client keeps a view (latest_reader.h)
    bool replies;            // writers answer at once to some events that consumers get
    bool is_large;           // many nodes: convergence is measured, there are no faults
    bool has_dialogue;       // in another cluster, after the run (dialogue.h)
    bool is_dialogue;        // this is that cluster: nobody observes its disks and links
    bool has_sick_member;    // and no other fault
    struct sickness sickness;
    uint64_t recent_bytes;
    uint64_t reader_bytes; // see struct node_config
    uint64_t walk_bytes;
    enum scenario_kind scenario;
    enum long_fault long_fault;
    // which faults there are
    bool crashes;
    bool partitions;
    bool cuts;
    bool slow_paths;
    bool freezes;
    bool slow_disks;
    bool slow_syncs; // of seconds
    bool torn_logs;  // a power failure may leave a later write without an earlier one
    bool disk_faults;
    bool clock_jumps;
    bool wiped_disks;
    bool old_disks;
    bool cloned_disks;
    bool hostile;
    bool poison;    // a machine's clock goes wild
    bool damage;    // chunks rot on one disk
    bool vanishing; // some of these chunks vanish
    bool is_heavy;  // much data: credit is used up
    // what else happens (upkeep.h)
    bool clean_stops;
    bool full_disks;
    bool slow_clients;
    bool leaves;
    bool ambushes;    // ambush.h
    bool access;      // tokens (tokens.h)
    bool upgrades;    // the cluster is upgraded (upgrade.h)
    bool forgets;     // events are removed (remover.h)
    bool policies;    // also by policies
    bool ttls;        // and by their time to live
    bool short_reads; // reads take many steps, so that sweeps come between them
    bool short_lists; // summaries soon replace the lists of expired namespaces
    bool wrong_clock; // the clock of the last machine, and of no other
    struct story story;
};

// A clean stop that takes too long also ends as a crash.
static inline bool options_have_crashes(const struct options *options)
{
    return options->crashes || options->disk_faults || options->clean_stops;
}

void options_from_seed(struct options *options, uint64_t seed, unsigned nodes, enum run_kind kind);
// Replaces the condition of a RUN_SICK, and the size of its cluster. `nodes` 0: the seed decides.
void options_set_condition(struct options *options, enum condition condition, unsigned nodes);
