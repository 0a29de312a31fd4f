// GET /metrics, in the text format of Prometheus.
//
// Only the first loop knows the members and the subscriptions, so it is asked for them. If it does
// not answer in time, the scrape gets the other metrics. The metrics of subscriptions are written
// one family at a time, when the network wants more.

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>

#include "proto/base/utf8.h"
#include "proto/model/cluster/alarm.h"
#include "proto/model/cluster/cluster_row.h"
#include "proto/text/status_json.h"
#include "server/frontend/http/answer.h"
#include "server/frontend/http/routes.h"
#include "server/session/access/client_list.h"
#include "server/session/access/token_expiry.h"
#include "server/session/metrics.h"
#include "server/session/readiness.h"

enum { FIRST_LOOP_WAIT_MS = 2000, USED_TOKENS_MAX = 100 };

struct scrape {
    unsigned replies_awaited;
    struct buffer cluster;  // the text of its metrics; empty if the node has no cluster status
    struct buffer backlogs; // a struct backlogs, or empty
    unsigned family_next;   // of BACKLOG_FAMILIES
};

// --- The format --------------------------------------------------------------------------------

struct family {
    const char *name;
    const char *type;
    const char *help;
};

static void put_family(struct json_writer *to, const struct family *family)
{
    json_write_format(to, "# HELP %s %s\n", family->name, family->help);
    json_write_format(to, "# TYPE %s %s\n", family->name, family->type);
}

static void put_label_value(struct json_writer *to, struct bytes text)
{
    json_write(to, "\"");
    for (size_t i = 0, length; i < text.length && to->err == 0; i += length) {
        uint8_t byte = text.data[i];
        length = byte < 0x80 ? 1 : utf8_sequence(text.data + i, text.length - i);
        if (length == 0) {
            json_write_format(to, "\\\\x%02x",
                              byte); // a scraper refuses all if one byte is invalid
            length = 1;
        } else if (byte == '\\' || byte == '"' || byte == '\n') {
            json_write(to, byte == '\n' ? "\\n" : byte == '"' ? "\\\"" : "\\\\");
        } else {
            to->err = buffer_append(to->out, bytes_of(text.data + i, length));
        }
    }
    json_write(to, "\"");
}

// Ends a sample. Integers keep all their digits, and do not depend on the locale.
static void put_value(struct json_writer *to, uint64_t value, bool is_ms)
{
    if (is_ms) {
        json_write_format(to, " %" PRIu64 ".%03" PRIu64 "\n", value / 1000, value % 1000);
    } else {
        json_write_format(to, " %" PRIu64 "\n", value);
    }
}

// A family with one sample. The value of a metric in seconds is given in milliseconds.
static void put_single(struct json_writer *to, const struct family *family, uint64_t value)
{
    put_family(to, family);
    json_write(to, family->name);
    put_value(to, value, strstr(family->name, "_seconds") != NULL);
}

static void put_gauge(struct json_writer *to, const char *name, uint64_t value, const char *help)
{
    put_single(to, &(struct family){name, "gauge", help}, value);
}

static void put_counter(struct json_writer *to, const char *name, uint64_t value, const char *help)
{
    put_single(to, &(struct family){name, "counter", help}, value);
}

// Writes microseconds as seconds, without trailing zeros.
static void put_seconds(struct json_writer *to, uint64_t us)
{
    uint64_t fraction = us % 1000000;
    int digits = 6;
    json_write_format(to, "%" PRIu64, us / 1000000);
    if (fraction == 0) {
        return;
    }
    for (; fraction % 10 == 0; fraction /= 10) {
        digits--;
    }
    json_write_format(to, ".%0*" PRIu64, digits, fraction);
}

// `label` is empty, or one label with its value.
static void put_histogram(struct json_writer *to, const char *name, const char *label,
                          const struct latency_totals *totals)
{
    bool has_label = label[0] != '\0';
    const char *open = has_label ? "{" : "";
    const char *close = has_label ? "}" : "";
    uint64_t count = 0;
    for (unsigned i = 0; i <= LATENCY_BOUNDS_COUNT; i++) {
        count += totals->buckets[i];
        json_write_format(to, "%s_bucket{%s%sle=\"", name, label, has_label ? "," : "");
        if (i < LATENCY_BOUNDS_COUNT) {
            put_seconds(to, LATENCY_BOUNDS_US[i]);
        } else {
            json_write(to, "+Inf");
        }
        json_write_format(to, "\"} %" PRIu64 "\n", count);
    }
    json_write_format(to, "%s_sum%s%s%s ", name, open, label, close);
    put_seconds(to, totals->sum_us);
    json_write_format(to, "\n%s_count%s%s%s %" PRIu64 "\n", name, open, label, close, count);
}

// --- The node ----------------------------------------------------------------------------------

static void put_identity(struct json_writer *to, const struct reply_status *status)
{
    put_family(to, &(struct family){"weir_build_info", "gauge", "The version of weir."});
    json_write(to, "weir_build_info{version=");
    put_label_value(to, status->version);
    json_write(to, "} 1\n");
    put_family(to, &(struct family){"weir_node_info", "gauge",
                                    "The name of the cluster and the actor of this node."});
    json_write(to, "weir_node_info{cluster=");
    put_label_value(to, status->cluster_name);
    json_write_format(to, ",actor=\"%u\"} 1\n", (unsigned)status->actor);
    put_gauge(to, "weir_uptime_seconds", status->uptime_ms, "Time since this node started.");
}

static void put_by_protocol(struct json_writer *to, const char *name, const char *type,
                            const uint64_t values[PROTOCOLS_COUNT], const char *help)
{
    put_family(to, &(struct family){name, type, help});
    for (unsigned i = 0; i < PROTOCOLS_COUNT; i++) {
        json_write_format(to, "%s{protocol=\"%s\"} %" PRIu64 "\n", name, protocol_name(i),
                          values[i]);
    }
}

static void put_refusals(struct json_writer *to, const struct refusal_counts *counts)
{
    static const struct family family = {"weir_produces_refused_total", "counter",
                                         "Produces that this node refused."};
    put_family(to, &family);
    for (unsigned i = 0; i < PROTOCOLS_COUNT; i++) {
        for (unsigned reason = 0; i != PROTOCOL_PEER && reason < REFUSAL_REASONS_COUNT; reason++) {
            json_write_format(to, "%s{protocol=\"%s\",reason=\"%s\"} %" PRIu64 "\n", family.name,
                              protocol_name(i), refusal_reason_name(reason), counts->of[i][reason]);
        }
    }
}

static void put_traffic(struct json_writer *to, const struct node_metrics *metrics)
{
    static const struct family produces = {"weir_produce_duration_seconds", "histogram",
                                           "Time from the arrival of a produce to its result."};
    static const struct family syncs = {"weir_sync_duration_seconds", "histogram",
                                        "Time to write and sync one commit."};
    put_by_protocol(to, "weir_connections", "gauge", metrics->connections, "Open connections.");
    put_gauge(to, "weir_connections_max", metrics->connections_max,
              "Connections that clients may have (connections_max).");
    put_by_protocol(to, "weir_events_received_total", "counter", metrics->events_received,
                    "Events that this node received and stored.");
    put_by_protocol(to, "weir_events_sent_total", "counter", metrics->events_sent,
                    "Events that this node sent.");
    put_by_protocol(to, "weir_network_received_bytes_total", "counter", metrics->bytes_received,
                    "Bytes received, without the overhead of TLS.");
    put_by_protocol(to, "weir_network_sent_bytes_total", "counter", metrics->bytes_sent,
                    "Bytes sent, without the overhead of TLS.");
    put_counter(to, "weir_conflicts_total", metrics->conflicts,
                "Produces that found a namespace at another version than they expected.");
    put_counter(to, "weir_last_ids_skipped_total", metrics->last_ids_skipped,
                "Produces that went on although this node lacked their client's last write.");
    put_counter(to, "weir_relayed_causes_skipped_total", metrics->relayed_skipped,
                "Times that a produce went on without an event that this node may have relayed.");
    put_counter(to, "weir_single_copies_total", metrics->single_copies,
                "Produces that were acknowledged without the default second copy.");
    put_counter(to, "weir_repeats_found_total", metrics->repeats_found,
                "Plain produces that an earlier attempt or request had stored already.");
    put_counter(to, "weir_local_keys_doubled_total", metrics->keys_doubled,
                "Local keys that two nodes have stored, each before it had the other's event.");
    put_refusals(to, &metrics->refusals);
    put_family(to, &produces);
    put_histogram(to, produces.name, "kind=\"plain\"", &metrics->plain_produces);
    put_histogram(to, produces.name, "kind=\"numbered\"", &metrics->numbered_produces);
    put_family(to, &syncs);
    put_histogram(to, syncs.name, "", &metrics->syncs);
    put_gauge(to, "weir_commit_running_seconds", metrics->commit_ms,
              "Time that the running commit has taken so far.");
}

static void put_storage(struct json_writer *to, const struct node_metrics *metrics)
{
    const struct reply_status *status = &metrics->status;
    put_gauge(to, "weir_stored_events", status->events, "Events in the log.");
    put_gauge(to, "weir_stored_bytes", status->bytes, "Uncompressed size of the events.");
    put_gauge(to, "weir_namespaces", status->namespaces, "Namespaces in the index.");
    put_gauge(to, "weir_index_lag_events", status->index_behind, "Events not yet in the index.");
    put_gauge(to, "weir_disk_used_bytes", status->disk_used_bytes, "Size of log and index files.");
    put_gauge(to, "weir_log_bytes", status->log_bytes, "Size of the log files.");
    put_gauge(to, "weir_disk_free_bytes", status->disk_free_bytes, "Free space on the disk.");
    put_gauge(to, "weir_disk_reserve_bytes", metrics->disk_reserve_bytes,
              "Free space below which the node refuses events.");
    put_counter(to, "weir_causes_skipped_total", metrics->causes_skipped,
                "Times that readers went on without causes that had not arrived in time.");
    put_counter(to, "weir_swept_events_total", metrics->swept_events,
                "Removed events that have left the log.");
    put_counter(to, "weir_swept_bytes_total", metrics->swept_bytes,
                "Uncompressed size of the removed events that have left the log.");
    put_gauge(to, "weir_removals_pending", status->removals_pending,
              "Removals that wait for the sweep.");
    put_gauge(to, "weir_compaction_pending_bytes", status->compaction_bytes,
              "Swept bytes that are still in the files.");
    put_gauge(to, "weir_retention_backlog_bytes", metrics->retention_backlog_bytes,
              "Bytes that retention has not yet checked, swept or compacted.");
    put_gauge(to, "weir_produce_limit_bytes_per_second", metrics->pace_bytes,
              "Rate to which producers are slowed, or 0.");
    put_gauge(to, "weir_memory_bytes", status->memory_bytes, "Memory of caches and buffers.");
}

static void put_timers(struct json_writer *to, const struct node_metrics *metrics)
{
    put_gauge(to, "weir_timers_overdue_seconds", metrics->timers_overdue_ms,
              "How long the next timer had been due at this node's last look.");
    put_counter(to, "weir_timers_set_total", metrics->timers_set,
                "Timers that this node has set as the leader.");
    put_counter(to, "weir_timers_cancelled_total", metrics->timers_cancelled,
                "Timers that this node has cancelled as the leader.");
    put_counter(to, "weir_timers_fired_total", metrics->timers_fired,
                "Timers that this node has fired as the leader.");
}

static void put_mqtt(struct json_writer *to, const struct node_metrics *metrics)
{
    put_counter(to, "weir_mqtt_missed_total", metrics->mqtt_missed,
                "Times that a resumed MQTT session found that queued events were removed.");
    put_counter(to, "weir_mqtt_skipped_total", metrics->mqtt_skipped,
                "Deliveries to MQTT clients that were left out for their age, expiry or size.");
    put_counter(to, "weir_mqtt_expired_total", metrics->mqtt_expired,
                "MQTT messages of QoS 0 that this node has removed by their default expiry.");
    put_counter(to, "weir_mqtt_wills_total", metrics->mqtt_wills,
                "Wills of MQTT clients that this node has published.");
    put_counter(to, "weir_mqtt_takeovers_total", metrics->mqtt_takeovers,
                "MQTT connections that were closed for another with the same client id.");
}

static void put_token_expiries(struct json_writer *to, const struct service *service)
{
    static const struct family family = {"weir_token_expiry_timestamp_seconds", "gauge",
                                         "When the token expires, for the 100 that expire next."};
    struct token_expiries expiries;
    token_expiries_read(service, &expiries);
    put_family(to, &family);
    for (uint32_t i = 0; i < expiries.count; i++) {
        json_write_format(to, "%s{token=", family.name);
        put_label_value(to, bytes_of_text(expiries.items[i].name));
        json_write(to, "}");
        put_value(to, expiries.items[i].expires_ms, true);
    }
    put_gauge(to, "weir_token_expiries_omitted", expiries.omitted_count,
              "Tokens that expire later than those that are reported.");
}

static void put_process(struct json_writer *to, const struct http_settings *settings,
                        uint64_t resident_bytes)
{
    put_gauge(to, "weir_memory_budget_bytes", settings->memory_budget_bytes,
              "Memory that the node may use (max_memory_mb).");
    if (resident_bytes > 0) {
        put_gauge(to, "process_resident_memory_bytes", resident_bytes,
                  "Resident memory of the process.");
    }
}

static unsigned count_alarms(struct bytes alarms, struct bytes code)
{
    struct alarm_line line;
    unsigned count = 0;
    while (alarm_next_line(&alarms, &line)) {
        count += bytes_equal(line.code, code);
    }
    return count;
}

static void put_alarms(struct json_writer *to, struct bytes alarms)
{
    put_family(to, &(struct family){"weir_alarms", "gauge", "Alarms that stand, by code."});
    for (unsigned kind = 0; kind < ALARM_KINDS_COUNT; kind++) {
        const char *code = alarm_code((enum alarm_kind)kind);
        unsigned count = count_alarms(alarms, bytes_of_text(code));
        json_write_format(to, "weir_alarms{code=\"%s\"} %u\n", code, count);
    }
}

// --- Use by token ------------------------------------------------------------------------------

static const struct client_family {
    struct family family;
    size_t offset; // of the value in struct client_row
} CLIENT_FAMILIES[] = {
    {{"weir_token_connections", "gauge", "Open connections of the token."},
     offsetof(struct client_row, connections)},
    {{"weir_token_connections_max", "gauge", "The token's limit of connections, if it has one."},
     offsetof(struct client_row, connections_max)},
    {{"weir_token_received_bytes_total", "counter", "Bytes received from the token's clients."},
     offsetof(struct client_row, received_bytes)},
    {{"weir_token_sent_bytes_total", "counter", "Bytes sent to the token's clients."},
     offsetof(struct client_row, sent_bytes)},
    {{"weir_token_connections_refused_total", "counter", "Connections beyond the token's limit."},
     offsetof(struct client_row, refused)},
    {{"weir_token_devices", "gauge", "Open MQTT connections of the token."},
     offsetof(struct client_row, devices)},
};

static void put_client_family(struct json_writer *to, const struct client_family *column,
                              const struct client_list *list)
{
    put_family(to, &column->family);
    for (size_t i = 0; i < list->count; i++) {
        uint64_t value;
        memcpy(&value, (const char *)&list->rows[i] + column->offset, sizeof value);
        if (value == 0 && column->offset == offsetof(struct client_row, connections_max)) {
            continue;
        }
        json_write_format(to, "%s{token=", column->family.name);
        put_label_value(to, list->rows[i].token);
        json_write(to, "}");
        put_value(to, value, false);
    }
}

static void put_clients(struct json_writer *to, const struct service *service)
{
    struct client_list list;
    if (client_list_init(&list, service, USED_TOKENS_MAX) != 0) {
        to->err = ERR_MEMORY;
        return;
    }
    for (size_t i = 0; i < sizeof CLIENT_FAMILIES / sizeof *CLIENT_FAMILIES; i++) {
        put_client_family(to, &CLIENT_FAMILIES[i], &list);
    }
    put_gauge(to, "weir_tokens_omitted", list.omitted,
              "Tokens that were used, but are not reported.");
    client_list_deinit(&list);
}

// --- The cluster -------------------------------------------------------------------------------

// Writes the samples of one member.
typedef void member_writer(struct json_writer *to, const char *name, const struct cluster_row *row,
                           const struct bytes *alarms);

static void put_member_value(struct json_writer *to, const char *name, uint16_t actor,
                             uint64_t value)
{
    json_write_format(to, "%s{member=\"%u\"}", name, (unsigned)actor);
    put_value(to, value, strstr(name, "_seconds") != NULL);
}

static void put_connected(struct json_writer *to, const char *name, const struct cluster_row *row,
                          const struct bytes *alarms)
{
    (void)alarms;
    put_member_value(to, name, row->actor, (row->flags & CLUSTER_ROW_CONNECTED) != 0);
}

static void put_lag(struct json_writer *to, const char *name, const struct cluster_row *row,
                    const struct bytes *alarms)
{
    (void)alarms;
    if (!(row->flags & CLUSTER_ROW_LAG_UNKNOWN)) {
        put_member_value(to, name, row->actor, row->lag_ms);
    }
}

static void put_alarms_known(struct json_writer *to, const char *name,
                             const struct cluster_row *row, const struct bytes *alarms)
{
    put_member_value(to, name, row->actor, alarms != NULL);
}

// The codes are taken from the lines, because a newer member may have more than this node knows.
static void put_member_alarms(struct json_writer *to, const char *name,
                              const struct cluster_row *row, const struct bytes *alarms)
{
    enum { LINES_MAX = 3 * (ALARMS_MAX + ALARM_KINDS_COUNT) }; // a node has three sets
    struct bytes rest = alarms ? *alarms : bytes_of(NULL, 0);
    struct alarm_line line;
    for (unsigned i = 0; i < LINES_MAX && alarm_next_line(&rest, &line); i++) {
        if (count_alarms(rest, line.code) == 0) { // the last line with this code
            json_write_format(to, "%s{member=\"%u\",code=", name, (unsigned)row->actor);
            put_label_value(to, line.code);
            json_write_format(to, "} %u\n", count_alarms(*alarms, line.code));
        }
    }
}

static void put_members(struct json_writer *to, const struct reply_cluster *cluster,
                        const char *name, member_writer *put_member, const char *help)
{
    struct bytes rows = cluster->members;
    put_family(to, &(struct family){name, "gauge", help});
    while (to->err == 0 && rows.length > 0) {
        struct cluster_row row;
        to->err = cluster_row_next(&rows, &row);
        if (to->err != 0 || row.state == CLUSTER_RETIRED || (row.flags & CLUSTER_ROW_SELF)) {
            continue;
        }
        struct bytes alarms;
        bool are_known = cluster_alarms_find(cluster->member_alarms, row.actor, &alarms);
        put_member(to, name, &row, are_known ? &alarms : NULL);
    }
}

static void put_cluster(struct json_writer *to, const struct reply_cluster *cluster)
{
    put_members(to, cluster, "weir_member_connected", put_connected,
                "Whether this node has a link to the member.");
    put_members(to, cluster, "weir_member_lag_seconds", put_lag,
                "Time for which this node has lacked events of the member.");
    put_members(to, cluster, "weir_member_alarms_known", put_alarms_known,
                "Whether this node knows the alarms of the member.");
    put_members(to, cluster, "weir_member_alarms", put_member_alarms,
                "Alarms that stand at the member, by code.");
    put_family(to, &(struct family){"weir_unavailable", "gauge",
                                    "Whether requests of this kind fail at this node."});
    for (enum status_service service = 0; service < SERVICES_COUNT; service++) {
        json_write_format(to, "weir_unavailable{service=\"%s\"} %d\n", status_service_name(service),
                          status_is_unavailable(cluster, service));
    }
    put_gauge(to, "weir_leader_actor", cluster->leader,
              "The leader of numbered events, or 0 if this node knows none.");
    put_gauge(to, "weir_is_leader", cluster->leader != 0 && cluster->leader == cluster->actor,
              "Whether this node is the leader of numbered events.");
}

// --- Subscriptions -----------------------------------------------------------------------------

static const struct backlog_family {
    struct family family;
    size_t offset; // of the value in struct backlog
    bool is_of_follower;
} BACKLOG_FAMILIES[] = {
    {{"weir_subscription_lag_events", "gauge", "Matching events that are not done."},
     offsetof(struct backlog, lag_events)},
    {{"weir_subscription_lag_exact", "gauge", "1 if the lag was counted to its end, otherwise 0."},
     offsetof(struct backlog, lag_is_exact)},
    {{"weir_subscription_lag_seconds", "gauge", "Age of the oldest event that is not done."},
     offsetof(struct backlog, lag_ms)},
    {{"weir_subscription_in_flight_events", "gauge", "Events that consumers are working on."},
     offsetof(struct backlog, in_flight)},
    {{"weir_subscription_consumers", "gauge", "Attached consumers."},
     offsetof(struct backlog, consumers)},
    {{"weir_subscription_acked_events_total", "counter", "Events that were acknowledged."},
     offsetof(struct backlog, acked)},
    {{"weir_subscription_redelivered_events_total", "counter", "Events that were delivered again."},
     offsetof(struct backlog, redelivered)},
    {{"weir_subscription_parked_events_total", "counter", "Events that were parked."},
     offsetof(struct backlog, parked)},
    {{"weir_subscription_parked_waiting_events", "gauge",
      "Parked events that are not removed, including those that a replay has put back."},
     offsetof(struct backlog, parked_waiting)},
    {{"weir_subscription_at_open_limit", "gauge",
      "1 if too many unfinished events keep new ones from being delivered, otherwise 0."},
     offsetof(struct backlog, is_at_open_limit)},
    {{"weir_subscription_paused", "gauge", "1 if the subscription is paused, otherwise 0."},
     offsetof(struct backlog, is_paused)},
    {{"weir_follower_stalled", "gauge",
      "1 if the follower is stuck, silent, failing or far behind, otherwise 0."},
     offsetof(struct backlog, is_stalled),
     true},
    {{"weir_follower_failing", "gauge",
      "1 if the follower fails or skips every event, otherwise 0."},
     offsetof(struct backlog, is_failing),
     true},
    {{"weir_follower_skipped_events_total", "counter",
      "Events that a link, projection or connector has left out."},
     offsetof(struct backlog, skipped),
     true},
    {{"weir_follower_silence_seconds", "gauge", "Time since the follower was last heard."},
     offsetof(struct backlog, silence_ms),
     true},
    {{"weir_follower_lag_seconds", "gauge",
      "Age of the oldest event that the follower has not finished."},
     offsetof(struct backlog, lag_ms),
     true},
};

static const struct backlogs *backlogs_of(const struct scrape *scrape)
{
    return scrape->backlogs.length > 0 ? (const void *)scrape->backlogs.data : NULL;
}

static void put_backlogs(struct json_writer *to, const struct backlog_family *column,
                         const struct backlogs *backlogs)
{
    bool is_lag = column->offset == offsetof(struct backlog, lag_events) ||
                  column->offset == offsetof(struct backlog, lag_ms);
    put_family(to, &column->family);
    for (uint32_t i = 0; i < backlogs->count; i++) {
        const struct backlog *backlog = &backlogs->items[i];
        if (is_lag && backlog->lag_events == 0 && !backlog->lag_is_exact) {
            continue; // it is unknown
        }
        uint64_t value;
        memcpy(&value, (const char *)backlog + column->offset, sizeof value);
        if (value == BACKLOG_UNKNOWN ||
            (column->is_of_follower ? !backlog->follower_kind : backlog->is_only_follower)) {
            continue;
        }
        json_write_format(to, "%s{subscription=", column->family.name);
        put_label_value(to, bytes_of(backlog->name, backlog->name_length));
        if (column->is_of_follower) {
            json_write_format(to, ",kind=\"%s\"", backlog->follower_kind);
        }
        json_write(to, "}");
        put_value(to, value, strstr(column->family.name, "_seconds") != NULL);
    }
}

// --- The route ---------------------------------------------------------------------------------

// Parameters are ignored, because scrapers may add their own.
int http_metrics(struct http *http, struct http_request *asked)
{
    if (!session_may_monitor(http->session)) {
        return http_answer_problem(http, &HTTP_FORBIDDEN,
                                   "this token has no right to read metrics: use one that was made "
                                   "with weir access add NAME --monitor");
    }
    struct scrape *scrape = http->kept = calloc(1, sizeof *scrape);
    if (scrape == NULL) {
        return ERR_MEMORY;
    }
    const struct request request = {.kind = REQUEST_CLUSTER, .id = http->request_id};
    int err = session_submit(http->session, &request, asked->now);
    if (err != 0) {
        return err;
    }
    scrape->replies_awaited = 2;
    http->route_deadline = instant_add(asked->now, duration_ms(FIRST_LOOP_WAIT_MS));
    return session_ask_backlogs(http->session, http->request_id);
}

void http_metrics_begin(struct http *http)
{
    const struct scrape *scrape = http->kept;
    const struct backlogs *backlogs = backlogs_of(scrape);
    struct node_metrics metrics;
    struct reason why_not;
    http->route_deadline = INSTANT_NEVER;
    if (!http_begin(http, 200, "text/plain; version=0.0.4; charset=utf-8")) {
        return;
    }
    metrics_read(http->config.service, &metrics);
    struct json_writer to = http_piece(http);
    put_identity(&to, &metrics.status);
    put_gauge(&to, "weir_ready", readiness_to_produce(http->config.service, &why_not),
              "Whether /readyz reports the node as ready.");
    put_gauge(&to, "weir_first_loop_responsive", scrape->replies_awaited == 0,
              "Whether the thread that runs the cluster answered this scrape in time.");
    put_alarms(&to, metrics.status.alarms);
    put_traffic(&to, &metrics);
    put_clients(&to, http->config.service);
    put_storage(&to, &metrics);
    put_timers(&to, &metrics);
    put_mqtt(&to, &metrics);
    put_token_expiries(&to, http->config.service);
    put_process(&to, http->settings, metrics.status.resident_bytes);
    if (to.err == 0) {
        to.err = buffer_append(to.out, buffer_bytes(&scrape->cluster));
    }
    if (backlogs != NULL) {
        put_gauge(&to, "weir_subscriptions_omitted", backlogs->omitted_count,
                  "Subscriptions that this node coordinates, but has no room to report.");
        put_counter(
            &to, "weir_unfinished_events_removed_total", backlogs->removed_unfinished,
            "Events that this node's policies removed before a subscription had finished them.");
    }
    http_piece_end(http, &to);
}

// A node that stops or only reads refuses the requests. It still has its other metrics.
void http_metrics_take(struct http *http, struct session_item *item)
{
    struct scrape *scrape = http->kept;
    const struct reply *reply = &item->head;
    struct json_writer to = {.out = &scrape->cluster};
    assert(!http->has_begun && scrape->replies_awaited > 0);
    if (reply->kind == REPLY_CLUSTER) {
        put_cluster(&to, &reply->cluster_status);
    } else if (reply->kind == REPLY_SUBSCRIPTIONS) {
        to.err = buffer_append(&scrape->backlogs, reply->subscriptions.rows);
    } else if (reply->error.code == WIRE_BUSY || reply->error.code == WIRE_DENIED) {
        http_answer_error(http, reply->error.code, reply->error.text);
        return;
    }
    if (to.err != 0) {
        http_answer_error(http, WIRE_BUSY, bytes_of_text(TEXT_NO_MEMORY));
    } else if (--scrape->replies_awaited == 0) {
        http_metrics_begin(http);
    }
}

bool http_metrics_make_more(struct http *http)
{
    struct scrape *scrape = http->kept;
    const struct backlogs *backlogs = backlogs_of(scrape);
    if (!http->has_begun) {
        return false;
    }
    if (backlogs == NULL ||
        scrape->family_next == sizeof BACKLOG_FAMILIES / sizeof *BACKLOG_FAMILIES) {
        http_end(http);
        return true;
    }
    struct json_writer to = http_piece(http);
    put_backlogs(&to, &BACKLOG_FAMILIES[scrape->family_next++], backlogs);
    http_piece_end(http, &to);
    return true;
}

void http_metrics_end(struct http *http)
{
    struct scrape *scrape = http->kept;
    if (scrape != NULL) {
        buffer_deinit(&scrape->cluster);
        buffer_deinit(&scrape->backlogs);
        free(scrape);
        http->kept = NULL;
    }
}
