// Reads the XML that S3 answers with: refusals, and pages of a listing.
#pragma once

#include "client-cli/bucket/bucket.h"

enum { S3_TOKEN_SIZE = 4096, S3_MESSAGE_SIZE = 1024 };

// A member is empty if the answer lacks it, or if it is too long. Only the message is cut instead.
struct s3_refusal {
    long status; // of HTTP; s3_refusal_parse does not set it
    char code[64];
    char message[S3_MESSAGE_SIZE];
    char region[64];
    char time[32]; // the store's
};

void s3_refusal_parse(struct bytes xml, struct s3_refusal *out);

// Whether the status or the code is known to mean that the same request may succeed later.
bool s3_refusal_is_temporary(const struct s3_refusal *refusal);

// Copies the text of the first such element. False, with an empty text: it is missing, too long or
// malformed.
bool s3_element_copy(struct bytes xml, const char *name, char *out, size_t size);

// Whether the text is an error document, perhaps after white space and an XML declaration.
bool s3_is_error(struct bytes xml);

// Whether the text has only white space, which a store may send to keep the connection open.
bool s3_is_blank(struct bytes text);

// Adds the entries that the query selects to `out`, with `prefix` removed from their keys. Sets
// the token of the next page, which is empty after the last. ERR_CORRUPT: the text is not a whole
// page; `out` may have grown. ERR_MEMORY.
int s3_page_parse(struct bytes xml, const char *prefix, const struct bucket_query *query,
                  struct bucket_listing *out, char token_out[S3_TOKEN_SIZE]) MUST_CHECK;
