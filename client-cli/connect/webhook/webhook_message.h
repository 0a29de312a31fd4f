// The body and the signed headers of a webhook's request, as Standard Webhooks specify them.
#pragma once

#include "client-cli/connect/message_id.h"
#include "client-cli/connect/webhook/webhook_headers.h"

struct webhook_message {
    char id[MESSAGE_ID_SIZE];
    struct buffer body;
    struct buffer type;    // the header line Content-Type, with a NUL
    struct buffer headers; // further lines, each with a NUL
};

// Appends the key in a file with the line "whsec_BASE64". ERR_IO or ERR_INVALID, with a reason that
// never quotes the file's content. ERR_MEMORY.
int webhook_secret_read(const char *path, struct buffer *key, struct reason *reason) MUST_CHECK;

// A raw message has only the data as its body. ERR_MEMORY or ERR_CORRUPT. Call
// webhook_message_deinit in any case.
int webhook_message_init(struct webhook_message *message, const struct weir_event *event,
                         const struct message_ids *ids, bool is_raw) MUST_CHECK;
void webhook_message_deinit(struct webhook_message *message);

// Appends the header lines for a request at this Unix time. Each ends with a NUL. ERR_MEMORY.
int webhook_message_sign(const struct webhook_message *message, const struct webhook_headers *extra,
                         struct bytes key, int64_t time_s, struct buffer *headers) MUST_CHECK;
