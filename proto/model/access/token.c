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

// The header is a JSON object, and '{' followed by '"' or white space is encoded as "ey" or "ew".
bool token_is_jwt(struct bytes text)
{
    static const char LETTERS[] =
        "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_.=";
    if (text.length <= TOKEN_LENGTH || text.data[0] != 'e' ||
        (text.data[1] != 'y' && text.data[1] != 'w')) {
        return false;
    }
    for (size_t i = 0; i < text.length; i++) {
        if (!memchr(LETTERS, text.data[i], sizeof LETTERS - 1)) {
            return false;
        }
    }
    return memchr(text.data, '.', text.length) != NULL;
}

int token_of_text(struct bytes text, uint8_t room[TOKEN_LENGTH], struct bytes *token_out,
                  struct reason *reason)
{
    if (token_is_jwt(text) && text.length > JWT_TEXT_LENGTH_MAX) {
        return reason_set(reason, ERR_INVALID,
                          "a JWT may have at most %d characters: ask its provider for fewer claims",
                          JWT_TEXT_LENGTH_MAX);
    }
    if (token_is_jwt(text)) {
        *token_out = text;
        return 0;
    }
    if (text.length < PREFIX_LENGTH || memcmp(text.data, PREFIX, PREFIX_LENGTH) != 0) {
        return reason_set(reason, ERR_INVALID,
                          "the token is not valid: it must begin with weir_, or be a JWT, which "
                          "has three parts of base64url. Give it without quotes or \"Bearer\". "
                          "Opaque tokens of providers do not work");
    }
    char head[TOKEN_TEXT_LENGTH + 2] = ""; // one more character, so that a longer text is refused
    memcpy(head, text.data, text.length < sizeof head ? text.length : sizeof head - 1);
    if (text.length > strlen(head) && strlen(head) == TOKEN_TEXT_LENGTH) {
        head[0] = '\0'; // a NUL follows the token
    }
    int err = token_parse(head, room, reason);
    if (err == 0) {
        *token_out = bytes_of(room, TOKEN_LENGTH);
    }
    return err;
}

void token_format(const uint8_t token[TOKEN_LENGTH], char out[TOKEN_TEXT_LENGTH + 1])
{
    memcpy(out, PREFIX, PREFIX_LENGTH);
    base64_put(BASE64_URL, bytes_of(token, TOKEN_LENGTH), (uint8_t *)out + PREFIX_LENGTH);
    out[TOKEN_TEXT_LENGTH] = '\0';
}
