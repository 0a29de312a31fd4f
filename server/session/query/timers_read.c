// A list has a filter, so it is checked like any read. The target of a single timer is known only
// after the read. A token without rights to it is told so: "not found" would mean to a client that
// wants to cancel the timer that it came too late.

#include "server/session/query/timers_read.h"

#include <inttypes.h>

#include "proto/model/access/rights.h"
#include "server/session/access/access.h"
#include "server/session/session.h"
#include "storage/store.h"

enum { PAGE_BYTES = 256 * KIB };

int timers_read_prepare(struct timers_query *timers, struct read *read, struct filter **filter_out,
                        const struct session *session, const struct request_timers *request,
                        struct reason *reason)
{
    read_init(read, READ_ROWS);
    read->rows.timers = timers;
    timers->bytes_max = PAGE_BYTES;
    if (request->which == TIMERS_SHOW) {
        timers->kind = TIMERS_ONE;
        timers->id = request->id;
        timers->rows_max = 1;
        return 0;
    }
    timers->kind = TIMERS_PAGE;
    timers->rows_max = request->rows_max > 0 ? request->rows_max : TIMERS_PAGE_MAX;
    if (buffer_append(&timers->from, request->from)) {
        return ERR_MEMORY;
    }
    return access_filter(session, request->entries, request->entries_count, NULL, filter_out,
                         reason);
}

void timers_read_deinit(struct timers_query *timers)
{
    buffer_deinit(&timers->from);
    buffer_deinit(&timers->rows);
}

// A producer learns only what it needs to cancel the timer. ERR_DENIED, ERR_MEMORY.
static int limit_to_rights(struct buffer *rows, const struct rights *rights)
{
    struct bytes rest = buffer_bytes(rows);
    struct timer_row row;
    int err = timer_row_next(&rest, &row);
    assert(err == 0 && rest.length == 0);
    if (!rights || rights_may_read(rights, row.event.name)) {
        return 0;
    }
    if (!rights_cover_name(&rights->produce, row.event.name)) {
        return ERR_DENIED;
    }
    struct buffer bare = {0};
    row.event = (struct event){.name = row.event.name};
    row.is_cut = true;
    err = timer_row_append(&bare, &row);
    buffer_deinit(rows);
    *rows = bare;
    return err;
}

void timers_read_answer(struct timers_query *timers, struct session *session, uint64_t id)
{
    bool is_one = timers->kind == TIMERS_ONE;
    if (is_one && timers->rows.length == 0) {
        session_answer_error(session, id, WIRE_NOT_FOUND,
                             "this node has no waiting timer %" PRIu64
                             ".%u: it has fired, was cancelled or erased, or never existed",
                             timers->id.counter, timers->id.actor);
        return;
    }
    struct bytes next =
        !is_one && timers->has_more ? buffer_bytes(&timers->from) : (struct bytes){0};
    int err = is_one ? limit_to_rights(&timers->rows, session->rights)
                     : buffer_append(&timers->rows, next);
    if (err == ERR_DENIED) {
        session_answer_error(session, id, WIRE_DENIED,
                             "this token has no right to read or produce to the namespace of that "
                             "timer: ask an administrator for it");
    } else if (err) {
        session_answer_error(session, id, WIRE_BUSY, "out of memory");
    } else {
        session_answer(session, &(struct answer){.id = id,
                                                 .kind = REPLY_TIMERS,
                                                 .next_length = (uint32_t)next.length,
                                                 .rows = timers->rows});
        timers->rows = (struct buffer){0};
    }
}
