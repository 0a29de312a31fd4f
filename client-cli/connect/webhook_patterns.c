// A subscription's patterns cannot change, so it is deleted, and created again at its position with
// its other settings. Events after that position may be sent again.
#include "client-cli/connect/webhook_patterns.h"

#include <stdlib.h>

#include "client-cli/common/answer.h"
#include "client-cli/connect/pattern_changes.h"
#include "client-cli/follow/bookmark.h"
#include "client-cli/follow/link_scan.h"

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

// Fails if the token may not read the patterns. The worker's connection must not get its notices.
static int try_patterns(const struct cli *cli, const struct patterns *patterns,
                        struct reason *reason)
{
    const struct weir_subscribe_options options = {.patterns = patterns->texts,
                                                   .patterns_count = patterns->count,
                                                   .start = WEIR_START_END,
                                                   .stop = WEIR_STOP_NOW};
    struct link_end node = {
        .options = &cli->connection, .silence_ms = ANSWER_TIMEOUT_MS, .wake_fd = cli->wake_fd};
    char *cursor = NULL;
    int result = link_end_open(&node);
    if (result == 0) {
        result = link_scan_find_start(&node, options, &cursor);
    }
    free(cursor);
    link_end_close(&node);
    return result < 0 ? reason_set(reason, result, "%s", node.failure) : result;
}

static int await_change(struct weir *weir, int err, uint64_t ticket, struct reason *reason)
{
    const struct weir_result *result;
    return answer_await_success(weir, err, ticket, ANSWER_TIMEOUT_MS, &result, reason);
}

static int replace_subscription(struct weir *weir, const struct connect_options *options,
                                const struct old_subscription *old, struct reason *reason)
{
    struct weir_definition wanted = old->settings;
    wanted.patterns = options->patterns.texts;
    wanted.patterns_count = options->patterns.count;
    wanted.order = options->order;
    cli_say("%s: replacing the subscription at %s. If that fails, create it there by hand",
            options->name, old->cursor);
    uint64_t ticket = 0;
    int err = weir_subscriptions_delete(weir, options->name, NULL, &ticket);
    int result = await_change(weir, err, ticket, reason);
    if (result != 0) {
        return result;
    }
    err = weir_subscriptions_create(weir, options->name, &wanted, NULL, &ticket);
    return await_change(weir, err, ticket, reason);
}

int webhook_patterns_change(const struct cli *cli, struct weir *weir,
                            const struct connect_options *options)
{
    struct old_subscription old = {0};
    const struct weir_subscription_row *row = NULL;
    struct reason reason = {0};
    int result = try_patterns(cli, &options->patterns, &reason);
    if (result == 0) {
        result = bookmark_read(options->name, weir, &row, &reason);
    }
    if (result == 0 && row && (result = copy_subscription(row, &old, &reason)) == 0) {
        result = replace_subscription(weir, options, &old, &reason);
    }
    if (result == 0) {
        pattern_changes_say(options->name, old.settings.patterns, old.settings.patterns_count,
                            &options->patterns);
    } else if (result != WEIR_WOKEN) {
        cli_say("cannot change the subscription \"%s\": %s", options->name, reason.text);
    }
    old_subscription_deinit(&old);
    return result == WEIR_WOKEN ? cli_status_of_signal(cli) : result == 0 ? 0 : cli_status(result);
}
