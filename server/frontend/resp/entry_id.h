// The id of a stream entry is the "$n" of its event, written as TIME-NUMBER. Ids from clients need
// not exist, so compare them as pairs (event_number_compare), never by their numbers alone.
#pragma once

#include "proto/model/numbered/numbered.h"
#include "server/frontend/resp/resp.h"

#define ENTRY_ID_MAX ((struct event_number){.number = UINT64_MAX, .time_ms = UINT64_MAX})

// Accepts TIME-NUMBER, and TIME for TIME-0.
bool entry_id_parse(struct bytes text, struct event_number *id_out);

// Answers that an id is invalid. Returns RESP_DONE.
int resp_fail_entry_id(struct resp_call *call);

// Steps to the next higher id. Returns false, and leaves the id as it is, if it is ENTRY_ID_MAX.
bool entry_id_next(struct event_number *id);

// Parse the ends of a range as XRANGE does, with "-", "+" and "(". The results are inclusive. They
// return false after answering the call with an error.
bool entry_start_parse(struct resp_call *call, struct bytes text, struct event_number *start_out);
bool entry_end_parse(struct resp_call *call, struct bytes text, struct event_number *end_out);

// Writes the id as a bulk string.
void entry_id_write(struct resp_reply *reply, struct event_number id);
