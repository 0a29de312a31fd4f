// A client's token as people write it: "weir_" and the base64url of its bytes, without padding.
#pragma once

#include "proto/base/err.h"
#include "proto/model/requests/request.h"

enum { TOKEN_TEXT_LENGTH = 48 };

// ERR_INVALID with a reason, which does not repeat the text.
int token_parse(const char *text, uint8_t token_out[TOKEN_LENGTH],
                struct reason *reason) MUST_CHECK;

// Whether the text begins like a JWT, and has only the characters of one. A node checks the rest.
bool token_is_jwt(struct bytes text);

// Turns a password into the token of a hello: the bytes of a token in `room`, or the JWT as it is.
// ERR_INVALID with a reason, which does not repeat the text.
int token_of_text(struct bytes text, uint8_t room[TOKEN_LENGTH], struct bytes *token_out,
                  struct reason *reason) MUST_CHECK;

void token_format(const uint8_t token[TOKEN_LENGTH], char out[TOKEN_TEXT_LENGTH + 1]);
