// MQTT's codec. The first byte of the input says what the rest is: packets of 3.1.1 or of 5, the
// events of any producer, or the data of a session's record. An accepted message must reach a
// subscriber unchanged, and every event must give a PUBLISH that the decoder accepts.

#include <stdlib.h>

#include "proto/model/mqtt/session_record.h"
#include "server/frontend/mqtt/field.h"
#include "server/frontend/mqtt/message.h"
#include "server/frontend/mqtt/topic_filter.h"
#include "tests/fuzz/fuzz_target.h"

enum input_kind { INPUT_311, INPUT_5, INPUT_EVENTS, INPUT_RECORD, INPUT_KINDS };

enum { DATA_BYTES_MAX = 1000 };

// Returns false if the event is not a message. *received_out points into `out`.
static bool deliver_event(const struct event *event, enum mqtt_version version, struct buffer *out,
                          struct mqtt_message *received_out)
{
    struct event_message message;
    if (!message_of_event(event, &message)) {
        return false;
    }
    const struct packet_receiver receiver = {version, UINT32_MAX, true};
    const struct message_delivery delivery = {.qos = message.qos > 0,
                                              .packet_id = 1,
                                              .is_retained = message.is_retained,
                                              .expiry_s = message.expiry_s};
    struct packet packet;
    struct mqtt_refusal refusal;
    buffer_clear(out);
    int err = message_append_head(out, &receiver, event, &message, &delivery);
    err = err ? err : buffer_append(out, event->data);
    err = err ? err : packet_decode(buffer_bytes(out), version, &packet, &refusal);
    assert(err == 0 && bytes_equal(packet.publish.message.payload, event->data));
    *received_out = packet.publish.message;
    received_out->qos = message.qos;
    return true;
}

// Subscribers get the expiry last, and no will delay.
static void assert_same_properties(struct bytes sent, struct bytes received)
{
    struct property expiry = {0};
    while (sent.length > 0) {
        struct property next = field_next_property(&sent);
        if (next.id == PROPERTY_EXPIRY) {
            expiry = next;
        } else if (next.id != PROPERTY_WILL_DELAY) {
            struct property other = field_next_property(&received);
            assert(next.id == other.id && next.number == other.number);
            assert(bytes_equal(next.name, other.name) && bytes_equal(next.value, other.value));
        }
    }
    if (expiry.id == PROPERTY_EXPIRY) {
        struct property other = field_next_property(&received);
        assert(other.id == PROPERTY_EXPIRY && other.number == expiry.number);
    }
    assert(received.length == 0);
}

static void try_message(const struct mqtt_message *sent, enum mqtt_version version)
{
    struct buffer events = {0};
    struct buffer out = {0};
    struct mqtt_refusal refusal;
    const struct message_marks marks = {.client_id = bytes_of("c", sent->payload.length % 2)};
    if (sent->topic.data[0] == '$') {
        return;
    }
    int count = message_append_events(&events, sent, &marks, DATA_BYTES_MAX, &refusal);
    assert(count == ERR_INVALID || count == 1 + sent->is_retained);
    struct bytes rest = buffer_bytes(&events);
    for (int i = 0; i < count; i++) {
        struct event event;
        struct mqtt_message received;
        event_next_trusted(&rest, &event);
        assert(event_validate(&event, DATA_BYTES_MAX, i == 1, NULL) == 0);
        bool is_message = deliver_event(&event, version, &out, &received);
        assert(is_message && received.qos == sent->qos &&
               received.is_retained == sent->is_retained);
        assert(bytes_equal(received.topic, sent->topic));
        assert(bytes_equal(received.payload, sent->payload));
        assert_same_properties(sent->properties, received.properties);
    }
    assert(rest.length == 0);
    buffer_deinit(&events);
    buffer_deinit(&out);
}

// Each text serves as a filter and as a topic.
static void try_entries(const struct bytes *texts, size_t count, enum topic_folder folder)
{
    struct topic_entries entries;
    struct filter *filter = NULL;
    int err = topic_entries_init(&entries, texts, count, NULL, folder);
    if (err == 0 && entries.count > 0) {
        err = filter_new(entries.entries, entries.count, &filter, NULL);
    }
    assert(err == 0);
    struct buffer name = {0};
    for (size_t i = 0; i < count; i++) {
        struct event_message message;
        buffer_clear(&name);
        err = buffer_append(&name, bytes_of_text(folder == TOPICS_ALL ? "/" : RETAINED_PREFIX));
        err = err ? err : buffer_append(&name, texts[i]);
        assert(err == 0);
        for (size_t at = 0; at < name.length; at++) {
            name.data[at] = name.data[at] == '+' || name.data[at] == '#' ? '.' : name.data[at];
        }
        const struct event event = {.name = buffer_bytes(&name)};
        if (texts[i].data[0] != '$' && message_of_event(&event, &message)) {
            assert(topic_filter_matches(texts[i], message.topic));
            assert(filter && filter_matches(filter, event.name));
        }
    }
    buffer_deinit(&name);
    filter_unref(filter);
    topic_entries_deinit(&entries);
}

static void try_filters(const struct packet *packet)
{
    struct bytes *texts = calloc(packet->filters.count, sizeof *texts);
    struct bytes rest = packet->filters.filters;
    struct mqtt_refusal refusal;
    size_t count = 0;
    assert(texts);
    for (uint32_t i = 0; i < packet->filters.count; i++) {
        texts[count] = packet_next_filter(packet->type, &rest).text;
        count += topic_filter_check(texts[count], NULL, &refusal) == 0;
    }
    assert(rest.length == 0);
    try_entries(texts, count, TOPICS_ALL);
    try_entries(texts, count, TOPICS_RETAINED);
    free(texts);
}

static void try_packets(struct bytes rest, enum mqtt_version version)
{
    struct mqtt_refusal refusal;
    size_t length;
    while (packet_length(rest, &length, &refusal) == 0 && length <= rest.length) {
        struct packet packet;
        if (packet_decode(bytes_of(rest.data, length), version, &packet, &refusal)) {
            assert(refusal.code >= CODE_UNSPECIFIED && refusal.why.text[0] != '\0');
        } else if (packet.type == PACKET_PUBLISH) {
            try_message(&packet.publish.message, version);
        } else if (packet.type == PACKET_CONNECT && packet.connect.has_will) {
            try_message(&packet.connect.will, packet.connect.version);
        } else if (packet.type == PACKET_SUBSCRIBE || packet.type == PACKET_UNSUBSCRIBE) {
            try_filters(&packet);
        }
        rest = bytes_of(rest.data + length, rest.length - length);
    }
}

static void try_events(struct bytes rest)
{
    struct buffer out = {0};
    struct event event;
    struct mqtt_message received;
    while (event_next(&rest, &event) == 0) {
        if (event_validate(&event, DATA_BYTES_MAX, true, NULL) == 0) {
            deliver_event(&event, MQTT_5, &out, &received);
        }
    }
    buffer_deinit(&out);
}

static void assert_is_vector(struct bytes encoded)
{
    struct version_vector vector = {0};
    int err = version_vector_decode(&encoded, &vector);
    assert(err == 0 && encoded.length == 0);
    version_vector_deinit(&vector);
}

static void try_record(struct bytes data)
{
    const struct event_id id = {1, 1};
    struct event event = {bytes_of_text(SESSIONS_PREFIX "0123456789abcdef0123456789abcdef/1"),
                          data};
    struct session_record record;
    struct session_key key;
    if (session_record_decode(&event, id, 0, &record) || !session_key_of_name(event.name, &key)) {
        return;
    }
    assert_is_vector(record.cursor);
    assert_is_vector(record.seen);
    for (struct bytes rest = record.filters; rest.length > 0;) {
        struct bytes start = record_filter_next(&rest).start;
        assert_is_vector(start.length > 0 ? start : record.cursor);
    }
    struct buffer out = {0};
    int err = session_record_append(&out, &record, &key, 1, 0);
    struct bytes rest = buffer_bytes(&out);
    err = err ? err : event_next(&rest, &event);
    err = err ? err : event_validate(&event, data.length, true, NULL);
    err = err ? err : session_record_decode(&event, id, 0, &record);
    assert(err == 0 && event.data.length == data.length);
    buffer_deinit(&out);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t length)
{
    if (length == 0) {
        return 0;
    }
    struct bytes rest = bytes_of(data + 1, length - 1);
    enum input_kind kind = data[0] % INPUT_KINDS;
    if (kind == INPUT_RECORD) {
        try_record(rest);
    } else if (kind == INPUT_EVENTS) {
        try_events(rest);
    } else {
        try_packets(rest, kind == INPUT_5 ? MQTT_5 : MQTT_311);
    }
    return 0;
}
