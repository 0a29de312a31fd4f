// The signature is the HMAC-SHA-256 of "ID.TIME.BODY". No text of an event becomes a header: the
// attribute retry_of is parsed as an id, and formatted again.

#include "client-cli/connect/webhook_message.h"

#include <assert.h>
#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

#include "client-cli/common/print_event.h"
#include "client-cli/common/whole_file.h"
#include "proto/base/base64.h"
#include "proto/base/hmac.h"
#include "proto/model/parked_event.h"

#define SECRET_PREFIX "whsec_"

enum { KEY_BYTES_MIN = 24, SECRET_FILE_BYTES_MAX = 4096, LINE_SIZE = 80 };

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
    int err = 0;
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0 || !read_whole(fd, SECRET_FILE_BYTES_MAX, &text)) {
        err = reason_set(reason, ERR_IO, "cannot read --secret-file %s: %s", path, strerror(errno));
    } else if (!decode_secret(buffer_bytes(&text), key)) {
        err = reason_set(reason, ERR_INVALID,
                         "--secret-file must contain " SECRET_PREFIX " and at least %d bytes in "
                         "base64; make a secret with: echo whsec_$(openssl rand -base64 32)",
                         KEY_BYTES_MIN);
    }
    if (fd >= 0) {
        close(fd);
    }
    buffer_deinit(&text);
    return err;
}

static struct weir_id first_id(const struct weir_event *event)
{
    struct weir_attribute original;
    char text[WEIR_ID_TEXT_SIZE] = "";
    if (weir_event_find(event, RETRY_ATTRIBUTE, &original) != 0 ||
        original.value.length != sizeof text - 1) {
        return event->id;
    }
    memcpy(text, original.value.data, original.value.length);
    struct weir_id id;
    return weir_id_parse(text, &id, NULL) == 0 ? id : event->id;
}

int webhook_message_init(struct webhook_message *message, const struct weir_event *event)
{
    struct output output = {0};
    int err = print_event(&output, FORMAT_JSON_EMBEDDED, event);
    message->body = output.buffer;
    weir_id_format(first_id(event), message->id);
    return err;
}

void webhook_message_deinit(struct webhook_message *message)
{
    buffer_deinit(&message->body);
}

int webhook_message_sign(const struct webhook_message *message, struct bytes key, int64_t time_s,
                         struct buffer *headers)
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
    const char *lines[] = {"Content-Type: application/json", "Expect:", id, timestamp, signature};
    for (size_t i = 0; i < sizeof lines / sizeof lines[0] && !err; i++) {
        err = buffer_append(headers, bytes_of(lines[i], strlen(lines[i]) + 1));
    }
    return err;
}
