// Finds parked and retry copies whose original was erased. A copy names its original by the
// attributes `from` and `was`, and erasures have exact names. A step sorts the originals of its
// copies, so that it reads the removals of each name once. An original that is itself a parked copy
// was erased under the pattern of all parked events.

#include <stdlib.h>

#include "proto/model/events/slice.h"
#include "proto/model/subscriptions/parked_event.h"
#include "proto/model/subscriptions/subscription_event.h"
#include "storage/read/steps.h"
#include "storage/removal/gone_records.h"
#include "storage/store_state.h"

struct original {
    struct bytes name;
    struct event_id id;
    struct event_id copy;
    uint64_t parked_ms; // the timestamp of the copy, which stands in for that of the original
    bool is_erased;
};

// Originals with the same name, sorted by actor and counter.
struct namesakes {
    struct original *originals;
    size_t count;
};

// --- Collecting ----------------------------------------------------------------------------------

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

// A copy of a parked copy names that copy's original too. The copy between them may have been
// retried or discarded, and then nobody erases it.
static int add_originals(struct buffer *originals, struct bytes rest, struct original original)
{
    size_t left = 0;
    if (rest.length == 0 || attributes_begin(&rest, &left)) {
        return 0;
    }
    while (next_original(&rest, &left, &original)) {
        int err = buffer_append(originals, bytes_of(&original, sizeof original));
        if (err || !namespace_is_parked(original.name)) {
            return err;
        }
    }
    return 0;
}

static int add_slice(struct buffer *originals, struct slice slice)
{
    struct original original = {.copy = {.counter = slice.first, .actor = slice.actor},
                                .parked_ms = slice.timestamp_ms};
    int err = 0;
    for (; err == 0 && slice.events.length > 0; original.copy.counter++) {
        struct event copy;
        struct event wrapped;
        struct event_id id;
        event_next_trusted(&slice.events, &copy);
        err = add_originals(originals, copy.attributes, original);
        if (err == 0 && retry_copy_decode(&copy, &wrapped, &id) == 0 &&
            namespace_is_parked(wrapped.name)) {
            err = add_originals(originals, wrapped.attributes, original);
        }
    }
    return err;
}

// --- Checking ------------------------------------------------------------------------------------

static int compare_in_strands(struct event_id a, struct event_id b)
{
    return a.actor != b.actor ? a.actor - b.actor : event_id_compare(a, b);
}

static int compare_originals(const void *a, const void *b)
{
    const struct original *first = a;
    const struct original *second = b;
    int order = bytes_compare(first->name, second->name);
    return order != 0 ? order : compare_in_strands(first->id, second->id);
}

static int compare_copies(const void *a, const void *b)
{
    return event_id_compare(((const struct original *)a)->copy, ((const struct original *)b)->copy);
}

// Returns the index of the first original that is not before the id, or the count.
static size_t find_from(const struct namesakes *namesakes, struct event_id id)
{
    size_t low = 0;
    size_t high = namesakes->count;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (compare_in_strands(namesakes->originals[middle].id, id) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

static int check_removal(void *context, const struct pending_removal *found)
{
    const struct namesakes *namesakes = context;
    const struct removal *removal = &found->removal;
    if (!removal->is_erasure ||
        !removal_matches_name(removal, found->glob, namesakes->originals[0].name)) {
        return 0;
    }
    for (uint32_t i = 0; i < position_spans_count(&removal->position); i++) {
        const struct done_range span = position_span(&removal->position, i);
        const struct event_id first = {.counter = span.first, .actor = span.actor};
        for (size_t at = find_from(namesakes, first); at < namesakes->count; at++) {
            struct original *original = &namesakes->originals[at];
            if (original->id.actor != span.actor || original->id.counter > span.last) {
                break;
            }
            original->is_erased |= removal->due_ms == 0 || original->parked_ms < removal->due_ms;
        }
    }
    return 0;
}

// The pending removals come first, so that none is missed while the sweep settles it.
static int check_names(struct store *store, struct filter_entry names, struct namesakes *namesakes)
{
    struct bytes chain = names.is_exact ? names.text : bytes_of_text("");
    int err = gone_each_pending(store->gone, chain, check_removal, namesakes);
    return err ? err : gone_each_settled(store->log, &names, true, check_removal, namesakes);
}

static int check_namesakes(struct store *store, struct read *read, struct namesakes *namesakes)
{
    const struct filter_entry exact = {.text = namesakes->originals[0].name, .is_exact = true};
    const struct filter_entry pattern = {.text = bytes_of_text(PARKED_NAMESPACE "*")};
    original_names_add(read->erased_copies.originals, gone_hash_name(store->gone, exact.text));
    int err = check_names(store, exact, namesakes);
    if (err || !namespace_is_parked(exact.text)) {
        return err;
    }
    original_names_add(read->erased_copies.originals, 0); // the hash of every pattern
    return check_names(store, pattern, namesakes);
}

static int check_originals(struct store *store, struct read *read, struct original *originals,
                           size_t count)
{
    int err = 0;
    qsort(originals, count, sizeof *originals, compare_originals);
    for (size_t at = 0, end = 0; err == 0 && at < count; at = end) {
        while (end < count && bytes_equal(originals[end].name, originals[at].name)) {
            end++;
        }
        err = check_namesakes(store, read, &(struct namesakes){originals + at, end - at});
    }
    qsort(originals, count, sizeof *originals, compare_copies);
    struct event_id last = {0};
    for (size_t at = 0; err == 0 && at < count; at++) {
        if (originals[at].is_erased && event_id_compare(originals[at].copy, last) != 0) {
            last = originals[at].copy;
            err = done_range_append(&read->erased_copies.ids,
                                    &(struct done_range){last.actor, last.counter, last.counter});
        }
    }
    return err;
}

int read_step_erased_copies(struct store *store, struct read *read)
{
    assert(read->kind == READ_ERASED_COPIES);
    assert(read->erased_copies.originals);
    struct buffer originals = {0};
    buffer_clear(&read->erased_copies.ids);
    int err = read_step_canonical(store, read, &(struct read_canonical){.slices_only = true});
    struct bytes rest = err == 0 && read->block ? block_bytes(read->block) : bytes_of(NULL, 0);
    while (err == 0 && rest.length > 0) {
        struct slice slice;
        err = slice_next(&rest, &slice);
        if (err == 0) {
            err = add_slice(&originals, slice);
        }
    }
    if (err == 0 && originals.length > 0) {
        err = check_originals(store, read, (struct original *)(void *)originals.data,
                              originals.length / sizeof(struct original));
    }
    buffer_deinit(&originals);
    return err;
}
