// Parked events stay in their namespace after a replay. Those that still wait are the lag of
// NAME.replay (see replay.c), and before the first replay they are the whole namespace.

#include "client-cli/subscriptions/replay_count.h"

#include <stdio.h>
#include <string.h>

#include "proto/base/limits.h"
#include "proto/model/parked_event.h"

enum { ANSWER_WAIT_MS = 5000, RECOUNTED_MAX = 1000, NAME_SIZE = NAMESPACE_BYTES_MAX + 1 };

static bool count_all(struct weir *weir, const char *parked, struct replay_count *count_out)
{
    char pattern[2 * NAME_SIZE];
    size_t length = 0;
    for (const char *at = parked; *at != '\0'; at++) {
        if (strchr("*?[]{}\\", *at)) {
            pattern[length++] = '\\';
        }
        pattern[length++] = *at;
    }
    pattern[length] = '\0';
    const struct weir_result *result;
    const struct weir_namespace *row;
    uint64_t ticket = 0;
    if (weir_namespaces(weir, pattern, (struct weir_bytes){0}, 0, NULL, &ticket) != 0 ||
        weir_wait_result(weir, ticket, ANSWER_WAIT_MS, &result) != 0 || result->err != 0 ||
        weir_result_namespace(result, &row) != 0) {
        return false;
    }
    *count_out = (struct replay_count){.events = row->events, .is_at_most = row->is_at_most};
    return true;
}

// For a while after a retry, the count of the namespace includes the events that have left it.
static void count_by_reading(struct weir *weir, const char *parked, struct replay_count *count)
{
    const struct weir_subscribe_options options = {
        .size = sizeof options,
        .names = &parked,
        .names_count = 1,
        .stop = WEIR_STOP_NOW,
        .limit = RECOUNTED_MAX,
    };
    const struct weir_notice *notice;
    uint64_t subscription;
    uint64_t events = 0;
    if (weir_subscribe(weir, &options, &subscription) != 0) {
        return;
    }
    while (weir_wait_next(weir, ANSWER_WAIT_MS, &notice) == 0) {
        events += notice->kind == WEIR_NOTICE_EVENT;
        if (notice->kind == WEIR_NOTICE_END) {
            if (notice->end->err == 0 && events < RECOUNTED_MAX) {
                *count = (struct replay_count){.events = events};
            }
            return;
        }
    }
}

static bool reads_only(const struct weir_definition *definition, const char *parked)
{
    return definition->patterns_count == 0 && definition->names_count == 1 &&
           strcmp(definition->names[0], parked) == 0;
}

bool replay_count_find(struct weir *weir, const char *name, struct replay_count *count_out)
{
    char parked[NAME_SIZE];
    struct replay_name progress;
    const struct weir_result *result;
    const struct weir_subscription_row *row;
    uint64_t ticket = 0;
    snprintf(parked, sizeof parked, "%s%s", PARKED_NAMESPACE, name);
    (void)replay_name(bytes_of_text(name), &progress);
    if (!count_all(weir, parked, count_out) ||
        weir_subscriptions_show(weir, progress.text, NULL, &ticket) != 0 ||
        weir_wait_result(weir, ticket, ANSWER_WAIT_MS, &result) != 0) {
        return false;
    }
    if (result->err == WEIR_ERR_NOT_FOUND) {
        if (count_out->is_at_most) {
            count_by_reading(weir, parked, count_out);
        }
        return count_out->events > 0;
    }
    if (result->err != 0) {
        return false;
    }
    if (weir_result_subscription(result, &row) != 0 || row->is_lag_unknown ||
        !reads_only(row->definition, parked)) {
        return false;
    }
    *count_out = (struct replay_count){.events = row->lag_events};
    return true;
}
