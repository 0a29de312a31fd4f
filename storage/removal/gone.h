// The removals that a log holds. A removal is pending until the sweep has taken all its events, and
// settled afterwards. Only pending removals are in memory, because only they must hide events.
//
// Every removal gets the next serial number of this log. A read hides by the removals up to one
// serial, so that it never hides an event of which it has not told its consumer.
#pragma once

#include <pthread.h>
#include <stdatomic.h>

#include "proto/base/list.h"
#include "proto/model/events/chunk.h"
#include "proto/model/numbered/trimmed.h"
#include "proto/model/removal/accounted.h"
#include "proto/model/removal/removal.h"
#include "storage/removal/replaced_names.h"

struct original_names;
struct sealed_tails;
struct store_port;

struct pending_removal {
    struct list_node link;          // in gone.pending
    struct pending_removal *next;   // in its bucket, or among the patterns
    struct pending_removal **place; // the pointer to it in that chain
    uint64_t serial;
    struct event_id id; // of the removal's event
    struct removal removal;
    struct glob *glob;           // NULL for an exact name
    struct version_vector swept; // the sweep has taken its events up to here; under gone.lock
    uint8_t name[];              // followed by the bytes of removal.trimmed or removal.details
};

// Copies a removal from the data of its event. ERR_INVALID, ERR_VERSION, ERR_MEMORY.
int pending_removal_new(uint64_t serial, struct event_id id, struct bytes data,
                        struct pending_removal **pending_out) MUST_CHECK;
void pending_removal_free(struct pending_removal *pending);
void pending_removals_free(struct list_node *list);

// Whether it is a gap that a series has stored (proto/model/numbered/trimmed.h). If so, sets the
// gap.
bool pending_removal_gap(const struct pending_removal *pending, struct gap *gap_out);

// The summary of all removals, pending or settled. The commit writes it to `meta`.
struct gone_state {
    uint64_t serial;             // the newest one; 0 if this log has never lost an event
    struct version_vector ids;   // includes the event of every removal
    struct version_vector bound; // includes every event that is gone
    // Holes have arrived up to `unexplained`, and their removals lie inside `needed`. Both vectors
    // are empty once the log holds `needed`.
    struct version_vector unexplained;
    struct version_vector needed;
    uint64_t unexplained_serial;
    // A needed removal after a seal never arrives. `orphaned` includes the unexplained holes below
    // its counter, which remain when the other removals have explained the rest.
    struct version_vector orphaned;
    uint64_t orphaned_below; // that counter, or 0
    // The span of each actor's lost ranges that this log has never held. They may have had
    // removals.
    struct version_vector skipped_firsts;
    struct version_vector skipped_lasts;
    // Includes the holes that such a removal may have made. `ids` includes that removal too.
    struct version_vector doubted;
    uint64_t doubted_serial;
    // The rest is not written to `meta`.
    uint64_t repaired_serial; // of the last repair that brought unexplained holes
    // Where the holes of each actor in `unexplained` begin. Unknown for those of an earlier run.
    struct version_vector unexplained_firsts;
    // Of each actor with a postponed removal, the first counter that readers must not account for.
    struct version_vector postponed;
    uint32_t losses; // the digest of the ranges that were given up
};

// Returns the digest of one lost range. That of several ranges is the sum of theirs.
uint32_t lost_range_digest(struct done_range range);

enum {
    GONE_RECENT_MAX = 4096,
    GONE_NAMES_MAX = 4096,
    GONE_ERASURES_MAX = 256,
    GONE_LINGERING_MAX = 512,
    GONE_MARKS_MAX = 64,
};

// What a recent removal is about. It outlasts the removal, which the sweep may settle at once.
struct removed_name {
    uint64_t serial;
    uint64_t hash; // of an exact name; 0 for a pattern
    uint8_t prefix_length;
    uint8_t prefix[31]; // of the name or pattern
};

// The same for a recent erasure, which other removals do not push out.
struct erased_name {
    uint64_t serial;
    uint64_t hash; // of an exact name; 0 for a pattern
};

// A part of the state, as it was at an earlier serial (gone_marks.c).
struct gone_mark {
    uint64_t serial; // 0 if it is unused
    struct version_vector ids;
    struct version_vector bound;
};

int gone_state_copy(struct gone_state *to, const struct gone_state *from) MUST_CHECK;
void gone_state_deinit(struct gone_state *state);

// See store_port_may_lack_successors. `held` is the vector of the log.
bool gone_may_lack_successors(const struct gone_state *state, const struct version_vector *held,
                              const struct version_vector *removals);

// The last ids before the events of this node that may be on a branch. Each has no actor if unused.
struct own_branches {
    struct event_id spared;  // see spare_record.h
    struct event_id rescued; // see rescue_record.h; only while the log still has that branch
};

// Whether one of a member's removals has an id at which this log may have a branch of its own.
bool own_branches_reach(const struct own_branches *branches, const struct version_vector *removals);

// Only this folder takes `lock`. The commit alone changes `state` and `branches`, and the sweep
// alone drops removals, so each may read its part without the lock.
struct gone {
    pthread_rwlock_t lock;
    struct gone_state state;
    struct list_node pending; // by serial
    atomic_size_t pending_count;
    atomic_size_t pending_trims; // among those
    uint64_t all_pending_after;  // each serial above it belongs to a pending removal
    // In this run, the sweep has taken no event of a removal after this serial.
    atomic_uint_fast64_t sweeping_serial;
    struct version_vector reach; // includes the events of all pending removals
    bool is_reach_unknown;       // there was no memory to raise it
    struct pending_removal *patterns;
    struct pending_removal **buckets; // exact names
    size_t buckets_count;             // a power of two
    uint64_t seed;
    // The ids of the removals with a serial above `recent_after`, each at its serial's remainder.
    // The serial of a loss or of holes has a zero id.
    struct event_id *recent;
    uint64_t recent_after;
    struct version_vector older_ids;                // includes the removals up to `recent_after`
    struct removed_name names[GONE_NAMES_MAX];      // each at its serial's remainder
    struct erased_name erasures[GONE_ERASURES_MAX]; // a ring
    uint64_t erasures_count;                        // that this run has put into the ring
    // Small trims that are settled, each at its serial's remainder, or NULL. A reader that is a
    // little behind the sweep finds them here, and need not search the disk.
    struct pending_removal *lingering[GONE_LINGERING_MAX];
    // The highest serial of a removal with sources that the sweep has begun to settle.
    atomic_uint_fast64_t replacing_serial;
    struct version_vector seals;  // of retired actors, plus one
    uint64_t behind_seals_serial; // of this run's last removal of events after seals
    atomic_bool are_seals_spreading;
    struct gone_mark marks[GONE_MARKS_MAX];
    struct own_branches branches;
    struct replaced_names replaced;
};

struct gone *gone_new(uint64_t seed); // NULL: no memory
void gone_free(struct gone *gone);    // also after a failed gone_init

// Takes over a list of removals, and swaps the state with `state`. Cannot fail.
void gone_add(struct gone *gone, struct list_node *removals, struct gone_state *state);

// Frees removals that are settled.
void gone_drop(struct gone *gone, struct pending_removal *const *settled, size_t count);

void gone_set_branches(struct gone *gone, const struct own_branches *branches); // for the commit

uint64_t gone_serial(struct gone *gone);

// Whether `serial` is the newest, and no removal is pending or missing.
bool gone_is_swept(struct gone *gone, uint64_t serial);

// The second function also says whether some removals have yet to arrive or to take effect.
uint32_t gone_seals_count(struct gone *gone);
int gone_copy_seals(struct gone *gone, struct version_vector *seals,
                    bool *lacks_removals_out) MUST_CHECK;

bool gone_is_after_seal(struct gone *gone, struct version_entry removal);

// Sets `removals` to include those that explain the holes of a log that holds `held`. ERR_MEMORY.
int gone_list_causes(struct gone *gone, const struct version_vector *held,
                     struct version_vector *removals) MUST_CHECK;

void original_names_add(struct original_names *names, uint64_t hash); // as in struct erased_name

uint64_t gone_hash_name(const struct gone *gone, struct bytes name); // never 0

// Returns how far a reader can account for this actor's removals. A postponed removal takes effect
// once more under the same id, so the reader must stay below it.
static inline uint64_t gone_accountable(const struct gone_state *state, struct version_entry newest)
{
    uint64_t postponed = version_vector_get(&state->postponed, newest.actor);
    return postponed != 0 && postponed <= newest.counter ? postponed - 1 : newest.counter;
}

// Whether the reader has accounted for the removals that the doubted holes may have had.
bool gone_are_doubts_accounted(const struct gone_state *state, const struct accounted *accounted);

// Whether it has accounted for the earlier removals that the details of a removal name.
bool gone_are_sources_accounted(const struct accounted *accounted, struct bytes details);
bool gone_is_original_accounted(const struct accounted *accounted, struct bytes details);

// Returns a serial up to which the reader has accounted for everything. The caller holds the lock.
uint64_t gone_accounted_serial(const struct gone *gone, const struct accounted *accounted);

// Accounts for all removals and losses so far, also for those that are on their way, as a reader
// may that begins afresh. Sets the serial up to which it needs no report. ERR_MEMORY.
int store_port_account_all(struct store_port *port, struct accounted *accounted,
                           uint64_t *serial_out) MUST_CHECK;

// Returns a serial up to which a reader that has accounted for these removals needs no report.
uint64_t store_port_accounted_serial(struct store_port *port, const struct accounted *accounted);

// Whether the missing removals are all of retired actors, and one of them never arrives.
bool gone_misses_only_sealed(const struct gone *gone, const struct sealed_tails *tails,
                             const struct version_vector *needed);

// Replaces a mark if the new state is due for one. The caller holds the lock for writing.
void gone_set_mark(struct gone *gone, const struct gone_state *state);

// Returns a serial, at least `serial`, up to which each removal lies inside the cursor or is
// accounted for.
uint64_t gone_passed_serial(struct gone *gone, uint64_t serial, const struct version_vector *cursor,
                            const struct accounted *accounted);

// A result other than 0 ends the walk, which returns it. The removal lives during the call.
typedef int removal_found(void *context, const struct pending_removal *removal);

// Returns the first of a chain that has all pending removals of this exact name, and perhaps
// others. An empty name gives those with a pattern. The caller holds the lock.
const struct pending_removal *gone_chain(struct gone *gone, struct bytes name);

// Visits, under the lock, the pending removals of this exact name, or all with a pattern if the
// name is empty.
static inline MUST_CHECK int gone_each_pending(struct gone *gone, struct bytes name,
                                               removal_found *found, void *context)
{
    int result = 0;
    pthread_rwlock_rdlock(&gone->lock);
    for (const struct pending_removal *pending = gone_chain(gone, name); pending && result == 0;
         pending = pending->next) {
        if (name.length == 0 || bytes_equal(pending->removal.names.text, name)) {
            result = found(context, pending);
        }
    }
    pthread_rwlock_unlock(&gone->lock);
    return result;
}

// Visits the removals above the serial `after` that are in memory, the newest pending one first. If
// `name` is not empty, it may leave out those of other exact names. Sets whether memory accounts
// for all of these serials. The caller holds the lock.
int gone_each_new(struct gone *gone, uint64_t after, struct bytes name, removal_found *found,
                  void *context, bool *is_complete_out) MUST_CHECK;

// The same for a caller without the lock, which need not know whether the walk is complete.
static inline MUST_CHECK int gone_each_after(struct gone *gone, uint64_t after, struct bytes name,
                                             removal_found *found, void *context)
{
    bool is_complete;
    pthread_rwlock_rdlock(&gone->lock);
    int result = after < gone->state.serial
                     ? gone_each_new(gone, after, name, found, context, &is_complete)
                     : 0;
    pthread_rwlock_unlock(&gone->lock);
    return result;
}

// False if no pending removal can take an event of this chunk. Does not look at the body.
bool gone_may_hide(struct gone *gone, const struct chunk_header *header);

// Sets the positions that no reader may see: those that the chunk lacks, and those that a pending
// removal up to `serial` takes. The chunk must be verified. It is decoded into `scratch` only if a
// removal may reach it. ERR_CORRUPT, ERR_MEMORY.
int gone_mask(struct gone *gone, uint64_t serial, const struct chunk_header *header,
              struct bytes chunk, struct buffer *scratch, uint64_t *mask_out) MUST_CHECK;
