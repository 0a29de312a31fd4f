// Scripts depend on these keys: add new ones, but do not rename or remove any.

#include "proto/text/status_json.h"

#include <assert.h>
#include <inttypes.h>

#include "proto/model/cluster/alarm.h"

static void put_uuid(struct json_writer *to, const char *key, struct bytes bytes)
{
    struct uuid uuid = {0};
    char text[UUID_TEXT_LENGTH + 1];
    if (bytes.length == sizeof uuid.bytes) {
        memcpy(uuid.bytes, bytes.data, sizeof uuid.bytes);
    }
    uuid_format(&uuid, text);
    json_write_format(to, "%s\"%s\"", key, text);
}

// null instead of 0.
static void put_number(struct json_writer *to, const char *key, uint64_t number)
{
    if (number > 0) {
        json_write_format(to, "%s%" PRIu64, key, number);
    } else {
        json_write_format(to, "%snull", key);
    }
}

static void put_flag(struct json_writer *to, const char *key, bool flag)
{
    json_write_format(to, "%s%s", key, flag ? "true" : "false");
}

// --- A node ------------------------------------------------------------------------------------

static void put_node(struct json_writer *to, struct bytes cluster_name, struct bytes cluster,
                     struct bytes node, uint16_t actor)
{
    json_write_field(to, "\"cluster\":{\"name\":", cluster_name);
    put_uuid(to, ",\"uuid\":", cluster);
    put_uuid(to, "},\"node\":{\"uuid\":", node);
    json_write_format(to, ",\"actor\":%u}", actor);
}

void status_json_open_node(struct json_writer *to, const struct reply_status *status)
{
    json_write_field(to, "{\"version\":", status->version);
    json_write_format(to, ",\"uptime_seconds\":%" PRIu64 ".%03u,", status->uptime_ms / 1000,
                      (unsigned)(status->uptime_ms % 1000));
    put_node(to, status->cluster_name, status->cluster, status->node, status->actor);
}

void status_json_write_numbers(struct json_writer *to, const struct reply_status *status)
{
    json_write_format(to,
                      ",\"events\":%" PRIu64 ",\"bytes\":%" PRIu64 ",\"namespaces\":%" PRIu64
                      ",\"connections\":%" PRIu64 ",\"subscriptions\":%" PRIu64
                      ",\"memory_bytes\":%" PRIu64 ",\"disk_used_bytes\":%" PRIu64
                      ",\"disk_free_bytes\":%" PRIu64 ",\"index_behind\":%" PRIu64,
                      status->events, status->bytes, status->namespaces, status->connections,
                      status->subscriptions, status->memory_bytes, status->disk_used_bytes,
                      status->disk_free_bytes, status->index_behind);
    json_write_format(to,
                      ",\"log_bytes\":%" PRIu64 ",\"removals_pending\":%" PRIu64
                      ",\"compaction_bytes\":%" PRIu64,
                      status->log_bytes, status->removals_pending, status->compaction_bytes);
    if (status->has_user_counts) {
        json_write_format(to, ",\"user_events\":%" PRIu64 ",\"user_namespaces\":%" PRIu64,
                          status->user_events, status->user_namespaces);
    }
    if (status->has_traffic) {
        json_write_format(to, ",\"devices\":%" PRIu64, status->devices);
    }
    if (status->resident_bytes > 0) {
        json_write_format(to, ",\"resident_bytes\":%" PRIu64, status->resident_bytes);
    }
}

// --- A cluster ---------------------------------------------------------------------------------

const char *status_state_name(uint8_t state)
{
    static const char *const names[] = {
        [CLUSTER_ACTIVE] = "active",
        [CLUSTER_JOINING] = "joining",
        [CLUSTER_RETIRING] = "retiring",
        [CLUSTER_RETIRED] = "retired",
    };
    return state < sizeof names / sizeof *names ? names[state] : "unknown";
}

const char *status_verdict_name(uint8_t verdict, bool is_self)
{
    static const char *const names[] = {
        [CLUSTER_UNKNOWN] = "unknown", [CLUSTER_EQUAL] = "equal",       [CLUSTER_BEHIND] = "behind",
        [CLUSTER_AHEAD] = "ahead",     [CLUSTER_DIVERGED] = "diverged",
    };
    if (verdict == CLUSTER_UNKNOWN && is_self) {
        return "equal";
    }
    return verdict < sizeof names / sizeof *names ? names[verdict] : "unknown";
}

const char *status_service_name(enum status_service service)
{
    static const char *const names[SERVICES_COUNT] = {
        [SERVICE_PLAIN_PRODUCE] = "plain_produce",
        [SERVICE_NUMBERED_PRODUCE] = "numbered_produce",
        [SERVICE_LINEARIZABLE_READ] = "linearizable_read",
    };
    assert(service < SERVICES_COUNT);
    return names[service];
}

// Such a node cannot store the numbered events that a linearizable read waits for.
static bool is_full_follower(const struct reply_cluster *cluster)
{
    if (cluster->leader == 0 || cluster->leader == cluster->actor) {
        return false;
    }
    struct alarm_line line;
    for (struct bytes rest = cluster->alarms; alarm_next_line(&rest, &line);) {
        if (bytes_equal(line.code, bytes_of_text(alarm_code(ALARM_DISK_FULL)))) {
            return true;
        }
    }
    return false;
}

bool status_is_unavailable(const struct reply_cluster *cluster, enum status_service service)
{
    if (service == SERVICE_LINEARIZABLE_READ && is_full_follower(cluster)) {
        return true;
    }
    return (service != SERVICE_LINEARIZABLE_READ && !cluster->may_produce) ||
           (service != SERVICE_PLAIN_PRODUCE && cluster->why_no_leader.length > 0);
}

static void put_unavailable(struct json_writer *to, const struct reply_cluster *cluster)
{
    const char *comma = "";
    json_write(to, ",\"unavailable\":[");
    for (enum status_service service = 0; service < SERVICES_COUNT; service++) {
        if (status_is_unavailable(cluster, service)) {
            json_write_format(to, "%s\"%s\"", comma, status_service_name(service));
            comma = ",";
        }
    }
    json_write(to, "]");
}

static void put_member_alarms(struct json_writer *to, const struct bytes *alarms)
{
    if (!alarms) {
        json_write(to, ",\"alarms\":null");
        return;
    }
    struct bytes rest = *alarms;
    struct alarm_line alarm;
    json_write(to, ",\"alarms\":[");
    for (const char *comma = ""; alarm_next_line(&rest, &alarm); comma = ",") {
        json_write(to, comma);
        status_json_write_alarm(to, alarm.code, alarm.text);
    }
    json_write(to, "]");
}

void status_json_write_member(struct json_writer *to, const struct cluster_row *row,
                              const struct bytes *alarms)
{
    json_write_format(to, "{\"actor\":%u", row->actor);
    put_uuid(to, ",\"node\":", bytes_of(row->node.bytes, sizeof row->node.bytes));
    json_write_format(to, ",\"state\":\"%s\"", status_state_name(row->state));
    put_flag(to, ",\"is_self\":", row->flags & CLUSTER_ROW_SELF);
    put_flag(to, ",\"is_connected\":", row->flags & CLUSTER_ROW_CONNECTED);
    put_flag(to, ",\"is_encrypted\":", row->flags & CLUSTER_ROW_ENCRYPTED);
    put_flag(to, ",\"is_source_direct\":", row->flags & CLUSTER_ROW_SOURCE_DIRECT);
    put_number(to, ",\"source\":", row->source);
    json_write_field(to, ",\"address\":", row->address);
    json_write_field(to, ",\"version\":", row->version);
    json_write_format(
        to, ",\"run\":%" PRIu64 ",\"held\":%" PRIu64 ",\"claimed\":%" PRIu64 ",\"lag\":%d",
        row->run, row->held, row->claimed, row->claimed > row->held);
    if (row->flags & CLUSTER_ROW_LAG_UNKNOWN) {
        json_write(to, ",\"lag_ms\":null");
    } else {
        json_write_format(to, ",\"lag_ms\":%" PRIu64, row->lag_ms);
    }
    json_write_format(to, ",\"promised\":%" PRIu64, row->promised);
    put_member_alarms(to, alarms);
    put_number(to, ",\"seal\":", row->seal);
    json_write_format(to, ",\"verified\":\"%s\",\"diverged\":",
                      status_verdict_name(row->verdict, row->flags & CLUSTER_ROW_SELF));
    if (row->verdict == CLUSTER_DIVERGED) {
        json_write_format(to, "{\"actor\":%u,\"since\":%" PRIu64 "}}", row->diverged_actor,
                          row->diverged_since);
    } else {
        json_write(to, "null}");
    }
}

void status_json_write_alarm(struct json_writer *to, struct bytes code, struct bytes text)
{
    json_write_field(to, "{\"code\":", code);
    json_write_field(to, ",\"text\":", text);
    json_write(to, "}");
}

double status_copies_per_event(uint64_t applied, uint64_t duplicate)
{
    return applied > 0 ? ((double)applied + (double)duplicate) / (double)applied : 1;
}

void status_json_open_cluster(struct json_writer *to, const struct reply_cluster *cluster)
{
    json_write(to, "{");
    put_node(to, cluster->cluster_name, cluster->cluster, cluster->node, cluster->actor);
    json_write_field(to, ",\"phase\":", cluster->phase);
    put_flag(to, ",\"may_produce\":", cluster->may_produce);
    json_write_field(to, ",\"why_not\":", cluster->why_not);
    json_write_format(to, ",\"frontier\":%" PRIu64, cluster->frontier);
    put_number(to, ",\"waits_for\":", cluster->waits_for);
    json_write_format(to,
                      ",\"events_applied\":%" PRIu64 ",\"events_duplicate\":%" PRIu64
                      ",\"copies_per_event\":%.6f,\"damaged_chunks\":%" PRIu64
                      ",\"repaired_chunks\":%" PRIu64 ",\"scrub\":{\"checked\":%" PRIu64
                      ",\"total\":%" PRIu64 "}",
                      cluster->events_applied, cluster->events_duplicate,
                      status_copies_per_event(cluster->events_applied, cluster->events_duplicate),
                      cluster->damaged_chunks, cluster->repaired_chunks, cluster->scrub_checked,
                      cluster->scrub_total);
    json_write_field(to, ",\"text\":", cluster->text);
    json_write_format(to, ",\"format\":%" PRIu32, cluster->format);
    put_number(to, ",\"leader\":", cluster->leader);
    json_write(to, ",\"voters\":[");
    for (uint32_t i = 0; i < cluster->voters_count; i++) {
        json_write_format(to, "%s%u", i > 0 ? "," : "", cluster->voters[i]);
    }
    json_write_field(to, "],\"why_no_leader\":", cluster->why_no_leader);
    put_unavailable(to, cluster);
}
