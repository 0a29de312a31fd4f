// Decides whether a webhook's answer uses an attempt, and when the next request may start. It has
// no clock and does no I/O.
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include "proto/base/instant.h"

// Of the receiver. Zero-initialised is a receiver that has not answered yet.
struct webhook_pace {
    struct instant resume_at;          // no request starts earlier
    uint32_t pauses_in_row;            // that 429 has asked for since the last success
    struct instant success_started_at; // of the latest request that has succeeded
    struct instant gateway_first_at;   // 502 and 504 since the last success
    struct instant gateway_last_at;
    bool has_gateway_errors;
};

// Of one event. Zero-initialised is an event that has not been sent yet.
struct webhook_tries {
    uint32_t outages; // answers that have used no attempt
    struct instant started_at;
    struct instant failed_at;
    struct instant retry_at;
    bool follows_success; // another event has succeeded during the last pause
};

struct webhook_answer {
    long status;           // 0: none
    bool was_sent;         // so the receiver may have seen the request
    int64_t retry_after_s; // 0 or less: none
};

enum webhook_verdict {
    WEBHOOK_DONE,
    WEBHOOK_HELD,    // send it again at `retry_at`; it has used no attempt
    WEBHOOK_REFUSED, // it has used an attempt
};

void webhook_pace_start(const struct webhook_pace *pace, struct webhook_tries *tries,
                        struct instant now);

// `held_count` is the number of events that wait for a retry.
enum webhook_verdict webhook_pace_judge(struct webhook_pace *pace, struct webhook_tries *tries,
                                        struct webhook_answer answer, size_t held_count,
                                        struct instant now);
