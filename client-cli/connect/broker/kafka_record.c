// Keys and the names of headers are escaped with %XX, so that a record can neither leave its prefix
// nor forge an attribute that has a meaning in weir.
#include "client-cli/connect/broker/kafka_record.h"

#include <assert.h>
#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>

#include "client-cli/common/views.h"
#include "proto/base/utf8.h"
#include "proto/model/subscriptions/parked_event.h"

// Returns how many bytes at that index need no escape, or 0.
typedef size_t plain_length(struct bytes text, size_t index);

static size_t plain_in_key(struct bytes key, size_t index)
{
    uint8_t byte = key.data[index];
    return byte < 0x80 && (isalnum(byte) || byte == '_' || byte == '-');
}

static bool is_reserved(struct bytes name)
{
    return bytes_equal(name, bytes_of_text(ATTRIBUTE_PARENT)) ||
           bytes_equal(name, bytes_of_text(RETRY_ATTRIBUTE)) || kafka_has_prefix(name, "$") ||
           kafka_has_prefix(name, "kafka-") || kafka_has_prefix(name, "copied-") ||
           kafka_has_prefix(name, "original-");
}

static size_t plain_in_header(struct bytes name, size_t index)
{
    const uint8_t *at = name.data + index;
    if (*at == '%' || *at == ',' || (index == 0 && is_reserved(name))) {
        return 0;
    }
    size_t length = utf8_sequence(at, name.length - index);
    return length > 0 && !utf8_is_hidden(at, length) ? length : 0;
}

// False: the result and its NUL exceed `size`.
static bool escape_text(struct bytes text, plain_length *plain, char *out, size_t size)
{
    assert(size > 0);
    size_t used = 0;
    for (size_t index = 0; index < text.length;) {
        size_t length = plain(text, index);
        size_t needed = length > 0 ? length : strlen("%XX");
        if (used + needed >= size) {
            return false;
        }
        if (length > 0) {
            memcpy(out + used, text.data + index, length);
            index += length;
        } else {
            snprintf(out + used, size - used, "%%%02X", text.data[index++]);
        }
        used += needed;
    }
    out[used] = '\0';
    return true;
}

static void add_attribute(struct kafka_record *record, const char *name, struct bytes value)
{
    assert(record->attributes_count < ATTRIBUTES_MAX);
    record->attributes[record->attributes_count++] = (struct weir_attribute){
        .key = weir_text(name), .value = bytes_to(value), .is_text = weir_is_text(bytes_to(value))};
}

static void add_number(struct kafka_record *record, const char *name, int64_t number)
{
    char *text = record->texts[record->attributes_count];
    snprintf(text, sizeof record->texts[0], "%" PRId64, number);
    add_attribute(record, name, bytes_of_text(text));
}

static enum run_outcome add_headers(struct kafka_record *record, struct kafka *kafka,
                                    const rd_kafka_headers_t *headers)
{
    size_t nulls_length = 0;
    const char *name;
    const void *value;
    size_t length;
    for (size_t i = 0; !kafka->api.rd_kafka_header_get_all(headers, i, &name, &value, &length);
         i++) {
        bool has_nulls = nulls_length > 0 || !value;
        if (record->attributes_count + has_nulls >= ATTRIBUTES_MAX) {
            return run_fail(kafka->run, RUN_MISFIT, "its headers need more than %d attributes",
                            ATTRIBUTES_MAX);
        }
        char *escaped = record->texts[record->attributes_count];
        if (!escape_text(bytes_of_text(name), plain_in_header, escaped, sizeof record->texts[0])) {
            return run_fail(kafka->run, RUN_MISFIT, "a header's name needs more than %d bytes",
                            ATTRIBUTE_NAME_BYTES_MAX);
        }
        name = escaped[0] ? escaped : "%";
        add_attribute(record, name, value ? bytes_of(value, length) : bytes_of_text(""));
        if (!value) {
            nulls_length += (size_t)snprintf(record->null_headers + nulls_length,
                                             sizeof record->null_headers - nulls_length, "%s%s",
                                             nulls_length > 0 ? "," : "", name);
        }
    }
    if (nulls_length > 0) {
        add_attribute(record, "kafka-null-headers", bytes_of(record->null_headers, nulls_length));
    }
    return RUN_OK;
}

static enum run_outcome set_attributes(struct kafka_record *record, struct kafka *kafka,
                                       const rd_kafka_message_t *message)
{
    record->attributes_count = 0;
    add_attribute(record, KAFKA_ATTRIBUTE_SOURCE, bytes_of_text(kafka->identity));
    add_number(record, "kafka-partition", message->partition);
    add_number(record, "kafka-offset", message->offset);
    int64_t time_ms = kafka->api.rd_kafka_message_timestamp(message, NULL);
    if (time_ms != -1) {
        add_number(record, "kafka-time", time_ms);
    }
    if (message->key) {
        add_attribute(record, "kafka-key", bytes_of(message->key, message->key_len));
    }
    if (!message->payload) {
        add_attribute(record, KAFKA_ATTRIBUTE_NULL, bytes_of_text("true"));
    }
    rd_kafka_headers_t *headers;
    rd_kafka_resp_err_t err = kafka->api.rd_kafka_message_headers(message, &headers);
    if (err == RD_KAFKA_RESP_ERR__NOENT) {
        return RUN_OK;
    }
    return err ? run_fail(kafka->run, RUN_MISFIT, "its headers are unreadable: %s",
                          kafka->api.rd_kafka_err2str(err))
               : add_headers(record, kafka, headers);
}

enum run_outcome kafka_record_convert(struct kafka_record *record, struct kafka *kafka,
                                      const rd_kafka_message_t *message,
                                      struct weir_draft *draft_out)
{
    const char *name = kafka->run->options->into;
    if (kafka->run->options->appends_key && message->key_len > 0) {
        size_t used = (size_t)snprintf(record->name, sizeof record->name, "%s/", name);
        if (used >= sizeof record->name ||
            !escape_text(bytes_of(message->key, message->key_len), plain_in_key,
                         record->name + used, sizeof record->name - used)) {
            return run_fail(kafka->run, RUN_MISFIT, "its key is too long for a namespace");
        }
        name = record->name;
    }
    enum run_outcome outcome = set_attributes(record, kafka, message);
    if (outcome != RUN_OK) {
        return outcome;
    }
    *draft_out = (struct weir_draft){.size = sizeof *draft_out,
                                     .name = name,
                                     .data = {message->payload, message->len},
                                     .attributes = record->attributes,
                                     .attributes_count = record->attributes_count};
    return RUN_OK;
}

static bool has_header(const struct kafka *kafka, const rd_kafka_headers_t *headers,
                       const char *name, const char *expected)
{
    const void *value;
    size_t length;
    return !kafka->api.rd_kafka_header_get_last(headers, name, &value, &length) && value &&
           bytes_equal(bytes_of(value, length), bytes_of_text(expected));
}

bool kafka_record_is_echo(const struct kafka *kafka, const rd_kafka_message_t *message)
{
    rd_kafka_headers_t *headers;
    if (kafka->api.rd_kafka_message_headers(message, &headers) ||
        !has_header(kafka, headers, KAFKA_HEADER_TOPIC, kafka->topic_name)) {
        return false;
    }
    const struct link_cluster *cluster = &kafka->run->node.cluster;
    for (size_t i = 0; i < cluster->former_count; i++) {
        if (has_header(kafka, headers, KAFKA_HEADER_CLUSTER, cluster->former[i])) {
            return true;
        }
    }
    return has_header(kafka, headers, KAFKA_HEADER_CLUSTER, cluster->id);
}
