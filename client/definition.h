// What a program says of a durable subscription, as the protocol says it.
#pragma once

#include "client/weir.h"
#include "proto/model/removal/accounted.h"
#include "proto/model/requests/request.h"

// Owns `texts`, into which the views point. Zero-initialised is empty.
struct definition {
    struct buffer texts;
    struct request_start start;
    enum cursor_dots start_dots;
    struct subscription_definition wanted;
};

void definition_deinit(struct definition *definition);

// Everything is copied. ERR_INVALID, ERR_LIMIT, ERR_UNSUPPORTED with a reason; ERR_MEMORY. Then,
// and before, `out` is empty. `from` NULL: everything from the beginning.
int definition_read(const struct weir_definition *from, struct definition *out,
                    struct reason *reason) MUST_CHECK;

// Returns the rule that the program has set, or else that of the start cursor, or else the node's.
static inline enum dot_rule definition_dots(const struct definition *definition,
                                            enum cursor_dots set_dots, enum dot_rule node_dots)
{
    return cursor_dots_rule(set_dots, cursor_dots_rule(definition->start_dots, node_dots));
}

// The reverse of definition_read, for programs that list them: without the start. `out` points into
// the view and into `memory`, which is filled anew, and whose bytes must not move. ERR_MEMORY.
int definition_write(const struct subscription_definition *from, struct buffer *memory,
                     struct weir_definition *out) MUST_CHECK;
