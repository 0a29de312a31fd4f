// Derived tokens, as text and as bytes: an accepted token has one text, and only the rights that a
// maker could have given it.

#include "proto/model/access/derived_token.h"

#include <assert.h>

#include "proto/base/base64.h"
#include "tests/fuzz/fuzz_target.h"

static void check_bytes(struct bytes bytes)
{
    static const uint8_t maker[TOKEN_LENGTH] = {1};
    char text[DERIVED_TOKEN_TEXT_LENGTH_MAX + 1];
    uint8_t again[DERIVED_TOKEN_BYTES_MAX];
    size_t length = 0;
    struct derived_token token;
    int err = derived_token_decode(bytes, &token);
    if (err != 0) {
        assert(err == ERR_INVALID);
        return;
    }
    assert(!token.rights.is_admin && !token.rights.may_delegate && !token.rights.may_monitor);
    err = derived_token_make(maker, &token, text, NULL);
    assert(err == 0);
    err = derived_token_parse(bytes_of_text(text), again, &length);
    assert(err == 0 && length == bytes.length);
    size_t times_at = 1 + DERIVED_TOKEN_MAKER_LENGTH;
    assert(memcmp(again + times_at, bytes.data + times_at,
                  length - times_at - ED25519_SIGNATURE_LENGTH) == 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t length)
{
    uint8_t bytes[DERIVED_TOKEN_BYTES_MAX];
    uint8_t digits[DERIVED_TOKEN_TEXT_LENGTH_MAX];
    size_t bytes_length = 0;
    check_bytes(bytes_of(data, length));
    if (derived_token_parse(bytes_of(data, length), bytes, &bytes_length) != 0) {
        return 0;
    }
    size_t count = (size_t)(base64_put(BASE64_URL, bytes_of(bytes, bytes_length), digits) - digits);
    assert(count + strlen(DERIVED_TOKEN_PREFIX) == length);
    assert(memcmp(digits, data + length - count, count) == 0);
    check_bytes(bytes_of(bytes, bytes_length));
    return 0;
}
