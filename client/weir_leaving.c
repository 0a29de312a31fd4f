// Deciding to leave the connected node. These functions only note the decision, and weir.c acts on
// it.

#include "client/weir_state.h"

enum { LEAVE_MS = 5000, START_WAIT_MS = 7500, PAUSE_MS_MIN = 50, PAUSE_DOUBLINGS_MAX = 4 };

void weir_drop(struct weir *weir, int err, const char *text)
{
    if (weir->want == WEIR_WANT_BYTES || weir->want == WEIR_WANT_CONNECT) {
        weir->want = WEIR_WANT_CLOSE;
        weir->lost_err = reason_set(&weir->lost_reason, err, "%s", text);
    }
}

void weir_begin_leaving(struct weir *weir, const char *text)
{
    if (!weir->is_leaving) {
        weir->is_leaving = true;
        weir->leave_until = instant_add(weir->now, duration_ms(LEAVE_MS));
        reason_set(&weir->lost_reason, ERR_CLOSED, "%s", text);
    }
}

void weir_check_leaving(struct weir *weir)
{
    bool has_answers = weir->produces.sent_count == 0 && weir->requests.sent_once == 0;
    if (weir->is_leaving && (has_answers || instant_reached(weir->leave_until, weir->now))) {
        struct reason reason = weir->lost_reason;
        weir_drop(weir, ERR_CLOSED, reason.text);
    }
}

// A starting member may refuse events for start_wait_ms and a moment more. By default that setting
// equals the connect timeout, which alone would often be just too short. A long timeout needs no
// extension.
int64_t weir_patience_ms(const struct weir *weir, uint32_t code)
{
    int64_t timeout_ms = weir->connect_timeout_ms;
    if (code != WIRE_NOT_MEMBER || timeout_ms >= START_WAIT_MS) {
        return timeout_ms;
    }
    return timeout_ms * 3 / 2 < START_WAIT_MS ? timeout_ms * 3 / 2 : START_WAIT_MS;
}

bool weir_must_stay(const struct weir *weir)
{
    return weir->reconnect == WEIR_RECONNECT_NEVER && weir->is_good;
}

static void count_refusal(const struct weir *weir, struct refusals *refusals, int64_t wait_ms)
{
    if (refusals->count++ == 0) {
        refusals->until = instant_add(weir->now, duration_ms(wait_ms));
    }
}

bool weir_wait_for_node(struct weir *weir, struct refusals *refusals, int64_t wait_ms)
{
    uint32_t doublings =
        refusals->count < PAUSE_DOUBLINGS_MAX ? refusals->count : PAUSE_DOUBLINGS_MAX;
    count_refusal(weir, refusals, wait_ms);
    if (instant_reached(refusals->until, weir->now)) {
        return false;
    }
    weir->requests_paused_until =
        instant_add(weir->now, duration_ms((int64_t)PAUSE_MS_MIN << doublings));
    return true;
}

bool weir_try_next_node(struct weir *weir, struct refusals *refusals, int64_t wait_ms,
                        struct bytes text)
{
    if (weir_must_stay(weir)) {
        return false;
    }
    count_refusal(weir, refusals, wait_ms);
    if (refusals->count >= weir->roster.count && instant_reached(refusals->until, weir->now)) {
        return false;
    }
    struct reason why;
    reason_set(&why, 0, "%.*s", (int)text.length, (const char *)text.data);
    weir->is_refused = true;
    weir->is_redirected = true;
    weir->redirects_until = refusals->until;
    weir_begin_leaving(weir, why.text);
    return true;
}
