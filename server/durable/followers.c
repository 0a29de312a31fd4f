// Only the coordinator hears a follower, and it keeps the time in memory. So silence means
// something only at a node that has been the coordinator for a whole timeout. Until a new
// coordinator hears the owner of a bookmark, it relies on the last note in the log. The other side
// of a cut has its own coordinator, so silence also needs that no absent member explains it.

#include "server/durable/followers.h"

#include <assert.h>

#include "proto/base/bookmark_name.h"
#include "server/durable/coordinators.h"
#include "server/durable/groups_state.h"

enum { REPORTS_PER_TIMEOUT = 4, ABSENCES_MS = 500 };

#define TEXT_HALTED                                                                                \
    "the link has found its position ahead of this cluster, and has halted: its log says how to "  \
    "start it again"

uint32_t followers_timeout_ms(const struct groups *groups)
{
    uint32_t timeout_ms = groups->service->node->follower_timeout_ms;
    return timeout_ms > 0 ? timeout_ms : FOLLOWER_TIMEOUT_MS_DEFAULT;
}

uint32_t followers_interval_ms(const struct groups *groups)
{
    return followers_timeout_ms(groups) / REPORTS_PER_TIMEOUT;
}

static uint64_t ms_since(const struct durable *durable, struct instant then)
{
    int64_t ns = durable->groups->service->now.ns - then.ns;
    return ns > 0 ? (uint64_t)ns / 1000000 : 0;
}

uint64_t followers_wall_ms(const struct groups *groups, struct instant then)
{
    int64_t ns = groups->service->now.ns - then.ns;
    return service_wall_ms(groups->service) - (ns > 0 ? (uint64_t)ns / 1000000 : 0);
}

struct instant followers_instant(const struct groups *groups, uint64_t wall_ms)
{
    uint64_t now_ms = service_wall_ms(groups->service);
    uint64_t ago_ms = now_ms > wall_ms ? now_ms - wall_ms : 0;
    const uint64_t ago_ms_max = INT64_MAX / 4000000; // so that differences cannot overflow
    return instant_add(groups->service->now,
                       duration_ms(-(int64_t)(ago_ms < ago_ms_max ? ago_ms : ago_ms_max)));
}

static uint64_t timeout_ms_of(const struct durable *durable)
{
    uint64_t timeouts = durable->follower.kind == FOLLOWER_LINK ? FOLLOWER_LINK_TIMEOUTS : 1;
    return timeouts * followers_timeout_ms(durable->groups);
}

static bool is_recent(const struct durable *durable, struct instant then)
{
    return ms_since(durable, then) < timeout_ms_of(durable);
}

bool follower_may_quote(const struct durable *durable, struct instant told_at)
{
    return told_at.ns > durable->groups->followers.erased_at.ns &&
           told_at.ns > durable->follower.gone_at.ns;
}

// --- Coordinating ------------------------------------------------------------------------------

// While another node coordinates, the follower talks to that node, and this one's news go stale.
bool follower_was_heard(const struct durable *durable)
{
    const struct follower *follower = &durable->follower;
    return follower->phase != FOLLOWER_UNHEARD &&
           (!follower->is_foreign || is_recent(durable, follower->heard_at));
}

bool follower_had_time(const struct durable *durable)
{
    return !durable->follower.is_foreign && !is_recent(durable, durable->follower.taken_at);
}

bool follower_may_be_cut_off(const struct durable *durable, uint64_t sure_ms)
{
    const struct groups *groups = durable->groups;
    const struct follower *follower = &durable->follower;
    struct quiet_follower quiet = {follower->sure_at, follower->taken_at,
                                   duration_ms((int64_t)timeout_ms_of(durable))};
    if (sure_ms != 0 && followers_instant(groups, sure_ms).ns > quiet.sure_at.ns) {
        quiet.sure_at = followers_instant(groups, sure_ms);
    }
    if (durable->hosting && durable->hosting->recipients_count > durable->hosting->holders_count) {
        quiet.latest_at = groups->service->now; // an idle worker sends nothing
        quiet.sure_at = worker_connected_at(durable);
    } else if (follower->heard_at.ns > quiet.latest_at.ns) {
        quiet.latest_at = follower->heard_at;
    }
    return absences_may_hide(&groups->followers.absences, quiet, groups->service->now);
}

bool groups_begin_roll_call(struct groups *groups)
{
    struct followers *followers = &groups->followers;
    struct instant now = groups->service->now;
    if (followers->absences_ranking == groups->ranking &&
        !instant_reached(followers->absences_due, now)) {
        return false;
    }
    followers->absences_ranking = groups->ranking;
    followers->absences_due = instant_add(now, duration_ms(ABSENCES_MS));
    return true;
}

// Without memory, the next roll call notes the absence.
void groups_note_member(struct groups *groups, uint16_t actor, bool is_absent,
                        struct duration unnoticed)
{
    struct duration grace =
        duration_ms(FOLLOWER_LINK_TIMEOUTS * (int64_t)followers_timeout_ms(groups));
    (void)!absences_note(&groups->followers.absences, actor, is_absent, groups->service->now,
                         unnoticed, grace);
}

void groups_end_roll_call(struct groups *groups, bool is_minority)
{
    groups->followers.absences.is_minority = is_minority;
}

static void follow_ranking(struct durable *durable)
{
    const struct groups *groups = durable->groups;
    struct follower *follower = &durable->follower;
    if (!follower_was_heard(durable)) {
        follower->phase = FOLLOWER_UNHEARD;
    }
    if (follower->is_foreign) {
        follower->taken_at = groups->service->now;
    }
    follower->is_foreign = groups->followers.ranking == 0 ||
                           coordinators_choose(groups->coordinators, durable_name(durable)) != 0;
}

void followers_follow_ranking(struct groups *groups)
{
    if (groups->followers.ranking == groups->ranking) {
        return;
    }
    groups->followers.ranking = groups->ranking;
    for (uint32_t i = 0; i < groups->durables_count; i++) {
        follow_ranking(groups->durables[i]);
    }
}

void follower_deinit(struct follower *follower)
{
    buffer_deinit(&follower->reason);
    buffer_deinit(&follower->failure);
}

void follower_note_generation(struct durable *durable)
{
    struct followers *followers = &durable->groups->followers;
    struct follower *follower = &durable->follower;
    enum follower_kind kind = FOLLOWER_NONE;
    bool is_halted = false;
    if (!event_id_is_none(subscription_fold_generation(durable->fold))) {
        struct subscription_definition definition;
        subscription_fold_definition(durable->fold, &definition);
        kind = follower_kind_of(durable_name(durable), &definition);
        is_halted = kind == FOLLOWER_LINK &&
                    bytes_equal(definition.key_attribute, bytes_of_text(LINK_OWNER_HALTED));
    }
    if (kind != follower->kind) {
        followers->bookmarks_count -= follower_has_bookmark(follower->kind);
        followers->bookmarks_count += follower_has_bookmark(kind);
        follower_deinit(follower);
        *follower =
            (struct follower){.kind = kind, .is_foreign = true, .is_writing = follower->is_writing};
        if (followers->ranking != 0) { // it is new, so the members that are absent do not know it
            follower->sure_at = durable->groups->service->now;
        }
        follow_ranking(durable);
    }
    follower->is_halted = is_halted;
    follower->lag = (struct follower_count){0};
}

// --- Bookmarks ---------------------------------------------------------------------------------

// A node that was cut off finds silence although the owner has reported its end to another node.
static bool has_missed_end(const struct follower_note *note, const struct follower_note *before)
{
    return note->phase == FOLLOWER_SILENT && before->phase == FOLLOWER_ENDED &&
           note->heard_ms < before->heard_ms;
}

// Returns the id of the note that counts, or the none id.
static struct event_id find_note(const struct durable *durable, struct follower_note *note_out)
{
    struct event_id id = {0};
    struct event_id found = {0};
    struct bytes tail;
    *note_out = (struct follower_note){0};
    while (subscription_fold_next_tail(durable->fold, &id, &tail)) {
        struct follower_note note;
        if (follower_note_decode(tail, &note) && !has_missed_end(&note, note_out)) {
            *note_out = note;
            found = id;
        }
    }
    return found;
}

// A move of the bookmark discards its notes, but the next owner needs the count to continue it.
void follower_note_checkpoint(struct durable *durable)
{
    struct follower *follower = &durable->follower;
    struct follower_note note;
    if (follower_has_bookmark(follower->kind) &&
        (follower->is_foreign || follower->phase == FOLLOWER_UNHEARD) &&
        !event_id_is_none(find_note(durable, &note))) {
        follower->skipped = note.skipped;
    }
}

int follower_hear_report(struct durable *durable, const struct request_subscriptions *report)
{
    struct follower *follower = &durable->follower;
    const struct request_skips *skips = &report->skips;
    const uint64_t now_ms = service_wall_ms(durable->groups->service);
    const uint32_t behind_ms = report->definition.ack_wait_ms;
    uint8_t room[FOLLOWER_REASON_BYTES_MAX];
    struct buffer reason = {0};
    struct buffer failure = {0};
    assert(follower_has_bookmark(follower->kind));
    if (buffer_append(&reason, follower_clean_reason(report->reason, room)) ||
        buffer_append(&failure, follower_clean_reason(skips->reason, room))) {
        buffer_deinit(&reason);
        return ERR_MEMORY;
    }
    follower_deinit(follower);
    follower->reason = reason;
    follower->failure = failure;
    follower->failures = (struct follower_failures){
        .count = skips->in_row,
        .first_ms = skips->age_ms < now_ms ? now_ms - skips->age_ms : 0,
        .reason = buffer_bytes(&failure),
    };
    follower->skipped = skips->is_given ? skips->total : follower->skipped;
    follower->behind_ms = behind_ms > FOLLOWER_BEHIND_MS ? behind_ms : 0;
    follower->phase = report->has_ended ? FOLLOWER_ENDED : FOLLOWER_RUNNING;
    follower->heard_at = follower->sure_at = follower->told_at = durable->groups->service->now;
    return 0;
}

struct follower_note follower_stored_note(const struct durable *durable)
{
    struct follower_note note;
    find_note(durable, &note);
    return note;
}

struct follower_note follower_current_note(const struct durable *durable)
{
    const struct follower *follower = &durable->follower;
    const struct service *service = durable->groups->service;
    struct follower_note note;
    struct event_id id = find_note(durable, &note);
    uint64_t heard_ms = followers_wall_ms(durable->groups, follower->heard_at);
    bool is_quiet = !follower_was_heard(durable) || !is_recent(durable, follower->heard_at);
    // During a partition, the owner may have reported to another node.
    bool is_outdated =
        is_quiet && id.actor != node_actor(service->node) && note.heard_ms > heard_ms;
    if (follower_was_heard(durable) && !is_outdated) {
        note = (struct follower_note){.phase = follower->phase,
                                      .heard_ms = heard_ms,
                                      .reason = buffer_bytes(&follower->reason),
                                      .behind_ms = follower->behind_ms,
                                      .skipped = follower->skipped,
                                      .failures = follower->failures};
        if (!follower_may_quote(durable, follower->told_at)) {
            note.reason = bytes_of_text(note.reason.length > 0 ? FOLLOWER_TEXT_STUCK : "");
            note.failures.reason = (struct bytes){0};
        }
    } else if (note.phase == FOLLOWER_RUNNING) {
        note.may_be_heard_later = true;
    }
    if (note.phase == FOLLOWER_RUNNING && is_quiet && follower_had_time(durable) &&
        !follower_may_be_cut_off(durable, note.may_be_heard_later ? note.heard_ms : 0)) {
        note.phase = FOLLOWER_SILENT;
    }
    return note;
}

static enum follower_phase describe_bookmark(const struct durable *durable,
                                             const struct follower_note *note, bool is_hidden,
                                             struct follower_row *row)
{
    row->skipped = note->phase == FOLLOWER_UNHEARD ? durable->follower.skipped : note->skipped;
    bool is_halted = note->reason.length == 0 && durable->follower.is_halted;
    row->reason = is_halted ? bytes_of_text(TEXT_HALTED) : note->reason;
    if (note->phase == FOLLOWER_UNHEARD || note->may_be_heard_later) {
        return note->phase == FOLLOWER_RUNNING ? FOLLOWER_UNHEARD : note->phase;
    }
    uint64_t now_ms = service_wall_ms(durable->groups->service);
    row->heard_ago_ms = now_ms > note->heard_ms ? now_ms - note->heard_ms : 0;
    bool is_overdue =
        note->phase == FOLLOWER_RUNNING && !is_recent(durable, durable->follower.heard_at);
    return is_overdue && is_hidden ? FOLLOWER_UNHEARD : note->phase;
}

// --- Rows --------------------------------------------------------------------------------------

// Returns the lag without the delays that nacks have asked for.
static uint64_t longest_wait_ms(const struct durable *durable, uint64_t lag_ms, uint64_t ready_ms)
{
    const struct service *service = durable->groups->service;
    uint64_t now_ms = service_wall_ms(service);
    if (lag_ms == FOLLOWER_UNKNOWN) {
        return 0;
    }
    if (durable->hosting) {
        uint64_t open_ms = group_ready_ms(durable->hosting->group, service->now, now_ms);
        ready_ms = open_ms < ready_ms ? open_ms : ready_ms;
    }
    uint64_t wait_ms = ready_ms < now_ms ? now_ms - ready_ms : 0;
    return wait_ms < lag_ms ? wait_ms : lag_ms;
}

// Returns the last reason if the follower is failing.
static struct bytes find_failure(const struct durable *durable, const struct follower_note *note,
                                 const struct follower_row *row)
{
    const struct groups *groups = durable->groups;
    const bool is_worker = durable->follower.kind == FOLLOWER_WORKER;
    if (!follower_is_failing(&note->failures, service_wall_ms(groups->service),
                             followers_timeout_ms(groups)) ||
        (is_worker && !worker_has_failed_jobs(durable, note, row))) {
        return (struct bytes){0};
    }
    if (note->failures.reason.length > 0) {
        return note->failures.reason;
    }
    return bytes_of_text(is_worker ? TEXT_JOBS_FAIL : TEXT_SKIPS_EVERY_EVENT);
}

void follower_describe(const struct durable *durable, bool is_stand_in, uint64_t ready_ms,
                       struct follower_row *row, uint8_t room[FOLLOWER_REASON_BYTES_MAX])
{
    const enum follower_kind kind = durable->follower.kind;
    const struct follower_note note = kind == FOLLOWER_WORKER ? worker_current_note(durable, room)
                                                              : follower_current_note(durable);
    row->name = durable_name(durable);
    row->kind = bytes_of_text(follower_kind_name(kind));
    row->reason = (struct bytes){0};
    row->heard_ago_ms = FOLLOWER_UNKNOWN;
    row->consumers = durable->hosting ? durable->hosting->recipients_count : 0;
    const struct tuning tuning = subscription_fold_tuning(durable->fold, (struct event_id){0});
    row->is_paused = tuning.values[TUNING_PAUSED] != 0;
    row->report_every_ms = (uint32_t)(timeout_ms_of(durable) / REPORTS_PER_TIMEOUT);
    uint64_t wait_ms = longest_wait_ms(durable, row->lag_ms, ready_ms);
    bool is_behind = wait_ms > FOLLOWER_BEHIND_MS && wait_ms > note.behind_ms &&
                     !worker_keeps_up_with_rate(durable);
    // The reports go to the coordinator, so a stand-in's notes may have been wrong for long.
    if (is_stand_in) {
        follower_row_judge(row, FOLLOWER_UNHEARD, (struct bytes){0}, is_behind);
        return;
    }
    bool is_hidden = follower_may_be_cut_off(durable, 0);
    enum follower_phase phase = kind == FOLLOWER_WORKER
                                    ? worker_describe(durable, &note, wait_ms, is_hidden, row)
                                    : describe_bookmark(durable, &note, is_hidden, row);
    follower_row_judge(row, phase, find_failure(durable, &note, row), is_behind);
    if (phase == FOLLOWER_UNHEARD && is_hidden && !row->is_paused && row->reason.length == 0) {
        row->reason = bytes_of_text(TEXT_MAY_BE_CUT_OFF);
    }
}
