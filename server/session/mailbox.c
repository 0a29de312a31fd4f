// One lock guards everything that crosses between the loops. The calls of sessions are collected
// during a turn, both ways, and take that lock once. Other letters go at once, and take the
// collected calls along, so that the order is kept.

#include <assert.h>
#include <pthread.h>
#include <stdlib.h>

#include "proto/model/requests/request_type.h"
#include "server/session/block_run.h"
#include "server/session/call.h"
#include "server/session/node.h"
#include "server/session/produce/numbered_request.h"
#include "server/session/service_state.h"
#include "server/session/session.h"

struct mailbox {
    pthread_mutex_t lock;
    struct list_node letters;
    struct list_node latched; // the driver's: what came before its last refresh
    struct list_node numbered;
    struct list_node numbered_latched;
    struct list_node answered; // the driver's: calls that go back at the end of its turn
    bool is_in_turn;           // the driver's
    bool is_closed;
    struct service *driver; // the first service
};

int mailbox_new(struct node *node)
{
    struct mailbox *mailbox = calloc(1, sizeof *mailbox);
    if (!mailbox) {
        return ERR_MEMORY;
    }
    pthread_mutex_init(&mailbox->lock, NULL);
    list_init(&mailbox->letters);
    list_init(&mailbox->latched);
    list_init(&mailbox->answered);
    list_init(&mailbox->numbered);
    list_init(&mailbox->numbered_latched);
    for (uint32_t i = 0; i < node->services_max && !mailbox->driver; i++) {
        if (node->services[i] && node->services[i]->cluster) {
            mailbox->driver = node->services[i];
        }
    }
    assert(mailbox->driver);
    node->mailbox = mailbox;
    return 0;
}

void mailbox_free(struct node *node)
{
    if (node->mailbox) {
        assert(list_is_empty(&node->mailbox->letters));
        assert(list_is_empty(&node->mailbox->latched));
        pthread_mutex_destroy(&node->mailbox->lock);
        free(node->mailbox);
        node->mailbox = NULL;
    }
}

// --- To the first loop -------------------------------------------------------------------------

// Sends the collected calls and then the letter, which may be NULL. If the first loop has closed,
// the calls come back with an error, and the result is false.
static bool send_letters(struct service *service, struct letter *letter)
{
    struct mailbox *mailbox = service->node->mailbox;
    pthread_mutex_lock(&mailbox->lock);
    bool is_taken = !mailbox->is_closed;
    bool refuses_calls = !is_taken && !list_is_empty(&service->calls_outbox);
    if (refuses_calls) {
        LIST_FOR_EACH(&service->calls_outbox, link)
        {
            call_set_error(call_of_link(link), WIRE_SHUTTING_DOWN, TEXT_NODE_STOPPING);
        }
    }
    list_append_all(is_taken ? &mailbox->letters : &service->letters, &service->calls_outbox);
    if (is_taken && letter) {
        list_append(&mailbox->letters, &letter->link);
    }
    pthread_mutex_unlock(&mailbox->lock);
    if (is_taken || refuses_calls) {
        service_wake(is_taken ? mailbox->driver : service);
    }
    return is_taken;
}

bool letter_send(struct service *service, struct letter *letter)
{
    return service->node->mailbox && send_letters(service, letter);
}

void call_send(struct service *service, struct call *call)
{
    assert(service->node->mailbox);
    call->letter.service = service;
    list_append(&service->calls_outbox, &call->letter.link);
    service->has_new_requests = true;
}

// One lease gives back all events of its holder, unless that is a named holder.
static int append_leases(const struct call *call, struct buffer *out)
{
    struct bytes slices = block_bytes(call->letter.block);
    while (slices.length > 0) {
        struct block_run run;
        block_run_next(BLOCK_SLICES, &slices, &run);
        for (uint64_t counter = run.first; counter < run.first + run.count; counter++) {
            const struct lease lease = {call->reply.taken.generation,
                                        call->reply.taken.holder,
                                        {.counter = counter, .actor = run.actor}};
            uint8_t encoded[LEASE_LENGTH];
            lease_encode(&lease, encoded);
            int err = buffer_append(out, bytes_of(encoded, sizeof encoded));
            if (err || !call->request.take.is_named) {
                return err;
            }
        }
    }
    return 0;
}

void call_return_events(struct service *service, struct call *call)
{
    if (!call->letter.block || call->reply.kind != REPLY_TAKEN) {
        return;
    }
    struct buffer leases = {0};
    int err = append_leases(call, &leases);
    const struct request request = {
        .kind = REQUEST_SETTLE,
        .id = call->request.id,
        .settle = {.name = call->request.take.name,
                   .which = SETTLE_RETURN,
                   .leases = buffer_bytes(&leases),
                   .rights = call->request.take.rights},
    };
    struct call *returning = err ? NULL : call_from(&request);
    buffer_deinit(&leases);
    if (returning && !letter_send(service, &returning->letter)) {
        letter_free(&returning->letter);
    }
    block_unref(call->letter.block);
    call->letter.block = NULL;
    call->letter.length = 0;
}

// --- Back --------------------------------------------------------------------------------------

static void return_answered(struct mailbox *mailbox)
{
    pthread_mutex_lock(&mailbox->lock);
    LIST_FOR_EACH(&mailbox->answered, link)
    {
        struct service *service = container_of(link, struct letter, link)->service;
        if (list_is_empty(&service->letters)) {
            // Under the lock: once the service has the last one it may be idle, and go.
            service_wake(service);
        }
        list_remove(link);
        list_append(&service->letters, link);
    }
    pthread_mutex_unlock(&mailbox->lock);
}

void letter_reply(struct node *node, struct letter *letter)
{
    list_append(&node->mailbox->answered, &letter->link);
    return_answered(node->mailbox);
}

void call_answer(struct node *node, struct call *call)
{
    if (!call->letter.service) {
        letter_free(&call->letter);
    } else if (node->mailbox->is_in_turn) {
        list_append(&node->mailbox->answered, &call->letter.link);
    } else {
        letter_reply(node, &call->letter);
    }
}

void call_refuse(struct node *node, struct call *call, enum wire_error error, const char *text)
{
    call_set_error(call, error, text);
    call_answer(node, call);
}

// --- Turns -------------------------------------------------------------------------------------

static void latch(struct mailbox *mailbox)
{
    pthread_mutex_lock(&mailbox->lock);
    list_append_all(&mailbox->latched, &mailbox->letters);
    list_append_all(&mailbox->numbered_latched, &mailbox->numbered);
    pthread_mutex_unlock(&mailbox->lock);
    list_append_all(&mailbox->latched, &mailbox->driver->calls_outbox); // they need no wake-up
}

void mailbox_latch(struct node *node)
{
    if (node->mailbox) {
        node->mailbox->is_in_turn = true;
        latch(node->mailbox);
    }
}

// A request with `after` waits until the driver has looked at what the loop that sent it has seen.
static bool asks_for_after(const struct call *call)
{
    return request_type_of(call->request.kind)->subscription_offset != 0 &&
           request_after_of(&call->request).cursor.length > 0;
}

struct letter *mailbox_take(struct node *node, bool has_all_news)
{
    struct mailbox *mailbox = node->mailbox;
    bool is_held_up = false;
    LIST_FOR_EACH(&mailbox->latched, link)
    {
        struct letter *letter = container_of(link, struct letter, link);
        struct call *call = letter->kind == LETTER_CALL ? letter_call(letter) : NULL;
        bool waits = call && !has_all_news && !mailbox->is_closed && asks_for_after(call);
        if (waits && !is_held_up && instant_reached(call->until, mailbox->driver->now)) {
            list_remove(link);
            call_refuse(node, call, WIRE_TIMEOUT,
                        letter->session ? session_late_text(letter->session, TEXT_AFTER_LATE)
                                        : TEXT_AFTER_LATE);
            continue;
        }
        is_held_up |= waits;
        if (!is_held_up || (call && call->request.kind == REQUEST_CLUSTER)) {
            list_remove(link);
            return letter;
        }
    }
    return NULL;
}

void mailbox_flush(struct service *service)
{
    struct mailbox *mailbox = service->node->mailbox;
    if (!list_is_empty(&service->calls_outbox)) {
        (void)send_letters(service, NULL);
    }
    if (!mailbox || service != mailbox->driver) {
        return;
    }
    mailbox->is_in_turn = false;
    if (!list_is_empty(&mailbox->answered)) {
        return_answered(mailbox);
    }
}

void mailbox_take_replies(struct service *service, struct list_node *letters_out)
{
    struct mailbox *mailbox = service->node->mailbox;
    if (mailbox) {
        pthread_mutex_lock(&mailbox->lock);
        list_append_all(letters_out, &service->letters);
        pthread_mutex_unlock(&mailbox->lock);
    }
}

void mailbox_close(struct node *node)
{
    pthread_mutex_lock(&node->mailbox->lock);
    node->mailbox->is_closed = true;
    pthread_mutex_unlock(&node->mailbox->lock);
    latch(node->mailbox);
}

void mailbox_wake(struct node *node)
{
    service_wake(node->mailbox->driver);
}

// --- Numbered produces -------------------------------------------------------------------------

bool mailbox_send_numbered(struct node *node, struct list_node *requests)
{
    struct mailbox *mailbox = node->mailbox;
    pthread_mutex_lock(&mailbox->lock);
    bool is_taken = !mailbox->is_closed;
    if (is_taken) {
        list_append_all(&mailbox->numbered, requests);
    }
    pthread_mutex_unlock(&mailbox->lock);
    if (is_taken) {
        service_wake(mailbox->driver);
    }
    return is_taken;
}

void mailbox_take_numbered(struct node *node, struct list_node *requests_out)
{
    list_append_all(requests_out, &node->mailbox->numbered_latched);
}

void mailbox_return_numbered(struct node *node, struct list_node *requests)
{
    pthread_mutex_lock(&node->mailbox->lock);
    LIST_FOR_EACH(requests, link)
    {
        struct service *service = numbered_request_of(link)->queued.session->service;
        if (list_is_empty(&service->numbered_returned)) {
            service_wake(service); // under the lock, as in return_answered
        }
        list_remove(link);
        list_append(&service->numbered_returned, link);
    }
    pthread_mutex_unlock(&node->mailbox->lock);
}

void mailbox_take_returned(struct service *service, struct list_node *requests_out)
{
    struct mailbox *mailbox = service->node->mailbox;
    pthread_mutex_lock(&mailbox->lock);
    list_append_all(requests_out, &service->numbered_returned);
    pthread_mutex_unlock(&mailbox->lock);
}
