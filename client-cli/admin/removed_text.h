// Prints the events that `weir rm` and `weir retention set` take.
#pragma once

#include "client/weir.h"
#include "proto/text/json_writer.h"

struct removed_text {
    char text[128];
};

// Returns "3 events (1.5 KiB)", or "at least 1000000 events (1.0 GiB) and 2 timers".
struct removed_text removed_text(const struct weir_removed *removed);

// Opens a JSON object and writes the counts into it. The caller closes the object.
void removed_open_json(struct json_writer *to, const struct weir_removed *removed, bool is_dry_run);
