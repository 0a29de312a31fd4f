// A simulated machine: two disks that survive, and the process of a node that runs on them: the
// production code of store, node and front ends, stepped by the schedule. It can crash at any
// moment, freeze, be wiped, go back to an old copy of its disks, or be copied.
#pragma once

#include "server/session/node_env.h"
#include "server/session/service.h"
#include "storage/identity.h"
#include "storage/store_state.h"
#include "tests/disk/disk_memory.h"
#include "tests/simulation/checks/check_ticks.h"
#include "tests/simulation/harness/network.h"
#include "tests/simulation/harness/sweeping.h"
#include "tests/simulation/harness/world.h"

enum { REISSUERS_MAX = 16 }; // machines in a run with a forced retirement
enum { QUICK_COMMIT_NS = 300000 };

enum { INDEX_RETRY_MS = 1000 }; // the timer of the indexing thread, in store_wait_index

struct machine {
    struct world *world;
    unsigned index;

    bool is_trial; // it is not a member of the cluster, and nobody there may notice it

    // what a crash leaves
    struct disk_medium *log_medium;
    struct disk_medium *index_medium;
    struct identity identity; // the file; a node of zeros: no file
    struct instant has_actor_since;
    struct uuid access_on;   // the file; zeros: it is missing
    struct uuid home;        // restored from a backup, to join this cluster; zeros: any
    bool is_to_found;        // restored from a backup, to found a cluster
    uint64_t received_clock; // while a backup is stored: its highest counter
    uint32_t *held;          // by actor: how many chunks of its strand were published here
    uint32_t held_capacity;
    bool was_full;                      // its disk has been filled in this run
    struct instant full_until;          // if so
    struct version_vector held_earlier; // the most that it held at the end of any earlier life
    bool may_have_lost;   // its disk was damaged or went back: less may be found than was there
    bool has_failed_read; // or will: a node that cannot read its lanes forgets them
    bool is_rotten;       // chunks of it are damaged
    bool was_new_at_tear; // it was a newcomer when a member lost the end of a series
    bool has_lost_events; // with its disk: those that were acknowledged for it alone
    uint32_t disk_life;   // counts how often its disks were lost, or went back
    bool is_restored;     // by somebody, and it does not know yet what it has issued since
    bool is_last;         // it starts with --last-member, until it takes events
    bool has_torn_log;    // its next start needs --drop-torn-log
    bool may_fork;        // its disk lied, and nobody told it so
    struct history_strand *branch; // branch.h; NULL: there is none
    uint32_t branch_common;        // its chunks that others hold too
    uint16_t branch_actor;
    struct event_id branch_cut; // the end of the strand after the last cut of a branch

    // the process
    bool is_up;
    bool is_stopped; // down until somebody starts it
    uint32_t life;   // counts the starts
    struct disk *log;
    struct disk *index_disk;
    struct store *store;
    struct node *node;
    struct service *service;
    struct node_env env;
    struct list_node sockets;
    struct list_node dials;
    struct instant linked_at[REISSUERS_MAX]; // by machine: when it last had a link to it
    bool has_found_loss;                     // at its start
    bool was_clean;                          // the last stop, as the store has found it
    uint64_t observed;                       // ordinal
    bool turn_wanted;
    unsigned restless; // turns in a row after which it wanted another at once
    bool is_in_turn;   // which sees by itself what is wanted
    struct happening loop;
    struct happening commit;
    struct happening read;
    struct happening indexing;
    struct happening scrub;
    struct sweeping sweeping;
    struct happening crash; // planned
    struct happening start; // planned
    struct instant frozen_until;
    struct instant index_rests_until; // nothing is indexed before
    int64_t wall_offset_ms;
    int64_t commit_ns;   // how long a commit takes, about
    int64_t replaced_ns; // when its disks were last wiped or put back to a copy; 0: never
    bool crashes_again;  // soon after the next start
    bool is_poisoned;    // its clock is wild
    struct {
        bool had_format;    // FORMAT_DOTS, after the last turn
        int64_t skipped_ns; // the last turn in which a new pattern could get DOTS_SKIPPED
        int64_t matched_ns; // and DOTS_MATCHED
    } dots;
    bool dies_at_save;      // with the next identity that is to be written
    bool dies_after_answer; // to a member, when it has something to write
    bool is_leaving;        // its disk is emptied when it has left
    bool keeps_power;       // when it dies: what it has sent arrives
    bool is_given_up;       // to be retired and wiped: what it issues may be lost
    bool gets_forged;       // answers of peers may hold other chunks than were asked for
    bool loses_chunks;      // the next chunks that a peer sends do not come
    struct ticks_view ticks;
    struct instant writes_since; // it may produce (check_groups.c); INSTANT_NEVER: it may not
};

struct machine *machine_new(struct world *world, unsigned index);
void machine_free(struct machine *machine); // stops it as a crash does

// Starts the process. A log that cannot be opened is a violation.
void machine_start(struct machine *machine);
// The disks and the store alone: `store` is NULL afterwards if that is a violation.
void machine_open_store(struct machine *machine);
// The process ends at once. `has_power`: the machine lives on, the others learn that connections
// are gone, what was written and not synced is still there, and not yet synced.
void machine_crash(struct machine *machine, bool has_power);
// As machine_crash, when the schedule comes to it; and starts again after `down_ns` (0: never).
void machine_plan_crash(struct machine *machine, struct instant at, int64_t down_ns);
void machine_freeze(struct machine *machine, int64_t ns);
void machine_stall_index(struct machine *machine, int64_t ms);
void machine_slow_syncs(struct machine *machine, int64_t ms_max); // each takes at least an eighth

// The store times its syncs as in store_run_commit, and so notices a slow disk. The sync is the
// wait for the commit's step.
void machine_begin_sync(struct machine *machine);
void machine_end_sync(struct machine *machine);

void machine_thaw(struct machine *machine); // what was put off happens now

// While it is down: everything is lost; as if it was never there.
void machine_wipe(struct machine *machine);

// The disks and the identity at one time, while it was down.
struct snapshot {
    struct disk_medium *log_medium;
    struct disk_medium *index_medium;
    struct identity identity;
    struct uuid access_on;
    uint32_t *held;
    uint32_t held_count;
};
struct snapshot *machine_snapshot(struct machine *machine);
// Puts it, or another machine's, in the place of what a machine that is down has; takes it over.
void machine_restore(struct machine *machine, struct snapshot *snapshot);
void snapshot_free(struct snapshot *snapshot); // NULL is fine

// How far any machine's copy of a strand goes, not of a branch.
uint64_t machines_hold(const struct world *world, uint16_t actor);
// Whether a lost disk, or a torn log before a seal, took the last copy of the strand's event with
// this index. Other checks judge whether that event was acknowledged.
bool machines_have_lost(const struct world *world, uint16_t actor, uint32_t index);

bool machine_is_frozen(const struct machine *machine);
void machine_want_turn(struct machine *machine);
void machine_note_work(struct machine *machine); // schedules the steps that have something to do

// A new connection from a client, which has its own endpoint. false: nobody listens.
bool machine_accept(struct machine *machine, struct endpoint *client);

// --- observer.c

// Notes the rare situations among the appends that wait for the commit.
void observe_appends(const struct machine *machine);
// Judges what was published since the last call.
void observe_commit(struct machine *machine);
// What recovery found, against what was published before.
void observe_recovery(struct machine *machine);

// --- socket.c

struct socket;
void sockets_start(struct machine *machine); // the front ends, once the cluster is set up
struct socket *socket_new(struct machine *machine, uint64_t dial);
struct endpoint *socket_endpoint(struct socket *socket);
// In a turn of the loop.
void sockets_receive(struct machine *machine);
void sockets_tick(struct machine *machine);
void sockets_flush(struct machine *machine);
void sockets_ready(struct machine *machine);
struct instant sockets_deadline(const struct machine *machine);
void sockets_close(struct machine *machine, bool tells); // the process is gone

// --- dial.c

void machine_dial(void *context, uint64_t dial, const char *address);
void dials_hasten(struct machine *machine); // those that were put off end now
void dials_drop(struct machine *machine);

// Raises the vector to the events that were published at this machine.
void machine_raise_to_held(const struct machine *machine, struct version_vector *vector);

// Leaves so many bytes free on the disk of the log.
void machine_fill_disk(struct machine *machine, uint64_t free_bytes);
void machine_free_disk(struct machine *machine);

// Enlarges the leader's cache of rows if world->has_large_caches is set.
void machine_size_leader_cache(struct machine *machine);

// Returns how often any machine has lost its disk so far.
uint32_t machines_lost_disks(const struct world *world);

// Returns the start time of the machine's newest handshake on a silently cut connection.
// Returns 0 if the machine has no such handshake.
int64_t sockets_cut_handshake_ns(struct machine *machine);
