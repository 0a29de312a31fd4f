// Each move first looks at the subscription. One with other patterns belongs to somebody else, and
// moving it would let a policy remove events that this archive does not have.

#include "client-cli/transfer/bookmark.h"

#include <stdlib.h>
#include <string.h>

#include "proto/model/resume_cursor.h"

enum { REQUEST_TIMEOUT_MS = 30000 };

static int await_result(struct weir *weir, int err, uint64_t ticket,
                        const struct weir_result **result_out, struct reason *reason)
{
    int outcome = err != 0 ? err : weir_wait_result(weir, ticket, REQUEST_TIMEOUT_MS, result_out);
    if (outcome != 0) {
        reason_set(reason, outcome, "%s",
                   outcome > 0 ? "no node has answered in time" : weir_reason_text(weir));
        return outcome > 0 ? ERR_TIMEOUT : outcome;
    }
    const struct weir_result *result = *result_out;
    return result->err == 0 ? 0 : reason_set(reason, result->err, "%s", result->text);
}

static bool has_patterns_of(const struct weir_definition *a, const struct weir_definition *b)
{
    for (size_t i = 0; i < b->patterns_count; i++) {
        size_t j = 0;
        while (j < a->patterns_count && strcmp(a->patterns[j], b->patterns[i]) != 0) {
            j++;
        }
        if (j == a->patterns_count) {
            return false;
        }
    }
    return true;
}

static int reset_or_create(const char *name, struct weir *weir,
                           const struct weir_definition *wanted, struct reason *reason)
{
    const struct weir_result *result = NULL;
    const struct weir_subscription_row *row;
    uint64_t ticket = 0;
    int err = weir_subscriptions_show(weir, name, NULL, &ticket);
    err = await_result(weir, err, ticket, &result, reason);
    if (err == ERR_NOT_FOUND) {
        err = weir_subscriptions_create(weir, name, wanted, NULL, &ticket);
        return await_result(weir, err, ticket, &result, reason);
    }
    if (err != 0) {
        return err;
    }
    if (weir_result_subscription(result, &row) != 0) {
        return reason_set(reason, ERR_CORRUPT, "the node's answer cannot be read");
    }
    if (!has_patterns_of(row->definition, wanted) || !has_patterns_of(wanted, row->definition)) {
        return reason_set(reason, ERR_INVALID,
                          "a subscription of that name has other patterns; choose another name, or "
                          "delete it with `weir subscriptions delete'");
    }
    err = weir_subscriptions_reset(weir, name, wanted, NULL, &ticket);
    return await_result(weir, err, ticket, &result, reason);
}

int bookmark_move(struct bookmark *bookmark, struct weir *weir, const char *cursor,
                  struct reason *reason)
{
    if (!bookmark->name) {
        return 0;
    }
    char *bare = strndup(cursor, (size_t)(strchrnul(cursor, RESUME_CURSOR_SEPARATOR) - cursor));
    if (!bare) {
        return reason_set(reason, ERR_MEMORY, "%s", err_text(ERR_MEMORY));
    }
    const struct weir_definition definition = {
        .size = sizeof definition,
        .patterns = bookmark->patterns->texts,
        .patterns_count = bookmark->patterns->count,
        .start = WEIR_START_CURSOR,
        .start_cursor = bare,
    };
    int err = reset_or_create(bookmark->name, weir, &definition, reason);
    if (err == ERR_DENIED) { // a rival may have created it between our two requests
        err = reset_or_create(bookmark->name, weir, &definition, reason);
    }
    free(bare);
    bookmark->has_failed = err != 0;
    return err;
}
