// A subscription's patterns cannot change, so it is deleted, and created again at its position with
// its other settings. Events after that position may be sent again. A new subscription would
// park the waiting retries, and only an administrator can put them back, so they prevent a change.
//
// A draft of the new subscription is created first. So a refusal comes before the deletion, and
// after a kill the next run finds the position, the settings, the pause and the kind of ids.
#include "client-cli/connect/webhook/webhook_patterns.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "client-cli/common/answer.h"
#include "client-cli/common/dots.h"
#include "client-cli/common/link_name.h"
#include "client-cli/connect/pattern_changes.h"
#include "client-cli/follow/bookmark.h"
#include "client-cli/subscriptions/definition_found.h"
#include "proto/model/subscriptions/parked_event.h"

#define DRAFT_FORMAT PROCESSOR_BOOKMARK_PREFIX "%s.replacement"

enum { DRAFT_SIZE = sizeof DRAFT_FORMAT + LINK_NAME_BYTES_MAX };

// A copy of the subscription, since each request ends the previous result.
struct old_subscription {
    struct weir_definition settings;
    char *patterns[PATTERNS_MAX];
    char *key_attribute;
    char *cursor;
    struct weir_id generation;
    uint64_t lag_events;       // includes the waiting retries
    struct weir_tuning pacing; // its pause and its rate limit, which no definition has
};

static void old_subscription_deinit(struct old_subscription *old)
{
    for (size_t i = 0; i < PATTERNS_MAX; i++) {
        free(old->patterns[i]);
    }
    free(old->key_attribute);
    free(old->cursor);
}

static int copy_subscription(const struct weir_subscription_row *row, struct old_subscription *old,
                             struct reason *reason)
{
    const struct weir_definition *found = row->definition;
    if (found->patterns_count > PATTERNS_MAX || found->names_count > 0 ||
        found->attributes_count > 0 || found->any_attributes_count > 0 || found->is_transient) {
        return reason_set(reason, ERR_INVALID,
                          "a webhook has not created it, so choose another name");
    }
    old->cursor = strdup(row->cursor);
    old->key_attribute = found->key_attribute ? strdup(found->key_attribute) : NULL;
    bool is_complete = old->cursor && (old->key_attribute || !found->key_attribute);
    for (size_t i = 0; is_complete && i < found->patterns_count; i++) {
        old->patterns[i] = strdup(found->patterns[i]);
        is_complete = old->patterns[i] != NULL;
    }
    old->generation = row->generation;
    old->lag_events = row->lag_events;
    old->pacing = (struct weir_tuning){.size = sizeof old->pacing,
                                       .pause = row->is_paused ? WEIR_PAUSE : 0,
                                       .rate_events = row->rate_events,
                                       .rate_period_ms = row->rate_period_ms};
    old->settings = *found;
    old->settings.size = sizeof old->settings;
    old->settings.patterns = (const char *const *)old->patterns;
    old->settings.key_attribute = old->key_attribute;
    old->settings.start = WEIR_START_CURSOR;
    old->settings.start_cursor = old->cursor;
    return is_complete ? 0 : reason_set(reason, ERR_MEMORY, "out of memory");
}

// These functions return 0, WEIR_WOKEN, or an error with a reason.

static int read_subscription(struct weir *weir, const char *name, struct old_subscription *old,
                             struct reason *reason)
{
    const struct weir_subscription_row *row;
    int result = bookmark_read(name, weir, &row, reason);
    if (result != 0) {
        return result;
    }
    // The replacement keeps the rule for dots, if that has made a difference so far.
    if (row && dots_matter(row->definition->patterns, row->definition->patterns_count)) {
        weir_set_dots(weir, dots_to(dots_of_row(row)));
    }
    return row ? copy_subscription(row, old, reason)
               : reason_set(reason, ERR_BUSY, "another process has deleted %s; run this again",
                            name);
}

// Counts the unfinished events without the retries. UINT64_MAX: the node cannot tell.
static uint64_t count_unfinished(struct weir *weir, const char *name)
{
    const struct weir_change change = {
        .size = sizeof change, .kind = WEIR_CHANGE_DELETE, .name = name, .is_dry_run = true};
    const struct weir_result *answer;
    const struct weir_skipped *skipped;
    uint64_t ticket = 0;
    int err = weir_subscriptions_change(weir, &change, NULL, &ticket);
    bool is_known =
        answer_await_success(weir, err, ticket, ANSWER_TIMEOUT_MS, &answer, NULL) == 0 &&
        weir_result_skipped(answer, &skipped) == 0 && !skipped->is_at_least;
    return is_known ? skipped->events : UINT64_MAX;
}

// A worker's token may not read the retry copies, but they show in the lag. `unfinished` was
// counted before that lag, and is counted again because events may have arrived.
static int refuse_retries(struct weir *weir, const char *name, const struct old_subscription *old,
                          uint64_t unfinished, struct reason *reason)
{
    char copies[sizeof RETRY_NAMESPACE + LINK_NAME_BYTES_MAX];
    snprintf(copies, sizeof copies, RETRY_NAMESPACE "%s", name);
    const struct weir_request_options options = {
        .size = sizeof options, .names = (const char *[]){copies}, .names_count = 1};
    const struct weir_result *answer;
    const struct weir_event *copy;
    uint64_t ticket = 0;
    int err = weir_last(weir, 1, &options, &ticket);
    int result = answer_await_success(weir, err, ticket, ANSWER_TIMEOUT_MS, &answer, reason);
    if (result != 0 && result != ERR_DENIED) {
        return result;
    }
    bool has_retries = result == 0 ? weir_result_event(answer, &copy) == 0 &&
                                         weir_id_compare(copy->id, old->generation) > 0
                                   : old->lag_events > unfinished &&
                                         old->lag_events > count_unfinished(weir, name);
    return has_retries
               ? reason_set(reason, ERR_INVALID,
                            "events of `weir subscriptions retry' are waiting, and would be "
                            "parked again. First run this with the old patterns and order "
                            "until they are done")
               : 0;
}

// Counts the finished events after the position, with a draft that has the old patterns.
static int count_repeats(struct weir *weir, const char *draft, const struct old_subscription *old,
                         uint64_t *count_out, struct reason *reason)
{
    const struct weir_subscription_row *row;
    int result = bookmark_create(draft, weir, &old->settings, reason);
    if (result != 0 || (result = bookmark_read(draft, weir, &row, reason))) {
        return result;
    }
    *count_out = row ? row->lag_events - MIN(row->lag_events, old->lag_events) : 0;
    return bookmark_delete(draft, weir, reason);
}

static void say_position(const char *name, const struct old_subscription *old, uint64_t repeats)
{
    cli_say("%s: the position is %s, and all events of the new patterns after it are sent", name,
            old->cursor);
    if (old->lag_events > 0) {
        cli_say("%s: after the position, %" PRIu64 " unfinished event%s with fresh attempts, and "
                "%" PRIu64 " finished event%s again, unless the new patterns leave them out",
                name, old->lag_events, old->lag_events == 1 ? " comes" : "s come", repeats,
                repeats == 1 ? " comes" : "s come");
    }
}

static bool has_pacing(const struct old_subscription *subscription)
{
    return subscription->pacing.pause != 0 || subscription->pacing.rate_events != 0;
}

static int copy_pacing(struct weir *weir, const char *name, const struct old_subscription *from,
                       struct reason *reason)
{
    if (!has_pacing(from)) {
        return 0;
    }
    const struct weir_result *answer;
    uint64_t ticket = 0;
    int err = weir_subscriptions_set(weir, name, &from->pacing, NULL, &ticket);
    return answer_await_success(weir, err, ticket, ANSWER_TIMEOUT_MS, &answer, reason);
}

static int change_patterns(struct weir *weir, const struct connect_options *options,
                           const char *draft, const struct old_subscription *old,
                           struct reason *reason)
{
    struct weir_definition wanted = old->settings;
    wanted.patterns = options->patterns.texts;
    wanted.patterns_count = options->patterns.count;
    wanted.order = options->order;
    uint64_t repeats = 0;
    int result = old->lag_events > 0 ? count_repeats(weir, draft, old, &repeats, reason) : 0;
    if (result != 0 || (result = bookmark_create(draft, weir, &wanted, reason)) ||
        (result = copy_pacing(weir, draft, old, reason)) ||
        (result = bookmark_delete(options->name, weir, reason)) ||
        (result = bookmark_create(options->name, weir, &wanted, reason)) ||
        (result = copy_pacing(weir, options->name, old, reason))) {
        return result;
    }
    say_position(options->name, old, repeats);
    pattern_changes_say(options->name, old->settings.patterns, old->settings.patterns_count,
                        &options->patterns);
    return bookmark_delete(draft, weir, reason);
}

// A subscription that is older than the draft has not been replaced, and stays as it is.
static int finish_draft(struct weir *weir, const char *name, const char *draft, bool has_name,
                        struct reason *reason)
{
    struct old_subscription wanted = {0};
    struct old_subscription actual = {0};
    int result = read_subscription(weir, draft, &wanted, reason);
    if (result == 0) {
        result = has_name ? read_subscription(weir, name, &actual, reason)
                          : bookmark_create(name, weir, &wanted.settings, reason);
    }
    bool is_replaced = !has_name || weir_id_compare(actual.generation, wanted.generation) > 0;
    if (result == 0 && is_replaced && !has_pacing(&actual)) {
        result = copy_pacing(weir, name, &wanted, reason);
    }
    old_subscription_deinit(&actual);
    old_subscription_deinit(&wanted);
    if (result == 0 && !has_name) {
        cli_say("%s: an interrupted --accept-changes is now complete", name);
    }
    return result != 0 ? result : bookmark_delete(draft, weir, reason);
}

static int status_of(const struct cli *cli, const char *name, int result,
                     const struct reason *reason)
{
    if (result == 0 || result == WEIR_WOKEN) {
        return result == 0 ? 0 : cli_status_of_signal(cli);
    }
    cli_say("cannot change the subscription \"%s\": %s", name, reason->text);
    return cli_status(result);
}

int webhook_patterns_recover(const struct cli *cli, struct weir *weir, const char *name)
{
    char draft[DRAFT_SIZE];
    snprintf(draft, sizeof draft, DRAFT_FORMAT, name);
    const struct weir_definition *found;
    int status = definition_find(cli, weir, draft, &found);
    if (!found || (status = definition_find(cli, weir, name, &found))) {
        return status;
    }
    struct reason reason = {0};
    int result = finish_draft(weir, name, draft, found != NULL, &reason);
    return status_of(cli, name, result, &reason);
}

int webhook_patterns_check(const struct cli *cli, struct weir *weir,
                           const struct connect_options *options,
                           const struct weir_definition *actual)
{
    const char *name = options->name;
    const struct weir_definition *asked = &options->webhook.definition.definition;
    const struct weir_definition selection = {.patterns = asked->patterns,
                                              .patterns_count = asked->patterns_count,
                                              .order = asked->order};
    const char *changed_option = definition_difference(&selection, actual);
    if (!changed_option) {
        return 0;
    }
    if (!options->accepts_changes) {
        cli_say("subscription \"%s\" already exists with a different %s: choose another name, go "
                "on with --accept-changes, or start over with `weir subscriptions delete %s'",
                name, changed_option, name);
        return STATUS_FAILURE;
    }
    char draft[DRAFT_SIZE];
    snprintf(draft, sizeof draft, DRAFT_FORMAT, name);
    struct reason reason = {0};
    struct old_subscription old = {0};
    const uint64_t unfinished = count_unfinished(weir, name);
    int result = read_subscription(weir, name, &old, &reason);
    if (result == 0 && (result = refuse_retries(weir, name, &old, unfinished, &reason)) == 0) {
        result = change_patterns(weir, options, draft, &old, &reason);
    }
    old_subscription_deinit(&old);
    return status_of(cli, name, result, &reason);
}

// The draft exists from before the deletion until after the new subscription is created.
void webhook_patterns_explain_end(struct weir *weir, const char *name)
{
    char draft[DRAFT_SIZE];
    snprintf(draft, sizeof draft, DRAFT_FORMAT, name);
    const struct weir_subscription_row *row;
    struct reason reason = {0};
    if ((bookmark_read(draft, weir, &row, &reason) == 0 && row) ||
        (bookmark_read(name, weir, &row, &reason) == 0 && row)) {
        cli_say(
            "%s: another process has replaced the subscription, as --accept-changes does. Start "
            "this again with the patterns that `weir subscriptions show %s' shows",
            name, name);
    }
}
