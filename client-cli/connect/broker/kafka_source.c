// Reads all partitions of a topic into one queue. The offsets are stored in weir, so there is no
// consumer group. Offsets alone cannot tell that a topic was restored or recreated and then filled
// again. So each partition resumes at its last record, which must be unchanged if it still exists.
#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>

#include "client-cli/common/clock.h"
#include "client-cli/connect/broker/kafka_record.h"
#include "client-cli/connect/source.h"
#include "proto/base/hash.h"

enum {
    POLL_MS = 100,
    // Before version 2.2, librdkafka sleeps for a second whenever its queue is full. A request
    // wakes it. These are quarters of the queue's limits.
    WAKE_RECORDS = 10000,
    WAKE_BYTES = 4 * 1024 * 1024,
};

struct kafka_source {
    struct source source;
    struct kafka kafka;
    rd_kafka_queue_t *queue;
    int32_t started_count; // the partitions below this are being fetched
    int32_t behind_count;
    bool is_behind[KAFKA_PARTITIONS_MAX]; // it has not been read up to its `high` yet
    size_t records_since_wake, bytes_since_wake;
    rd_kafka_message_t *message; // the last one from the queue
    struct kafka_record record;
    int32_t last_partition; // of the last record that was returned
    int64_t last_offset;
};

static const struct kafka_property defaults[] = {
    {"queued.min.messages", "40000"},
    {"queued.max.messages.kbytes", "16384"},
    // A whole answer is unpacked at once, into about 300 bytes more for each record. A larger
    // record still arrives.
    {"fetch.max.bytes", "262144"},
    {"fetch.queue.backoff.ms", "10"},
    {"fetch.wait.max.ms", "100"}, // other requests wait for a fetch
    {"check.crcs", "true"},
    {0},
};

static const struct kafka_property forced[] = {
    {"message.max.bytes", "1000"}, // for a consumer, only the lower limit of fetch.max.bytes
    {"isolation.level", "read_committed"},
    {"auto.offset.reset", "error"},
    {"enable.partition.eof", "true"},
    {"enable.auto.commit", "false"},
    {"enable.auto.offset.store", "false"},
    {"group.id", NULL},
    {0},
};

static void release_message(struct kafka_source *self)
{
    if (self->message) {
        self->kafka.api.rd_kafka_message_destroy(self->message);
        self->message = NULL;
    }
}

static void set_behind(struct kafka_source *self, int32_t index, bool is_behind)
{
    self->behind_count += is_behind - self->is_behind[index];
    self->is_behind[index] = is_behind;
}

// --- Starting ---

// Stops, or moves the place to the partition's beginning if the user has allowed that.
static enum run_outcome handle_restore(struct kafka *kafka, int32_t index, const char *finding)
{
    if (!kafka->run->options->continues_after_restore) {
        return run_fail(kafka->run, RUN_STOP,
                        "partition %" PRId32 " of %s %s, so Kafka was restored or the topic "
                        "replaced; --on-restore continue reads it from its beginning, which may "
                        "store records twice",
                        index, kafka->topic_name, finding);
    }
    run_say(kafka->run,
            "partition %" PRId32 " of %s %s; reading it from its beginning, which may store "
            "records twice",
            index, kafka->topic_name, finding);
    kafka->partitions[index].place = (struct kafka_place){.next = kafka->partitions[index].low};
    return RUN_OK;
}

static enum run_outcome check_range(struct kafka *kafka, int32_t index)
{
    struct kafka_partition *partition = &kafka->partitions[index];
    if (partition->place.next > partition->high) {
        return handle_restore(kafka, index, "ends before the stored offset");
    }
    if (partition->place.next >= partition->low) {
        return RUN_OK;
    }
    struct reason loss;
    (void)reason_set(&loss, ERR_IO,
                     "Kafka removed offsets %" PRId64 " to %" PRId64 " of partition %" PRId32
                     " before they were read",
                     partition->place.next, partition->low - 1, index);
    if (!kafka->run->options->continues_after_gone) {
        return run_fail(kafka->run, RUN_GONE, "%s; --on-gone continue goes on without them",
                        loss.text);
    }
    run_say(kafka->run, "%s", loss.text);
    partition->place = (struct kafka_place){.next = partition->low};
    return RUN_OK;
}

static enum run_outcome start_partition(struct kafka_source *self, int32_t index)
{
    struct kafka *kafka = &self->kafka;
    enum run_outcome outcome = check_range(kafka, index);
    if (outcome != RUN_OK) {
        return outcome;
    }
    const struct kafka_partition *partition = &kafka->partitions[index];
    const struct kafka_place *place = &partition->place;
    int64_t offset = place->record_end > partition->low ? place->record_end - 1 : place->next;
    set_behind(self, index, offset < partition->high);
    if (kafka->api.rd_kafka_consume_start_queue(kafka->topic, index, offset, self->queue) < 0) {
        return kafka_fail(kafka, kafka->api.rd_kafka_last_error());
    }
    return RUN_OK;
}

static enum run_outcome start_partitions(struct kafka_source *self)
{
    for (; self->started_count < self->kafka.partitions_count; self->started_count++) {
        enum run_outcome outcome = start_partition(self, self->started_count);
        if (outcome != RUN_OK) {
            return outcome;
        }
    }
    return RUN_OK;
}

// The queue drops the records of a stopped partition.
static void stop_partitions(struct kafka_source *self)
{
    release_message(self);
    while (self->started_count > 0) {
        self->kafka.api.rd_kafka_consume_stop(self->kafka.topic, --self->started_count);
    }
}

static enum run_outcome survey_topic(struct kafka *kafka)
{
    enum run_outcome outcome = kafka_count_partitions(kafka);
    if (outcome == RUN_OK) {
        outcome = kafka_read_lows(kafka);
    }
    return outcome == RUN_OK ? kafka_read_highs(kafka) : outcome;
}

static enum run_outcome source_resume(struct source *source, const char *position)
{
    struct kafka_source *self = (struct kafka_source *)source;
    struct kafka *kafka = &self->kafka;
    stop_partitions(self);
    enum run_outcome outcome = survey_topic(kafka);
    if (outcome != RUN_OK) {
        return outcome;
    }
    bool is_foreign;
    outcome = kafka_read_places(kafka, position, &is_foreign);
    for (int32_t i = 0; outcome == RUN_OK && i < kafka->partitions_count; i++) {
        struct kafka_partition *partition = &kafka->partitions[i];
        if (is_foreign) {
            outcome = handle_restore(kafka, i, "belongs to another cluster or a smaller topic");
        } else if (!position) {
            partition->place.next =
                kafka->run->options->starts_at_end ? partition->high : partition->low;
        }
    }
    return outcome == RUN_OK ? start_partitions(self) : outcome;
}

// --- Reading ---

// Finds new partitions, and those without a leader, about which the queue says nothing.
static enum run_outcome watch_topic(struct kafka_source *self)
{
    struct kafka *kafka = &self->kafka;
    enum run_outcome outcome = kafka_check_health(kafka);
    if (outcome != RUN_OK || !instant_reached(kafka->recount_at, clock_now())) {
        return outcome;
    }
    if (kafka->run->options->is_once) { // its goal must not move
        kafka->recount_at = instant_add(clock_now(), duration_ms(RUN_RECHECK_MS));
        return kafka_read_lows(kafka);
    }
    outcome = survey_topic(kafka);
    return outcome == RUN_OK ? start_partitions(self) : outcome;
}

static void keep_fetching(struct kafka_source *self)
{
    self->bytes_since_wake += self->message->len;
    if (++self->records_since_wake >= WAKE_RECORDS || self->bytes_since_wake >= WAKE_BYTES) {
        self->records_since_wake = self->bytes_since_wake = 0;
        kafka_wake_leaders(&self->kafka);
    }
}

static enum run_outcome restart_refilled(struct kafka_source *self, int32_t index)
{
    enum run_outcome outcome = handle_restore(&self->kafka, index, "has other records than before");
    if (outcome != RUN_OK) {
        return outcome;
    }
    self->kafka.api.rd_kafka_consume_stop(self->kafka.topic, index);
    return start_partition(self, index);
}

// Leaves *record_out alone unless the message is a new record.
static enum run_outcome take_message(struct kafka_source *self, struct source_record *record_out)
{
    struct kafka *kafka = &self->kafka;
    const rd_kafka_message_t *message = self->message;
    bool is_end = message->err == RD_KAFKA_RESP_ERR__PARTITION_EOF;
    if (message->err == RD_KAFKA_RESP_ERR__AUTO_OFFSET_RESET) { // the next attempt finds out why
        return kafka_fail(kafka, RD_KAFKA_RESP_ERR_OFFSET_OUT_OF_RANGE);
    }
    if (message->err && !is_end) {
        return kafka_fail(kafka, message->err);
    }
    assert(message->partition >= 0 && message->partition < self->started_count);
    struct kafka_place *place = &kafka->partitions[message->partition].place;
    int64_t next = is_end ? message->offset : message->offset + 1;
    if (next >= kafka->partitions[message->partition].high) {
        set_behind(self, message->partition, false);
    }
    if (is_end) { // passes aborted records and the markers of transactions
        place->next = next > place->next ? next : place->next;
        return RUN_OK;
    }
    keep_fetching(self);
    uint64_t time_ms = (uint64_t)kafka->api.rd_kafka_message_timestamp(message, NULL);
    uint32_t checksum = (uint32_t)hash64_keyed(bytes_of(message->payload, message->len), time_ms);
    if (next <= place->next) {
        bool is_same = next == place->record_end && checksum == place->checksum;
        return is_same ? RUN_OK : restart_refilled(self, message->partition);
    }
    *place = (struct kafka_place){.next = next, .record_end = next, .checksum = checksum};
    self->last_partition = message->partition;
    self->last_offset = message->offset;
    if (kafka_record_is_echo(kafka, message)) {
        record_out->found = SOURCE_ECHO;
    } else if (kafka_record_convert(&self->record, kafka, message, &record_out->draft) == RUN_OK) {
        record_out->found = SOURCE_EVENT;
    } else {
        record_out->found = SOURCE_MISFIT;
    }
    return RUN_OK;
}

static enum run_outcome source_next(struct source *source, uint32_t wait_ms,
                                    struct source_record *record_out)
{
    struct kafka_source *self = (struct kafka_source *)source;
    struct kafka *kafka = &self->kafka;
    record_out->found = SOURCE_NOTHING;
    while (self->behind_count > 0 || !kafka->run->options->is_once) {
        release_message(self);
        uint32_t step_ms = wait_ms < POLL_MS ? wait_ms : POLL_MS;
        wait_ms -= step_ms;
        self->message = kafka->api.rd_kafka_consume_queue(self->queue, (int)step_ms);
        if (self->message) {
            enum run_outcome outcome = take_message(self, record_out);
            if (outcome != RUN_OK || record_out->found != SOURCE_NOTHING) {
                return outcome;
            }
        } else if (wait_ms == 0 || *kafka->run->cli->signal) {
            break;
        }
    }
    record_out->found = self->behind_count > 0 ? SOURCE_NOTHING : SOURCE_CAUGHT_UP;
    return RUN_OK;
}

static void source_describe(const struct source *source, struct reason *text_out)
{
    const struct kafka_source *self = (const struct kafka_source *)source;
    (void)reason_set(text_out, ERR_INVALID, "offset %" PRId64 " of partition %" PRId32,
                     self->last_offset, self->last_partition);
}

// The topic is watched here, so that records from after an unnoticed outage are never stored.
static enum run_outcome source_position(struct source *source, struct buffer *out)
{
    struct kafka_source *self = (struct kafka_source *)source;
    enum run_outcome outcome = watch_topic(self);
    return outcome == RUN_OK ? kafka_write_places(&self->kafka, out) : outcome;
}

static void source_close(struct source *source)
{
    struct kafka_source *self = (struct kafka_source *)source;
    stop_partitions(self);
    if (self->queue) {
        self->kafka.api.rd_kafka_queue_destroy(self->queue);
    }
    kafka_disconnect(&self->kafka);
    free(self);
}

enum run_outcome kafka_source_open(struct connect_run *run, struct source **source_out)
{
    static const struct kafka_role role = {RD_KAFKA_CONSUMER, defaults, forced};
    if (run->node.cluster.may_lack_former) { // echoes would not be recognised
        return run_fail(run, RUN_OUTAGE, "the node is still catching up with its cluster");
    }
    struct kafka_source *self = calloc(1, sizeof *self);
    if (!self) {
        return run_fail(run, RUN_NO_MEMORY, "out of memory");
    }
    enum run_outcome outcome = kafka_connect(&self->kafka, run, &role);
    if (outcome != RUN_OK) {
        source_close(&self->source);
        return outcome;
    }
    self->queue = self->kafka.api.rd_kafka_queue_new(self->kafka.client);
    uint64_t shape = hash64_keyed(bytes_of_text(run->options->into), run->options->appends_key);
    self->source = (struct source){
        .definition = hash64_keyed(bytes_of_text(self->kafka.topic_name), shape),
        .resume = source_resume,
        .next = source_next,
        .describe = source_describe,
        .position = source_position,
        .disconnect = source_close,
    };
    *source_out = &self->source;
    return RUN_OK;
}
