// Decides where a link goes on, from the position that it has read at the target. A position
// belongs to one source, one set of patterns and one prefix; with others, its cursor would skip
// events in silence.

#include <assert.h>
#include <stdio.h>

#include "client-cli/common/command.h"
#include "client-cli/common/views.h"
#include "client-cli/link/copier_state.h"

enum { STANDBY_MS = 30000, STANDBY_READS = 3, RESET_CONFLICTS_MAX = 10 };

#define ADVICE_FROM                                                                                \
    "run `weir link reset' with the options of this direction, and with --from or --since"

void copier_on_connected(struct copier *copier, const struct link_cluster *source,
                         const struct link_cluster *target, struct instant now)
{
    assert(copier->step == COPIER_CONNECT);
    if (strcmp(source->id, target->id) == 0) {
        copier_refuse(copier, now,
                      "both ends are in the same cluster, %s: check --remote and --host",
                      target->id);
        return;
    }
    if (strcmp(copier->target.id, target->id) != 0 || strcmp(copier->source.id, source->id) != 0) {
        copier_carry_forget(copier);
        link_position_deinit(&copier->stored);
        (void)!copier_set_text(&copier->next.cursor, NULL);
        (void)!copier_set_text(&copier->bookmark, NULL);
        link_coverage_deinit(&copier->next.earlier);
        copier->has_told_loss = false;
        copier->bookmark_at = now;
    }
    if (strcmp(copier->source.id, source->id) != 0) {
        copier_stall_clear(copier);
        copier_halt_clear(copier);
        copier->owns_bookmark = false;
    }
    copier->source = *source;
    snprintf(copier->next.source, sizeof copier->next.source, "%s", source->id);
    memcpy(copier->config.rules.source, source->id, LINK_CLUSTER_DIGITS);
    copier->target = *target;
    copier->step = COPIER_READ_POSITION;
    copier->until = now;
}

// Waits until a rival's position has stood still for a while. The connections may be old by then,
// so a takeover begins with new ones.
static void stand_by(struct copier *copier, bool has_moved, struct instant now)
{
    struct duration wait = copier_interval(copier, STANDBY_MS / STANDBY_READS);
    if (copier->still_since.ns == INSTANT_NEVER.ns) {
        copier_say(copier, COPIER_REMARK, "another process runs this link; standing by");
        has_moved = true;
    }
    copier->still_since = has_moved ? now : copier->still_since;
    if (now.ns - copier->still_since.ns < STANDBY_READS * wait.ns) {
        copier->until = instant_add(now, wait);
        return;
    }
    copier_say(copier, COPIER_REMARK, "the position has stood still; taking over");
    copier->conflicts = 0;
    copier->still_since = INSTANT_NEVER;
    copier_start_over(copier, now);
}

static void refuse_source(struct copier *copier, struct instant now)
{
    copier_refuse(
        copier, now,
        "the position at the target belongs to the cluster %s, but the source is %s. Each link "
        "needs a name of its own; check the addresses. During a restore, just "
        "wait. Only if the source was wiped or replaced for good, " ADVICE_FROM
        ". After a restore from a backup that is older than the link's start or its last reset, "
        "--from can be the cursor in `weir link list --output json' at the target",
        copier->stored.source, copier->next.source);
}

// Whether the stored position was made with this source and these options. If not, it sets the
// step.
static bool check_stored(struct copier *copier, struct instant now)
{
    const struct link_position *stored = &copier->stored;
    const struct link_position *own = &copier->next;
    enum resume_verdict verdict = link_cluster_relate(&copier->source, stored->source).verdict;
    if (verdict == RESUME_WAIT) {
        copier_fail(copier, STATUS_FAILURE,
                    "the source's node is catching up, and cannot tell yet whether its cluster was "
                    "restored",
                    now);
        return false;
    }
    if (verdict == RESUME_FOREIGN && !link_history_leads_to(&stored->history, &copier->source)) {
        refuse_source(copier, now);
        return false;
    }
    if (copier->config.is_reset ||
        (strcmp(stored->patterns, own->patterns) == 0 && strcmp(stored->into, own->into) == 0)) {
        return true;
    }
    char patterns[LINK_PATTERNS_SHOWN_SIZE];
    link_position_show_patterns(stored->patterns, patterns);
    copier_refuse(
        copier, now,
        "the options have changed: so far the link has copied %s%s%s. Use those again, or "
        "run `weir link reset' with the new options",
        patterns, stored->into[0] ? " into " : " without a prefix", stored->into);
    return false;
}

// Without `copied-from`, the other direction cannot notice what the source has lost.
static void warn_if_bare(struct copier *copier)
{
    const struct link_copy_rules *rules = &copier->config.rules;
    if (rules->is_bare && rules->has_both_directions && !rules->has_prefix) {
        copier_say_once(copier, COPIER_WARNING,
                        "the source may have lost events of which the target has copies. With "
                        "--bare, the link can neither tell that nor return them");
    }
}

// `next` takes over the parts of the stored position that last longer than one transaction.
static int inherit_stored(struct copier *copier)
{
    struct link_position *stored = &copier->stored;
    link_coverage_deinit(&copier->next.earlier);
    copier->next.earlier = stored->earlier;
    stored->earlier = (struct link_coverage){0};
    link_history_deinit(&copier->next.history);
    copier->next.history = stored->history;
    stored->history = (struct link_history){0};
    copier->next.report = stored->report;
    link_position_set_dots(&copier->next, stored->dots);
    return copier->config.is_reset
               ? copier_review_remember(copier, stored->patterns, stored->cursor)
               : 0;
}

// A restored source may give out an actor again that its backup did not know. The position must not
// cover the events of that new actor.
static int cut_stored(struct copier *copier)
{
    struct link_position *stored = &copier->stored;
    if (!copier->source.seals[0]) {
        link_history_deinit(&stored->history);
        return 0;
    }
    bool was_covered;
    int err = link_history_follow(&stored->history, stored->source, &copier->source,
                                  &stored->cursor, &was_covered);
    if (err != 0) {
        return err;
    }
    if (!was_covered) {
        copier_say_once(copier, COPIER_WARNING,
                        "the position is ahead of that backup: the target may have copies of "
                        "events that the source has lost");
    }
    if (stored->earlier.count == 0) {
        return 0;
    }
    link_history_deinit(&stored->history); // it has only one cursor for all patterns
    const char *seals = link_cluster_relate(&copier->source, stored->source).seals;
    return link_coverage_cut(&stored->earlier, seals ? seals : "@");
}

static int go_on_from_stored(struct copier *copier, uint64_t age_ms, struct instant now)
{
    if (!check_stored(copier, now)) {
        return 0;
    }
    // The target expects the next position after the heartbeat that the last one has named.
    struct duration left = copier->config.heartbeat;
    if (copier->stored.heartbeat_ms < (uint64_t)left.ns / 1000000) {
        left = duration_ms((int64_t)copier->stored.heartbeat_ms);
    }
    left.ns = age_ms < (uint64_t)left.ns / 1000000 ? left.ns - duration_ms((int64_t)age_ms).ns : 0;
    bool is_restored = strcmp(copier->stored.source, copier->source.id) != 0;
    if (is_restored) {
        copier_say_once(copier, COPIER_REMARK, "the source was restored from a backup; going on");
        warn_if_bare(copier);
        int err = cut_stored(copier);
        if (err != 0) {
            return err;
        }
    }
    copier->write_at = is_restored || copier->config.is_reset ? now : instant_add(now, left);
    // The copier knows its own stall, whose text may change before the subscription catches up.
    if (!copier->config.is_reset && !copier->next.stuck[0] &&
        strcmp(copier->stored.stuck, copier->stall.overdue) != 0) {
        memcpy(copier->next.stuck, copier->stored.stuck, sizeof copier->next.stuck);
    }
    copier->step = copier->config.is_reset ? COPIER_READ_BOOKMARK : COPIER_SUBSCRIBE;
    int err = inherit_stored(copier);
    return err != 0 ? err : copier_set_text(&copier->next.cursor, copier->stored.cursor);
}

static int take_position(struct copier *copier, const struct weir_event *event,
                         struct copier_time time)
{
    bool has_moved = event->number != copier->version;
    struct reason reason = {0};
    link_position_deinit(&copier->stored);
    copier->version = event->number;
    int err = link_position_parse(bytes_from(event->data), &copier->stored, &reason);
    if (err == ERR_MEMORY) {
        return err;
    }
    if (err != 0) {
        copier_refuse(copier, time.now,
                      "the newest event of %s at the target is not a position (%s): " ADVICE_FROM,
                      copier->name, reason.text);
        return 0;
    }
    if (copier->halt.is_of_start) { // a reset has decided, perhaps for the same cursor
        copier_halt_clear(copier);
    }
    const char *run = copier->stored.run;
    if (copier->conflicts > 0 && !copier->config.is_reset && run[0] &&
        strcmp(run, copier->next.run) != 0) {
        stand_by(copier, has_moved, time.now);
        return 0;
    }
    uint64_t age_ms = time.utc_ms > event->timestamp_ms ? time.utc_ms - event->timestamp_ms : 0;
    return go_on_from_stored(copier, age_ms, time.now);
}

static void say_first_run(struct copier *copier)
{
    const struct copier_config *config = &copier->config;
    if (link_position_skips_dots(&copier->next)) {
        copier_say(
            copier, COPIER_WARNING,
            "the source's format is below 5, so this link's wildcards will always skip names "
            "such as /files/.env. To copy them, give them a pattern of their own, or use '**'");
    }
    if (strcmp(config->start, "the beginning") == 0) {
        copier_say_once(copier, COPIER_REMARK, "the target has no position; starting at %s",
                        config->start);
        return;
    }
    copier_say_once(copier, COPIER_WARNING,
                    "the target has no position; starting at %s. Earlier events are not copied, "
                    "but a policy with --done-by " LINK_BOOKMARK_PREFIX "%s removes them too",
                    config->start, config->rules.name);
}

// A reset with a start needs no position, but a valid one tells which events are copied.
static int read_replaced(struct copier *copier, const struct weir_event *event)
{
    struct reason ignored;
    int err = link_position_parse(bytes_from(event->data), &copier->stored, &ignored);
    struct resumption source = link_cluster_relate(&copier->source, copier->stored.source);
    if (err == 0 && (source.verdict == RESUME_GO || source.former)) {
        return inherit_stored(copier);
    }
    if (err == 0) {
        memcpy(copier->other_source, copier->stored.source, sizeof copier->other_source);
    }
    link_position_deinit(&copier->stored);
    return err == ERR_MEMORY ? err : 0;
}

// An unconfirmed first position may have been lost. Its cursor is kept, because "the end" has moved
// since.
static int begin_at_start(struct copier *copier, const struct weir_event *replaced)
{
    link_position_deinit(&copier->stored);
    if (copier->config.is_reset && !copier->config.has_start) {
        copier_stop(copier, STATUS_NOT_FOUND,
                    "nothing was reset, because the target has no position. If the target was "
                    "wiped or replaced, add --from beginning or another start. A new direction "
                    "needs no reset");
        return 0;
    }
    if (!copier->config.is_reset && copier->next.cursor && copier->version == 0) {
        return copier_review_begin(copier);
    }
    // The bookmark tells whether the link has run before, and into which target.
    copier->step = COPIER_READ_BOOKMARK;
    copier->other_source[0] = '\0';
    link_coverage_deinit(&copier->next.earlier);
    link_position_set_dots(&copier->next, copier->source.dots);
    int err = replaced ? read_replaced(copier, replaced) : 0;
    return err != 0 ? err : copier_set_text(&copier->next.cursor, NULL);
}

static int replace_removed(struct copier *copier, uint64_t version, struct instant now)
{
    if (version == copier->version && copier->stored.cursor && !copier->config.is_reset) {
        copier_say_once(copier, COPIER_WARNING,
                        "the position at the target was removed; this process still knows it. Keep "
                        "policies and `weir rm' away from " LINK_FOLDER);
        copier->step = COPIER_SUBSCRIBE;
        link_position_set_dots(&copier->next, copier->stored.dots);
        return check_stored(copier, now)
                   ? copier_set_text(&copier->next.cursor, copier->stored.cursor)
                   : 0;
    }
    link_position_deinit(&copier->stored);
    if (copier->config.fails_on_gone) {
        copier_stop(copier, STATUS_GONE,
                    "the position at the target was removed. To go on from the bookmark, which "
                    "may copy the last minute twice, use --on-gone continue; or " ADVICE_FROM);
        return 0;
    }
    copier->step = COPIER_READ_BOOKMARK;
    return copier_set_text(&copier->next.cursor, NULL);
}

int copier_on_position(struct copier *copier, uint64_t version, const struct weir_event *newest,
                       struct copier_time time)
{
    assert(copier->step == COPIER_READ_POSITION);
    if (copier->config.is_reset && copier->conflicts >= RESET_CONFLICTS_MAX) {
        copier_stop(copier, STATUS_CONFLICT, "the link is running and busy: stop it first");
        return 0;
    }
    bool has_event = newest && newest->number > 0 && newest->number >= version;
    version = has_event ? newest->number : version;
    if (copier_carry_fits(copier, version, has_event ? newest : NULL, time.now)) {
        copier->step = COPIER_SUBSCRIBE;
        return 0;
    }
    bool starts_anew = version == 0 || copier_review_has_new_start(copier);
    copier->write_at = time.now;
    int err;
    if (starts_anew) {
        err = begin_at_start(copier, has_event ? newest : NULL);
    } else {
        err = has_event ? take_position(copier, newest, time)
                        : replace_removed(copier, version, time.now);
    }
    copier->version = version;
    if (copier->step != COPIER_READ_POSITION && !copier->config.is_reset) {
        copier->conflicts = 0;
        copier->still_since = INSTANT_NEVER;
    }
    return err;
}

// A wiped cluster is a new one, so only the operator can tell it from a wrong one.
static void refuse_target(struct copier *copier, struct instant now)
{
    copier_refuse(
        copier, now,
        "this link has run before, but the remote cluster %s has no position of it. Check "
        "--remote. If that cluster is being restored, just wait. If it was wiped for good, "
        "replaces another, or has a backup from before the link, " ADVICE_FROM,
        copier->target.id);
}

static int go_on_from_bookmark(struct copier *copier, const struct copier_bookmark *bookmark,
                               struct instant now)
{
    if (bookmark->owner.is_catching_up) {
        copier_refuse(
            copier, now,
            "the position at the target is gone, and the link was copying older events. So "
            "the target has events after the bookmark, which would be stored twice. To "
            "choose a start, " ADVICE_FROM);
        return 0;
    }
    if (copier->version == 0) {
        copier_say_once(copier, COPIER_WARNING,
                        "the target has no position, but this link has run before; going on from "
                        "the bookmark. For another start, " ADVICE_FROM);
    } else {
        copier_say_once(copier, COPIER_WARNING,
                        "the position at the target was removed; going on from the bookmark, so "
                        "the events of the last minute may be copied twice. Keep policies and "
                        "`weir rm' away from " LINK_FOLDER);
    }
    link_position_set_dots(&copier->next, bookmark->owner.dots);
    if (copier_review_remember(copier, bookmark->patterns, bookmark->cursor) != 0 ||
        copier_set_text(&copier->next.cursor, bookmark->cursor) != 0) {
        return ERR_MEMORY;
    }
    return copier_review_begin(copier);
}

int copier_on_bookmark(struct copier *copier, const struct copier_bookmark *bookmark,
                       struct instant now)
{
    assert(copier->step == COPIER_READ_BOOKMARK);
    const struct copier_config *config = &copier->config;
    if (copier->version == 0 && bookmark && config->is_target_remote && !config->is_reset) {
        refuse_target(copier, now);
        return 0;
    }
    if (!copier_accepts_bookmark(copier, bookmark, now)) {
        return 0;
    }
    if (config->is_reset && (config->has_start || copier->stored.cursor)) {
        return copier_review_begin(copier);
    }
    if (copier->version == 0 && !(bookmark && config->has_start)) {
        say_first_run(copier);
        return copier_review_begin(copier);
    }
    if (!bookmark) {
        copier_refuse(
            copier, now,
            "the position at the target was removed, and the source has no bookmark: " ADVICE_FROM);
        return 0;
    }
    return go_on_from_bookmark(copier, bookmark, now);
}
