// A proxy answers 502 or 504 both when the receiver is down and when one event makes it fail. Only
// a success that began after the event's last failure, and ended before its next request, tells
// these apart: other successes may come from before or after an outage.
//
// Retry-After always holds back its event. Only an event's first answer also pauses the others, or
// one key that never succeeds would stop all keys for good.
//
// The group does not see the repeats of held events. So the worker itself spaces all its requests
// by the rate limit, as the group does for its deliveries.

#include "client-cli/connect/webhook/webhook_pace.h"

#include <sys/param.h>

#include "client-cli/follow/attempts.h"

enum {
    HOUR_MS = 3600 * 1000,
    RETRY_AFTER_S_MAX = 3600,
    GATEWAY_PATIENCE_MS = 24 * HOUR_MS,
    GATEWAY_GAP_MS = 2 * HOUR_MS, // longer than any pause of a held event, so it ends an outage
    UNAVAILABLE_PAUSE_MS = 1000,  // for other events, because 503 may concern only one key
    RETRIES_APART_MS = 20,        // on average, however many events are held
    SLACK_MS = 10,                // a late request may catch up so much
    QUICK_RETRIES = 2, // of each event are exempt from that, because its failure may be brief
};

static bool has_passed(struct instant since, int64_t ms, struct instant now)
{
    return instant_reached(instant_add(since, duration_ms(ms)), now);
}

// Nothing is known about the time between two runs, so a long gap counts only in part.
void webhook_pace_inherit(struct webhook_pace *pace, uint32_t lasted_s, uint64_t ended_ago_ms,
                          struct instant now)
{
    const int64_t ms = MIN(1000 * (int64_t)lasted_s, GATEWAY_PATIENCE_MS) +
                       (int64_t)MIN(ended_ago_ms, (uint64_t)GATEWAY_GAP_MS);
    pace->gateway_first_at.ns = now.ns - duration_ms(ms).ns;
    pace->gateway_last_at = now;
    pace->has_gateway_errors = pace->is_inherited = true;
}

uint32_t webhook_pace_gateway_s(const struct webhook_pace *pace)
{
    const int64_t ns = pace->gateway_last_at.ns - pace->gateway_first_at.ns;
    return pace->has_own_errors ? (uint32_t)(ns / duration_ms(1000).ns) + 1 : 0;
}

// Each period is stretched by the slack, so that none has more than the limit.
void webhook_pace_set_rate(struct webhook_pace *pace, struct webhook_rate rate)
{
    const int64_t period_ns = duration_ms((int64_t)rate.period_ms + SLACK_MS).ns;
    pace->interval.ns = rate.events > 0 ? (period_ns + rate.events - 1) / rate.events : 0;
    if (rate.own_places > 0 && rate.all_places > rate.own_places) {
        const int64_t all_places = MIN(rate.all_places, UINT16_MAX); // against an overflow
        pace->interval.ns = (pace->interval.ns / rate.own_places + (rate.events > 0)) * all_places;
    }
}

struct instant webhook_pace_next_at(const struct webhook_pace *pace)
{
    const bool is_limited = pace->interval.ns > 0 && pace->spent_at.ns != 0;
    const int64_t next_ns = is_limited ? pace->spent_at.ns + pace->interval.ns : 0;
    return (struct instant){MAX(pace->resume_at.ns, next_ns)};
}

void webhook_pace_start(struct webhook_pace *pace, struct webhook_tries *tries, struct instant now)
{
    const int64_t earliest_ns = now.ns - (pace->interval.ns > 0 ? duration_ms(SLACK_MS).ns : 0);
    pace->spent_at.ns = MAX(webhook_pace_next_at(pace).ns, earliest_ns);
    tries->started_at = now;
    tries->may_have_failed |= pace->is_inherited;
    tries->follows_success =
        tries->outages > 0 && (instant_reached(tries->failed_at, pace->success_started_at) ||
                               (tries->may_have_failed && !pace->is_inherited));
}

// Returns whether the error uses an attempt.
static bool note_gateway_error(struct webhook_pace *pace, const struct webhook_tries *tries,
                               struct instant now)
{
    if (!pace->has_gateway_errors || has_passed(pace->gateway_last_at, GATEWAY_GAP_MS, now)) {
        pace->gateway_first_at = now;
    }
    pace->has_gateway_errors = pace->has_own_errors = true;
    pace->gateway_last_at = now;
    return tries->follows_success || has_passed(pace->gateway_first_at, GATEWAY_PATIENCE_MS, now);
}

static void hold(struct webhook_pace *pace, struct webhook_tries *tries,
                 struct webhook_answer answer, size_t held_count, struct instant now)
{
    const int64_t asked_ms = 1000 * MIN(MAX(answer.retry_after_s, 0), RETRY_AFTER_S_MAX);
    if (asked_ms > 0 && tries->outages == 0) {
        const bool is_rate_limit = answer.status == 429;
        pace->pauses_in_row += is_rate_limit && instant_reached(pace->resume_at, now);
        struct instant end =
            instant_add(now, duration_ms(is_rate_limit ? asked_ms : UNAVAILABLE_PAUSE_MS));
        pace->resume_at.ns = MAX(pace->resume_at.ns, end.ns);
    }
    const int64_t backoff_ms = attempts_pause_ms(tries->outages++);
    const int64_t spread_ms =
        tries->outages > QUICK_RETRIES ? (int64_t)held_count * RETRIES_APART_MS : 0;
    tries->failed_at = now;
    tries->retry_at = instant_add(now, duration_ms(MAX(asked_ms, MAX(backoff_ms, spread_ms))));
}

enum webhook_verdict webhook_pace_judge(struct webhook_pace *pace, struct webhook_tries *tries,
                                        struct webhook_answer answer, size_t held_count,
                                        struct instant now)
{
    if (answer.status / 100 == 2) {
        pace->success_started_at.ns = MAX(pace->success_started_at.ns, tries->started_at.ns);
        pace->has_gateway_errors = pace->has_own_errors = pace->is_inherited = false;
        pace->pauses_in_row = 0;
        return WEBHOOK_DONE;
    }
    bool is_outage =
        answer.status == 429 || answer.status == 503 || (answer.status == 0 && !answer.was_sent);
    if (answer.status == 502 || answer.status == 504) {
        is_outage = !note_gateway_error(pace, tries, now);
    }
    if (!is_outage) {
        return WEBHOOK_REFUSED;
    }
    hold(pace, tries, answer, held_count, now);
    return WEBHOOK_HELD;
}
