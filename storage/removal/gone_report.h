// Merges the losses that concern a read into its report (struct gone_report).
#pragma once

#include "proto/model/subscriptions/position.h"
#include "storage/store.h"

// Events that a removal takes, a lost range, or the holes whose removals have not arrived.
struct loss {
    uint64_t serial;
    struct event_id removal; // zero for a lost range or a hole
    const struct position *position;
    struct bytes names;
    uint32_t flags;
    bool covers_filter; // as far as the position's vector goes
};

void report_clear(struct gone_report *report);
int report_add(struct gone_report *report, const struct loss *loss) MUST_CHECK; // ERR_MEMORY
