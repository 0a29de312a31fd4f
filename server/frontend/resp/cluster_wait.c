// A client's previous command may have gone to another node. Entries are numbered events, so a
// barrier brings this node up to date with them. Groups are written without a vote: the node that
// changes a group waits for its linked members, and a node that was away waits for their events.
//
// A barrier counts for all commands that had arrived when it began, so a pipeline needs few.
// Commands that workers poll with wait only if they find no group, and then run once more.

#include "server/frontend/resp/cluster_wait.h"

#include <assert.h>
#include <string.h>

#include "server/frontend/resp/call.h"

enum {
    TAG_BARRIER = RESP_TAG_MAX,
    TAG_MEMBERS = RESP_TAG_MAX - 1,
    RECHECK_MS = 100, // whether the call still needs its barrier
};

static int submit_member_wait(struct resp_call *call, enum awaited awaited)
{
    uint64_t id = call_request_id(call, TAG_MEMBERS);
    int err = session_await_members(call->resp->session, id, awaited);
    return err ? err : RESP_WAITING;
}

static int run_handler(struct resp_call *call)
{
    call->stage = RESP_STAGE_HANDLER;
    return call->command->handler->run(call);
}

// --- Before the handler ------------------------------------------------------------------------

static bool is_read(const struct resp_call *call)
{
    return call->command->right == RESP_RIGHT_CONSUME && call->command->pipeline != RESP_ACKS;
}

static bool checks_existence(const struct resp_call *call)
{
    return call->command->handler->checks_existence || call->is_repeated;
}

bool call_needs_barrier(const struct resp_call *call)
{
    const struct resp *resp = call->resp;
    if (!is_read(call)) {
        return false;
    }
    if (session_lacks_own_writes(resp->session)) {
        return true;
    }
    if (call->has_passed_barrier) {
        return false;
    }
    return resp->settings->has_linearizable_reads ||
           (checks_existence(call) && service_can_ask_majority(resp->config.service));
}

// Of the XADDs, only those with NOMKSTREAM run alone.
static bool needs_groups(const struct resp_call *call)
{
    return checks_existence(call) && call->resp->running_class == RESP_ALONE &&
           service_has_other_members(call->resp->config.service);
}

static int leave_barrier(struct resp_call *call)
{
    call->deadline = INSTANT_NEVER;
    if (!needs_groups(call)) {
        return run_handler(call);
    }
    call->stage = RESP_STAGE_CATCHING_UP;
    return submit_member_wait(call, WE_HOLD_THEIRS);
}

static int recheck_later(struct resp_call *call)
{
    call->deadline = instant_add(call->resp->now, duration_ms(RECHECK_MS));
    return RESP_WAITING;
}

int cluster_wait_run(struct resp_call *call)
{
    if (call->stage != RESP_STAGE_BARRIER) {
        return run_handler(call);
    }
    if (!call_needs_barrier(call)) {
        return leave_barrier(call);
    }
    call->resp->barrier_serial = call->resp->serial;
    int outcome = resp_submit(call, TAG_BARRIER, &(struct request){.kind = REQUEST_BARRIER});
    return outcome == RESP_WAITING ? recheck_later(call) : outcome;
}

int cluster_wait_expire(struct resp_call *call)
{
    if (call->stage != RESP_STAGE_BARRIER) {
        return call->command->handler->expire(call);
    }
    return call_needs_barrier(call) ? recheck_later(call) : leave_barrier(call);
}

static void share_barrier(struct resp_call *call)
{
    uint32_t last = call->resp->barrier_serial;
    for (; call != NULL && (int32_t)(last - call->serial) >= 0; call = call_after(call)) {
        call->has_passed_barrier = true;
    }
}

static int fail_wait(struct resp_call *call, const struct reply *error)
{
    // Worker loops connect again after a closed connection, but many end at an error.
    if (error->error.code == WIRE_SHUTTING_DOWN) {
        return RESP_CLOSE;
    }
    return resp_fail_with(call, error);
}

static int take_barrier(struct resp_call *call, const struct reply *reply)
{
    if (reply->kind != REPLY_ERROR) {
        share_barrier(call);
        return leave_barrier(call);
    }
    // A token without rights gets the handler's answer, which shows no key.
    if (reply->error.code == WIRE_DENIED || !call_needs_barrier(call)) {
        return leave_barrier(call);
    }
    return fail_wait(call, reply);
}

// --- Items -------------------------------------------------------------------------------------

// The change is stored, so the reply stands even if the wait fails.
static int await_spreading(struct resp_call *call)
{
    if (!service_has_other_members(call->resp->config.service)) {
        return RESP_DONE;
    }
    call->stage = RESP_STAGE_SPREADING;
    int outcome = submit_member_wait(call, MEMBERS_HOLD_OURS);
    return outcome < 0 ? RESP_DONE : outcome;
}

static bool must_repeat(const struct resp_call *call)
{
    return call->has_missed_group && !call->is_repeated &&
           service_has_other_members(call->resp->config.service);
}

// The handler has no open requests, and has delivered nothing.
static int repeat_call(struct resp_call *call)
{
    const struct resp_handler *handler = call->command->handler;
    if (handler->end != NULL) {
        handler->end(call);
    }
    memset(call->state, 0, handler->state_size);
    resp_reply_clear(&call->reply);
    call->reply.failure = 0;
    call->is_blocked = false;
    call->is_repeated = true;
    call->stage = RESP_STAGE_BARRIER;
    return cluster_wait_run(call);
}

static int take_catching_up(struct resp_call *call, const struct reply *reply)
{
    if (reply->kind != REPLY_ERROR) {
        return run_handler(call);
    }
    if (reply->error.code != WIRE_DISK_FULL) {
        return fail_wait(call, reply);
    }
    // A write gets the handler's refusal, and without a majority the node's own log counts.
    if (!is_read(call) || !service_can_ask_majority(call->resp->config.service)) {
        return run_handler(call);
    }
    return resp_fail(call,
                     "TRYAGAIN this node may lack keys and groups, because %.*s. Use another node",
                     (int)reply->error.text.length, (const char *)reply->error.text.data);
}

int cluster_wait_take(struct resp_call *call, uint32_t tag, const struct session_item *item)
{
    const struct reply *reply = &item->head;
    if (tag == TAG_BARRIER) {
        return call->stage == RESP_STAGE_BARRIER ? take_barrier(call, reply) : RESP_WAITING;
    }
    if (call->stage == RESP_STAGE_HANDLER) {
        int outcome = call->command->handler->take(call, tag, item);
        if (outcome == RESP_DONE && must_repeat(call)) {
            return repeat_call(call);
        }
        return outcome == RESP_DONE && call->has_changed_group ? await_spreading(call) : outcome;
    }
    assert(tag == TAG_MEMBERS);
    return call->stage == RESP_STAGE_SPREADING ? RESP_DONE : take_catching_up(call, reply);
}
