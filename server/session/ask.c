// An ask waits in its session until the node holds its `after`. Then the first loop owns its
// call, and the session stays until that call comes back.

#include "server/session/ask.h"

#include <assert.h>
#include <stdlib.h>

#include "proto/model/requests/request_type.h"
#include "server/session/access/audit.h"
#include "server/session/metrics.h"
#include "server/session/node.h"
#include "server/session/service_state.h"
#include "server/session/session.h"
#include "server/session/waiter.h"

struct waiting_ask {
    struct list_node link; // of the session's
    struct waiter waiter;
    struct call *call;
};

void ask_answer_no_memory(struct session *session, uint64_t id)
{
    session_answer_error(session, id, WIRE_BUSY, TEXT_NO_MEMORY);
}

void ask_answer_closed(struct session *session, uint64_t id)
{
    session_answer_error(session, id, ask_closed_error(session->service), "%s",
                         ask_closed_text(session->service));
}

static struct denial why_not_waiting(int err)
{
    return err == ERR_INVALID ? (struct denial){WIRE_INVALID_CURSOR, TEXT_AFTER_INVALID}
                              : (struct denial){WIRE_BUSY, TEXT_NO_MEMORY};
}

void ask_answer_not_waiting(struct session *session, uint64_t id, int err)
{
    struct denial why = why_not_waiting(err);
    session_answer_error(session, id, why.code, "%s", why.text);
}

// Answers a request that the first loop never gets.
static void refuse_unsent(struct session *session, const struct request *request, struct denial why)
{
    audit_request(session, request, why.code, why.text);
    session_answer_error(session, request->id, why.code, "%s", why.text);
}

static void ask_free(struct waiting_ask *ask)
{
    list_remove(&ask->link);
    waiter_deinit(&ask->waiter);
    if (ask->call) {
        letter_free(&ask->call->letter);
    }
    free(ask);
}

static void send_call(struct session *session, struct call *call)
{
    call->letter.session = session;
    call_send(session->service, call);
    session_launched(session);
}

static void post_ask(struct waiting_ask *ask)
{
    struct session *session = ask->waiter.session;
    uint64_t id = ask->call->request.id;
    bool is_take = ask->call->request.kind == REQUEST_TAKE;
    if (is_take && !session->takes_cancel) {
        session->takes_cancel = letter_new(LETTER_CANCEL);
    }
    if (is_take && !session->takes_cancel) {
        ask_answer_no_memory(session, id);
    } else if (is_take && session->takes_open >= SESSION_TAKES_MAX) {
        session_answer_error(session, id, WIRE_BUSY,
                             "this connection has %d open TAKEs: wait for their answers",
                             SESSION_TAKES_MAX);
    } else if (session->service->node->mailbox) {
        send_call(session, ask->call);
        ask->call = NULL;
        session->takes_open += is_take;
    } else {
        const struct service *service = session->service;
        refuse_unsent(session, &ask->call->request,
                      (struct denial){ask_closed_error(service), ask_closed_text(service)});
    }
    ask_free(ask);
}

static void ask_resolved(struct waiter *waiter, int result)
{
    struct waiting_ask *ask = container_of(waiter, struct waiting_ask, waiter);
    if (result == 0) {
        post_ask(ask);
        return;
    }
    refuse_unsent(waiter->session, &ask->call->request,
                  (struct denial){ask_wait_error(result), ask_wait_text(waiter->session, result)});
    ask_free(ask);
}

void ask_submit(struct session *session, const struct request *request)
{
    struct waiting_ask *ask = calloc(1, sizeof *ask);
    if (!ask) {
        refuse_unsent(session, request, why_not_waiting(ERR_MEMORY));
        return;
    }
    list_init(&ask->link);
    waiter_init(&ask->waiter, session);
    ask->waiter.resolve = ask_resolved;
    ask->call = ask_call_new(session, request);
    const struct request_after after = request_after_of(request);
    int err = ask->call ? waiter_take_after(&ask->waiter, &after) : ERR_MEMORY;
    bool waits = err == 0 && !waiter_is_covered(&ask->waiter);
    if (waits) {
        err = waiter_begin(&ask->waiter);
    }
    if (err) {
        ask_free(ask);
        refuse_unsent(session, request, why_not_waiting(err));
        return;
    }
    ask->call->until = ask->waiter.deadline;
    list_append(&session->asks, &ask->link);
    if (!waits) {
        post_ask(ask);
    }
}

// The server's own questions travel as a LIST, so that front ends get an ordinary reply.
static int ask_inside(struct session *session, uint64_t id, enum awaited awaited,
                      bool wants_backlogs)
{
    const struct request request = {
        .kind = REQUEST_SUBSCRIPTIONS, .id = id, .subscriptions.which = SUBSCRIPTIONS_LIST};
    if (session_admit(session)) {
        return ERR_MEMORY;
    }
    if (!session->service->node->mailbox) {
        ask_answer_closed(session, id);
        return 0;
    }
    struct call *call = call_from(&request);
    if (!call) {
        session->open_requests--;
        return ERR_MEMORY;
    }
    call->awaited = awaited;
    call->wants_backlogs = wants_backlogs;
    send_call(session, call);
    return 0;
}

int session_await_members(struct session *session, uint64_t id, enum awaited awaited)
{
    assert(awaited != AWAITED_NOTHING);
    return ask_inside(session, id, awaited, false);
}

int session_ask_backlogs(struct session *session, uint64_t id)
{
    return ask_inside(session, id, AWAITED_NOTHING, true);
}

void asks_cancel_takes(struct session *session, enum wire_error error, const char *text)
{
    struct letter *letter = session->takes_cancel;
    if (!letter || session->takes_open == 0) {
        return;
    }
    session->takes_cancel = NULL;
    letter->session = session;
    letter->cancel = (struct denial){error, text};
    if (!letter_send(session->service, letter)) {
        letter_free(letter); // the first loop has closed, and answers them anyway
    }
}

void session_cancel_takes(struct session *session)
{
    asks_cancel_takes(session, WIRE_SHUTTING_DOWN, "the request was withdrawn");
}

void session_hurry_takes(struct session *session)
{
    LIST_FOR_EACH(&session->asks, link)
    {
        struct request *request = &container_of(link, struct waiting_ask, link)->call->request;
        if (request->kind == REQUEST_TAKE) {
            request->take.wait_ms = 0;
        }
    }
    struct letter *letter = session->takes_open > 0 ? letter_new(LETTER_CANCEL) : NULL;
    if (!letter) {
        return; // without memory, they wait until the session is closed
    }
    letter->session = session;
    if (!letter_send(session->service, letter)) {
        letter_free(letter);
    }
}

void asks_deny(struct session *session, const struct denial *why)
{
    LIST_FOR_EACH(&session->asks, link)
    {
        struct waiting_ask *ask = container_of(link, struct waiting_ask, link);
        refuse_unsent(session, &ask->call->request, *why);
        ask_free(ask);
    }
    // The first loop reads the text, but a login's is not static.
    asks_cancel_takes(session, why->code,
                      session->login && why->code == WIRE_DENIED
                          ? "this login has expired, or has lost its rights: log in again"
                          : why->text);
}

void asks_close(struct session *session)
{
    LIST_FOR_EACH(&session->asks, link)
    {
        struct waiting_ask *ask = container_of(link, struct waiting_ask, link);
        audit_request(session, &ask->call->request, WIRE_SHUTTING_DOWN, "the connection has ended");
        ask_free(ask);
    }
    asks_cancel_takes(session, WIRE_SHUTTING_DOWN, "the connection has ended");
}
