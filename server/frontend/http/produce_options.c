// Most senders let people set nothing but a URL, so parameters decide how the body is split and
// which headers are kept. Without them, only Content-Type and the headers of CloudEvents count.

#include "server/frontend/http/produce_options.h"

#include <ctype.h>
#include <strings.h>

#include "proto/model/events/namespace.h"
#include "proto/model/removal/ttl.h"
#include "proto/model/subscriptions/subscription_event.h"
#include "proto/text/parse.h"
#include "proto/text/timer_time.h"
#include "server/frontend/http/answer.h"
#include "server/frontend/http/cloud_event.h"
#include "server/frontend/http/conditions.h"
#include "server/frontend/http/last_id_header.h"
#include "server/frontend/http/media.h"
#include "server/frontend/http/parameter.h"
#include "server/frontend/http/tag_header.h"

#define TYPE_LINES "application/x-ndjson"
#define TYPE_PARTS "multipart/form-data"
#define TYPE_FORM "application/x-www-form-urlencoded" // curl -d sends it for any data
#define TYPE_CLOUD "application/cloudevents"

// --- The format --------------------------------------------------------------------------------

static bool begins_with(struct bytes name, const char *lower)
{
    size_t length = strlen(lower);
    return name.length > length && http_name_is(bytes_of(name.data, length), lower);
}

static int read_cloud_mode(struct http *http, struct produce_options *options, struct bytes type)
{
    if (http_type_is(type, TYPE_CLOUD "+json") || http_type_is(type, TYPE_CLOUD "-batch+json")) {
        options->format = BODY_CLOUD_EVENTS;
    } else if (begins_with(type, TYPE_CLOUD)) {
        return http_answer_problem(http, &HTTP_WRONG_TYPE,
                                   "this format of CloudEvents is not supported: send " TYPE_CLOUD
                                   "+json, or use binary mode");
    }
    return 0;
}

static bool is_message_pack(struct bytes type)
{
    return http_type_is(type, "application/msgpack") ||
           http_type_is(type, "application/x-msgpack") ||
           http_type_is(type, "application/vnd.msgpack");
}

static bool names_wide_charset(struct bytes type)
{
    const size_t length = strlen("utf-16");
    for (size_t at = 0; at + length <= type.length; at++) {
        struct bytes part = bytes_of(type.data + at, length);
        if (http_name_is(part, "utf-16") || http_name_is(part, "utf-32")) {
            return true;
        }
    }
    return false;
}

static int read_format(struct http *http, struct produce_options *options,
                       struct http_request *request)
{
    struct bytes type = http_header_find(&request->head, "content-type");
    const struct http_parameter *split = http_parameter_find(&request->target, "split");
    options->has_split = split != NULL;
    bool takes_any_type = split != NULL && bytes_are(split->value, "cloudevents");
    if (!takes_any_type && http_type_is(type, TYPE_PARTS)) {
        return http_answer_problem(http, &HTTP_WRONG_TYPE,
                                   "a form with parts is no event: send the file itself, as with "
                                   "curl --data-binary @FILE");
    }
    if (split != NULL && !takes_any_type && is_message_pack(type)) {
        return http_answer_problem(http, &HTTP_WRONG_TYPE,
                                   "MessagePack cannot be split: send lines or an array of JSON");
    }
    if (split != NULL && !takes_any_type && names_wide_charset(type)) {
        return http_answer_problem(http, &HTTP_WRONG_TYPE,
                                   "UTF-16 and UTF-32 cannot be split: send UTF-8");
    }
    if (split == NULL) {
        options->format = http_type_is(type, TYPE_LINES) ? BODY_EVENT_LINES : BODY_EVENT;
    } else if (bytes_are(split->value, "lines")) {
        options->format = BODY_LINES;
    } else if (bytes_are(split->value, "array")) {
        options->format = BODY_ARRAY;
    } else if (bytes_are(split->value, "cloudevents")) {
        return read_cloud_mode(http, options, type);
    } else {
        return http_answer_problem(http, &HTTP_BAD_PARAMETER,
                                   "split must be lines, array or cloudevents");
    }
    return 0;
}

static int read_encoding(struct http *http, struct produce_options *options,
                         const struct http_header *header)
{
    if (http_name_is(header->value, "identity")) {
        return 0;
    }
    if (options->is_gzip ||
        !(http_name_is(header->value, "gzip") || http_name_is(header->value, "x-gzip"))) {
        return http_answer_problem(http, &HTTP_NOT_IMPLEMENTED,
                                   "nothing was stored: Content-Encoding can only be gzip");
    }
    options->is_gzip = true;
    return 0;
}

bool produce_options_allow_long_body(struct http_request *request)
{
    return bytes_are(request->target.raw_path, "/transactions") ||
           http_type_is(http_header_find(&request->head, "content-type"), TYPE_LINES) ||
           http_header_count(&request->head, "content-encoding") > 0 ||
           http_parameter_find(&request->target, "split") != NULL;
}

// --- Attributes --------------------------------------------------------------------------------

static int add_attribute(struct http *http, struct produce_options *options, struct bytes key,
                         struct bytes value)
{
    if (options->attributes_count == ATTRIBUTES_MAX) {
        return http_answer_problem(http, &HTTP_BAD_REQUEST, "more than %d attributes",
                                   ATTRIBUTES_MAX);
    }
    options->attributes[options->attributes_count++] = (struct attribute){
        .key = key,
        .value = value,
        .value_is_text = utf8_is_valid(value),
    };
    return 0;
}

static int add_parameter(struct http *http, struct produce_options *options, struct bytes value)
{
    struct bytes key;
    if (!http_take_until(&value, '=', &key) || key.length == 0) {
        return http_answer_problem(http, &HTTP_BAD_REQUEST, "attr: write it as attr=KEY=VALUE");
    }
    if (bytes_are(key, ATTRIBUTE_PARENT)) {
        return http_answer_problem(http, &HTTP_BAD_REQUEST, "attr: p is the parent, use parent=ID");
    }
    return add_attribute(http, options, key, value);
}

// Returns the key of the header's attribute. options->text has room for all headers.
static struct bytes keep_key(struct produce_options *options, struct bytes name)
{
    uint8_t *key = options->text.data + options->text.length;
    for (size_t i = 0; i < name.length; i++) {
        key[i] = (uint8_t)tolower(name.data[i]);
    }
    options->text.length += name.length;
    return bytes_of(key, name.length);
}

static int add_cloud_header(struct http *http, struct produce_options *options,
                            const struct http_header *header)
{
    struct buffer *text = &options->text;
    struct bytes key = keep_key(options, header->name);
    size_t begin = text->length;
    cloud_event_append_header(header->value, text);
    return add_attribute(http, options, key, bytes_of(text->data + begin, text->length - begin));
}

static bool is_asked_for(struct http_target *target, struct bytes name)
{
    const struct http_parameter *asked = NULL;
    while ((asked = http_parameter_next(target, "header", asked)) != NULL) {
        if (asked->value.length == name.length &&
            strncasecmp((const char *)asked->value.data, (const char *)name.data, name.length) ==
                0) {
            return true;
        }
    }
    return false;
}

static bool is_always_kept(const struct produce_options *options, const struct http_header *header)
{
    if (begins_with(header->name, CLOUD_EVENT_PREFIX)) {
        // In structured mode, such headers only repeat members of the body.
        return options->format != BODY_CLOUD_EVENTS;
    }
    // The type of a batch does not describe its events.
    return http_name_is(header->name, "content-type") && options->format == BODY_EVENT &&
           (options->has_split || !http_type_is(header->value, TYPE_FORM));
}

static int read_header(struct http *http, struct produce_options *options,
                       struct http_target *target, const struct http_header *header)
{
    struct bytes name = header->name;
    if (begins_with(name, "producer-") && !http_is_condition_header(name)) {
        return http_answer_problem(
            http, &HTTP_NOT_IMPLEMENTED,
            "nothing was stored: this version of weir cannot do what %.*s asks for",
            (int)name.length, (const char *)name.data);
    }
    if (http_name_is(name, "content-encoding") && read_encoding(http, options, header) != 0) {
        return HTTP_ANSWERED;
    }
    bool is_named = is_asked_for(target, name);
    if (!is_named && !is_always_kept(options, header)) {
        return 0;
    }
    int err = begins_with(name, CLOUD_EVENT_PREFIX)
                  ? add_cloud_header(http, options, header)
                  : add_attribute(http, options, keep_key(options, name), header->value);
    if (err == 0 && is_named) {
        options->named_headers[options->named_headers_count++] =
            (uint8_t)(options->attributes_count - 1);
    }
    return err;
}

static int read_headers(struct http *http, struct produce_options *options,
                        struct http_request *request)
{
    const struct http_head *head = &request->head;
    size_t length = 0;
    for (unsigned i = 0; i < head->headers_count; i++) {
        length += head->headers[i].name.length + head->headers[i].value.length;
    }
    int err = buffer_reserve(&options->text, length); // so that views stay valid
    for (unsigned i = 0; err == 0 && i < head->headers_count; i++) {
        err = read_header(http, options, &request->target, &head->headers[i]);
    }
    return err;
}

static int check_header_parameters(struct http *http, struct http_target *target)
{
    const struct http_parameter *asked = NULL;
    while ((asked = http_parameter_next(target, "header", asked)) != NULL) {
        if (http_kept_header_check(http, asked) != 0) {
            return HTTP_ANSWERED;
        }
        if (http_name_is(asked->value, ATTRIBUTE_PARENT)) {
            return http_answer_problem(http, &HTTP_BAD_PARAMETER,
                                       "header: the attribute p is the parent, use parent=ID");
        }
    }
    return 0;
}

// --- The request -------------------------------------------------------------------------------

static int read_ttl(struct http *http, struct http_target *target, uint64_t *ttl_ms_out)
{
    const struct http_parameter *ttl = http_parameter_find(target, "ttl");
    char text[64] = "";
    if (ttl == NULL) {
        return 0;
    }
    if (ttl->value.length > 0 && ttl->value.length < sizeof text) {
        memcpy(text, ttl->value.data, ttl->value.length);
    }
    if (strlen(text) != ttl->value.length || !parse_duration_ms(text, ttl_ms_out) ||
        !ttl_is_valid(*ttl_ms_out)) {
        return http_answer_problem(http, &HTTP_BAD_PARAMETER,
                                   "ttl: not a duration " TTL_RANGE_TEXT
                                   ", such as 90s or 1h; without ttl, events do not expire");
    }
    return 0;
}

static int read_timer(struct http *http, struct produce_options *options,
                      struct http_target *target)
{
    const struct http_parameter *delay = http_parameter_find(target, "delay");
    const struct http_parameter *at = http_parameter_find(target, "at");
    struct reason reason;
    if (delay == NULL && at == NULL) {
        return 0;
    }
    if (delay != NULL && at != NULL) {
        return http_answer_problem(http, &HTTP_BAD_PARAMETER, "give either delay or at");
    }
    if (options->reply != NULL || options->replicas > 0) {
        return http_answer_problem(http, &HTTP_BAD_PARAMETER,
                                   "%s: it cannot be combined with delay or at",
                                   options->reply != NULL ? "reply" : "replicas");
    }
    if (delay != NULL && timer_delay_parse(delay->value, &options->delay_ms, &reason) != 0) {
        return http_answer_problem(http, &HTTP_BAD_PARAMETER, "delay: %s", reason.text);
    }
    if (at != NULL && timer_time_parse(at->value, &options->due_ms, &reason) != 0) {
        return http_answer_problem(http, &HTTP_BAD_PARAMETER, "at: %s; write + as %%2B",
                                   reason.text);
    }
    return 0;
}

static int read_parameters(struct http *http, struct produce_options *options,
                           struct http_target *target)
{
    struct reason reason;
    const struct http_parameter *parent = http_parameter_find(target, "parent");
    const struct http_parameter *attribute = NULL;
    options->reply = http_parameter_find(target, "reply");
    if (parent != NULL && event_id_parse(parent->value, &options->parent, &reason) != 0) {
        return http_answer_problem(http, &HTTP_BAD_PARAMETER, "parent: %s", reason.text);
    }
    const struct http_parameter *subscription = http_parameter_find(target, "subscription");
    if (subscription != NULL) {
        options->subscription = subscription->value;
        if (!subscription_name_is_valid(options->subscription, &reason)) {
            return http_answer_problem(http, &HTTP_BAD_PARAMETER, "subscription: %s", reason.text);
        }
    }
    int err = http_number_read(http, target, "replicas", 1, REPLICAS_MAX, &options->replicas);
    err = err != 0 ? err : http_strict_flag_read(http, target, "final", &options->is_final);
    err = err != 0 ? err : http_strict_flag_read(http, target, "local", &options->is_local);
    err = err != 0 ? err : read_ttl(http, target, &options->ttl_ms);
    err = err != 0 ? err : read_timer(http, options, target);
    err = err != 0 ? err : http_after_read(http, target, &options->cursor, &options->after);
    while (err == 0 && (attribute = http_parameter_next(target, "attr", attribute)) != NULL) {
        err = add_parameter(http, options, attribute->value);
    }
    return err;
}

int produce_options_read(struct produce_options *options, struct http *http,
                         struct http_request *request)
{
    if (read_format(http, options, request) != 0 ||
        http_last_id_read(http, &request->head, &options->last_id) != 0 ||
        http_tag_read(http, request, &options->tag) != 0 ||
        check_header_parameters(http, &request->target) != 0) {
        return HTTP_ANSWERED;
    }
    int err = read_parameters(http, options, &request->target);
    if (err != 0) {
        return err;
    }
    err = http_namespace_read(http, request, &options->name);
    if (err != 0) {
        return err;
    }
    if (http_parameters_end(http, &request->target) != 0) {
        return HTTP_ANSWERED;
    }
    err = read_headers(http, options, request);
    if (err != 0 || options->name.length > 0 || options->format == BODY_EVENT_LINES) {
        return err;
    }
    return http_answer_problem(
        http, &HTTP_BAD_REQUEST, "missing namespace: POST to /events/NAMESPACE%s",
        options->has_split ? ""
                           : ", or send JSON objects, one a line, with exactly this header: "
                             "Content-Type: " TYPE_LINES);
}

int produce_options_read_for_parts(struct produce_options *options, struct http *http,
                                   struct http_request *request)
{
    const struct http_head *head = &request->head;
    options->format = BODY_PARTS;
    if (http_last_id_read(http, head, &options->last_id) != 0) {
        return HTTP_ANSWERED;
    }
    for (unsigned i = 0; i < head->headers_count; i++) {
        if (http_name_is(head->headers[i].name, "content-encoding") &&
            read_encoding(http, options, &head->headers[i]) != 0) {
            return HTTP_ANSWERED;
        }
    }
    int err = http_after_read(http, &request->target, &options->cursor, &options->after);
    return err != 0 ? err : http_parameters_end(http, &request->target);
}

void produce_options_deinit(struct produce_options *options)
{
    buffer_deinit(&options->name);
    buffer_deinit(&options->text);
    buffer_deinit(&options->cursor);
}
