// Reads the XML that S3 answers with: refusals, and pages of a listing.
#pragma once

#include "client-cli/bucket/bucket.h"

enum { S3_TOKEN_SIZE = 4096 };

// A member is empty if the answer lacks it, or if it is too long.
struct s3_refusal {
    char code[64];
    char message[256];
    char region[64];
    char time[32]; // the store's
};

void s3_refusal_parse(struct bytes xml, struct s3_refusal *out);

// Whether the text is an error document, perhaps after white space and an XML declaration.
bool s3_is_error(struct bytes xml);

// Whether the text has only white space, which a store may send to keep the connection open.
bool s3_is_blank(struct bytes text);

// Adds the entries that the query selects to `out`, with `prefix` removed from their keys. Sets
// the token of the next page, which is empty after the last. ERR_CORRUPT: the text is not a whole
// page; `out` may have grown. ERR_MEMORY.
int s3_page_parse(struct bytes xml, const char *prefix, const struct bucket_query *query,
                  struct bucket_listing *out, char token_out[S3_TOKEN_SIZE]) MUST_CHECK;
