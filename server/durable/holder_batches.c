// A collector keeps copies of its events until its TAKE is answered. A removal ends their leases,
// but leaves these copies.

#include "proto/model/events/event.h"
#include "proto/model/events/slice.h"
#include "server/durable/holders.h"

uint64_t holder_count_deliveries(struct holder *holder)
{
    uint64_t count = 0;
    LIST_FOR_EACH(&holder->deliveries, link)
    {
        count += container_of(link, struct letter, link)->count;
    }
    return count;
}

static bool is_leased(const struct holder *holder, uint16_t actor, uint64_t counter)
{
    struct group_action found;
    const struct done_range range = {actor, counter, counter};
    return group_find_open(holder->hosting->group, range, &found) &&
           found.consumer == holder->recipient.id;
}

// Appends the parts of the slice that the holder has in flight, and counts their events.
static int append_leased(const struct holder *holder, struct slice slice, struct buffer *out,
                         uint32_t *count_io)
{
    struct slice part = slice;
    part.count = 0;
    for (uint16_t i = 0; i < slice.count; i++) {
        struct event event;
        if (part.count == 0) {
            part.first = slice.first + i;
            part.events = bytes_of(slice.events.data, 0);
        }
        event_next_trusted(&slice.events, &event);
        bool is_kept = is_leased(holder, slice.actor, slice.first + i);
        if (is_kept) {
            part.count++;
            part.events.length += event.encoded.length;
        }
        if (part.count > 0 && (!is_kept || i + 1 == slice.count)) {
            if (slice_append(out, &part)) {
                return ERR_MEMORY;
            }
            *count_io += part.count;
            part.count = 0;
        }
    }
    return 0;
}

static void keep_leased(const struct holder *holder, struct letter *delivery)
{
    struct bytes rest = bytes_of(delivery->block->data + delivery->offset, delivery->length);
    struct buffer kept = {0};
    uint32_t count = 0;
    int err = 0;
    while (err == 0 && rest.length > 0) {
        struct slice slice;
        err = slice_next(&rest, &slice);
        err = err ? err : append_leased(holder, slice, &kept, &count);
    }
    bool is_changed = err == 0 && count < delivery->count;
    struct block *block = is_changed && count > 0 ? block_new(BLOCK_SLICES, kept.length) : NULL;
    if (block) {
        memcpy(block->data, kept.data, kept.length);
        block->length = kept.length;
        block->events = count;
        block_unref(delivery->block);
        delivery->block = block;
        delivery->offset = 0;
        delivery->length = kept.length;
        delivery->count = count;
    } else if (is_changed && count == 0) {
        list_remove(&delivery->link);
        letter_free(delivery);
    }
    buffer_deinit(&kept);
}

void holder_drop_finished(struct holder *holder)
{
    if (holder_count_deliveries(holder) <=
        group_in_flight(holder->hosting->group, holder->recipient.id)) {
        return;
    }
    LIST_FOR_EACH(&holder->deliveries, link)
    {
        keep_leased(holder, container_of(link, struct letter, link));
    }
}
