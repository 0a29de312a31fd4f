// A request waits as a frame, because its views belong to the caller. A session that has room again
// becomes ready, so the connection is asked for output, and submits the request then.

#include "server/frontend/http/next_request.h"

#include "proto/wire/frame.h"
#include "proto/wire/message.h"
#include "server/frontend/http/answer.h"

static void fail_route(struct http *http)
{
    if (http->has_begun) {
        http_cut(http);
    } else {
        http_answer_error(http, WIRE_BUSY, bytes_of_text(TEXT_NO_MEMORY));
    }
}

bool http_submit_next(struct http *http, const struct request *request)
{
    int err = session_submit(http->session, request, service_now(http->config.service));
    if (err == SESSION_SATURATED) {
        err = request_encode(request, &http->postponed);
    }
    if (err != 0) {
        fail_route(http);
    }
    return err == 0;
}

void http_submit_postponed(struct http *http)
{
    if (http->postponed.length == 0) {
        return;
    }
    struct request request;
    int err = request_decode(bytes_of(http->postponed.data + FRAME_HEADER_LENGTH,
                                      http->postponed.length - FRAME_HEADER_LENGTH),
                             &request, NULL);
    if (err == 0) {
        err = session_submit(http->session, &request, service_now(http->config.service));
    }
    if (err != SESSION_SATURATED) {
        buffer_deinit(&http->postponed);
    }
    if (err < 0) {
        fail_route(http);
    }
}
