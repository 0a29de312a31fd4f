// A subscription's patterns cannot change, so it is deleted, and created again at its position with
// its other settings. Events after that position may be sent again.
//
// A draft of the new subscription is created first. So a refusal comes before the deletion, and
// after a kill the next run finds the position, the settings and the kind of ids.
#include "client-cli/connect/webhook_patterns.h"

#include <stdio.h>
#include <stdlib.h>

#include "client-cli/common/link_name.h"
#include "client-cli/connect/pattern_changes.h"
#include "client-cli/follow/bookmark.h"
#include "client-cli/subscriptions/definition_found.h"

#define DRAFT_FORMAT PROCESSOR_BOOKMARK_PREFIX "%s.replacement"

enum { DRAFT_SIZE = sizeof DRAFT_FORMAT + LINK_NAME_BYTES_MAX };

// A copy of the subscription, since each request ends the previous result.
struct old_subscription {
    struct weir_definition settings;
    char *patterns[PATTERNS_MAX];
    char *key_attribute;
    char *cursor;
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
        found->attributes_count > 0 || found->is_transient) {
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
    return row ? copy_subscription(row, old, reason)
               : reason_set(reason, ERR_BUSY, "another process has deleted %s; run this again",
                            name);
}

static int change_patterns(struct weir *weir, const struct connect_options *options,
                           const char *draft, const struct old_subscription *old,
                           struct reason *reason)
{
    struct weir_definition wanted = old->settings;
    wanted.patterns = options->patterns.texts;
    wanted.patterns_count = options->patterns.count;
    wanted.order = options->order;
    int result = bookmark_create(draft, weir, &wanted, reason);
    if (result != 0 || (result = bookmark_delete(options->name, weir, reason)) ||
        (result = bookmark_create(options->name, weir, &wanted, reason))) {
        return result;
    }
    pattern_changes_say(options->name, old->settings.patterns, old->settings.patterns_count,
                        &options->patterns);
    return bookmark_delete(draft, weir, reason);
}

static int restore_draft(struct weir *weir, const char *name, const char *draft,
                         struct reason *reason)
{
    struct old_subscription found = {0};
    int result = read_subscription(weir, draft, &found, reason);
    if (result == 0) {
        result = bookmark_create(name, weir, &found.settings, reason);
    }
    old_subscription_deinit(&found);
    if (result != 0) {
        return result;
    }
    cli_say("%s: an interrupted --accept-changes is now complete", name);
    return bookmark_delete(draft, weir, reason);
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
    int result =
        found ? bookmark_delete(draft, weir, &reason) : restore_draft(weir, name, draft, &reason);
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
    int result = read_subscription(weir, name, &old, &reason);
    if (result == 0) {
        result = change_patterns(weir, options, draft, &old, &reason);
    }
    old_subscription_deinit(&old);
    return status_of(cli, name, result, &reason);
}
