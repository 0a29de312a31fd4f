// JWTs: an accepted text keeps the promises of jwt.h. Mutations rarely keep base64 meaningful, so
// the input is also tried as a header and a payload in plain JSON, with a line feed between them.

#include "proto/login/jwt.h"

#include <assert.h>
#include <stdlib.h>

#include "proto/base/base64.h"
#include "proto/model/access/login_terms.h"
#include "tests/fuzz/fuzz_target.h"

static void check_text(struct bytes text)
{
    struct jwt jwt;
    struct reason reason = {0};
    int err = jwt_init(&jwt, text, &reason);
    if (err != 0) {
        assert(err == ERR_INVALID && reason.text[0] != '\0' && !jwt.header && !jwt.claims);
        return;
    }
    assert(jwt.subject.length > 0 && jwt.subject.length <= LOGIN_SUBJECT_BYTES_MAX);
    assert(memchr(jwt.subject.data, '\0', jwt.subject.length) == NULL);
    assert(jwt.expires_ms < 1ULL << 53 && jwt.not_before_ms < 1ULL << 53);
    assert(jwt.message.data == text.data && text.data[jwt.message.length] == '.');
    assert(jwt_has_claim(&jwt, bytes_of_text("sub"), jwt.subject));
    assert(jwt_has_claim(&jwt, bytes_of_text("iss"), jwt.issuer));
    struct bytes audience = bytes_of_text("weir");
    assert(!jwt_has_audience(&jwt, audience) ||
           jwt_has_claim(&jwt, bytes_of_text("aud"), audience));
    (void)jwt_has_claim(&jwt, bytes_of_text("scope"), jwt.subject);
    (void)jwt_has_claim(&jwt, bytes_of_text("r.g"), jwt.subject);
    (void)jwt_has_claim(&jwt, jwt.issuer, jwt.key_id);
    jwt_deinit(&jwt);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t length)
{
    check_text(bytes_of(data, length));
    const uint8_t *middle = length > 0 ? memchr(data, '\n', length) : NULL;
    if (middle == NULL) {
        return 0;
    }
    uint8_t *text = malloc(2 * length + 16);
    assert(text != NULL);
    size_t header_length = (size_t)(middle - data);
    uint8_t *end = base64_put(BASE64_URL, bytes_of(data, header_length), text);
    *end++ = '.';
    end = base64_put(BASE64_URL, bytes_of(middle + 1, length - header_length - 1), end);
    *end++ = '.';
    end = base64_put(BASE64_URL, bytes_of_text("signature"), end);
    check_text(bytes_of(text, (size_t)(end - text)));
    free(text);
    return 0;
}
