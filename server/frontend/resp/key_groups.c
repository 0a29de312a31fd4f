// A subscription is a group if it wants the numbered events of one namespace, and its name ends in
// that namespace. The service lists only the subscriptions that the client may use.

#include "server/frontend/resp/key_groups.h"

#include <assert.h>

#include "proto/model/subscriptions/subscription_row.h"
#include "server/frontend/resp/entry_id.h"
#include "server/frontend/resp/key_state.h"
#include "server/session/access/access.h"

static int append_text(struct buffer *out, struct bytes text)
{
    uint8_t length[2];
    store_be16(length, (uint16_t)text.length);
    int err = buffer_append(out, bytes_of(length, sizeof length));
    return err ? err : buffer_append(out, text);
}

static struct bytes take_text(struct bytes *rest)
{
    struct bytes text = bytes_of(rest->data + 2, load_be16(rest->data));
    *rest = bytes_of(text.data + text.length, rest->length - 2 - text.length);
    return text;
}

bool key_groups_next(struct bytes *rest, struct bytes *key_out, struct bytes *group_out)
{
    if (rest->length == 0) {
        return false;
    }
    *key_out = take_text(rest);
    *group_out = take_text(rest);
    return true;
}

bool key_groups_has(const struct key_groups *groups, struct bytes group)
{
    struct bytes rest = buffer_bytes(&groups->names);
    struct bytes key;
    struct bytes listed;
    while (key_groups_next(&rest, &key, &listed)) {
        if (bytes_equal(listed, group)) {
            return true;
        }
    }
    return false;
}

static int delete_next(struct key_groups *groups, struct resp_call *call)
{
    struct bytes rest = bytes_of(groups->names.data + groups->deleted_bytes,
                                 groups->names.length - groups->deleted_bytes);
    struct bytes key = take_text(&rest);
    struct group_name name;
    bool fits = group_name_encode(key, take_text(&rest), &name);
    assert(fits);
    struct request request = {
        .kind = REQUEST_SUBSCRIPTIONS,
        .subscriptions = {.which = SUBSCRIPTIONS_DELETE, .name = group_name_bytes(&name)},
    };
    int outcome = resp_submit(call, groups->tag, &request);
    if (outcome == RESP_WAITING) {
        groups->deleted_bytes = groups->names.length - rest.length;
        call->has_changed_group = true;
    }
    return outcome;
}

static int submit_next(struct key_groups *groups, struct resp_call *call)
{
    if (groups->job == KEY_GROUPS_INSPECT && !groups->has_state) {
        return key_state_submit(call, groups->tag, groups->key, (struct event_number){0},
                                ENTRY_ID_MAX);
    }
    if (groups->is_listed) {
        return delete_next(groups, call);
    }
    struct request request = {
        .kind = REQUEST_SUBSCRIPTIONS,
        .subscriptions = {.which = SUBSCRIPTIONS_LIST,
                          .after_name = group_name_bytes(&groups->after),
                          .is_by_key = true,
                          .first_key = groups->key,
                          .last_key = groups->last_key},
    };
    return resp_submit(call, groups->tag, &request);
}

int key_groups_start(struct key_groups *groups, struct resp_call *call, uint32_t tag,
                     struct bytes key, enum key_groups_job job)
{
    groups->key = key;
    groups->last_key = key;
    groups->job = job;
    groups->tag = tag;
    return submit_next(groups, call);
}

int key_groups_start_range(struct key_groups *groups, struct resp_call *call,
                           struct bytes first_key, struct bytes last_key, uint32_t keys_max)
{
    assert(keys_max > 0);
    groups->keys_max = keys_max;
    groups->key = first_key;
    groups->last_key = last_key;
    groups->job = KEY_GROUPS_LIST;
    return submit_next(groups, call);
}

struct bytes key_groups_last_listed(const struct key_groups *groups)
{
    if (groups->count == 0) {
        return groups->key;
    }
    struct bytes rest = bytes_of(groups->names.data + groups->last_listed_at,
                                 groups->names.length - groups->last_listed_at);
    return take_text(&rest);
}

static int take_row(struct key_groups *groups, const struct subscription_row *row)
{
    const struct subscription_definition *definition = &row->definition;
    if (!definition->is_numbered || definition->entries_count != 1) {
        return 0;
    }
    struct bytes key = definition->entries[0].text;
    struct group_name group;
    if (!group_name_decode(key, row->name, &group)) {
        return 0;
    }
    if (groups->keys_max > 0 && !bytes_equal(key, key_groups_last_listed(groups)) &&
        ++groups->keys_count > groups->keys_max) {
        groups->is_cut = true;
        return 0;
    }
    groups->last_listed_at = groups->names.length;
    groups->count++;
    int err = append_text(&groups->names, key);
    return err ? err : append_text(&groups->names, group_name_bytes(&group));
}

static int take_page(struct key_groups *groups, const struct reply *page)
{
    struct bytes rest = page->subscriptions.rows;
    while (rest.length > 0 && !groups->is_cut) {
        struct subscription_row row;
        int err = subscription_row_next(&rest, &row);
        if (err == 0) {
            err = take_row(groups, &row);
        }
        if (err) {
            return err;
        }
        assert(row.name.length <= sizeof groups->after.text);
        memcpy(groups->after.text, row.name.data, row.name.length);
        groups->after.length = row.name.length;
    }
    groups->is_listed = groups->is_cut || !page->subscriptions.more;
    return 0;
}

bool key_groups_check_right(struct resp_call *call, struct bytes key)
{
    const struct rights *rights = session_rights(call->resp->session);
    if (!rights || rights_cover_name(&rights->consume, key)) {
        return true;
    }
    resp_fail(call, "NOPERM this command concerns the key's groups, so it needs the right "
                    "--consume, and --read is not enough");
    return false;
}

int key_groups_take(struct key_groups *groups, struct resp_call *call,
                    const struct session_item *item)
{
    const struct reply *reply = &item->head;
    if (groups->job == KEY_GROUPS_INSPECT && !groups->has_state) {
        const struct reply_version *state = key_state_take(call, item);
        if (!state || !key_groups_check_right(call, groups->key)) {
            return RESP_DONE;
        }
        groups->state = *state;
        groups->has_state = true;
        return submit_next(groups, call);
    }
    // Another client may have deleted a listed group.
    if (reply->kind == REPLY_ERROR && reply->error.code != WIRE_NOT_FOUND) {
        return resp_fail_with(call, reply);
    }
    int err = groups->is_listed ? 0 : take_page(groups, reply);
    if (err) {
        return err;
    }
    bool has_work = !groups->is_listed || (groups->job == KEY_GROUPS_DELETE &&
                                           groups->deleted_bytes < groups->names.length);
    return has_work ? submit_next(groups, call) : KEY_GROUPS_READY;
}

void key_groups_deinit(struct key_groups *groups)
{
    buffer_deinit(&groups->names);
    *groups = (struct key_groups){0};
}
