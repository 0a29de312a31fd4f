// Drafts are checked as they are encoded. The usual draft, without attributes, takes a short path.

#include "client/drafts.h"

#include "client/size.h"
#include "proto/base/limits.h"
#include "proto/base/utf8.h"
#include "proto/model/events/namespace.h"
#include "proto/model/removal/ttl.h"

static struct bytes bytes_from(struct weir_bytes bytes)
{
    return bytes_of(bytes.data, bytes.length);
}

static int append_attributes(const struct weir_draft *draft, struct weir_id parent,
                             struct buffer *out, struct reason *reason)
{
    struct attribute attributes[ATTRIBUTES_MAX];
    if (draft->attributes_count > ATTRIBUTES_MAX) {
        return reason_set(reason, ERR_LIMIT, "%zu attributes, at most %d", draft->attributes_count,
                          ATTRIBUTES_MAX);
    }
    bool has_parent = parent.counter != 0 || parent.actor != 0;
    if (has_parent && (parent.counter == 0 || parent.actor == 0 || parent.counter > COUNTER_MAX)) {
        return reason_set(reason, ERR_INVALID, "the parent is not a valid id");
    }
    if (draft->ttl_ms > TTL_MS_MAX) {
        return reason_set(reason, ERR_INVALID, "the time to live is not " TTL_RANGE_TEXT);
    }
    for (size_t i = 0; i < draft->attributes_count; i++) {
        const struct weir_attribute *from = &draft->attributes[i];
        if (from->value.length > ATTRIBUTES_BYTES_MAX || from->key.length > ATTRIBUTES_BYTES_MAX) {
            return reason_set(reason, ERR_LIMIT, "attribute %zu is longer than %d bytes", i,
                              (int)ATTRIBUTES_BYTES_MAX);
        }
        attributes[i] = (struct attribute){
            .key = bytes_from(from->key),
            .value = bytes_from(from->value),
            .value_is_text = from->is_text,
        };
    }
    return attributes_append_ttl(
        out, attributes, draft->attributes_count,
        (struct event_id){.counter = parent.counter, .actor = parent.actor}, draft->ttl_ms);
}

static bool is_plain(const struct produces_call *call, const struct weir_draft *draft)
{
    return draft->attributes_count == 0 && draft->name && !call->parent &&
           (draft->parent.counter | draft->parent.actor | draft->ttl_ms) == 0;
}

// Adds a draft without attributes. A usual name needs only a quick check.
static int add_plain(struct batch *batch, const struct weir_draft *draft, uint64_t data_bytes_max,
                     struct reason *reason)
{
    struct bytes name = bytes_of_text(draft->name);
    struct bytes data = bytes_from(draft->data);
    bool is_usual = name.length >= 1 && name.length <= NAMESPACE_BYTES_MAX &&
                    ascii_is_printable(name.data, name.length) && !namespace_is_system(name) &&
                    data.length <= data_bytes_max;
    return is_usual ? batch_add_plain(batch, name, data)
                    : batch_add(batch, name, data, (struct bytes){0}, data_bytes_max, reason);
}

static int add_draft(struct batch *batch, const struct produces_call *call,
                     const struct weir_draft *draft, struct reason *reason)
{
    if (!draft->name) {
        return reason_set(reason, ERR_INVALID, "an event has no namespace");
    }
    struct weir_id parent = call->parent ? *call->parent : draft->parent;
    struct buffer attributes = {0};
    int err = append_attributes(draft, parent, &attributes, reason);
    if (err == 0) {
        err = batch_add(batch, bytes_of_text(draft->name), bytes_from(draft->data),
                        buffer_bytes(&attributes), call->data_bytes_max, reason);
    }
    buffer_deinit(&attributes);
    return err;
}

int drafts_add(struct batch *batch, const struct produces_call *call, struct reason *reason)
{
    size_t length = batch->events.length;
    uint32_t count = batch->count;
    size_t stride = call->drafts->size;
    int err = 0;
    for (size_t i = 0; i < call->count && err == 0; i++) {
        const void *at = (const char *)call->drafts + i * stride;
        const struct weir_draft *draft = at;
        struct weir_draft other; // a copy, if the program was built with an older or newer header
        if (draft->size != stride) {
            err = reason_set(reason, ERR_INVALID, "drafts of different sizes");
        } else if (stride != sizeof other) {
            err = size_read(at, &other, sizeof other, reason);
            draft = &other;
        }
        if (err == 0) {
            err = is_plain(call, draft) ? add_plain(batch, draft, call->data_bytes_max, reason)
                                        : add_draft(batch, call, draft, reason);
        }
    }
    if (err != 0) {
        batch->events.length = length;
        batch->count = count;
    }
    return err;
}
