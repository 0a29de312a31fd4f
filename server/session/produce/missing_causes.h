// Events that this node lacks, although new produces must come after them. All loops share this.
#pragma once

#include <pthread.h>
#include <stdatomic.h>

#include "proto/base/instant.h"
#include "proto/model/events/version_vector.h"

struct last_id;
struct service;
struct store;

enum cause_source {
    CAUSE_RELAYED,  // this node has passed it to a client, or acknowledged it
    CAUSE_LAST_ID,  // a client names it as its last write, which may be untrue
    CAUSE_REPORTED, // a member holds it, and this node may have relayed it in an earlier run
    CAUSE_SOURCES_COUNT,
};

enum {
    LAST_ID_WAIT_MS = 500, // scaled by cluster_timeout
    CAUSE_GAPS_MAX = 64,   // of each source; a further gap replaces the oldest
};

// How far last ids may raise the clock. The members share the rate equally.
#define LAST_ID_ALLOWANCE_AT_START (UINT64_C(1) << 26)
#define LAST_ID_ALLOWANCE_MAX (UINT64_C(1) << 32)
#define LAST_ID_ALLOWANCE_PER_MS UINT64_C(4000)

// A strand for which a produce has begun to wait.
struct cause_gap {
    struct event_id awaited;
    uint64_t head; // of the strand at that time
    struct instant until;
};

struct missing_causes {
    atomic_bool has_relayed;      // whether `relayed` or `reported` has entries
    atomic_bool has_overtaken;    // whether `overtaken` has entries
    atomic_uint_fast64_t skipped; // the highest counter of a skipped cause; new ids lie above it
    atomic_uint_fast64_t ticking; // replica_ticking_counter, as of the last turn
    pthread_mutex_t lock;         // for the following fields, and for changes of those above
    struct version_vector relayed;
    struct version_vector reported;
    struct version_vector overtaken; // relayed events for which a produce has stopped waiting
    struct cause_gap gaps[CAUSE_SOURCES_COUNT][CAUSE_GAPS_MAX];
    struct cause_gap read_gaps[CAUSE_GAPS_MAX];
    uint64_t allowance;
    struct instant allowance_at;
    uint64_t space_changes;  // the store's count, as last seen
    struct instant room_due; // relayed events have until then to arrive, after a full disk
};

// These take the relayed events from the store, and give them back, so they survive a clean stop.
void missing_causes_init(struct missing_causes *causes, struct store *store, struct instant now);
void missing_causes_deinit(struct missing_causes *causes, struct store *store);

// Makes all later produces of this node come after an event that another member has reported. Call
// it before a client learns of the event. It does nothing if this node has the event.
void missing_causes_note_relayed(struct service *service, struct event_id id);

// The same for CAUSE_REPORTED. Its own deadlines do not shorten the waits for relayed events.
void missing_causes_note_reported(struct service *service, struct event_id id);

// Stops the waits for reported events beyond `kept`, except for those of a series.
void missing_causes_cut_reported(struct service *service, const struct version_vector *kept);

// Returns the counter up to which produces still wait for reported events of this actor.
uint64_t missing_causes_reported_up_to(struct service *service, uint16_t actor);

// Copies the noted events of this source that this node still lacks. ERR_MEMORY.
int missing_causes_copy(struct service *service, enum cause_source source,
                        struct version_vector *out) MUST_CHECK;

// Adds the relayed events that were skipped and are still not visible here, so that the other
// members can keep the order that this node could not. ERR_MEMORY.
int missing_causes_add_overtaken(struct service *service, struct version_vector *out) MUST_CHECK;

// Whether produces wait for a relayed event that is stored but not visible, or have skipped one.
bool missing_causes_are_held_back(struct service *service);

// Returns until when a produce that came at `arrived` waits for a missing event. If that time is
// reached, the event is skipped and counted, and new ids lie above it unless it is implausible.
// INSTANT_NEVER: a full disk has kept a relayed event away, so the produce must be refused.
struct instant missing_causes_await(struct service *service, enum cause_source source,
                                    struct event_id id, struct instant arrived);

// Whether a request with this last id has an event to wait for.
bool missing_causes_lack_last_id(const struct service *service, const struct last_id *last_id);

// Returns until when a read waits for its client's missing last id. It never raises the clock.
struct instant missing_causes_await_read(struct service *service, struct event_id id);

// Skips a client's last id in the same way, without any wait.
void missing_causes_skip_last_id(struct service *service, struct event_id id);
