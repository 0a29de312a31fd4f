// The copy that a link makes of an event: its namespace, its attributes and its time to live.
#pragma once

#include "client-cli/common/event_identity.h"
#include "client/weir.h"
#include "proto/base/err.h"
#include "proto/base/limits.h"

enum { LINK_CLUSTER_DIGITS = 8 }; // of a uuid, in `copied-from`

struct link_copy_rules {
    const char *name; // of the link
    const char *into; // the prefix of the copies' namespaces; may be empty
    bool is_bare;     // without the attributes original-* and copied-from
    bool has_both_directions;
    bool has_prefix;                      // in any direction; then there is no `copied-from`
    char source[LINK_CLUSTER_DIGITS + 1]; // the cluster from which the events are read
};

// The event from which a copy was made, as its `copied-from` names it. An id alone is ambiguous,
// because a wiped or cloned cluster issues the same ids.
struct link_origin {
    char cluster[LINK_CLUSTER_DIGITS + 1];
    struct weir_id id;
    uint64_t timestamp_ms;
    enum {
        LINK_ORIGIN_OWN,        // the other direction of this link has copied an original
        LINK_ORIGIN_OTHER_LINK, // the copy has never passed this link
    } kind;
};

// An event that has not passed this link, and its first original, which may be the event itself.
struct link_lineage {
    struct weir_id id;
    char name[NAMESPACE_BYTES_MAX + 1];
    char route[96]; // its `copied-via`, shortened; empty if it is not a copy
    struct weir_id original;
    uint64_t original_ms;
    uint64_t data_hash; // two clusters can issue the same id in the same millisecond
};

// The facts from which a copy's time to live was computed. Zeros: there is nothing to correct.
struct link_copy_age {
    uint64_t ttl_ms;       // of the original
    uint64_t timestamp_ms; // of the original
    uint64_t read_ms;      // by the link's clock
};

struct link_copy {
    struct weir_draft draft; // points into `memory`
    void *memory;
    struct weir_id original;
    struct link_copy_age age;
    size_t bytes;         // about its size on the wire
    uint64_t number;      // of the original; 0: the copy is a plain event
    uint64_t skipped;     // events between the copy before it and this one
    bool has_added_slash; // after the prefix
    bool is_safe;         // a safe point of the source follows it
};

enum {
    LINK_COPY_LEFT_OUT = 1, // the event is a position, or has come through this link
    LINK_COPY_MISFIT = 2,   // the event cannot be copied; the reason says why
};

// Makes the copy of an event. `now_ms` is UTC. LINK_COPY_LEFT_OUT, LINK_COPY_MISFIT, ERR_MEMORY.
int link_copy_init(struct link_copy *copy, const struct link_copy_rules *rules,
                   const struct weir_event *event, uint64_t now_ms,
                   struct reason *reason) MUST_CHECK;

// Makes the copy that returns an event of the kind LINK_ORIGIN_OWN to its cluster. From then on,
// the source's event counts as the original. The outcomes are those of link_copy_init.
int link_copy_init_returned(struct link_copy *copy, const struct link_copy_rules *rules,
                            const struct weir_event *event, uint64_t now_ms,
                            struct reason *reason) MUST_CHECK;
void link_copy_deinit(struct link_copy *copy);

// Whether the event is a copy of one of these kinds, and names its origin.
bool link_copy_read_origin(const struct link_copy_rules *rules, const struct weir_event *event,
                           struct link_origin *origin_out);

// Whether link_copy_init returns LINK_COPY_LEFT_OUT.
bool link_copy_is_left_out(const struct link_copy_rules *rules, const struct weir_event *event);

// Whether `copied-via` has this link's name.
bool link_copy_has_passed(const struct link_copy_rules *rules, const struct weir_event *event);

// Whether the event has never passed this link, and is an original or names its first original.
bool link_copy_read_lineage(const struct link_copy_rules *rules, const struct weir_event *event,
                            struct link_lineage *lineage_out);

// Returns the last `copied-via`, which is empty for an original.
struct weir_bytes link_copy_route(const struct weir_event *event);

// The namespace of the original.
const char *link_copy_original_name(const struct link_copy *copy,
                                    const struct link_copy_rules *rules);
