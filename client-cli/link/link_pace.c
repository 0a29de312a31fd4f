// Socket buffers hide how much of a request has crossed a slow line. So the time for an answer is
// derived from the size that the line has carried in a few seconds, and doubles after a timeout.

#include "client-cli/link/link_pace.h"

enum {
    BYTES_MIN = 4 * 1024,
    BYTES_FIRST = 64 * 1024,
    BYTES_MAX = 1024 * 1024,
    FAST_MS = 2000,
    SLOW_MS = 5000,
    TIMEOUT_MS = 20000,
    TIMEOUT_BYTES_MIN = 32 * 1024, // TIMEOUT_MS is granted for each piece of at least this size
    TIMEOUT_DOUBLINGS_MAX = 5,
    PAUSE_FIRST_MS = 100,
    PAUSE_DOUBLINGS_MAX = 16,
};

void link_pace_init(struct link_pace *pace, uint64_t seed)
{
    *pace = (struct link_pace){.bytes_max = BYTES_FIRST};
    random_init(&pace->random, seed);
}

uint32_t link_pace_timeout_ms(const struct link_pace *pace, size_t bytes)
{
    size_t piece = pace->bytes_max > TIMEOUT_BYTES_MIN ? pace->bytes_max : TIMEOUT_BYTES_MIN;
    uint64_t pieces = bytes > piece ? bytes / piece : 1;
    uint64_t ms = (pieces * TIMEOUT_MS) << pace->timeouts;
    return ms < INT32_MAX ? (uint32_t)ms : INT32_MAX;
}

static void halve_bytes(struct link_pace *pace)
{
    pace->bytes_max = pace->bytes_max / 2 > BYTES_MIN ? pace->bytes_max / 2 : BYTES_MIN;
}

void link_pace_note_stored(struct link_pace *pace, size_t bytes, struct duration took)
{
    bool was_full = bytes >= pace->bytes_max;
    if (bytes > 0) { // a position alone says nothing about the speed of the line
        pace->timeouts = 0;
    }
    if (took.ns > duration_ms(SLOW_MS).ns) {
        halve_bytes(pace);
    } else if (was_full && took.ns < duration_ms(FAST_MS).ns && pace->bytes_max < BYTES_MAX) {
        pace->bytes_max *= 2;
    }
}

void link_pace_note_failed(struct link_pace *pace, size_t bytes, struct duration took)
{
    bool is_timeout = took.ns >= duration_ms(link_pace_timeout_ms(pace, bytes)).ns;
    pace->timeouts += is_timeout && pace->timeouts < TIMEOUT_DOUBLINGS_MAX;
    halve_bytes(pace);
}

struct duration link_pace_next_pause(struct link_pace *pace, struct duration max)
{
    uint32_t earlier = pace->failures;
    pace->failures += earlier <= PAUSE_DOUBLINGS_MAX;
    if (earlier == 0) {
        return (struct duration){0};
    }
    int64_t ns = duration_ms(PAUSE_FIRST_MS).ns << (earlier - 1);
    ns = ns < max.ns ? ns : max.ns;
    return (struct duration){ns - (int64_t)random_below(&pace->random, (uint64_t)ns / 2 + 1)};
}
