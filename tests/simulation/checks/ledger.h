// A named durable subscription as an observer knows it who sees the log, every node and every
// client: what is wanted, what was written about it, which of its events were given to whom, and
// what was said of them. What is wrong with that is said as soon as it is seen.
//
// ledger.c: what is wanted, its life; ledger_written.c: what was written about it;
// ledger_judge.c: what its consumers are given, and say; ledger_attempts.c: how often they failed.
#pragma once

#include "proto/base/random.h"
#include "proto/model/requests/request.h"
#include "proto/model/subscriptions/position.h"
#include "proto/model/subscriptions/subscription_event.h"
#include "tests/simulation/checks/check_causes.h"
#include "tests/simulation/checks/wanted.h"
#include "tests/simulation/harness/network.h"
#include "tests/simulation/harness/world.h"

struct group_consumer;
struct group_operator;
struct lease_worker;

#define LEDGER_KNOWN_NS ((int64_t)50000000)   // a node reads the news of its log within this time
#define LEDGER_GRACE_NS ((int64_t)1500000000) // what was said has come, if nothing held it up
#define LEDGER_REASON "not now"               // of a NACK

enum {
    LEDGER_KEYS_MAX = NAMES_COUNT,
    LEDGER_CONSUMERS_MAX = 4,
    LEDGER_WORKERS_MAX = 3,
    LEDGER_WORKER = LEDGER_CONSUMERS_MAX, // the consumer number of all workers with leases
    LEDGER_ACTORS_MAX = 64,               // beyond that less is looked at
    COORDINATOR_UNKNOWN = UINT32_MAX,
};

// What consumers have done with an event that may be an attempt, or must be none.
struct ledger_attempts {
    uint32_t refusals;       // that were sent, and farewells by which all counts that was in flight
    uint32_t silences;       // ends without a word that a parking has held against it
    uint32_t refused;        // after so many it came again because of them
    uint64_t refused_epoch;  // at whom
    int64_t worked_since_ns; // a consumer works on it, as its coordinator knows: since then
    int64_t worked_until_ns; // and that long, even if nothing more is said
    uint64_t worked_epoch;
    uint64_t worked_for;     // the attachment
    int64_t taken_ns;        // and yet others got it then, or it was parked; 0: no
    uint64_t lost_epoch;     // it was lost from there, and may have come alone since
    int64_t paused_until_ns; // it was lost again: it does not come again before that
    uint64_t paused_epoch;   // from whom
};

// The latest attempt of an event that a consumer has got from one coordinator.
struct ledger_seen {
    uint64_t epoch; // 0: there was none
    int64_t at_ns;
    uint32_t attempt;
};

// One event of the log, as far as this subscription's consumers have seen it.
struct ledger_item {
    int64_t counts_until_ns;  // an acknowledgement of it may have counted up to then; 0: none
    int64_t given_ns;         // last
    int64_t parked_ns;        // when its copy was ledger; 0: it is not parked
    int64_t acked_ns;         // when one was answered that counted for certain; 0: none was
    int64_t nacked_ns;        // when it was refused last; 0: never
    uint64_t acked_epoch;     // by whom; 0: nobody, or it is not certain
    uint64_t acked_for;       // the attachment
    uint64_t epoch;           // of who handed it out last; 0: nobody, or nobody knows
    uint64_t known_epoch;     // the last `epoch` that was not 0
    int64_t overtaken_ns;     // when another of its key was given to somebody else before it
    uint64_t overtaken_epoch; // by whom; 0: nobody
    uint64_t attachment;      // of who got it last
    struct ledger_seen seen[HOSTS_WITH_PATHS_MAX]; // by coordinator
    struct ledger_attempts attempts;
    uint32_t attempt;
    uint32_t recorded_attempts; // the most that a tail has, together with a failure
    uint32_t place;             // in `open`, from 1; 0: it is not
    uint16_t unknown;           // acknowledgements that are not answered
    bool was_unread;     // its consumer said that it has not read it, and it has not come since
    bool was_given_back; // that was so once: somebody may give it for the first time again
    uint8_t holder;      // the consumer that got it last
    uint8_t key;         // the same for events of one key
};

// An event by its place in the history.
struct ledger_place {
    uint16_t actor;
    uint32_t index;
};

// Something that was written about the subscription.
struct ledger_record {
    struct event_id id;
    enum subscription_event_kind kind;
    struct event_id generation;            // CHECKPOINT
    struct position position;              // what is done by it; CREATED, RESET: the start
    uint32_t chunk;                        // of its strand
    int64_t at_ns;                         // when it was written
    int64_t held_ns[HOSTS_WITH_PATHS_MAX]; // by machine: since when it holds it
};

struct ledger_records {
    struct ledger_record *items;
    uint32_t count;
    uint32_t capacity;
};

// A removed event that a coordinator's checkpoint has passed, and that needs a notice.
struct ledger_owed {
    struct event_id event;
    struct event_id generation;
    uint32_t life;    // of the machine
    int64_t since_ns; // 0: no notice is owed
};

// A machine, as far as it coordinates this subscription.
struct ledger_view {
    uint64_t epoch;     // another one when its group may be another one
    uint32_t life;      // of the machine
    uint32_t attached;  // consumers that know to be coordinated by it
    int64_t idle_ns;    // since when nobody is attached
    int64_t closes_ns;  // it has handed the group over, and may close it then; 0: it has not
    bool has_closed;    // it has closed the group that it handed over
    int64_t unread_ns;  // since when it has not read all news of its log; 0: it has
    int64_t lagged_ns;  // when that last lasted longer than LEDGER_KNOWN_NS
    int64_t changed_ns; // when it came to hold another creation, reset or deletion
    int64_t sealed_ns;  // when it learned of a seal that takes its generation back; 0: never
    struct ledger_owed owed;
    uint64_t first_epoch;
    struct event_id first_last[LEDGER_KEYS_MAX]; // by key: what was handed out first, last
    int64_t first_ns[LEDGER_KEYS_MAX];           // when that was
    uint64_t first_by_actor[LEDGER_KEYS_MAX][LEDGER_ACTORS_MAX];
    int64_t first_by_actor_ns[LEDGER_KEYS_MAX][LEDGER_ACTORS_MAX];
    struct passed_causes first_causes[LEDGER_KEYS_MAX];
};

// The node to which a node sends the requests of a subscription.
struct ledger_route {
    uint16_t actor; // 0: the node is down
    uint64_t link;  // 0: the node is the coordinator itself
};

struct ledger {
    struct world *world;
    unsigned index;
    char name[16];
    struct random random; // its own: nothing else depends on what happens here
    struct subscription_definition definition;
    struct request_start start;
    struct wanted wanted;
    struct group_consumer *consumers[LEDGER_CONSUMERS_MAX];
    unsigned consumers_count;
    struct lease_worker *workers[LEDGER_WORKERS_MAX];
    unsigned workers_count;
    struct group_operator *operator;

    struct ledger_item **items; // by actor, by index in its strand
    uint32_t *items_capacity;   // by actor
    uint32_t actors;
    struct ledger_place *open; // given, and not acknowledged
    uint32_t open_count;
    uint32_t open_capacity;
    uint64_t epoch;
    uint64_t attachment;
    int64_t moved_ns; // when a consumer last got the mark MOVED
    struct ledger_view views[HOSTS_WITH_PATHS_MAX];

    struct ledger_records changes;
    struct ledger_records checkpoints;
    struct event_id clean_generation; // for which `clean` holds
    uint32_t *clean;                  // by actor: events below this index are done, or not wanted
    uint32_t clean_capacity;

    struct event_id
        poison;      // kills each consumer that gets it, until everything settles; zero: not yet
    uint32_t deaths; // of it, at one coordinator
    uint64_t deaths_epoch;
    uint64_t silences; // ends without a word: each counts for one event at most

    uint64_t given; // for the trace
    uint64_t acked;
};

struct ledger *ledger_new(struct world *world, unsigned index);
void ledger_free(struct ledger *ledger);
void ledger_start(struct ledger *ledger);
void ledger_settle(struct ledger *ledger); // its consumers stay, and acknowledge everything
void ledger_leave(struct ledger *ledger, unsigned machine);

bool ledger_matches(const struct ledger *ledger, const struct history_event *event);
struct ledger_item *ledger_item(struct ledger *ledger, struct ledger_place place);
// The event's place; false: there is no such event.
bool ledger_find(const struct ledger *ledger, struct event_id id, struct ledger_place *place_out);
struct event_id ledger_id(const struct ledger *ledger, struct ledger_place place);
bool ledger_is_disturbed(const struct world *world, unsigned machine, int64_t since_ns);
// Whether what a coordinator said since then may have been held up: there, at the node of the
// consumer, or on the way, where a path that is blocked holds what is on it.
bool ledger_was_held_up(struct world *world, unsigned coordinator, unsigned machine,
                        int64_t since_ns);
struct ledger_route ledger_route(const struct ledger *ledger, unsigned machine);
// Whether the machine still has this route, over the same link.
bool ledger_keeps_route(const struct ledger *ledger, unsigned machine, struct ledger_route route);

// --- ledger_written.c
// -----------------------------------------------------------------------------

// Returns NULL if no ledger has this name.
struct ledger *ledger_named(struct world *world, struct bytes name);

// An event of the system that `writer` is the first to hold.
void ledgers_take_event(const struct machine *writer, struct event_id id, uint32_t chunk,
                        const struct event *event);
// A machine holds a chunk from now on.
void ledgers_hold(struct world *world, unsigned machine, uint16_t actor, uint32_t chunk);
// The machine has got that chunk with holes, so it may lack its events about subscriptions.
void ledgers_miss(struct world *world, unsigned machine, uint16_t actor, uint32_t chunk);
// A node that starts passes over the chunks that are damaged on its disk. It knows what they say as
// soon as another member's copy has taken their place: look after each commit.
void ledgers_begin_life(struct machine *machine);
void ledgers_look_for_mended(struct machine *machine);
// Whether the machine, which must be up, knows that the event lies after the seal of its actor.
bool ledger_knows_seal_before(const struct machine *machine, struct event_id id);
// Call after each turn. A node takes back the changes after a seal when it learns of the seal. It
// may also lag with the news of its log, or close a group that it has handed over.
void ledgers_observe_turn(const struct machine *machine);

// Whether the machine has held the record since before `before_ns`. For UINT32_MAX, whether any
// machine still holds it.
bool ledger_is_held(const struct ledger *ledger, const struct ledger_record *record,
                    unsigned machine, int64_t before_ns);
// The record that made the generation; NULL: there is no subscription. Of what this machine holds
// since before `before_ns`; UINT32_MAX: of everything that is not lost.
const struct ledger_record *ledger_generation(const struct ledger *ledger, unsigned machine,
                                              int64_t before_ns);
// Whether the machine holds a checkpoint of that generation, since before `before_ns`, by which the
// event is done.
bool ledger_is_covered(const struct ledger *ledger, unsigned machine, struct event_id generation,
                       struct event_id id, int64_t before_ns);
// The last checkpoint of each writer, and the start, united. `position` must be empty.
void ledger_position(const struct ledger *ledger, const struct ledger_record *generation,
                     struct position *position);
// The first event that matches, is behind the start and was neither acknowledged nor parked since
// that generation was made, and that `position` says is done (NULL: whatever it says). False: none.
bool ledger_first_undone(struct ledger *ledger, const struct ledger_record *generation,
                         const struct position *position, struct event_id *id_out);
// Whether the event was acknowledged or parked in a generation, or lies before its start. The
// machine must not have held a reset that replaces this generation since before `before_ns`.
bool ledger_has_finished(struct ledger *ledger, unsigned machine, int64_t before_ns,
                         struct ledger_place place);
// Whether all that matches is done in the position; if not, which event is not.
bool ledger_is_all_in(const struct ledger *ledger, const struct position *position,
                      struct event_id *id_out);

// --- ledger_judge.c ---------------------------------------------------------------------------

struct ledger_delivery {
    uint8_t consumer;
    unsigned machine;     // to which the consumer is connected
    unsigned coordinator; // or COORDINATOR_UNKNOWN
    uint64_t attachment;
    int64_t asked_ns;    // when it asked to be attached
    int64_t attached_ns; // when it heard that it is
    int64_t delay_ns;    // on the way from that machine to the consumer
    uint32_t life;       // of the coordinator then
    uint32_t attempt;
    struct event_id id;
    struct bytes name;
    struct bytes data;
};

void ledger_complain(struct ledger *ledger, const struct ledger_delivery *delivery,
                     const char *check, const char *what);

// Returns false after a violation.
bool ledger_give(struct ledger *ledger, const struct ledger_delivery *delivery,
                 struct ledger_place *place_out);

// Parked, or an acknowledgement of it was under way when it was given last, from whomever.
bool ledger_may_be_done(const struct ledger_item *item);

// A refusal of it may have been under way when it was given last: then it is in flight no more.
// Whether an acknowledgement or a refusal may have ended the delivery that came at `came_ns`.
// Another coordinator may have delivered the event again since.
bool ledger_may_be_settled(const struct ledger_item *item, int64_t came_ns);

// A consumer has attached, or its attachment was renewed: the number of the attachment.
uint64_t ledger_attached(struct ledger *ledger, unsigned coordinator);
// `machine`: to which the consumer was connected.
void ledger_detached(struct ledger *ledger, unsigned coordinator, unsigned machine,
                     uint64_t attachment);

// Whether a client of the group has got the mark MOVED since then, or has had another coordinator.
bool ledger_has_moved(const struct ledger *ledger, unsigned coordinator, int64_t since_ns);

// The group that this machine hosts now; 0: it may be one or another.
uint64_t ledger_epoch(struct ledger *ledger, unsigned coordinator);

// An acknowledgement was sent; then either of the others for each of its events.
void ledger_ack(struct ledger *ledger, struct ledger_place place, uint64_t attachment);
// `counted_for`: the attachment for which it is done by it for certain; 0: it may be.
void ledger_acked(struct ledger *ledger, struct ledger_place place, unsigned coordinator,
                  uint64_t counted_for);
void ledger_not_acked(struct ledger *ledger, struct ledger_place place); // refused
void ledger_ack_lost(struct ledger *ledger, struct ledger_place place);  // nobody knows
// By a consumer that had it before, and goes on with it.
void ledger_claimed(struct ledger *ledger, struct ledger_place place, uint64_t attachment);
void ledger_unread(struct ledger *ledger, struct ledger_place place); // it was given back

// What is said to be done was acknowledged or parked.
void ledger_judge_checkpoint(struct ledger *ledger, const struct ledger_record *checkpoint);

// --- ledger_attempts.c -------------------------------------------------------------------------

// A refusal was sent.
void ledger_nack(struct ledger *ledger, struct ledger_place place, uint64_t attachment);
// Its consumer said that it leaves, and not what it has read.
void ledger_left(struct ledger *ledger, struct ledger_place place);
// Its consumer has gone without a word, and for certain it had nothing else.
void ledger_failed_alone(struct ledger *ledger, struct ledger_place place, unsigned coordinator);
// The answer to "still at it", which was said at `said_ns`. False after a violation.
bool ledger_worked(struct ledger *ledger, struct ledger_place place, unsigned coordinator,
                   uint64_t attachment, int64_t said_ns, bool counts);
void ledger_ceased(struct ledger *ledger, struct ledger_place place); // to work on it
// Something was said of it over that attachment. Others who work on it go on.
void ledger_ceased_by(struct ledger *ledger, struct ledger_place place, uint64_t attachment);
// Whether its consumer dies of it.
bool ledger_is_deadly(struct ledger *ledger, struct ledger_place place, unsigned coordinator);

// Before `item` is changed by it.
void ledger_judge_attempt(struct ledger *ledger, const struct ledger_delivery *delivery,
                          struct ledger_item *item, uint64_t epoch);
// `id`: of the copy.
void ledger_judge_parked(struct ledger *ledger, struct event_id id, struct event_id was,
                         struct bytes attempts);
