// RETENTION: lists the policies, writes a policy's event, or makes a dry run. The answer to a
// change waits until this node has folded it, and until the linked members hold or follow it, or
// two seconds pass.

#include <stdlib.h>

#include "server/durable/progress.h"
#include "server/retention/enforcement.h"
#include "server/retention/retention_state.h"

enum { POLICY_REQUESTS_MAX = 64, DRY_RUNS_MAX = 4 };

struct policy_request {
    struct list_node link;
    struct retention *retention;
    struct call *call;
    struct enforcement *dry_run; // NULL for a change
    struct event_writer writer;
    bool is_relaxing;              // the replaced policy can remove events that the new one keeps
    uint64_t serial;               // of the policies, once this node has folded the change; or 0
    struct version_vector reached; // the actors that have sent a receipt for it
    struct timer timer;            // is set while the answer waits for the members
};

static void request_free(struct policy_request *request)
{
    list_remove(&request->link);
    timer_clear(&request->retention->service->timers, &request->timer);
    enforcement_free(request->dry_run);
    event_writer_deinit(&request->writer);
    version_vector_deinit(&request->reached);
    free(request);
}

static void refuse_request(struct policy_request *request, enum wire_error error, const char *text)
{
    retention_refuse(request->retention, request->call, error, text);
    request_free(request);
}

// The reason of the call's letter has the remark.
static void send_reply(struct retention *retention, struct call *call)
{
    call->reply.retention.text = bytes_of_text(call->letter.reason.text);
    call->reply.retention.rows = buffer_bytes(&call->rows);
    call_answer(retention->service->node, call);
}

// --- Changes -------------------------------------------------------------------------------------

// Says why the policy would remove nothing, unless the answer has another remark.
static void remark_obstacle(struct retention *retention, struct call *call)
{
    struct reason obstacle;
    if (call->letter.reason.text[0] == '\0' &&
        done_limit_has_obstacle(retention, &call->request.retention.policy, &obstacle)) {
        reason_set(&call->letter.reason, 0, "done-by removes nothing now: %s", obstacle.text);
    }
}

// Lists the members that may still remove too much by the replaced policy. In a large cluster, a
// healthy member need not be linked to this node. ERR_MEMORY.
static int list_unreached(struct policy_request *request, const struct spread *change)
{
    const struct replica *replica = request->retention->replica;
    struct call *call = request->call;
    uint32_t next = 0;
    uint16_t actor;
    while (request->is_relaxing &&
           (actor = retention_next_unreached(request->retention, change, &next))) {
        struct replica_member member;
        replica_member_at(replica, next - 1, &member);
        if (!member.is_connected && replica_active_count(replica) > LINKS_FULL_MESH) {
            continue;
        }
        uint8_t row[sizeof actor];
        store_be16(row, actor);
        if (buffer_append(&call->details, bytes_of(row, sizeof row))) {
            return ERR_MEMORY;
        }
    }
    call->reply.retention.unreached = buffer_bytes(&call->details);
    return 0;
}

// A full member follows a policy without its event, because the policy may free its disk.
static struct spread spread_of(const struct policy_request *request)
{
    return (struct spread){.id = request->writer.last,
                           .receipts = &request->reached,
                           .full_members = FULL_MEMBERS_AWAITED_UNTIL_RECEIPT};
}

static void answer_change(struct policy_request *request)
{
    const struct spread change = spread_of(request);
    if (list_unreached(request, &change)) {
        refuse_request(request, WIRE_UNKNOWN_OUTCOME, TEXT_NO_MEMORY);
        return;
    }
    uint32_t next = 0;
    uint16_t actor = retention_next_unreached(request->retention, &change, &next);
    request->call->reply.retention.has_unreached = actor != 0;
    if (actor != 0) {
        bool has_more = retention_next_unreached(request->retention, &change, &next);
        reason_set(&request->call->letter.reason, 0,
                   "the change has not reached actor %u%s yet. A member follows its old policies "
                   "until it is linked again",
                   actor, has_more ? " and other members" : "");
    }
    remark_obstacle(request->retention, request->call);
    send_reply(request->retention, request->call);
    request_free(request);
}

// Without memory, the member counts as not reached.
void retention_take_receipt(struct retention *retention, uint16_t actor, uint64_t serial)
{
    LIST_FOR_EACH(&retention->policy_requests, link)
    {
        struct policy_request *request = container_of(link, struct policy_request, link);
        if (request->serial != 0 && request->serial <= serial) {
            (void)!version_vector_set(&request->reached, actor, 1);
        }
    }
}

static void check_change(struct policy_request *request)
{
    struct retention *retention = request->retention;
    if (request->writer.is_writing) {
        return;
    }
    if (request->serial == 0 && version_vector_covers(retention->heard, request->writer.last)) {
        request->serial = retention->policies.serial;
    }
    const struct spread change = spread_of(request);
    if ((request->serial != 0 && spread_is_complete(&change, retention->replica)) ||
        retention->is_over || !timer_is_set(&request->timer)) {
        answer_change(request);
    }
}

static void waited_enough(struct timer *timer)
{
    service_wake(container_of(timer, struct policy_request, timer)->retention->service);
}

static void change_written(struct event_writer *writer, int err)
{
    struct policy_request *request = container_of(writer, struct policy_request, writer);
    struct service *service = request->retention->service;
    if (err) {
        struct reason text;
        reason_set(&text, 0, "the change may not be stored (%s): run the command again",
                   err_text(err));
        refuse_request(request, WIRE_UNKNOWN_OUTCOME, text.text);
    } else if (request->retention->is_over ||
               timer_set(&service->timers, &request->timer,
                         service_timeout_at(service, SPREAD_WAIT_MS))) {
        answer_change(request);
    }
}

static bool is_limit_relaxed(uint64_t before, uint64_t after)
{
    return before != 0 && (after == 0 || after > before);
}

static bool is_done_by_relaxed(const struct policy *before, const struct policy *after)
{
    struct bytes name;
    if (before->done_by.length == 0) {
        return false;
    }
    for (struct bytes rest = after->done_by; policy_next_name(&rest, &name);) {
        if (!policy_names_include(before->done_by, name)) {
            return true;
        }
    }
    return after->done_by.length == 0 || after->keep_ms > before->keep_ms ||
           after->keep_after_done_ms > before->keep_after_done_ms;
}

// Whether the pattern's current policy can remove an event that `after` keeps.
static bool relaxes_policy(const struct retention *retention, const struct policy *after)
{
    const struct policy *before = policies_find(retention, after->glob);
    return before && (is_limit_relaxed(before->age_ms, after->age_ms) ||
                      is_limit_relaxed(before->events, after->events) ||
                      is_limit_relaxed(before->bytes, after->bytes) ||
                      is_limit_relaxed(before->last, after->last) ||
                      is_done_by_relaxed(before, after) || before->dots != after->dots);
}

static void begin_change(struct policy_request *request)
{
    const struct request_retention *asked = &request->call->request.retention;
    const struct policy deletion = {.glob = asked->policy.glob};
    const struct event_id replaced = policies_newest_change(request->retention, deletion.glob);
    struct buffer data = {0};
    const struct policy *policy = asked->which == RETENTION_SET ? &asked->policy : &deletion;
    request->is_relaxing = relaxes_policy(request->retention, policy);
    // A member may have told that change, and then the clock can be below its id.
    store_clock_raise(request->retention->service->node->store, replaced.counter);
    if (policy_encode(policy, &data) ||
        event_writer_add(&request->writer, RETENTION_NAMESPACE, buffer_bytes(&data))) {
        refuse_request(request, WIRE_BUSY, TEXT_NO_MEMORY);
    } else {
        event_writer_submit(&request->writer, request->retention->service);
    }
    buffer_deinit(&data);
}

// --- Dry runs ------------------------------------------------------------------------------------

static void step_dry_run(struct policy_request *request)
{
    struct enforcement *dry_run = request->dry_run;
    struct call *call = request->call;
    if (request->retention->is_over) {
        refuse_request(request, WIRE_SHUTTING_DOWN, TEXT_NODE_STOPPING);
        return;
    }
    int result = enforcement_step(dry_run, NULL);
    if (result == SCAN_WAITS) {
        return;
    }
    if (result == ERR_MEMORY) {
        refuse_request(request, WIRE_BUSY, TEXT_NO_MEMORY);
        return;
    }
    call->reply.retention.count = dry_run->count;
    call->reply.retention.count.is_at_least |= dry_run->scan.was_cut_short;
    // A log that cannot be counted must not keep an administrator from setting the policy.
    if (result != 0) {
        call->reply.retention.count.is_at_least = true;
        reason_set(&call->letter.reason, 0, "the count has ended early: %s",
                   dry_run->scan.reason.text);
    } else if (dry_run->policy.age_ms != 0 && dry_run->age.now_ms == 0) {
        reason_set(&call->letter.reason, 0,
                   "the count leaves out the age, because this node does not trust its clock yet: "
                   "see `weir status`");
    }
    remark_obstacle(request->retention, call);
    send_reply(request->retention, call);
    request_free(request);
}

void policy_requests_turn(struct retention *retention)
{
    LIST_FOR_EACH(&retention->policy_requests, link)
    {
        struct policy_request *request = container_of(link, struct policy_request, link);
        if (request->dry_run) {
            step_dry_run(request);
        } else {
            check_change(request);
        }
    }
}

// --- Requests ------------------------------------------------------------------------------------

static enum wire_error check_policy(const struct retention *retention,
                                    const struct request_retention *asked, struct reason *why_not)
{
    const struct policy *policy = &asked->policy;
    int err = policy_check(policy, why_not);
    if (err) {
        return err == ERR_MEMORY ? WIRE_BUSY : WIRE_INVALID_ARGUMENT;
    }
    bool exists = policies_find(retention, policy->glob) != NULL;
    if (asked->which == RETENTION_DELETE && asked->is_dry_run) {
        reason_set(why_not, 0, "only setting a policy has a dry run");
        return WIRE_INVALID_ARGUMENT;
    }
    if (asked->which == RETENTION_DELETE && policy_has_limit(policy)) {
        reason_set(why_not, 0, "deleting takes the whole policy: leave out the limits");
        return WIRE_INVALID_ARGUMENT;
    }
    if (asked->which == RETENTION_DELETE && !exists) {
        reason_set(why_not, 0, "no policy has this pattern: `weir retention list` shows them");
        return WIRE_NOT_FOUND;
    }
    if (asked->which == RETENTION_SET && !policy_has_limit(policy)) {
        reason_set(why_not, 0, "a policy needs a limit: age, events, bytes, last or done-by");
        return WIRE_INVALID_ARGUMENT;
    }
    if (!exists && retention->policies.count >= POLICIES_MAX) {
        reason_set(why_not, 0,
                   "a cluster can have at most %d policies: delete one, or use wider patterns",
                   POLICIES_MAX);
        return WIRE_INVALID_ARGUMENT;
    }
    return 0;
}

// A policy keeps its rule when it is set again, because a repeated command must not begin to remove
// other namespaces. "**" and patterns without wildcards lose nothing by the new rule.
static enum wire_error choose_dots(const struct retention *retention, struct policy *policy,
                                   struct reason *why_not)
{
    bool has_dots = node_has_dots(retention->service->node);
    policy->dots = has_dots ? DOTS_MATCHED_BUT_LINKS : DOTS_SKIPPED;
    if (!has_dots || !glob_pattern_skips_dots(policy->glob, DOTS_SKIPPED)) {
        return 0;
    }
    const struct policy *before = policies_find(retention, policy->glob);
    if (before) {
        policy->dots = before->dots;
        return 0;
    }
    if (!policies_are_known(retention) ||
        (policy->done_by.length > 0 && !groups_are_folded(retention->groups))) {
        reason_set(why_not, 0,
                   "this node is reading its policies and subscriptions again, or waits for the "
                   "repair of damaged data: try again, or at another member");
        return WIRE_BUSY;
    }
    bool must_skip;
    if (done_limit_needs_skipped_dots(retention, policy, &must_skip)) {
        reason_set(why_not, 0, TEXT_NO_MEMORY);
        return WIRE_BUSY;
    }
    policy->dots = must_skip ? DOTS_SKIPPED : policy->dots;
    return 0;
}

static enum wire_error check_room(const struct retention *retention, bool is_dry_run,
                                  struct reason *why_not)
{
    uint32_t requests = 0;
    uint32_t dry_runs = 0;
    LIST_FOR_EACH(&retention->policy_requests, link)
    {
        requests++;
        dry_runs += container_of(link, struct policy_request, link)->dry_run != NULL;
    }
    if (requests < POLICY_REQUESTS_MAX && (!is_dry_run || dry_runs < DRY_RUNS_MAX)) {
        return 0;
    }
    reason_set(why_not, 0,
               "too many requests about policies are under way at this node: try again");
    return WIRE_BUSY;
}

static void begin_request(struct retention *retention, struct call *call)
{
    const struct request_retention *asked = &call->request.retention;
    struct policy_request *request = malloc(sizeof *request);
    if (!request) {
        retention_refuse(retention, call, WIRE_BUSY, TEXT_NO_MEMORY);
        return;
    }
    *request = (struct policy_request){
        .retention = retention,
        .call = call,
        .writer.done = change_written,
        .timer.expired = waited_enough,
    };
    list_init(&request->link);
    list_append(&retention->policy_requests, &request->link);
    if (asked->which == RETENTION_SET && policy_encode(&asked->policy, &call->rows)) {
        refuse_request(request, WIRE_BUSY, TEXT_NO_MEMORY);
    } else if (!asked->is_dry_run) {
        begin_change(request);
    } else if (enforcement_new(retention, &asked->policy, true, &request->dry_run)) {
        refuse_request(request, WIRE_BUSY, TEXT_NO_MEMORY);
    }
}

static void answer_list(struct retention *retention, struct call *call)
{
    if (policies_list(retention, &call->request.retention, &call->rows)) {
        retention_refuse(retention, call, WIRE_BUSY, TEXT_NO_MEMORY);
    } else {
        send_reply(retention, call);
    }
}

void policy_requests_take(struct retention *retention, struct call *call)
{
    const struct request_retention *asked = &call->request.retention;
    struct reason why_not;
    enum wire_error error = retention_check_node(retention, &why_not);
    if (asked->which == RETENTION_LIST && (!error || retention->policies.count > 0)) {
        answer_list(retention, call);
        return;
    }
    if (!error) {
        error = check_policy(retention, asked, &why_not);
    }
    if (!error && asked->which == RETENTION_SET) {
        error = choose_dots(retention, &call->request.retention.policy, &why_not);
    }
    if (!error) {
        error = check_room(retention, asked->is_dry_run, &why_not);
    }
    if (error) {
        retention_refuse(retention, call, error, why_not.text);
    } else {
        begin_request(retention, call);
    }
}
