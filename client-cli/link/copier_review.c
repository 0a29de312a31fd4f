// The bookmark follows the cursor, and a policy with --done-by removes all events of its pattern up
// to the bookmark. So a first run or a reset must not pass events in silence.
//
// To copy the older events of new patterns, the cursor goes back to the beginning. `earlier` then
// has the former patterns with the former cursor, and the link leaves their events out.

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "client-cli/common/command.h"
#include "client-cli/common/views.h"
#include "client-cli/link/copier_state.h"
#include "proto/base/message.h"
#include "proto/base/utf8.h"
#include "proto/model/reading/resume_cursor.h"

#define CLEARS "the reset clears this from `weir link list': "

static bool overlaps_present(const struct copier *copier, const struct link_coverage_entry *entry)
{
    return link_coverage_may_overlap(entry, copier->config.patterns, copier->config.patterns_count,
                                     copier->next.dots);
}

int copier_review_remember(struct copier *copier, const char *patterns, const char *cursor)
{
    int err = link_coverage_add(&copier->next.earlier, bytes_of_text(patterns),
                                bytes_of_text(cursor), NULL);
    return err == ERR_MEMORY ? err : 0; // an invalid pattern has matched nothing
}

// Ends an unfinished --older copy.
static int return_to_former_cursor(struct copier *copier)
{
    char *former = NULL;
    int err = link_coverage_raise(&copier->next.earlier, copier->next.cursor, &former);
    if (former) {
        err = copier_set_text(&copier->next.cursor, former);
    }
    free(former);
    return err;
}

int copier_review_begin(struct copier *copier)
{
    struct copier_review *review = &copier->review;
    version_vector_deinit(&review->start);
    *review = (struct copier_review){
        .counts_passed = copier->config.is_reset || copier->next.earlier.count > 0,
        .is_confirmed = review->is_confirmed,
    };
    copier->step = COPIER_REVIEW;
    link_history_deinit(&copier->next.history); // it holds only for the former start and patterns
    bool has_new_pattern = false;
    for (size_t i = 0; i < copier->config.patterns_count; i++) {
        const char *pattern = copier->config.patterns[i];
        has_new_pattern |=
            !copier->stored.cursor || !link_position_has_pattern(&copier->stored, pattern);
    }
    if (copier->config.older == COPIER_OLDER_SKIP) {
        return return_to_former_cursor(copier);
    }
    review->goes_back = has_new_pattern && copier->config.older == COPIER_OLDER_COPY;
    return review->goes_back ? copier_set_text(&copier->next.cursor, NULL) : 0;
}

int copier_on_start_found(struct copier *copier, const char *cursor)
{
    assert(copier->step == COPIER_REVIEW && (cursor || copier->next.cursor));
    if (cursor && copier_set_text(&copier->next.cursor, cursor) != 0) {
        return ERR_MEMORY;
    }
    struct copier_review *review = &copier->review;
    int err = resume_cursor_parse(bytes_of_text(copier->next.cursor), &review->start, NULL, NULL);
    assert(err == 0 || err == ERR_MEMORY);
    return err;
}

void copier_on_twins(struct copier *copier, const struct link_lineage *copy, struct weir_id id)
{
    assert(copier->step == COPIER_REVIEW);
    struct copier_review *review = &copier->review;
    if (review->would_double) {
        return;
    }
    review->would_double = !version_vector_covers(&review->start, id_from(id)) &&
                           (copier_review_has_new_start(copier) ||
                            !link_coverage_has(&copier->next.earlier, weir_text(copy->name), id));
    copier_echo_describe_twins(copy, id, review->twins);
}

// "3 events, the first in /a". The count may be a lower bound.
static void describe_passed(const struct copier_review *review, char out[LINK_STUCK_SIZE])
{
    message_format(out, LINK_STUCK_SIZE, "%s%" PRIu64 " event%s in %s",
                   review->has_more ? "at least " : "", review->passed,
                   review->passed == 1 ? "," : "s, the first", review->first_passed);
    utf8_clean(out);
}

// A new start copies all events after it, so it must replace an entry that would leave some out.
static bool is_undone(const struct copier *copier, const struct link_coverage_entry *entry)
{
    return copier_review_has_new_start(copier) &&
           !version_vector_includes(&copier->review.start, &entry->cursor) &&
           overlaps_present(copier, entry);
}

static void tell_doubles(const struct copier *copier)
{
    const struct link_coverage *earlier = &copier->next.earlier;
    bool may_double = copier_review_has_new_start(copier) && earlier->count == 0;
    for (size_t i = 0; i < earlier->count; i++) {
        const struct link_coverage_entry *entry = &earlier->entries[i];
        if (!is_undone(copier, entry)) {
            continue;
        }
        may_double = true;
        if (!texts_contain(copier->config.patterns, copier->config.patterns_count,
                           entry->pattern)) {
            char shown[LINK_PATTERNS_SHOWN_SIZE];
            message_format(shown, sizeof shown, "%s", entry->pattern);
            utf8_clean(shown);
            copier_say(copier, COPIER_WARNING,
                       "the link forgets how far it has copied '%s'. If that pattern returns, "
                       "--older copy stores its events twice",
                       shown);
        }
    }
    if (may_double) {
        copier_say(copier, COPIER_WARNING,
                   "events after the start that the target already has are stored twice");
    }
}

static bool changes_prefix(const struct copier *copier)
{
    return copier->stored.cursor && strcmp(copier->stored.into, copier->next.into) != 0;
}

static void tell_cleared(const struct copier *copier)
{
    const struct link_report *report = &copier->stored.report;
    if (report->skipped > 0) {
        copier_say(copier, COPIER_WARNING, CLEARS "the link has skipped %" PRIu64 " event%s",
                   report->skipped, report->skipped == 1 ? "" : "s");
    }
    if (report->missed > 0) {
        copier_say(copier, COPIER_WARNING, CLEARS "the link has missed events %" PRIu64 " time%s",
                   report->missed, report->missed == 1 ? "" : "s");
    }
    if (report->renumbering.name[0] && changes_prefix(copier)) {
        char text[LINK_STUCK_SIZE];
        link_renumbering_describe(&report->renumbering, text);
        utf8_clean(text);
        copier_say(copier, COPIER_WARNING, CLEARS "%s", text);
    }
}

static void tell_consequences(const struct copier *copier, const char *passed)
{
    const struct copier_config *config = &copier->config;
    bool knows_copied = copier->next.earlier.count > 0;
    if (copier->review.passed > 0) {
        copier_say(copier, COPIER_WARNING,
                   "events that %s are skipped for good: %s. A policy with "
                   "--done-by " LINK_BOOKMARK_PREFIX "%s removes them at the source",
                   knows_copied ? "the link has not copied" : "the target may lack", passed,
                   config->rules.name);
    }
    tell_doubles(copier);
    tell_cleared(copier);
    if (changes_prefix(copier)) {
        copier_say(copier, COPIER_WARNING,
                   "the prefix changes, but the copies so far keep their namespaces at the target. "
                   "Numbered streams do not continue their numbers in the new namespaces");
    }
}

// Returns whether the reset may go on. If not, it sets the step.
static bool ask_operator(struct copier *copier)
{
    const struct copier_config *config = &copier->config;
    bool takes_over = copier->other_owner[0] != '\0';
    if (copier->review.is_confirmed || (!config->has_start && !takes_over)) {
        return true;
    }
    if (takes_over) {
        copier_say(copier, COPIER_WARNING,
                   "the bookmark belongs to %s, and the reset takes it over. A link of this name "
                   "into that cluster then stops, and a policy with --done-by " LINK_BOOKMARK_PREFIX
                   "%s no longer waits for it",
                   copier->other_owner, config->rules.name);
    }
    if (copier->other_source[0]) {
        copier_say(copier, COPIER_WARNING,
                   "the position belongs to the cluster %s, and the reset takes it over. A link of "
                   "this name from that cluster then stops. If that cluster is still in use, give "
                   "this link a name of its own instead",
                   copier->other_source);
    }
    copier->status = config->confirm(config->context);
    copier->review.is_confirmed = copier->status == 0;
    if (copier->status != 0) {
        copier->step = COPIER_STOP;
    }
    return copier->status == 0;
}

// Keeps the entries that the cursor cannot replace.
static void prune_earlier(struct copier *copier)
{
    struct link_coverage *earlier = &copier->next.earlier;
    for (size_t i = earlier->count; i > 0; i--) {
        const struct link_coverage_entry *entry = &earlier->entries[i - 1];
        if (version_vector_includes(&copier->review.start, &entry->cursor)
                ? texts_contain(copier->config.patterns, copier->config.patterns_count,
                                entry->pattern)
                : is_undone(copier, entry)) {
            link_coverage_remove(earlier, i - 1);
        }
    }
}

// A reset clears the counts, but numbers that differ go on differing under the same prefix. The
// patterns can have matched only if they overlap former ones.
static void start_report(struct copier *copier)
{
    const struct link_position *stored = &copier->stored;
    bool has_matched = false;
    for (size_t i = 0; i < copier->next.earlier.count; i++) {
        has_matched |= overlaps_present(copier, &copier->next.earlier.entries[i]);
    }
    copier->next.report =
        (struct link_report){.is_unmatched = !has_matched || stored->report.is_unmatched};
    if (!changes_prefix(copier)) {
        copier->next.report.renumbering = stored->report.renumbering;
    }
}

// A link runs unattended, so it cannot ask.
static void refuse_doomed(struct copier *copier, struct instant now)
{
    const struct copier_review *review = &copier->review;
    char events[64] = "events";
    if (review->doomed > 0) {
        snprintf(events, sizeof events, "%s%" PRIu64 " event%s",
                 review->may_doom_more ? "at least " : "", review->doomed,
                 review->doomed == 1 ? "" : "s");
    }
    copier_refuse(
        copier, now,
        "nothing was stored: a policy with --done-by " LINK_BOOKMARK_PREFIX "%s %s remove "
        "%s before this start, which the link would never copy. To copy them, leave out "
        "--from and --since. To give them up, first run `weir link reset' with the options "
        "of this direction, the same --from or --since, and --yes",
        copier->config.rules.name, review->doomed > 0 ? "would" : "may", events);
}

void copier_on_reviewed(struct copier *copier, struct instant now)
{
    assert(copier->step == COPIER_REVIEW);
    const struct copier_config *config = &copier->config;
    const struct copier_review *review = &copier->review;
    char passed[LINK_STUCK_SIZE];
    describe_passed(review, passed);
    if (review->would_double) {
        copier_refuse(copier, now, "nothing was stored: %s", review->twins);
        return;
    }
    if (review->doomed > 0 || review->may_doom_more) {
        refuse_doomed(copier, now);
        return;
    }
    if (review->passed > 0 && !copier_review_has_new_start(copier) &&
        config->older != COPIER_OLDER_SKIP) {
        copier_refuse(
            copier, now,
            "nothing was changed, because the new patterns match older events that the "
            "link has not copied: %s. Run `weir link reset' with the new options, and with "
            "--older copy to copy them, or with --older skip to leave them out. A policy "
            "with --done-by " LINK_BOOKMARK_PREFIX "%s removes skipped events",
            passed, config->rules.name);
        return;
    }
    if (!config->only_reviews) {
        tell_consequences(copier, passed);
    }
    if (!config->only_reviews && review->twins[0]) {
        copier_say(copier, COPIER_WARNING, "this lies before the start, but %s", review->twins);
    }
    if (config->is_reset && !ask_operator(copier)) {
        return;
    }
    start_report(copier);
    prune_earlier(copier);
    copier->step = config->only_reviews ? COPIER_STOP : COPIER_SUBSCRIBE;
}
