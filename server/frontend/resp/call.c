// The functions on calls that run no handler, so that handlers can use them.

#include "server/frontend/resp/call.h"

#include <assert.h>
#include <stdalign.h>
#include <stdlib.h>

#include "server/frontend/resp/parser.h"

static_assert(RESP_TAG_MAX == (1 << CALL_TAG_BITS) - 1, "a tag fills its bits");

static size_t align_size(size_t size)
{
    return (size + alignof(max_align_t) - 1) & ~(alignof(max_align_t) - 1);
}

// One allocation holds the call, the handler's state, the views of the words and their bytes.
struct resp_call *call_new(struct resp *resp, struct bytes bytes, uint32_t words_count,
                           const struct resp_command *command)
{
    size_t state_at = align_size(sizeof(struct resp_call));
    size_t state_size = command && command->handler ? command->handler->state_size : 0;
    size_t args_at = state_at + align_size(state_size);
    size_t bytes_at = args_at + words_count * sizeof(struct bytes);
    uint8_t *memory = malloc(bytes_at + bytes.length);
    if (memory == NULL) {
        return NULL;
    }
    struct resp_call *call = (void *)memory;
    struct bytes *args = (void *)(memory + args_at);
    memset(memory + state_at, 0, state_size);
    memcpy(memory + bytes_at, bytes.data, bytes.length);
    resp_split(bytes_of(memory + bytes_at, bytes.length), args, words_count);
    resp->serial = resp->serial == UINT32_MAX ? 1 : resp->serial + 1;
    *call = (struct resp_call){
        .resp = resp,
        .command = command,
        .args = args,
        .args_count = words_count,
        .deadline = INSTANT_NEVER,
        .state = memory + state_at,
        .may_block = true,
        .serial = resp->serial,
        .charged_bytes = bytes_at + bytes.length,
    };
    return call;
}

void call_free(struct resp_call *call)
{
    list_remove(&call->link);
    resp_reply_deinit(&call->reply);
    free(call);
}

// --- For handlers ------------------------------------------------------------------------------

static int submit_request(struct resp *resp, uint64_t serial, uint32_t tag, struct request *request)
{
    assert(tag <= RESP_TAG_MAX);
    request->id = serial << CALL_TAG_BITS | tag;
    int outcome = session_submit(resp->session, request, service_now(resp->config.service));
    return outcome == 0 ? RESP_WAITING : outcome;
}

int resp_submit(struct resp_call *call, uint32_t tag, struct request *request)
{
    int outcome = submit_request(call->resp, call->serial, tag, request);
    call->has_submitted_write |= outcome == RESP_WAITING && request->kind == REQUEST_NUMBERED;
    return outcome;
}

int resp_submit_for_listener(struct resp *resp, uint32_t tag, struct request *request)
{
    return submit_request(resp, 0, tag, request);
}

void resp_absorb_next(struct resp_call *call)
{
    struct resp_call *next = call->resp->next_call;
    assert(next != NULL && next == call_after(call) && !next->has_started);
    call->resp->next_call = call_after(next);
    call->resp->calls_bytes -= next->charged_bytes;
    call_free(next);
}

void resp_run_multi_calls(struct resp_call *call)
{
    struct resp *resp = call->resp;
    assert(!resp->is_in_multi);
    while (!list_is_empty(&resp->multi_calls)) {
        struct resp_call *last = call_of(resp->multi_calls.previous);
        last->may_block = false;
        last->has_passed_barrier = false; // it must see the writes before EXEC
        list_remove(&last->link);
        list_insert_before(call->link.next, &last->link);
    }
    resp->calls_bytes += resp->multi_bytes;
    resp->multi_bytes = 0;
    resp->next_call = call_after(call);
}

void resp_drop_multi_calls(struct resp *resp)
{
    while (!list_is_empty(&resp->multi_calls)) {
        call_free(call_of(resp->multi_calls.next));
    }
    resp->multi_bytes = 0;
}
