// Decides what the result of a request to S3 means, and puts a failure into words.
#pragma once

#include "client-cli/bucket/s3_answer.h"
#include "client-cli/bucket/s3_request.h"
#include "client-cli/common/http.h"

// Positive outcomes besides those of bucket.h.
enum { S3_NO_CONDITIONS = 16, S3_KEYS_REFUSED, S3_OVERWRITE_REFUSED };

// A reason has room for so much of the store's message.
enum { S3_QUOTE_LENGTH_MAX = 80 };

struct s3_verdict {
    const char *location;
    const struct s3_address *address;
    const struct credentials *credentials;
    const char *keys_remedy; // for refused keys; NULL: they come from the environment
};

// 0, BUCKET_EXISTS, BUCKET_MISSING, S3_NO_CONDITIONS, ERR_LIMIT or ERR_MEMORY. With a reason:
// ERR_CONNECT if a later attempt may succeed, S3_KEYS_REFUSED if one with new keys may, or
// another error. `refusal_out` is empty unless the store refused; its message has no keys.
int s3_verdict_of(const struct s3_verdict *verdict, const struct s3_request *request,
                  const struct http_exchange *exchange, struct s3_refusal *refusal_out,
                  struct reason *reason) MUST_CHECK;
