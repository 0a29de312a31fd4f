// librdkafka hides outages: it reconnects and retries for ever. A connector must report them, and
// check the topic again afterwards. So its complaints are collected here, and end the attempt.
#include "client-cli/connect/broker/kafka.h"

#include <assert.h>
#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "client-cli/common/clock.h"
#include "client-cli/common/whole_file.h"

#define SCHEME "kafka://"
#define TOPIC_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-"

enum {
    CONFIG_BYTES_MAX = 1024 * 1024,
    FIRST_WAIT_MS = 500,
    LONGEST_WAIT_MS = 30000, // as in Kafka's own clients
    TRIES_MAX = 5,
    LONG_TRY = 4, // a request that fails only in this try or a later one has met a slow broker
    RETRY_PAUSE_MS = 200, // lets a change of leader pass
    SCRAM_FIXED_VERSION = 0x02060100,
};

// --- Failures ---

static void note_error(rd_kafka_t *client, int err, const char *text, void *context)
{
    struct kafka *kafka = context;
    if (kafka->health == RUN_STOP || err == RD_KAFKA_RESP_ERR__FATAL) {
        return; // the delivery reports have the cause of a fatal error
    }
    if (err == RD_KAFKA_RESP_ERR__ALL_BROKERS_DOWN) {
        kafka->health = RUN_OUTAGE;
        return;
    }
    // Without the timings at its end, a repeated complaint is printed only once.
    const char *timings = strstr(text, " (after ");
    snprintf(kafka->trouble, sizeof kafka->trouble, "%.*s",
             timings ? (int)(timings - text) : KAFKA_TROUBLE_SIZE - 1, text);
    // A connection that breaks during a login has the same codes as a refusal.
    if ((err == RD_KAFKA_RESP_ERR__AUTHENTICATION && !strstr(text, "Local: ")) ||
        (err == RD_KAFKA_RESP_ERR__SSL && strstr(text, "certificate verify failed"))) {
        kafka->health = RUN_STOP;
    }
}

// Older versions of librdkafka repeat a nonce. Kafka 4 refuses that with the same words as a wrong
// password, so the message must name both causes.
static enum run_outcome explain_refused_login(struct kafka *kafka)
{
    if (strstr(kafka->trouble, "invalid credentials with SASL mechanism SCRAM") &&
        kafka->api.rd_kafka_version() < SCRAM_FIXED_VERSION) {
        return run_fail(kafka->run, RUN_STOP,
                        "cannot log in to Kafka: with SCRAM, Kafka 4 refuses librdkafka before "
                        "2.6.1 even if the password is right, and this system has %s. Install a "
                        "newer librdkafka, or use another mechanism. With an older Kafka, check "
                        "--kafka-config (%s)",
                        kafka->api.rd_kafka_version_str(), kafka->trouble);
    }
    return run_fail(kafka->run, RUN_STOP, "cannot log in to Kafka: %s; check --kafka-config",
                    kafka->trouble);
}

enum run_outcome kafka_check_health(struct kafka *kafka)
{
    kafka->api.rd_kafka_poll(kafka->client, 0);
    if (*kafka->run->cli->signal) {
        return run_fail(kafka->run, RUN_OUTAGE, "interrupted");
    }
    if (kafka->health == RUN_STOP) {
        return explain_refused_login(kafka);
    }
    if (kafka->health == RUN_OUTAGE) {
        return run_fail(kafka->run, RUN_OUTAGE, "cannot reach Kafka: %s",
                        kafka->trouble[0] ? kafka->trouble : "the connection was closed");
    }
    return RUN_OK;
}

enum run_outcome kafka_fail(struct kafka *kafka, rd_kafka_resp_err_t err)
{
    if (err == RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART || err == RD_KAFKA_RESP_ERR__UNKNOWN_TOPIC) {
        return run_fail(kafka->run, RUN_OUTAGE, "Kafka has no topic %s; create it",
                        kafka->topic_name);
    }
    bool is_denied = err == RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED ||
                     err == RD_KAFKA_RESP_ERR_CLUSTER_AUTHORIZATION_FAILED;
    return run_fail(kafka->run, is_denied ? RUN_STOP : RUN_OUTAGE, "Kafka's topic %s: %s%s",
                    kafka->topic_name, kafka->api.rd_kafka_err2str(err),
                    is_denied ? "; check Kafka's ACLs and the login in --kafka-config" : "");
}

// --- Requests ---

typedef rd_kafka_resp_err_t kafka_request(struct kafka *kafka, int wait_ms);

// A signal cannot interrupt a request, so the first waits are short. A failed connection gets a
// second wait, in which librdkafka tries the host's other addresses.
static enum run_outcome retry_request(struct kafka *kafka, kafka_request *request)
{
    uint32_t wait_ms = run_timeout_ms(kafka->run, FIRST_WAIT_MS);
    for (int try = 1;; try++, wait_ms *= 2) {
        rd_kafka_resp_err_t err =
            request(kafka, wait_ms < LONGEST_WAIT_MS ? (int)wait_ms : LONGEST_WAIT_MS);
        if (!err) {
            return RUN_OK;
        }
        enum run_outcome health = kafka_check_health(kafka);
        bool is_down = health != RUN_OK && (try > 1 || *kafka->run->cli->signal);
        if (is_down || try == TRIES_MAX) {
            if (try >= LONG_TRY && (is_down || err == RD_KAFKA_RESP_ERR__TIMED_OUT ||
                                    err == RD_KAFKA_RESP_ERR__TRANSPORT)) {
                run_note_timeout(kafka->run);
            }
            return is_down ? health : kafka_fail(kafka, err);
        }
        if (run_pause(kafka->run, RETRY_PAUSE_MS) != RUN_OK) {
            return RUN_OUTAGE;
        }
    }
}

static rd_kafka_resp_err_t request_partitions(struct kafka *kafka, int wait_ms)
{
    const rd_kafka_metadata_t *metadata;
    rd_kafka_resp_err_t err =
        kafka->api.rd_kafka_metadata(kafka->client, 0, kafka->topic, &metadata, wait_ms);
    if (err) {
        return err;
    }
    err = metadata->topic_cnt == 1 ? metadata->topics->err : RD_KAFKA_RESP_ERR__UNKNOWN_TOPIC;
    int count = err ? 0 : metadata->topics->partition_cnt;
    kafka->api.rd_kafka_metadata_destroy(metadata);
    if (count == 0 || count < kafka->partitions_count) {
        return err ? err : RD_KAFKA_RESP_ERR__UNKNOWN_PARTITION;
    }
    kafka->partitions_count = count;
    return RD_KAFKA_RESP_ERR_NO_ERROR;
}

enum run_outcome kafka_count_partitions(struct kafka *kafka)
{
    enum run_outcome outcome = retry_request(kafka, request_partitions);
    kafka->recount_at = instant_add(clock_now(), duration_ms(RUN_RECHECK_MS));
    if (kafka->partitions_count > KAFKA_PARTITIONS_MAX) {
        kafka->partitions_count = KAFKA_PARTITIONS_MAX;
        return run_fail(kafka->run, RUN_STOP,
                        "the topic %s has over %d partitions; use a smaller topic",
                        kafka->topic_name, KAFKA_PARTITIONS_MAX);
    }
    return outcome;
}

// Kafka takes the beginning and the end as special times, in one request for each leader.
static rd_kafka_resp_err_t request_offsets(struct kafka *kafka, int64_t which, int wait_ms)
{
    rd_kafka_topic_partition_list_t *list =
        kafka->api.rd_kafka_topic_partition_list_new(kafka->partitions_count);
    for (int32_t i = 0; i < kafka->partitions_count; i++) {
        kafka->api.rd_kafka_topic_partition_list_add(list, kafka->topic_name, i)->offset = which;
    }
    rd_kafka_resp_err_t err = kafka->api.rd_kafka_offsets_for_times(kafka->client, list, wait_ms);
    for (int i = 0; !err && i < list->cnt; i++) {
        const rd_kafka_topic_partition_t *found = &list->elems[i];
        struct kafka_partition *partition = &kafka->partitions[found->partition];
        if (found->err || found->offset < 0) {
            err = found->err ? found->err : RD_KAFKA_RESP_ERR_LEADER_NOT_AVAILABLE;
        } else if (which == RD_KAFKA_OFFSET_END) {
            partition->high = found->offset;
        } else {
            partition->low = found->offset;
        }
    }
    kafka->api.rd_kafka_topic_partition_list_destroy(list);
    return err;
}

static rd_kafka_resp_err_t request_lows(struct kafka *kafka, int wait_ms)
{
    return request_offsets(kafka, RD_KAFKA_OFFSET_BEGINNING, wait_ms);
}

static rd_kafka_resp_err_t request_highs(struct kafka *kafka, int wait_ms)
{
    return request_offsets(kafka, RD_KAFKA_OFFSET_END, wait_ms);
}

enum run_outcome kafka_read_lows(struct kafka *kafka)
{
    return retry_request(kafka, request_lows);
}

enum run_outcome kafka_read_highs(struct kafka *kafka)
{
    return retry_request(kafka, request_highs);
}

void kafka_wake_leaders(struct kafka *kafka)
{
    (void)request_lows(kafka, 0);
}

// --- Configuration ---

// A property that this version of the library lacks is left out.
static void set_properties(struct kafka *kafka, rd_kafka_conf_t *config,
                           const struct kafka_property *properties)
{
    for (const struct kafka_property *at = properties; at->name; at++) {
        rd_kafka_conf_res_t result =
            kafka->api.rd_kafka_conf_set(config, at->name, at->value, NULL, 0);
        assert(result != RD_KAFKA_CONF_INVALID);
    }
}

// The usual values are librdkafka's defaults.
static void set_timeouts(struct kafka *kafka, rd_kafka_conf_t *config)
{
    static const struct {
        const char *name;
        uint32_t usual_ms;
    } timeouts[] = {
        {"api.version.request.timeout.ms", 10000},
        {"socket.connection.setup.timeout.ms", 30000},
        {"socket.timeout.ms", 60000},
    };
    for (size_t i = 0; i < sizeof timeouts / sizeof *timeouts; i++) {
        char ms[sizeof "4294967295"];
        snprintf(ms, sizeof ms, "%" PRIu32, run_timeout_ms(kafka->run, timeouts[i].usual_ms));
        set_properties(kafka, config, (struct kafka_property[]){{timeouts[i].name, ms}, {0}});
    }
}

static char *trim_spaces(char *text)
{
    size_t length = strlen(text);
    while (length > 0 && isspace((unsigned char)text[length - 1])) {
        text[--length] = '\0';
    }
    return text + strspn(text, " \t");
}

// The messages quote nothing from the file, since any part of a wrong line may be a secret.
static enum run_outcome set_lines(struct kafka *kafka, rd_kafka_conf_t *config, char *text)
{
    static const char byte_order_mark[] = "\xef\xbb\xbf";
    if (kafka_has_prefix(bytes_of_text(text), byte_order_mark)) {
        text += strlen(byte_order_mark);
    }
    for (size_t number = 1; text; number++) {
        char *rest = trim_spaces(strsep(&text, "\n"));
        if (rest[0] == '\0' || rest[0] == '#') {
            continue;
        }
        const char *name = trim_spaces(strsep(&rest, "="));
        struct reason ignored;
        rd_kafka_conf_res_t result =
            rest ? kafka->api.rd_kafka_conf_set(config, name, trim_spaces(rest), ignored.text,
                                                sizeof ignored.text)
                 : RD_KAFKA_CONF_UNKNOWN;
        if (result != RD_KAFKA_CONF_OK) {
            return run_fail(kafka->run, RUN_STOP, "%s, line %zu: %s; see librdkafka's properties",
                            kafka->run->options->kafka_config, number,
                            result == RD_KAFKA_CONF_UNKNOWN
                                ? "expected NAME=VALUE with a known name"
                                : "the property or its value is not supported");
        }
    }
    return RUN_OK;
}

static enum run_outcome set_file(struct kafka *kafka, rd_kafka_conf_t *config, const char *path)
{
    __attribute__((cleanup(buffer_deinit))) struct buffer text = {0};
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    bool is_read = fd >= 0 && read_whole(fd, CONFIG_BYTES_MAX, &text) &&
                   buffer_append(&text, bytes_of("", 1)) == 0;
    int error = errno;
    if (fd >= 0) {
        close(fd);
    }
    if (!is_read) {
        return run_fail(kafka->run, RUN_STOP, "cannot read %s: %s", path, strerror(error));
    }
    if (memchr(text.data, '\0', text.length - 1)) {
        return run_fail(kafka->run, RUN_STOP, "%s is not text; save it as UTF-8", path);
    }
    return set_lines(kafka, config, (char *)text.data);
}

static enum run_outcome set_url(struct kafka *kafka, rd_kafka_conf_t *config)
{
    const char *hosts = kafka->run->options->url + strlen(SCHEME);
    size_t hosts_length = strcspn(hosts, "/@");
    const char *topic = hosts[hosts_length] == '/' ? hosts + hosts_length + 1 : "";
    size_t length = strspn(topic, TOPIC_CHARACTERS);
    if (hosts_length == 0 || length == 0 || length >= KAFKA_TOPIC_SIZE || topic[length] != '\0') {
        return run_fail(kafka->run, RUN_STOP,
                        "expected " SCHEME "HOST[:PORT][,...]/TOPIC, with a topic of letters, "
                        "digits, '.', '_' and '-'; logins and settings belong in --kafka-config");
    }
    char *servers = strndup(hosts, hosts_length);
    if (!servers) {
        return run_fail(kafka->run, RUN_NO_MEMORY, "out of memory");
    }
    set_properties(kafka, config, (struct kafka_property[]){{"bootstrap.servers", servers}, {0}});
    free(servers);
    kafka->topic_name = topic;
    return RUN_OK;
}

static enum run_outcome fill_config(struct kafka *kafka, rd_kafka_conf_t *config,
                                    const struct kafka_role *role)
{
    static const struct kafka_property defaults[] = {
        {"client.id", "weir"},
        {"allow.auto.create.topics", "false"},
        {"socket.nagle.disable", "true"},
        // Newer versions would close the connection when one of our short waits ends.
        {"socket.max.fails", "0"},
        {0},
    };
    // Before version 2.0, the host's name is not checked by default. A build without TLS refuses.
    (void)kafka->api.rd_kafka_conf_set(config, "ssl.endpoint.identification.algorithm", "https",
                                       NULL, 0);
    set_properties(kafka, config, defaults);
    set_timeouts(kafka, config);
    set_properties(kafka, config, role->defaults);
    const char *path = kafka->run->options->kafka_config;
    enum run_outcome outcome = path ? set_file(kafka, config, path) : RUN_OK;
    if (outcome != RUN_OK) {
        return outcome;
    }
    set_properties(kafka, config, role->forced);
    kafka->api.rd_kafka_conf_set_opaque(config, kafka);
    kafka->api.rd_kafka_conf_set_log_cb(config, NULL);
    kafka->api.rd_kafka_conf_set_error_cb(config, note_error);
    if (role->report) {
        kafka->api.rd_kafka_conf_set_dr_msg_cb(config, role->report);
    }
    return set_url(kafka, config);
}

// --- The client ---

static enum run_outcome create_client(struct kafka *kafka, const struct kafka_role *role)
{
#define SYMBOL(name) {#name, &kafka->api.name},
    const struct library_symbol symbols[] = {KAFKA_FUNCTIONS(SYMBOL){0}};
    struct reason reason = {0};
    if (library_load("librdkafka.so.1", "librdkafka1", symbols, &reason) < 0) {
        return run_fail(kafka->run, RUN_STOP, "%s", reason.text);
    }
    rd_kafka_conf_t *config = kafka->api.rd_kafka_conf_new();
    enum run_outcome outcome = fill_config(kafka, config, role);
    if (outcome != RUN_OK) {
        kafka->api.rd_kafka_conf_destroy(config);
        return outcome;
    }
    kafka->client = kafka->api.rd_kafka_new(role->type, config, reason.text, sizeof reason.text);
    if (!kafka->client) {
        kafka->api.rd_kafka_conf_destroy(config);
        return run_fail(kafka->run, RUN_STOP, "librdkafka: %s; check --kafka-config", reason.text);
    }
    kafka->topic = kafka->api.rd_kafka_topic_new(kafka->client, kafka->topic_name, NULL);
    return kafka->topic ? RUN_OK : kafka_fail(kafka, kafka->api.rd_kafka_last_error());
}

static void read_identity(struct kafka *kafka)
{
    char *id = kafka->api.rd_kafka_clusterid(kafka->client, 0); // it came with the metadata
    snprintf(kafka->cluster, sizeof kafka->cluster, "%s", id ? id : "");
    kafka->api.rd_kafka_mem_free(kafka->client, id);
    for (char *at = kafka->cluster; *at; at++) {
        if (*at <= ' ' || *at > '~') {
            *at = '?';
        }
    }
    snprintf(kafka->identity, sizeof kafka->identity, "%s/%s", kafka->cluster, kafka->topic_name);
}

enum run_outcome kafka_connect(struct kafka *kafka, struct connect_run *run,
                               const struct kafka_role *role)
{
    assert(!kafka->client);
    kafka->run = run;
    enum run_outcome outcome = create_client(kafka, role);
    if (outcome != RUN_OK) {
        return outcome;
    }
    outcome = kafka_count_partitions(kafka);
    if (outcome != RUN_OK) {
        return outcome;
    }
    read_identity(kafka);
    kafka->api.rd_kafka_poll(kafka->client, 0);
    kafka->health = RUN_OK; // the addresses that were tried in vain no longer matter
    kafka->trouble[0] = '\0';
    return RUN_OK;
}

void kafka_disconnect(struct kafka *kafka)
{
    if (kafka->topic) {
        kafka->api.rd_kafka_topic_destroy(kafka->topic);
        kafka->topic = NULL;
    }
    if (kafka->client) {
        kafka->api.rd_kafka_destroy(kafka->client);
        kafka->client = NULL;
    }
}

// --- Places: the cluster's id, then " NEXT:RECORD_END:CHECKSUM" for each partition ---

enum run_outcome kafka_write_places(struct kafka *kafka, struct buffer *out)
{
    int err = buffer_append(out, bytes_of_text(kafka->cluster));
    for (int32_t i = 0; !err && i < kafka->partitions_count; i++) {
        const struct kafka_place *place = &kafka->partitions[i].place;
        char text[64];
        snprintf(text, sizeof text, " %" PRId64 ":%" PRId64 ":%" PRIu32, place->next,
                 place->record_end, place->checksum);
        err = buffer_append(out, bytes_of_text(text));
    }
    return err ? run_fail(kafka->run, RUN_NO_MEMORY, "out of memory") : RUN_OK;
}

static bool take_number(const char **text, char separator, int64_t *number_out)
{
    if ((*text)[0] != separator || !isdigit((unsigned char)(*text)[1])) {
        return false;
    }
    char *end;
    *number_out = strtoll(*text + 1, &end, 10);
    *text = end;
    return *number_out < INT64_MAX;
}

static void clear_places(struct kafka *kafka)
{
    for (int32_t i = 0; i < kafka->partitions_count; i++) {
        kafka->partitions[i].place = (struct kafka_place){0};
    }
}

enum run_outcome kafka_read_places(struct kafka *kafka, const char *text, bool *is_foreign_out)
{
    clear_places(kafka);
    *is_foreign_out = false;
    if (!text) {
        return RUN_OK;
    }
    struct bytes cluster = bytes_of(text, strcspn(text, " "));
    text += cluster.length;
    for (int32_t i = 0; *text && i < kafka->partitions_count; i++) {
        struct kafka_place *place = &kafka->partitions[i].place;
        int64_t checksum;
        if (!take_number(&text, ' ', &place->next) ||
            !take_number(&text, ':', &place->record_end) || !take_number(&text, ':', &checksum)) {
            return run_fail(kafka->run, RUN_STOP,
                            "the stored offsets are damaged; --reset starts again");
        }
        place->checksum = (uint32_t)checksum;
    }
    if (*text || !bytes_equal(cluster, bytes_of_text(kafka->cluster))) {
        clear_places(kafka);
        *is_foreign_out = true;
    }
    return RUN_OK;
}
