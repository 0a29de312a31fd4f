// The identity of an event is its content with its original id and time. It survives export,
// import, links, restore and being stored again. The cluster is not part of it, because a restore
// founds a new cluster with the same events. The id alone is not enough, because clusters reuse
// ids.
#pragma once

#include "client/weir.h"

// The attributes that say where a copy is from: the first cluster that had the event, and for a
// copy of a copy also the last.
#define ATTRIBUTE_ORIGINAL_CLUSTER "original-cluster"
#define ATTRIBUTE_ORIGINAL_ID "original-id"
#define ATTRIBUTE_ORIGINAL_PARENT "original-parent"
#define ATTRIBUTE_ORIGINAL_TIME "original-time"
#define ATTRIBUTE_COPIED_CLUSTER "copied-cluster"
#define ATTRIBUTE_COPIED_ID "copied-id"

// Links add these too.
#define ATTRIBUTE_COPIED_VIA "copied-via"
#define ATTRIBUTE_COPIED_FROM "copied-from"
#define ATTRIBUTE_ORIGINAL_NUMBER "original-number"

struct event_identity {
    uint64_t content;   // hash of the namespace, the data and the application's attributes
    struct weir_id id;  // the first that the event had
    uint64_t time_ms;   // the first that the event had; 0: not known
    bool is_copy;       // its attribute original-id was set by an import, a link or --copy
    bool is_crowded;    // it may have no room for an old id: its copies may look like new events
    uint64_t bare_link; // hash of the name of the link that copied it without its first id; or 0
};

// Uses the event's id, timestamp (0: not known), name and data. `attributes` are its attributes
// without the parent.
struct event_identity event_identity_of(const struct weir_event *event,
                                        const struct weir_attribute *attributes, size_t count);

// The id that the copy with these attributes had in that cluster; zeros if they do not name one.
struct weir_id event_id_in_cluster(const struct weir_attribute *attributes, size_t count,
                                   const char *cluster);

// Whether an event with these attributes can take one more. Errs by a few bytes towards "no".
bool event_attributes_have_room(const struct weir_attribute *attributes, size_t count,
                                bool has_parent, const char *key, size_t value_length);
