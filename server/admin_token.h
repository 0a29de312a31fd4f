// The token in admin_token_file, of which a node only keeps the hash.
#pragma once

#include "proto/base/err.h"
#include "proto/base/hmac.h"

struct config;

// admin_token_file must be set. ERR_INVALID: the reason names the file and the remedy. ERR_MEMORY.
int admin_token_read(const struct config *config, uint8_t hash_out[HMAC_LENGTH],
                     struct reason *reason) MUST_CHECK;
