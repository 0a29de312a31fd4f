// The wait is a subscription to the children of the request. It starts at a cursor from before the
// produce, because the cursor of the produce could already cover the reply.
//
// Once the event is stored, every failure is a 504 that names the event. After most other statuses,
// clients assume that nothing was stored, and send the event again.

#include "server/frontend/http/reply_wait.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#include "proto/model/events/slice.h"
#include "proto/model/reading/filter.h"
#include "proto/text/replies.h"
#include "server/frontend/http/answer.h"
#include "server/frontend/http/event.h"
#include "server/session/access/access.h"

enum { ERROR_BYTES_MAX = 256 }; // of the attribute, in a header

struct http_reply_wait {
    struct buffer name;   // of the replies
    struct buffer cursor; // encoded
    struct instant deadline;
    char id[EVENT_ID_TEXT_LENGTH + 1]; // of the request; empty if it is unknown
};

void http_reply_wait_end(struct http *http)
{
    struct http_reply_wait *wait = http->reply_wait;
    if (wait != NULL) {
        buffer_deinit(&wait->name);
        buffer_deinit(&wait->cursor);
        free(wait);
        http->reply_wait = NULL;
    }
}

// --- Before the produce ------------------------------------------------------------------------

static int check_name(struct http *http, struct bytes name)
{
    const struct filter_entry entry = {.text = name, .is_exact = true};
    struct filter *filter;
    struct reason reason;
    if (namespace_validate(name, &reason) != 0) {
        return http_answer_problem(http, &HTTP_BAD_PARAMETER, "reply: %s", reason.text);
    }
    if (name.data[0] != '/') { // such as reply=true, which would wait in vain
        return http_answer_problem(http, &HTTP_BAD_PARAMETER,
                                   "reply: the namespace of the replies must begin with /; for "
                                   "NAMESPACE/reply, write ?reply without a value");
    }
    int err = access_filter(http->session, &entry, 1, NULL, &filter, &reason);
    if (err == 0) {
        filter_unref(filter);
    }
    if (err == 0 || err == ERR_MEMORY) {
        return err;
    }
    return http_answer_problem(http, &HTTP_FORBIDDEN,
                               "nothing was stored, because replies in %.*s cannot be read: %s",
                               (int)name.length, (const char *)name.data, reason.text);
}

int http_reply_wait_prepare(struct http *http, const struct produce_options *options,
                            struct instant now)
{
    assert(http->reply_wait == NULL);
    if (options->reply == NULL) {
        return 0;
    }
    if (options->format != BODY_EVENT || options->replicas > 0) {
        return http_answer_problem(http, &HTTP_BAD_PARAMETER,
                                   "reply: it cannot be combined with %s",
                                   options->replicas > 0 ? "replicas" : "a body of several events");
    }
    struct http_reply_wait *wait = http->reply_wait = calloc(1, sizeof *wait);
    if (wait == NULL) {
        return ERR_MEMORY;
    }
    uint32_t timeout_ms = options->after.timeout_ms;
    wait->deadline =
        instant_add(now, duration_ms(timeout_ms > 0 ? timeout_ms : REPLIES_TIMEOUT_MS));
    struct bytes named = options->reply->value;
    struct bytes cursor = session_cursor(http->session);
    if (cursor.length == 0 || buffer_append(&wait->cursor, cursor) != 0 ||
        buffer_append(&wait->name, named.length > 0 ? named : buffer_bytes(&options->name)) != 0 ||
        (named.length == 0 && buffer_append(&wait->name, bytes_of_text(REPLIES_SUFFIX)) != 0)) {
        return ERR_MEMORY;
    }
    return check_name(http, buffer_bytes(&wait->name));
}

// --- The wait ----------------------------------------------------------------------------------

static void give_up(struct http *http, struct bytes why)
{
    const struct http_reply_wait *wait = http->reply_wait;
    char member[sizeof ",\"id\":\"\"" + EVENT_ID_TEXT_LENGTH] = ",\"id\":null";
    if (wait->id[0] != '\0') {
        snprintf(member, sizeof member, ",\"id\":\"%s\"", wait->id);
    }
    const struct http_problem problem = {504, "no_reply", member};
    http_answer_problem(http, &problem,
                        "the request is stored, and ?parent=ID finds a late reply, but none was "
                        "read in %.*s: %.*s",
                        (int)wait->name.length, (const char *)wait->name.data, (int)why.length,
                        (const char *)why.data);
}

static void on_timeout(struct http *http)
{
    give_up(http, bytes_of_text("the timeout has passed; is a worker running, or has it parked the "
                                "request?"));
}

// Adds the header Weir-Error if the reply has that attribute. ERR_MEMORY, ERR_CORRUPT.
static int read_status(struct http *http, struct bytes attributes, unsigned *status_out)
{
    struct attribute attribute;
    size_t count = 0;
    int err = attributes_begin(&attributes, &count);
    *status_out = 200;
    for (; err == 0 && count > 0; count--) {
        err = attributes_next(&attributes, &attribute);
        if (err == 0 && bytes_are(attribute.key, REPLIES_ERROR)) {
            struct bytes text = attribute.value;
            if (text.length > ERROR_BYTES_MAX) {
                text.length = ERROR_BYTES_MAX;
                while (text.length > 0 && (text.data[text.length] & 0xc0) == 0x80) {
                    text.length--; // the cut is between characters
                }
            }
            *status_out = 502;
            return http_add_encoded_header(http, "Weir-Error", text);
        }
    }
    return err;
}

static void answer_reply(struct http *http, const struct session_item *item)
{
    struct bytes rest = bytes_of(item->block->data + item->offset, item->length);
    char id[EVENT_ID_TEXT_LENGTH + 1];
    struct slice slice;
    struct event event;
    unsigned status;
    if (slice_next(&rest, &slice) != 0 || event_next(&slice.events, &event) != 0 ||
        read_status(http, event.attributes, &status) != 0) {
        block_unref(item->block);
        http_cut(http);
        return;
    }
    event_id_format((struct event_id){.counter = slice.first, .actor = slice.actor}, id);
    http_add_header(http, "Weir-Id", bytes_of_text(id));
    http_event_answer_raw(http, status, item->block, &slice, &event);
}

static void take_item(struct http *http, struct session_item *item)
{
    const struct reply *head = &item->head;
    if (head->kind == DELIVERY_SLICES) {
        answer_reply(http, item);
    } else if (head->kind == DELIVERY_END) {
        give_up(http, bytes_of_text(TEXT_NODE_STOPPING));
    } else if (head->kind == REPLY_ERROR) {
        give_up(http, head->error.text);
    }
}

void http_reply_wait_begin(struct http *http, struct event_id id, bool is_repeat)
{
    static const struct http_route waiting = {
        .take = take_item, .end = http_reply_wait_end, .expire = on_timeout};
    struct http_reply_wait *wait = http->reply_wait;
    uint8_t parent[EVENT_ID_KEY_LENGTH];
    assert(wait != NULL);
    if (event_id_is_none(id)) {
        give_up(http, bytes_of_text("it repeats a sequence that is too old to be found"));
        return;
    }
    http->reply_wait = NULL; // it outlives the route of the produce
    http_end_route(http);
    http->reply_wait = wait;
    http->route = &waiting;
    http->route_deadline = wait->deadline;
    event_id_format(id, wait->id);
    event_id_encode_key(id, parent);
    http_add_header(http, "Weir-Parent", bytes_of_text(wait->id));
    const struct request request = {
        .kind = REQUEST_SUBSCRIBE,
        .id = ++http->request_id,
        .subscribe =
            {
                .entries = {{.text = buffer_bytes(&wait->name), .is_exact = true}},
                .entries_count = 1,
                .start = is_repeat ? START_AT_ID : START_AT_CURSOR,
                .start_id = id,
                .start_cursor = buffer_bytes(&wait->cursor),
                .end = END_NEVER,
                .limit = 1,
                .attributes = {{bytes_of_text(ATTRIBUTE_PARENT), bytes_of(parent, sizeof parent)}},
                .attributes_count = 1,
            },
    };
    session_set_features(http->session, FEATURE_NUMBERS | FEATURE_GONE); // old replies may expire
    if (session_submit(http->session, &request, service_now(http->config.service)) != 0) {
        give_up(http, bytes_of_text("this node is too busy to wait"));
    }
}
