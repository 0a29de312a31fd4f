#include "client-cli/common/cell.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>

#include "client-cli/common/status_text.h"

static_assert(sizeof(struct cell) >= BYTES_TEXT_SIZE, "a cell holds a size");

static struct cell cell_with_suffix(uint64_t value, const char *suffix)
{
    struct cell cell = {"-"};
    if (value != CELL_UNKNOWN) {
        snprintf(cell.text, sizeof cell.text, "%" PRIu64 "%s", value, suffix);
    }
    return cell;
}

struct cell cell_of_count(uint64_t count, bool is_at_least)
{
    return cell_with_suffix(count, is_at_least ? "+" : "");
}

struct cell cell_of_duration(uint64_t ms)
{
    static const struct {
        uint64_t ms;
        const char *suffix;
    } units[] = {{86400000, " d"}, {3600000, " h"}, {60000, " min"}};
    if (ms == CELL_UNKNOWN) {
        return (struct cell){"-"};
    }
    for (size_t i = 0; i < sizeof units / sizeof *units; i++) {
        if (ms >= 2 * units[i].ms) {
            return cell_with_suffix(ms / units[i].ms, units[i].suffix);
        }
    }
    return cell_with_suffix(ms / 1000, " s");
}

struct cell cell_of_bytes(uint64_t bytes)
{
    struct cell cell = {"-"};
    if (bytes != CELL_UNKNOWN) {
        bytes_format(bytes, cell.text);
    }
    return cell;
}
