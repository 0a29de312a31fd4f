// The holders of the groups that this node coordinates, and the TAKE and SETTLE requests that wait
// for these groups (docs/groups.md, "Leases"). All of it belongs to the first loop's thread.
#pragma once

#include "server/durable/groups_state.h"

enum {
    HOLDERS_MAX = 65536,               // of all groups of a node
    TAKE_BYTES = BLOCK_BYTES_MAX,      // the credit of one TAKE, which one run may overdraw
    TAKEN_BYTES_MAX = 4 * 1024 * 1024, // of an answer, unless its first run is larger
    READER_PATIENCE_MS = 5000,         // for a reader that is behind, after the request's own wait
};

// A TAKE or SETTLE at the coordinator. Its owner fills in the first part.
struct lease_job {
    struct letter *letter;      // has the checked request, and gets the answer or the error
    struct version_vector need; // TAKE: the reader must pass it before an empty answer
    struct instant until;       // the end of the request's wait
    uint16_t actor;             // of the node that the client is connected to
    struct list_node *finished; // the job is appended to this list when its letter is filled

    struct list_node link;   // of hosting.jobs, then of `finished`
    struct hosting *hosting; // NULL: the job is not waiting
    struct holder *holder;   // TAKE: NULL while the group has no place for it
};

// A consumer without a connection. It exists while it has events or collects them for a TAKE.
struct holder {
    struct recipient recipient;
    struct tree_node by_number; // of hosting.holders; `low` is the number in its leases
    struct groups *groups;
    struct hosting *hosting;
    enum holder_state {
        HOLDER_WAITING,    // for events, with a job
        HOLDER_COLLECTING, // gets no further events, but some of its events are still being read
        HOLDER_WORKING,    // its TAKE is answered
    } state;
    bool was_repeated;           // two answers may name its events, so RETURN has no effect
    struct lease_job *job;       // the TAKE that gets `deliveries`, or NULL
    struct list_node deliveries; // ASSIGNED letters
    char client[CONSUMER_CLIENT_BYTES_MAX + 1];
};

// --- holder_takes.c ----------------------------------------------------------------------------

// Opens the subscription's group if necessary. The job finishes at once or in a later turn. The
// error SHUTTING_DOWN means that the group has ended, and that the request should be made again.
void holders_submit(struct groups *groups, struct lease_job *job);

// Withdraws a waiting job without finishing it. Events that no answer has named go back.
void holders_cancel(struct lease_job *job);

// Answers jobs, and releases holders without events. Call it after the group's deliveries. Returns
// when it must be called again.
struct instant holders_turn(struct hosting *hosting);

// Finishes all jobs before the group ends or is reset. The holders end as recipients.
void holders_close(struct hosting *hosting);

// Ends the leases of a group that another node coordinates now, and asks for a checkpoint.
void holders_give_up(struct hosting *hosting);

// --- holder_settles.c --------------------------------------------------------------------------

// Whether the job extends leases of events that the group's reader has not brought yet.
bool settle_needs_reader(const struct lease_job *job);

// Applies the request and writes the outcomes into its letter. ERR_MEMORY: a part was applied.
int settle_apply(struct lease_job *job) MUST_CHECK;

// --- holders.c ---------------------------------------------------------------------------------

// Returns the holder of that number, or NULL.
struct holder *holder_find(struct hosting *hosting, uint64_t number);

// Attaches a holder in the state WAITING, without credit. ERR_BUSY: the group or the node has no
// place; ERR_MEMORY; both with a reason.
int holder_new(const struct lease_job *job, uint64_t number, uint32_t events_max,
               struct holder **holder_out, struct reason *reason) MUST_CHECK;

// Detaches and frees the holder. Its events come again, and no failure is counted.
void holder_release(struct holder *holder);

// The same for events that no worker has seen: the attempt is not counted either.
void holder_give_back(struct holder *holder);

uint32_t holder_in_flight(const struct holder *holder);
void holder_drop_deliveries(struct holder *holder);

// Reads the holder's events from the log again, into its deliveries. ERR_MEMORY.
int holder_resend(struct holder *holder) MUST_CHECK;

// Copies the deliveries into the letter, as the events of a TAKEN. ERR_MEMORY; ERR_DENIED: the
// request's rights do not cover a parked event.
int holder_fill_answer(struct holder *holder, struct letter *letter) MUST_CHECK;

// Looks for leased events that new removals have taken, so that their leases end.
void holders_watch_gone(struct hosting *hosting);

// Takes the job out of its group and appends it to its `finished` list. `error` may be 0.
void lease_job_finish(struct lease_job *job, struct groups *groups, enum wire_error error,
                      const char *text);
