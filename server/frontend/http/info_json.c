// The keys of status and cluster are in proto/text/status_json.c, which the command line uses too.

#include "server/frontend/http/info_json.h"

#include <inttypes.h>

#include "proto/model/cluster/alarm.h"
#include "proto/model/events/namespace.h"
#include "proto/text/calendar.h"
#include "proto/text/status_json.h"
#include "server/frontend/http/cursor.h"

void info_put_status(const struct http *http, const struct reply *reply, struct json_writer *to)
{
    const struct reply_status *status = &reply->status;
    status_json_open_node(to, status);
    json_write(to, ",\"cursor\":\"");
    to->err = to->err != 0 ? to->err : http_cursor_append(http, reply->cursor, to->out);
    json_write(to, "\"");
    if (status->memory_bytes == 0) {
        return; // a client with few rights is told no more: zeros would alarm its watcher
    }
    status_json_write_numbers(to, status);
    json_write(to, ",\"alarms\":[");
    struct bytes rest = status->alarms;
    struct alarm_line alarm;
    for (const char *comma = ""; alarm_next_line(&rest, &alarm); comma = ",") {
        json_write_field(to, comma, alarm.line);
    }
    json_write(to, "]");
}

static void put_members(struct json_writer *to, const struct reply_cluster *cluster)
{
    struct bytes rows = cluster->members;
    struct cluster_row row;
    json_write(to, ",\"members\":[");
    for (struct bytes rest = rows; rest.length > 0 && to->err == 0;) {
        json_write(to, rest.data == rows.data ? "" : ",");
        if (cluster_row_next(&rest, &row) != 0) {
            to->err = ERR_INVALID;
            return;
        }
        struct bytes alarms;
        bool are_known = cluster_alarms_find(cluster->member_alarms, row.actor, &alarms);
        status_json_write_member(to, &row, are_known ? &alarms : NULL);
    }
}

void info_put_cluster(const struct reply_cluster *cluster, struct json_writer *to)
{
    status_json_open_cluster(to, cluster);
    put_members(to, cluster);
    json_write(to, "],\"alarms\":[");
    struct bytes rest = cluster->alarms;
    struct alarm_line alarm;
    for (const char *comma = ""; alarm_next_line(&rest, &alarm); comma = ",") {
        json_write(to, comma);
        status_json_write_alarm(to, alarm.code, alarm.text);
    }
    json_write(to, "]}\n");
}

// --- Namespaces --------------------------------------------------------------------------------

static void put_end(struct json_writer *to, const char *key, struct event_id id,
                    uint64_t timestamp_ms)
{
    char id_text[EVENT_ID_TEXT_LENGTH + 1];
    char time[TIMESTAMP_TEXT_LENGTH + 1];
    event_id_format(id, id_text);
    timestamp_format(timestamp_ms, time);
    json_write_format(to, "%s{\"id\":\"%s\",\"timestamp\":\"%s\"}", key, id_text, time);
}

void info_put_namespace(const struct namespace_row *row, uint64_t version, uint8_t flags,
                        struct json_writer *to)
{
    json_write_field(to, "{\"namespace\":", row->name);
    json_write_format(to, ",\"events\":%" PRIu64 ",\"bytes\":%" PRIu64, row->events, row->bytes);
    put_end(to, ",\"first\":", row->first, row->first_timestamp_ms);
    put_end(to, ",\"last\":", row->last, row->last_timestamp_ms);
    if (version > 0) {
        json_write_format(to, ",\"version\":%" PRIu64, version);
    }
    json_write(to, flags & NAMESPACE_AT_MOST ? ",\"at_most\":true}" : "}");
}
