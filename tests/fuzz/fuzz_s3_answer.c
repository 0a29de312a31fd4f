// Answers of S3 and of a credentials command: only valid keys and whole texts come out.

#include "client-cli/bucket/s3_answer.h"

#include <assert.h>

#include "client-cli/bucket/credentials.h"
#include "client-cli/bucket/listing.h"
#include "tests/fuzz/fuzz_target.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t length)
{
    struct s3_refusal refusal;
    s3_refusal_parse(bytes_of(data, length), &refusal);
    assert(strlen(refusal.code) < sizeof refusal.code &&
           strlen(refusal.message) < sizeof refusal.message);
    assert(strlen(refusal.region) < sizeof refusal.region &&
           strlen(refusal.time) < sizeof refusal.time);

    const struct bucket_query query = {.prefix = "", .after = "a", .folds = length % 2};
    struct bucket_listing listing = {0};
    char token[S3_TOKEN_SIZE];
    if (s3_page_parse(bytes_of(data, length), "p/", &query, &listing, token) == 0) {
        assert(strlen(token) < sizeof token);
    }
    for (size_t i = 0; i < listing.count; i++) {
        assert(listing_is_key(listing.entries[i].key, query.folds));
        assert(strcmp(listing.entries[i].key, query.after) > 0);
    }
    bucket_listing_deinit(&listing);

    struct credentials keys;
    if (credentials_parse(bytes_of(data, length), &keys, NULL) == 0 ||
        credentials_parse_xml(bytes_of(data, length), &keys) == 0) {
        assert(!strpbrk(keys.access_key, "\r\n") && !strpbrk(keys.token, "\r\n"));
    }
    return 0;
}
