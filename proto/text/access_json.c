// The keys are described in docs/openapi.yaml.

#include "proto/text/access_json.h"

#include <assert.h>

#include "proto/base/utf8.h"
#include "proto/model/access/rights_text.h"
#include "proto/text/calendar.h"
#include "proto/text/json_scan.h"

// One term that is not UTF-8, such as a comment in a PEM file, must not spoil the whole list.
static void write_term(struct json_writer *to, const char *key, struct bytes text)
{
    json_write(to, key);
    json_write(to, "\"");
    for (size_t at = 0, step; at < text.length && to->err == 0; at += step > 0 ? step : 1) {
        step = utf8_sequence(text.data + at, text.length - at);
        to->err = json_append_text(to->out, step > 0 ? bytes_of(text.data + at, step)
                                                     : bytes_of_text("\xef\xbf\xbd"));
    }
    json_write(to, "\"");
}

static void write_flag(struct json_writer *to, const char *key, bool value)
{
    json_write_format(to, ",\"%s\":%s", key, value ? "true" : "false");
}

static void write_expiry(struct json_writer *to, uint64_t expires_ms)
{
    if (expires_ms == 0) {
        json_write(to, ",\"expires\":null");
        return;
    }
    char expires[TIMESTAMP_TEXT_LENGTH + 1];
    timestamp_format(expires_ms, expires);
    json_write_format(to, ",\"expires\":\"%s\"", expires);
}

static void write_list(struct json_writer *to, const char *key, const struct rights_list *list)
{
    uint8_t text[RIGHTS_TEXT_BYTES_MAX];
    json_write_format(to, ",\"%s\":[", key);
    for (uint32_t i = 0; i < list->count; i++) {
        json_write_field(to, i > 0 ? "," : "", rights_entry_text(&list->entries[i], text));
    }
    json_write(to, "]");
}

static void write_grant(struct json_writer *to, const struct access_event *event)
{
    struct access_grant grant = access_grant_of(event->rights);
    struct rights rights;
    if (rights_decode(&grant.rights, &rights) != 0) {
        rights = (struct rights){0}; // they are of a newer version, so this one grants none
    }
    write_list(to, "produce", &rights.produce);
    write_list(to, "consume", &rights.consume);
    if (rights.read.count > 0) {
        write_list(to, "read", &rights.read);
    }
    write_list(to, "trim", &rights.trim);
    write_flag(to, "monitor", rights.may_monitor);
    write_flag(to, "delegate", rights.may_delegate);
    write_flag(to, "admin", rights.is_admin);
    write_flag(to, "url", rights.is_for_url);
    if (grant.connections_max > 0) {
        json_write_format(to, ",\"connections_max\":%u", grant.connections_max);
    }
    write_expiry(to, event->expires_ms);
}

// Returns the member of a checked value if it begins with `first`, and otherwise nothing.
static struct bytes find_member(struct bytes object, const char *quoted_name, char first)
{
    struct bytes name;
    struct bytes value;
    if (object.data[0] != '{') {
        return (struct bytes){0};
    }
    for (struct json_items items = json_items_begin(object);
         json_items_next(&items, &name, &value);) {
        if (bytes_equal(name, bytes_of_text(quoted_name)) && value.data[0] == (uint8_t)first) {
            return value;
        }
    }
    return (struct bytes){0};
}

static struct json_items begin_keys(struct bytes keys)
{
    struct bytes set;
    struct bytes list = {0};
    if (keys.length > 0 && json_take_value(&keys, &set)) {
        list = find_member(set, "\"keys\"", '[');
    }
    return json_items_begin(list.length > 0 ? list : bytes_of_text("[]"));
}

size_t access_json_count_keys(struct bytes keys)
{
    struct bytes ignored;
    size_t count = 0;
    for (struct json_items items = begin_keys(keys); json_items_next(&items, &ignored, &ignored);) {
        count++;
    }
    return count;
}

static void write_key_ids(struct json_writer *to, struct bytes keys)
{
    struct bytes ignored;
    struct bytes key;
    struct buffer id = {0};
    const char *comma = "";
    json_write(to, ",\"key_ids\":[");
    for (struct json_items items = begin_keys(keys); json_items_next(&items, &ignored, &key);) {
        struct bytes quoted = find_member(key, "\"kid\"", '"');
        buffer_clear(&id);
        if (quoted.length > 0 && json_append_unescaped(&id, quoted) == ERR_MEMORY) {
            to->err = ERR_MEMORY;
        }
        write_term(to, comma, buffer_bytes(&id));
        comma = ",";
    }
    json_write(to, "]");
    buffer_deinit(&id);
}

static void write_source(struct json_writer *to, const struct login_terms *terms, struct bytes keys)
{
    if (terms->authority.length > 0) {
        write_term(to, ",\"authority\":", terms->authority);
        return;
    }
    write_term(to, ",\"issuer\":", terms->issuer);
    write_term(to, ",\"audience\":", terms->audience);
    if (terms->issuer_ca.length > 0) {
        write_term(to, ",\"issuer_ca\":", terms->issuer_ca);
    }
    write_flag(to, "fixed_keys", terms->keys.length > 0);
    write_key_ids(to, keys);
}

static void write_rule(struct json_writer *to, const struct login_terms *terms)
{
    write_term(to, ",\"source\":", terms->source);
    json_write(to, ",\"claims\":[");
    for (uint32_t i = 0; i < terms->claims_count; i++) {
        write_term(to, i > 0 ? "," : "", terms->claims[i]);
    }
    json_write(to, "]");
    write_flag(to, "anyone", terms->is_for_anyone);
}

void access_json_write(struct json_writer *to, const struct access_event *event, struct bytes keys)
{
    struct login_terms terms;
    if (access_terms_of(event->rights, &terms) != 0) {
        terms = (struct login_terms){0};
    }
    if (event->kind == ACCESS_TRUSTED) {
        json_write_field(to, "{\"kind\":\"source\",\"name\":", event->name);
        write_source(to, &terms, keys);
    } else if (event->kind == ACCESS_RULED) {
        json_write_field(to, "{\"kind\":\"rule\",\"name\":", event->name);
        write_rule(to, &terms);
        write_grant(to, event);
    } else if (event->kind == ACCESS_BLOCKED) {
        json_write_field(to, "{\"kind\":\"block\",\"source\":", event->name);
        write_term(to, ",\"login\":", terms.subject);
        write_expiry(to, event->expires_ms);
    } else {
        assert(event->kind == ACCESS_GRANTED);
        json_write_field(to, "{\"name\":", event->name);
        write_grant(to, event);
    }
    json_write(to, "}");
}
