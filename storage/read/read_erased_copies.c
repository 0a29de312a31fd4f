// Finds parked events whose original was erased. A parked event names its original by the
// attributes `from` and `was`, and erasures have exact names, so each costs one look-up by name.
// An original that is itself a parked copy was erased under the pattern of all parked events.

#include "proto/model/slice.h"
#include "proto/model/subscription_event.h"
#include "storage/read/steps.h"
#include "storage/removal/gone_records.h"
#include "storage/store_state.h"

enum { IS_ERASED = 1 };

struct original {
    struct bytes name;
    struct event_id id;
    uint64_t parked_ms; // the timestamp of the copy, which stands in for that of the original
};

// The node writes these two attributes in front of those that the event had.
static bool find_original(const struct event *event, uint64_t timestamp_ms,
                          struct original *original_out)
{
    struct original original = {.parked_ms = timestamp_ms};
    struct bytes rest = event->attributes;
    struct attribute attribute;
    size_t left = 0;
    if (rest.length == 0 || attributes_begin(&rest, &left)) {
        return false;
    }
    for (; left > 0 && attributes_next(&rest, &attribute) == 0; left--) {
        if (bytes_equal(attribute.key, bytes_of_text(PARKED_FROM))) {
            original.name = attribute.value;
        } else if (bytes_equal(attribute.key, bytes_of_text(PARKED_WAS)) &&
                   attribute.value.length == EVENT_ID_KEY_LENGTH) {
            original.id = event_id_decode_key(attribute.value.data);
        }
        if (original.name.length > 0 && !event_id_is_none(original.id)) {
            *original_out = original;
            return original.name.length <= NAMESPACE_BYTES_MAX;
        }
    }
    return false;
}

static int check_removal(void *context, const struct pending_removal *removal)
{
    const struct original *original = context;
    uint64_t before_ms = removal->removal.due_ms;
    bool erases = removal->removal.is_erasure &&
                  (before_ms == 0 || original->parked_ms < before_ms) &&
                  position_is_done(&removal->removal.position, original->id) &&
                  removal_matches_name(&removal->removal, removal->glob, original->name);
    return erases ? IS_ERASED : 0;
}

// Returns IS_ERASED, 0 or an error.
static int check_original(struct store *store, struct original *original)
{
    const struct filter_entry names = {.text = original->name, .is_exact = true};
    const struct filter_entry copies = {.text = bytes_of_text(PARKED_NAMESPACE "*")};
    int result = gone_each_pending(store->gone, original->name, check_removal, original);
    if (result == 0) {
        result = gone_each_settled(store->log, &names, true, check_removal, original);
    }
    if (result != 0 || !namespace_is_parked(original->name)) {
        return result;
    }
    result = gone_each_pending(store->gone, bytes_of_text(""), check_removal, original);
    return result != 0 ? result
                       : gone_each_settled(store->log, &copies, true, check_removal, original);
}

static int check_slice(struct store *store, struct slice slice, struct buffer *ranges)
{
    int result = 0;
    for (uint64_t counter = slice.first; result == 0 && slice.events.length > 0; counter++) {
        struct event event;
        struct original original;
        event_next_trusted(&slice.events, &event);
        result = find_original(&event, slice.timestamp_ms, &original)
                     ? check_original(store, &original)
                     : 0;
        if (result == IS_ERASED) {
            const struct done_range copy = {
                .actor = slice.actor, .first = counter, .last = counter};
            result = done_range_append(ranges, &copy);
        }
    }
    return result;
}

int read_step_erased_copies(struct store *store, struct read *read)
{
    assert(read->slices_only);
    buffer_clear(&read->names);
    int err = read_step_canonical(store, read);
    struct bytes rest = err == 0 && read->block ? block_bytes(read->block) : bytes_of(NULL, 0);
    while (err == 0 && rest.length > 0) {
        struct slice slice;
        err = slice_next(&rest, &slice);
        if (err == 0) {
            err = check_slice(store, slice, &read->names);
        }
    }
    return err;
}
