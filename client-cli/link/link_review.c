// Each pattern is read from the cursor up to which it was copied, to the new start. So a pattern
// that stays or narrows costs no read. The count is bounded, because the events cross the line.

#include "client-cli/link/link_review.h"

#include <inttypes.h>
#include <stdlib.h>

#include "client-cli/common/clock.h"
#include "client-cli/common/option_values.h"
#include "client-cli/common/views.h"
#include "client-cli/follow/link_scan.h"
#include "client-cli/link/copier_state.h"
#include "client-cli/link/link_twin.h"
#include "proto/base/message.h"
#include "proto/model/reading/opaque_cursor.h"

enum { COUNTED_MAX = 10000, COUNTED_BYTES_MAX = 4 * 1024 * 1024 };

struct count {
    struct copier *copier;
    struct link_coverage read; // the patterns that are counted already
    size_t bytes;
};

static bool visit_passed(void *context, const struct weir_event *event)
{
    struct count *count = context;
    struct copier_review *review = &count->copier->review;
    if (event->id.counter > version_vector_highest(&review->start)) {
        return false;
    }
    if (!version_vector_covers(&review->start, id_from(event->id)) ||
        link_coverage_has(&count->read, event->name, event->id) ||
        link_coverage_has(&count->copier->next.earlier, event->name, event->id) ||
        link_copy_is_left_out(&count->copier->config.rules, event)) {
        return true;
    }
    if (review->passed++ == 0) {
        message_format(review->first_passed, sizeof review->first_passed, "%.*s",
                       (int)event->name.length, (const char *)event->name.data);
    }
    count->bytes += event->data.length;
    review->has_more = review->passed >= COUNTED_MAX || count->bytes >= COUNTED_BYTES_MAX;
    return !review->has_more;
}

static int count_pattern(struct link_end *source, struct count *count, const char *pattern,
                         const struct version_vector *copied)
{
    const struct copier *copier = count->copier;
    if (copier->review.has_more || version_vector_includes(copied, &copier->review.start)) {
        return 0;
    }
    copier_say(copier, COPIER_REMARK,
               "searching '%s' at the source for events that the link has not copied", pattern);
    char *cursor = link_coverage_format_cursor(copied);
    const struct weir_subscribe_options options = {.patterns = &pattern,
                                                   .patterns_count = 1,
                                                   .start = WEIR_START_CURSOR,
                                                   .start_cursor = cursor};
    int outcome = cursor ? link_scan_events(source, options, visit_passed, count) : ERR_MEMORY;
    free(cursor);
    return outcome != 0 ? outcome
                        : link_coverage_add(&count->read, bytes_of_text(pattern),
                                            bytes_of_text(copier->next.cursor), NULL);
}

static int count_passed(struct link_end *source, struct copier *copier)
{
    struct count count = {.copier = copier, .read.dots = copier->next.dots};
    int outcome = 0;
    for (size_t i = 0; outcome == 0 && i < copier->config.patterns_count; i++) {
        const char *pattern = copier->config.patterns[i];
        struct version_vector copied = {0};
        outcome = link_coverage_find(&copier->next.earlier, pattern, &copied);
        if (outcome == 0) {
            outcome = count_pattern(source, &count, pattern, &copied);
        }
        version_vector_deinit(&copied);
    }
    link_coverage_deinit(&count.read);
    return outcome;
}

// The source counts in a dry run of the bookmark's creation. If the link cannot create the
// bookmark, as at a node with --read-only, its start lets no policy remove anything.
static int count_doomed(struct link_end *source, struct copier *copier)
{
    char name[sizeof LINK_BOOKMARK_PREFIX + LINK_NAME_BYTES_MAX];
    message_format(name, sizeof name, LINK_BOOKMARK_PREFIX "%s", copier->config.rules.name);
    const struct weir_definition definition = {
        .size = sizeof definition,
        .patterns = copier->config.patterns,
        .patterns_count = copier->config.patterns_count,
        .start = WEIR_START_CURSOR,
        .start_cursor = copier->next.cursor,
    };
    const struct weir_change change = {
        .size = sizeof change,
        .kind = WEIR_CHANGE_CREATE,
        .name = name,
        .definition = &definition,
        .is_dry_run = true,
    };
    const struct weir_result *result;
    const struct weir_skipped *skipped;
    uint64_t ticket = 0;
    int err = weir_subscriptions_change(source->weir, &change, NULL, &ticket);
    int outcome = link_end_result(source, err, ticket, &result);
    if (outcome != 0) {
        bool creates_nothing = outcome == WEIR_ERR_DENIED || outcome == WEIR_ERR_LIMIT;
        return creates_nothing || outcome == WEIR_ERR_UNSUPPORTED ? 0 : outcome;
    }
    if (weir_result_skipped(result, &skipped) != 0) {
        return link_end_fail(source, ERR_CORRUPT, "the node's count of events cannot be read");
    }
    copier->review.doomed = skipped->removed;
    copier->review.may_doom_more = skipped->has_policy && skipped->is_at_least;
    return 0;
}

// A position that is ahead of its source says nothing about the events that were copied.
static int check_replaced(struct link_end *source, struct copier *copier)
{
    if (!copier->config.has_start || !copier->stored.cursor) {
        return 0;
    }
    struct position_finding finding;
    int outcome = link_end_check_position(source, copier->stored.cursor, &finding);
    if (outcome == 0 && finding.verdict == POSITION_AHEAD) {
        link_coverage_deinit(&copier->next.earlier);
    }
    return outcome;
}

// Whether the stored position has yet to be told of removed events. True if that is unknown.
static int find_untold_removals(struct link_end *source, const struct link_position *stored,
                                bool *has_untold_out)
{
    *has_untold_out = true;
    if (!stored->cursor) {
        return 0;
    }
    char *lines = strdup(stored->patterns);
    if (!lines) {
        return ERR_MEMORY;
    }
    const char *patterns[PATTERNS_MAX];
    struct weir_subscribe_options options = {
        .patterns = patterns, .start = WEIR_START_CURSOR, .start_cursor = stored->cursor};
    for (char *rest = lines; rest && *rest && options.patterns_count < PATTERNS_MAX;) {
        patterns[options.patterns_count++] = strsep(&rest, "\n");
    }
    int outcome = link_scan_find_gone(source, options, has_untold_out);
    free(lines);
    return outcome == WEIR_ERR_DENIED ? 0 : outcome; // the token may have lost a former pattern
}

// Makes a cursor from --from fit the source. A refusal sets the copier's step.
static int resume_start(const struct link_end *source, struct copier *copier,
                        struct weir_subscribe_options *start, struct buffer *next)
{
    if (start->start != WEIR_START_CURSOR || copier->next.cursor) {
        return 0;
    }
    const struct lineage node = link_cluster_lineage(&source->cluster);
    struct resumption found;
    int err = position_resume(&node, (struct saved_position){start->start_cursor}, next, &found);
    if (err != 0) {
        return err;
    }
    start->start_cursor = (const char *)next->data;
    if (found.verdict == RESUME_WAIT) {
        copier_fail(copier, STATUS_FAILURE, found.cause, clock_now());
    } else if (found.verdict < RESUME_RESTORED) {
        struct buffer advice = {0};
        err = next->data ? cursor_to_opaque(start->start_cursor, node.cluster, &advice) : 0;
        copier_refuse(
            copier, clock_now(), "--from does not fit the source: %s. %s%.*s", found.cause,
            next->data ? "To go on from the end of the backup, use " : "Check the addresses",
            (int)advice.length, advice.data ? (const char *)advice.data : "");
        buffer_deinit(&advice);
    }
    return err;
}

// The cursor of a fresh start accounts for all removals so far, and that of the position holds only
// for its own patterns. So if a notice is due, the link goes back to a bare cursor, which gets all.
static int find_start(struct link_end *source, struct copier *copier,
                      struct weir_subscribe_options start)
{
    start.patterns = copier->config.patterns;
    start.patterns_count = copier->config.patterns_count;
    char *cursor = NULL;
    int outcome = copier->next.cursor ? 0 : link_scan_find_start(source, start, &cursor);
    bool has_untold = false;
    if (outcome == 0 && copier->review.goes_back) {
        outcome = find_untold_removals(source, &copier->stored, &has_untold);
    }
    if (outcome == 0) {
        outcome = copier_on_start_found(copier, has_untold ? "@" : cursor);
    }
    free(cursor);
    return outcome;
}

struct overtaking {
    const struct copier *copier;
    struct position_finding *finding;
};

static bool visit_young(void *context, const struct weir_event *event)
{
    const struct overtaking *overtaking = context;
    const struct version_vector *start = &overtaking->copier->review.start;
    if (event->timestamp_ms < overtaking->copier->halt.lagged_ms ||
        !version_vector_covers(start, id_from(event->id))) {
        return event->id.counter <= version_vector_highest(start);
    }
    *overtaking->finding =
        (struct position_finding){.verdict = POSITION_AHEAD, .actor = event->id.actor};
    reason_set(&overtaking->finding->cause, 0,
               "the start covers event %" PRIu64 ".%u, which was stored after the link began",
               event->id.counter, event->id.actor);
    return false;
}

// A node reaches a start when it catches up, but also when the cursor is from before a wipe, and
// the actor issues those ids again. Only in that case does the start cover events that are younger
// than the link. Any event that the token may read can show that, so the scan has no patterns.
static int recheck_start(struct link_end *source, const struct copier *copier,
                         struct position_finding *finding_out)
{
    int outcome = link_end_check_position(source, copier->next.cursor, finding_out);
    if (outcome != 0 || finding_out->verdict != POSITION_REACHED) {
        return outcome;
    }
    const struct weir_subscribe_options options = {.start = WEIR_START_TIME,
                                                   .start_time_ms = copier->halt.lagged_ms};
    return link_scan_events(source, options, visit_young,
                            &(struct overtaking){copier, finding_out});
}

// The first check is brief, so that the link soon says why it waits.
static int check_start(struct link_end *source, struct copier *copier)
{
    struct position_finding finding;
    struct reason reason = {0};
    bool is_given = copier->config.has_start && !copier->config.starts_at_end &&
                    copier->next.earlier.count == 0;
    bool has_lagged = is_given && copier->halt.lagged_ms != 0;
    int outcome;
    if (has_lagged && !copier->halt.cursor) {
        outcome = recheck_start(source, copier, &finding);
    } else {
        outcome = position_check_briefly(source->weir, copier->next.cursor, &finding, &reason);
        outcome = link_end_take(source, outcome, &reason);
    }
    if (outcome != 0) {
        return outcome;
    }
    if (is_given && !has_lagged && finding.verdict == POSITION_NODE_LAGS) {
        copier->halt.lagged_ms = moment_now_ms();
    }
    (void)copier_accepts_finding(copier, &finding, clock_now());
    return 0;
}

int link_review(struct link_end *source, struct link_end *target, struct copier *copier,
                struct weir_subscribe_options start, const struct link_end **failed_out)
{
    *failed_out = source;
    int outcome = check_replaced(source, copier);
    struct buffer cursor = {0};
    if (outcome == 0 && (outcome = resume_start(source, copier, &start, &cursor)) == 0 &&
        copier->step == COPIER_REVIEW) {
        outcome = find_start(source, copier, start);
    }
    buffer_deinit(&cursor);
    if (outcome != 0 || copier->step != COPIER_REVIEW ||
        (outcome = check_start(source, copier)) != 0 || copier->step != COPIER_REVIEW) {
        return outcome;
    }
    if (copier->review.counts_passed) {
        outcome = count_passed(source, copier);
    } else if (copier->config.has_start && start.start != WEIR_START_BEGINNING) {
        outcome = count_doomed(source, copier);
    }
    if (outcome != 0) {
        return outcome;
    }
    if (!copier->config.rules.into[0] &&
        (outcome = link_twin_compare_ends(source, target, copier, failed_out)) != 0) {
        return outcome;
    }
    copier_on_reviewed(copier, clock_now());
    return 0;
}
