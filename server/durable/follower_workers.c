// A worker sends no reports while it runs: its coordinator hears its requests, and the group counts
// its failures. The note in a checkpoint's tail carries the failures, and the planned end of a run,
// to the next group. Only that end asks for a checkpoint of its own, and only if the log lacks it.
// So scheduled runs that find no job write nothing.

#include <assert.h>

#include "proto/model/subscriptions/checkpoint_tail.h"
#include "server/durable/groups_state.h"

// Timestamps and the times of failures may come from the clocks of different nodes.
enum { CLOCK_SLACK_MS = 1000 };

// With the default timeout, the system has ended an idle connection across a cut by then.
enum { UNSURE_TIMEOUTS = 2 };

// Well below the shortfall that a group can remember.
enum { RATE_GRACE_MS_MAX = 60000 };

#define TEXT_OPEN_LIMIT                                                                            \
    "too many unfinished events keep new ones from being delivered: fix the consumers, so that "   \
    "they acknowledge the events that they have refused or still hold"

// --- Notes -------------------------------------------------------------------------------------

static struct follower_note decode_note(struct bytes encoded)
{
    struct follower_note note;
    return follower_note_decode(encoded, &note) ? note : (struct follower_note){0};
}

// Only the newest checkpoint counts, also if it has no note.
static struct follower_note stored_note(const struct durable *durable)
{
    struct event_id id = {0};
    struct bytes newest = {0};
    for (struct bytes tail; subscription_fold_next_tail(durable->fold, &id, &tail);) {
        newest = tail;
    }
    return decode_note(tail_rest(newest));
}

int worker_inherit(struct hosting *hosting, struct bytes tail)
{
    buffer_clear(&hosting->inherited_note);
    return buffer_append(&hosting->inherited_note, tail_rest(tail));
}

static struct follower_failures failures_of(const struct hosting *hosting,
                                            uint8_t room[FOLLOWER_REASON_BYTES_MAX])
{
    const struct group_failures own = group_failures(hosting->group);
    struct follower_failures failures = {0};
    if (group_counts(hosting->group).acked == 0) {
        failures = hosting->handover.state == HANDOVER_NEW
                       ? stored_note(hosting->durable).failures
                       : decode_note(buffer_bytes(&hosting->inherited_note)).failures;
    }
    if (own.reason.length > 0) {
        if (failures.count == 0) {
            failures.first_ms = followers_wall_ms(hosting->groups, own.first_at);
        }
        // Records do not say which jobs the note has counted, so these are taken to be the same.
        if (own.inherited_count > failures.count) {
            failures.count = own.inherited_count;
        }
        failures.count += own.count;
        failures.last_ms = followers_wall_ms(hosting->groups, own.last_at);
        if (follower_may_quote(hosting->durable, own.last_at)) {
            failures.reason = follower_clean_reason(own.reason, room);
        }
    }
    return failures;
}

// Without memory, the reason is not shown.
void worker_keep_reason(struct hosting *hosting, const struct follower_failures *failures)
{
    struct follower *follower = &hosting->durable->follower;
    const struct group_failures own = group_failures(hosting->group);
    if (follower->kind != FOLLOWER_WORKER || own.reason.length == 0) {
        return;
    }
    buffer_clear(&follower->failure);
    (void)!buffer_append(&follower->failure, failures->reason);
    follower->failures = *failures;
    follower->failures.reason = buffer_bytes(&follower->failure);
    follower->told_at = own.last_at;
}

struct follower_note worker_current_note(const struct durable *durable,
                                         uint8_t room[FOLLOWER_REASON_BYTES_MAX])
{
    const struct follower *follower = &durable->follower;
    if (follower->kind != FOLLOWER_WORKER) {
        return (struct follower_note){0};
    }
    struct follower_note note = stored_note(durable);
    uint64_t heard_ms = followers_wall_ms(durable->groups, follower->heard_at);
    // The run may have ended at another coordinator, after this node last heard the worker.
    bool is_outdated = note.phase == FOLLOWER_ENDED && note.heard_ms > heard_ms + CLOCK_SLACK_MS;
    if (follower_was_heard(durable) && !is_outdated) {
        note.phase = follower->phase;
        note.heard_ms = heard_ms;
        note.behind_ms = follower->phase == FOLLOWER_ENDED ? follower->behind_ms : 0;
    } else if (note.phase == FOLLOWER_UNHEARD) {
        note.phase = FOLLOWER_RUNNING;
    }
    if (durable->hosting) {
        note.failures = failures_of(durable->hosting, room);
    }
    // Another coordinator may have stored later failures.
    bool is_kept = note.failures.last_ms <= follower->failures.last_ms;
    if (note.failures.reason.length == 0 && is_kept &&
        follower_may_quote(durable, follower->told_at)) {
        note.failures.reason = follower_clean_reason(follower->failures.reason, room);
    }
    return note;
}

// --- Hearing -----------------------------------------------------------------------------------

struct instant worker_connected_at(const struct durable *durable)
{
    int64_t unsure_ms = UNSURE_TIMEOUTS * (int64_t)followers_timeout_ms(durable->groups);
    struct instant at = instant_add(durable->groups->service->now, duration_ms(-unsure_ms));
    return at.ns > durable->follower.sure_at.ns ? at : durable->follower.sure_at;
}

void follower_hear_worker(struct durable *durable, bool is_sure)
{
    struct follower *follower = &durable->follower;
    if (follower->kind != FOLLOWER_WORKER) {
        return;
    }
    follower->phase = FOLLOWER_RUNNING;
    follower->heard_at = durable->groups->service->now;
    follower->sure_at = is_sure ? follower->heard_at : worker_connected_at(durable);
}

static bool has_attached(const struct durable *durable)
{
    return durable->hosting && durable->hosting->recipients_count > durable->hosting->holders_count;
}

bool worker_hear_end(struct durable *durable, uint32_t behind_ms)
{
    struct follower *follower = &durable->follower;
    assert(follower->kind == FOLLOWER_WORKER);
    if (has_attached(durable)) {
        return false; // another worker goes on
    }
    follower->phase = FOLLOWER_ENDED;
    follower->heard_at = durable->groups->service->now;
    follower->behind_ms = behind_ms > FOLLOWER_BEHIND_MS ? behind_ms : 0;
    const struct follower_note stored = stored_note(durable);
    bool is_stored = stored.phase == FOLLOWER_ENDED && stored.behind_ms == follower->behind_ms;
    // A checkpoint of this run may be on its way, or not folded yet, and will replace that note.
    return !is_stored || (durable->hosting && durable->hosting->handover.tails_count > 0);
}

// --- Judging -----------------------------------------------------------------------------------

// Whether a Redis consumer has read a job, and has not acknowledged it.
static bool has_pending_job(const struct durable *durable)
{
    const struct hosting *hosting = durable->hosting;
    if (hosting) {
        return hosting->named_count > 0 && group_counts(hosting->group).in_flight > 0;
    }
    struct event_id id = {0};
    struct bytes tail;
    while (subscription_fold_next_tail(durable->fold, &id, &tail)) {
        struct tail_head head;
        struct bytes runs;
        struct recorded_run run;
        bool is_open = tail_open(tail, &head, &runs);
        while (is_open && tail_next(&runs, &run)) {
            if (run.holder_kind == TAIL_NEW_NAME) {
                return true;
            }
        }
    }
    return false;
}

// A connection alone is no sign of life: a frozen worker keeps it, but lets its jobs time out.
static bool is_listening(const struct hosting *hosting)
{
    return hosting->sleeping_jobs.first || group_has_responsive_consumer(hosting->group);
}

enum follower_phase worker_describe(const struct durable *durable, const struct follower_note *note,
                                    uint64_t wait_ms, bool is_hidden, struct follower_row *row)
{
    const struct hosting *hosting = durable->hosting;
    bool has_lease = false; // a worker may be quiet for as long as its lease lasts
    if (follower_was_heard(durable)) {
        const struct duration ago = {durable->groups->service->now.ns -
                                     durable->follower.heard_at.ns};
        row->heard_ago_ms = (uint64_t)ago.ns / 1000000;
    }
    if (hosting) {
        const struct group_counts counts = group_counts(hosting->group);
        if (counts.waiting + counts.in_flight + counts.again >= GROUP_OPEN_MAX) {
            row->reason = bytes_of_text(TEXT_OPEN_LIMIT);
        }
        if (is_listening(hosting)) {
            row->heard_ago_ms = 0;
            return FOLLOWER_RUNNING;
        }
        has_lease = counts.in_flight > 0 && hosting->holders_count > hosting->passive_count;
    }
    uint32_t timeout_ms = followers_timeout_ms(durable->groups);
    if (has_lease || (note->phase != FOLLOWER_ENDED && row->heard_ago_ms < timeout_ms)) {
        return FOLLOWER_RUNNING;
    }
    // Such a consumer says nothing while it works, and its lease has no end. It may as well be
    // dead.
    if (has_pending_job(durable) || (is_hidden && note->phase != FOLLOWER_ENDED)) {
        return FOLLOWER_UNHEARD;
    }
    if (note->phase != FOLLOWER_ENDED && wait_ms > timeout_ms && follower_had_time(durable)) {
        return FOLLOWER_SILENT;
    }
    return has_attached(durable) ? FOLLOWER_UNHEARD : FOLLOWER_ENDED;
}

bool worker_keeps_up_with_rate(const struct durable *durable)
{
    const struct tuning tuning = subscription_fold_tuning(durable->fold, (struct event_id){0});
    const uint32_t events = tuning.values[TUNING_RATE_EVENTS];
    if (events == 0 || tuning.values[TUNING_PAUSED] != 0) {
        return false;
    }
    const struct instant now = durable->groups->service->now;
    const int64_t interval_ns = duration_ms(tuning.values[TUNING_RATE_PERIOD]).ns / events;
    const uint32_t timeout_ms = followers_timeout_ms(durable->groups);
    const uint32_t grace_ms = timeout_ms < RATE_GRACE_MS_MAX ? timeout_ms : RATE_GRACE_MS_MAX;
    const int64_t allowed_ns = interval_ns + duration_ms(grace_ms).ns;
    if (durable->hosting) {
        return group_rate_shortfall(durable->hosting->group, now).ns < allowed_ns;
    }
    return durable->paced_at.ns != 0 && now.ns - durable->paced_at.ns - interval_ns < allowed_ns;
}

// Jobs that have come after the last failure say nothing about the worker yet.
bool worker_has_failed_jobs(const struct durable *durable, const struct follower_note *note,
                            const struct follower_row *row)
{
    if (row->parked > 0 && row->parked != FOLLOWER_UNKNOWN) {
        return true;
    }
    uint64_t now_ms = service_wall_ms(durable->groups->service);
    return row->lag_events > 0 && row->lag_ms != FOLLOWER_UNKNOWN &&
           note->failures.last_ms + row->lag_ms + CLOCK_SLACK_MS >= now_ms;
}
