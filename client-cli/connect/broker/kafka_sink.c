// Sends events to a topic. The idempotent producer keeps each partition's order, and gives up at
// the first refusal, so that no event overtakes a refused one. The confirmed offsets are stored
// with the position: a partition that ends before them has lost events.
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "client-cli/common/clock.h"
#include "client-cli/common/views.h"
#include "client-cli/connect/broker/kafka.h"
#include "client-cli/connect/sink.h"
#include "proto/base/hash.h"
#include "proto/base/list.h"
#include "proto/text/calendar.h"

enum {
    POLL_MS = 100,
    EVENTS_MAX = 8000,
    HEADERS_USUAL = 8,
    SMALLER_GROUP_BYTES = 256 * 1024,
};

struct kafka_sink {
    struct sink sink;
    struct kafka kafka;
    struct buffer receipt;
    bool has_accepted_loss;
    unsigned group_bytes; // replaces librdkafka's batch.size, unless it is 0

    // Of the present producer.
    bool has_greeted[KAFKA_PARTITIONS_MAX]; // the partition has confirmed a record
    size_t unconfirmed;
    rd_kafka_resp_err_t failure;
    bool has_shrunk; // a record got an offset that an earlier one had
};

// --- The producer ---

static bool is_too_large(rd_kafka_resp_err_t err)
{
    return err == RD_KAFKA_RESP_ERR_MSG_SIZE_TOO_LARGE ||
           err == RD_KAFKA_RESP_ERR_RECORD_LIST_TOO_LARGE;
}

static bool is_misfit(rd_kafka_resp_err_t err)
{
    return is_too_large(err) || err == RD_KAFKA_RESP_ERR_INVALID_RECORD ||
           err == RD_KAFKA_RESP_ERR_INVALID_TIMESTAMP;
}

// The broker's first error is the cause. librdkafka's own, which are negative, may follow from it.
static void note_failure(struct kafka_sink *self, rd_kafka_resp_err_t err)
{
    if (!self->failure || (self->failure < 0 && err > 0)) {
        self->failure = err;
    }
}

static void note_report(rd_kafka_t *client, const rd_kafka_message_t *message, void *context)
{
    struct kafka_sink *self = container_of(context, struct kafka_sink, kafka);
    self->unconfirmed--;
    if (message->err) {
        note_failure(self, message->err);
    } else if (message->offset >= 0) { // a repeated request may be confirmed without offsets
        struct kafka_place *place = &self->kafka.partitions[message->partition].place;
        self->has_shrunk |= message->offset < place->next;
        place->next = message->offset + 1;
    }
}

static enum run_outcome open_producer(struct kafka_sink *self, struct connect_run *run)
{
    static const struct kafka_property defaults[] = {
        {"message.max.bytes", "100000000"}, // the topic's limit decides
        {"linger.ms", "100"},               // each batch is flushed
        {0},
    };
    char group_bytes[16];
    snprintf(group_bytes, sizeof group_bytes, "%u", self->group_bytes);
    const struct kafka_property forced[] = {
        {"enable.idempotence", "true"},
        {"enable.gapless.guarantee", "true"},
        {"acks", "all"},
        {"message.timeout.ms", "0"}, // a record that expires would leave a gap
        {"delivery.report.only.error", "false"},
        {"queue.buffering.max.messages", "100000"}, // room for any batch
        {"queue.buffering.max.kbytes", "100000"},
        {"transactional.id", NULL},
        {"isolation.level", "read_uncommitted"}, // others' open transactions must not lower `high`
        {self->group_bytes ? "batch.size" : NULL, group_bytes},
        {0},
    };
    memset(self->has_greeted, 0, sizeof self->has_greeted);
    self->unconfirmed = 0;
    self->failure = RD_KAFKA_RESP_ERR_NO_ERROR;
    const struct kafka_role role = {RD_KAFKA_PRODUCER, defaults, forced, note_report};
    return kafka_connect(&self->kafka, run, &role);
}

static void close_producer(struct kafka_sink *self)
{
    struct kafka *kafka = &self->kafka;
    if (kafka->client && self->unconfirmed > 0) {
        kafka->api.rd_kafka_purge(kafka->client,
                                  RD_KAFKA_PURGE_F_QUEUE | RD_KAFKA_PURGE_F_INFLIGHT);
        kafka->api.rd_kafka_poll(kafka->client, 0);
    }
    kafka_disconnect(kafka);
}

static enum run_outcome await_reports(struct kafka_sink *self)
{
    struct kafka *kafka = &self->kafka;
    const struct duration timeout = duration_ms(run_timeout_ms(kafka->run, RUN_SILENCE_MS));
    struct instant progress_at = clock_now();
    while (self->unconfirmed > 0 && self->failure <= 0) {
        size_t before = self->unconfirmed;
        kafka->api.rd_kafka_flush(kafka->client, POLL_MS);
        enum run_outcome outcome = kafka_check_health(kafka);
        if (outcome != RUN_OK) {
            return outcome;
        }
        progress_at = self->unconfirmed < before ? clock_now() : progress_at;
        if (instant_reached(instant_add(progress_at, timeout), clock_now())) {
            run_note_timeout(kafka->run);
            return run_fail(kafka->run, RUN_OUTAGE,
                            "Kafka confirms nothing; check the leaders and in-sync replicas of %s",
                            kafka->topic_name);
        }
    }
    if (is_misfit(self->failure)) {
        return run_fail(kafka->run, RUN_MISFIT, "%s", kafka->api.rd_kafka_err2str(self->failure));
    }
    if (self->failure < 0) {
        struct reason text;
        note_failure(self,
                     kafka->api.rd_kafka_fatal_error(kafka->client, text.text, sizeof text.text));
    }
    return self->failure ? kafka_fail(kafka, self->failure) : RUN_OK;
}

// --- Records ---

static void add_header(struct kafka *kafka, rd_kafka_headers_t *headers, const char *name,
                       const char *value)
{
    kafka->api.rd_kafka_header_add(headers, name, -1, value, -1);
}

static rd_kafka_headers_t *make_headers(struct kafka *kafka, const struct weir_event *event,
                                        const struct message_ids *ids)
{
    rd_kafka_headers_t *headers = kafka->api.rd_kafka_headers_new(HEADERS_USUAL);
    char text[MESSAGE_ID_SIZE];
    message_id_format(ids, event, text);
    add_header(kafka, headers, "weir-id", text);
    add_header(kafka, headers, KAFKA_HEADER_CLUSTER, kafka->run->node.cluster.id);
    kafka->api.rd_kafka_header_add(headers, "weir-namespace", -1, event->name.data,
                                   (ssize_t)event->name.length);
    timestamp_format(event->timestamp_ms, text);
    add_header(kafka, headers, "weir-time", text);
    if (event->number != 0) {
        snprintf(text, sizeof text, "%" PRIu64, event->number);
        add_header(kafka, headers, "weir-number", text);
    }
    if (!id_is_none(event->parent)) {
        weir_id_format(event->parent, text);
        add_header(kafka, headers, "weir-parent", text);
    }
    add_header(kafka, headers, KAFKA_HEADER_TOPIC, kafka->topic_name);
    struct weir_attribute attribute;
    for (size_t at = 0; weir_event_attribute(event, &at, &attribute) == 0;) {
        struct bytes name = bytes_from(attribute.key);
        if (!bytes_equal(name, bytes_of_text(ATTRIBUTE_PARENT)) &&
            !kafka_has_prefix(name, "weir-") && !kafka_has_prefix(name, "kafka-")) {
            kafka->api.rd_kafka_header_add(headers, attribute.key.data, (ssize_t)name.length,
                                           attribute.value.data, (ssize_t)attribute.value.length);
        }
    }
    return headers;
}

static bool has_attribute(const struct weir_event *event, const char *name, const char *value)
{
    struct weir_attribute found;
    return weir_event_find(event, name, &found) == 0 &&
           bytes_equal(bytes_from(found.value), bytes_of_text(value));
}

static enum run_outcome send_event(struct kafka_sink *self, const struct weir_event *event,
                                   const struct message_ids *ids)
{
    struct kafka *kafka = &self->kafka;
    int32_t partition = kafka->api.rd_kafka_msg_partitioner_murmur2(
        kafka->topic, event->name.data, event->name.length, kafka->partitions_count, NULL, NULL);
    bool is_null = event->data.length == 0 && has_attribute(event, KAFKA_ATTRIBUTE_NULL, "true");
    void *value = is_null ? NULL : (void *)event->data.data;
    rd_kafka_headers_t *headers = make_headers(kafka, event, ids);
    rd_kafka_resp_err_t err = kafka->api.rd_kafka_producev(
        kafka->client, RD_KAFKA_V_RKT(kafka->topic), RD_KAFKA_V_PARTITION(partition),
        RD_KAFKA_V_MSGFLAGS(RD_KAFKA_MSG_F_COPY),
        RD_KAFKA_V_KEY(event->name.data, event->name.length),
        RD_KAFKA_V_VALUE(value, event->data.length), RD_KAFKA_V_TIMESTAMP(event->timestamp_ms),
        RD_KAFKA_V_HEADERS(headers), RD_KAFKA_V_END);
    if (err) {
        kafka->api.rd_kafka_headers_destroy(headers);
        note_failure(self, err);
        return await_reports(self);
    }
    self->unconfirmed++;
    if (self->has_greeted[partition]) {
        return RUN_OK;
    }
    // A partition takes any sequence number from a producer that it does not know. If it refused
    // the first request, it would still accept the second.
    self->has_greeted[partition] = true;
    return await_reports(self);
}

static enum run_outcome send_batch(struct kafka_sink *self, struct sink_batch *batch)
{
    for (size_t i = 0; i < batch->count; i++) {
        if (has_attribute(&batch->events[i], KAFKA_ATTRIBUTE_SOURCE, self->kafka.identity)) {
            batch->ignored++;
            continue;
        }
        enum run_outcome outcome = send_event(self, &batch->events[i], batch->ids);
        if (outcome != RUN_OK) {
            return outcome;
        }
    }
    return await_reports(self);
}

// A refusal ends the producer. Kafka applies a topic's size limit to a whole group of records, so
// the next producer makes smaller groups, unless a single event was too large.
static void recover_from_misfit(struct kafka_sink *self, size_t events_count)
{
    if (events_count == 1) {
        self->group_bytes = 0;
    } else if (is_too_large(self->failure)) {
        self->group_bytes = self->group_bytes ? self->group_bytes / 4 + 1 : SMALLER_GROUP_BYTES;
    }
    close_producer(self);
}

// --- Losses in Kafka ---

static enum run_outcome handle_loss(struct kafka_sink *self)
{
    struct kafka *kafka = &self->kafka;
    run_fail(kafka->run, RUN_STOP,
             "the topic %s lacks events that Kafka had confirmed, so it was restored or replaced",
             kafka->topic_name);
    if (!kafka->run->options->continues_after_restore) {
        return run_fail(kafka->run, RUN_STOP,
                        "%s. --reset sends all events again; --on-restore continue goes on "
                        "without them",
                        kafka->run->failure);
    }
    run_say(kafka->run, "%s; going on", kafka->run->failure);
    self->has_accepted_loss = true;
    return RUN_OK;
}

// It precedes every batch, whose records could hide that the topic was shorter.
static enum run_outcome check_topic(struct kafka_sink *self)
{
    struct kafka *kafka = &self->kafka;
    enum run_outcome outcome =
        kafka->client ? kafka_check_health(kafka) : open_producer(self, kafka->run);
    if (outcome == RUN_OK && instant_reached(kafka->recount_at, clock_now())) {
        outcome = kafka_count_partitions(kafka);
    }
    if (outcome != RUN_OK || (outcome = kafka_read_highs(kafka)) != RUN_OK) {
        return outcome;
    }
    bool has_lost = false;
    for (int32_t i = 0; i < kafka->partitions_count; i++) {
        struct kafka_partition *partition = &kafka->partitions[i];
        if (partition->place.next > partition->high) {
            partition->place.next = partition->high;
            has_lost = true;
        }
    }
    return has_lost ? handle_loss(self) : RUN_OK;
}

// --- The sink ---

static enum run_outcome sink_resume(struct sink *sink, const char *receipt, bool *is_outdated_out)
{
    struct kafka_sink *self = (struct kafka_sink *)sink;
    bool is_foreign;
    enum run_outcome outcome = kafka_read_places(&self->kafka, receipt, &is_foreign);
    if (outcome != RUN_OK) {
        return outcome;
    }
    outcome = is_foreign ? handle_loss(self) : check_topic(self);
    *is_outdated_out = self->has_accepted_loss;
    return outcome;
}

static enum run_outcome sink_write(struct sink *sink, struct sink_batch *batch)
{
    struct kafka_sink *self = (struct kafka_sink *)sink;
    enum run_outcome outcome = check_topic(self);
    if (outcome == RUN_OK) {
        outcome = send_batch(self, batch);
    }
    if (outcome == RUN_MISFIT) {
        recover_from_misfit(self, batch->count);
    }
    if (outcome == RUN_OK && self->has_shrunk) {
        self->has_shrunk = false;
        outcome = handle_loss(self);
    }
    if (outcome != RUN_OK) {
        return outcome;
    }
    buffer_clear(&self->receipt);
    outcome = kafka_write_places(&self->kafka, &self->receipt);
    batch->receipt = buffer_bytes(&self->receipt);
    return outcome;
}

static enum run_outcome sink_idle(struct sink *sink)
{
    struct kafka_sink *self = (struct kafka_sink *)sink;
    return instant_reached(self->kafka.recount_at, clock_now()) ? check_topic(self) : RUN_OK;
}

static void sink_close(struct sink *sink)
{
    struct kafka_sink *self = (struct kafka_sink *)sink;
    close_producer(self);
    buffer_deinit(&self->receipt);
    free(self);
}

enum run_outcome kafka_sink_open(struct connect_run *run, struct sink **sink_out)
{
    struct kafka_sink *self = calloc(1, sizeof *self);
    if (!self) {
        return run_fail(run, RUN_NO_MEMORY, "out of memory");
    }
    enum run_outcome outcome = open_producer(self, run);
    if (outcome != RUN_OK) {
        sink_close(&self->sink);
        return outcome;
    }
    uint64_t hash =
        hash64_keyed(bytes_of_text(self->kafka.topic_name), hash64(bytes_of_text("to Kafka")));
    self->sink = (struct sink){
        .patterns = &run->options->patterns,
        .definition = hash,
        .owner = (uint32_t)hash,
        .events_max = EVENTS_MAX,
        .resume = sink_resume,
        .write = sink_write,
        .idle = sink_idle,
        .disconnect = sink_close,
    };
    *sink_out = &self->sink;
    return RUN_OK;
}
