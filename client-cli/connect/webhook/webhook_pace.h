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
    bool has_own_errors;      // this run has had some of these errors
    bool is_inherited;        // from an earlier run, and nothing has succeeded since
    struct duration interval; // between two requests under a rate limit; 0: none
    struct instant spent_at;  // the time that the last request has used up; zero: there was none
};

// Of one event. Zero-initialised is an event that has not been sent yet.
struct webhook_tries {
    uint32_t outages; // answers that have used no attempt
    struct instant started_at;
    struct instant failed_at;
    struct instant retry_at;
    bool follows_success; // another event has succeeded during the last pause
    bool may_have_failed; // in that earlier run, so any success is later than its failure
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

// Continues the 502 and 504 of an earlier run, which had lasted for `lasted_s` when it ended.
void webhook_pace_inherit(struct webhook_pace *pace, uint32_t lasted_s, uint64_t ended_ago_ms,
                          struct instant now);

// Returns for how long 502 and 504 have lasted, rounded up, or 0 if this run has had none
// since its last success.
uint32_t webhook_pace_gateway_s(const struct webhook_pace *pace);

// The subscription's rate limit, and this worker's share of its consumers.
struct webhook_rate {
    uint32_t events; // in each period; 0: no limit
    uint32_t period_ms;
    uint32_t own_places;
    uint32_t all_places; // 0: this worker may use the whole rate
};

void webhook_pace_set_rate(struct webhook_pace *pace, struct webhook_rate rate);

// Returns the earliest time for the next request, which may have passed.
struct instant webhook_pace_next_at(const struct webhook_pace *pace);

void webhook_pace_start(struct webhook_pace *pace, struct webhook_tries *tries, struct instant now);

// `held_count` is the number of events that wait for a retry.
enum webhook_verdict webhook_pace_judge(struct webhook_pace *pace, struct webhook_tries *tries,
                                        struct webhook_answer answer, size_t held_count,
                                        struct instant now);
