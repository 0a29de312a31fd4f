// Finds parked and retry copies whose original was erased. A copy names its original by the
// attributes `from` and `was`, and erasures have exact names, so each costs one look-up by name.
// An original that is itself a parked copy was erased under the pattern of all parked events.

#include "proto/model/parked_event.h"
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

// The node writes these two attributes in front of those that the event had. Takes them, and all
// before them, off the `left` attributes in `rest`.
static bool next_original(struct bytes *rest, size_t *left, struct original *original)
{
    struct attribute attribute;
    original->name = bytes_of(NULL, 0);
    original->id = (struct event_id){0};
    while (*left > 0 && attributes_next(rest, &attribute) == 0) {
        --*left;
        if (bytes_equal(attribute.key, bytes_of_text(PARKED_FROM))) {
            original->name = attribute.value;
        } else if (bytes_equal(attribute.key, bytes_of_text(PARKED_WAS)) &&
                   attribute.value.length == EVENT_ID_KEY_LENGTH) {
            original->id = event_id_decode_key(attribute.value.data);
        }
        if (original->name.length > 0 && !event_id_is_none(original->id)) {
            return original->name.length <= NAMESPACE_BYTES_MAX;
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

// A copy of a parked copy names that copy's original too. The copy between them may have been
// retried or discarded, and then nobody erases it.
static int check_attributes(struct store *store, struct bytes rest, uint64_t timestamp_ms)
{
    struct original original = {.parked_ms = timestamp_ms};
    size_t left = 0;
    if (rest.length == 0 || attributes_begin(&rest, &left)) {
        return 0;
    }
    while (next_original(&rest, &left, &original)) {
        int result = check_original(store, &original);
        if (result != 0 || !namespace_is_parked(original.name)) {
            return result;
        }
    }
    return 0;
}

static int check_copy(struct store *store, const struct event *copy, uint64_t timestamp_ms)
{
    struct event wrapped;
    struct event_id id;
    int result = check_attributes(store, copy->attributes, timestamp_ms);
    if (result == 0 && retry_copy_decode(copy, &wrapped, &id) == 0 &&
        namespace_is_parked(wrapped.name)) {
        result = check_attributes(store, wrapped.attributes, timestamp_ms);
    }
    return result;
}

static int check_slice(struct store *store, struct slice slice, struct buffer *ranges)
{
    int result = 0;
    for (uint64_t counter = slice.first; result == 0 && slice.events.length > 0; counter++) {
        struct event event;
        event_next_trusted(&slice.events, &event);
        result = check_copy(store, &event, slice.timestamp_ms);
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
