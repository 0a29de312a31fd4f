#include "server/frontend/resp/entry.h"

#include "server/frontend/resp/entry_id.h"
#include "server/frontend/resp/fields.h"
#include "server/frontend/resp/large_entries.h"

struct entry_walk entry_walk_of(const struct session_item *item)
{
    if (!item->block) {
        return (struct entry_walk){0};
    }
    assert(item->block->kind == BLOCK_SLICES);
    return (struct entry_walk){.rest = bytes_of(item->block->data + item->offset, item->length)};
}

bool entry_next(struct entry_walk *walk, struct entry *entry_out)
{
    struct slice *slice = &walk->slice;
    while (slice->events.length > 0 || walk->rest.length > 0) {
        if (slice->events.length == 0) {
            int err = slice_next(&walk->rest, slice);
            assert(err == 0);
        }
        event_next_trusted(&slice->events, &entry_out->event);
        entry_out->event_id = (struct event_id){.counter = slice->first++, .actor = slice->actor};
        if (slice->actor >= SERIES_ACTOR_MIN &&
            event_number_of(&entry_out->event, &entry_out->id)) {
            return true;
        }
    }
    return false;
}

// The parent is stored in binary form, so it is shown as the command line shows it.
static void write_attribute(struct resp_reply *reply, const struct attribute *attribute)
{
    if (!bytes_equal(attribute->key, bytes_of_text(ATTRIBUTE_PARENT))) {
        resp_write_bulk(reply, attribute->key);
        resp_write_bulk(reply, attribute->value);
        return;
    }
    char text[EVENT_ID_SHORT_LENGTH_MAX + 1];
    assert(attribute->value.length == EVENT_ID_KEY_LENGTH);
    event_id_format_short(event_id_decode_key(attribute->value.data), text);
    resp_write_text(reply, "parent");
    resp_write_text(reply, text);
}

static void write_data_and_attributes(struct resp_reply *reply, const struct event *event)
{
    struct attribute shown[ATTRIBUTES_MAX];
    size_t shown_count = 0;
    struct bytes rest = event->attributes;
    size_t count;
    int err = attributes_begin(&rest, &count);
    assert(err == 0 && count <= ATTRIBUTES_MAX);
    for (size_t i = 0; i < count; i++) {
        err = attributes_next(&rest, &shown[shown_count]);
        assert(err == 0);
        shown_count += !attribute_key_is_system(shown[shown_count].key);
    }
    resp_write_array(reply, 2 + 2 * shown_count);
    resp_write_raw(reply, bytes_of_text("$4\r\ndata\r\n"));
    resp_write_bulk(reply, event->data);
    for (size_t i = 0; i < shown_count; i++) {
        write_attribute(reply, &shown[i]);
    }
}

static void write_fields(struct resp_reply *reply, const struct event *event)
{
    if (!fields_are_in(event) || !fields_write(reply, event->data)) {
        write_data_and_attributes(reply, event);
    }
}

static void write_shared_fields(struct resp_reply *reply, const struct entry *entry)
{
    struct large_entry *shared = large_entries_find(reply->large_entries, entry->event_id);
    if (shared == NULL) {
        struct resp_reply fields = {.protocol = reply->protocol}; // both encode them alike
        write_fields(&fields, &entry->event);
        if (fields.failure != 0) {
            reply->failure = fields.failure;
            resp_reply_deinit(&fields);
            return;
        }
        shared = large_entries_add(reply->large_entries, entry->event_id, fields.buffer);
    }
    if (shared == NULL) {
        reply->failure = ERR_MEMORY;
        return;
    }
    resp_write_large_entry(reply, shared);
}

void entry_write(struct resp_reply *reply, const struct entry *entry)
{
    resp_write_array(reply, 2);
    entry_id_write(reply, entry->id);
    if (entry->event.data.length >= LARGE_ENTRY_BYTES_MIN && reply->large_entries != NULL &&
        reply->failure == 0) {
        write_shared_fields(reply, entry);
    } else {
        write_fields(reply, &entry->event);
    }
}

void entry_finish_keys(struct resp_reply *reply, uint64_t keys_count)
{
    if (keys_count == 0) {
        resp_write_null_array(reply);
        return;
    }
    resp_insert_array(reply, 0, keys_count);
    if (reply->protocol == 3 && reply->failure == 0) {
        reply->buffer.data[0] = '%'; // a map with that many pairs
    }
}
