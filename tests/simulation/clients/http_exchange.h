// The state that the files of the gateway share: one native request and its HTTP answer.
//
// http_gateway.c has the connection, http_text.c the values in requests and answers, http_calls.c
// the requests that have one reply, except for http_transactions.c, and http_reads.c the
// subscriptions.
#pragma once

#include <jansson.h>

#include "proto/model/access/token.h"
#include "proto/model/requests/reply.h"
#include "proto/model/requests/request.h"
#include "proto/text/json_writer.h"
#include "server/frontend/http/target.h"
#include "tests/simulation/clients/http_gateway.h"

enum { PAGE_EVENTS_MAX = 40 };

enum read_form { READ_LINES, READ_EVENT_SOURCE, READ_DOCUMENT, READ_BACKWARDS };

// One subscription, which may take several HTTP requests.
struct gateway_read {
    enum read_form form;
    bool has_started;     // the client has got SUBSCRIBED
    bool has_end;         // the answer has had its last line
    bool depends_on_dots; // so each cursor must state the rule
    bool has_dots;        // the rule is settled
    enum dot_rule dots;
    int64_t asked_ns;
    uint64_t page_limit; // 0: this request is the last one
    uint64_t page_events;
    uint64_t delivered;
    struct buffer cursor_text;    // the last one that the node gave
    struct version_vector passed; // the start, and all events since
    uint64_t next_number;         // READ_BACKWARDS: the highest that has not come; 0: unknown
    json_t *lines;                // READ_BACKWARDS: all so far, the lowest number first
    int64_t arrivals_ns[PAGE_EVENTS_MAX]; // READ_DOCUMENT: of the `page_events` so far
};

// An event of a document, which the client gets only at the document's end.
struct delayed_event {
    struct event_id id;
    int64_t waited_ns;
};

struct http_gateway {
    struct world *world;
    struct endpoint *endpoint;
    struct random random;
    uint32_t mark;    // of the cluster, from the last cursor
    struct uuid node; // from the last answer
    uint32_t features;
    bool has_barrier; // all later reads of the connection are linearizable
    char token[TOKEN_TEXT_LENGTH + 1];
    struct buffer waiting; // frames of requests
    struct buffer asked;   // the message of `request`; empty if no request is open
    struct request request;
    struct buffer replies;                         // frames
    struct delayed_event delayed[PAGE_EVENTS_MAX]; // among `replies`
    uint32_t delayed_count;

    // The HTTP request that is being composed.
    struct buffer target;
    struct buffer headers;
    struct buffer content;
    struct buffer out;

    // Its answer.
    struct buffer in;
    struct buffer head; // ends with NUL; empty until it is complete
    unsigned status;
    struct buffer body; // a stream removes the lines that it has taken
    struct gateway_read read;
    enum dot_rule started_dots; // outlasts `read`
};

static inline uint64_t gateway_below(struct http_gateway *gateway, uint64_t bound)
{
    return random_below(&gateway->random, bound);
}

// --- http_gateway.c

// Sends the request that was composed.
void gateway_ask(struct http_gateway *gateway, const char *verb);
void gateway_reply(struct http_gateway *gateway, struct reply reply);
// Fails the run because of the current answer.
void gateway_complain(struct http_gateway *gateway, const char *what);
// Returns whether the answer has this header, whose value must be a number.
bool gateway_header(const struct http_gateway *gateway, const char *name, uint64_t *number_out);

// --- http_text.c

void text_add(struct buffer *out, const char *format, ...) PRINTF_LIKE(2, 3);
void text_add_escaped(struct buffer *out, struct bytes text);
// Appends the JSON object with which a client produces the event.
void text_add_event(struct buffer *out, const struct event *event);
// Returns the value of the only attribute that clients set, or '\0'.
char text_attribute_of(const struct event *event);

// These return empty bytes, 0 or no id if the key is absent.
struct bytes member_text(const json_t *object, const char *key);
uint64_t member_number(const json_t *object, const char *key);
struct event_id member_id(const json_t *object);
uint64_t member_time_ms(const json_t *object);

// Returns NULL after a violation.
json_t *gateway_parse(struct http_gateway *gateway, struct bytes text);
uint32_t gateway_notice_flags(const json_t *notice); // enum gone_flag
// Appends the event as a slice of its own.
void gateway_take_event(struct http_gateway *gateway, const json_t *event, struct buffer *slices);
// Appends the two parts of a cursor as the native protocol has them. `accounted` may be NULL.
void gateway_take_cursor(struct http_gateway *gateway, struct bytes text, struct buffer *encoded,
                         struct buffer *accounted);
// Returns the reply for an error's body or line.
struct reply gateway_error_of(struct http_gateway *gateway, const json_t *problem);

// --- http_calls.c

void call_ask(struct http_gateway *gateway);
void call_take_answer(struct http_gateway *gateway);

// --- http_transactions.c

void transaction_ask(struct http_gateway *gateway);
// Returns false, and gives no reply, if the answer is an error other than a conflict.
bool transaction_take_verdict(struct http_gateway *gateway, const json_t *answer);

// --- http_reads.c

void gateway_read_ask(struct http_gateway *gateway);
// Takes the complete lines of an answer that may go on.
void gateway_read_take_lines(struct http_gateway *gateway);
// Returns false if it has asked for another page.
bool gateway_read_take_answer(struct http_gateway *gateway);
void gateway_read_deinit(struct gateway_read *read);
