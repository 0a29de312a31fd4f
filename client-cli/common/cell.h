// Short texts for the cells of a table.
#pragma once

#include <stdbool.h>
#include <stdint.h>

// This value is shown as "-".
#define CELL_UNKNOWN UINT64_MAX

struct cell {
    char text[32];
};

// "738", or "738+" for a lower bound.
struct cell cell_of_count(uint64_t count, bool is_at_least);

// Rounds down to one unit: "90 s", "14 min", "36 h", "3 d".
struct cell cell_of_duration(uint64_t ms);

// "1.5 MiB".
struct cell cell_of_bytes(uint64_t bytes);
