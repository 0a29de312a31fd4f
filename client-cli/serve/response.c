// The data of a reply has a head only if its content type says so. Otherwise a worker that echoes
// its input would let clients choose the headers.

#include "client-cli/serve/response.h"

#include <ctype.h>
#include <strings.h>

#include "client-cli/common/views.h"
#include "proto/text/parse.h"
#include "proto/text/replies.h"

enum { STATUS_DIGITS = 3 };

bool header_is_token(struct bytes name)
{
    for (size_t i = 0; i < name.length; i++) {
        uint8_t byte = name.data[i];
        if (byte == 0 || byte > '~' || !(isalnum(byte) || strchr("!#$%&'*+-.^_`|~", byte))) {
            return false;
        }
    }
    return name.length > 0;
}

static bool is_named(struct bytes name, const char *text)
{
    return name.length == strlen(text) &&
           strncasecmp((const char *)name.data, text, name.length) == 0;
}

static bool is_framing(struct bytes name)
{
    return is_named(name, "connection") || is_named(name, "keep-alive") ||
           is_named(name, "transfer-encoding") || is_named(name, "trailer") ||
           is_named(name, "upgrade");
}

static bool has_control(struct bytes value)
{
    for (size_t i = 0; i < value.length; i++) {
        if ((value.data[i] < ' ' && value.data[i] != '\t') || value.data[i] == 0x7f) {
            return true;
        }
    }
    return false;
}

static bool has_header(const struct response *response, const char *name)
{
    for (size_t i = 0; i < response->headers_count; i++) {
        if (strcasecmp(response->headers[i].name, name) == 0) {
            return true;
        }
    }
    return false;
}

static struct bytes skip_blanks(struct bytes text)
{
    while (text.length > 0 && isblank(text.data[0])) {
        text = bytes_of(text.data + 1, text.length - 1);
    }
    return text;
}

static const char *copy_text(struct response *response, struct bytes text)
{
    char *copy = memcpy(response->text + response->text_length, text.data, text.length);
    copy[text.length] = '\0';
    response->text_length += text.length + 1;
    return copy;
}

static int add_header(struct response *response, struct bytes name, struct bytes value,
                      struct reason *reason)
{
    if (!header_is_token(name) || has_control(value)) {
        return reason_set(reason, ERR_INVALID,
                          "a header has an invalid name or a control character");
    }
    if (is_framing(name)) {
        return reason_set(reason, ERR_INVALID, "a worker cannot set the header %.*s",
                          (int)name.length, (const char *)name.data);
    }
    value = skip_blanks(value);
    if (value.length == 0 || is_named(name, "content-length")) {
        return 0;
    }
    if (response->headers_count == RESPONSE_HEADERS_MAX ||
        name.length + value.length + 2 > sizeof response->text - response->text_length) {
        return reason_set(reason, ERR_INVALID, "the headers exceed %d lines or %d bytes",
                          RESPONSE_HEADERS_MAX, RESPONSE_HEAD_BYTES_MAX);
    }
    struct header *header = &response->headers[response->headers_count++];
    header->name = copy_text(response, name);
    header->value = copy_text(response, value);
    return 0;
}

static int add_default(struct response *response, const char *name, struct bytes value,
                       struct reason *reason)
{
    return has_header(response, name) ? 0
                                      : add_header(response, bytes_of_text(name), value, reason);
}

// Accepts "404" and "404 Not Found".
static int set_status(struct response *response, struct bytes text, struct reason *reason)
{
    char digits[STATUS_DIGITS + 1] = "";
    uint64_t status;
    if (text.length == STATUS_DIGITS ||
        (text.length > STATUS_DIGITS && text.data[STATUS_DIGITS] == ' ')) {
        memcpy(digits, text.data, STATUS_DIGITS);
    }
    if (!parse_number(digits, 200, 599, &status)) {
        return reason_set(reason, ERR_INVALID, "the status is not a number from 200 to 599");
    }
    response->status = (unsigned)status;
    return 0;
}

static int take_cgi_head(struct response *response, struct reason *reason)
{
    struct bytes line;
    struct bytes name;
    while (bytes_take_until(&response->body, '\n', &line)) {
        line.length -= line.length > 0 && line.data[line.length - 1] == '\r';
        if (line.length == 0) {
            return 0;
        }
        if (!bytes_take_until(&line, ':', &name)) {
            break;
        }
        int err = is_named(name, "status") ? set_status(response, skip_blanks(line), reason)
                                           : add_header(response, name, line, reason);
        if (err != 0) {
            return err;
        }
    }
    return reason_set(reason, ERR_INVALID,
                      RESPONSE_CGI_TYPE " must begin with header lines and an empty line");
}

static int apply_attribute(struct response *response, struct bytes key, struct bytes value,
                           struct reason *reason)
{
    size_t prefix = strlen(HEADER_PREFIX);
    if (bytes_equal(key, bytes_of_text(REPLIES_ERROR))) {
        return reason_set(reason, ERR_INVALID, "the worker failed: %.*s", (int)value.length,
                          value.length > 0 ? (const char *)value.data : "");
    }
    if (bytes_equal(key, bytes_of_text("status"))) {
        return set_status(response, value, reason);
    }
    if (key.length >= prefix && memcmp(key.data, HEADER_PREFIX, prefix) == 0) {
        return add_header(response, bytes_of(key.data + prefix, key.length - prefix), value,
                          reason);
    }
    return 0;
}

static int apply_type(struct response *response, struct bytes type, struct reason *reason)
{
    return is_named(type, RESPONSE_CGI_TYPE) ? take_cgi_head(response, reason)
                                             : add_default(response, "Content-Type", type, reason);
}

int response_parse(struct response *response, const struct weir_event *reply, struct reason *reason)
{
    struct weir_attribute attribute;
    size_t position = 0;
    int err = 0;
    *response = (struct response){.body = bytes_from(reply->data)};
    while (err == 0 && weir_event_attribute(reply, &position, &attribute) == 0) {
        err = apply_attribute(response, bytes_from(attribute.key), bytes_from(attribute.value),
                              reason);
    }
    if (err == 0 && weir_event_find(reply, "content-type", &attribute) == 0) {
        err = apply_type(response, bytes_from(attribute.value), reason);
    }
    if (err == 0 && response->body.length > 0) {
        err = add_default(response, "Content-Type", bytes_of_text("application/octet-stream"),
                          reason);
    }
    if (err != 0) {
        return err;
    }
    if (response->status == 0) {
        response->status = has_header(response, "Location") ? 302 : 200;
    }
    return add_default(response, "X-Content-Type-Options", bytes_of_text("nosniff"), reason);
}
