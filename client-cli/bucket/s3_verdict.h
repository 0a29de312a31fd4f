// Decides what the result of a request to S3 means, and puts a failure into words.
#pragma once

#include "client-cli/bucket/http.h"
#include "client-cli/bucket/s3_request.h"

// Positive outcomes besides those of bucket.h.
enum { S3_NO_CONDITIONS = 16, S3_KEYS_REFUSED };

struct s3_verdict {
    const char *location;
    const struct s3_address *address;
    const struct credentials *credentials;
    bool has_command; // the keys come from --credentials-command
};

// 0, BUCKET_EXISTS, BUCKET_MISSING, S3_NO_CONDITIONS, ERR_LIMIT or ERR_MEMORY. With a reason:
// ERR_CONNECT if a later attempt may succeed, S3_KEYS_REFUSED if one with new keys may, or
// another error.
int s3_verdict_of(const struct s3_verdict *verdict, const struct s3_request *request,
                  const struct http_exchange *exchange, struct reason *reason) MUST_CHECK;
