// The part of retries that the rest of a group calls: what is unread, the unwrapping of a copy, and
// the removal of finished copies. It calls nothing back.

#include <stdlib.h>

#include "proto/base/hash.h"
#include "proto/model/removal/removal.h"
#include "proto/model/subscriptions/parked_event.h"
#include "server/durable/group_retries.h"

int retry_unwrap(const struct hosting *hosting, struct block **block)
{
    struct bytes rest = block_bytes(*block);
    struct slice slice;
    struct event copy;
    struct event original;
    struct event_id was;
    int err = slice_next(&rest, &slice);
    assert(err == 0 && slice.count == 1 && rest.length == 0);
    event_next_trusted(&slice.events, &copy);
    if (retry_copy_decode(&copy, &original, &was) ||
        !filter_matches(hosting->filter, original.name)) {
        return ERR_DENIED;
    }
    struct buffer bytes = {0};
    slice.events = original.encoded;
    struct block *unwrapped =
        slice_append(&bytes, &slice) ? NULL : block_new(BLOCK_SLICES, bytes.length);
    if (unwrapped) {
        memcpy(unwrapped->data, bytes.data, bytes.length);
        unwrapped->length = bytes.length;
        unwrapped->events = 1;
        block_unref(*block);
        *block = unwrapped;
    }
    buffer_deinit(&bytes);
    return unwrapped ? 0 : ERR_MEMORY;
}

// A copy may arrive before the creation of its subscription, so the count is kept by a hash of the
// name. Subscriptions that share a slot only read in vain.
uint32_t retry_slot_of(struct bytes name)
{
    return (uint32_t)(hash64(name) % RETRY_SLOTS);
}

uint64_t durable_retry_arrivals(const struct durable *durable)
{
    const struct groups *groups = durable->groups;
    return groups->has_retries ? groups->retry_arrivals[retry_slot_of(durable_name(durable))] : 0;
}

static bool has_unread(const struct hosting *hosting)
{
    const struct retries *retries = hosting->retries;
    uint64_t arrivals = durable_retry_arrivals(hosting->durable);
    if (retries) {
        return retries->is_reading || retries->has_more || retries->arrivals != arrivals;
    }
    return arrivals > 0 && hosting->definition.takes_retries;
}

// A group without consumers may have been given up for another coordinator's.
static bool is_consumed(const struct hosting *hosting)
{
    return (hosting->recipients_count > 0 || !list_is_empty(&hosting->jobs)) &&
           !hosting->groups->service->is_shutting_down;
}

static bool has_room(const struct hosting *hosting)
{
    return !hosting->retries ||
           (hosting->retries->count < RETRIES_OPEN_MAX && group_has_retry_room(hosting->group));
}

bool retries_are_awaited(const struct hosting *hosting)
{
    return has_unread(hosting) && has_room(hosting) &&
           !(hosting->retries && hosting->retries->has_failed);
}

int retries_copy_cursor(const struct hosting *hosting, struct version_vector *out)
{
    version_vector_clear(out);
    return hosting && hosting->retries ? version_vector_copy(out, &hosting->retries->read_up_to)
                                       : 0;
}

void retries_hold_back(const struct hosting *hosting, struct version_vector *cursor)
{
    if (!is_consumed(hosting) || !has_unread(hosting)) {
        return;
    }
    for (uint32_t i = cursor->count; i-- > 0;) {
        const struct version_entry entry = cursor->entries[i];
        uint64_t last =
            hosting->retries ? version_vector_get(&hosting->retries->read_up_to, entry.actor) : 0;
        int err = last < entry.counter ? version_vector_set(cursor, entry.actor, last) : 0;
        assert(err == 0); // the entry exists
    }
}

bool retries_can_be_read(const struct hosting *hosting)
{
    return has_unread(hosting) && is_consumed(hosting) && has_room(hosting);
}

void retries_free(struct retries *retries)
{
    version_vector_deinit(&retries->read_up_to);
    version_vector_deinit(&retries->stored);
    free(retries);
}

bool retries_have_finished(const struct retries *retries)
{
    return retries->count > group_open_retries(retries->hosting->group);
}

// The copies of an actor are taken in order. Those before its first open one are removed from the
// beginning of its strand, so that this removal covers the earlier ones.
static int encode_removal(struct retries *retries, struct buffer *out)
{
    struct hosting *hosting = retries->hosting;
    struct copies_namespace room;
    struct removal removal = {
        .names = copies_namespace(RETRY_NAMESPACE, durable_name(hosting->durable), &room)};
    struct buffer data = {0};
    struct version_vector open = {0};
    int err = 0;
    for (uint32_t i = 0; i < retries->count && err == 0; i++) {
        struct retry *retry = &retries->taken[i];
        const struct event_id id = retry->id;
        retry->is_in_removal = !group_is_retry(hosting->group, id);
        uint64_t first = version_vector_get(&open, id.actor) > 0 ? id.counter : 1;
        err = retry->is_in_removal ? position_add(&removal.position, id.actor, first, id.counter)
                                   : version_vector_raise(&open, id.actor, id.counter);
    }
    if (err == 0) {
        err = removal_encode(&removal, &data);
    }
    if (err == 0) {
        err = event_append_plain(out, bytes_of_text(REMOVALS_NAMESPACE), buffer_bytes(&data));
    }
    buffer_deinit(&data);
    version_vector_deinit(&open);
    removal_deinit(&removal);
    return err;
}

// A node with a forked branch writes no removals, because its ids name other events elsewhere.
void retries_remove_finished(struct retries *retries)
{
    struct hosting *hosting = retries->hosting;
    struct groups *groups = hosting->groups;
    retries->remove_at = instant_add(groups->service->now, duration_ms(HOST_RETRY_MS));
    if (!atomic_load(&groups->service->node->view.may_produce) || groups->branch.actor != 0) {
        return;
    }
    struct retry_removal *removal = calloc(1, sizeof *removal);
    if (!removal) {
        return;
    }
    if (encode_removal(retries, &removal->event)) {
        buffer_deinit(&removal->event);
        free(removal);
        return;
    }
    removal->hosting = hosting;
    retries->removal = removal;
    hosting->retry_removals_count++;
    hosting->in_flight++;
    service_append_events(groups->service, &removal->append, &removal->run,
                          buffer_bytes(&removal->event), 1, APPEND_OF_RETRY_REMOVAL);
}

bool retries_are_settled(const struct hosting *hosting)
{
    return !hosting->retries || !retries_have_finished(hosting->retries);
}

void retries_close(struct hosting *hosting)
{
    struct retries *retries = hosting->retries;
    if (!retries) {
        return;
    }
    if (retries_have_finished(retries)) {
        retries_remove_finished(retries);
    }
    hosting->retries = NULL;
    retries->is_dropped = true;
    if (!retries->is_reading) {
        retries_free(retries);
    }
}
