// Each move first looks at the subscription. Moving that of another archive would let a policy
// remove events which the other archive lacks. A subscription has no field for an owner, so the
// archive's id is kept as its group key, which has no effect without consumers.

#include "client-cli/follow/bookmark.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client-cli/common/position_check.h"
#include "proto/base/bookmark_name.h"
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

struct owner {
    char text[64];
};

static struct owner owner_of(const struct bookmark *bookmark)
{
    struct owner owner;
    if (bookmark->key) {
        snprintf(owner.text, sizeof owner.text, "%s", bookmark->key);
    } else {
        snprintf(owner.text, sizeof owner.text, ARCHIVE_OWNER_PREFIX "%s", bookmark->archive_id);
    }
    return owner;
}

// A position passes all events of the subscription's patterns, so the archive must have each.
static bool has_further_pattern(const struct weir_definition *definition,
                                const struct patterns *archived)
{
    for (size_t i = 0; i < definition->patterns_count; i++) {
        size_t j = 0;
        while (j < archived->count && strcmp(archived->texts[j], definition->patterns[i]) != 0) {
            j++;
        }
        if (j == archived->count) {
            return true;
        }
    }
    return definition->patterns_count == 0 || definition->names_count > 0;
}

// Reads the subscription, which is valid until the next request. ERR_NOT_FOUND: it does not exist.
static int read_own(const struct bookmark *bookmark, struct weir *weir,
                    const struct weir_subscription_row **row_out, struct reason *reason)
{
    const struct weir_result *result = NULL;
    const struct weir_subscription_row *row;
    uint64_t ticket = 0;
    int err = weir_subscriptions_show(weir, bookmark->name, NULL, &ticket);
    err = await_result(weir, err, ticket, &result, reason);
    if (err != 0) {
        return err;
    }
    if (weir_result_subscription(result, &row) != 0) {
        return reason_set(reason, ERR_CORRUPT, "the node's answer cannot be read");
    }
    const char *key = row->definition->key_attribute;
    if (key && strcmp(key, owner_of(bookmark).text) == 0 &&
        !has_further_pattern(row->definition, bookmark->patterns)) {
        *row_out = row;
        return 0;
    }
    return reason_set(reason, ERR_INVALID,
                      "it belongs to another archive, or to a consumer. Choose another name, or "
                      "if it is no longer needed, run `weir subscriptions delete %s'",
                      bookmark->name);
}

int bookmark_check(const struct bookmark *bookmark, struct weir *weir, struct reason *reason)
{
    const struct weir_subscription_row *row;
    int err = bookmark->name ? read_own(bookmark, weir, &row, reason) : 0;
    return err == ERR_NOT_FOUND ? 0 : err;
}

int bookmark_covers(const struct bookmark *bookmark, struct weir *weir, struct bytes cursor,
                    bool *covers_out, struct reason *reason)
{
    const struct weir_subscription_row *row = NULL;
    int err = bookmark->name ? read_own(bookmark, weir, &row, reason) : 0;
    if (err != 0 && err != ERR_NOT_FOUND && err != ERR_INVALID) {
        return err;
    }
    struct version_vector position = {0};
    struct version_vector wanted = {0};
    struct reason ignored;
    *covers_out = row &&
                  version_vector_parse(bytes_of_text(row->cursor), &position, &ignored) == 0 &&
                  resume_cursor_parse(cursor, &wanted, NULL, &ignored) == 0 &&
                  version_vector_includes(&position, &wanted);
    version_vector_deinit(&position);
    version_vector_deinit(&wanted);
    return 0;
}

// The client may have changed nodes since it read the events.
static int check_reached(struct weir *weir, const char *cursor, struct reason *reason)
{
    struct position_finding finding;
    int outcome = position_check(weir, cursor, &finding, reason);
    if (outcome != 0) {
        return outcome < 0 ? outcome : reason_set(reason, ERR_CLOSED, "interrupted");
    }
    return finding.verdict == POSITION_REACHED
               ? 0
               : reason_set(reason, ERR_BUSY, "%s", finding.cause.text);
}

static int reset_or_create(const struct bookmark *bookmark, struct weir *weir,
                           const struct weir_definition *wanted, struct reason *reason)
{
    const struct weir_result *result = NULL;
    uint64_t ticket = 0;
    const struct weir_subscription_row *row;
    int err = read_own(bookmark, weir, &row, reason);
    if (err != 0 && err != ERR_NOT_FOUND) {
        return err;
    }
    bool exists = err == 0;
    // The check comes last: the client repeats a question at another node, but not the change.
    err = check_reached(weir, wanted->start_cursor, reason);
    if (err != 0) {
        return err;
    }
    err = exists ? weir_subscriptions_reset(weir, bookmark->name, wanted, NULL, &ticket)
                 : weir_subscriptions_create(weir, bookmark->name, wanted, NULL, &ticket);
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
    const struct owner owner = owner_of(bookmark);
    const struct weir_definition definition = {
        .size = sizeof definition,
        .patterns = bookmark->patterns->texts,
        .patterns_count = bookmark->patterns->count,
        .key = WEIR_KEY_ATTRIBUTE,
        .key_attribute = owner.text,
        .start = WEIR_START_CURSOR,
        .start_cursor = bare,
    };
    int err = reset_or_create(bookmark, weir, &definition, reason);
    if (err == ERR_DENIED) {
        err = reset_or_create(bookmark, weir, &definition, reason); // a rival may have created it
    }
    free(bare);
    bookmark->has_failed = err != 0;
    return err;
}

int bookmark_take_back(struct bookmark *bookmark, struct weir *weir, struct reason *reason)
{
    const struct weir_subscription_row *row = NULL;
    int err = bookmark->name ? read_own(bookmark, weir, &row, reason) : 0;
    if (!row) {
        return err == ERR_NOT_FOUND || err == ERR_INVALID ? 0 : err;
    }
    struct position_finding finding;
    int outcome = position_check_briefly(weir, row->cursor, &finding, reason);
    if (outcome == 0 && finding.verdict == POSITION_REACHED) {
        return 0;
    }
    return bookmark_move(bookmark, weir, "@", reason);
}
