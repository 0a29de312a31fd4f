// ERASE: answers when the bytes that an earlier removal takes have left this node's files. The
// removal may still be on its way, and so may the events that it takes, whose bytes would enter the
// files after an early erasure. The request therefore first waits for both, for a limited time.

#include <stdlib.h>

#include "proto/model/events/slice.h"
#include "server/retention/retention_state.h"

enum { ERASES_MAX = 256, TIMEOUT_DEFAULT_MS = 10000 };

enum erase_stage {
    ERASE_AWAITING_REMOVAL,
    ERASE_READING_REMOVAL,
    ERASE_AWAITING_EVENTS,
    ERASE_AWAITING_PARKED_COPIES,
    ERASE_AWAITING_SWEEP,
};

struct erasing {
    struct list_node link;
    struct retention *retention;
    struct call *call;
    enum erase_stage stage;
    struct retention_read reading;
    struct version_vector taken; // includes every event that the removal takes
    uint64_t serial;             // of the store
    uint64_t earlier_searches;   // for parked copies; their failures do not count
    uint64_t ticket;             // of store_request_erasure
    struct timer timer;          // is set until the request's timeout
};

static void erasing_free(struct erasing *erasing)
{
    list_remove(&erasing->link);
    erasing->retention->erases_count--;
    timer_clear(&erasing->retention->service->timers, &erasing->timer);
    read_deinit(&erasing->reading.read);
    version_vector_deinit(&erasing->taken);
    free(erasing);
}

static void fail_request(struct erasing *erasing, enum wire_error error, const char *why)
{
    struct reason text;
    reason_set(&text, 0, "the erasure is not confirmed: %s", why);
    retention_refuse(erasing->retention, erasing->call, error, text.text);
    erasing_free(erasing);
}

static void check_sweep(struct erasing *erasing)
{
    struct node *node = erasing->retention->service->node;
    struct call *call = erasing->call;
    struct reason why;
    int result = store_erasure_result(node->store, erasing->ticket, &why);
    if (result == STORE_ERASING) {
        return;
    }
    if (result != 0) {
        fail_request(erasing, WIRE_INTERNAL, why.text);
        return;
    }
    call->reply.removed.id = call->request.erase.removal;
    call_answer(node, call);
    erasing_free(erasing);
}

// The search for parked copies waits while the node cannot write, as after a start.
static void check_parked_copies(struct erasing *erasing)
{
    struct retention *retention = erasing->retention;
    struct reason why_not;
    if (retention->parked.searched_serial >= erasing->serial &&
        !replica_vote_copies_log(retention->replica)) {
        erasing->stage = ERASE_AWAITING_SWEEP;
        erasing->serial = store_port_gone_serial(retention->service->port); // with the copies
        erasing->ticket = store_request_erasure(retention->service->node->store, erasing->serial);
        check_sweep(erasing);
        return;
    }
    enum wire_error error = retention_check_removal(retention, &why_not);
    if (error && !timer_is_set(&erasing->timer)) {
        fail_request(erasing, error, why_not.text);
    } else if (!error && retention->parked.failed_search > erasing->earlier_searches) {
        fail_request(erasing, WIRE_INTERNAL, "parked copies may remain: see the server's log");
    }
}

// Events after the seal of a retired member never arrive.
static bool holds_taken_events(const struct erasing *erasing)
{
    const struct retention *retention = erasing->retention;
    const struct version_vector *held = store_port_vector(retention->service->port);
    for (uint32_t i = 0; i < erasing->taken.count; i++) {
        struct version_entry wanted = erasing->taken.entries[i];
        for (uint32_t j = 0; j < replica_members_count(retention->replica); j++) {
            struct replica_member member;
            replica_member_at(retention->replica, j, &member);
            if (member.actor == wanted.actor && member.state == MEMBER_GONE &&
                member.seal < wanted.counter) {
                wanted.counter = member.seal;
            }
        }
        if (version_vector_get(held, wanted.actor) < wanted.counter) {
            return false;
        }
    }
    return true;
}

static void check_events(struct erasing *erasing)
{
    struct retention *retention = erasing->retention;
    if (holds_taken_events(erasing)) {
        erasing->stage = ERASE_AWAITING_PARKED_COPIES;
        erasing->serial = store_port_gone_serial(retention->service->port);
        erasing->earlier_searches = retention->parked.searches_count;
        parked_copies_note_erasure(retention);
    } else if (!timer_is_set(&erasing->timer)) {
        fail_request(erasing, WIRE_TIMEOUT,
                     "this node has the removal, but some of the removed events may still reach "
                     "it: check its links with `weir cluster status`, and try again");
    }
}

// ERR_NOT_FOUND if the event is not a removal that erases, or if a further one is wanted and it
// is not one of timers or retained copies. ERR_MEMORY.
static int note_taken_events(struct erasing *erasing, struct bytes slices, bool is_further)
{
    struct slice slice;
    struct event event;
    struct removal removal;
    int err = slice_next(&slices, &slice);
    assert(err == 0);
    event_next_trusted(&slice.events, &event);
    if (!bytes_equal(event.name, bytes_of_text(REMOVALS_NAMESPACE))) {
        return ERR_NOT_FOUND;
    }
    err = removal_decode(event.data, &removal);
    if (err) {
        return err == ERR_MEMORY ? err : ERR_NOT_FOUND;
    }
    bool is_wanted = removal.is_erasure && (!is_further || namespace_is_timer(removal.names.text) ||
                                            namespace_is_retained(removal.names.text));
    err = is_wanted ? removal_raise_bound(&removal, &erasing->taken) : ERR_NOT_FOUND;
    removal_deinit(&removal);
    return err;
}

// The removals of a namespace's timers and retained copies follow that of its events.
static void removal_found(struct retention_read *reading)
{
    struct erasing *erasing = container_of(reading, struct erasing, reading);
    struct read *read = &reading->read;
    if (erasing->retention->is_over) {
        fail_request(erasing, WIRE_SHUTTING_DOWN, TEXT_NODE_STOPPING);
        return;
    }
    if (read->result != 0 && read->result != STORE_NOT_FOUND) {
        fail_request(erasing, read->result == ERR_CORRUPT ? WIRE_CORRUPT : WIRE_BUSY,
                     read->reason.text);
        return;
    }
    bool is_first = read->event.id.counter == erasing->call->request.erase.removal.counter;
    int err = read->result ? ERR_NOT_FOUND
                           : note_taken_events(erasing, block_bytes(read->block), !is_first);
    if (err == 0) {
        block_unref(read->block);
        read->block = NULL;
        read->event.id.counter++;
        retention_read_step(erasing->retention, reading);
    } else if (err == ERR_NOT_FOUND && is_first) {
        fail_request(erasing, WIRE_NOT_FOUND,
                     "no removal has this id: use the id that `weir rm` has printed. If the same "
                     "namespace was removed again since, use the id of that removal");
    } else if (err == ERR_MEMORY) {
        fail_request(erasing, WIRE_BUSY, TEXT_NO_MEMORY);
    } else {
        read_park(read); // its iterators would keep the erased bytes in the files
        erasing->stage = ERASE_AWAITING_EVENTS;
        check_events(erasing);
    }
}

static void check_removal(struct erasing *erasing)
{
    struct retention *retention = erasing->retention;
    const struct version_vector *held = store_port_vector(retention->service->port);
    struct event_id id = erasing->call->request.erase.removal;
    struct read *read = &erasing->reading.read;
    if (!version_vector_covers(held, id)) {
        if (!timer_is_set(&erasing->timer)) {
            fail_request(erasing, WIRE_TIMEOUT,
                         "the removal has not reached this node: check the id, and the node's "
                         "links with `weir cluster status`, and try again");
        }
        return;
    }
    read_init(read, READ_EVENT);
    read->event.id = id;
    if (version_vector_copy(&read->upper, held)) {
        fail_request(erasing, WIRE_BUSY, TEXT_NO_MEMORY);
        return;
    }
    erasing->stage = ERASE_READING_REMOVAL;
    retention_read_step(retention, &erasing->reading);
}

void erases_turn(struct retention *retention)
{
    LIST_FOR_EACH(&retention->erases, link)
    {
        struct erasing *erasing = container_of(link, struct erasing, link);
        if (erasing->stage == ERASE_READING_REMOVAL) {
            continue;
        }
        if (retention->is_over) {
            fail_request(erasing, WIRE_SHUTTING_DOWN, TEXT_NODE_STOPPING);
        } else if (erasing->stage == ERASE_AWAITING_REMOVAL) {
            check_removal(erasing);
        } else if (erasing->stage == ERASE_AWAITING_EVENTS) {
            check_events(erasing);
        } else if (erasing->stage == ERASE_AWAITING_PARKED_COPIES) {
            check_parked_copies(erasing);
        } else {
            check_sweep(erasing);
        }
    }
}

static void timed_out(struct timer *timer)
{
    service_wake(container_of(timer, struct erasing, timer)->retention->service);
}

void erases_take_request(struct retention *retention, struct call *call)
{
    const struct request_erase *request = &call->request.erase;
    struct service *service = retention->service;
    struct event_id id = request->removal;
    assert(call->request.kind == REQUEST_ERASE);
    if (id.counter == 0 || id.counter > COUNTER_MAX || id.actor == 0) {
        retention_refuse(retention, call, WIRE_INVALID_ID,
                         "an id needs a counter and an actor, both above 0");
        return;
    }
    if (retention->erases_count == ERASES_MAX) {
        retention_refuse(retention, call, WIRE_BUSY,
                         "too many clients wait for an erasure at this node: try again");
        return;
    }
    struct erasing *erasing = malloc(sizeof *erasing);
    if (!erasing) {
        retention_refuse(retention, call, WIRE_BUSY, TEXT_NO_MEMORY);
        return;
    }
    *erasing = (struct erasing){
        .retention = retention,
        .call = call,
        .reading.done = removal_found,
        .timer.expired = timed_out,
    };
    list_init(&erasing->link);
    list_append(&retention->erases, &erasing->link);
    retention->erases_count++;
    uint32_t timeout_ms = request->timeout_ms > 0 ? request->timeout_ms : TIMEOUT_DEFAULT_MS;
    if (timer_set(&service->timers, &erasing->timer,
                  instant_add(service->now, duration_ms(timeout_ms)))) {
        fail_request(erasing, WIRE_BUSY, TEXT_NO_MEMORY);
        return;
    }
    check_removal(erasing);
}
