// Scripts depend on the keys: add new keys, but do not rename or remove any.

#include "proto/text/removal_json.h"

#include "proto/text/calendar.h"

static void write_or_null(struct json_writer *to, const char *key, struct bytes text)
{
    if (text.length > 0) {
        json_write_field(to, key, text);
    } else {
        json_write_format(to, "%snull", key);
    }
}

void removal_json_write_id(struct json_writer *to, const char *key, struct event_id id)
{
    char text[EVENT_ID_TEXT_LENGTH + 1] = "";
    if (!event_id_is_none(id)) {
        event_id_format(id, text);
    }
    write_or_null(to, key, bytes_of_text(text));
}

void removal_json_write(struct json_writer *to, const struct request_remove *remove)
{
    char time[TIMESTAMP_TEXT_LENGTH + 1] = "";
    if (remove->before_time_ms != 0) {
        timestamp_format(remove->before_time_ms, time);
    }
    write_or_null(to, ",\"namespace\":", remove->name);
    removal_json_write_id(to, ",\"id\":", remove->event);
    removal_json_write_id(to, ",\"before_id\":", remove->before_id);
    write_or_null(to, ",\"before_time\":", bytes_of_text(time));
    json_write_format(to, ",\"now\":%s", remove->is_now ? "true" : "false");
    json_write_format(to, ",\"tree\":%s", remove->is_tree ? "true" : "false");
}
