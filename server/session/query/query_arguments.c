#include "server/session/query/query_arguments.h"

#include "proto/base/limits.h"
#include "proto/model/numbered/timer.h"

const char *query_check_arguments(const struct request *request, enum wire_error *code_out)
{
    *code_out = WIRE_INVALID_ARGUMENT;
    uint32_t events_max = request->kind == REQUEST_LAST   ? request->last.events_max
                          : request->kind == REQUEST_PAGE ? request->page.events_max
                                                          : 1;
    if (events_max == 0 || events_max > LAST_EVENTS_MAX) {
        return "the number of last events must be from 1 to 65536";
    }
    if (request->kind == REQUEST_VERSION && request->version.producer.length > PRODUCER_BYTES_MAX) {
        return "a producer's name has at most 255 bytes";
    }
    if (request->kind == REQUEST_NAMESPACES &&
        (request->namespaces.page_max > NAMESPACES_PAGE_MAX ||
         request->namespaces.after_name.length > NAMESPACE_BYTES_MAX)) {
        return "a page has at most 1000 namespaces, and starts after a name of at most 1024 bytes";
    }
    if (request->kind == REQUEST_TIMERS && request->timers.rows_max > TIMERS_PAGE_MAX) {
        return "a page has at most 1000 timers";
    }
    if (request->kind == REQUEST_TIMERS && request->timers.from.length != 0 &&
        request->timers.from.length != TIMER_PLACE_LENGTH) {
        return "a list of timers can only continue with the value that its previous page gave";
    }
    struct event_id id = {.counter = 1, .actor = 1};
    if (request->kind == REQUEST_TIMERS && request->timers.which == TIMERS_SHOW) {
        id = request->timers.id;
    } else if (request->kind == REQUEST_GET) {
        id = request->get.event;
    } else if (request->kind == REQUEST_NEIGHBOR && request->neighbor.which != NEIGHBOR_FIRST) {
        id = request->neighbor.event;
    } else if (request->kind == REQUEST_STRAND) {
        id = (struct event_id){.counter = request->strand.after, .actor = request->strand.actor};
        id.counter += id.counter == 0; // from the first
    }
    *code_out = WIRE_INVALID_ID;
    bool is_id = id.actor > 0 && id.counter > 0 && id.counter <= COUNTER_MAX;
    return is_id ? NULL : "an event id has a counter from 1 to 2^63-1 and an actor from 1 to 65535";
}
