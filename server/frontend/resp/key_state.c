#include "server/frontend/resp/key_state.h"

#include "server/frontend/resp/entry_id.h"

int key_state_submit(struct resp_call *call, uint32_t tag, struct bytes key,
                     struct event_number start, struct event_number end)
{
    entry_id_next(&end); // no entry has the highest id
    struct request request = {
        .kind = REQUEST_VERSION,
        .version =
            {.name = key, .tells_length = true, .has_range = true, .from = start, .until = end},
    };
    return resp_submit(call, tag, &request);
}

const struct reply_version *key_state_take(struct resp_call *call, const struct session_item *item)
{
    if (item->head.kind == REPLY_ERROR) {
        resp_fail_with(call, &item->head);
        return NULL;
    }
    assert(item->head.kind == REPLY_VERSION);
    if (item->head.version.is_plain) {
        resp_fail(call, TEXT_PLAIN_ONLY);
        return NULL;
    }
    return &item->head.version;
}
