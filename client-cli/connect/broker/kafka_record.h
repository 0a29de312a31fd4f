// Turns a record from Kafka into the draft of an event.
#pragma once

#include "client-cli/connect/broker/kafka.h"
#include "proto/base/limits.h"
#include "proto/model/reading/attribute_match.h"

// Holds the parts of a draft that are not views of the record. It needs no initialisation.
struct kafka_record {
    char name[NAMESPACE_BYTES_MAX + 1];
    struct weir_attribute attributes[ATTRIBUTES_MAX];
    char texts[ATTRIBUTES_MAX][ATTRIBUTE_NAME_BYTES_MAX + 1]; // a name or number of each attribute
    size_t attributes_count;
    char null_headers[ATTRIBUTES_MAX * (ATTRIBUTE_NAME_BYTES_MAX + 1)];
};

// The draft has views of `record` and `message`. RUN_MISFIT: the message exceeds an event's limits.
enum run_outcome kafka_record_convert(struct kafka_record *record, struct kafka *kafka,
                                      const rd_kafka_message_t *message,
                                      struct weir_draft *draft_out) MUST_CHECK;

// Whether this cluster, or one that it was restored from, has sent the message to this topic.
bool kafka_record_is_echo(const struct kafka *kafka, const rd_kafka_message_t *message);
