// A subscription can look idle while events are held back: its node is cut off from the cluster, or
// stable order waits for a member. The copier goes on with the events that it gets, reports the
// stall in its position, and tries the next node after growing pauses. A node that is cut off
// still delivers its own events, so that makes the link partial, and not stuck.
//
// A barrier tells whether the node reaches a majority, and needs no right of the token. It is sent
// only after the subscription has caught up, so that a change of nodes cannot interrupt the same
// large event on a slow line again and again. A change of leaders can also refuse a barrier, so
// only a second refusal in a row is reported.
//
// No mark tells that a wait of stable order has ended, except those of the frontier, which would
// keep an idle line busy. So a wait is reported only if a second subscription confirms it, and ends
// when that has caught up.

#include <assert.h>

#include "client-cli/link/copier_state.h"
#include "proto/base/message.h"
#include "proto/base/utf8.h"

enum { WAIT_GRACE_MS = 10000, PROBE_MS = 60000, PROBES_PER_HEARTBEAT = 5 };

void copier_stall_clear(struct copier *copier)
{
    struct copier_stall *stall = &copier->stall;
    *stall = (struct copier_stall){0};
    link_pace_init(&stall->pace, random_u64(&copier->pace.random));
    copier_stall_note_subscribed(copier);
}

void copier_stall_note_subscribed(struct copier *copier)
{
    copier->stall.probe_at = INSTANT_NEVER;
    copier->stall.leave_at = INSTANT_NEVER;
}

static void plan_leave(struct copier *copier, struct instant from)
{
    struct copier_stall *stall = &copier->stall;
    if (stall->leave_at.ns == INSTANT_NEVER.ns) {
        struct duration max = copier_interval(copier, PROBE_MS);
        stall->leave_at = instant_add(from, link_pace_next_pause(&stall->pace, max));
    }
}

// Called after one cause has ended. `was_reported`: a stall was in force before.
static void note_relief(struct copier *copier, bool was_reported)
{
    struct copier_stall *stall = &copier->stall;
    if (stall->was_refused || stall->awaited.actor != 0) {
        return;
    }
    stall->leave_at = INSTANT_NEVER;
    stall->pace.failures = 0;
    if (was_reported) {
        copier_say(copier, COPIER_REMARK, "the source delivers all events again");
    }
}

void copier_on_waiting(struct copier *copier, struct weir_id awaited, struct instant now)
{
    assert(copier->step == COPIER_COLLECT);
    struct copier_stall *stall = &copier->stall;
    struct weir_id before = stall->awaited;
    stall->awaited = awaited;
    copier->next.stuck[0] = '\0'; // the link has read all that it can
    if (before.actor == 0) {
        stall->overdue_at = instant_add(now, copier_interval(copier, WAIT_GRACE_MS));
    }
    if (!instant_reached(stall->overdue_at, now)) {
        plan_leave(copier, stall->overdue_at);
        return;
    }
    if (!stall->overdue[0] || before.actor != awaited.actor) {
        message_format(stall->overdue, sizeof stall->overdue,
                       "stable order waits for actor %u of the source. Start or retire that "
                       "member, or use --order arrival",
                       awaited.actor);
        copier_say(copier, COPIER_WARNING, "%s", stall->overdue);
    }
    plan_leave(copier, now);
}

void copier_stall_note_passed(struct copier *copier, uint64_t counter)
{
    struct copier_stall *stall = &copier->stall;
    if (stall->awaited.actor != 0 && counter > stall->awaited.counter) {
        bool was_reported = stall->overdue[0] != '\0';
        stall->awaited = (struct weir_id){0};
        stall->overdue[0] = '\0';
        note_relief(copier, was_reported);
    }
}

void copier_on_caught_up(struct copier *copier, struct instant now)
{
    assert(copier->step == COPIER_COLLECT);
    copier_stall_note_passed(copier, UINT64_MAX);
    copier->stall.probe_at = now;
}

bool copier_begin_probe(struct copier *copier, struct instant now)
{
    assert(copier->step == COPIER_COLLECT);
    struct copier_stall *stall = &copier->stall;
    if (!instant_reached(stall->probe_at, now)) {
        return false;
    }
    stall->probe_at = INSTANT_NEVER;
    stall->probed_at = now;
    return true;
}

void copier_on_probe(struct copier *copier, const char *refusal, struct instant now)
{
    assert(copier->step == COPIER_COLLECT);
    struct copier_stall *stall = &copier->stall;
    bool was_cut_off = stall->cut_off[0] != '\0';
    bool is_confirmed = stall->was_refused;
    stall->was_refused = refusal != NULL;
    if (!refusal) {
        stall->cut_off[0] = '\0';
        copier->lags_since = copier->lag[0] ? copier->lags_since : INSTANT_NEVER;
        note_relief(copier, was_cut_off);
        // As often as an idle connection is pinged, so that the probe replaces the ping.
        struct duration pause = {copier->config.heartbeat.ns / PROBES_PER_HEARTBEAT};
        struct duration least = copier_interval(copier, PROBE_MS);
        stall->probe_at = instant_add(stall->probed_at, pause.ns > least.ns ? pause : least);
        return;
    }
    if (is_confirmed && !was_cut_off) {
        message_format(
            stall->cut_off, sizeof stall->cut_off,
            "copying goes on, but the source's node may be cut off from its cluster, and lack "
            "events of other members. See `weir cluster status' there. It says: %s",
            refusal);
        utf8_clean(stall->cut_off);
        copier_say(copier, COPIER_WARNING, "%s", stall->cut_off);
    }
    plan_leave(copier, now);
}
