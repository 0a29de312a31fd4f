// Routes events, requests and turns to the parts of this folder, and has the checks that they
// share.

#include <stdlib.h>

#include "proto/model/policy.h"
#include "proto/model/subscription_event.h"
#include "replication/fitness.h"
#include "server/retention/retention_state.h"

int retention_new(struct service *service, const struct replica *replica, struct groups *groups,
                  const struct version_vector *heard, struct retention **retention_out)
{
    struct retention *retention = calloc(1, sizeof *retention);
    if (!retention) {
        return ERR_MEMORY;
    }
    retention->service = service;
    retention->replica = replica;
    retention->groups = groups;
    retention->heard = heard;
    list_init(&retention->removes);
    list_init(&retention->erases);
    list_init(&retention->unparks);
    list_init(&retention->policies.entries);
    list_init(&retention->enforcements);
    list_init(&retention->policy_requests);
    keeper_init(retention);
    parked_copies_init(retention);
    lost_removals_init(retention);
    superseded_init(retention);
    *retention_out = retention;
    return 0;
}

void retention_free(struct retention *retention)
{
    if (!retention) {
        return;
    }
    assert(list_is_empty(&retention->removes) && list_is_empty(&retention->policy_requests));
    assert(list_is_empty(&retention->erases) && list_is_empty(&retention->unparks));
    policies_deinit(retention);
    keeper_deinit(retention);
    parked_copies_deinit(retention);
    lost_removals_deinit(retention);
    superseded_deinit(retention);
    free(retention);
}

int retention_take_event(struct retention *retention, struct bytes name, struct event_id id,
                         struct bytes data)
{
    if (namespace_is_parked(name) || namespace_is_retry(name)) {
        parked_copies_note_parking(retention);
    } else if (namespace_is_subscription(name)) {
        retention->superseded.events_count++;
    } else if (bytes_equal(name, bytes_of_text(RETENTION_NAMESPACE))) {
        return policies_take_event(retention, id, data);
    } else if (bytes_equal(name, bytes_of_text(REMOVALS_NAMESPACE))) {
        if (removal_is_erasure(data)) {
            parked_copies_note_erasure(retention);
        }
        return policies_take_removal(retention, data);
    }
    return 0;
}

void retention_take_request(struct retention *retention, struct call *call)
{
    if (call->request.kind == REQUEST_REMOVE) {
        removes_take_request(retention, call);
    } else if (call->request.kind == REQUEST_ERASE) {
        erases_take_request(retention, call);
    } else {
        policy_requests_take(retention, call);
    }
}

void retention_turn(struct retention *retention, bool is_repairing)
{
    parked_copies_turn(retention);
    lost_removals_turn(retention);
    superseded_turn(retention);
    removes_turn(retention);
    erases_turn(retention);
    keeper_clock_turn(retention);
    if (!is_repairing) { // the damage ends before the loop has read the chunk
        policies_turn(retention);
    }
    policy_requests_turn(retention);
    keeper_turn(retention);
    pacer_turn(retention);
}

void retention_shut_down(struct retention *retention)
{
    retention->is_over = true;
    retention_turn(retention, false);
}

void retention_read_step(struct retention *retention, struct retention_read *read)
{
    block_unref(read->read.block);
    read->read.block = NULL;
    service_read(retention->service, &read->read, READ_OF_RETENTION);
}

enum wire_error retention_check_node(const struct retention *retention, struct reason *why_not)
{
    struct node *node = retention->service->node;
    if (retention->is_over) {
        reason_set(why_not, 0, TEXT_NODE_STOPPING);
        return WIRE_SHUTTING_DOWN;
    }
    if (!atomic_load(&node->view.may_produce)) {
        cluster_why_not(node, why_not);
        return WIRE_NOT_MEMBER;
    }
    if (atomic_load(&node->view.format) < FORMAT_NUMBERED) {
        reason_set(why_not, 0,
                   "nothing was removed: retention and removal need format 2; run `weir cluster "
                   "upgrade`");
        return WIRE_NEEDS_UPGRADE;
    }
    return 0;
}

enum wire_error retention_check_removal(const struct retention *retention, struct reason *why_not)
{
    enum wire_error error = retention_check_node(retention, why_not);
    if (error || replica_own_branch(retention->replica).actor == 0) {
        return error;
    }
    reason_set(why_not, 0,
               "this node cannot remove events while it holds its forked branch, whose ids name "
               "other events on the other nodes: restart it after `weir cluster rescue` has ended");
    return WIRE_REFUSED; // a retry at another node could take another event with that id
}

void retention_refuse(struct retention *retention, struct call *call, enum wire_error error,
                      const char *text)
{
    call_refuse(retention->service->node, call, error, text);
}

static bool is_reached(const struct replica_member *member, struct spreading_event event)
{
    return member->holds && version_vector_covers(member->holds, event.id) &&
           !(event.is_removal && member->spares_events);
}

bool retention_is_spread(const struct retention *retention, struct spreading_event event)
{
    for (uint32_t i = 0; i < replica_members_count(retention->replica); i++) {
        struct replica_member member;
        replica_member_at(retention->replica, i, &member);
        if (member.is_connected && !is_reached(&member, event)) {
            return false;
        }
    }
    return true;
}

uint16_t retention_next_unreached(const struct retention *retention, struct spreading_event event,
                                  uint32_t *next)
{
    while (*next < replica_members_count(retention->replica)) {
        struct replica_member member;
        replica_member_at(retention->replica, (*next)++, &member);
        if (!member.is_self && !member.is_series && member.state != MEMBER_GONE &&
            !is_reached(&member, event)) {
            return member.actor;
        }
    }
    return 0;
}
