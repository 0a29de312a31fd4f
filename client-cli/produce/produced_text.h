// The lines that `weir produce' prints for stored events.
#pragma once

#include "client-cli/common/output.h"
#include "client/weir.h"

struct produced_style {
    bool is_json;
    bool shows_nodes; // JSON says how many nodes have the event
    bool is_timer;
};

// Appends a line for each event of a successful result: its id, and its number and time if it has
// a number. ERR_MEMORY.
int produced_text_append(struct output *output, const struct weir_produced *produced,
                         struct produced_style style) MUST_CHECK;
