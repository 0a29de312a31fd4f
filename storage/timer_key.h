// The row of a key that a timer holds. It has a time but no number, unlike the row of any other
// request. So the leader learns from the row alone whether it must look for a cancel.
#pragma once

#include "storage/row_lookup.h"

static inline struct row timer_key_row(struct event_id timer)
{
    return (struct row){.id = timer, .time_ms = 1};
}

static inline bool row_is_timer_key(const struct row *row)
{
    return row->number == 0 && row->time_ms != 0;
}
