// The keys are described in docs/openapi.yaml.

#include "proto/text/follower_json.h"

#include <inttypes.h>

static void write_number(struct json_writer *to, const char *key, uint64_t value)
{
    if (value == FOLLOWER_UNKNOWN) {
        json_write_format(to, ",\"%s\":null", key);
    } else {
        json_write_format(to, ",\"%s\":%" PRIu64, key, value);
    }
}

static void write_flag(struct json_writer *to, const char *key, bool value)
{
    json_write_format(to, ",\"%s\":%s", key, value ? "true" : "false");
}

void follower_json_write(struct json_writer *to, const struct follower_row *row)
{
    json_write_field(to, "{\"name\":", row->name);
    json_write_field(to, ",\"kind\":", row->kind);
    json_write_field(to, ",\"state\":", row->state);
    write_flag(to, "stalled", row->is_stalled);
    write_number(to, "lag_events", row->lag_events);
    write_flag(to, "lag_at_least", row->is_lag_partial);
    write_number(to, "lag_ms", row->lag_ms);
    write_number(to, "heard_ago_ms", row->heard_ago_ms);
    write_number(to, "parked", row->parked);
    write_flag(to, "parked_at_least", row->is_parked_partial);
    write_number(to, "skipped", row->skipped);
    write_number(to, "consumers", row->consumers);
    if (row->reason.length > 0) {
        json_write_field(to, ",\"reason\":", row->reason);
    } else {
        json_write(to, ",\"reason\":null");
    }
    write_number(to, "report_every_ms", row->report_every_ms);
    json_write(to, "}");
}
