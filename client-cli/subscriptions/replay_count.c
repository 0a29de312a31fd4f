// Parked events stay in their namespace after a replay. Those that still wait are the lag of
// NAME.replay (see replay.c), and before the first replay they are the whole namespace.

#include "client-cli/subscriptions/replay_count.h"

#include <stdio.h>
#include <string.h>

#include "proto/base/limits.h"
#include "proto/model/subscriptions/parked_event.h"

enum { ANSWER_WAIT_MS = 5000, RECOUNTED_MAX = 1000, NAME_SIZE = NAMESPACE_BYTES_MAX + 1 };

static struct replay_count count_by_listing(struct weir *weir, const char *parked)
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
        return (struct replay_count){.kind = REPLAY_COUNT_UNKNOWN};
    }
    return (struct replay_count){
        .kind = row->is_at_most ? REPLAY_COUNT_AT_MOST : REPLAY_COUNT_EXACT, .events = row->events};
}

// The list of namespaces hides the parked ones from a token that may read only some of their
// events. And for a while after a retry, its count includes the events that have left.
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
                *count = (struct replay_count){.kind = REPLAY_COUNT_EXACT, .events = events};
            } else if (events >= RECOUNTED_MAX && count->kind == REPLAY_COUNT_UNKNOWN) {
                *count = (struct replay_count){.kind = REPLAY_COUNT_AT_LEAST, .events = events};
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

struct replay_count replay_count_find(struct weir *weir, const char *name)
{
    char parked[NAME_SIZE];
    struct replay_name progress;
    const struct weir_result *result;
    const struct weir_subscription_row *row;
    uint64_t ticket = 0;
    snprintf(parked, sizeof parked, "%s%s", PARKED_NAMESPACE, name);
    (void)replay_name(bytes_of_text(name), &progress);
    struct replay_count count = count_by_listing(weir, parked);
    if (count.kind != REPLAY_COUNT_EXACT) {
        count_by_reading(weir, parked, &count);
    }
    if (count.kind == REPLAY_COUNT_EXACT && count.events == 0) {
        return (struct replay_count){.kind = REPLAY_COUNT_NONE};
    }
    if (weir_subscriptions_show(weir, progress.text, NULL, &ticket) == 0 &&
        weir_wait_result(weir, ticket, ANSWER_WAIT_MS, &result) == 0) {
        if (result->err == WEIR_ERR_NOT_FOUND) {
            return count;
        }
        if (result->err == 0 && weir_result_subscription(result, &row) == 0 &&
            !row->is_lag_unknown && reads_only(row->definition, parked)) {
            return (struct replay_count){.kind = REPLAY_COUNT_EXACT, .events = row->lag_events};
        }
    }
    bool is_bounded = count.kind == REPLAY_COUNT_EXACT || count.kind == REPLAY_COUNT_AT_MOST;
    count.kind = is_bounded ? REPLAY_COUNT_AT_MOST : REPLAY_COUNT_UNKNOWN;
    return count;
}
