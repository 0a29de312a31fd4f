// Each write first reads the subscription. Moving the bookmark of another follower would let a
// policy remove events which that follower lacks. A subscription has no field for an owner, so the
// owner is encoded as its group key, which has no effect without consumers.

#include "client-cli/follow/bookmark.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client-cli/common/answer.h"
#include "client-cli/common/dots.h"
#include "client-cli/common/position_check.h"
#include "client-cli/common/views.h"
#include "proto/model/reading/resume_cursor.h"

#define LINK_OWNER_PREFIX "link-"
#define LINK_OWNER_OLDER "-older" // a suffix

// --- Owners ------------------------------------------------------------------------------------

struct key {
    char text[64];
};

static struct key encode_owner(const struct bookmark_owner *owner)
{
    struct key key = {LINK_OWNER_HALTED};
    if (owner->kind == BOOKMARK_LINK) {
        snprintf(key.text, sizeof key.text, LINK_OWNER_PREFIX "%s%s", owner->id,
                 owner->is_catching_up ? LINK_OWNER_OLDER : "");
    } else if (owner->kind == BOOKMARK_ARCHIVE) {
        snprintf(key.text, sizeof key.text, ARCHIVE_OWNER_PREFIX "%s", owner->id);
    } else if (owner->kind == BOOKMARK_BACKUP) {
        snprintf(key.text, sizeof key.text, BACKUP_OWNER_PREFIX "%08" PRIx32, owner->number);
    } else if (owner->kind == BOOKMARK_PROCESSOR) {
        snprintf(key.text, sizeof key.text, PROCESSOR_OWNER_PREFIX "%08" PRIx32, owner->number);
    } else {
        assert(owner->kind == BOOKMARK_HALTED_LINK && owner->dots == DOTS_SKIPPED);
    }
    if (owner->dots != DOTS_SKIPPED) {
        size_t length = strlen(key.text);
        snprintf(key.text + length, sizeof key.text - length, OWNER_DOTS_SUFFIX);
    }
    return key;
}

static struct bytes owner_without_dots(const char *key)
{
    size_t length = strlen(key);
    size_t suffix = strlen(OWNER_DOTS_SUFFIX);
    bool has_suffix = length > suffix && strcmp(key + length - suffix, OWNER_DOTS_SUFFIX) == 0;
    return bytes_of(key, has_suffix ? length - suffix : length);
}

enum dot_rule bookmark_dots(const struct weir_definition *definition)
{
    const char *key = definition->key_attribute;
    return key && owner_without_dots(key).length < strlen(key) ? DOTS_MATCHED : DOTS_SKIPPED;
}

bool bookmark_is_of_processor(const struct weir_definition *definition)
{
    const char *key = definition->key_attribute;
    return key && strncmp(key, PROCESSOR_OWNER_PREFIX, strlen(PROCESSOR_OWNER_PREFIX)) == 0;
}

struct bookmark_owner bookmark_link_owner(const struct weir_definition *definition)
{
    const char *key = definition->key_attribute;
    if (!key) {
        return (struct bookmark_owner){.kind = BOOKMARK_UNOWNED};
    }
    struct bookmark_owner owner = {.kind = BOOKMARK_NOT_A_LINK,
                                   .is_catching_up = strstr(key, LINK_OWNER_OLDER) != NULL,
                                   .dots = bookmark_dots(definition)};
    if (strncmp(key, LINK_OWNER_PREFIX, strlen(LINK_OWNER_PREFIX)) == 0) {
        owner.kind = strcmp(key, LINK_OWNER_HALTED) == 0 ? BOOKMARK_HALTED_LINK : BOOKMARK_LINK;
        snprintf(owner.id, sizeof owner.id, "%.*s", WEIR_UUID_TEXT_SIZE - 1,
                 key + strlen(LINK_OWNER_PREFIX));
    }
    return owner;
}

// Their patterns never change, and their clients may change nodes unnoticed.
static bool is_archive_or_backup(const struct bookmark *bookmark)
{
    return bookmark->owner.kind == BOOKMARK_ARCHIVE || bookmark->owner.kind == BOOKMARK_BACKUP;
}

// The definition points into `key`.
static struct weir_definition define(const struct bookmark *bookmark, struct key *key)
{
    *key = encode_owner(&bookmark->owner);
    return (struct weir_definition){
        .size = sizeof(struct weir_definition),
        .patterns = bookmark->patterns,
        .patterns_count = bookmark->patterns_count,
        .key = WEIR_KEY_ATTRIBUTE,
        .key_attribute = key->text,
    };
}

static bool has_owner_of(const struct weir_definition *a, const struct weir_definition *b)
{
    return a->key_attribute &&
           bytes_equal(owner_without_dots(a->key_attribute), owner_without_dots(b->key_attribute));
}

static bool has_patterns_of(const struct weir_definition *a, const struct weir_definition *b)
{
    for (size_t i = 0; i < b->patterns_count; i++) {
        if (!texts_contain(a->patterns, a->patterns_count, b->patterns[i])) {
            return false;
        }
    }
    return true;
}

// A position passes all events of the subscription's patterns, so an archive must have each.
bool bookmark_is_own(const struct bookmark *bookmark, const struct weir_definition *found)
{
    struct key key;
    const struct weir_definition own = define(bookmark, &key);
    bool is_covered =
        found->patterns_count > 0 && found->names_count == 0 && has_patterns_of(&own, found);
    return has_owner_of(found, &own) && (is_covered || !is_archive_or_backup(bookmark));
}

// --- Reading and writing -----------------------------------------------------------------------

static int await_change(struct weir *weir, int err, uint64_t ticket, struct reason *reason)
{
    const struct weir_result *result;
    return answer_await_success(weir, err, ticket, ANSWER_TIMEOUT_MS, &result, reason);
}

int bookmark_read(const char *name, struct weir *weir, const struct weir_subscription_row **row_out,
                  struct reason *reason)
{
    const struct weir_result *result;
    uint64_t ticket = 0;
    *row_out = NULL;
    int err = weir_subscriptions_show(weir, name, NULL, &ticket);
    int outcome = answer_await_success(weir, err, ticket, ANSWER_TIMEOUT_MS, &result, reason);
    if (outcome != 0) {
        return outcome == ERR_NOT_FOUND ? 0 : outcome;
    }
    return weir_result_subscription(result, row_out) == 0
               ? 0
               : reason_set(reason, ERR_CORRUPT, "the node's answer cannot be read");
}

// As bookmark_read. ERR_LOCKED, without a row: the subscription has another owner.
static int read_own(const struct bookmark *bookmark, struct weir *weir,
                    const struct weir_subscription_row **row_out, struct reason *reason)
{
    *row_out = NULL;
    int outcome = bookmark->name ? bookmark_read(bookmark->name, weir, row_out, reason) : 0;
    if (!*row_out || bookmark_is_own(bookmark, (*row_out)->definition)) {
        return outcome;
    }
    *row_out = NULL;
    return reason_set(reason, ERR_LOCKED,
                      "it belongs to another archive, or to a consumer. Choose another name, or "
                      "if it is no longer needed, run `weir subscriptions delete %s'",
                      bookmark->name);
}

static int check_reached(struct weir *weir, const char *cursor, struct reason *reason)
{
    struct position_finding finding;
    int outcome = position_check(weir, cursor, &finding, reason);
    return outcome != 0 || finding.verdict == POSITION_REACHED
               ? outcome
               : reason_set(reason, ERR_BUSY, "%s", finding.cause.text);
}

int bookmark_replace(const struct bookmark *bookmark, struct weir *weir,
                     const struct weir_subscription_row *row, const char *cursor,
                     struct reason *reason)
{
    assert(bookmark->name && cursor);
    struct key key;
    struct weir_definition wanted = define(bookmark, &key);
    wanted.start = WEIR_START_CURSOR;
    wanted.start_cursor = cursor;
    bool exists = row != NULL;
    bool stays = exists && has_owner_of(row->definition, &wanted) &&
                 bookmark_dots(row->definition) == bookmark->owner.dots &&
                 has_patterns_of(&wanted, row->definition) &&
                 (is_archive_or_backup(bookmark) || has_patterns_of(row->definition, &wanted));
    // The check comes last: the client repeats a question at another node, but not the change.
    int outcome = is_archive_or_backup(bookmark) ? check_reached(weir, cursor, reason) : 0;
    if (outcome != 0) {
        return outcome;
    }
    uint64_t ticket = 0;
    if (exists) {
        int err = stays ? weir_subscriptions_reset(weir, bookmark->name, &wanted, NULL, &ticket)
                        : bookmark_send_delete(bookmark->name, weir, &ticket);
        outcome = await_change(weir, err, ticket, reason);
        if (outcome != ERR_NOT_FOUND && (stays || outcome != 0)) {
            return outcome;
        }
    }
    // A rebuild reads by another rule than that of the bookmark which it holds.
    enum weir_dots reading = weir_get_dots(weir);
    weir_set_dots(weir, dots_to(bookmark->owner.dots));
    outcome = bookmark_create(bookmark->name, weir, &wanted, reason);
    weir_set_dots(weir, reading);
    return outcome;
}

static int write_own(const struct bookmark *bookmark, struct weir *weir, const char *cursor,
                     struct reason *reason)
{
    const struct weir_subscription_row *row;
    int outcome = read_own(bookmark, weir, &row, reason);
    if (outcome != 0 || (row && bookmark->skips_same_cursor && strcmp(row->cursor, cursor) == 0)) {
        return outcome;
    }
    return bookmark_replace(bookmark, weir, row, cursor, reason);
}

// ERR_DENIED may mean that a rival has created the bookmark between the two requests.
int bookmark_write(const struct bookmark *bookmark, struct weir *weir, const char *cursor,
                   struct reason *reason)
{
    int outcome = write_own(bookmark, weir, cursor, reason);
    return outcome == ERR_DENIED ? write_own(bookmark, weir, cursor, reason) : outcome;
}

int bookmark_create(const char *name, struct weir *weir, const struct weir_definition *definition,
                    struct reason *reason)
{
    uint64_t ticket = 0;
    int err = weir_subscriptions_create(weir, name, definition, NULL, &ticket);
    return await_change(weir, err, ticket, reason);
}

int bookmark_delete(const char *name, struct weir *weir, struct reason *reason)
{
    uint64_t ticket = 0;
    int err = bookmark_send_delete(name, weir, &ticket);
    int outcome = await_change(weir, err, ticket, reason);
    return outcome == ERR_NOT_FOUND ? 0 : outcome;
}

int bookmark_send_marker(const char *name, struct weir *weir, const struct patterns *patterns,
                         uint64_t since_ms, uint64_t *ticket_out)
{
    const struct bookmark marker = {.owner.kind = BOOKMARK_PROCESSOR,
                                    .patterns = patterns->texts,
                                    .patterns_count = patterns->count};
    struct key key;
    struct weir_definition definition = define(&marker, &key);
    definition.start = WEIR_START_END;
    definition.time_min_ms = since_ms;
    return weir_subscriptions_create(weir, name, &definition, NULL, ticket_out);
}

int bookmark_send_delete(const char *name, struct weir *weir, uint64_t *ticket_out)
{
    return weir_subscriptions_delete(weir, name, NULL, ticket_out);
}

// --- Archives and backups ----------------------------------------------------------------------

static int error_of(int outcome, struct reason *reason)
{
    if (outcome == WEIR_WOKEN) {
        return reason_set(reason, ERR_CLOSED, "interrupted");
    }
    return outcome == ERR_LOCKED ? ERR_INVALID : outcome;
}

int bookmark_move(const struct bookmark *bookmark, struct weir *weir, const char *cursor,
                  struct reason *reason)
{
    assert(is_archive_or_backup(bookmark));
    char *bare = strndup(cursor, (size_t)(strchrnul(cursor, RESUME_CURSOR_SEPARATOR) - cursor));
    if (!bare) {
        return reason_set(reason, ERR_MEMORY, "%s", err_text(ERR_MEMORY));
    }
    int outcome = bookmark->name ? bookmark_write(bookmark, weir, bare, reason) : 0;
    free(bare);
    return error_of(outcome, reason);
}

int bookmark_take_back(const struct bookmark *bookmark, struct weir *weir, struct reason *reason)
{
    const struct weir_subscription_row *row;
    int err = error_of(read_own(bookmark, weir, &row, reason), reason);
    if (!row) {
        return err == ERR_INVALID ? 0 : err;
    }
    struct position_finding finding;
    int outcome = position_check_briefly(weir, row->cursor, &finding, reason);
    if (outcome == 0 && finding.verdict == POSITION_REACHED) {
        return 0;
    }
    return bookmark_move(bookmark, weir, "@", reason);
}

int bookmark_check(const struct bookmark *bookmark, struct weir *weir, struct reason *reason)
{
    const struct weir_subscription_row *row;
    return error_of(read_own(bookmark, weir, &row, reason), reason);
}

int bookmark_covers(const struct bookmark *bookmark, struct weir *weir, struct bytes cursor,
                    bool *covers_out, struct reason *reason)
{
    const struct weir_subscription_row *row;
    int err = error_of(read_own(bookmark, weir, &row, reason), reason);
    if (err != 0 && err != ERR_INVALID) {
        return err;
    }
    struct version_vector position = {0};
    struct version_vector wanted = {0};
    *covers_out = row && version_vector_parse(bytes_of_text(row->cursor), &position, NULL) == 0 &&
                  resume_cursor_parse(cursor, &wanted, NULL, NULL) == 0 &&
                  version_vector_includes(&position, &wanted);
    version_vector_deinit(&position);
    version_vector_deinit(&wanted);
    return 0;
}
