// When a timer is due, as requests of HTTP and the JSON of transactions say it.
#pragma once

#include "proto/base/bytes.h"
#include "proto/base/err.h"

// Each gives at least 1, because 0 means "no timer" to callers. ERR_INVALID, with a reason.

// Reads a duration of at most TIMER_AHEAD_MS_MAX.
int timer_delay_parse(struct bytes text, uint64_t *delay_ms_out, struct reason *reason) MUST_CHECK;

// Reads RFC 3339, or "@" and Unix seconds. A time without a zone is refused, because the zone of
// the node may not be the sender's.
int timer_time_parse(struct bytes text, uint64_t *due_ms_out, struct reason *reason) MUST_CHECK;
