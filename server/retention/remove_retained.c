// A copy has the counter after that of its original, so its position is the original's, moved by
// one. It ends at the events that are held, because a removal stays pending until its counters
// come.

#include "server/retention/remove_retained.h"

#include <sys/param.h>

#include "proto/model/cluster/format.h"
#include "server/retention/mqtt_folders.h"
#include "server/retention/retention_state.h"
#include "storage/mqtt_use.h"

// `held` may be NULL.
static int add_next_counters(struct position *copies, const struct position *originals,
                             const struct version_vector *held)
{
    int err = 0;
    for (uint32_t i = 0; err == 0 && i < position_spans_count(originals); i++) {
        const struct done_range span = position_span(originals, i);
        uint64_t first = span.first == 1 ? 1 : span.first + 1;
        uint64_t last =
            MIN(span.last + 1, held ? version_vector_get(held, span.actor) : COUNTER_MAX);
        if (span.actor < SERIES_ACTOR_MIN && first <= last) {
            err = position_add(copies, span.actor, first, last);
        }
    }
    return err;
}

int retained_removal_of_position(struct position *copies, const struct retention *retention,
                                 const struct position *originals)
{
    struct version_vector held = {0};
    int err = retention_find_held(retention, &held);
    if (err == 0) {
        err = add_next_counters(copies, originals, &held);
    }
    version_vector_deinit(&held);
    return err;
}

static bool is_retained(const struct event *event)
{
    struct bytes rest = event->attributes;
    struct attribute attribute;
    size_t left = 0;
    bool is_sound = rest.length > 0 && attributes_begin(&rest, &left) == 0;
    for (; is_sound && left > 0 && attributes_next(&rest, &attribute) == 0; left--) {
        if (bytes_equal(attribute.key, bytes_of_text("mqtt-retain"))) {
            return true;
        }
    }
    return false;
}

bool retained_removal_seeks_copy(const struct event *event, struct read *read)
{
    if (read->event.id.actor >= SERIES_ACTOR_MIN || !is_retained(event)) {
        return false;
    }
    read->event.id.counter++;
    return true;
}

static bool has_found_copy(const struct read *read, struct bytes original_name)
{
    if (read->result != 0) {
        return false;
    }
    const struct bytes name = retention_found_event(read).name;
    return namespace_is_retained(name) &&
           bytes_equal(namespace_without_retained(name), original_name);
}

// Any producer can set the attribute, so only the copy proves that the event was the topic's value.
// A copy that was trimmed took the older values along, but its bytes must still be erased.
int retained_removal_of_event(struct position *copies, const struct retention *retention,
                              const struct removal *original, const struct read *read)
{
    if (!has_found_copy(read, original->names.text)) {
        return retained_removal_of_position(copies, retention, &original->position);
    }
    struct version_vector held = {0};
    int err = retention_find_held(retention, &held);
    if (err == 0) {
        err = mqtt_folders_add_older(&copies->vector, &held, read->event.id);
    }
    version_vector_deinit(&held);
    return err;
}

// A node that lags behind a member cannot know that there are no copies.
static bool may_have_copies(const struct position *copies, const struct retention *retention,
                            struct bytes name)
{
    const struct service *service = retention->service;
    return position_spans_count(copies) > 0 && name.data[0] == '/' && !namespace_is_system(name) &&
           name.length + strlen(RETAINED_PREFIX) - 1 <= NAMESPACE_BYTES_MAX &&
           identity_format(node_identity(service->node)) >= FORMAT_MQTT &&
           (store_has_mqtt(service->node->store) ||
            !version_vector_includes(store_port_vector(service->port), &copies->vector));
}

int retained_removal_write(const struct position *copies, const struct retention *retention,
                           const struct removal *behind_seals, struct event_writer *writer)
{
    const struct bytes name = behind_seals->names.text;
    if (!may_have_copies(copies, retention, name)) {
        return 0;
    }
    uint8_t text[NAMESPACE_BYTES_MAX] = RETAINED_PREFIX;
    const size_t at = strlen(RETAINED_PREFIX) - 1;
    memcpy(text + at, name.data, name.length);
    const struct removal removal = {.names = {bytes_of(text, at + name.length), .is_exact = true},
                                    .position = *copies,
                                    .is_erasure = true,
                                    .details = details_incomplete()};
    struct removal sealed = {.names = removal.names,
                             .due_ms = behind_seals->due_ms,
                             .is_behind_seals = true,
                             .is_erasure = true};
    int err = add_next_counters(&sealed.position, &behind_seals->position, NULL);
    if (err == 0) {
        err = event_writer_add_removal(writer, &removal);
    }
    if (err == 0 && position_spans_count(&sealed.position) > 0) {
        err = event_writer_add_removal(writer, &sealed);
    }
    removal_deinit(&sealed);
    return err;
}
