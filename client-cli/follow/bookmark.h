// The bookmark of a follower: a durable subscription that nobody consumes. It stands where the
// follower has stored all events, so it shows the lag, and `retention set --done-by` waits for it.
#pragma once

#include "client-cli/common/option_values.h"
#include "client/weir.h"
#include "proto/base/bookmark_name.h"
#include "proto/model/reading/glob.h"

enum bookmark_kind {
    BOOKMARK_UNOWNED, // made by hand, or by a link that recorded no owner
    BOOKMARK_LINK,
    BOOKMARK_HALTED_LINK,
    BOOKMARK_ARCHIVE,
    BOOKMARK_BACKUP,
    BOOKMARK_PROCESSOR,
    BOOKMARK_NOT_A_LINK, // only from bookmark_link_owner
};

struct bookmark_owner {
    enum bookmark_kind kind;
    char id[WEIR_UUID_TEXT_SIZE]; // of a link's target, or of an archive
    uint32_t number;              // of a backup or a processor
    bool is_catching_up;          // a link copies older events
    enum dot_rule dots;           // by which the follower reads, and so that of the patterns
};

struct bookmark {
    const char *name;
    struct bookmark_owner owner;
    const char *const *patterns;
    size_t patterns_count;
    bool skips_same_cursor; // each write is an event, and discards the follower's report
};

// Decodes the owner of a subscription, as far as a link must know it.
struct bookmark_owner bookmark_link_owner(const struct weir_definition *definition);

// Returns the rule of the follower that owns the subscription.
enum dot_rule bookmark_dots(const struct weir_definition *definition);

bool bookmark_is_of_processor(const struct weir_definition *definition);

// Whether the subscription has this bookmark's owner, with either rule.
bool bookmark_is_own(const struct bookmark *bookmark, const struct weir_definition *found);

// These functions wait for a limited time. They return 0, WEIR_WOKEN, or an error with a reason.

// The row is valid until the next request. NULL: the subscription does not exist.
int bookmark_read(const char *name, struct weir *weir, const struct weir_subscription_row **row_out,
                  struct reason *reason) MUST_CHECK;

// Moves the bookmark to the cursor, also backwards, or creates it there. A bookmark with other
// patterns or another rule is replaced. ERR_LOCKED: it has another owner.
int bookmark_write(const struct bookmark *bookmark, struct weir *weir, const char *cursor,
                   struct reason *reason) MUST_CHECK;

// The same whatever the owner is, for a link whose copier has accepted this row of bookmark_read.
int bookmark_replace(const struct bookmark *bookmark, struct weir *weir,
                     const struct weir_subscription_row *row, const char *cursor,
                     struct reason *reason) MUST_CHECK;

// A webhook's subscription is its bookmark, and has settings of its own. These two replace it.
int bookmark_create(const char *name, struct weir *weir, const struct weir_definition *definition,
                    struct reason *reason) MUST_CHECK;
// A missing subscription is no error.
int bookmark_delete(const char *name, struct weir *weir, struct reason *reason) MUST_CHECK;

// These two only send a request, as libweir's functions do. A marker is a processor's bookmark that
// follows nothing, and carries reports. The token must be allowed to consume its patterns.
// `since_ms` becomes the definition's `time_min_ms`.
int bookmark_send_marker(const char *name, struct weir *weir, const struct patterns *patterns,
                         uint64_t since_ms, uint64_t *ticket_out) MUST_CHECK;
int bookmark_send_delete(const char *name, struct weir *weir, uint64_t *ticket_out) MUST_CHECK;

// The remaining functions are for archives and backups, and do nothing if the name is NULL. They
// return 0, or an error with a reason. ERR_INVALID: the subscription has another owner.

// As bookmark_write, but it keeps the patterns. ERR_BUSY: the node has not reached the cursor.
int bookmark_move(const struct bookmark *bookmark, struct weir *weir, const char *cursor,
                  struct reason *reason) MUST_CHECK;

// Moves this archive's bookmark to the beginning, unless the node has reached it. A stored
// bookmark may be ahead of the node, and a policy would then remove new events.
int bookmark_take_back(const struct bookmark *bookmark, struct weir *weir,
                       struct reason *reason) MUST_CHECK;

// Fails as a move would, but changes nothing.
int bookmark_check(const struct bookmark *bookmark, struct weir *weir,
                   struct reason *reason) MUST_CHECK;

// Finds out whether this archive's bookmark exists, and has reached the cursor.
int bookmark_covers(const struct bookmark *bookmark, struct weir *weir, struct bytes cursor,
                    bool *covers_out, struct reason *reason) MUST_CHECK;
