// Finds out whether a key exists, as a step of a command. A key exists while it has an entry or a
// consumer group. A name that is not a valid namespace, or has only plain events, is not a key.
#pragma once

#include "server/frontend/resp/key_groups.h"

// Zero-initialised before the first start.
struct key_exists {
    bool exists; // the result
    struct bytes key;
    bool lacks_entries;
    struct key_groups groups;
};

enum { KEY_EXISTS_READY = KEY_GROUPS_READY };

// Submits the next request with tag 0, and returns as resp_submit. After RESP_AGAIN, from this
// function or from key_exists_take, call it again with the same key, which must stay valid.
int key_exists_start(struct key_exists *check, struct resp_call *call, struct bytes key) MUST_CHECK;

// Returns KEY_EXISTS_READY when `exists` is set. Any other result is the result of the handler.
int key_exists_take(struct key_exists *check, struct resp_call *call,
                    const struct session_item *item) MUST_CHECK;

// Makes the struct ready for another start.
void key_exists_deinit(struct key_exists *check);
