// The work per event happens here, once: each event is walked, checked, and counted into a run that
// will be one chunk.

#include "server/session/produce/produce_check.h"

#include <assert.h>

#include "proto/base/link_folder.h"
#include "proto/model/access/rights.h"
#include "proto/model/events/event.h"
#include "proto/model/events/namespace.h"
#include "proto/model/mqtt/session_record.h"
#include "proto/model/numbered/step.h"
#include "proto/model/removal/ttl.h"
#include "server/session/node.h"
#include "server/session/produce/transient.h"
#include "server/session/service_state.h"
#include "storage/numbered_names.h"

enum {
    PARENT_ACTORS_MAX = 64, // of how many actors one produce can await parents
    NAME_SHOWN_MAX = 100,
};

static bool lacks_parent(const struct service *service, const struct event *event)
{
    struct event_id parent = event_parent(event);
    return !event_id_is_none(parent) &&
           !version_vector_covers(store_port_shown(service->port), parent);
}

static void note_parent(struct service *service, const struct event *event,
                        struct produce_draft *draft)
{
    if (!lacks_parent(service, event)) {
        return;
    }
    struct event_id parent = event_parent(event);
    struct version_vector *parents = &service->parents;
    bool is_new = version_vector_get(parents, parent.actor) == 0;
    if ((is_new && parents->count >= PARENT_ACTORS_MAX) ||
        version_vector_raise(parents, parent.actor, parent.counter)) {
        draft->has_orphans = true;
    } else {
        draft->has_parents = true;
    }
}

// Which error of the protocol it is when an event is refused.
static enum wire_error refusal(const struct event *event, int err)
{
    struct reason ignored;
    if (namespace_validate(event->name, &ignored) || namespace_is_system(event->name)) {
        return WIRE_INVALID_NAMESPACE;
    }
    return err == ERR_LIMIT ? WIRE_TOO_LARGE : WIRE_INVALID_EVENT;
}

static int shown_length(struct bytes name)
{
    return name.length < NAME_SHOWN_MAX ? (int)name.length : NAME_SHOWN_MAX;
}

static enum wire_error refuse_event(enum wire_error error, uint32_t index, uint32_t count,
                                    const struct reason *why, struct reason *reason)
{
    reason_set(reason, 0, "event %u of %u: %s; nothing was stored", index + 1, count, why->text);
    return error;
}

int produce_check_ttl(const struct rights *rights, const struct event *event, struct reason *reason)
{
    if (!rights || event_ttl_ms(event) == 0 || rights_cover_name(&rights->trim, event->name)) {
        return 0;
    }
    return reason_set(reason, ERR_INVALID,
                      "a time to live needs the right to trim %.*s, which this token lacks: "
                      "ask an administrator for it",
                      shown_length(event->name), (const char *)event->name.data);
}

// Whether the event says that a link or an import has copied it. Any producer can claim that.
static bool is_copy(const struct event *event)
{
    struct bytes rest = event->attributes;
    struct attribute attribute;
    size_t count;
    int err = attributes_begin(&rest, &count);
    for (size_t i = 0; err == 0 && i < count && attributes_next(&rest, &attribute) == 0; i++) {
        if (bytes_equal(attribute.key, bytes_of_text("copied-via")) ||
            bytes_equal(attribute.key, bytes_of_text("original-id"))) {
            return true;
        }
    }
    return false;
}

static bool are_of_link(const struct rights *rights)
{
    for (uint32_t i = 0; i < rights->trim.count; i++) {
        const struct bytes text = rights->trim.entries[i].text;
        if (link_folder_has(text.data, text.length)) {
            return true;
        }
    }
    return false;
}

// Without the right to trim, only a link's copies expire, because they would fill the disk.
static bool may_expire(struct service *service, const struct rights *rights, struct bytes name)
{
    struct transient_mark unused;
    return rights_cover_name(&rights->trim, name) ||
           (are_of_link(rights) && transient_mark_init(&unused, service, name));
}

// Returns an error, with a reason, if the event has a time to live that the token may not give.
static int note_ttl(struct service *service, const struct produce_input *input,
                    const struct event *event, struct produce_draft *draft, struct reason *reason)
{
    if (event_ttl_ms(event) == 0) {
        return 0;
    }
    draft->has_ttl = true;
    if (!input->rights || input->is_of_mqtt) {
        return 0;
    }
    if (input->are_plain && node_has_transient(service->node) && event_is_transient(event) &&
        is_copy(event)) {
        draft->must_unmark |= !may_expire(service, input->rights, event->name);
        return 0;
    }
    return produce_check_ttl(input->rights, event, reason);
}

// Appends a valid event without its time to live and its transient mark. ERR_MEMORY.
static int append_unmarked(struct buffer *out, const struct event *event)
{
    __attribute__((cleanup(buffer_deinit))) struct buffer encoded = {0};
    struct attribute kept[ATTRIBUTES_MAX];
    struct bytes rest = event->attributes;
    size_t kept_count = 0;
    size_t count = 0;
    int err = attributes_begin(&rest, &count);
    assert(err == 0 && count <= ATTRIBUTES_MAX);
    for (size_t i = 0; i < count && attributes_next(&rest, &kept[kept_count]) == 0; i++) {
        const struct attribute *attribute = &kept[kept_count];
        kept_count += !attribute_is_ttl(attribute) &&
                      !bytes_equal(attribute->key, bytes_of_text(ATTRIBUTE_TRANSIENT)) &&
                      !bytes_equal(attribute->key, bytes_of_text(ATTRIBUTE_PARENT));
    }
    err = attributes_append(&encoded, kept, kept_count, event_parent(event));
    return err ? err : event_append(out, event->name, event->data, buffer_bytes(&encoded));
}

enum wire_error produce_unmark_copies(struct service *service, struct produce_input *input,
                                      struct buffer *out, struct reason *reason)
{
    assert(input->rights && out->length == 0);
    for (struct bytes rest = input->events; rest.length > 0;) {
        struct event event;
        event_next_trusted(&rest, &event);
        bool must_last =
            event_is_transient(&event) && !may_expire(service, input->rights, event.name);
        if (must_last ? append_unmarked(out, &event) : buffer_append(out, event.encoded)) {
            reason_set(reason, 0, "out of memory: nothing was stored");
            return WIRE_BUSY;
        }
    }
    input->events = buffer_bytes(out);
    return 0;
}

// Validates an event of MQTT's folders as if it had an ordinary name.
static enum wire_error check_mqtt_event(const struct service *service, struct event event,
                                        struct reason *reason)
{
    uint64_t data_bytes_max = service->node->data_bytes_max;
    if (identity_format(node_identity(service->node)) < FORMAT_MQTT) {
        reason_set(reason, 0,
                   "MQTT needs format %d. Once all members run this version: weir cluster upgrade",
                   FORMAT_MQTT);
        return WIRE_NEEDS_UPGRADE;
    }
    if (namespace_validate(event.name, reason)) {
        return WIRE_INVALID_NAMESPACE;
    }
    if (namespace_is_session(event.name)) {
        event.name = bytes_of_text("/");
        data_bytes_max += SESSION_RECORD_BYTES_MAX;
        data_bytes_max =
            data_bytes_max < EVENT_DATA_BYTES_CEILING ? data_bytes_max : EVENT_DATA_BYTES_CEILING;
    } else {
        event.name = namespace_without_retained(event.name);
    }
    int err = event_validate(&event, data_bytes_max, false, reason);
    return err ? refusal(&event, err) : 0;
}

// Returns 0 for an event that the input may have although event_validate has refused it with `err`.
static enum wire_error judge_refused(const struct service *service,
                                     const struct produce_input *input, const struct event *event,
                                     int err, struct produce_draft *draft, struct reason *reason)
{
    if (!input->is_of_mqtt || !namespace_is_of_mqtt(event->name)) {
        return refusal(event, err);
    }
    draft->has_mqtt = true;
    return check_mqtt_event(service, *event, reason);
}

// Walks all events and cuts them into service->runs. Inlined twice, so that it costs nothing to
// have all rights: `rights` is NULL then.
static inline __attribute__((always_inline)) enum wire_error
events_walk(struct service *service, const struct produce_input *input, const struct rights *rights,
            struct produce_draft *draft, struct reason *reason)
{
    const struct numbered_names *numbered = store_numbered_names(service->node->store);
    struct bytes allowed = {0}; // the last name that was looked for among them
    uint64_t data_bytes_max = input->data_bytes_max;
    uint32_t count = input->count;
    struct bytes rest = input->events;
    struct append_run run = {0};
    uint32_t runs_count = 0;
    for (uint32_t i = 0; i < count; i++) {
        struct event event;
        struct reason why;
        if (event_next(&rest, &event)) {
            reason_set(reason, 0, "event %u of %u is malformed or cut off: nothing was stored",
                       i + 1, count);
            return WIRE_INVALID_EVENT;
        }
        int err = event_validate(&event, data_bytes_max, false, &why);
        enum wire_error error = err ? judge_refused(service, input, &event, err, draft, &why) : 0;
        if (error) {
            return refuse_event(error, i, count, &why, reason);
        }
        if (rights && !bytes_equal(event.name, allowed) && !namespace_is_session(event.name)) {
            if (!rights_cover_name(&rights->produce, event.name)) {
                reason_set(
                    reason, 0,
                    "event %u of %u: this token has no right to produce to %.*s; nothing was "
                    "stored. Ask an administrator for it",
                    i + 1, count, shown_length(event.name), (const char *)event.name.data);
                return WIRE_DENIED;
            }
            allowed = event.name;
        }
        if (event.attributes.length > 0) {
            note_parent(service, &event, draft);
            if (note_ttl(service, input, &event, draft, &why)) {
                return refuse_event(WIRE_DENIED, i, count, &why, reason);
            }
        }
        draft->may_be_mixed |= numbered_names_may_have(numbered, event.name);
        size_t length = event.encoded.length;
        if (run.count == CHUNK_EVENTS_MAX ||
            (run.count > 0 && run.length + length > CHUNK_BODY_BYTES_CLOSE)) {
            assert(runs_count < RUNS_MAX - 1);
            service->runs[runs_count++] = run;
            run = (struct append_run){0};
        }
        run.count++;
        run.length += (uint32_t)length;
    }
    if (rest.length > 0) {
        reason_set(reason, 0, "%zu unexpected bytes after the %u events: nothing was stored",
                   rest.length, count);
        return WIRE_INVALID_EVENT;
    }
    service->runs[runs_count++] = run;
    draft->runs_count = runs_count;
    return 0;
}

enum wire_error produce_check(struct service *service, const struct produce_input *input,
                              struct produce_draft *draft_out, struct reason *reason)
{
    uint32_t count = input->count;
    size_t length = input->events.length;
    if (count == 0) {
        reason_set(reason, 0, "a produce needs at least one event");
        return WIRE_INVALID_ARGUMENT;
    }
    if (count > PRODUCE_EVENTS_MAX || (count > 1 && length > PRODUCE_BYTES_MAX)) {
        reason_set(reason, 0,
                   "%u events of %zu bytes are too much for one produce: send at most %u "
                   "events and %llu bytes at once, or a single larger event",
                   count, length, PRODUCE_EVENTS_MAX, (unsigned long long)PRODUCE_BYTES_MAX);
        return WIRE_TOO_LARGE;
    }
    *draft_out = (struct produce_draft){0};
    version_vector_clear(&service->parents);
    return input->rights ? events_walk(service, input, input->rights, draft_out, reason)
                         : events_walk(service, input, NULL, draft_out, reason);
}

// The events are valid. They must share a namespace, and leave room for the leader's attributes.
static enum wire_error check_numbered_events(const struct produce_input *input,
                                             struct bytes *name_out, struct reason *reason)
{
    struct bytes rest = input->events;
    for (uint32_t i = 0; i < input->count; i++) {
        struct event event;
        struct reason why;
        event_next_trusted(&rest, &event);
        if (i == 0) {
            *name_out = event.name;
        } else if (!bytes_equal(event.name, *name_out)) {
            reason_set(&why, 0,
                       "a produce with an expected version, a key or a producer goes to a single "
                       "namespace: send the events for %.*s separately",
                       shown_length(event.name), (const char *)event.name.data);
            return refuse_event(WIRE_INVALID_ARGUMENT, i, input->count, &why, reason);
        }
        if (event.attributes.length > 0 && event_check_room(&event, &why)) {
            return refuse_event(WIRE_TOO_LARGE, i, input->count, &why, reason);
        }
    }
    return 0;
}

// Takes the events of an appending step off `rest`, whose events are valid.
static enum wire_error check_step_events(const struct step *step, struct bytes *rest,
                                         struct reason *reason)
{
    for (uint64_t i = 0; i < step->count; i++) {
        struct event event = {0};
        if (rest->length > 0) {
            event_next_trusted(rest, &event);
        }
        if (!bytes_equal(event.name, step->name)) {
            reason_set(reason, 0, "an event is missing or has another namespace");
            return WIRE_INVALID_ARGUMENT;
        }
        if (event.attributes.length > 0 && event_check_room(&event, reason)) {
            return WIRE_TOO_LARGE;
        }
    }
    if (step->count == 0) {
        reason_set(reason, 0, "an append needs at least one event");
        return WIRE_INVALID_ARGUMENT;
    }
    return 0;
}

static enum wire_error check_step_name(const struct step *step, const struct rights *rights,
                                       struct reason *reason)
{
    if (namespace_validate(step->name, reason)) {
        return WIRE_INVALID_NAMESPACE;
    }
    if (namespace_is_system(step->name)) {
        reason_set(reason, 0, "the namespaces of the system cannot be changed");
        return WIRE_INVALID_NAMESPACE;
    }
    if (step->kind != STEP_APPEND && rights && !rights_cover_name(&rights->trim, step->name)) {
        reason_set(reason, 0, "this token has no right to trim %.*s: ask an administrator for it",
                   shown_length(step->name), (const char *)step->name.data);
        return WIRE_DENIED;
    }
    return 0;
}

static enum wire_error check_steps(const struct produce_input *input, uint32_t *count_out,
                                   struct reason *reason)
{
    struct bytes events = input->events;
    uint32_t count = 0;
    uint32_t deletes = 0;
    for (struct bytes rest = input->steps; rest.length > 0; count++) {
        struct step step;
        struct reason why = {"a step is malformed"};
        enum wire_error error = step_next(&rest, &step) || step_kind_is_part(step.kind)
                                    ? WIRE_INVALID_ARGUMENT
                                    : check_step_name(&step, input->rights, &why);
        if (!error && step.kind == STEP_APPEND) {
            error = check_step_events(&step, &events, &why);
        }
        if (error) {
            reason_set(reason, 0, "nothing was stored: %s", why.text);
            return error;
        }
        deletes += step.kind == STEP_DELETE;
    }
    if (count > STEPS_MAX) {
        reason_set(reason, 0, "nothing was stored: a request has at most %d steps; split it",
                   STEPS_MAX);
        return WIRE_TOO_LARGE;
    }
    if (events.length > 0 || (deletes > 0 && deletes < count)) {
        reason_set(reason, 0, "nothing was stored: %s",
                   events.length > 0 ? "no step appends the last events"
                                     : "deletes cannot share a request with other steps");
        return WIRE_INVALID_ARGUMENT;
    }
    *count_out = count;
    return 0;
}

static enum wire_error check_with_steps(struct service *service, const struct produce_input *input,
                                        const struct produce_conditions *conditions,
                                        struct produce_draft *draft_out, struct reason *reason)
{
    if (conditions->expect != EXPECT_ANY || conditions->producer_kind != PRODUCER_NONE ||
        conditions->producer.length > 0) {
        reason_set(reason, 0,
                   "a request with steps expects any version, and has no key or producer");
        return WIRE_INVALID_ARGUMENT;
    }
    *draft_out = (struct produce_draft){0};
    bool has_events = input->count > 0 || input->events.length > 0;
    enum wire_error error = has_events ? produce_check(service, input, draft_out, reason) : 0;
    return error ? error : check_steps(input, &draft_out->steps_count, reason);
}

enum wire_error produce_check_numbered(struct service *service, const struct produce_input *input,
                                       const struct produce_conditions *conditions,
                                       struct produce_draft *draft_out, struct reason *reason)
{
    if (produce_conditions_check(conditions, reason)) {
        return WIRE_INVALID_ARGUMENT;
    }
    size_t length = input->events.length + input->steps.length;
    if (input->count > PRODUCE_EVENTS_MAX || length > NUMBERED_BYTES_MAX) {
        reason_set(reason, 0,
                   "%u events of %zu bytes are too much for a produce with an expected version, a "
                   "key or a producer: send at most %u events and %llu bytes at once",
                   input->count, length, PRODUCE_EVENTS_MAX,
                   (unsigned long long)NUMBERED_BYTES_MAX);
        return WIRE_TOO_LARGE;
    }
    if (input->steps.length > 0) {
        return check_with_steps(service, input, conditions, draft_out, reason);
    }
    enum wire_error error = produce_check(service, input, draft_out, reason);
    if (error) {
        return error;
    }
    return check_numbered_events(input, &draft_out->name, reason);
}

static struct event last_event_of(const struct service *service, const struct produce_input *input,
                                  const struct produce_draft *draft)
{
    size_t length = service->runs[draft->runs_count - 1].length;
    struct bytes rest = bytes_of(input->events.data + input->events.length - length, length);
    struct event event;
    do {
        event_next_trusted(&rest, &event);
    } while (rest.length > 0);
    return event;
}

// Gives the last event a new length, and a run of its own if its run gets too long.
static void resize_last_event(struct service *service, struct produce_draft *draft,
                              uint32_t old_length, uint32_t new_length)
{
    struct append_run *run = &service->runs[draft->runs_count - 1];
    run->length -= old_length;
    if (run->count > 1 && run->length + new_length > CHUNK_BODY_BYTES_CLOSE) {
        assert(draft->runs_count < RUNS_MAX);
        run->count--;
        run = &service->runs[draft->runs_count++];
        *run = (struct append_run){.count = 1};
    }
    run->length += new_length;
}

enum wire_error produce_check_local(struct service *service, const struct produce_input *input,
                                    struct bytes key, struct buffer *out,
                                    struct produce_draft *draft_out, struct reason *reason)
{
    const struct produce_conditions conditions = {.producer_kind = PRODUCER_KEY, .producer = key};
    enum wire_error error = produce_check_numbered(service, input, &conditions, draft_out, reason);
    if (error) {
        return error;
    }
    if (!node_has_local_keys(service->node)) {
        reason_set(reason, 0,
                   "nothing was stored: local keys need format %d. Once all members run this "
                   "version: weir cluster upgrade",
                   FORMAT_LOCAL_KEYS);
        return WIRE_NEEDS_UPGRADE;
    }
    local_key_hash(key, draft_out->key_hash);
    const struct event last = last_event_of(service, input, draft_out);
    const struct event_origin origin = {.kind = PRODUCER_KEY,
                                        .producer = bytes_of(draft_out->key_hash, KEY_HASH_LENGTH),
                                        .count = input->count};
    size_t before = input->events.length - last.encoded.length;
    if (buffer_append(out, bytes_of(input->events.data, before)) ||
        event_append_numbered(out, &last, NULL, &origin)) {
        reason_set(reason, 0, "out of memory: nothing was stored");
        return WIRE_BUSY;
    }
    resize_last_event(service, draft_out, (uint32_t)last.encoded.length,
                      (uint32_t)(out->length - before));
    return 0;
}

static uint64_t add_to_digest(uint64_t digest, const struct event *event)
{
    enum { SAMPLE_BYTES = 4096 };
    const struct bytes data = event->data;
    digest = hash64_keyed(event->name, digest + data.length);
    return hash64_keyed(
        bytes_of(data.data, data.length < SAMPLE_BYTES ? data.length : SAMPLE_BYTES), digest);
}

uint64_t produce_digest(const struct service *service, const struct produce_input *input,
                        const struct produce_draft *draft)
{
    struct bytes rest = input->events;
    struct event event;
    event_next_trusted(&rest, &event);
    uint64_t digest = add_to_digest(input->count, &event);
    if (input->count > 1) {
        event = last_event_of(service, input, draft);
        digest = add_to_digest(digest, &event);
    }
    return digest;
}

bool produce_lacks_parent(const struct service *service, struct bytes events)
{
    struct event event;
    struct reason ignored;
    while (events.length > 0 && event_next(&events, &event) == 0) {
        if (event.attributes.length > 0 &&
            event_validate(&event, service->node->data_bytes_max, false, &ignored) == 0 &&
            lacks_parent(service, &event)) {
            return true;
        }
    }
    return false;
}
