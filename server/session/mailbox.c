#include <assert.h>
#include <pthread.h>
#include <stdlib.h>

#include "proto/model/request_type.h"
#include "server/session/block_run.h"
#include "server/session/letter.h"
#include "server/session/node.h"
#include "server/session/numbered_request.h"
#include "server/session/service_state.h"
#include "server/session/session.h"

struct mailbox {
    pthread_mutex_t lock;
    struct list_node letters;
    struct list_node latched; // the driver's: what came before its last refresh
    struct list_node numbered;
    struct list_node numbered_latched;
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

bool letter_send(struct node *node, struct letter *letter)
{
    struct mailbox *mailbox = node->mailbox;
    if (!mailbox) {
        return false;
    }
    pthread_mutex_lock(&mailbox->lock);
    bool is_taken = !mailbox->is_closed;
    if (is_taken) {
        list_append(&mailbox->letters, &letter->link);
    }
    pthread_mutex_unlock(&mailbox->lock);
    if (is_taken) {
        service_wake(mailbox->driver);
    }
    return is_taken;
}

void letter_reply(struct node *node, struct letter *letter)
{
    struct service *service = letter->service;
    pthread_mutex_lock(&node->mailbox->lock);
    list_append(&service->letters, &letter->link);
    // Under the lock: once the service has the last one it may be idle, and go.
    service_wake(service);
    pthread_mutex_unlock(&node->mailbox->lock);
}

// One lease gives back all events of its holder, unless that is a named holder.
static int append_leases(const struct letter *letter, struct buffer *out)
{
    struct bytes slices = block_bytes(letter->block);
    while (slices.length > 0) {
        struct block_run run;
        block_run_next(BLOCK_SLICES, &slices, &run);
        for (uint64_t counter = run.first; counter < run.first + run.count; counter++) {
            const struct lease lease = {letter->taken.generation,
                                        letter->taken.holder,
                                        {.counter = counter, .actor = run.actor}};
            uint8_t encoded[LEASE_LENGTH];
            lease_encode(&lease, encoded);
            int err = buffer_append(out, bytes_of(encoded, sizeof encoded));
            if (err || !letter->request.take.is_named) {
                return err;
            }
        }
    }
    return 0;
}

void letter_return_events(struct node *node, struct letter *letter)
{
    if (!letter->block || letter->request.kind != REQUEST_TAKE) {
        return;
    }
    struct buffer leases = {0};
    int err = append_leases(letter, &leases);
    const struct request request = {
        .kind = REQUEST_SETTLE,
        .id = letter->request.id,
        .settle = {.name = letter->request.take.name,
                   .which = SETTLE_RETURN,
                   .leases = buffer_bytes(&leases),
                   .rights = letter->request.take.rights},
    };
    struct letter *returning = err ? NULL : letter_of(LETTER_RETURN, &request);
    buffer_deinit(&leases);
    if (returning && !letter_send(node, returning)) {
        letter_free(returning);
    }
    block_unref(letter->block);
    letter->block = NULL;
    letter->length = 0;
}

static struct letter *take_first(struct mailbox *mailbox, struct list_node *list)
{
    pthread_mutex_lock(&mailbox->lock);
    struct list_node *link = list_first(list);
    if (link) {
        list_remove(link);
    }
    pthread_mutex_unlock(&mailbox->lock);
    return link ? container_of(link, struct letter, link) : NULL;
}

void mailbox_latch(struct node *node)
{
    struct mailbox *mailbox = node->mailbox;
    if (!mailbox) {
        return;
    }
    pthread_mutex_lock(&mailbox->lock);
    list_append_all(&mailbox->latched, &mailbox->letters);
    list_append_all(&mailbox->numbered_latched, &mailbox->numbered);
    pthread_mutex_unlock(&mailbox->lock);
}

// A request with `after` waits until the driver has looked at what the loop that sent it has seen.
static bool asks_for_after(const struct letter *letter)
{
    const struct request *request = &letter->request;
    bool is_durable = letter->kind == LETTER_ATTACH ||
                      (letter->kind == LETTER_ASK &&
                       (request->kind == REQUEST_SUBSCRIPTIONS || request->kind == REQUEST_TAKE ||
                        request->kind == REQUEST_SETTLE || request->kind == REQUEST_PENDING));
    return is_durable && request_after_of(request).cursor.length > 0;
}

static void refuse_late(struct node *node, struct letter *letter)
{
    letter->kind = letter->kind == LETTER_ATTACH ? LETTER_ENDED : LETTER_ANSWERED;
    letter->error = WIRE_TIMEOUT;
    reason_set(&letter->reason, 0, TEXT_AFTER_LATE);
    letter_reply(node, letter);
}

struct letter *mailbox_take(struct node *node, bool has_all_news)
{
    struct mailbox *mailbox = node->mailbox;
    bool is_held_up = false;
    LIST_FOR_EACH(&mailbox->latched, link)
    {
        struct letter *letter = container_of(link, struct letter, link);
        bool waits = asks_for_after(letter) && !mailbox->is_closed && !has_all_news;
        if (waits && !is_held_up && instant_reached(letter->until, mailbox->driver->now)) {
            list_remove(link);
            refuse_late(node, letter);
            continue;
        }
        is_held_up |= waits;
        if (!is_held_up || letter->request.kind == REQUEST_CLUSTER) {
            list_remove(link);
            return letter;
        }
    }
    return NULL;
}

struct letter *letters_take(struct service *service)
{
    struct mailbox *mailbox = service->node->mailbox;
    return mailbox ? take_first(mailbox, &service->letters) : NULL;
}

void mailbox_close(struct node *node)
{
    pthread_mutex_lock(&node->mailbox->lock);
    node->mailbox->is_closed = true;
    pthread_mutex_unlock(&node->mailbox->lock);
    mailbox_latch(node);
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
            service_wake(service); // under the lock, as in letter_reply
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
