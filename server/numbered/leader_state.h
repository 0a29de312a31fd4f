// The inside of the leader's service, shared by leader*.c.
//
// A request passes through four lists, in the order of submission:
//   submitted  it holds no rows yet
//   prepared   it holds its rows, which may still be looked up
//   judged     its round has begun
//   finished   `finished` is due; a request that fails comes here from any list
#pragma once

#include "proto/base/prefetch.h"
#include "proto/model/numbered/step.h"
#include "server/numbered/leader.h"
#include "server/numbered/row_cache.h"
#include "server/numbered/slot.h"
#include "storage/row_lookup.h"
#include "storage/store.h"
#include "storage/timers_query.h"

enum { LOOKUPS_MAX = 512 };      // of one read
enum { PREPARED_TOGETHER = 32 }; // requests

struct lookup_batch {
    struct row_lookup lookups[LOOKUPS_MAX];
    struct cached_row *rows[LOOKUPS_MAX];
};

// A point in the term, up to which the index has the rows.
struct coverage {
    uint64_t ordinal;
    uint64_t counter;
    uint64_t events; // stored in this term up to there
};

// The runs or gaps that a request needs, and that the windows of a row lack.
struct runs_question {
    struct cached_row *row;
    uint64_t number; // the windows must have it; 0 if any runs and gaps will do
    bool looks_back; // they should begin a little earlier
    bool has_bound;  // it must have the first event that does not sort before `bound`
    struct event_number bound;
};

enum { FETCH_QUESTIONS_MAX = 128 };

// One read answers the questions about many rows. The rows stay in use during the read, so the
// results come here first.
struct runs_fetch {
    uint64_t serial; // of the current set of questions
    uint32_t count;
    uint64_t newest_ordinal; // of the log when the questions were asked
    struct read read;
    struct runs_question questions[FETCH_QUESTIONS_MAX];
    struct row_lookup lookups[FETCH_QUESTIONS_MAX];
    struct trimmed trimmed[FETCH_QUESTIONS_MAX];
    struct number_runs runs[FETCH_QUESTIONS_MAX];
    struct gaps_window windows[FETCH_QUESTIONS_MAX];
    struct absent_numbers absent[FETCH_QUESTIONS_MAX];
};

// What the leader knows of the timers, including the open slot.
struct term_timers {
    bool is_loaded; // the other fields are valid
    struct timer_place position;
    uint64_t next_due_ms; // no timer is due earlier, apart from those of the running cycle
    uint64_t last_record; // the counter of the newest SET or CANCEL of this term, or 0
};

enum firing_phase {
    FIRING_IDLE,
    FIRING_LOADING,    // `read` finds the position for a new term
    FIRING_AWAITS_LOG, // which lacks `awaited_record`
    FIRING_READING,    // the due timers
    FIRING_SUBMITTED,
};

// One cycle of reading the due timers and storing their events.
struct firing {
    enum firing_phase phase;
    bool is_void;        // the cycle must not store anything
    uint64_t horizon_ms; // it fires the timers that are due up to here; 0 between cycles
    uint64_t awaited_record;
    struct buffer late_cancels; // the places that the read may miss, as struct timer_place
    struct read read;
    struct timers_query query;

    // The batch has a PART_FIRE for each timer, and a last one without an event for the FIRED.
    struct leader_request batch;
    struct buffer steps;
    struct buffer events;
    struct buffer results;
    struct buffer places;       // a struct timer_place for each part
    struct timer_place reached; // the position after the batch, as it was judged last

    bool has_failed; // the next attempt waits
    uint64_t failed_at_ms;
    uint64_t wait_ms; // see leader_deadline_ms
};

enum { PLAIN_BUCKETS = 1024 };

enum term_state {
    TERM_NONE,    // this node does not lead
    TERM_OPENING, // requests wait for the term's first event, or for reads of the previous term
    TERM_SERVING,
};

struct leader {
    struct leader_config config;
    bool is_shut_down;
    bool is_holding;
    enum term_state term;
    bool is_interrupted; // the term has stopped serving, because its cache was ahead of its slots
    struct series_status series; // as of this turn

    struct list_node submitted;
    struct list_node prepared;
    struct list_node judged;
    struct list_node finished;
    uint64_t serial;         // of the last request
    size_t request_bytes;    // of all four lists
    uint64_t clock;          // the highest of the requests so far
    uint64_t checked_serial; // the submitted requests up to it have the ballot of this term

    struct slot_builder slot;
    struct cached_row *changed; // the first of the rows that are owed a removal in this slot
    uint64_t stored_events;     // in this term
    uint64_t confirmed_events;  // of those

    struct row_cache cache;
    struct read lookup;         // answers `batch`
    struct lookup_batch *batch; // allocated with the first request
    bool is_looking_up;
    uint64_t lookup_ordinal; // covers the plain produces from before that read
    struct read cover;       // waits until the index has reached `covering`
    bool is_covering;
    struct coverage covering;
    uint32_t cover_period; // in which the last cover began; see row_cache_period
    struct coverage covered;
    uint64_t pace_period; // the period of time in which `paced_removals` were planned
    uint32_t paced_removals;
    struct runs_fetch fetch;
    bool is_fetching;
    struct term_timers timers;
    struct timer_counts timer_counts;
    struct firing firing;
    // By the hash of a namespace: an ordinal that covers the plain events that this leader has
    // confirmed there.
    uint64_t plain_ordinals[PLAIN_BUCKETS];
};

static inline struct leader_request *request_first(const struct list_node *list)
{
    struct list_node *link = list_first(list);
    return link ? container_of(link, struct leader_request, link) : NULL;
}

// Call it for each request of a walk through a list. Returns the next request, or NULL.
static inline const struct leader_request *request_prefetch(const struct list_node *list,
                                                            const struct leader_request *request)
{
    if (request->link.next == list) {
        return NULL;
    }
    const struct leader_request *next =
        container_of(request->link.next, struct leader_request, link);
    prefetch_ahead(request, next, offsetof(struct leader_request, reason));
    return next;
}

// This node's log holds the series up to the returned counter.
static inline uint64_t leader_log_counter(const struct leader *leader)
{
    const struct version_vector *log = leader->config.env.vector(leader->config.env.context);
    return version_vector_get(log, leader->series.actor);
}

// The next round may begin before this node's log holds the slot that was chosen last.
static inline bool leader_log_has_head(const struct leader *leader)
{
    return leader_log_counter(leader) >= leader->series.head;
}

// --- leader_request.c --------------------------------------------------------------------------

// Releases the request's rows, and moves it to the end of `list`.
void request_move(struct leader *leader, struct leader_request *request, struct list_node *list);

// Finishes a request with an error, and breaks its chain.
void request_fail(struct leader *leader, struct leader_request *request, enum wire_error error,
                  const char *format, ...) PRINTF_LIKE(4, 5);
void request_fail_for_memory(struct leader *leader, struct leader_request *request);
void request_fail_for_read(struct leader *leader, struct leader_request *request,
                           const struct read *read);

// Fails the request if an earlier one of its chain has failed, and returns whether it did.
bool request_fail_if_chain_broken(struct leader *leader, struct leader_request *request);

// --- leader_rows.c -----------------------------------------------------------------------------

// Empties the cache for a new term. No read may be under way.
void leader_rows_reset(struct leader *leader);

// Hashes the key of a new request, and gets the cache's memory for it on its way.
void leader_rows_announce(struct leader *leader, struct leader_request *request);

// Gives submitted requests their rows, as far as the cache has room.
void leader_rows_prepare(struct leader *leader);

// Whether the first prepared request has all rows that the judge needs. It may ask for more rows,
// and fail requests if there is no memory for them.
bool leader_rows_are_known(struct leader *leader, struct leader_request *request);

// Whether new events must wait for the index.
bool leader_rows_are_behind(const struct leader *leader);

// Changes and pins the rows of a request whose verdict is OUTCOME_STORED. ERR_MEMORY changes
// nothing.
int leader_rows_store(struct leader *leader, struct leader_request *request) MUST_CHECK;

// Takes a confirmed request. Later lookups of the namespaces of its plain events will see them.
void leader_rows_note_plain(struct leader *leader, const struct leader_request *request);

// Begins the reads that are due.
void leader_rows_read(struct leader *leader);

// --- leader_steps.c ----------------------------------------------------------------------------

enum {
    REMOVAL_SPARE_BYTES = 512,    // covers a trim, apart from its name and its gaps
    STORED_GAP_SPARE_BYTES = 192, // covers the removal of a stored gap, apart from its name
};

// The effects that a request with steps will have.
struct steps_plan {
    struct event_id next_id;
    uint32_t events;           // that it appends
    uint32_t changes;          // namespaces that it trims, and its CANCEL or FIRED records
    uint32_t new_gaps;         // that its deletes may leave, apart from one for each namespace
    uint32_t stored_gaps;      // at most so many more gaps get a removal of their own
    struct slot_room removals; // the additional room that the slot owes; `events` are trims
    struct runs_fetch *fetch;  // collects the questions
    const struct leader_env *env;
};

// Takes the rows of the steps. After ERR_MEMORY the request must fail.
int leader_steps_hold(struct leader *leader, struct leader_request *request) MUST_CHECK;
bool leader_steps_have_row_in(const struct leader_request *request, enum cached_state state);
void leader_steps_release(struct row_cache *cache, struct leader_request *request);

// Checks the expectations of a transaction whose rows are known, each after the parts before it.
// If a part fails, this sets its result and the verdict, and returns false.
bool leader_parts_judge(const struct leader *leader, struct leader_request *request);

// Plans a request whose rows are known. Returns false if it first needs the answers to the
// questions that it has put into `leader->fetch`. No fetch may be under way.
bool leader_steps_plan(struct leader *leader, struct leader_request *request,
                       struct steps_plan *plan);

// Adds the questions that the next prepared requests will probably have.
void leader_steps_look_ahead(struct leader *leader);

// --- leader_apply.c ----------------------------------------------------------------------------

// Applies the plan that was just made, for which the slot has room, and stores the key of a
// transaction. ERR_MEMORY changes nothing.
int leader_steps_apply(struct leader *leader, struct leader_request *request) MUST_CHECK;

// --- leader_timers.c ---------------------------------------------------------------------------

// As row_cache_get, for the row of a timer.
struct cached_row *leader_timers_get_row(struct leader *leader, struct bytes target,
                                         struct event_id id);

// Whether a request that holds its rows has a PART_TIMER.
bool leader_timers_are_set_by(const struct leader_request *request);

// Takes a request whose `older_row` is the timer that holds its key. Sets the error WIRE_EXISTS if
// that timer is cancelled. Returns false if the request must wait for a read.
bool leader_timers_judge_key(struct leader *leader, struct leader_request *request);

// Takes a request that `has_timers`, and whose key is known to be stored. Sets `seeks_timers`, and
// gives each PART_TIMER the row of its first timer in that attempt. After ERR_MEMORY the request
// must fail.
int leader_timers_hold_repeated(struct leader *leader, struct leader_request *request) MUST_CHECK;

// The others take a request that `has_timers`, and whose rows are known.

// Sets the results of its timers and cancels, and marks the parts that store nothing. It may be
// repeated. Returns false if the request must wait for a read, or for the next slot.
bool leader_timers_judge(struct leader *leader, struct leader_request *request);

// Sets the request's error and returns true if a cancel names the wrong target of a timer that the
// position has not passed. "Not waiting" would be a false answer.
bool leader_timers_refuse_misnamed(const struct leader *leader, struct leader_request *request);

// Takes a request that is judged a repeat. Sets the error WIRE_EXISTS instead if that answer would
// leave the client without a timer or a cancel that it counts on.
void leader_timers_refuse_reused_key(struct leader_request *request);

// Returns the bytes that the slot needs in addition to the request's events.
size_t leader_timers_room(const struct leader_request *request);

// Appends the request's SET records and then its notes, and reserves the memory for applying it.
// ERR_MEMORY.
int leader_timers_encode(struct leader *leader, const struct leader_request *request,
                         struct buffer *out) MUST_CHECK;

// Adds the notes, after the request's events, and changes the state of the timers.
void leader_timers_apply(struct leader *leader, const struct leader_request *request,
                         struct bytes notes);

// --- leader_firing.c ---------------------------------------------------------------------------

// Forgets the timers for a new term, and makes a running cycle void.
void leader_firing_reset(struct leader *leader);

// Begins the read that is due, and sets `wait_ms`.
void leader_firing_turn(struct leader *leader);
void leader_firing_read(struct leader *leader); // it has returned

// Marks the parts of the batch that must not fire, and sets `reached`. It may be repeated.
void leader_firing_judge(struct leader *leader);

// Keeps the running cycle from firing a cancelled timer. `late_cancels` must have room for it.
void leader_firing_note_cancel(struct leader *leader, struct timer_place place);

void leader_firing_deinit(struct leader *leader);

// --- leader_removals.c -------------------------------------------------------------------------

// Whether the open slot may owe `count` more removals, which it then counts. They are slowed down
// while the sweep is far behind, because pending removals take memory.
bool leader_removals_admit(struct leader *leader, uint32_t count);

// Adds the removals that the slot owes. After an error the cache is ahead of the slot, so neither
// may be used.
int leader_removals_add(struct leader *leader) MUST_CHECK;

// Reads the answers to the questions. The log must hold every event that this leader has numbered.
void leader_fetch_begin(struct leader *leader);
void leader_fetch_end(struct leader *leader);

// --- leader_round.c ----------------------------------------------------------------------------

// Judges prepared requests and begins a round; `may_propose` must hold. Returns 0,
// ROUND_NOT_NEEDED, or an error after which the cache must be emptied.
enum { ROUND_NOT_NEEDED = 1 };
int leader_round_begin(struct leader *leader) MUST_CHECK;

// Finishes the judged requests that a majority has confirmed.
void leader_round_confirm(struct leader *leader);
