// The copy that a link makes of an event: its namespace, its attributes and its time to live.
#pragma once

#include "client/weir.h"
#include "proto/base/err.h"

#define ATTRIBUTE_COPIED_VIA "copied-via"
#define ATTRIBUTE_ORIGINAL_NUMBER "original-number"

struct link_copy_rules {
    const char *name; // of the link
    const char *into; // the prefix of the copies' namespaces; may be empty
    bool is_bare;     // without the attributes original-*
    bool has_both_directions;
};

struct link_copy {
    struct weir_draft draft; // points into `memory`
    void *memory;
    struct weir_id original;
    size_t bytes; // about its size on the wire
    bool is_numbered;
};

enum {
    LINK_COPY_LEFT_OUT = 1, // the event is a position, or has come through this link
    LINK_COPY_MISFIT = 2,   // the event cannot be copied; the reason says why
};

// Makes the copy of an event. `now_ms` is UTC. LINK_COPY_LEFT_OUT, LINK_COPY_MISFIT, ERR_MEMORY.
int link_copy_init(struct link_copy *copy, const struct link_copy_rules *rules,
                   const struct weir_event *event, uint64_t now_ms,
                   struct reason *reason) MUST_CHECK;
void link_copy_deinit(struct link_copy *copy);

// The namespace of the original.
const char *link_copy_original_name(const struct link_copy *copy,
                                    const struct link_copy_rules *rules);
