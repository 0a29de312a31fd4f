// What was issued again of a strand before: by this node until it crashed, or by another one that
// held the same. Such an event has the old id in the attribute `was`, and the same name and data:
// in a strand that forked, two events have one id.
//
// A removal can take these copies, and a later attempt must not bring them back. So each piece is
// written together with a receipt: a system event that names the old chunks by hash.
//
// The same search notes MQTT's retained values. A topic keeps the value with the highest id, so an
// older value must not get a new one.

#include <stdlib.h>

#include "proto/base/hash.h"
#include "proto/model/events/chunk.h"
#include "proto/model/events/event.h"
#include "proto/model/events/namespace.h"
#include "proto/model/events/slice.h"
#include "proto/model/reading/filter.h"
#include "server/cluster/cluster_state.h"
#include "storage/mqtt_use.h"

enum { LOOKS_MAX = 3 };

#define RECEIPTS_NAMESPACE "/$weir/reissued"

enum { RECEIPT_VERSION = 1, RECEIPT_HEAD_BYTES = 3, RECEIPT_HASH_BYTES = 8 };

static uint64_t content_hash(const struct event *event)
{
    return hash64_keyed(event->name, hash64(event->data));
}

// Of that strand, above the counter; 0: the event has no such old id.
static uint64_t old_counter(const struct reissue *reissue, const struct event *event)
{
    struct bytes rest = event->attributes;
    struct attribute attribute;
    size_t left = 0;
    uint64_t counter = 0;
    int err = rest.length > 0 ? attributes_begin(&rest, &left) : 0;
    for (; err == 0 && left > 0; left--) {
        err = attributes_next(&rest, &attribute);
        if (err || !bytes_equal(attribute.key, bytes_of_text(ATTRIBUTE_WAS)) ||
            attribute.value.length != EVENT_ID_KEY_LENGTH) {
            continue;
        }
        struct event_id id = event_id_decode_key(attribute.value.data);
        counter = id.actor == reissue->actor && id.counter > reissue->above ? id.counter : counter;
    }
    return counter;
}

static struct retained_value retained_value_of(const struct event *event, struct event_id id)
{
    struct bytes rest = event->attributes;
    struct attribute attribute;
    size_t left = 0;
    int err = rest.length > 0 ? attributes_begin(&rest, &left) : 0;
    for (; err == 0 && left > 0 && attributes_next(&rest, &attribute) == 0; left--) {
        if (bytes_equal(attribute.key, bytes_of_text(ATTRIBUTE_WAS)) && !attribute.value_is_text &&
            attribute.value.length == EVENT_ID_KEY_LENGTH) {
            id = event_id_decode_key(attribute.value.data);
            break;
        }
    }
    return (struct retained_value){hash64(event->name), id};
}

static int remember_event(struct reissue *reissue, struct reissued_event event)
{
    if (reissue->before_count == reissue->before_capacity) {
        size_t capacity = reissue->before_capacity > 0 ? 2 * reissue->before_capacity : 64;
        struct reissued_event *before = realloc(reissue->before, capacity * sizeof *before);
        if (!before) {
            return ERR_MEMORY;
        }
        reissue->before = before;
        reissue->before_capacity = capacity;
    }
    reissue->before[reissue->before_count++] = event;
    return 0;
}

// The first read goes through the whole log, and devices may set retained values in all that time.
int reissued_before_prepare_read(struct reissue *reissue, struct service *service,
                                 struct event_id own_end)
{
    const struct filter_entry entries[] = {
        {.text = bytes_of_text("**")},
        {.text = bytes_of_text(RETAINED_PREFIX "**"), .dots = DOTS_MATCHED},
        {.text = bytes_of_text(RECEIPTS_NAMESPACE), .is_exact = true},
    };
    struct reason ignored;
    struct read *read = &reissue->read;
    struct version_vector seen = {0};
    if (reissue->looks_count > 0) {
        if (reissue->looks_count == LOOKS_MAX || !store_has_mqtt(service->node->store) ||
            version_vector_includes(&read->upper, store_port_vector(service->port))) {
            return REISSUED_BEFORE_DONE;
        }
        seen = read->upper;
        read->upper = (struct version_vector){0};
        read_deinit(read);
    }
    reissue->looks_count++;
    read_init(read, READ_CANONICAL);
    read->bytes_max = REISSUE_READ_BYTES;
    read->lower = seen;
    read->canonical.slices_only = true;
    read->canonical.skips_index = true;
    int err = filter_new(entries, sizeof entries / sizeof *entries, &read->filter, &ignored);
    if (err == 0 && (reissue->is_shared || store_has_mqtt(service->node->store))) {
        err = version_vector_copy(&read->upper, store_port_vector(service->port));
    }
    if (err == 0 && !reissue->is_shared) {
        err = version_vector_set(&read->upper, own_end.actor, own_end.counter);
    }
    return err;
}

static int remember_receipt(struct reissue *reissue, struct bytes data)
{
    if (data.length < RECEIPT_HEAD_BYTES || data.data[0] != RECEIPT_VERSION ||
        load_be16(data.data + 1) != reissue->actor) {
        return 0;
    }
    for (size_t at = RECEIPT_HEAD_BYTES; at + RECEIPT_HASH_BYTES <= data.length;
         at += RECEIPT_HASH_BYTES) {
        int err = remember_event(reissue, (struct reissued_event){0, load_be64(data.data + at)});
        if (err) {
            return err;
        }
    }
    return 0;
}

static int note_event(struct reissue *reissue, const struct event *event, struct event_id id,
                      uint16_t own_actor)
{
    if (namespace_is_retained(event->name)) {
        const struct retained_value value = retained_value_of(event, id);
        if (buffer_append(&reissue->retained, bytes_of(&value, sizeof value))) {
            return ERR_MEMORY;
        }
    }
    if (!reissue->is_shared && id.actor != own_actor) {
        return 0; // another node may have stored again the other branch, which has the same ids
    }
    uint64_t counter = old_counter(reissue, event);
    if (counter > 0) {
        return remember_event(reissue, (struct reissued_event){counter, content_hash(event)});
    }
    bool is_receipt = bytes_equal(event->name, bytes_of_text(RECEIPTS_NAMESPACE));
    return is_receipt ? remember_receipt(reissue, event->data) : 0;
}

int reissued_before_note(struct reissue *reissue, struct bytes slices, uint16_t own_actor)
{
    int err = 0;
    while (slices.length > 0 && err == 0) {
        struct slice slice;
        err = slice_next(&slices, &slice);
        for (uint16_t i = 0; err == 0 && i < slice.count; i++) {
            const struct event_id id = {.counter = slice.first + i, .actor = slice.actor};
            struct event event;
            err = event_next(&slice.events, &event);
            err = err ? err : note_event(reissue, &event, id, own_actor);
        }
    }
    return err;
}

static int compare_values(const void *a, const void *b)
{
    const struct retained_value *left = a;
    const struct retained_value *right = b;
    if (left->name_hash != right->name_hash) {
        return left->name_hash < right->name_hash ? -1 : 1;
    }
    return event_id_compare(left->id, right->id);
}

// For bsearch: any newer value of the same topic is a match.
static int compare_with_newer(const void *wanted, const void *held)
{
    const struct retained_value *left = wanted;
    const struct retained_value *right = held;
    if (left->name_hash != right->name_hash) {
        return compare_values(left, right);
    }
    return event_id_compare(left->id, right->id) >= 0;
}

bool reissued_before_has_newer(const struct reissue *reissue, struct event_id id,
                               const struct event *event)
{
    if (reissue->retained.length == 0 || !namespace_is_retained(event->name)) {
        return false;
    }
    const struct retained_value wanted = retained_value_of(event, id);
    return bsearch(&wanted, reissue->retained.data, reissue->retained.length / sizeof wanted,
                   sizeof wanted, compare_with_newer) != NULL;
}

static int compare_events(const void *a, const void *b)
{
    const struct reissued_event *left = a;
    const struct reissued_event *right = b;
    if (left->counter != right->counter) {
        return left->counter < right->counter ? -1 : 1;
    }
    return (left->hash > right->hash) - (left->hash < right->hash);
}

void reissued_before_sort(struct reissue *reissue)
{
    if (reissue->before_count > 0) {
        qsort(reissue->before, reissue->before_count, sizeof *reissue->before, compare_events);
    }
    if (reissue->retained.length > 0) {
        qsort(reissue->retained.data, reissue->retained.length / sizeof(struct retained_value),
              sizeof(struct retained_value), compare_values);
    }
}

static bool is_remembered(const struct reissue *reissue, struct reissued_event wanted)
{
    return reissue->before_count > 0 && bsearch(&wanted, reissue->before, reissue->before_count,
                                                sizeof *reissue->before, compare_events) != NULL;
}

bool reissued_before_has(const struct reissue *reissue, uint64_t counter, const struct event *event)
{
    return is_remembered(reissue, (struct reissued_event){counter, content_hash(event)});
}

bool reissued_before_has_chunk(const struct reissue *reissue, struct bytes chunk)
{
    struct hash128 hash = chunk_hash(chunk.data);
    return is_remembered(reissue, (struct reissued_event){0, load_be64(hash.bytes)});
}

int reissued_receipt_add(struct reissue *reissue, struct bytes chunk)
{
    uint8_t head[RECEIPT_HEAD_BYTES] = {RECEIPT_VERSION};
    store_be16(head + 1, reissue->actor);
    if (reissue->chunk_hashes.length == 0 &&
        buffer_append(&reissue->chunk_hashes, bytes_of(head, sizeof head))) {
        return ERR_MEMORY;
    }
    struct hash128 hash = chunk_hash(chunk.data);
    return buffer_append(&reissue->chunk_hashes, bytes_of(hash.bytes, RECEIPT_HASH_BYTES));
}

int reissued_receipt_finish(struct reissue *reissue)
{
    buffer_clear(&reissue->receipt);
    if (reissue->chunk_hashes.length == 0) {
        return 0;
    }
    return event_append_plain(&reissue->receipt, bytes_of_text(RECEIPTS_NAMESPACE),
                              buffer_bytes(&reissue->chunk_hashes));
}
