// All arrays get their final size first, so that the pointers between them stay valid.

#include "client-cli/produce/transaction_parts.h"

#include <assert.h>
#include <stdlib.h>

#include "client-cli/common/views.h"
#include "proto/model/removal/ttl.h"

static size_t begin_attributes(struct bytes *attributes)
{
    size_t count = 0;
    int err = attributes->length > 0 ? attributes_begin(attributes, &count) : 0;
    assert(err == 0);
    return count;
}

static int allocate(struct transaction_parts *parts, const struct transaction_json *transaction)
{
    size_t attributes_count = 0;
    size_t names_length = transaction->steps.length; // a step is longer than its name
    for (struct bytes rest = buffer_bytes(&transaction->events); rest.length > 0;) {
        struct event event;
        event_next_trusted(&rest, &event);
        attributes_count += begin_attributes(&event.attributes);
        names_length += event.name.length + 1;
    }
    parts->parts = calloc(transaction->parts_count, sizeof *parts->parts);
    parts->drafts = calloc(transaction->events_count + 1, sizeof *parts->drafts);
    parts->attributes = calloc(attributes_count + 1, sizeof *parts->attributes);
    if (!parts->parts || !parts->drafts || !parts->attributes) {
        return ERR_MEMORY;
    }
    return buffer_reserve(&parts->names, names_length);
}

static const char *keep_name(struct buffer *names, struct bytes name)
{
    assert(name.length > 0 && names->length + name.length < names->capacity);
    char *text = (char *)names->data + names->length;
    memcpy(text, name.data, name.length);
    text[name.length] = '\0';
    names->length += name.length + 1;
    return text;
}

// The parent and the time to live are attributes of an encoded event, but fields of a draft.
static void fill_attributes(struct weir_draft *draft, struct bytes encoded,
                            struct weir_attribute *room)
{
    draft->attributes = room;
    for (size_t left = begin_attributes(&encoded); left > 0; left--) {
        struct attribute attribute;
        int err = attributes_next(&encoded, &attribute);
        assert(err == 0);
        if (attribute_is_ttl(&attribute) && ttl_decode(&attribute) != 0) {
            draft->ttl_ms = ttl_decode(&attribute);
        } else if (!bytes_equal(attribute.key, bytes_of_text(ATTRIBUTE_PARENT))) {
            room[draft->attributes_count++] = attribute_to(&attribute);
        }
    }
}

static void fill_drafts(struct transaction_parts *parts, struct bytes events)
{
    struct weir_attribute *room = parts->attributes;
    for (struct weir_draft *draft = parts->drafts; events.length > 0; draft++) {
        struct event event;
        event_next_trusted(&events, &event);
        *draft = (struct weir_draft){
            .size = sizeof *draft,
            .name = keep_name(&parts->names, event.name),
            .data = bytes_to(event.data),
            .parent = id_to(event_parent(&event)),
        };
        fill_attributes(draft, event.attributes, room);
        room += draft->attributes_count;
    }
}

static struct weir_part part_of(const struct step *step, const struct weir_draft *drafts,
                                struct buffer *names)
{
    struct weir_part part = {.size = sizeof part};
    if (part_kind_is_trim(step->kind)) {
        part.kind = step->kind == PART_TRIM_KEEP ? WEIR_PART_TRIM_KEEP : WEIR_PART_TRIM_BEFORE;
        part.name = keep_name(names, step->name);
        part.number = step->number;
        return part;
    }
    if (step->kind == PART_CANCEL) {
        part.kind = WEIR_PART_CANCEL;
        part.name = keep_name(names, step->name);
        part.timer = id_to(part_timer_id(step));
        return part;
    }
    part.expect = (enum weir_expect)step->expect;
    if (step->kind == PART_TIMER) {
        part.due_ms = step->time_ms;
        part.delay_ms = step->number;
    } else {
        part.version = step->number;
    }
    if (step->kind == PART_CHECK) {
        part.kind = WEIR_PART_CHECK;
        part.name = keep_name(names, step->name);
    } else {
        part.kind = WEIR_PART_APPEND;
        part.drafts = drafts;
        part.drafts_count = step->count;
    }
    return part;
}

int transaction_parts_init(struct transaction_parts *parts,
                           const struct transaction_json *transaction)
{
    assert(transaction->parts_count > 0);
    int err = allocate(parts, transaction);
    if (err != 0) {
        return err;
    }
    fill_drafts(parts, buffer_bytes(&transaction->events));
    const struct weir_draft *drafts = parts->drafts;
    struct bytes steps = buffer_bytes(&transaction->steps);
    for (uint32_t i = 0; i < transaction->parts_count; i++) {
        struct step step;
        err = step_next(&steps, &step);
        assert(err == 0);
        parts->parts[i] = part_of(&step, drafts, &parts->names);
        drafts += parts->parts[i].drafts_count;
    }
    return 0;
}

void transaction_parts_deinit(struct transaction_parts *parts)
{
    free(parts->parts);
    free(parts->drafts);
    free(parts->attributes);
    buffer_deinit(&parts->names);
}
