// HTTP over one connection: what the files of this folder share.
//
// One request at a time. It is submitted to the session as soon as it is all here; what the session
// then has to say becomes the answer, and only after that the next request is looked at. What is to
// be sent is made when the network wants it, HTTP_OUT_BYTES at a time, so a client that does not
// read costs that, a position in the service, and the block that is being written out.
#pragma once

#include "proto/base/instant.h"
#include "server/frontend/frontend.h"
#include "server/frontend/http/parser.h"
#include "server/frontend/http/settings.h"
#include "server/frontend/http/target.h"
#include "server/session/service.h"

enum {
    // The last event goes beyond this, and should still fit into 16 KiB: the buffer then does not
    // double again, and TLS needs one record.
    HTTP_OUT_BYTES = 14 * 1024,
    HTTP_OWN_CHANGE_WAIT_MS = 10000, // until a busy node shows a change that it has stored
    HTTP_HEARTBEAT_MS = 15000,       // nginx gives up after 60 s of silence
};

struct http;
struct http_reply_wait;

// A request, as long as a call lasts.
struct http_request {
    struct bytes message; // the request as it came
    struct http_head head;
    struct http_target target;
    struct bytes rest; // of the path: "food/eggs" of "/events/food/eggs"; data NULL of "/events"
    struct bytes body;
    struct buffer joined; // the body, if it came in chunks
    struct instant now;
    bool has_passed_barrier;
};

// One thing that can be asked for.
struct http_route {
    const char *path;
    enum http_verb verb;

    // Answers at once (answer.h), or submits requests to http->session with the id
    // http->request_id, whose replies go to `take`. HTTP_ANSWERED: the same as 0.
    // SESSION_SATURATED: nothing was done, and it comes again.
    int (*ask)(struct http *http, struct http_request *request);

    // An item for the request; owns its block. Ends with http_end, or an answer. NULL: never.
    void (*take)(struct http *http, struct session_item *item);

    // Whether there was something more to make out of what was taken, before anything else is
    // taken. NULL: never.
    bool (*make_more)(struct http *http);

    // The request is answered, or the client gone: frees what was kept for it. NULL: nothing was.
    void (*end)(struct http *http);

    bool reads_events; // it takes ?linearizable

    // If not NULL, the path continues with one segment, which becomes `rest`, and ends with this.
    const char *suffix;

    // If not NULL, `ask` sets http->route_deadline, and this is called when it is reached.
    void (*expire)(struct http *http);

    bool is_act; // the audit log shows it, also if the gate refuses it
};

// The gate's findings about a request, for the audit log.
struct http_verdict {
    bool has_session; // http->session belongs to this request, and not to an earlier one
    unsigned status;  // of the problem that it was answered with; 0: none
    struct reason reason;
};

struct http {
    struct frontend frontend;
    struct frontend_config config;
    const struct http_settings *settings; // never NULL
    struct session *session; // of one client: another token, another session. NULL: none yet
    struct buffer token;     // unless the session has a derived one
    bool has_token;
    bool has_credential;   // a token, or else a certificate
    bool awaits_new_token; // the idle connection lost its token at `since`

    struct http_receiver receiver;
    struct instant since; // when the request began to come, or the last one was answered
    bool is_receiving;
    bool is_waiting; // for the session, which did not take the request
    bool is_counted; // as a request under way, for which a node that stops waits

    bool is_unsubmitted_produce;  // so the session does not know of it, if it is refused
    size_t waiting_events_length; // of the POST that waits for memory; 0 if it is not known

    struct http_verdict *verdict; // while the gate runs; otherwise NULL

    // The request that is being answered.
    const struct http_route *route; // NULL: none
    uint64_t request_id;
    struct instant route_deadline;
    struct http_reply_wait *reply_wait; // of a POST with ?reply, or NULL
    void *kept;                         // by the route, until its `end`
    unsigned note;                      // the route's own: what `take` must know of the request
    bool is_1_0;
    bool is_head;         // no body is sent
    bool keeps_alive;     // the connection, afterwards
    bool has_begun;       // the head of the answer is in `out`
    bool is_endless;      // the answer has no end: what the client sends means nothing
    bool is_event_source; // it takes server-sent events: any status but 200 ends it for good
    uint64_t unread;      // bytes that still come of the request, whether it is answered or not
    bool is_over;         // nothing more is answered, and the connection ends
    char date[30];        // "Sat, 21 Nov 2026 01:56:39 GMT"
    uint64_t date_second; // when that was
    struct buffer deferred_head; // of a request that waits for a barrier
    struct buffer postponed;     // a frame with the request that waits: see http_submit_next
    struct buffer headers;       // that the answer gets besides the usual ones, "Name: value\r\n"

    struct buffer out;
    size_t out_sent;
    size_t piece_at; // where the head or piece that is being made begins
    int failure;     // the connection ends once `out` is sent
};

// Everything that is answered; the table is in routes.c.
const struct http_route *http_route_find(enum http_verb verb, struct bytes path,
                                         struct bytes *rest_out);
enum { HTTP_VERBS_SIZE = 40 };
// Writes the path's allowed methods, such as "GET, HEAD". Returns false if no route has the path.
bool http_route_verbs(struct bytes path, char verbs_out[HTTP_VERBS_SIZE]);

// gate.c. Whether the request may come in at all, by its head: where it comes from, Host, Origin,
// its token, for which http->session is made if need be. 0: it may; positive: it is answered.
enum { HTTP_ANSWERED = 2 };
int http_gate(struct http *http, struct http_request *request) MUST_CHECK;
// Begins the headers of the answer: a page in http_origins may read every answer, even an error.
void http_set_cors_headers(struct http *http, const struct http_head *head);
// Whether it asks for /livez or /readyz, and has no body.
bool http_is_probe(const struct http_request *request);

// exchange.c. Ends an answered request, so that the next request may come. Further replies of the
// session to the ended request are dropped.
void http_finish(struct http *http);

// Lets the route, if there is any, free the state that it kept for the request.
void http_end_route(struct http *http);
// Closes the session, if there is any.
void http_close_session(struct http *http);

// After how long an EventSource shall come back; spread, so that not all come at once.
unsigned http_retry_ms(const struct http *http);

// The session of a client with that token; without one, its certificate counts. ERR_MEMORY.
int http_use_token(struct http *http, struct bytes token) MUST_CHECK;
// The same for a request that needs no credential, so that the certificate is not checked.
int http_use_nothing(struct http *http) MUST_CHECK;
// The same for the bytes of a derived token. ERR_INVALID: they are not one. ERR_MEMORY.
int http_use_derived_token(struct http *http, struct bytes token) MUST_CHECK;
