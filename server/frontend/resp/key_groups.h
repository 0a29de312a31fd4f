// Lists or deletes the consumer groups of a key, as a step of a command.
#pragma once

#include "server/frontend/resp/group_name.h"
#include "server/frontend/resp/resp.h"

enum key_groups_job {
    KEY_GROUPS_LIST,
    KEY_GROUPS_DELETE,
    KEY_GROUPS_INSPECT, // reads the key's state before it lists, and fails as key_state_take does
};

enum { KEY_GROUPS_READY = RESP_CLOSE + 1 };

// Zero-initialised before the first start.
struct key_groups {
    uint32_t count;             // the groups that exist, or existed before they were deleted
    struct buffer names;        // their keys and names: see key_groups_next
    struct reply_version state; // KEY_GROUPS_INSPECT
    bool is_cut;                // the range has further keys after key_groups_last_listed

    struct bytes key;
    struct bytes last_key;
    uint32_t keys_max;
    uint32_t keys_count;   // listed after `key`
    size_t last_listed_at; // in `names`
    enum key_groups_job job;
    uint32_t tag;
    struct group_name after; // the last subscription of the previous page
    bool has_state;
    bool is_listed;
    size_t deleted_bytes; // of `names`
};

// Submits the next request, and returns as resp_submit. After RESP_AGAIN, from this function or
// from key_groups_take, call it again with the same arguments: it continues. `key` must stay valid.
int key_groups_start(struct key_groups *groups, struct resp_call *call, uint32_t tag,
                     struct bytes key, enum key_groups_job job) MUST_CHECK;

// The same for a list of the groups of all keys in this range, in the order of their keys. Its tag
// is 0. The list ends when it has the groups of `keys_max` keys after `first_key`.
int key_groups_start_range(struct key_groups *groups, struct resp_call *call,
                           struct bytes first_key, struct bytes last_key,
                           uint32_t keys_max) MUST_CHECK;

// Returns the key of the last listed group, or the first key of the range if there is none.
struct bytes key_groups_last_listed(const struct key_groups *groups);

// Takes an item with that tag. Returns KEY_GROUPS_READY when the job is done. Any other result is
// the result of the handler.
int key_groups_take(struct key_groups *groups, struct resp_call *call,
                    const struct session_item *item) MUST_CHECK;

// Takes a group off the front of *rest, which begins as the bytes of `names`. Returns false at the
// end.
bool key_groups_next(struct bytes *rest, struct bytes *key_out, struct bytes *group_out);

bool key_groups_has(const struct key_groups *groups, struct bytes group);

// A key exists while it has an entry or a group. Only for KEY_GROUPS_INSPECT.
static inline bool key_groups_key_exists(const struct key_groups *groups)
{
    return groups->state.length > 0 || groups->count > 0;
}

// Frees the names, and makes the struct ready for another start.
// Returns false, and fails the call, if the token may read the key but cannot see its groups.
bool key_groups_check_right(struct resp_call *call, struct bytes key);

void key_groups_deinit(struct key_groups *groups);
