// Decodes the elements of REMOVE, RETENTION and ERASE, for request_decode.c. Errors stay in
// `unpack`.
#pragma once

#include "proto/model/request.h"
#include "proto/wire/unpack.h"

void unpack_remove(struct unpack *unpack, struct request_remove *remove);
void unpack_retention(struct unpack *unpack, struct request_retention *retention);
void unpack_erase(struct unpack *unpack, struct request_erase *erase);

// Whether the request destroys something for good. An unknown element might be meant to narrow
// such a request, so the decoder must not skip it.
bool request_is_irreversible(const struct request *request);
