// The terms of logins: accepted terms mean the same after they were encoded again.

#include "proto/model/access/login_terms.h"

#include <assert.h>

#include "tests/fuzz/fuzz_target.h"

static void assert_equal(const struct login_terms *a, const struct login_terms *b)
{
    assert(bytes_equal(a->issuer, b->issuer) && bytes_equal(a->audience, b->audience));
    assert(bytes_equal(a->issuer_ca, b->issuer_ca) && bytes_equal(a->keys, b->keys));
    assert(bytes_equal(a->authority, b->authority) && bytes_equal(a->subject, b->subject));
    assert(bytes_equal(a->source, b->source) && uuid_equal(&a->source_id, &b->source_id));
    assert(a->claims_count == b->claims_count && a->is_for_anyone == b->is_for_anyone);
    for (uint32_t i = 0; i < a->claims_count; i++) {
        struct bytes name;
        struct bytes value;
        bool is_split = login_claim_split(a->claims[i], &name, &value);
        assert(is_split && name.length > 0 && bytes_equal(a->claims[i], b->claims[i]));
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t length)
{
    struct login_terms terms;
    int err = login_terms_decode(bytes_of(data, length), &terms);
    if (err != 0) {
        assert(err == ERR_INVALID);
        return 0;
    }
    struct buffer out = {0};
    err = login_terms_encode(&terms, &out);
    assert(err == 0 && out.length <= length);
    struct login_terms again;
    err = login_terms_decode(buffer_bytes(&out), &again);
    assert(err == 0);
    assert_equal(&terms, &again);
    buffer_deinit(&out);
    return 0;
}
