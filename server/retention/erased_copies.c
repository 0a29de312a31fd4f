// A removal has one pattern, so parked copies and retry copies each need their own.

#include "server/retention/erased_copies.h"

#include "proto/model/events/slice.h"
#include "proto/model/subscriptions/subscription_event.h"

// `ranges` names single events of the block, in its order. Sorts them by their kind of copy.
static int sort_copies(struct bytes slices, struct bytes ranges, struct removal *parked,
                       struct removal *retried)
{
    struct done_range copy = {0};
    struct slice slice = {0};
    while (done_range_next(&ranges, &copy) == 0) {
        struct event event;
        do {
            if (slice.events.length == 0 && slice_next(&slices, &slice)) {
                return ERR_INVALID;
            }
            event_next_trusted(&slice.events, &event);
        } while (slice.first++ != copy.first || slice.actor != copy.actor);
        struct removal *removal = namespace_is_retry(event.name) ? retried : parked;
        if (position_add(&removal->position, copy.actor, copy.first, copy.last)) {
            return ERR_MEMORY;
        }
    }
    return 0;
}

int erased_copies_add_removals(struct event_writer *writer, const struct read *read)
{
    assert(read->kind == READ_ERASED_COPIES);
    struct removal parked = {.names.text = bytes_of_text(PARKED_NAMESPACE "*"), .is_erasure = true};
    struct removal retried = {.names.text = bytes_of_text(RETRY_NAMESPACE "*"), .is_erasure = true};
    int err = sort_copies(block_bytes(read->block), buffer_bytes(&read->erased_copies.ids), &parked,
                          &retried);
    if (err == 0 && position_spans_count(&parked.position) > 0) {
        err = event_writer_add_removal(writer, &parked);
    }
    if (err == 0 && position_spans_count(&retried.position) > 0) {
        event_writer_end_chunk(writer);
        err = event_writer_add_removal(writer, &retried);
    }
    if (err) {
        event_writer_clear(writer);
    }
    removal_deinit(&parked);
    removal_deinit(&retried);
    return err;
}
