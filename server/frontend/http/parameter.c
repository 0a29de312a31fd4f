#include "server/frontend/http/parameter.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>

#include "proto/base/utf8.h"
#include "proto/text/moment.h"
#include "proto/text/parse.h"
#include "server/frontend/http/answer.h"
#include "server/frontend/http/cursor.h"

enum { VALUE_LENGTH_MAX = 64 }; // of a number or a time

const struct http_parameter *http_parameter_next(struct http_target *target, const char *name,
                                                 const struct http_parameter *before)
{
    const struct http_parameter *found = NULL;
    size_t i = before != NULL ? (size_t)(before - target->parameters) + 1 : 0;
    for (; i < target->parameters_count; i++) {
        struct http_parameter *parameter = &target->parameters[i];
        // A null counts as absent, so it is also taken after the value that is returned.
        if ((found == NULL || parameter->is_null) && bytes_are(parameter->name, name)) {
            parameter->is_taken = true;
            found = parameter->is_null ? found : parameter;
        }
    }
    return found;
}

static int refuse_unknown(struct http *http, struct bytes name)
{
    struct reason shown;
    reason_set(&shown, 0, "%.*s", (int)name.length, (const char *)name.data);
    utf8_clean(shown.text);
    struct buffer members = {0};
    struct json_writer to = {.out = &members};
    struct http_problem problem = HTTP_BAD_PARAMETER;
    json_write_field(
        &to, ",\"detail_code\":\"unknown_parameter\",\"parameter\":", bytes_of_text(shown.text));
    if (to.err == 0 && buffer_append(&members, bytes_of("", 1)) == 0) {
        problem.members = (const char *)members.data;
    }
    int outcome = http_answer_problem(http, &problem, "unknown parameter '%.*s'", (int)name.length,
                                      (const char *)name.data);
    buffer_deinit(&members);
    return outcome;
}

int http_parameters_end(struct http *http, const struct http_target *target)
{
    unsigned i = 0;
    while (i < target->parameters_count && target->parameters[i].is_taken) {
        i++;
    }
    if (i == target->parameters_count) {
        return 0;
    }
    struct bytes name = target->parameters[i].name;
    bool is_second = false;
    while (i > 0 && !is_second) {
        is_second = bytes_equal(target->parameters[--i].name, name);
    }
    if (!is_second) {
        return refuse_unknown(http, name);
    }
    return http_answer_problem(http, &HTTP_BAD_PARAMETER, "%.*s is given twice", (int)name.length,
                               (const char *)name.data);
}

int http_body_refuse(struct http *http, const struct http_request *request)
{
    if (request->body.length == 0) {
        return 0;
    }
    return http_answer_problem(http, &HTTP_BAD_REQUEST,
                               "nothing was done: this request takes no body; put its parameters "
                               "into the URL");
}

int http_ambiguous_id_check(struct http *http, const char *name, struct bytes text)
{
    struct event_id id;
    char digits[EVENT_ID_TEXT_LENGTH + 1];
    if (!moment_resembles_id(text, &id) || service_knows_actor(http->config.service, id.actor)) {
        return 0;
    }
    event_id_format(id, digits);
    bool is_until = strcmp(name, "until") == 0;
    return http_answer_problem(
        http, &HTTP_BAD_PARAMETER,
        "%s: '%.*s' looks like a time, but is read as an id, and this node "
        "has no events of actor %u. To %s at a time, use %s=2026-11-21; for the id, write %s",
        name, (int)text.length, (const char *)text.data, id.actor, is_until ? "end" : "start",
        is_until ? name : "since", digits);
}

static int refuse_value(struct http *http, const struct http_parameter *parameter, const char *what)
{
    return http_answer_problem(
        http, &HTTP_BAD_PARAMETER, "%.*s: '%.*s' is not %s", (int)parameter->name.length,
        (const char *)parameter->name.data, (int)parameter->value.length,
        parameter->value.data ? (const char *)parameter->value.data : "", what);
}

// With a NUL behind it; empty, which is no value, if it is too long.
static const char *text_of(struct bytes value, char out[VALUE_LENGTH_MAX + 1])
{
    size_t length = value.length <= VALUE_LENGTH_MAX ? value.length : 0;
    bool has_nul = length > 0 && memchr(value.data, 0, length) != NULL;
    if (length > 0 && !has_nul) {
        memcpy(out, value.data, length);
    }
    out[has_nul ? 0 : length] = '\0';
    return out;
}

int http_flag_read(struct http *http, struct http_target *target, const char *name, bool *out)
{
    const struct http_parameter *parameter = http_parameter_find(target, name);
    if (parameter == NULL) {
        return 0;
    }
    *out = parameter->value.length == 0 || bytes_are(parameter->value, "true") ||
           bytes_are(parameter->value, "1");
    return *out || bytes_are(parameter->value, "false")
               ? 0
               : refuse_value(http, parameter, "true or false, or alone");
}

int http_strict_flag_read(struct http *http, struct http_target *target, const char *name,
                          bool *out)
{
    const struct http_parameter *flag = http_parameter_find(target, name);
    for (unsigned i = 0; flag == NULL && i < target->parameters_count; i++) {
        if (target->parameters[i].is_null && bytes_are(target->parameters[i].name, name)) {
            return http_answer_problem(http, &HTTP_BAD_PARAMETER,
                                       "%s: nothing was changed, because the value is null or an "
                                       "empty list; write true or false, or leave it out",
                                       name);
        }
    }
    if (flag != NULL && flag->value.data != NULL && flag->value.length == 0) {
        return http_answer_problem(http, &HTTP_BAD_PARAMETER,
                                   "%s: the value is empty; write true or false, or no '='", name);
    }
    return http_flag_read(http, target, name, out);
}

bool http_is_number(struct bytes text, uint64_t min, uint64_t max, uint64_t *out)
{
    char copy[VALUE_LENGTH_MAX + 1];
    return parse_number(text_of(text, copy), min, max, out);
}

int http_number_read(struct http *http, struct http_target *target, const char *name, uint64_t min,
                     uint64_t max, uint64_t *out)
{
    char what[80];
    const struct http_parameter *parameter = http_parameter_find(target, name);
    if (parameter == NULL || http_is_number(parameter->value, min, max, out)) {
        return 0;
    }
    snprintf(what, sizeof what, "a number from %" PRIu64 " to %" PRIu64, min, max);
    return refuse_value(http, parameter, what);
}

int http_duration_read(struct http *http, struct http_target *target, const char *name,
                       uint64_t min_ms, uint64_t max_ms, uint64_t *ms_out)
{
    char text[VALUE_LENGTH_MAX + 1];
    char what[96];
    uint64_t ms;
    const struct http_parameter *parameter = http_parameter_find(target, name);
    if (parameter == NULL) {
        return 0;
    }
    if (parse_duration_ms(text_of(parameter->value, text), &ms) && ms >= min_ms && ms <= max_ms) {
        *ms_out = ms;
        return 0;
    }
    snprintf(what, sizeof what, "a duration like 500ms or 10s, from %" PRIu64 "ms to %" PRIu64 "s",
             min_ms, max_ms / 1000);
    return refuse_value(http, parameter, what);
}

bool http_is_moment(const struct http *http, struct bytes value, uint64_t *ms_out)
{
    char text[VALUE_LENGTH_MAX + 1];
    return moment_parse(text_of(value, text), service_wall_ms(http->config.service), ms_out);
}

int http_moment_read(struct http *http, struct http_target *target, const char *name,
                     uint64_t *ms_out)
{
    const struct http_parameter *parameter = http_parameter_find(target, name);
    if (parameter == NULL || http_is_moment(http, parameter->value, ms_out)) {
        return 0;
    }
    return http_answer_problem(http, &HTTP_BAD_PARAMETER, "%s: it is %s", name, HTTP_MOMENT_FORMS);
}

int http_size_read(struct http *http, struct http_target *target, const char *name,
                   uint64_t *bytes_out)
{
    char text[VALUE_LENGTH_MAX + 1];
    const struct http_parameter *parameter = http_parameter_find(target, name);
    if (parameter == NULL ||
        (parse_size(text_of(parameter->value, text), bytes_out) && *bytes_out > 0)) {
        return 0;
    }
    return refuse_value(http, parameter, "a size above 0, like 4096, 500M or 10G");
}

int http_expiry_read(struct http *http, struct http_target *target, const char *name,
                     uint64_t *ms_out)
{
    char text[VALUE_LENGTH_MAX + 1];
    uint64_t now_ms = service_wall_ms(http->config.service);
    const struct http_parameter *parameter = http_parameter_find(target, name);
    if (parameter == NULL) {
        return 0;
    }
    if (bytes_are(parameter->value, "never")) {
        *ms_out = 0;
        return 0;
    }
    if (parse_duration_ms(text_of(parameter->value, text), ms_out) && *ms_out < UINT64_MAX / 2) {
        *ms_out += now_ms;
    } else if (!moment_parse(text, now_ms, ms_out)) {
        return refuse_value(
            http, parameter,
            "a time: use 90d, 2027-01-31, 2027-01-31T10:00:00Z or never; write + as %2B");
    }
    return *ms_out > now_ms ? 0 : refuse_value(http, parameter, "in the future");
}

bool http_moment_is_relative(const struct http_parameter *parameter)
{
    char text[VALUE_LENGTH_MAX + 1];
    return moment_is_relative(text_of(parameter->value, text));
}

int http_after_read(struct http *http, struct http_target *target, struct buffer *encoded,
                    struct request_after *out)
{
    char text[VALUE_LENGTH_MAX + 1];
    uint64_t ms = 0;
    const struct http_parameter *timeout = http_parameter_find(target, "timeout");
    const struct http_parameter *cursor = http_parameter_find(target, "wait-for");
    if (timeout != NULL &&
        (!parse_duration_ms(text_of(timeout->value, text), &ms) || ms == 0 || ms > UINT32_MAX)) {
        return refuse_value(http, timeout, "a duration (500ms, 10s, 1m)");
    }
    out->timeout_ms = (uint32_t)ms;
    int err = cursor != NULL ? http_cursor_read(http, "wait-for", cursor->value,
                                                HTTP_FORMER_COVERED, encoded, NULL)
                             : 0;
    if (err == 0) {
        out->cursor = buffer_bytes(encoded);
    }
    return err;
}

int http_kept_header_check(struct http *http, const struct http_parameter *parameter)
{
    struct bytes name = parameter->value;
    if (http_name_is(name, "Authorization") || http_name_is(name, "Proxy-Authorization") ||
        http_name_is(name, "Cookie")) {
        return refuse_value(http, parameter, "allowed: credentials are never stored");
    }
    bool is_name = name.length > 0;
    for (size_t i = 0; i < name.length; i++) {
        is_name &= isalnum(name.data[i]) || name.data[i] == '-' || name.data[i] == '_' ||
                   name.data[i] == '.';
    }
    return is_name ? 0 : refuse_value(http, parameter, "the name of one header");
}

int http_namespace_read(struct http *http, struct http_request *request, struct buffer *name)
{
    struct reason reason;
    const struct http_parameter *parameter = http_parameter_find(&request->target, "namespace");
    struct bytes path = request->rest;
    if (path.length == 0) {
        return parameter != NULL ? buffer_append(name, parameter->value) : 0;
    }
    if (parameter != NULL) {
        return http_answer_problem(http, &HTTP_BAD_REQUEST,
                                   "the namespace is in the path and in a parameter: give it once");
    }
    if (memchr(path.data, '*', path.length) != NULL) {
        return http_answer_problem(http, &HTTP_BAD_REQUEST,
                                   "a * is not expanded here: write %%2A if the namespace has one");
    }
    int err = http_path_name(path, name, &reason);
    return err == ERR_INVALID ? http_answer_problem(http, &HTTP_BAD_REQUEST, "%s", reason.text)
                              : err;
}

// --- Parameters in the body --------------------------------------------------------------------

struct body_reading {
    struct http *http;
    struct http_target *target;
    json_member_found *lease_found;
    void *context;
};

// The buffer was reserved, so earlier views stay valid.
static struct bytes keep_text(struct buffer *kept, struct bytes text)
{
    uint8_t *at = kept->data + kept->length;
    memcpy(at, text.data, text.length);
    kept->length += text.length;
    return bytes_of(at, text.length);
}

static int add_member(void *context, struct bytes name, struct bytes value)
{
    const struct body_reading *reading = context;
    struct http_target *target = reading->target;
    struct buffer *kept = &target->body_text;
    if (reading->lease_found != NULL && bytes_are(name, "leases")) {
        return reading->lease_found(reading->context, name, value);
    }
    if (target->parameters_count == HTTP_PARAMETERS_MAX ||
        name.length + value.length > kept->capacity - kept->length) {
        return http_answer_problem(reading->http, &HTTP_BAD_REQUEST,
                                   "the body has too many options");
    }
    size_t name_at = kept->length;
    struct http_parameter *parameter = &target->parameters[target->parameters_count++];
    *parameter = (struct http_parameter){.name = keep_text(kept, name)};
    for (size_t i = name_at; i < kept->length; i++) {
        kept->data[i] = kept->data[i] == '_' ? '-' : kept->data[i];
    }
    parameter->is_null = value.data == NULL;
    parameter->value = parameter->is_null ? value : keep_text(kept, value);
    return 0;
}

static int read_body(struct body_reading reading, struct http_request *request, bool keeps_nulls)
{
    enum { NAME_ROOM = 16 }; // a list repeats its name for each value
    struct reason reason;
    size_t length = request->body.length;
    if (length == 0) {
        return 0;
    }
    length = length < JSON_MEMBERS_BYTES_MAX ? length : JSON_MEMBERS_BYTES_MAX;
    int err = buffer_reserve(&request->target.body_text,
                             length + (size_t)HTTP_PARAMETERS_MAX * NAME_ROOM);
    if (err == 0) {
        err = keeps_nulls
                  ? json_members_read_with_nulls(request->body, add_member, &reading, &reason)
                  : json_members_read(request->body, add_member, &reading, &reason);
    }
    if (err != ERR_INVALID && err != ERR_LIMIT) {
        return err;
    }
    return http_answer_problem(reading.http, err == ERR_LIMIT ? &HTTP_TOO_LARGE : &HTTP_BAD_REQUEST,
                               "the body: %s", reason.text);
}

int http_body_parameters_read(struct http *http, struct http_request *request,
                              json_member_found *lease_found, void *context)
{
    const struct body_reading reading = {http, &request->target, lease_found, context};
    return read_body(reading, request, false);
}

int http_strict_body_read(struct http *http, struct http_request *request)
{
    const struct body_reading reading = {.http = http, .target = &request->target};
    return read_body(reading, request, true);
}
