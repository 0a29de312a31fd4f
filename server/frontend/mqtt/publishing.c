// Several produces may be under way, and their replies can overtake each other, but MQTT wants the
// acknowledgements in order. After any failure the connection ends, and the client sends its
// unacknowledged messages again.

#include "server/frontend/mqtt/publishing.h"

#include <assert.h>
#include <stdlib.h>

#include "proto/base/hash.h"
#include "proto/model/access/rights.h"
#include "server/frontend/mqtt/message.h"
#include "server/frontend/mqtt/record_writing.h"
#include "server/frontend/mqtt/repeats.h"
#include "server/session/access/access.h"
#include "server/session/node_facts.h"
#include "server/session/produce/refusals.h"
#include "server/session/produce/transient.h"

enum {
    BATCH_BYTES = 128 * 1024, // of events or of answers
    BATCHES_MAX = 256,
    // A produce with several events holds its retained copy and a record beside such a message.
    COMPANY_BYTES_MAX = PRODUCE_BYTES_MAX - SESSION_RECORD_BYTES_MAX - 1024 * 1024,
};

struct batch {
    struct list_node link;
    uint64_t request; // 0: it is answered
    uint64_t number;
    uint32_t subacks_count;
    bool has_messages;
    bool has_repeats;
    bool has_record;
    bool is_optional; // it has only a record on which nothing depends
    size_t answers_length;
    uint8_t answers[];
};

void publishing_init(struct publishing *publishing)
{
    *publishing = (struct publishing){0};
    list_init(&publishing->batches);
}

static void drop_next(struct publishing *publishing)
{
    buffer_deinit(&publishing->events);
    buffer_deinit(&publishing->answers);
    publishing->events_count = 0;
    publishing->subacks_count = 0;
    publishing->has_repeats = false;
    publishing->is_saturated = false;
}

void publishing_deinit(struct publishing *publishing)
{
    drop_next(publishing);
    LIST_FOR_EACH(&publishing->batches, link)
    {
        free(container_of(link, struct batch, link));
    }
    receipts_deinit(&publishing->receipts);
}

bool publishing_is_full(const struct publishing *publishing)
{
    return publishing->is_saturated || publishing->events.length >= BATCH_BYTES ||
           publishing->answers.length >= BATCH_BYTES;
}

bool publishing_has_messages(const struct publishing *publishing)
{
    return publishing->events_count > 0 || publishing->open_with_messages > 0;
}

bool publishing_is_idle(const struct publishing *publishing)
{
    return publishing->events_count == 0 && publishing->answers.length == 0 &&
           publishing->open_count == 0;
}

// Appends the event with the default expiry that applies now.
static int append_marked_anew(struct service *service, const struct event *event,
                              struct buffer *out)
{
    struct transient_mark mark;
    bool is_transient = transient_mark_init(&mark, service, event->name);
    struct attribute attributes[ATTRIBUTES_MAX];
    struct bytes rest = event->attributes;
    size_t count = 0;
    size_t kept = 0;
    int err = attributes_begin(&rest, &count);
    for (size_t i = 0; i < count && kept < ATTRIBUTES_MAX && err == 0; i++) {
        struct attribute *attribute = &attributes[kept];
        err = attributes_next(&rest, attribute);
        bool is_ttl = err == 0 && attribute_is_ttl(attribute);
        if (is_ttl && is_transient) {
            *attribute = mark.attribute;
        }
        kept += err == 0 &&
                (is_transient ||
                 !(is_ttl || bytes_equal(attribute->key, bytes_of_text(ATTRIBUTE_TRANSIENT))));
    }
    __attribute__((cleanup(buffer_deinit))) struct buffer encoded = {0};
    err = err ? err : attributes_append(&encoded, attributes, kept, (struct event_id){0});
    return err ? err : event_append(out, event->name, event->data, buffer_bytes(&encoded));
}

int publishing_add_will(struct device *device, struct bytes events, uint32_t count)
{
    struct publishing *publishing = &device->publishing;
    const size_t length = publishing->events.length;
    struct event will;
    event_next_trusted(&events, &will);
    int err = event_ttl_ms(&will) > 0
                  ? append_marked_anew(device_service(device), &will, &publishing->events)
                  : buffer_append(&publishing->events, will.encoded);
    if (err || buffer_append(&publishing->events, events)) {
        publishing->events.length = length;
        return ERR_MEMORY;
    }
    publishing->events_count += count;
    return 0;
}

// --- Produces ----------------------------------------------------------------------------------

static void answer_finished(struct device *device)
{
    struct publishing *publishing = &device->publishing;
    LIST_FOR_EACH(&publishing->batches, link)
    {
        struct batch *batch = container_of(link, struct batch, link);
        if (batch->request != 0) {
            return;
        }
        device->answer_bytes += batch->answers_length;
        device_send(device, bytes_of(batch->answers, batch->answers_length));
        publishing->open_count--;
        publishing->open_with_messages -= batch->has_messages;
        publishing->open_subacks -= batch->subacks_count;
        list_remove(link);
        free(batch);
    }
}

// Nothing from this batch on is acknowledged, so no record may say that its messages are stored.
static void fail_from(struct device *device, uint64_t number)
{
    struct publishing *publishing = &device->publishing;
    LIST_FOR_EACH(&publishing->batches, link)
    {
        struct batch *batch = container_of(link, struct batch, link);
        batch->answers_length = batch->number >= number ? 0 : batch->answers_length;
    }
    receipts_drop_from(&publishing->receipts, number);
    drop_next(publishing);
    publishing->has_failed = true;
    device->records.need = RECORD_UNCHANGED;
}

static int submit_events(struct device *device, struct batch *batch, struct instant now)
{
    struct publishing *publishing = &device->publishing;
    size_t length = publishing->events.length;
    if (batch->has_record && record_append(device, &publishing->events)) {
        return ERR_MEMORY;
    }
    bool is_awaited = device->records.need == RECORD_NEEDED && !device->is_casual;
    const struct request request = {
        .kind = REQUEST_PRODUCE,
        .id = ++device->last_request,
        .produce = {.events = buffer_bytes(&publishing->events),
                    .events_count = publishing->events_count + batch->has_record,
                    .is_patient = batch->answers_length == 0 && !is_awaited},
    };
    int outcome = session_submit(device->session, &request, now);
    if (outcome == 0 && batch->has_record) {
        record_note_written(device, publishing->events.length - length, now);
    }
    publishing->events.length = length;
    batch->request = request.id;
    batch->is_optional = !batch->has_messages && batch->answers_length == 0 && !is_awaited;
    return outcome;
}

static struct batch *batch_new(const struct publishing *publishing, bool has_record)
{
    struct batch *batch = malloc(sizeof *batch + publishing->answers.length);
    if (!batch) {
        return NULL;
    }
    *batch = (struct batch){.number = publishing->batches_count + 1,
                            .subacks_count = publishing->subacks_count,
                            .has_messages = publishing->events_count > 0,
                            .has_repeats = publishing->has_repeats,
                            .has_record = has_record,
                            .answers_length = publishing->answers.length};
    list_init(&batch->link);
    if (batch->answers_length > 0) {
        memcpy(batch->answers, publishing->answers.data, batch->answers_length);
    }
    return batch;
}

// A record must name its connection, so the second waits until the first is stored.
static bool awaits_first_record(const struct device *device)
{
    return event_id_is_none(device->records.connection) && device->publishing.open_count > 0;
}

void publishing_submit(struct device *device)
{
    struct publishing *publishing = &device->publishing;
    struct instant now = service_now(device_service(device));
    bool is_due = record_is_due(device, now);
    bool has_record = is_due && !awaits_first_record(device);
    if (!has_record && publishing->events_count == 0 && publishing->answers.length == 0) {
        drop_next(publishing); // a record that had to wait may no longer be due
        return;
    }
    publishing->is_saturated = true;
    if (publishing->open_count >= BATCHES_MAX ||
        (is_due && !has_record && device_is_persistent(device))) {
        return;
    }
    struct batch *batch = batch_new(publishing, has_record);
    int outcome = batch ? 0 : ERR_MEMORY;
    if (batch && (batch->has_messages || has_record)) {
        outcome = submit_events(device, batch, now);
    }
    if (outcome != 0) {
        free(batch);
        if (outcome < 0) {
            fail_from(device, publishing->batches_count + 1);
            device_close_for_memory(device);
        }
        return;
    }
    drop_next(publishing);
    list_append(&publishing->batches, &batch->link);
    publishing->batches_count++;
    publishing->open_count++;
    publishing->open_with_messages += batch->has_messages;
    publishing->open_subacks += batch->subacks_count;
    answer_finished(device);
}

static void note_first_record(struct device *device, const struct reply_produced *produced)
{
    struct records *records = &device->records;
    records->connection = produced->first;
    records->connection.counter += produced->count - 1;
    if (device->is_clean) {
        records->clean_start = records->connection;
    }
}

void publishing_take_reply(struct device *device, const struct reply *reply)
{
    LIST_FOR_EACH(&device->publishing.batches, link)
    {
        struct batch *batch = container_of(link, struct batch, link);
        if (batch->request != reply->id) {
            continue;
        }
        batch->request = 0;
        if (batch->has_repeats) { // also after an error, whose outcome may be unknown
            repeats_await(device->broker);
        }
        bool is_first = batch->has_record && event_id_is_none(device->records.connection);
        if (reply->kind == REPLY_PRODUCED && is_first) {
            note_first_record(device, &reply->produced);
        } else if (reply->kind == REPLY_ERROR && !batch->is_optional) {
            fail_from(device, batch->number);
            device_close_for_error(device, reply);
        } else if (reply->kind == REPLY_ERROR && device->records.need == RECORD_UNCHANGED) {
            record_postpone(device);
        }
        answer_finished(device);
        return;
    }
}

// --- Packets -----------------------------------------------------------------------------------

int publishing_translate(const struct device *device, const struct mqtt_message *message,
                         struct buffer *out, struct mqtt_refusal *refusal)
{
    struct bytes topic = message->topic;
    if (topic.data[0] == '$') {
        return 0;
    }
    struct service *service = device_service(device);
    const struct rights *rights = session_rights(device->session);
    uint8_t room[1 + TOPIC_BYTES_MAX];
    struct bytes name =
        bytes_of(room, 1 + (topic.length < TOPIC_BYTES_MAX ? topic.length : TOPIC_BYTES_MAX));
    room[0] = '/';
    memcpy(room + 1, topic.data, name.length - 1);
    if (rights && !rights_cover_name(&rights->produce, name)) {
        return mqtt_refuse(
            refusal, CODE_NOT_AUTHORIZED,
            "this token has no right to produce to %.*s: ask an administrator for it",
            (int)(name.length < 100 ? name.length : 100), (const char *)name.data);
    }
    struct transient_mark mark;
    const struct message_marks marks = {
        .client_id = device->filters.no_local_count > 0 ? device->client_id : bytes_of(NULL, 0),
        .transient =
            message->qos == 0 && transient_mark_init(&mark, service, name) ? &mark.attribute : NULL,
    };
    uint64_t bytes_max = service_data_bytes_max(service);
    if (message->is_retained || (message->qos == 2 && device_is_persistent(device))) {
        uint64_t share = COMPANY_BYTES_MAX / (message->is_retained ? 2 : 1);
        bytes_max = bytes_max < share ? bytes_max : share;
    }
    return message_append_events(out, message, &marks, bytes_max, refusal);
}

static void answer_later(struct device *device, enum packet_type type, uint16_t id,
                         enum mqtt_code code, const char *why)
{
    if (packet_append_ack(&device->publishing.answers, &device->receiver, type, id, code, why)) {
        device_close_for_memory(device);
    }
}

// Only an acknowledgement of MQTT 5 can refuse a message.
static void refuse_message(struct device *device, const struct packet *packet,
                           const struct mqtt_refusal *refusal)
{
    uint8_t qos = packet->publish.message.qos;
    enum wire_error error = refusal->code == CODE_NOT_AUTHORIZED  ? WIRE_DENIED
                            : refusal->code == CODE_INVALID_TOPIC ? WIRE_INVALID_NAMESPACE
                                                                  : WIRE_TOO_LARGE;
    session_record_refusal(device->session, error, refusal->why.text);
    if (qos == 0 || device->receiver.version == MQTT_311) {
        device_close(device, refusal->code, refusal->why.text);
    } else {
        answer_later(device, qos == 1 ? PACKET_PUBACK : PACKET_PUBREC, packet->id, refusal->code,
                     refusal->why.text);
    }
}

// Returns false if the message is refused.
static bool add_message(struct device *device, const struct packet *packet)
{
    struct publishing *publishing = &device->publishing;
    struct mqtt_refusal refusal;
    int count =
        publishing_translate(device, &packet->publish.message, &publishing->events, &refusal);
    if (count == ERR_INVALID) {
        refuse_message(device, packet, &refusal);
    } else if (count < 0) {
        device_close_for_memory(device);
    } else {
        publishing->events_count += (uint32_t)count;
    }
    return count >= 0;
}

// Like add_message, for a message that may be a repeat. If it is published later, it must not
// replace a newer retained value.
static bool add_repeat(struct device *device, const struct packet *packet, uint64_t hash)
{
    struct publishing *publishing = &device->publishing;
    struct mqtt_message message = packet->publish.message;
    message.is_retained = false;
    __attribute__((cleanup(buffer_deinit))) struct buffer event = {0};
    struct mqtt_refusal refusal;
    int count = publishing_translate(device, &message, &event, &refusal);
    if (count == ERR_INVALID) {
        refuse_message(device, packet, &refusal);
        return false;
    }
    if (count < 0 || (count > 0 && repeats_append(device, packet->id, hash, buffer_bytes(&event),
                                                  &publishing->events))) {
        device_close_for_memory(device);
        return false;
    }
    publishing->events_count += (uint32_t)count;
    publishing->has_repeats = true;
    return true;
}

static void note_receipts_changed(struct device *device)
{
    if (device_is_persistent(device)) {
        device->records.need = RECORD_NEEDED;
    }
}

static void take_exactly_once(struct device *device, const struct packet *packet)
{
    struct publishing *publishing = &device->publishing;
    const struct mqtt_message *message = &packet->publish.message;
    uint64_t hash = hash64_keyed(message->payload, hash64(message->topic));
    const bool is_repeat = packet->publish.is_repeat;
    enum receipt_match match = receipts_match(&publishing->receipts, packet->id, hash, is_repeat);
    if (match == RECEIPT_OWN ||
        (match == RECEIPT_INHERITED && !service_has_other_members(device_service(device)))) {
        answer_later(device, PACKET_PUBREC, packet->id, CODE_SUCCESS, NULL);
        return;
    }
    if (device->receiver.version == MQTT_5 && publishing->receipts.own_count >= RECEIVE_MAX) {
        device_close(
            device, CODE_RECEIVE_MAX_EXCEEDED,
            "the client has more open messages than the Receive Maximum in CONNACK allows");
        return;
    }
    if (receipts_add(&publishing->receipts, packet->id, hash, is_repeat,
                     publishing->batches_count + 1)) {
        device_close_for_memory(device);
    } else if (match == RECEIPT_INHERITED ? add_repeat(device, packet, hash)
                                          : add_message(device, packet)) {
        note_receipts_changed(device);
        answer_later(device, PACKET_PUBREC, packet->id, CODE_SUCCESS, NULL);
    } else if (match == RECEIPT_INHERITED && device->state != DEVICE_CONNECTED) {
        // Without a PUBREC the exchange stays open, so the receipt is an inherited one again.
        (void)!receipts_add(&publishing->receipts, packet->id, hash, false, 0);
    } else {
        (void)receipts_remove(&publishing->receipts, packet->id);
    }
}

// Returns whether the next produce has room for so many more bytes.
static bool make_room(struct device *device, size_t length)
{
    struct publishing *publishing = &device->publishing;
    if (publishing_is_full(publishing) || length >= BATCH_BYTES) {
        publishing_submit(device);
    }
    return !publishing->is_saturated && device->state == DEVICE_CONNECTED;
}

int publishing_take_publish(struct device *device, const struct packet *packet)
{
    const struct mqtt_message *message = &packet->publish.message;
    if (!make_room(device, message->payload.length)) {
        return DEVICE_BUSY;
    }
    if (message->qos == 2) {
        take_exactly_once(device, packet);
    } else if (add_message(device, packet) && message->qos == 1) {
        answer_later(device, PACKET_PUBACK, packet->id, CODE_SUCCESS, NULL);
    }
    return 0;
}

int publishing_take_pubrel(struct device *device, const struct packet *packet)
{
    if (!make_room(device, 0)) {
        return DEVICE_BUSY;
    }
    bool is_known = receipts_remove(&device->publishing.receipts, packet->id);
    note_receipts_changed(device); // another node may have the receipt
    answer_later(device, PACKET_PUBCOMP, packet->id,
                 is_known ? CODE_SUCCESS : CODE_PACKET_ID_NOT_FOUND, NULL);
    return 0;
}
