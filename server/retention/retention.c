// Routes events, requests and turns to the parts of this folder.

#include <stdlib.h>

#include "proto/model/removal/policy.h"
#include "proto/model/subscriptions/subscription_event.h"
#include "server/durable/progress.h"
#include "server/retention/mqtt_heir.h"
#include "server/retention/retention_state.h"

static uint64_t correct_timestamp(void *context, struct event_id id, uint64_t timestamp_ms)
{
    return misdatings_correct(retention_misdatings(context), id, timestamp_ms);
}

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
    list_init(&retention->trees);
    list_init(&retention->erases);
    list_init(&retention->unparks);
    list_init(&retention->session_walks);
    list_init(&retention->policies.entries);
    list_init(&retention->enforcements);
    list_init(&retention->policy_requests);
    keeper_init(retention);
    parked_copies_init(retention);
    lost_removals_init(retention);
    superseded_init(retention);
    unlogged_policies_init(retention);
    int err = done_histories_init(retention);
    if (err) {
        retention_free(retention);
        return err;
    }
    groups_set_policy_finder(groups, policies_find_naming, correct_timestamp, retention);
    *retention_out = retention;
    return 0;
}

void retention_free(struct retention *retention)
{
    if (!retention) {
        return;
    }
    assert(retention->removes_count == 0 && list_is_empty(&retention->policy_requests));
    assert(list_is_empty(&retention->erases) && list_is_empty(&retention->unparks));
    assert(list_is_empty(&retention->session_walks));
    policies_deinit(retention);
    done_histories_deinit(retention);
    keeper_deinit(retention);
    parked_copies_deinit(retention);
    lost_removals_deinit(retention);
    superseded_deinit(retention);
    unlogged_policies_deinit(retention);
    slow_clock_deinit(&retention->slow_clock);
    free(retention);
}

int retention_take_event(struct retention *retention, struct bytes name, struct event_id id,
                         struct bytes data)
{
    if (namespace_is_parked(name) || namespace_is_retry(name)) {
        parked_copies_note_parking(retention);
    } else if (namespace_is_subscription(name)) {
        retention->superseded.events_count++;
        return done_histories_take_event(retention, name, id, data);
    } else if (bytes_equal(name, bytes_of_text(RETENTION_NAMESPACE))) {
        return policies_take_event(retention, id, data);
    } else if (bytes_equal(name, bytes_of_text(CLOCKS_NAMESPACE))) {
        slow_clock_take_event(retention, id, data);
    } else if (bytes_equal(name, bytes_of_text(REMOVALS_NAMESPACE))) {
        if (removal_is_erasure(data)) {
            parked_copies_note_erasure(retention);
        }
        return policies_take_removal(retention, data);
    }
    return 0;
}

static void take_removal(struct retention *retention, struct call *call)
{
    struct reason why_not;
    enum wire_error error = retention_check_remove_request(&call->request.remove, &why_not);
    if (!error) {
        error = retention_check_removal(retention, &why_not);
    }
    if (!error) {
        error = retention_check_bound(retention, call->request.remove.before_id, &why_not);
    }
    if (error) {
        retention_refuse(retention, call, error, why_not.text);
        return;
    }
    if (retention->removes_count >= REMOVES_MAX) {
        retention_refuse(retention, call, WIRE_BUSY,
                         "too many removals are under way at this node: try again");
        return;
    }
    if (call->request.remove.is_tree) {
        tree_removals_take_request(retention, call);
    } else {
        removes_begin(retention, call, (struct remove_role){0});
    }
}

void retention_take_request(struct retention *retention, struct call *call)
{
    if (call->request.kind == REQUEST_REMOVE) {
        take_removal(retention, call);
    } else if (call->request.kind == REQUEST_ERASE) {
        erases_take_request(retention, call);
    } else if (request_is_about_mqtt(&call->request)) {
        mqtt_sessions_take_request(retention, call);
    } else {
        policy_requests_take(retention, call);
    }
}

void retention_turn(struct retention *retention, bool is_repairing)
{
    slow_clock_turn(retention);
    parked_copies_turn(retention);
    lost_removals_turn(retention);
    superseded_turn(retention);
    removes_turn(retention);
    tree_removals_turn(retention);
    erases_turn(retention);
    mqtt_sessions_turn(retention);
    mqtt_heir_turn(retention);
    keeper_clock_turn(retention);
    if (!is_repairing) { // the damage ends before the loop has read the chunk
        policies_turn(retention);
    }
    unlogged_policies_turn(retention);
    transient_watch_turn(retention);
    policy_requests_turn(retention);
    done_histories_turn(retention);
    keeper_turn(retention);
    pacer_turn(retention);
}

void retention_start(struct retention *retention)
{
    keeper_clock_start(retention);
    transient_watch_turn(retention); // another loop may take a message before the first turn
}

void retention_raise_alarms(const struct retention *retention, struct alarm_set *set)
{
    policies_raise_alarm(retention, set);
    keeper_clock_raise_alarm(retention, keeper_needs_clock(retention), set);
    slow_clock_raise_alarm(retention, set);
}

void retention_shut_down(struct retention *retention)
{
    retention->is_over = true;
    retention_turn(retention, false);
}
