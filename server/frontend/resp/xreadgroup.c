// XREADGROUP reads its keys one after the other, which keeps their order and bounds the reply. If
// none has entries, it waits with a TAKE for each, and cancels the others at the first entries.
//
// Entries that the call has taken are pending, so it always sends them. An error at another key is
// then left for the next command to find.

#include <stdlib.h>

#include "server/frontend/resp/argument.h"
#include "server/frontend/resp/budget.h"
#include "server/frontend/resp/entry.h"
#include "server/frontend/resp/entry_id.h"
#include "server/frontend/resp/group_request.h"
#include "server/frontend/resp/handlers.h"
#include "server/frontend/resp/read_options.h"

enum { REPLY_BYTES_ENOUGH = RESP_REPLY_BYTES_MAX / 4 }; // further keys are not read

enum phase {
    PHASE_PARSE,
    PHASE_CHECK, // with several keys: nothing is delivered unless all groups exist
    PHASE_READ,
    PHASE_WAIT,
    PHASE_ACK, // NOACK
};

// The tag of a request is the index of its key.
struct xreadgroup {
    enum phase phase;
    struct read_options options;
    uint32_t next_key;
    uint32_t open_count;
    uint32_t keys_written;
    struct buffer *taken_ids; // NOACK: for each key
    enum wire_error error;    // the first one; 0: none
    uint32_t error_key;
    struct reason error_text;
};

static bool wants_new(const struct xreadgroup *state, uint32_t key)
{
    return resp_argument_is(state->options.ids[key], ">");
}

// Returns RESP_WAITING if the command is sound.
static int parse_arguments(struct resp_call *call, struct xreadgroup *state)
{
    const struct read_options *options = &state->options;
    if (!read_options_parse(call, true, &state->options)) {
        return RESP_DONE;
    }
    for (uint32_t i = 0; i < options->keys_count; i++) {
        struct event_number id;
        if (resp_argument_is(options->ids[i], "$") || resp_argument_is(options->ids[i], "+")) {
            return resp_fail(call,
                             "ERR The %c ID is meaningless in the context of XREADGROUP: use "
                             "> for new entries, or an id for the consumer's pending ones",
                             options->ids[i].data[0]);
        }
        if (!wants_new(state, i) && !entry_id_parse(options->ids[i], &id)) {
            return resp_fail_entry_id(call);
        }
    }
    if (options->blocks && options->keys_count > SESSION_TAKES_MAX) {
        return resp_fail(call, "ERR XREADGROUP can block on %d keys: use further connections",
                         SESSION_TAKES_MAX);
    }
    assert(options->keys_count > 0);
    if (options->is_noack) {
        state->taken_ids = calloc(options->keys_count, sizeof *state->taken_ids);
        if (!state->taken_ids) {
            return ERR_MEMORY;
        }
    }
    state->phase = options->keys_count > 1 ? PHASE_CHECK : PHASE_READ;
    if (options->keys_count == 1 && options->blocks && wants_new(state, 0)) {
        state->phase = PHASE_WAIT;
    }
    return RESP_WAITING;
}

// --- Requests ----------------------------------------------------------------------------------

static uint32_t wait_ms(const struct resp_call *call, struct instant deadline)
{
    struct instant now = call->resp->now;
    if (instant_reached(deadline, now)) {
        return 0;
    }
    int64_t left_ms = (deadline.ns - now.ns - 1) / 1000000 + 1;
    return left_ms < TAKE_WAIT_MS_MAX ? (uint32_t)left_ms : TAKE_WAIT_MS_MAX;
}

static int submit_for_key(struct resp_call *call, const struct xreadgroup *state, uint32_t key)
{
    const struct read_options *options = &state->options;
    uint32_t count = options->count < TAKE_EVENTS_MAX ? (uint32_t)options->count : TAKE_EVENTS_MAX;
    struct request request = {.kind = REQUEST_PENDING};
    if (state->phase == PHASE_CHECK) {
        request.pending = (struct request_pending){.which = PENDING_LIST, .events_max = 1};
    } else if (state->phase == PHASE_ACK) {
        request.pending = (struct request_pending){.which = PENDING_ACK,
                                                   .ids = buffer_bytes(&state->taken_ids[key])};
    } else if (wants_new(state, key)) {
        request.kind = REQUEST_TAKE;
        request.take = (struct request_take){
            .is_named = true,
            .holder = options->consumer,
            .events_max = budget_is_taken(call->resp) ? 1 : count,
            .wait_ms = state->phase == PHASE_WAIT ? wait_ms(call, options->deadline) : 0,
        };
    } else {
        request.pending = (struct request_pending){.which = PENDING_RESEND,
                                                   .holder = options->consumer,
                                                   .last = ENTRY_ID_MAX,
                                                   .events_max = count};
        entry_id_parse(options->ids[key], &request.pending.first);
        entry_id_next(&request.pending.first);
    }
    return group_submit(call, key, options->keys[key], options->group, &request);
}

static bool is_phase_cut(const struct resp_call *call, const struct xreadgroup *state)
{
    if (state->phase == PHASE_ACK) {
        return call->reply.failure != 0; // the client will not get the entries
    }
    return state->error != 0 || call->reply.failure != 0 ||
           resp_reply_length(&call->reply) >= REPLY_BYTES_ENOUGH ||
           budget_is_exceeded(call->resp, resp_reply_length(&call->reply)) ||
           (state->phase == PHASE_WAIT && state->keys_written > 0);
}

// Submits the requests of the phase that are due. Returns as resp_submit.
static int submit_due(struct resp_call *call, struct xreadgroup *state)
{
    while (state->next_key < state->options.keys_count && !is_phase_cut(call, state) &&
           (state->open_count == 0 || state->phase == PHASE_WAIT)) {
        if (state->phase != PHASE_ACK || state->taken_ids[state->next_key].length > 0) {
            int outcome = submit_for_key(call, state, state->next_key);
            if (outcome != RESP_WAITING) {
                return outcome;
            }
            state->open_count++;
        }
        state->next_key++;
    }
    return RESP_WAITING;
}

// --- The reply ---------------------------------------------------------------------------------

static int answer_error(struct resp_call *call, const struct xreadgroup *state)
{
    if (state->error == WIRE_NOT_FOUND) {
        call->has_missed_group = true;
        return resp_fail(call,
                         "NOGROUP No such key '%.*s' or consumer group '%.*s' in XREADGROUP with "
                         "GROUP option",
                         RESP_SHOWN(state->options.keys[state->error_key]),
                         RESP_SHOWN(state->options.group));
    }
    // Worker loops connect again after a closed connection, but many end at an error.
    if (state->error == WIRE_SHUTTING_DOWN) {
        return RESP_CLOSE;
    }
    const struct reply error = {
        .kind = REPLY_ERROR,
        .error = {.code = state->error, .text = bytes_of_text(state->error_text.text)},
    };
    return resp_fail_with(call, &error);
}

static int finish_reply(struct resp_call *call, const struct xreadgroup *state)
{
    if (state->keys_written == 0 && state->error != 0) {
        return answer_error(call, state);
    }
    entry_finish_keys(&call->reply, state->keys_written);
    return RESP_DONE;
}

// Returns false if the call is complete.
static bool enter_next_phase(const struct resp_call *call, struct xreadgroup *state)
{
    const struct read_options *options = &state->options;
    state->next_key = 0;
    if (state->keys_written > 0) {
        bool must_ack = options->is_noack && state->phase != PHASE_ACK;
        state->phase = PHASE_ACK;
        return must_ack;
    }
    if (state->error != 0) {
        return false;
    }
    state->phase = state->phase == PHASE_CHECK ? PHASE_READ : PHASE_WAIT;
    return state->phase == PHASE_READ ||
           (options->blocks && !instant_reached(options->deadline, call->resp->now));
}

static int run_xreadgroup(struct resp_call *call)
{
    struct xreadgroup *state = call->state;
    int outcome = state->phase == PHASE_PARSE ? parse_arguments(call, state) : RESP_WAITING;
    while (outcome == RESP_WAITING) {
        outcome = submit_due(call, state);
        call->is_blocked = state->phase == PHASE_WAIT && state->keys_written == 0;
        if (outcome != RESP_WAITING || state->open_count > 0) {
            break;
        }
        if (!enter_next_phase(call, state)) {
            return finish_reply(call, state);
        }
    }
    return outcome;
}

static void note_taken_ids(struct resp_call *call, struct buffer *ids,
                           const struct session_item *item)
{
    struct entry entry;
    for (struct entry_walk walk = entry_walk_of(item); entry_next(&walk, &entry);) {
        if (pending_id_append(ids, entry.id) != 0) {
            call->reply.failure = ERR_MEMORY;
            return;
        }
    }
}

// A key without new entries is left out, but a key without pending entries is not.
static void write_key(struct resp_call *call, struct xreadgroup *state, uint32_t key,
                      const struct session_item *item)
{
    struct resp_reply *reply = &call->reply;
    size_t offset = reply->buffer.length;
    if (reply->protocol == 2) {
        resp_write_array(reply, 2);
    }
    resp_write_bulk(reply, state->options.keys[key]);
    if (group_write_entries(reply, item) == 0 && wants_new(state, key) && reply->failure == 0) {
        reply->buffer.length = offset;
        return;
    }
    state->keys_written++;
    if (state->options.is_noack && wants_new(state, key)) {
        note_taken_ids(call, &state->taken_ids[key], item);
    }
}

static int take_xreadgroup(struct resp_call *call, uint32_t key, const struct session_item *item)
{
    struct xreadgroup *state = call->state;
    const struct reply *reply = &item->head;
    state->open_count--;
    if (reply->kind == REPLY_ERROR && state->error == 0) {
        state->error = reply->error.code;
        state->error_key = key;
        reason_set(&state->error_text, 0, "%.*s", (int)reply->error.text.length,
                   (const char *)reply->error.text.data);
    }
    // Pending entries can be asked for again, so they need not exceed the budget.
    if (reply->kind == REPLY_PENDING && budget_is_exceeded(call->resp, item->length)) {
        if (state->keys_written == 0) {
            return budget_fail(call);
        }
        state->next_key = state->options.keys_count;
    } else if (reply->kind != REPLY_ERROR &&
               (state->phase == PHASE_READ || state->phase == PHASE_WAIT)) {
        write_key(call, state, key, item);
    }
    if (state->open_count > 0 && is_phase_cut(call, state)) {
        session_cancel_takes(call->resp->session);
    }
    return run_xreadgroup(call);
}

static void end_xreadgroup(struct resp_call *call)
{
    struct xreadgroup *state = call->state;
    if (state->open_count > 0) {
        session_cancel_takes(call->resp->session);
    }
    for (uint32_t i = 0; state->taken_ids && i < state->options.keys_count; i++) {
        buffer_deinit(&state->taken_ids[i]);
    }
    free(state->taken_ids);
}

const struct resp_handler RESP_XREADGROUP = {
    .run = run_xreadgroup,
    .take = take_xreadgroup,
    .end = end_xreadgroup,
    .keeps_budget = true,
    .state_size = sizeof(struct xreadgroup),
};
