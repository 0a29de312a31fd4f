// The events that the `erased` marks of an export take (erasure_marks.h).
#pragma once

#include "client-cli/common/erasure_marks.h"

// Zero-initialised is empty. A large set lives in a temporary file (scratch_map.h).
struct erased_set {
    struct erased_slot *slots;
    size_t capacity; // a power of two
    size_t count;
};

// An event of an export. Its `part` counts the takeovers of the archive before it, or is 0.
struct exported_event {
    struct bytes name;
    struct event_id id;
    struct bytes timestamp; // as the export has it
    uint32_t part;
};

void erased_set_deinit(struct erased_set *set);

// Adds the line if it is an `erased` mark. It takes events of this part and of earlier ones, whose
// ids the restored cluster has kept. ERR_INVALID, ERR_MEMORY and ERR_IO with a reason.
int erased_set_add_line(struct erased_set *set, struct bytes line, uint32_t part,
                        struct reason *reason) MUST_CHECK;

bool erased_set_has(const struct erased_set *set, const struct exported_event *event);
