// Answers a TIMERS request from reads of the calendar. query.c runs the reads.
#pragma once

#include "proto/model/requests/request.h"
#include "storage/timers_query.h"

struct filter;
struct read;
struct session;

// Initialises `read` and the zeroed `timers` for a request whose arguments are checked. `timers`
// must stay until the read is back. ERR_INVALID, ERR_LIMIT and ERR_DENIED come with a reason;
// ERR_MEMORY.
int timers_read_prepare(struct timers_query *timers, struct read *read, struct filter **filter_out,
                        const struct session *session, const struct request_timers *request,
                        struct reason *reason) MUST_CHECK;
void timers_read_deinit(struct timers_query *timers);

// Whether a successful read has passed only timers of other namespaces, and must run again.
static inline bool timers_read_continues(const struct timers_query *timers)
{
    return timers->kind == TIMERS_PAGE && timers->has_more && timers->rows.length == 0;
}

// Answers the request `id` after its last read, and takes the rows.
void timers_read_answer(struct timers_query *timers, struct session *session, uint64_t id);
