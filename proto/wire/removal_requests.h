// Decodes the elements of REMOVE, RETENTION, PARKED and ERASE, for request_decode.c. Errors stay in
// `unpack`.
#pragma once

#include "proto/model/requests/request.h"
#include "proto/wire/unpack.h"

// On the wire, SET with `done_by` has its own number and two more elements.
enum { RETENTION_SET_DONE_BY = 3, DONE_BY_ELEMENTS = 2 };

void unpack_remove(struct unpack *unpack, struct request_remove *remove);
void unpack_retention(struct unpack *unpack, struct request_retention *retention);
// Call it afterwards. Returns how many of the `more` elements after the dry run are known.
uint32_t unpack_retention_tail(struct unpack *unpack, uint32_t more,
                               struct request_retention *retention);
void unpack_parked(struct unpack *unpack, struct request_parked *parked);
void unpack_erase(struct unpack *unpack, struct request_erase *erase);

// Whether the request destroys something for good. An unknown element might be meant to narrow
// such a request, so the decoder must not skip it.
bool request_is_irreversible(const struct request *request);
