// Each pattern is read from the cursor up to which it was copied, to the new start. So a pattern
// that stays where it is costs no read. The count is bounded, because the events cross the line.

#include "client-cli/link/link_review.h"

#include <stdlib.h>

#include "client-cli/common/clock.h"
#include "client-cli/common/views.h"
#include "client-cli/link/link_scan.h"
#include "client-cli/link/link_twin.h"
#include "proto/base/message.h"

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

static int count_pattern(struct link_end *source, struct count *count, const char *pattern)
{
    static const struct version_vector NOTHING = {0};
    const struct copier *copier = count->copier;
    const struct version_vector *copied = link_coverage_find(&copier->next.earlier, pattern);
    copied = copied ? copied : &NOTHING;
    if (copier->review.has_more || version_vector_includes(copied, &copier->review.start)) {
        return 0;
    }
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
    struct count count = {.copier = copier};
    int outcome = 0;
    for (size_t i = 0; outcome == 0 && i < copier->config.patterns_count; i++) {
        outcome = count_pattern(source, &count, copier->config.patterns[i]);
    }
    link_coverage_deinit(&count.read);
    return outcome;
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

static int find_start(struct link_end *source, struct copier *copier,
                      struct weir_subscribe_options start)
{
    start.patterns = copier->config.patterns;
    start.patterns_count = copier->config.patterns_count;
    char *cursor = NULL;
    int outcome = copier->next.cursor ? 0 : link_scan_find_start(source, start, &cursor);
    if (outcome == 0) {
        outcome = copier_on_start_found(copier, cursor);
    }
    free(cursor);
    return outcome;
}

static int check_start(struct link_end *source, struct copier *copier)
{
    struct position_finding finding;
    int outcome = link_end_check_position(source, copier->next.cursor, &finding);
    if (outcome == 0) {
        (void)copier_accepts_finding(copier, &finding, clock_now());
    }
    return outcome;
}

int link_review(struct link_end *source, struct link_end *target, struct copier *copier,
                struct weir_subscribe_options start, const struct link_end **failed_out)
{
    *failed_out = source;
    int outcome = check_replaced(source, copier);
    if (outcome != 0 || (outcome = find_start(source, copier, start)) != 0 ||
        (outcome = check_start(source, copier)) != 0 || copier->step != COPIER_REVIEW) {
        return outcome;
    }
    if (copier->review.counts_passed && (outcome = count_passed(source, copier)) != 0) {
        return outcome;
    }
    if (!copier->config.rules.into[0] &&
        (outcome = link_twin_compare_ends(source, target, copier, failed_out)) != 0) {
        return outcome;
    }
    copier_on_reviewed(copier);
    return 0;
}
