// The removals as the observer knows them: which events each one takes, and since when each machine
// holds it. The model shares only the codec with the server.
//
// removal_book.c keeps the model. removal_causes.c checks that each removal has a cause.
#pragma once

#include "proto/model/numbered/step.h"
#include "proto/model/removal/policy.h"
#include "proto/model/removal/removal.h"
#include "proto/model/requests/reply.h"
#include "proto/model/requests/request.h"
#include "tests/simulation/checks/history.h"
#include "tests/simulation/checks/names.h"
#include "tests/simulation/harness/network.h"
#include "tests/simulation/harness/options.h"

struct machine;

struct known_removal {
    struct event_id id;
    struct version_vector sources; // as in its details
    struct position finished_by;   // likewise: the ids of those generations
    struct removal removal;        // without its names
    uint64_t pattern;              // the hash of its name or pattern
    struct names_text text;        // for the events of devices
    uint32_t names;   // a bit for each of HISTORY_NAMES; NAME_SYSTEM stands for parked events
    uint32_t targets; // the same for the names whose timers it erases
    bool is_on_branch;
    bool is_loss;           // the operator has given up a range
    bool may_be_vague;      // it may cause a notice that events may be gone
    bool has_sources;       // it names the removals that took its events before
    bool had_unknown_holes; // when this `rm` counted, its writer had holes and lacked a source
    bool had_doubts; // the writer of this `rm` had skipped a lost range that may have had a removal
    bool writer_knew_all;  // its writer had got all earlier removals a while before
    uint16_t branch_actor; // its writer had a branch of this actor, and may mean those events
    int64_t at_ns;
    int64_t came_ns[HOSTS_WITH_PATHS_MAX];     // as `held_ns`, but also if it has been swept since
    int64_t held_ns[HOSTS_WITH_PATHS_MAX];     // by machine; 0 if it does not hold the removal
    bool is_reported_at[HOSTS_WITH_PATHS_MAX]; // `rm` has answered without naming the machine
    bool is_after_hole[HOSTS_WITH_PATHS_MAX];  // the machine got a hole while it lacked the removal
};

struct known_policy {
    struct event_id id;
    struct policy policy; // without its glob and `done_by`
    uint32_t done_by;     // a bit for each ledger
    uint32_t chunk;       // of its strand; UINT32_MAX on a branch
    uint64_t pattern;     // the hash of its glob; the same for all versions of a policy
    uint32_t names;
    bool is_deletion;
    int64_t came_ns[HOSTS_WITH_PATHS_MAX]; // by machine: when it last arrived there, or 0
    int64_t
        receipt_ns[HOSTS_WITH_PATHS_MAX]; // when the machine first confirmed it to a member, or 0
    bool is_told[HOSTS_WITH_PATHS_MAX];   // the machine has received it in a POLICIES message
};

struct removal_book {
    struct world *world;
    struct known_removal *removals;
    uint32_t removals_count;
    uint32_t removals_capacity;
    struct known_policy *policies; // every version, also the deletions
    uint32_t policies_count;
    uint32_t policies_capacity;
    struct request_remove *requests; // all that were sent
    uint32_t requests_count;
    uint32_t requests_capacity;
    struct step *steps; // all trims and deletes that were sent; answered ones have no name
    uint32_t steps_count;
    uint32_t steps_capacity;
    bool has_skipped[SIMULATION_NODES_MAX]; // by machine: it passed a lost range that it never had
    struct {
        struct event_id above; // the log spared its events after this one (spare_record.h)
        int64_t until_ns;      // INT64_MAX: it still does
    } spared[SIMULATION_NODES_MAX];
    struct version_vector given_up; // the end of each actor's last range that was given up
    struct event_id hole; // the last one of the current commit that came without its removal
};

static inline bool remove_is_unbounded(const struct request_remove *request)
{
    return event_id_is_none(request->event) && event_id_is_none(request->before_id) &&
           request->before_time_ms == 0;
}

void removal_book_deinit(struct removal_book *book);

void removal_book_note_request(struct removal_book *book, const struct request_remove *request);
void removal_book_note_answer(struct removal_book *book, const struct reply_removed *answer);
void removal_book_note_spared(struct removal_book *book, const struct machine *machine);
void removal_book_note_step(struct removal_book *book, const struct step *step);
// Notes that these steps are answered, so that they explain no later removal.
void removal_book_end_steps(struct removal_book *book, uint32_t first, uint32_t count);

// Takes an event that `writer` is the first to hold. It must be the last one of its strand.
void removal_book_take(struct removal_book *book, const struct machine *writer,
                       struct history_strand *strand, uint16_t actor, const struct event *event);

// Notes that the machine has received the changes of a POLICIES message, or sent their receipt.
void removal_book_note_policies(struct removal_book *book, unsigned machine, struct bytes changes,
                                bool is_receipt);

// Notes that a machine starts with a copy of the disks of another machine.
void removal_book_note_clone(struct removal_book *book, unsigned from, unsigned to);

// Whether the machine has skipped a lost range, and cannot rule out that a removal was in it.
bool removal_book_may_have_skipped(const struct removal_book *book, unsigned machine);

// Lets the removals of the other history take the events of a branch that a rescue has saved.
void removal_book_release_branch(struct removal_book *book, const struct machine *owner);

// Notes that the machine holds a chunk from now on, without the events in `gone`, and checks that
// these events may be missing.
void removal_book_hold(struct removal_book *book, const struct machine *machine,
                       const struct history_strand *strand, uint16_t actor, uint32_t chunk,
                       uint64_t gone);

// Notes that the machine gets a chunk with holes, which the removals that it lacks may explain.
void removal_book_note_holes(struct removal_book *book, const struct machine *machine);

// Notes that the machine's log has given up the range that ends with this counter.
void removal_book_hold_lost(struct removal_book *book, const struct machine *machine,
                            uint16_t actor, uint64_t last);

// Checks that the events in `gone` may be missing from the machine's copy of a chunk.
void removal_book_check_holes(const struct machine *machine, const struct history_strand *strand,
                              uint16_t actor, uint32_t chunk, uint64_t gone);

// Call after a commit. Checks that the store knows of a hole whose removal it has not got, because
// nothing else would warn its consumers.
void removal_book_check_commit(struct removal_book *book, const struct machine *machine);

// Forgets the removals that a machine's recovered log lacks. If the start has cut a strand, the
// other removals must be pending again.
void removal_book_begin_life(struct removal_book *book, const struct machine *machine,
                             bool has_cut);

// Whether it erases the root of a tree. The history has no such name, but a reader may want it, and
// so may be told that its events may be gone.
static inline bool known_removal_is_of_root(const struct known_removal *known)
{
    return known->removal.is_erasure && known->names == 0 && known->targets == 0;
}

bool known_removal_takes(const struct known_removal *known, uint16_t actor,
                         const struct history_event *event);

// Returns a removal that takes the event and that the machine has held since before `before_ns`,
// or NULL if there is no such removal.
const struct known_removal *removal_book_find_held(const struct machine *machine, uint16_t actor,
                                                   const struct history_event *event,
                                                   int64_t before_ns);

// The way by which an event came from a machine.
struct serving {
    unsigned machine;
    unsigned host;     // of the receiver; a client is on the host of the machine that it asks
    int64_t asked_ns;  // the machine began to serve later than this
    int64_t waited_ns; // since its arrival, for the rest of an answer
    bool is_held_up;   // the receiver has paused, so only `asked_ns` says when the event left
    const char *who;
};

// Fails the run if the machine must have held a removal of the event before it sent the event.
void removal_book_check_served(struct world *world, const struct serving *serving, uint16_t actor,
                               const struct history_event *event);

// Returns the bits of the names that an `rm` of a namespace or tree asks for.
uint32_t remove_names(const struct request_remove *request);

// Whether the writer must have known this version of a policy when it decided on the events that it
// is storing now. A version on a branch, after a seal or in a lost range may have ceased to count.
bool policy_must_be_known(const struct machine *writer, const struct known_policy *known);
// Whether it can have been the newest version that the writer knew then.
bool policy_can_be_in_force(const struct machine *writer, const struct known_policy *known);

// Whether the event is a removal in MQTT's folders that nobody needs any more. A removal that
// covers it has taken an expired event, and has reached every member.
bool removal_has_outlived_name(const struct removal_book *book, const struct history_event *event);

// Checks a new removal against the requests, policies and clocks, before its events are marked.
void removal_check_cause(const struct removal_book *book, const struct machine *writer,
                         const struct known_removal *known);
