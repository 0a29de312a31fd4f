// A client's requests come in here, whatever its protocol, and go to the part of the node that
// answers them. When the client goes, each of those parts drops its unfinished requests.

#include <assert.h>

#include "proto/model/requests/request_type.h"
#include "server/session/access/access.h"
#include "server/session/access/audit.h"
#include "server/session/access/client_list.h"
#include "server/session/ask.h"
#include "server/session/consumer.h"
#include "server/session/node.h"
#include "server/session/produce/numbered.h"
#include "server/session/produce/produce.h"
#include "server/session/produce/produce_queue.h"
#include "server/session/produce/refusals.h"
#include "server/session/produce/replica_wait.h"
#include "server/session/query/query.h"
#include "server/session/readiness.h"
#include "server/session/service_state.h"
#include "server/session/session.h"
#include "server/session/subscription/kept.h"
#include "server/session/subscription/subscription.h"

static bool is_produce(const struct request *request)
{
    return request->kind == REQUEST_PRODUCE || request->kind == REQUEST_NUMBERED;
}

static bool is_read(const struct request *request)
{
    enum request_handler handler = request_type_of(request->kind)->handler;
    return handler == HANDLER_QUERY || handler == HANDLER_SUBSCRIBE;
}

static void submit_about_subscription(struct session *session, const struct request *request)
{
    struct subscription *subscription = session_subscription(session, request->id);
    struct consumer *consumer = subscription ? NULL : session_consumer(session, request->id);
    if (consumer && request->kind == REQUEST_STOP) {
        consumer_stop(consumer);
    } else if (consumer) {
        consumer_add_credit(consumer, request->credit.bytes);
    }
    if (!subscription) {
        return; // or it crossed with the end
    }
    if (request->kind == REQUEST_STOP) {
        subscription_stop(subscription);
    } else {
        subscription_credit(subscription, request->credit.bytes);
    }
}

// Answers the request if the client may not make it, or the node cannot answer it yet.
static bool deny_request(struct session *session, const struct request *request)
{
    const struct denial *denial = access_refuses(session, request);
    if (!denial) {
        denial = readiness_refuses(session, request);
    }
    if (!denial) {
        return false;
    }
    audit_request(session, request, denial->code, denial->text);
    // To an ATTACH, BUSY means that the subscription is full; REFUSED sends clients to another
    // node.
    bool is_redirected = request->kind == REQUEST_ATTACH && denial->code == WIRE_BUSY;
    session_answer_error(session, request->id, is_redirected ? WIRE_REFUSED : denial->code, "%s",
                         denial->text);
    if (is_produce(request)) {
        session_record_refusal(session, denial->code, denial->text);
    }
    if (request->kind == REQUEST_PRODUCE) {
        produces_note_refusal(session, &request->produce.tag.attempt, denial->code);
    } else if (request->kind == REQUEST_NUMBERED && denial->code == WIRE_BUSY) {
        produces_break_pipeline(session);
    }
    return true;
}

static void submit_admitted(struct session *session, const struct request *request)
{
    const struct request_type *type = request_type_of(request->kind);
    if (request->kind == REQUEST_PRODUCE) {
        produces_note_attempt(session, request->produce.tag.attempt.number);
    }
    if (deny_request(session, request)) {
        return;
    }
    switch (type->handler) {
    case HANDLER_IMMEDIATE:
        session_answer(session, &(struct answer){.id = request->id, .kind = type->reply});
        return;
    case HANDLER_PRODUCE:
        produce_submit(session, request);
        return;
    case HANDLER_SUBSCRIBE:
        if (session->subscriptions_count >= SESSION_SUBSCRIPTIONS_MAX) {
            session_drop_kept_subscriptions(session);
        }
        subscription_submit(session, request);
        return;
    case HANDLER_QUERY:
        if (request->kind == REQUEST_STRAND && !session->holds_stubs) { // the first of a backup
            audit_backup(session, request);
        }
        query_submit(session, request);
        return;
    case HANDLER_ATTACH:
        consumer_attach(session, request);
        return;
    case HANDLER_ACK:
        consumer_ack(session, request);
        return;
    case HANDLER_FIRST_LOOP:
        if (request->kind == REQUEST_ACCESS && request->access.which == ACCESS_CLIENTS) {
            client_list_answer(session, request);
        } else {
            ask_submit(session, request);
        }
        return;
    case HANDLER_NUMBERED:
        numbered_submit(session, request);
        return;
    case HANDLER_NONE:
    case HANDLER_FLOW_CONTROL:
        break;
    }
    session_answer_error(session, request->id, WIRE_UNSUPPORTED,
                         "requests of kind %u are not allowed here", (unsigned)request->kind);
}

int session_submit(struct session *session, const struct request *request, struct instant now)
{
    struct service *service = session->service;
    assert(!session->is_closed);
    service->now = now;
    if (request_type_of(request->kind)->handler == HANDLER_FLOW_CONTROL) {
        submit_about_subscription(session, request);
        return 0;
    }
    if (request->kind == REQUEST_PING) {
        own_write_set(session, &request->ping.last_id);
    }
    if (session_is_full(session) || (is_produce(request) && produce_must_wait(session, request)) ||
        (is_read(request) && own_write_is_awaited(session))) {
        session->is_saturated = true;
        return SESSION_SATURATED;
    }
    int err = session_admit(session);
    if (err) {
        return err;
    }
    if (is_produce(request) &&
        (service->is_shutting_down || atomic_load(&service->node->view.refuses_produces))) {
        session_refuse_produce(session, request->id, WIRE_SHUTTING_DOWN, TEXT_NODE_STOPPING);
    } else if (service->is_shutting_down) {
        audit_request(session, request, WIRE_SHUTTING_DOWN, TEXT_NODE_STOPPING);
        session_answer_error(session, request->id, WIRE_SHUTTING_DOWN, TEXT_NODE_STOPPING);
    } else if ((session->subscriptions_count > 0 && session_subscription(session, request->id)) ||
               session_consumer(session, request->id)) {
        audit_request(session, request, WIRE_DUPLICATE_ID, "the request's id is in use");
        session_answer_error(session, request->id, WIRE_DUPLICATE_ID,
                             "id %llu already belongs to an open subscription: use another id",
                             (unsigned long long)request->id);
    } else {
        service->has_new_requests = true;
        submit_admitted(session, request);
    }
    return 0;
}

int session_await_last_id(struct session *session, const struct last_id *last_id,
                          struct instant now)
{
    session->service->now = now;
    own_write_set(session, last_id);
    return own_write_is_awaited(session) ? SESSION_SATURATED : 0;
}

void session_close(struct session *session)
{
    if (!session) {
        return;
    }
    assert(!session->is_closed);
    session->is_closed = true;
    session->in_flight++; // held until everything below is done
    session->service->in_flight++;
    while (session->subscriptions_count > 0) {
        subscription_close(session->subscriptions[session->subscriptions_count - 1]);
    }
    timer_clear(&session->service->timers, &session->expiry);
    consumers_close(session);
    queries_close(session);
    produces_drop(session);
    replica_waits_drop(session);
    waiter_deinit(&session->own_write.waiter);
    session_drop_answers(session);
    list_remove(&session->link);
    list_remove(&session->ready_link);
    list_remove(&session->patient_link);
    list_remove(&session->congested_link);
    assert(session->waiters_count == 0);
    session_landed(session);
}
