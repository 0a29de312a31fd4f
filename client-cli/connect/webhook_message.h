// The body and the signed headers of a webhook's request, as Standard Webhooks specify them.
#pragma once

#include "client/weir.h"
#include "proto/base/bytes.h"

struct webhook_message {
    char id[WEIR_ID_TEXT_SIZE]; // of the event, or of its original after a retry
    struct buffer body;
};

// Appends the key in a file with the line "whsec_BASE64". ERR_IO or ERR_INVALID, with a reason that
// never quotes the file's content.
int webhook_secret_read(const char *path, struct buffer *key, struct reason *reason) MUST_CHECK;

// ERR_MEMORY or ERR_CORRUPT. Call webhook_message_deinit in any case.
int webhook_message_init(struct webhook_message *message,
                         const struct weir_event *event) MUST_CHECK;
void webhook_message_deinit(struct webhook_message *message);

// Appends the header lines for a request at this Unix time. Each ends with a NUL. ERR_MEMORY.
int webhook_message_sign(const struct webhook_message *message, struct bytes key, int64_t time_s,
                         struct buffer *headers) MUST_CHECK;
