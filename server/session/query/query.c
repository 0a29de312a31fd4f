// A query is one read of the store, or a few in sequence, and one reply. Few of a session run at
// once, by weight, and none is started while the session has much to send: so what they hold in
// memory is bounded however many are asked for.

#include "server/session/query/query.h"

#include <stdlib.h>

#include "proto/model/requests/request_type.h"
#include "server/session/access/access.h"
#include "server/session/node.h"
#include "server/session/query/query_arguments.h"
#include "server/session/query/query_state.h"
#include "server/session/service_state.h"
#include "server/session/session.h"

#define TEXT_TRIMS_ARE_FASTER                                                                      \
    "the newest events are trimmed faster than they can be read: try again, or keep more of them"

// --- Life --------------------------------------------------------------------------------------

static void query_free(struct query *query)
{
    waiter_deinit(&query->waiter);
    read_deinit(&query->read);
    filter_unref(query->filter);
    if (query->type->deinit) {
        query->type->deinit(query);
    }
    free(query);
}

static void query_end(struct query *query)
{
    struct session *session = query->session;
    list_remove(&query->link);
    list_remove(&query->queue_link);
    session->queries_count--;
    if (query->is_running) {
        session->queries_weight -= query->type->weight;
    }
    query_free(query);
    session_relieve(session);
}

static void query_refuse(struct query *query, enum wire_error code, const char *text)
{
    session_answer_error(query->session, query->id, code, "%s", text);
    query_end(query);
}

void queries_close(struct session *session)
{
    if (session->holds_stubs) {
        store_release_stubs(session->service->node->store);
        session->holds_stubs = false;
    }
    LIST_FOR_EACH(&session->queries, link)
    {
        struct query *query = container_of(link, struct query, link);
        if (!query->is_running || waiter_is_waiting(&query->waiter)) {
            query_end(query);
        }
    }
}

// --- Running -----------------------------------------------------------------------------------

static void take_completed(struct query *query);

// The cache answers without a turn of the loop, so the query may have ended on return.
static void query_launch(struct query *query)
{
    struct service *service = query->session->service;
    struct read *read = &query->read;
    if (read->kind == READ_ROWS) {
        read->rows.may_be_cached = true;
        read->view.began_serial = store_port_gone_serial(service->port);
    } else {
        query_pin_view(query);
    }
    if (store_read_at_once(service->port, read)) {
        take_completed(query);
        return;
    }
    session_launched(query->session);
    service_read(service, read, READ_OF_QUERY);
}

void queries_start(struct session *session)
{
    struct list_node *link;
    while (session->answer_bytes < SESSION_OUT_BYTES_MAX &&
           (link = list_first(&session->queries_queued)) != NULL) {
        struct query *query = container_of(link, struct query, queue_link);
        if (session->queries_weight + query->type->weight > SESSION_QUERIES_WEIGHT) {
            return;
        }
        if (query_prepare(query)) {
            query_refuse(query, WIRE_BUSY, "out of memory");
            continue;
        }
        list_remove(&query->queue_link);
        query->is_running = true;
        session->queries_weight += query->type->weight;
        query_launch(query);
    }
}

static void query_resolved(struct waiter *waiter, int result)
{
    struct query *query = container_of(waiter, struct query, waiter);
    struct session *session = query->session;
    if (result == ERR_CLOSED) {
        query_refuse(query, WIRE_SHUTTING_DOWN, TEXT_NODE_STOPPING);
    } else if (result == ERR_TIMEOUT) {
        query_refuse(query, WIRE_TIMEOUT, session_late_text(session, TEXT_AFTER_LATE));
    } else {
        list_append(&session->queries_queued, &query->queue_link);
        queries_start(session);
    }
}

// --- Results -----------------------------------------------------------------------------------

// Refuses the query if the session has lost its rights since the request.
static bool refuse_if_denied(struct query *query)
{
    const struct session *session = query->session;
    bool is_allowed = query->type->is_allowed ? query->type->is_allowed(query)
                                              : !session->rights || !query->filter ||
                                                    access_covers(session, query->filter);
    if (!is_allowed) {
        query_refuse(query, WIRE_DENIED, "this token has no right to read that any more");
    }
    return !is_allowed;
}

static void refuse_after_wait(struct query *query, int err)
{
    if (err == ERR_CLOSED) {
        query_refuse(query, WIRE_SHUTTING_DOWN, TEXT_NODE_STOPPING);
    } else {
        query_refuse(query, WIRE_BUSY, err == ERR_TIMEOUT ? TEXT_HELD_BACK : "out of memory");
    }
}

// Returns true if the event is visible. Otherwise the query has ended, or `resolve` will be called.
static bool await_visible(struct query *query, struct event_id id,
                          void (*resolve)(struct waiter *waiter, int result))
{
    int result = waiter_await_held_back(&query->waiter, id, resolve);
    if (result == WAITER_WAITS) {
        query->waits_since = query->session->service->now;
    } else if (result != 0) {
        refuse_after_wait(query, result);
    }
    return result == 0;
}

static void end_wait(struct waiter *waiter, int result, void (*go_on)(struct query *query))
{
    struct query *query = container_of(waiter, struct query, waiter);
    struct session *session = query->session;
    session->held_back.ns += session->service->now.ns - query->waits_since.ns;
    if (result != 0) {
        refuse_after_wait(query, result);
    } else if (!refuse_if_denied(query)) {
        go_on(query);
    }
    if (!session->is_closed) {
        queries_start(session);
    }
}

static void send_answer(struct query *query)
{
    query->type->answer(query);
    query_end(query);
}

static void restart_query(struct query *query)
{
    query->type->restart(query);
    if (query_prepare_again(query)) {
        query_refuse(query, WIRE_BUSY, "out of memory");
    } else {
        query_launch(query);
    }
}

static void give_up(struct query *query, struct read_facts facts)
{
    if (read_facts_are_stale(facts)) {
        query_refuse(query, WIRE_BUSY, TEXT_HELD_BACK);
    } else if (query->type->may_end_empty) {
        send_answer(query);
    } else {
        query_refuse(query, WIRE_BUSY, TEXT_TRIMS_ARE_FASTER);
    }
}

static void judge_attempt(struct query *query);

static void trim_is_visible(struct waiter *waiter, int result)
{
    end_wait(waiter, result, judge_attempt);
}

// The next attempt may keep the view from the beginning of this wait, so its age counts from here.
static void await_trim(struct query *query)
{
    read_age_begin(&query->age, query->session);
    query->began_during_trim = false;
    if (await_visible(query, query_held_back_trim(query), trim_is_visible)) {
        judge_attempt(query);
    }
}

static void follow_verdict(struct query *query, struct read_facts facts)
{
    switch (read_guard_judge(&query->guard, facts)) {
    case READ_SEND:
        send_answer(query);
        return;
    case READ_WAIT:
        await_trim(query);
        return;
    case READ_REPEAT:
        restart_query(query);
        return;
    case READ_FAIL:
        give_up(query, facts);
        return;
    }
}

static void judge_attempt(struct query *query)
{
    follow_verdict(query, query_facts(query));
}

static void take_read(struct query *query)
{
    int result = query->read.result;
    if (result < 0) {
        query_refuse(query, wire_error_of(result), query->read.reason.text);
        return;
    }
    int outcome = result != STORE_NOT_FOUND && query->type->advance ? query->type->advance(query)
                                                                    : QUERY_READ_DONE;
    if (outcome == 0) {
        query_launch(query);
    } else if (outcome < 0) {
        query_refuse(query, WIRE_BUSY, TEXT_TOO_MANY_EVENTS);
    } else {
        judge_attempt(query);
    }
}

// A stale attempt ends at once, because its further reads could wait as long.
static void take_late_read(struct query *query)
{
    const struct read_facts facts = query_facts(query);
    if (read_facts_are_stale(facts)) {
        follow_verdict(query, facts);
    } else {
        take_read(query);
    }
}

static void rows_are_visible(struct waiter *waiter, int result)
{
    end_wait(waiter, result, take_late_read);
}

// The index knows a slot as soon as it is stored, so its rows may name events that are held back.
static void take_completed(struct query *query)
{
    if (await_visible(query, query_newest_of_rows(query), rows_are_visible) &&
        !refuse_if_denied(query)) {
        take_read(query);
    }
}

void query_completed(struct read *read)
{
    struct query *query = container_of(read, struct query, read);
    struct session *session = query->session;
    if (session->is_closed) {
        query_end(query);
    } else {
        take_completed(query);
    }
    if (!session->is_closed) {
        queries_start(session);
    }
    session_landed(session);
}

// --- Requests ----------------------------------------------------------------------------------

static struct query *query_new(struct session *session, const struct request *request)
{
    struct query *query = calloc(1, sizeof *query);
    if (!query) {
        return NULL;
    }
    query->session = session;
    query->id = request->id;
    query->type = query_type_of(request->kind);
    waiter_init(&query->waiter, session);
    query->waiter.resolve = query_resolved;
    list_init(&query->link);
    list_init(&query->queue_link);
    list_append(&session->queries, &query->link);
    session->queries_count++;
    return query;
}

void query_submit(struct session *session, const struct request *request)
{
    enum wire_error code;
    const char *wrong = query_check_arguments(request, &code);
    if (wrong) {
        session_answer_error(session, request->id, code, "%s", wrong);
        return;
    }
    struct query *query = query_new(session, request);
    if (!query) {
        session_answer_error(session, request->id, WIRE_BUSY, "out of memory");
        return;
    }
    struct reason reason;
    int err = query->type->fill(query, request, &reason);
    if (err) {
        query_refuse(query,
                     err == ERR_MEMORY       ? WIRE_BUSY
                     : err == ERR_DENIED     ? WIRE_DENIED
                     : query->type->has_name ? WIRE_INVALID_NAMESPACE
                                             : WIRE_INVALID_GLOB,
                     err == ERR_MEMORY ? "out of memory" : reason.text);
        return;
    }
    const struct request_after after = request_after_of(request);
    err = waiter_take_after(&query->waiter, &after);
    if (err == ERR_INVALID) {
        query_refuse(query, WIRE_INVALID_CURSOR, TEXT_AFTER_INVALID);
    } else if (err == 0 && waiter_is_covered(&query->waiter)) {
        query_resolved(&query->waiter, 0);
    } else if (err || waiter_begin(&query->waiter)) {
        query_refuse(query, WIRE_BUSY, "out of memory");
    }
}
