// A librdkafka client for one topic, and a connector's offsets in that topic.
#pragma once

#include <librdkafka/rdkafka.h>

#include "client-cli/connect/run.h"
#include "proto/os/library.h"

#define KAFKA_FUNCTIONS(X)                                                                         \
    X(rd_kafka_clusterid)                                                                          \
    X(rd_kafka_conf_destroy)                                                                       \
    X(rd_kafka_conf_new)                                                                           \
    X(rd_kafka_conf_set)                                                                           \
    X(rd_kafka_conf_set_dr_msg_cb)                                                                 \
    X(rd_kafka_conf_set_error_cb)                                                                  \
    X(rd_kafka_conf_set_log_cb)                                                                    \
    X(rd_kafka_conf_set_opaque)                                                                    \
    X(rd_kafka_consume_queue)                                                                      \
    X(rd_kafka_consume_start_queue)                                                                \
    X(rd_kafka_consume_stop)                                                                       \
    X(rd_kafka_destroy)                                                                            \
    X(rd_kafka_err2str)                                                                            \
    X(rd_kafka_fatal_error)                                                                        \
    X(rd_kafka_flush)                                                                              \
    X(rd_kafka_header_add)                                                                         \
    X(rd_kafka_header_get_all)                                                                     \
    X(rd_kafka_header_get_last)                                                                    \
    X(rd_kafka_headers_destroy)                                                                    \
    X(rd_kafka_headers_new)                                                                        \
    X(rd_kafka_last_error)                                                                         \
    X(rd_kafka_mem_free)                                                                           \
    X(rd_kafka_message_destroy)                                                                    \
    X(rd_kafka_message_headers)                                                                    \
    X(rd_kafka_message_timestamp)                                                                  \
    X(rd_kafka_metadata)                                                                           \
    X(rd_kafka_metadata_destroy)                                                                   \
    X(rd_kafka_msg_partitioner_murmur2)                                                            \
    X(rd_kafka_new)                                                                                \
    X(rd_kafka_offsets_for_times)                                                                  \
    X(rd_kafka_poll)                                                                               \
    X(rd_kafka_producev)                                                                           \
    X(rd_kafka_purge)                                                                              \
    X(rd_kafka_queue_destroy)                                                                      \
    X(rd_kafka_queue_new)                                                                          \
    X(rd_kafka_topic_destroy)                                                                      \
    X(rd_kafka_topic_new)                                                                          \
    X(rd_kafka_topic_partition_list_add)                                                           \
    X(rd_kafka_topic_partition_list_destroy)                                                       \
    X(rd_kafka_topic_partition_list_new)                                                           \
    X(rd_kafka_version)                                                                            \
    X(rd_kafka_version_str)

#define KAFKA_ATTRIBUTE_SOURCE "kafka-source"
#define KAFKA_ATTRIBUTE_NULL "kafka-null"
#define KAFKA_HEADER_CLUSTER "weir-cluster"
#define KAFKA_HEADER_TOPIC "weir-topic"

enum {
    KAFKA_PARTITIONS_MAX = 4000, // their offsets fit a position
    KAFKA_CLUSTER_SIZE = 128,
    KAFKA_TOPIC_SIZE = 250,
    KAFKA_TROUBLE_SIZE = 768, // the cause is in the middle, so it must not be shortened
};

struct kafka_property {
    const char *name;  // NULL ends the list
    const char *value; // NULL unsets it
};

struct kafka_role {
    rd_kafka_type_t type;
    const struct kafka_property *defaults; // --kafka-config may change these
    const struct kafka_property *forced;
    // A producer's delivery reports. `context` is the struct kafka.
    void (*report)(rd_kafka_t *client, const rd_kafka_message_t *message, void *context);
};

// How far a connector has come in a partition.
struct kafka_place {
    int64_t next;       // the offset after everything that was read or confirmed
    int64_t record_end; // the offset after the last record that was read; 0: none
    uint32_t checksum;  // of that record
};

struct kafka_partition {
    int64_t low, high; // its first offset and its end, when they were last read
    struct kafka_place place;
};

struct kafka {
    struct connect_run *run;
    struct {
        KAFKA_FUNCTIONS(LIBRARY_POINTER)
    } api;
    rd_kafka_t *client; // NULL: not connected
    rd_kafka_topic_t *topic;
    const char *topic_name;
    char cluster[KAFKA_CLUSTER_SIZE];
    char identity[KAFKA_CLUSTER_SIZE + KAFKA_TOPIC_SIZE]; // CLUSTER/TOPIC

    enum run_outcome health;          // of the connections
    char trouble[KAFKA_TROUBLE_SIZE]; // librdkafka's last complaint about them

    struct instant recount_at; // when kafka_count_partitions is due
    int32_t partitions_count;
    struct kafka_partition partitions[KAFKA_PARTITIONS_MAX];
};

// Connects a zeroed or disconnected `kafka`, and counts the partitions. Their places stay.
// kafka_disconnect must follow, also after a failure.
enum run_outcome kafka_connect(struct kafka *kafka, struct connect_run *run,
                               const struct kafka_role *role) MUST_CHECK;
void kafka_disconnect(struct kafka *kafka);

// Fails at a signal, or if all brokers have been away: they may have come back with other data.
enum run_outcome kafka_check_health(struct kafka *kafka) MUST_CHECK;

// RUN_STOP if the error is a missing right, otherwise RUN_OUTAGE.
enum run_outcome kafka_fail(struct kafka *kafka, rd_kafka_resp_err_t err) MUST_CHECK;

// These ask the brokers for `partitions_count`, which never falls, each `low` and each `high`.
enum run_outcome kafka_count_partitions(struct kafka *kafka) MUST_CHECK;
enum run_outcome kafka_read_lows(struct kafka *kafka) MUST_CHECK;
enum run_outcome kafka_read_highs(struct kafka *kafka) MUST_CHECK;

// Sends each leader a request, without waiting for the answer.
void kafka_wake_leaders(struct kafka *kafka);

// Appends the cluster's id and the places as text, without a NUL.
enum run_outcome kafka_write_places(struct kafka *kafka, struct buffer *out) MUST_CHECK;

// Replaces the places with those of such a text. They are zero if `text` is NULL, or if it is that
// of another cluster or of more partitions, which sets *is_foreign_out.
enum run_outcome kafka_read_places(struct kafka *kafka, const char *text,
                                   bool *is_foreign_out) MUST_CHECK;

static inline bool kafka_has_prefix(struct bytes name, const char *prefix)
{
    return name.length >= strlen(prefix) && memcmp(name.data, prefix, strlen(prefix)) == 0;
}
