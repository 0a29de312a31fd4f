// A copy has the counter after that of its original, so its position is the original's, moved by
// one. It ends at the events that are held, because a removal stays pending until its counters
// come.
//
// A member that lacks the removed message may have older values of which this node knows nothing.
// A further removal names all counters of that member below the message. It is not an erasure, so
// that nobody waits for it.

#include "server/retention/remove_retained.h"

#include <sys/param.h>

#include "proto/model/cluster/format.h"
#include "server/retention/behind_seals.h"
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

int retained_removal_of_position(struct retained_removal *retained,
                                 const struct retention *retention,
                                 const struct position *originals)
{
    struct version_vector held = {0};
    int err = retention_find_held(retention, &held);
    if (err == 0) {
        err = add_next_counters(&retained->copies, originals, &held);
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
int retained_removal_of_event(struct retained_removal *retained, const struct retention *retention,
                              const struct removal *original, const struct read *read)
{
    if (!has_found_copy(read, original->names.text)) {
        return retained_removal_of_position(retained, retention, &original->position);
    }
    struct version_vector held = {0};
    int err = retention_find_held(retention, &held);
    retained->value = read->event.id;
    if (err == 0) {
        err = mqtt_folders_add_older(&retained->copies.vector, &held, retained->value);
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

// A member that holds the message writes only higher ids, and has told of its lower ones.
static int write_untold(const struct retained_removal *retained, const struct retention *retention,
                        struct filter_entry names, struct event_writer *writer)
{
    __attribute__((cleanup(removal_deinit))) struct removal untold = {
        .names = names, .details = details_incomplete()};
    const struct event_id value = retained->value;
    const struct event_id message = {value.counter - 1, value.actor};
    for (uint32_t i = 0; i < replica_members_count(retention->replica); i++) {
        struct replica_member member;
        replica_member_at(retention->replica, i, &member);
        uint64_t first = version_vector_get(&retained->copies.vector, member.actor) + 1;
        uint64_t last = value.counter - (member.actor > value.actor);
        if (mqtt_folders_is_other_node(&member) && first <= last &&
            !(member.holds && version_vector_covers(member.holds, message)) &&
            position_add(&untold.position, member.actor, first, last)) {
            return ERR_MEMORY;
        }
    }
    return position_spans_count(&untold.position) > 0 ? event_writer_add_removal(writer, &untold)
                                                      : 0;
}

int retained_removal_write(const struct retained_removal *retained,
                           const struct retention *retention, const struct removal *behind_seals,
                           struct event_writer *writer)
{
    const struct bytes name = behind_seals->names.text;
    if (!may_have_copies(&retained->copies, retention, name)) {
        return 0;
    }
    uint8_t text[NAMESPACE_BYTES_MAX] = RETAINED_PREFIX;
    const size_t at = strlen(RETAINED_PREFIX) - 1;
    memcpy(text + at, name.data, name.length);
    const struct removal removal = {.names = {bytes_of(text, at + name.length), .is_exact = true},
                                    .position = retained->copies,
                                    .is_erasure = true,
                                    .details = details_incomplete()};
    struct removal sealed = {.names = removal.names,
                             .due_ms = behind_seals->due_ms,
                             .is_behind_seals = true,
                             .is_erasure = true};
    int err = add_next_counters(&sealed.position, &behind_seals->position, NULL);
    bool has_value = !event_id_is_none(retained->value);
    if (err == 0 && has_value) {
        err = behind_seals_add(&sealed, retention, 0, 1, retained->value.counter);
    }
    if (err == 0) {
        err = event_writer_add_removal(writer, &removal);
    }
    if (err == 0 && position_spans_count(&sealed.position) > 0) {
        err = event_writer_add_removal(writer, &sealed);
    }
    removal_deinit(&sealed);
    return err || !has_value ? err : write_untold(retained, retention, removal.names, writer);
}
