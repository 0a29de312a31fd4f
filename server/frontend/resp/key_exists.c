#include "server/frontend/resp/key_exists.h"

#include "server/frontend/resp/entry_id.h"
#include "server/frontend/resp/key_state.h"

int key_exists_start(struct key_exists *check, struct resp_call *call, struct bytes key)
{
    check->key = key;
    return check->lacks_entries ? key_groups_start(&check->groups, call, 0, key, KEY_GROUPS_LIST)
                                : key_state_submit(call, 0, key, ENTRY_ID_MAX, ENTRY_ID_MAX);
}

int key_exists_take(struct key_exists *check, struct resp_call *call,
                    const struct session_item *item)
{
    const struct reply *head = &item->head;
    if (check->lacks_entries) {
        int outcome = key_groups_take(&check->groups, call, item);
        check->exists = check->groups.count > 0;
        return outcome;
    }
    if (head->kind == REPLY_ERROR) {
        return head->error.code == WIRE_INVALID_NAMESPACE ? KEY_EXISTS_READY
                                                          : resp_fail_with(call, head);
    }
    check->exists = head->version.length > 0;
    if (check->exists) {
        return KEY_EXISTS_READY;
    }
    check->lacks_entries = true;
    return key_exists_start(check, call, check->key);
}

void key_exists_deinit(struct key_exists *check)
{
    key_groups_deinit(&check->groups);
    *check = (struct key_exists){0};
}
