// The holders of the groups that this node coordinates, and the TAKE, SETTLE and PENDING requests
// that wait for these groups (docs/internals/groups.md, "Leases"). All of it belongs to the first
// loop's thread.
#pragma once

#include "server/durable/groups_state.h"

enum {
    HOLDERS_MAX = 65536,               // of all groups of a node
    TAKE_BYTES = BLOCK_BYTES_MAX,      // the credit of one TAKE, which one run may overdraw
    TAKEN_BYTES_MAX = 4 * 1024 * 1024, // of an answer, unless its first run is larger
    READER_PATIENCE_MS = 5000,         // for a reader that is behind, after the request's own wait
    NAMED_HOLDER_IDLE_MS = 2 * TAKE_WAIT_MS_MAX, // then a named holder without events leaves
};

#define TEXT_MOVED "the subscription moved to another node, or was reset: try again"
#define TEXT_HOLDER_IN_USE "another worker has a name with the same hash: choose another name"

// A request at the coordinator. Its owner fills in the first part, and frees `runs`.
struct lease_job {
    struct call *call;          // has the checked request, and gets the answer or the error
    struct version_vector need; // the reader must pass it before an empty answer
    struct instant until;       // the end of the request's wait
    uint16_t actor;             // of the node that the client is connected to
    struct list_node *finished; // the job is appended to this list when its call is filled

    struct list_node link;     // of hosting.jobs, then of `finished`
    struct tree_node by_until; // of hosting.sleeping_jobs instead; `low` is 0 while it is awake
    struct hosting *hosting;   // NULL: the job is not waiting
    struct holder *holder;     // collects the answer's events; NULL while the group has no place
    struct instant since;      // of holders_submit
    bool is_early;             // it waits for numbered events that the client's node has
    uint64_t gone_serial;      // PENDING: leases must be checked against the removals up to it
    struct buffer runs;        // PENDING: each a struct group_run, to be read for the answer
    struct instant read_at;    // after a failed read, the events are read again then
};

// A consumer without a connection. It exists while it has events or collects them for a job.
// A named holder only gets events from other holders, and stays for a while without any.
struct holder {
    struct recipient recipient;
    struct tree_node by_number;  // of hosting.holders; `low` is the number in its leases
    struct list_node awake_link; // of hosting.awake_holders; in no list while the holder sleeps
    struct list_node named_link; // NAMED: of hosting.named or hosting.overdue
    struct groups *groups;
    struct hosting *hosting;
    enum holder_state {
        HOLDER_WAITING,    // for events, with a job
        HOLDER_COLLECTING, // gets no further events, but some of its events are still being read
        HOLDER_WORKING,    // its TAKE is answered
        HOLDER_NAMED,
    } state;
    struct lease_job *job;       // the request that gets `deliveries`, or NULL
    struct list_node deliveries; // ASSIGNED letters
    uint32_t events_max;         // of the TAKE for which it waits or collects
    uint32_t bytes_max;          // the credit that it has been given for that TAKE
    char client[CONSUMER_CLIENT_BYTES_MAX + 1];
    struct instant seen_at;      // NAMED: of its last request
    bool is_collector;           // its events move to a named holder with the answer
    bool is_overtaken;           // a collector: a removal has come between a read and its delivery
    struct instant first_run_at; // a collector: when the group handed it the first run of its batch
    uint64_t first_run_serial;   // the store's gone serial then
    uint64_t last_run_serial;    // and at the last run
    uint64_t gone_serial;        // of the store, when its batch was complete
    uint32_t failed_checks;      // of the group, when the holder got its job
    uint64_t tail_serial;        // NAMED: the last tail that names it, and its index there
    uint32_t tail_index;
    uint8_t name_length;
    uint8_t name[LEASE_HOLDER_NAME_BYTES_MAX];
};

// --- holder_takes.c ----------------------------------------------------------------------------

// Opens the subscription's group if necessary. The job finishes at once or in a later turn. The
// error SHUTTING_DOWN means that the group has ended, and that the request should be made again.
void holders_submit(struct groups *groups, struct lease_job *job);

// Withdraws a waiting job without finishing it. Events that no answer has named go back.
void holders_cancel(struct lease_job *job);

// Whether this node coordinates the TAKE, and events that exist already may still go to it.
bool holders_may_have_events(const struct lease_job *job);

// Lowers the `bytes_max` of a TAKE, whether it is waiting or not. It keeps the events that it has.
void holders_shrink_take(struct lease_job *job, uint32_t bytes_max);

// Answers jobs, and releases holders without events. Call it after the group's deliveries. Returns
// when it must be called again.
struct instant holders_turn(struct hosting *hosting);

// Wakes the holders that the group reports, and aborts if another sleeping holder or job has
// something to do. Call it after the group's deliveries.
void holders_check(struct hosting *hosting);

// Makes the jobs that still wait for events look for a place again, under the group's new limits.
void holders_unseat_waiting(struct hosting *hosting);

// Finishes the jobs of a group that is handed over, so that they are made again.
void holders_refuse_jobs(struct hosting *hosting);

// --- holder_settles.c --------------------------------------------------------------------------

// Whether the job acknowledges or extends leases of events that are not in this node's log yet.
bool settle_needs_log(const struct lease_job *job);

// Whether the job extends leases of events that the group's reader has not brought yet.
bool settle_needs_reader(const struct lease_job *job);

// Applies the request and writes the outcomes into its call. ERR_MEMORY: a part was applied.
int settle_apply(struct lease_job *job) MUST_CHECK;

// --- holder_pending.c --------------------------------------------------------------------------

// Whether the answer depends on events that the group's reader may not have brought yet.
bool pending_needs_reader(const struct lease_job *job);

// Applies the request, and writes the answer into its call. If the answer has events, it fills
// the job's `runs`. ERR_BUSY; ERR_MEMORY: a part was applied; both with a reason.
int pending_apply(struct lease_job *job, struct reason *reason) MUST_CHECK;

// --- holders.c ---------------------------------------------------------------------------------

// Returns the holder of that number, or NULL.
struct holder *holder_find(struct hosting *hosting, uint64_t number);

// Attaches a holder in the state WAITING, without credit. ERR_BUSY: the group or the node has no
// place; ERR_MEMORY; both with a reason.
int holder_new(const struct lease_job *job, uint64_t number, uint32_t events_max,
               struct holder **holder_out, struct reason *reason) MUST_CHECK;

// Returns a number that no holder of the group has.
uint64_t holder_unused_number(struct hosting *hosting);

// Attaches a passive holder that reads the job's `runs` into its deliveries. Fails as holder_new.
int holder_new_reading(const struct lease_job *job, struct holder **holder_out,
                       struct reason *reason) MUST_CHECK;

// Returns the named holder, or NULL.
struct holder *holder_find_named(struct hosting *hosting, struct bytes name);

// Finds or attaches the named holder, and notes its request. Fails as holder_new.
int holder_get_named(const struct lease_job *job, struct bytes name, struct holder **holder_out,
                     struct reason *reason) MUST_CHECK;

// The same within NAMED_HOLDERS_MAX. To make room, it may release named holders without events.
int holder_admit_named(const struct lease_job *job, struct bytes name, struct holder **holder_out,
                       struct reason *reason) MUST_CHECK;

// Find or attach the holder of an inherited lease, which gets no new events. Return NULL if there
// is no place or no memory for it.
struct holder *holder_restore(struct hosting *hosting, uint64_t number);
struct holder *holder_restore_named(struct hosting *hosting, struct bytes name);

// Detaches and frees the holder. Its events come again, and no failure is counted.
void holder_release(struct holder *holder);

// The same for events that no worker has seen: the attempt is not counted either.
void holder_give_back(struct holder *holder);

// Makes the group's next turn visit the holder and its job. It does not ask for that turn.
void holder_wake(struct holder *holder);

uint32_t holder_in_flight(const struct holder *holder);
void holder_drop_deliveries(struct holder *holder);

// Reads the holder's first events from the log again, into its deliveries. ERR_MEMORY.
int holder_resend(struct holder *holder, uint32_t events_max) MUST_CHECK;

// Copies the deliveries into the call, as the events of its answer. ERR_MEMORY; ERR_DENIED: the
// request's rights do not cover a parked event.
int holder_fill_answer(struct holder *holder, struct call *call) MUST_CHECK;

// Looks for leased events that new removals have taken, so that their leases end.
void holders_watch_gone(struct hosting *hosting);
// Whether that search may still find events that were removed before the batch was complete.
bool holder_awaits_checks(const struct holder *holder);

// --- holder_batches.c --------------------------------------------------------------------------

// Returns the number of events in the holder's deliveries.
uint64_t holder_count_deliveries(struct holder *holder);

// Takes the events that the holder no longer has in flight out of its deliveries. Without memory,
// some stay.
void holder_drop_finished(struct holder *holder);

// --- holder_notices.c --------------------------------------------------------------------------

// Replaces `gone` with the notice for the answer to this holder's TAKE: the group's new notice, and
// the one that this holder got within the last ack wait.
void holder_add_notice(const struct holder *holder, struct kept_notice *gone);
void holders_forget_notices(struct hosting *hosting);

// --- lease_job.c -------------------------------------------------------------------------------

// Returns how many events of one group key the answer to a TAKE may have.
uint32_t lease_job_per_key_max(const struct lease_job *job);

// The group's turns skip a sleeping job. It must have a holder, and be woken before it loses it.
void lease_job_sleep(struct lease_job *job);
void lease_job_wake(struct lease_job *job); // does nothing if the job is awake

// Wakes the jobs whose wait ends at or before `until`.
void lease_jobs_wake(struct hosting *hosting, struct instant until);

// Returns when the first wait of a sleeping job ends, or INSTANT_NEVER.
struct instant lease_jobs_due(const struct hosting *hosting);

// Finishes all jobs before the group ends or is reset. The holders end as recipients.
void lease_jobs_close(struct hosting *hosting);

// Takes the job out of its group and appends it to its `finished` list. `error` is 0 if the
// reply is filled.
void lease_job_finish(struct lease_job *job, struct groups *groups, enum wire_error error,
                      const char *text);
