// What a group writes to the log: checkpoints, and events that were given up.

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#include "proto/base/planted.h"
#include "proto/model/events/event.h"
#include "proto/model/events/slice.h"
#include "proto/model/removal/ttl.h"
#include "proto/model/subscriptions/parked_event.h"
#include "server/durable/groups_state.h"

#define ATTRIBUTE_WAS "was"
#define ATTRIBUTE_ATTEMPTS "attempts"
#define ATTRIBUTE_REASON "reason"
#define ATTRIBUTE_LEFT_OUT "left_out"

enum {
    DECIMAL_DIGITS_MAX = 10,
    ATTRIBUTE_HEAD_BYTES_MAX = 5, // of a key or value, encoded
    PARKED_REST_BYTES = 64,       // the array's head, the parent, how many were left out
};

bool writer_may_write(const struct groups *groups)
{
    return atomic_load_explicit(&groups->service->node->view.may_produce, memory_order_relaxed);
}

int writer_event(struct buffer *out, const char *prefix, struct bytes name, struct bytes data,
                 struct bytes attributes)
{
    uint8_t space[NAMESPACE_BYTES_MAX];
    size_t length = strlen(prefix);
    memcpy(space, prefix, length);
    memcpy(space + length, name.data, name.length);
    buffer_clear(out);
    return event_append(out, bytes_of(space, length + name.length), data, attributes);
}

// --- Checkpoints -------------------------------------------------------------------------------

struct checkpoint {
    struct hosting *hosting;
    bool is_dropped; // its group is gone
    bool is_active;  // the mark in its tail
    struct append append;
    struct append_run run;
    struct buffer event;
};

static void checkpoint_free(struct checkpoint *checkpoint)
{
    buffer_deinit(&checkpoint->event);
    free(checkpoint);
}

void groups_checkpoint_appended(struct append *append)
{
    struct checkpoint *checkpoint = container_of(append, struct checkpoint, append);
    struct hosting *hosting = checkpoint->hosting;
    if (!checkpoint->is_dropped) {
        hosting->checkpoint = NULL;
        if (append->result == 0) {
            hosting->handover.is_announced = checkpoint->is_active;
            hosting->handover.has_asked = false;
            hosting->last_checkpoint =
                (struct event_id){.counter = append->first, .actor = append->actor};
        }
        group_checkpointed(hosting->group, append->result == 0, hosting->groups->service->now);
        host_mark(hosting);
    }
    checkpoint_free(checkpoint);
    host_landed(hosting);
}

static int encode_checkpoint(struct hosting *hosting, struct buffer *out)
{
    struct position position = {0};
    struct buffer encoded = {0};
    struct buffer data = {0};
    int err = group_position(hosting->group, &position);
    // On the other nodes, the ids of this node's branch name other events.
    (void)position_cut(&position, hosting->groups->branch);
    err = err ? err : position_encode(&position, &encoded);
    struct subscription_event event = {
        .kind = SUBSCRIPTION_CHECKPOINT,
        .generation = hosting->generation,
        .position = buffer_bytes(&encoded),
    };
    err = err ? err : subscription_event_encode(&event, &data);
    err = err ? err : host_append_tail(hosting, &data);
    err = err ? err
              : writer_event(out, SUBSCRIPTIONS_NAMESPACE, durable_name(hosting->durable),
                             buffer_bytes(&data), bytes_of(NULL, 0));
    buffer_deinit(&data);
    buffer_deinit(&encoded);
    position_deinit(&position);
    return err;
}

// On its way to the log; NULL: it cannot be written now.
static struct checkpoint *checkpoint_write(struct hosting *hosting)
{
    struct checkpoint *checkpoint =
        writer_may_write(hosting->groups) ? calloc(1, sizeof *checkpoint) : NULL;
    if (!checkpoint || encode_checkpoint(hosting, &checkpoint->event)) {
        if (checkpoint) {
            checkpoint_free(checkpoint);
        }
        return NULL;
    }
    checkpoint->hosting = hosting;
    checkpoint->is_active = hosting->handover.is_active;
    hosting->in_flight++;
    service_append_events(hosting->groups->service, &checkpoint->append, &checkpoint->run,
                          buffer_bytes(&checkpoint->event), 1, APPEND_OF_CHECKPOINT);
    return checkpoint;
}

void writer_checkpoint(struct hosting *hosting)
{
    assert(!hosting->checkpoint);
    if (hosting->definition.is_transient && !IS_PLANTED(PLANTED_TRANSIENT_WRITTEN)) {
        group_checkpointed(hosting->group, true, hosting->groups->service->now);
        return;
    }
    hosting->checkpoint = checkpoint_write(hosting);
    if (!hosting->checkpoint) {
        group_checkpointed(hosting->group, false, hosting->groups->service->now);
    }
}

void writer_last_checkpoint(struct hosting *hosting)
{
    bool is_marked =
        hosting->checkpoint ? hosting->checkpoint->is_active : hosting->handover.is_announced;
    if ((is_marked || !group_is_covered(hosting->group)) && !hosting->definition.is_transient) {
        hosting->handover.is_active = false;
        group_pause(hosting->group, true);
        struct checkpoint *checkpoint = checkpoint_write(hosting);
        if (checkpoint) {
            checkpoint->is_dropped = true;
        }
    }
}

// --- Parking -----------------------------------------------------------------------------------

struct parking {
    struct list_node link;
    struct hosting *hosting;
    bool is_dropped;
    bool is_retry;
    struct event_id id;
    uint32_t attempts;
    struct reason reason;
    struct read read;
    struct append append;
    struct append_run run;
    struct buffer event;
};

static void parking_free(struct parking *parking)
{
    list_remove(&parking->link);
    read_deinit(&parking->read);
    buffer_deinit(&parking->event);
    free(parking);
}

// It is durable, or not; the parking ends.
static void parking_end(struct parking *parking, bool is_durable)
{
    struct hosting *hosting = parking->hosting;
    if (!parking->is_dropped) {
        group_parked(hosting->group, parking->id, is_durable, hosting->groups->service->now);
        host_mark(hosting);
    }
    parking_free(parking);
    host_landed(hosting);
}

void groups_parking_appended(struct append *append)
{
    parking_end(container_of(append, struct parking, append), append->result == 0);
}

// Upper bound of what an attribute takes, encoded.
static size_t attribute_bytes(const struct attribute *attribute)
{
    return 2 * ATTRIBUTE_HEAD_BYTES_MAX + attribute->key.length + attribute->value.length;
}

// Attributes for a parked event: first those that say how it came here, then what it had, as far as
// it fits. What does not is counted, and is still where it was.
struct parked_attributes {
    struct attribute attributes[ATTRIBUTES_MAX];
    size_t count;
    size_t bytes;
    unsigned left_out;
};

static void attributes_put(struct parked_attributes *parked, const struct attribute *attribute)
{
    parked->attributes[parked->count++] = *attribute;
    parked->bytes += attribute_bytes(attribute);
}

// What follows must have room: the parent, how many were left out.
static bool attributes_fit(const struct parked_attributes *parked,
                           const struct attribute *attribute)
{
    return parked->count + 2 < ATTRIBUTES_MAX &&
           parked->bytes + attribute_bytes(attribute) + PARKED_REST_BYTES <= ATTRIBUTES_BYTES_MAX;
}

// Keeps all but the parent, which is added later, and those of the system: the copy has no number.
static int attributes_keep(struct parked_attributes *parked, struct bytes encoded)
{
    size_t left = 0;
    int err = encoded.length > 0 ? attributes_begin(&encoded, &left) : 0;
    for (; err == 0 && left > 0; left--) {
        struct attribute attribute;
        err = attributes_next(&encoded, &attribute);
        if (err || attribute_key_is_system(attribute.key) ||
            bytes_equal(attribute.key, bytes_of_text(ATTRIBUTE_PARENT))) {
            continue;
        }
        if (attributes_fit(parked, &attribute)) {
            attributes_put(parked, &attribute);
        } else {
            parked->left_out++;
        }
    }
    return err;
}

static int parked_attributes(const struct parking *parking, const struct event *event,
                             struct event_id was, uint64_t ttl_ms, struct buffer *out)
{
    struct parked_attributes parked = {0};
    uint8_t ttl[TTL_LENGTH];
    uint8_t key[EVENT_ID_KEY_LENGTH];
    char attempts[DECIMAL_DIGITS_MAX + 1];
    char left_out[DECIMAL_DIGITS_MAX + 1];
    event_id_encode_key(was, key);
    (void)snprintf(attempts, sizeof attempts, "%u", parking->attempts);
    const struct attribute added[] = {
        {.key = bytes_of_text(ATTRIBUTE_WAS), .value = bytes_of(key, sizeof key)},
        {.key = bytes_of_text(PARKED_FROM), .value = event->name, .value_is_text = true},
        {.key = bytes_of_text(ATTRIBUTE_ATTEMPTS),
         .value = bytes_of_text(attempts),
         .value_is_text = true},
        // bytes, not text: it may be cut within a character, and no member would take the event
        {.key = bytes_of_text(ATTRIBUTE_REASON), .value = bytes_of_text(parking->reason.text)},
    };
    for (size_t i = 0; i < sizeof added / sizeof *added; i++) {
        attributes_put(&parked, &added[i]);
    }
    if (ttl_ms != 0) {
        const struct attribute attribute = ttl_encode(ttl_ms, ttl);
        attributes_put(&parked, &attribute);
    }
    int err = attributes_keep(&parked, event->attributes);
    if (parked.left_out > 0) {
        (void)snprintf(left_out, sizeof left_out, "%u", parked.left_out);
        const struct attribute attribute = {.key = bytes_of_text(ATTRIBUTE_LEFT_OUT),
                                            .value = bytes_of_text(left_out),
                                            .value_is_text = true};
        attributes_put(&parked, &attribute);
    }
    return err ? err : attributes_append(out, parked.attributes, parked.count, event_parent(event));
}

static int build_parked(struct parking *parking)
{
    struct bytes rest = block_bytes(parking->read.block);
    struct slice slice;
    struct event event;
    struct buffer attributes = {0};
    int err = slice_next(&rest, &slice);
    err = err ? err : event_next(&slice.events, &event);
    if (err == 0) {
        const struct groups *groups = parking->hosting->groups;
        uint64_t stored_ms = groups->correct_timestamp
                                 ? groups->correct_timestamp(groups->policies_context, parking->id,
                                                             slice.timestamp_ms)
                                 : slice.timestamp_ms;
        uint64_t ttl_ms =
            ttl_left_ms(event_ttl_ms(&event), stored_ms, service_wall_ms(groups->service));
        struct event_id was = parking->id;
        if (parking->is_retry) {
            const struct event copy = event;
            (void)!retry_copy_decode(&copy, &event, &was); // a malformed copy is parked as it is
        }
        err = parked_attributes(parking, &event, was, ttl_ms, &attributes);
    }
    err = err ? err
              : writer_event(&parking->event, PARKED_NAMESPACE,
                             durable_name(parking->hosting->durable), event.data,
                             buffer_bytes(&attributes));
    buffer_deinit(&attributes);
    return err;
}

void groups_parking_read(struct read *read)
{
    struct parking *parking = container_of(read, struct parking, read);
    struct groups *groups = parking->hosting->groups;
    const struct done_range range = {parking->id.actor, parking->id.counter, parking->id.counter};
    bool is_read = !parking->is_dropped && read->result == 0 && read->block &&
                   !host_may_be_gone(parking->hosting, range, read->view.hides_by);
    if (!parking->is_dropped && read->result == STORE_NOT_FOUND) {
        host_pass_gone(parking->hosting, range, read->view.hides_by);
    }
    if (!is_read || !writer_may_write(groups) || build_parked(parking)) {
        block_unref(parking->read.block);
        parking->read.block = NULL;
        parking_end(parking, false);
        return;
    }
    block_unref(parking->read.block);
    parking->read.block = NULL;
    service_append_events(groups->service, &parking->append, &parking->run,
                          buffer_bytes(&parking->event), 1, APPEND_OF_PARKING);
}

void writer_park(struct hosting *hosting, const struct group_action *action)
{
    struct event_id id = {.counter = action->run.first, .actor = action->run.actor};
    struct parking *parking = calloc(1, sizeof *parking);
    if (!parking) {
        group_parked(hosting->group, id, false, hosting->groups->service->now);
        return;
    }
    parking->hosting = hosting;
    parking->id = id;
    parking->is_retry = group_is_retry(hosting->group, id);
    parking->attempts = action->attempt;
    reason_set(&parking->reason, 0, "%.*s", (int)action->reason.length,
               action->reason.length > 0 ? (const char *)action->reason.data : "");
    if (parking->is_retry && parking->attempts == 0) {
        reason_set(&parking->reason, 0, "the subscription was reset or deleted during the retry");
    }
    list_init(&parking->link);
    list_append(&hosting->parkings, &parking->link);
    read_init(&parking->read, READ_EVENT);
    parking->read.event.id = id;
    if (version_vector_set(&parking->read.upper, id.actor, id.counter)) {
        group_parked(hosting->group, id, false, hosting->groups->service->now);
        parking_free(parking);
        return;
    }
    store_port_cut_tails(hosting->groups->service->port, &parking->read.upper);
    hosting->in_flight++;
    service_read(hosting->groups->service, &parking->read, READ_OF_PARKING);
}

void writer_close(struct hosting *hosting)
{
    LIST_FOR_EACH(&hosting->parkings, link)
    {
        list_remove(link);
        container_of(link, struct parking, link)->is_dropped = true;
    }
    hosting->last_checkpoint = (struct event_id){0};
    if (hosting->checkpoint) {
        hosting->checkpoint->is_dropped = true;
        hosting->checkpoint = NULL;
    }
}
