// A client's token as people write it: "weir_" and the base64url of its bytes, without padding.
#pragma once

#include "proto/base/err.h"
#include "proto/model/requests/request.h"

enum { TOKEN_TEXT_LENGTH = 48 };

// ERR_INVALID with a reason, which does not repeat the text.
int token_parse(const char *text, uint8_t token_out[TOKEN_LENGTH],
                struct reason *reason) MUST_CHECK;
void token_format(const uint8_t token[TOKEN_LENGTH], char out[TOKEN_TEXT_LENGTH + 1]);
