// The signature is the HMAC-SHA-256 of "ID.TIME.BODY". An event cannot add headers: its namespace
// is escaped, and its attribute content-type counts only if that is printable ASCII.

#include "client-cli/connect/webhook/webhook_message.h"

#include <assert.h>
#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>

#include "client-cli/common/print_event.h"
#include "client-cli/common/views.h"
#include "proto/base/base64.h"
#include "proto/base/hmac.h"
#include "proto/base/utf8.h"
#include "proto/text/json_embed.h"
#include "proto/text/json_writer.h"

#define SECRET_PREFIX "whsec_"

enum { KEY_BYTES_MIN = 24, TYPE_BYTES_MAX = 255, LINE_SIZE = 80 };

static bool decode_secret(struct bytes text, struct buffer *key)
{
    const size_t prefix = strlen(SECRET_PREFIX);
    while (text.length > 0 && isspace(text.data[text.length - 1])) {
        text.length--;
    }
    if (text.length < prefix || memcmp(text.data, SECRET_PREFIX, prefix) != 0) {
        return false;
    }
    const struct bytes digits = bytes_of(text.data + prefix, text.length - prefix);
    return base64_decode(BASE64_STANDARD, digits, key) == 0 && key->length >= KEY_BYTES_MIN;
}

int webhook_secret_read(const char *path, struct buffer *key, struct reason *reason)
{
    assert(path && key->length == 0);
    struct buffer text = {0};
    int err = webhook_file_read("--secret-file", path, &text, reason);
    if (!err && !decode_secret(buffer_bytes(&text), key)) {
        err = reason_set(reason, ERR_INVALID,
                         "--secret-file must contain " SECRET_PREFIX " and at least %d bytes in "
                         "base64; make a secret with: echo whsec_$(openssl rand -base64 32)",
                         KEY_BYTES_MIN);
    }
    buffer_deinit(&text);
    return err;
}

static struct bytes type_of_data(const struct weir_event *event)
{
    struct weir_attribute given;
    if (weir_event_find(event, "content-type", &given) == 0) {
        const struct bytes type = bytes_from(given.value);
        if (type.length <= TYPE_BYTES_MAX && ascii_is_printable(type.data, type.length) &&
            memchr(type.data, '/', type.length)) {
            return type;
        }
    }
    if (!weir_is_text(event->data)) {
        return bytes_of_text("application/octet-stream");
    }
    return bytes_of_text(json_can_embed(bytes_from(event->data)) ? "application/json"
                                                                 : "text/plain; charset=utf-8");
}

static int append_line(struct buffer *lines, const char *start, struct bytes rest)
{
    bool has_failed = buffer_append(lines, bytes_of_text(start)) || buffer_append(lines, rest) ||
                      buffer_append(lines, bytes_of("", 1));
    return has_failed ? ERR_MEMORY : 0;
}

// The namespace is escaped as the path of a URL is. A message id begins with the event's first id.
static int describe_event(const struct weir_event *event, const char *message_id,
                          struct buffer *lines)
{
    const struct bytes name = bytes_from(event->name);
    struct json_writer to = {.out = lines};
    json_write(&to, "weir-namespace: ");
    for (size_t i = 0; i < name.length; i++) {
        const uint8_t byte = name.data[i];
        bool is_plain = byte > ' ' && byte <= '~' && (isalnum(byte) || strchr("/-._~", byte));
        json_write_format(&to, is_plain ? "%c" : "%%%02X", byte);
    }
    if (to.err != 0 || buffer_append(lines, bytes_of("", 1)) != 0) {
        return ERR_MEMORY;
    }
    return append_line(lines, "weir-event-id: ", bytes_of(message_id, WEIR_ID_TEXT_SIZE - 1));
}

int webhook_message_init(struct webhook_message *message, const struct weir_event *event,
                         const struct message_ids *ids, bool is_raw)
{
    struct output output = {0};
    int err = print_event(&output, is_raw ? FORMAT_DATA : FORMAT_JSON_EMBEDDED, event);
    *message = (struct webhook_message){.body = output.buffer};
    message_id_format(ids, event, message->id);
    if (err || (is_raw && (err = describe_event(event, message->id, &message->headers)))) {
        return err;
    }
    return append_line(&message->type, "Content-Type: ",
                       is_raw ? type_of_data(event) : bytes_of_text("application/json"));
}

void webhook_message_deinit(struct webhook_message *message)
{
    buffer_deinit(&message->body);
    buffer_deinit(&message->type);
    buffer_deinit(&message->headers);
}

int webhook_message_sign(const struct webhook_message *message, const struct webhook_headers *extra,
                         struct bytes key, int64_t time_s, struct buffer *headers)
{
    assert(key.length >= KEY_BYTES_MIN);
    char prefix[LINE_SIZE];
    snprintf(prefix, sizeof prefix, "%s.%" PRId64 ".", message->id, time_s);
    const struct bytes pieces[] = {bytes_of_text(prefix), buffer_bytes(&message->body)};
    uint8_t hash[HMAC_LENGTH];
    int err = hmac_sha256(key, pieces, sizeof pieces / sizeof pieces[0], hash);
    if (err) {
        return err;
    }
    char id[LINE_SIZE];
    char timestamp[LINE_SIZE];
    char signature[LINE_SIZE] = "webhook-signature: v1,";
    snprintf(id, sizeof id, "webhook-id: %s", message->id);
    snprintf(timestamp, sizeof timestamp, "webhook-timestamp: %" PRId64, time_s);
    uint8_t *digits = (uint8_t *)signature + strlen(signature);
    *base64_put(BASE64_STANDARD, bytes_of(hash, sizeof hash), digits) = '\0';

    // The empty Expect keeps libcurl from waiting for permission to send a large body.
    const char *lines[] = {"Expect:", id, timestamp, signature};
    for (size_t i = 0; i < sizeof lines / sizeof lines[0] && !err; i++) {
        err = buffer_append(headers, bytes_of(lines[i], strlen(lines[i]) + 1));
    }
    if (err || (!extra->has_type && (err = buffer_append(headers, buffer_bytes(&message->type)))) ||
        (err = buffer_append(headers, buffer_bytes(&message->headers)))) {
        return err;
    }
    return buffer_append(headers, buffer_bytes(&extra->lines));
}
