// A call and the bytes of its request are one allocation.

#include "server/session/call.h"

#include <stdlib.h>

#include "proto/model/requests/request_type.h"

struct call *call_from(const struct request *request)
{
    size_t size = sizeof(struct call) + request_views_length(request);
    struct call *call = malloc(size);
    if (!call) {
        return NULL;
    }
    memset(call, 0, offsetof(struct call, request));
    list_init(&call->letter.link);
    call->letter.kind = LETTER_CALL;
    call->until = INSTANT_NEVER;
    call->reply.kind = request_type_of(request->kind)->reply;
    call->reply.id = request->id;
    call->size = size;
    request_copy(request, call->data, &call->request);
    return call;
}

void call_clear_reply(struct call *call)
{
    assert(!call->letter.block);
    memset(&call->reply, 0, sizeof call->reply);
    call->reply.kind = request_type_of(call->request.kind)->reply;
    call->reply.id = call->request.id;
    buffer_clear(&call->rows);
    buffer_clear(&call->details);
}

struct bytes call_keep_text(struct call *call, const char *text)
{
    reason_set(&call->letter.reason, 0, "%s", text);
    return bytes_of_text(call->letter.reason.text);
}

void call_set_error(struct call *call, enum wire_error error, const char *text)
{
    assert(error != 0);
    call->reply = (struct reply){
        .kind = REPLY_ERROR,
        .id = call->request.id,
        .error = {.code = error, .text = call_keep_text(call, text)},
    };
}
