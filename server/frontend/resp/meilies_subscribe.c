// MeiliES's SUBSCRIBE. Each stream is a subscription of the session, which outlives the command:
// the connection's listener writes its messages. A client that does not read holds the
// subscriptions back, because the connection then takes no items.
//
// The library of MeiliES subscribes again at its next number when a connection ends. So a
// subscription that fails for a reason that may pass ends the connection.

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#include "server/frontend/resp/entry.h"
#include "server/frontend/resp/handlers.h"
#include "server/frontend/resp/meilies.h"
#include "server/frontend/resp/typed_event.h"

// NAME[:FROM[:TO]], with the numbers of MeiliES.
struct meilies_range {
    struct bytes name;
    bool has_from; // otherwise only new events
    uint64_t from;
    uint64_t to; // exclusive; UINT64_MAX: no end
};

struct followed {
    struct meilies_range range;
    uint8_t name[];
};

struct subscriber {
    struct resp_listener listener;
    struct resp *resp;
    uint32_t count;
    struct followed *streams[SESSION_SUBSCRIPTIONS_MAX]; // by tag; NULL: free
};

static bool is_all(const struct meilies_range *range)
{
    return bytes_equal(range->name, bytes_of_text("$all"));
}

// --- Ranges ------------------------------------------------------------------------------------

// Takes the bytes before the next colon off *rest, and leaves the colon.
static struct bytes take_part(struct bytes *rest)
{
    size_t length = 0;
    while (length < rest->length && rest->data[length] != ':') {
        length++;
    }
    struct bytes part = bytes_of(rest->data, length);
    *rest = bytes_of(rest->data + length, rest->length - length);
    return part;
}

// Takes a colon and a number off *rest.
static bool take_bound(struct bytes *rest, uint64_t *number_out)
{
    *rest = bytes_of(rest->data + 1, rest->length - 1);
    struct bytes digits = take_part(rest);
    uint64_t number = 0;
    for (size_t i = 0; i < digits.length; i++) {
        unsigned digit = (unsigned)digits.data[i] - '0';
        if (digit > 9 || number > (UINT64_MAX - digit) / 10) {
            return false;
        }
        number = 10 * number + digit;
    }
    *number_out = number;
    return digits.length > 0;
}

// Returns the error for the client, or NULL.
static const char *range_parse(struct bytes text, struct meilies_range *out)
{
    *out = (struct meilies_range){.name = take_part(&text), .to = UINT64_MAX};
    out->has_from = text.length > 0;
    if ((text.length > 0 && !take_bound(&text, &out->from)) ||
        (text.length > 0 && !take_bound(&text, &out->to)) || text.length > 0) {
        return MEILIES_INVALID "stream is not properly formatted";
    }
    if (out->from >= out->to) {
        return MEILIES_INVALID "The end bound must be greater than the start bound";
    }
    return meilies_name_error(out->name);
}

// --- The listener ------------------------------------------------------------------------------

static void forget_stream(struct subscriber *subscriber, uint32_t tag)
{
    free(subscriber->streams[tag]);
    subscriber->streams[tag] = NULL;
    subscriber->count--;
}

static void write_events(struct resp_reply *out, const struct meilies_range *range,
                         const struct session_item *item)
{
    struct entry_walk walk = entry_walk_of(item);
    struct entry entry;
    while (entry_next(&walk, &entry)) {
        uint64_t number = entry.id.number - 1;
        if (number < range->from || number >= range->to || meilies_name_error(entry.event.name)) {
            continue;
        }
        resp_write_array(out, 5);
        resp_write_simple(out, bytes_of_text("event"));
        resp_write_simple(out, entry.event.name);
        resp_write_integer(out, (int64_t)number);
        resp_write_simple(out, typed_event_type(&entry.event));
        resp_write_bulk(out, entry.event.data);
    }
}

static int write_failure(struct resp_reply *out, const struct reply *error)
{
    bool is_denied = error->error.code == WIRE_DENIED;
    char text[512];
    (void)snprintf(text, sizeof text, "%s %.*s", is_denied ? "NOPERM" : "ERR",
                   (int)error->error.text.length, (const char *)error->error.text.data);
    utf8_clean(text);
    resp_write_error(out, bytes_of_text(text));
    return is_denied ? 0 : RESP_CLOSE;
}

static int subscriber_take(struct resp_listener *listener, uint32_t tag,
                           const struct session_item *item, struct resp_reply *out)
{
    struct subscriber *subscriber = container_of(listener, struct subscriber, listener);
    assert(tag < SESSION_SUBSCRIPTIONS_MAX && subscriber->streams[tag]);
    const struct meilies_range *range = &subscriber->streams[tag]->range;
    const struct reply *head = &item->head;
    if (head->kind == DELIVERY_SLICES) {
        write_events(out, range, item);
        struct request credit = {.kind = REQUEST_CREDIT, .credit.bytes = item->length};
        int result = resp_submit_for_listener(subscriber->resp, tag, &credit);
        return result < 0 ? result : 0;
    }
    if (head->kind == REPLY_SUBSCRIBED) {
        resp_write_array(out, 2);
        resp_write_simple(out, bytes_of_text("subscribed"));
        resp_write_simple(out, range->name);
    } else if (head->kind == REPLY_ERROR) {
        forget_stream(subscriber, tag);
        return write_failure(out, head);
    } else if (head->kind == DELIVERY_END) {
        forget_stream(subscriber, tag);
        return head->end.reason == END_REACHED ? 0 : RESP_CLOSE;
    }
    return 0;
}

static void subscriber_free(struct resp_listener *listener)
{
    struct subscriber *subscriber = container_of(listener, struct subscriber, listener);
    for (uint32_t tag = 0; tag < SESSION_SUBSCRIPTIONS_MAX; tag++) {
        free(subscriber->streams[tag]);
    }
    free(subscriber);
}

// Returns the connection's subscriber, which it makes on first use, or NULL without memory.
static struct subscriber *subscriber_of(struct resp *resp)
{
    if (resp->listener) {
        return container_of(resp->listener, struct subscriber, listener);
    }
    struct subscriber *subscriber = calloc(1, sizeof *subscriber);
    if (subscriber) {
        subscriber->listener = (struct resp_listener){subscriber_take, subscriber_free};
        subscriber->resp = resp;
        resp->listener = &subscriber->listener;
    }
    return subscriber;
}

// The service selects by number only within one namespace, so write_events applies the range of
// $all. Returns as resp_submit.
static int follow_range(struct subscriber *subscriber, const struct meilies_range *range)
{
    assert(subscriber->count < SESSION_SUBSCRIPTIONS_MAX);
    struct request request = {
        .kind = REQUEST_SUBSCRIBE,
        .subscribe.start = range->has_from ? START_BEGINNING : START_END,
    };
    if (!is_all(range)) {
        request.subscribe.entries[0] = (struct filter_entry){.text = range->name, .is_exact = true};
        request.subscribe.entries_count = 1;
        request.subscribe.number_min = range->from + 1;
        request.subscribe.limit = range->to == UINT64_MAX ? 0 : range->to - range->from;
    }
    struct followed *followed = malloc(sizeof *followed + range->name.length);
    if (!followed) {
        return ERR_MEMORY;
    }
    memcpy(followed->name, range->name.data, range->name.length);
    followed->range = *range;
    followed->range.name = bytes_of(followed->name, range->name.length);
    uint32_t tag = 0;
    while (subscriber->streams[tag]) {
        tag++;
    }
    subscriber->streams[tag] = followed;
    subscriber->count++;
    int result = resp_submit_for_listener(subscriber->resp, tag, &request);
    if (result != RESP_WAITING) {
        forget_stream(subscriber, tag);
    }
    return result;
}

// --- The command -------------------------------------------------------------------------------

// The arguments that are still to be subscribed to.
struct subscribing {
    uint32_t next; // 0: they are not checked yet
    uint32_t end;
};

// Returns false after it has written an error. As in MeiliES, $all replaces the other arguments.
static bool check_arguments(struct resp_call *call, const struct subscriber *subscriber)
{
    struct subscribing *subscribing = call->state;
    *subscribing = (struct subscribing){.next = 1, .end = call->args_count};
    for (uint32_t i = call->args_count - 1; i > 0; i--) {
        struct meilies_range range;
        struct reason reason;
        const char *error = range_parse(call->args[i], &range);
        if (error) {
            resp_fail(call, "%s", error);
            return false;
        }
        if (namespace_validate(range.name, &reason)) {
            resp_fail(call, "ERR %s", reason.text);
            return false;
        }
        if (is_all(&range)) {
            *subscribing = (struct subscribing){.next = i, .end = i + 1};
        }
    }
    if (subscribing->end - subscribing->next > SESSION_SUBSCRIPTIONS_MAX - subscriber->count) {
        resp_fail(call, "ERR a connection has at most %d subscriptions: use $all, or another one",
                  SESSION_SUBSCRIPTIONS_MAX);
        return false;
    }
    return true;
}

static int subscribe_run(struct resp_call *call)
{
    struct subscribing *subscribing = call->state;
    if (call->resp->is_redis_library) {
        return resp_fail(call, "ERR weir has no pub/sub: use XREAD BLOCK. SUBSCRIBE is that of "
                               "MeiliES, for clients that send neither HELLO nor CLIENT");
    }
    if (!call->may_block) {
        return resp_fail(call, "ERR SUBSCRIBE is not allowed in a transaction");
    }
    struct subscriber *subscriber = subscriber_of(call->resp);
    if (!subscriber) {
        return ERR_MEMORY;
    }
    if (subscribing->next == 0 && !check_arguments(call, subscriber)) {
        return RESP_DONE;
    }
    for (; subscribing->next < subscribing->end; subscribing->next++) {
        struct meilies_range range;
        const char *error = range_parse(call->args[subscribing->next], &range);
        assert(!error);
        int result = follow_range(subscriber, &range);
        if (result != RESP_WAITING) {
            return result;
        }
    }
    return RESP_DONE;
}

const struct resp_handler RESP_MEILIES_SUBSCRIBE = {
    .run = subscribe_run,
    .state_size = sizeof(struct subscribing),
};
