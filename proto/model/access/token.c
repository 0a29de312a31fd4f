#include "proto/model/access/token.h"

#include <string.h>

#include "proto/base/base64.h"
#include "proto/model/access/derived_token.h"

static const char PREFIX[] = "weir_";

enum { PREFIX_LENGTH = sizeof PREFIX - 1, DIGITS_COUNT = TOKEN_TEXT_LENGTH - PREFIX_LENGTH };

_Static_assert(DIGITS_COUNT * 3 / 4 == TOKEN_LENGTH, "the digits are exactly one token");

int token_parse(const char *text, uint8_t token_out[TOKEN_LENGTH], struct reason *reason)
{
    uint8_t token[TOKEN_LENGTH];
    size_t length = 0;
    if (derived_token_has_prefix(bytes_of_text(text))) {
        return reason_set(reason, ERR_INVALID,
                          "this is a derived token: it works only over HTTP, and cannot make "
                          "further tokens");
    }
    if (strlen(text) != TOKEN_TEXT_LENGTH || memcmp(text, PREFIX, PREFIX_LENGTH) != 0 ||
        base64_take(BASE64_URL, bytes_of(text + PREFIX_LENGTH, DIGITS_COUNT), token, &length) !=
            0) {
        return reason_set(reason, ERR_INVALID,
                          "the token is not valid: it must begin with weir_ and have %d "
                          "characters, as `weir access add' printed it",
                          TOKEN_TEXT_LENGTH);
    }
    memcpy(token_out, token, sizeof token);
    return 0;
}

void token_format(const uint8_t token[TOKEN_LENGTH], char out[TOKEN_TEXT_LENGTH + 1])
{
    memcpy(out, PREFIX, PREFIX_LENGTH);
    base64_put(BASE64_URL, bytes_of(token, TOKEN_LENGTH), (uint8_t *)out + PREFIX_LENGTH);
    out[TOKEN_TEXT_LENGTH] = '\0';
}
