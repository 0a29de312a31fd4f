// What really happened, as an observer of all disks and clients knows it: every strand as its
// owner's commits made it, every produce and what its client was told. The checkers judge by it.
#pragma once

#include "proto/base/bytes.h"
#include "proto/base/hash.h"
#include "proto/base/instant.h"
#include "proto/base/limits.h"
#include "proto/model/events/block.h"
#include "proto/model/events/chunk.h"
#include "proto/model/events/event_id.h"
#include "proto/model/events/version_vector.h"
#include "proto/model/numbered/numbered.h"
#include "tests/simulation/clients/producer.h"

struct event;
struct machine;
struct world;

// The names of plain events come first, then those of numbered events, then the timers' targets.
enum {
    NAMES_PLAIN = 12,
    NAMES_NUMBERED = 3,
    NAMES_UNTIMED = NAMES_PLAIN + NAMES_NUMBERED,
    NAMES_TIMED = 3,
    NAMES_COUNT = NAMES_UNTIMED + NAMES_TIMED,
    NAME_TIMED_NUMBERED = NAMES_COUNT - 1,
    NAME_SYSTEM = NAMES_COUNT,
    NAME_KEYED = 9, // a plain name that also gets events with keys
};
extern const char *const HISTORY_NAMES[NAMES_COUNT];

// Returns the index of the name, or NAME_SYSTEM.
uint8_t history_name_of(struct bytes name);

static inline bool name_is_timed(unsigned name)
{
    return name >= NAMES_UNTIMED && name < NAMES_COUNT;
}

// Events carry in their data: the number of their produce and their place in it.
enum { EVENT_MARK_LENGTH = 12 };

// The kinds of system events that can go.
enum event_kind {
    KIND_OTHER,
    KIND_REMOVAL,
    KIND_CHECKPOINT,
    KIND_PARKED,
    KIND_CREATION, // of a subscription
    KIND_RESET,
    KIND_DELETION,
    KIND_TUNING,
    KIND_TIMER, // a SET
    KIND_CANCEL,
    KIND_FIRED,
    // Those of devices, which have a `device_name` (device_book.h).
    KIND_MESSAGE,
    KIND_RETAINED, // the copy of a message
    KIND_RECORD,   // of a session
};

struct history_event {
    uint64_t counter;
    uint32_t produce;      // UINT32_MAX: the system's
    uint16_t place;        // in its produce
    uint8_t name;          // NAME_SYSTEM: the system's
    uint8_t name_at_issue; // stays when the event is lost
    uint8_t target;        // KIND_TIMER
    uint8_t tuned;         // KIND_TUNING: its options
    struct event_id was;   // the id under which it was issued before; actor 0: it was not
    struct event_id now;   // the id under which it is issued again; actor 0: it is not
    uint64_t timestamp_ms;
    uint64_t due_ms;         // the end of its time to live, or 0
    int64_t removed_ns;      // when the first removal that takes it was written, or 0
    bool is_erased;          // a removal of `weir rm` takes it
    uint8_t kind;            // enum event_kind
    uint32_t length;         // encoded
    uint32_t removal;        // KIND_REMOVAL: its index in the removal book
    uint32_t timer;          // KIND_TIMER, KIND_CANCEL: its index in the timer book
    uint32_t operation;      // of a numbered client, or UINT32_MAX
    uint32_t device_produce; // KIND_MESSAGE
    const char *device_name; // equal names have the same address; NULL for the other kinds
    struct event_number number;
    uint64_t subscription;      // the hash of its name, if the event is about one
    struct event_id generation; // of a checkpoint; for the other events of a subscription their id
};

struct history_chunk {
    uint64_t first;
    uint64_t last;
    struct hash128 hash;
    uint32_t event_first;    // index into the strand's events
    bool is_complete;        // a produce ends here
    bool is_lost;            // given up: no copy was left
    uint16_t torn_by;        // the actor whose torn log had the only copy, or 0
    struct instant first_at; // when its owner published it
    struct instant last_at;  // and the last machine that did
    uint32_t format;         // of its owner, when that published it
    uint32_t machines;       // that did
    uint16_t given_up_by;    // a bit for each machine that may show its effects without it
    uint16_t overtaken_at;   // the same for the machines that have only relayed it or an effect
    bool was_cut_off;        // a machine held it, and then started without it on the same disk
};

// An event RETIRED. Several members may write one for the same actor.
struct history_seal {
    struct event_id id;
    uint64_t seal;
};
enum { HISTORY_SEALS_MAX = 16 };

struct history_strand {
    struct history_chunk *chunks;
    uint32_t chunks_count;
    uint32_t chunks_capacity;
    struct history_event *events;
    uint32_t events_count;
    uint32_t events_capacity;
    bool is_lossy;  // its owner's disk is lost, or went back: what nobody holds is gone
    bool is_branch; // of one machine alone (branch.h)
    bool is_saved;  // a branch whose events a rescue has stored again
    bool is_retired;
    bool is_forced; // retired without the answers of all members
    bool is_sealed; // its owner is retired, and a backup may have more, behind the seal
    uint64_t seal;
    uint64_t unreached; // a bit for each machine without which its owner has stored events again
    struct history_seal seals[HISTORY_SEALS_MAX];
    uint32_t seals_count;
    bool is_series;
    struct instant lost_at; // when its owner's disk was last lost, or went back
};

// A large transaction has up to ten chunks.
enum { HISTORY_PRODUCE_EVENTS_MAX = 10 * CHUNK_EVENTS_MAX };
static_assert((int)HISTORY_PRODUCE_EVENTS_MAX >= (int)PRODUCER_EVENTS_MAX, "it covers producers");

enum produce_state { PRODUCE_SENT, PRODUCE_ACKED, PRODUCE_REFUSED, PRODUCE_UNKNOWN };

// The fields are those of struct history_produce, at the time of the attempt.
struct history_attempt {
    unsigned machine;
    uint32_t disk_life;
    uint32_t lost_disks;
    uint32_t same_key; // another produce with its local key that the machine had, or UINT32_MAX
    bool asks_all;     // a repeat that names no node
    int64_t sent_ns;
    struct version_vector causes;
};

// A transaction with events is one produce.
struct history_produce {
    struct event_id first; // as stored
    struct event_id told;  // as acknowledged
    uint32_t count;
    uint32_t stored; // how many of its events were seen on a disk
    uint16_t machine;
    uint16_t writer; // the producer that sent it
    uint16_t nodes_durable;
    uint8_t name;         // of its first event
    uint8_t state;        // enum produce_state
    uint32_t life;        // of the machine, when it was sent
    uint32_t disk_life;   // likewise
    uint32_t lost_disks;  // of all machines, by then
    uint32_t lost_copies; // disks that were lost or replaced while they had it
    uint32_t timed;       // if its name is a timers' target: its index in the timer book
    bool is_on_branch;
    bool is_mixed;                    // its events have different names
    bool is_judged;                   // by the leader of a series
    uint8_t *names;                   // of a transaction's events, by place; owned
    struct history_attempt *attempts; // only with a tag or a local key (check_once.h); owned
    uint32_t attempts_count;
    uint32_t attempts_capacity;
    uint32_t local_key; // 0: none
    uint32_t pipeline;  // its writer's produces with the same have rising ids; 0: no such promise
    bool may_be_overtaken; // it was repeated, and a node may have refused only this produce
    int64_t stored_ns;
    int64_t sent_ns;
    struct version_vector causes; // check_causes.h; owned
    // A bit for each place, under any of its ids.
    uint64_t removed[HISTORY_PRODUCE_EVENTS_MAX / 64 + 1];
};

struct history {
    struct world *world;
    struct history_strand **strands; // by actor
    uint32_t strands_count;          // capacity: actors below
    struct history_produce *produces;
    uint32_t produces_count;
    uint32_t produces_capacity;
    struct buffer scratch;
    uint64_t events; // of all strands
    uint64_t acked;
    uint64_t stable_counter; // the highest id that a reader in stable order was given
    uint16_t stable_actor;
    uint64_t lost_counter; // the highest id that was issued and went with all disks that had it
};

void history_init(struct history *history, struct world *world);
void history_deinit(struct history *history);

// Never NULL.
struct history_strand *history_strand(struct history *history, uint16_t actor);

// The index of the chunk that ends at `last`; UINT32_MAX: there is none. 0 chunks for last 0.
uint32_t history_chunk_at(const struct history_strand *strand, uint64_t last);

// The index of the first event with counter > `counter`.
uint32_t history_event_above(const struct history_strand *strand, uint64_t counter);

// Returns the chunk that has the event with this index.
const struct history_chunk *history_chunk_of(const struct history_strand *strand, uint32_t event);

// Whether the event is a checkpoint or a removal that a later one of its writer may replace, or
// belongs to a generation that a reset or deletion of the cluster's log has ended, or is a record
// of timers that is no longer needed.
bool history_may_be_superseded(const struct history *history, const struct history_strand *strand,
                               uint32_t index);

// Returns the fields that can be read from the event itself.
struct history_event history_event_read(const struct event *event, uint64_t counter);

// A chunk that a disk holds for the first time anywhere: the strand grows by it.
void history_add_chunk(struct history *history, const struct machine *writer,
                       struct history_strand *strand, const struct chunk_header *header,
                       struct bytes chunk);

// The operator has given it up: nobody waits for its events any more, and nobody may get them.
void history_lose_chunk(struct history_strand *strand, uint32_t chunk);

// Of this strand only so many chunks are left anywhere; ids go on above what was lost.
void history_lose_rest(struct history *history, uint16_t actor, uint32_t chunks);

// Whether this event was issued, and no disk has it any more.
bool history_is_lost(const struct history *history, struct event_id id);

// Returns the actor's seal according to the events in `held`, or COUNTER_MAX if they name none.
uint64_t history_seal_in(const struct history *history, uint16_t actor,
                         const struct version_vector *held);

// Whether this part of a strand lies behind its seal, and all that clients wrote there is issued
// again.
bool history_lives_on(const struct history_strand *strand, uint64_t above, uint64_t last);

// Returns the event with this id, or NULL if nobody has issued it.
struct history_event *history_find(const struct history *history, struct event_id id);

// Returns the time at which the first disk got this event, which must have been issued.
struct instant history_stored_at(const struct history *history, struct event_id id);

// The id that an event has now, after it was issued again, perhaps more than once.
struct event_id history_id_now(const struct history *history, struct event_id id);

// The id under which an event was issued before; actor 0: it was not.
struct event_id event_was(const struct event *event);

// A new produce; returns its number.
uint32_t history_new_produce(struct history *history, unsigned machine, uint32_t life, uint8_t name,
                             uint32_t count);

static inline bool history_event_is_removed_by(const struct history_event *event, struct instant at)
{
    return event->removed_ns > 0 && event->removed_ns <= at.ns;
}

static inline bool produce_is_removed_at(const struct history_produce *produce, uint32_t place)
{
    return produce->removed[place / 64] >> place % 64 & 1;
}

// The name of the event at this place of a produce.
static inline uint8_t produce_name_at(const struct history_produce *produce, uint32_t place)
{
    if (produce->names) {
        return produce->names[place];
    }
    return produce->is_mixed ? (uint8_t)((produce->name + place * 5) % NAMES_PLAIN) : produce->name;
}
