// The driver of the replica. One turn: what other loops ask, what the log has brought, what is due;
// then credit goes back to the peers and what other loops must know is published. Messages of peers
// are told as they come, between turns.

#include "server/cluster/cluster.h"

#include <assert.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "proto/base/planted.h"
#include "server/cluster/cluster_state.h"
#include "server/cluster/timer_watch.h"
#include "server/durable/attachments.h"
#include "server/durable/groups.h"
#include "server/numbered/leader.h"
#include "server/numbered/router.h"
#include "server/retention/retention.h"
#include "server/session/service.h"

// --- What other loops read ---------------------------------------------------------------------

static void wake_services(struct node *node)
{
    for (uint32_t i = 0; i < node->services_max; i++) {
        if (node->services[i]) {
            service_wake(node->services[i]);
        }
    }
}

// A node has caught up only once its tokens and subscriptions are read from the new events, too,
// and those events are visible.
static void publish_catching_up(struct cluster *cluster)
{
    struct cluster_view *view = &cluster->node->view;
    if (cluster_publish_reports(cluster)) {
        wake_services(cluster->node);
    }
    bool was_catching_up = atomic_load(&view->is_catching_up);
    bool is_catching_up = !replica_has_caught_up(cluster->replica) ||
                          (was_catching_up && !cluster_has_all_news(cluster));
    bool may_lack_tokens = is_catching_up || replica_is_comparing(cluster->replica);
    if (may_lack_tokens != atomic_load(&view->may_lack_tokens)) {
        atomic_store(&view->may_lack_tokens, may_lack_tokens);
        cluster->access.is_stale = true;
        cluster_access_turn(cluster);
    }
    is_catching_up = is_catching_up || (was_catching_up && cluster_holds_history_back(cluster));
    if (is_catching_up != was_catching_up) {
        atomic_store(&view->is_catching_up, is_catching_up);
        wake_services(cluster->node);
    }
}

static void publish_retired(struct cluster *cluster)
{
    atomic_bool *published = &cluster->node->view.is_retired;
    bool is_retired = cluster_has_alarm(cluster, ALARM_RETIRED, node_actor(cluster->node));
    if (is_retired != atomic_load(published)) {
        atomic_store(published, is_retired);
        cluster->access.is_stale = true;
        cluster_access_turn(cluster);
        wake_services(cluster->node);
    }
}

// Members change rarely: counted again when their number does, or some time has passed.
static uint32_t members_now(struct cluster *cluster)
{
    uint32_t count = replica_members_count(cluster->replica);
    if (count != cluster->members_counted ||
        instant_reached(cluster->members_due, cluster->service->now)) {
        cluster->members_counted = count;
        cluster->members_due = instant_add(cluster->service->now, duration_ms(MEMBERS_COUNTED_MS));
        uint32_t active = replica_active_count(cluster->replica);
        atomic_store(&cluster->node->view.members, active > 0 ? active : 1);
        cluster_publish_alarms(cluster);
        cluster_share_alarms(cluster);
        cluster_publish_seals(cluster);
    }
    return atomic_load(&cluster->node->view.members);
}

static void publish_view(struct cluster *cluster)
{
    struct cluster_view *view = &cluster->node->view;
    bool is_wanted = false;
    publish_retired(cluster);
    cluster_publish_former_seals(cluster);
    uint32_t members = members_now(cluster);
    cluster_publish_may_lack_events(cluster);
    cluster_publish_majority(cluster);
    uint64_t frontier = replica_frontier(cluster->replica);
    atomic_store(&view->waits_for, replica_frontier_waits_for(cluster->replica));
    // An event of members that the log holds and the replica was not told of yet may name somebody
    // whom there is to wait for.
    bool are_members_told = cluster->scan.ordinal >= cluster->ends_ordinal;
    if (are_members_told && frontier != atomic_load(&view->frontier)) {
        atomic_store(&view->frontier, frontier);
        is_wanted = atomic_load(&view->stable_readers) > 0;
    }
    if (cluster_publish_copies(cluster, members)) {
        is_wanted |= atomic_load(&view->replica_waiters) > 0;
    }
    bool is_stuck = cluster_is_stuck(cluster);
    if (is_stuck != atomic_load(&view->is_stuck)) {
        atomic_store(&view->is_stuck, is_stuck);
        is_wanted = true;
    }
    if (is_wanted) {
        wake_services(cluster->node);
    }
}

// --- What the replica is told ------------------------------------------------------------------

// Tells of one link that has ended. False: there was none.
static bool tell_link_down(struct cluster *cluster)
{
    LIST_FOR_EACH(&cluster->peers, link)
    {
        struct peer *peer = container_of(link, struct peer, link);
        if (peer->state != PEER_ENDED || peer->is_told) {
            continue;
        }
        peer->is_told = true;
        if (peer->is_up || peer->dial != 0) { // else the replica has never heard of it
            struct replica_event event = {
                .kind = REPLICA_LINK_DOWN,
                .link_down =
                    {
                        .id = peer->is_up ? peer->id : 0,
                        .dial = peer->dial,
                        .refusal = peer->refusal,
                    },
            };
            cluster_tell_surely(cluster, &event);
        }
        peer_release(peer);
        return true; // the list may be another one now
    }
    return false;
}

// Tells what the actions have brought about. Each may bring more.
static void settle(struct cluster *cluster)
{
    if (cluster->is_settling) {
        return; // the outermost call goes on
    }
    cluster->is_settling = true;
    bool is_more = true;
    while (is_more && !cluster->is_over) {
        if (cluster->raised > 0) {
            struct replica_event event = {.kind = REPLICA_RAISED, .raised = cluster->raised};
            cluster->raised = 0;
            cluster_tell_surely(cluster, &event);
        } else if (cluster->dials_failed_count > 0) {
            struct replica_event event = {.kind = REPLICA_LINK_DOWN};
            event.link_down.dial = cluster->dials_failed[--cluster->dials_failed_count];
            cluster_tell_surely(cluster, &event);
        } else {
            is_more = tell_link_down(cluster);
        }
    }
    cluster->is_settling = false;
}

int cluster_tell(struct cluster *cluster, struct replica_event *event)
{
    if (cluster->is_over) {
        return 0;
    }
    assert(!cluster->is_stepping);
    cluster->is_stepping = true;
    cluster->has_new_reports |=
        event->kind == REPLICA_LINK_DOWN ||
        (event->kind == REPLICA_MESSAGE && event->message.message->kind == PEER_NOTE);
    event->now = cluster->service->now;
    event->wall_ms = retention_majority_time(cluster->retention);
    event->has_all_news = cluster_has_all_news(cluster);
    int err = replica_step(cluster->replica, event, cluster->actions);
    cluster->due = replica_deadline(cluster->replica); // asked for more often than it changes
    if (err == 0) {
        cluster_do(cluster, cluster->actions);
    }
    cluster->is_stepping = false;
    settle(cluster);
    return err;
}

void cluster_tell_surely(struct cluster *cluster, struct replica_event *event)
{
    if (cluster_tell(cluster, event)) {
        cluster_fail(cluster, "out of memory");
    }
}

void cluster_fail(struct cluster *cluster, const char *what)
{
    if (cluster->is_over) {
        return;
    }
    reason_set(&cluster->failure, 0,
               "this node stopped taking part in its cluster (%s): restart it", what);
    service_log(cluster->service, LOG_ERROR, "%s", cluster->failure.text);
    cluster_publish_why_not(cluster); // groups must write nothing any more
    cluster_shut_down(cluster);
    cluster_publish_alarms(cluster);
}

// --- Turns -------------------------------------------------------------------------------------

static void timer_expired(struct timer *timer)
{
    cluster_turn(container_of(timer, struct cluster, timer));
}

// One that is due at once gets another turn instead: timers that expire are not set to a time that
// has come.
static void arm(struct cluster *cluster)
{
    struct instant now = cluster->service->now;
    struct instant due = instant_earlier(cluster->due, cluster_repair_deadline(cluster));
    due = instant_earlier(due, cluster->retry_at);
    due = instant_earlier(due, cluster_refold_deadline(cluster));
    due = instant_earlier(due, cluster->upgrade_until);
    due = instant_earlier(due, cluster->names.due);
    due = instant_earlier(due, timer_watch_deadline(cluster->timer_watch));
    due = instant_earlier(due, backlog_watch_deadline(&cluster->backlog_watch));
    due = instant_earlier(due, step_watch_deadline(&cluster->step_watch));
    due = instant_earlier(due, cluster->inquiries.due);
    if (cluster->comparison.phase == COMPARISON_ASKING) {
        due = instant_earlier(due, cluster->comparison.until);
    }
    due = cluster->reissue.is_running ? instant_earlier(due, cluster->reissue.retry_at) : due;
    if (due.ns == INSTANT_NEVER.ns) {
        return;
    }
    if (instant_reached(due, now)) {
        service_wake(cluster->service);
        due = instant_add(now, duration_ms(1));
    }
    if (timer_set(&cluster->service->timers, &cluster->timer, due)) {
        service_wake(cluster->service);
    }
}

static void tell_wants(struct cluster *cluster)
{
    bool is_wanted = atomic_load(&cluster->node->view.stable_readers) > 0;
    if (is_wanted != cluster->is_stable_wanted) {
        struct replica_event event = {.kind = REPLICA_WANTS, .wants = {.stable = is_wanted}};
        if (cluster_tell(cluster, &event) == 0) {
            cluster->is_stable_wanted = is_wanted;
            atomic_store(&cluster->node->is_stable_told, is_wanted);
        }
    }
}

static void tell_names(struct cluster *cluster)
{
    struct replica_resolved resolved;
    while (cluster_names_next(cluster, &resolved)) {
        struct replica_event event = {.kind = REPLICA_RESOLVED, .resolved = resolved};
        cluster_tell_surely(cluster, &event);
    }
}

static void tell_peers(struct cluster *cluster)
{
    LIST_FOR_EACH(&cluster->peers, link)
    {
        struct peer *peer = container_of(link, struct peer, link);
        peer_return_credit(peer);
        peer_tell_access(peer);
        peer_tell_policies(peer);
        peer_tell_alarms(peer);
        peer_tell_flags(peer);
        peer_tell_clock(peer);
        peer_send_echo(peer);
        peer_resume_forwards(peer);
        peer_show_same(peer);
    }
}

void cluster_turn(struct cluster *cluster)
{
    if (cluster->is_over) {
        cluster_dispatch(cluster);
        leader_turn(cluster->leader);
        router_shut_down(cluster->router);
        return;
    }
    cluster->is_running = true;
    attachments_hear_groups(cluster->attachments); // what the store has brought to groups
    if (instant_reached(cluster->retry_at, cluster->service->now)) {
        cluster->retry_at = INSTANT_NEVER;
    }
    cluster->is_stepping = true;
    cluster_drain(cluster);
    cluster->is_stepping = false;
    settle(cluster);
    cluster_scan(cluster);
    cluster_refold_turn(cluster);
    cluster_take_heads(cluster);
    cluster_tell_vote(cluster);
    cluster_watch_backlogs(cluster);
    cluster_check_series(cluster);
    cluster_fill_sealed(cluster);
    cluster_learn_policies(cluster);
    lost_changes_turn(cluster, cluster_has_all_news(cluster));
    cluster_access_turn(cluster);
    cluster_access_store_seed(cluster);
    cluster_dispatch(cluster); // behind the news, which `after` may name
    inquiries_turn(&cluster->inquiries);
    cluster_answer_upgrades(cluster);
    retention_turn(cluster->retention, cluster->repair.is_appending);
    retention_turn_parked(cluster->retention);
    member_waits_turn(&cluster->member_waits, cluster, &cluster->scan.seen);
    tell_wants(cluster);
    cluster_repair(cluster);
    cluster_answer_verifies(cluster);
    cluster_reissue_retry(cluster);
    tell_names(cluster);
    for (int i = 0; i < STEPS_PER_TURN_MAX && !cluster->is_over &&
                    instant_reached(cluster->due, cluster->service->now);
         i++) {
        struct replica_event event = {.kind = REPLICA_TICK};
        if (cluster_tell(cluster, &event)) {
            break; // it stays due
        }
    }
    cluster_resign_if_due(cluster);
    cluster_router_hand_over(cluster);
    cluster_run_leader(cluster);
    cluster_router_finish(cluster);
    cluster_publish_leading(cluster);
    cluster_move_consumers(cluster);
    peers_flush_forwards(cluster);
    groups_turn(cluster->groups, cluster_has_all_news(cluster),
                replica_own_branch(cluster->replica));
    attachments_hear_groups(cluster->attachments);
    cluster_resign_groups(cluster);
    tell_peers(cluster);
    if (!cluster->is_over) {
        publish_catching_up(cluster);
        cluster_publish_why_not(cluster);
        publish_view(cluster);
        cause_watch_turn(&cluster->cause_watch);
        arm(cluster);
    }
    if (IS_CHECKED) {
        cluster_check(cluster->service);
        attachments_check(cluster->attachments);
    }
}

// --- Life --------------------------------------------------------------------------------------

static struct cluster *cluster_make(struct service *service, const struct cluster_config *config)
{
    struct cluster *cluster = calloc(1, sizeof *cluster);
    if (!cluster) {
        return NULL;
    }
    cluster->service = service;
    cluster->node = service->node;
    cluster->config = *config;
    cluster->config.peers = NULL;
    cluster->config.admin_token_hash = NULL;
    cluster->retry_at = INSTANT_NEVER;
    cluster->due = INSTANT_NEVER;
    cluster->upgrade_until = INSTANT_NEVER;
    cluster->timer.expired = timer_expired;
    cluster->repair.next_at = service->now;
    cluster->lost_changes.stage = LOST_CHANGES_TO_FOLD; // the last run may not have finished
    cluster->lost_changes.retry_at = service->now;
    cluster->are_ends_stale = true;
    cluster_names_init(cluster, config);
    list_init(&cluster->peers);
    list_init(&cluster->deferred);
    list_init(&cluster->commands);
    cause_watch_init(&cluster->cause_watch, cluster);
    backlog_watch_init(&cluster->backlog_watch, service->node->cluster_timeout_ms);
    step_watch_init(&cluster->step_watch, node_timeout(service->node, CLUSTER_TIMEOUT_MS_DEFAULT));
    inquiries_init(&cluster->inquiries, cluster);
    cluster->actions = malloc(sizeof *cluster->actions);
    if (!cluster->actions || cluster_make_leader(cluster) ||
        router_new(service, cluster->leader, &cluster->router) ||
        cluster_keep_secrets(cluster, config)) {
        router_free(cluster->router);
        leader_free(cluster->leader);
        free(cluster->actions);
        free(cluster);
        return NULL;
    }
    return cluster;
}

int cluster_new(struct service *service, const struct cluster_config *config, struct reason *reason)
{
    assert(!service->cluster);
    struct cluster *cluster = cluster_make(service, config);
    if (!cluster) {
        return reason_set(reason, ERR_MEMORY, "out of memory: cannot set up the cluster");
    }
    service->cluster = cluster;
    cluster_access_init(&cluster->access, service, cluster, config->access_on, config->fetcher);
    int err = cluster_make_replica(cluster, config);
    member_waits_init(&cluster->member_waits, service, cluster->replica);
    if (err == 0 && config->admin_token_hash) {
        err = cluster_access_seed(&cluster->access, config->admin_token_hash);
    }
    err = err ? err : groups_new(service, &cluster->groups);
    err = err ? err
              : retention_new(service, cluster->replica, cluster->groups, &cluster->scan.seen,
                              &cluster->retention);
    err = err ? err : timer_watch_new(cluster, &cluster->timer_watch);
    err = err ? err : attachments_new(service, cluster->groups, &cluster->attachments);
    err = err ? err : mailbox_new(service->node); // the last: cluster_free closes it
    if (err) {
        cluster_free(service);
        return reason_set(reason, err, "cannot set up the cluster: %s", err_text(err));
    }
    err = cluster_read_log(cluster, reason);
    if (err == 0 && (cluster_restore_causes(cluster) || cluster_expect_forwarded(cluster))) {
        err = reason_set(reason, ERR_MEMORY, "out of memory: cannot set up the cluster");
    }
    if (err) {
        cluster_free(service);
        return err;
    }
    if (!replica_may_begin(cluster->replica, reason)) {
        cluster_free(service);
        return ERR_FOREIGN;
    }
    cluster_access_turn(cluster);
    if (cluster->access.is_stale) { // without it everybody may do everything
        cluster_free(service);
        return reason_set(reason, ERR_MEMORY, "out of memory: cannot read who may do what");
    }
    groups_set_start_judge(cluster->groups, cluster_judge_start, cluster);
    cluster_access_warn_of_seed(&cluster->access);
    retention_start(cluster->retention);
    cluster_check_series(cluster);
    service->now = service_now(service); // reading the log does not count towards start_wait
    struct replica_event event = {.kind = REPLICA_START};
    cluster_tell_surely(cluster, &event);
    atomic_store(&cluster->node->view.has_cluster, true);
    publish_catching_up(cluster);
    cluster_publish_why_not(cluster);
    publish_view(cluster);
    if (timer_set(&service->timers, &cluster->timer, service->now)) {
        service_wake(service);
    }
    return 0;
}

void cluster_shut_down(struct cluster *cluster)
{
    if (cluster->is_over) {
        return;
    }
    cluster->is_over = true;
    cluster_await_relayed(cluster); // a clean stop keeps the wait that a crash has left
    atomic_store(&cluster->node->view.is_leader, false);
    atomic_store(&cluster->node->view.is_coordinator, false);
    LIST_FOR_EACH(&cluster->peers, link)
    {
        peer_end(container_of(link, struct peer, link), REFUSAL_SHUTDOWN, "this node is stopping");
    }
    timer_clear(&cluster->service->timers, &cluster->timer);
    cause_watch_stop(&cluster->cause_watch);
    inquiries_turn(&cluster->inquiries);
    if (cluster_publish_step(cluster)) {
        wake_services(cluster->node);
    }
    leader_shut_down(cluster->leader);
    cluster_refuse_commands(cluster);
    cluster_access_shut_down(cluster);
    retention_shut_down(cluster->retention);
    retention_turn_parked(cluster->retention);
    member_waits_shut_down(&cluster->member_waits);
    groups_shut_down(cluster->groups);
    attachments_stop(cluster->attachments);
    mailbox_close(cluster->node);
    router_shut_down(cluster->router);
    cluster_dispatch(cluster);
    attachments_close(cluster->attachments);
}

static void cluster_causes_deinit(struct cluster_causes *causes)
{
    strand_causes_deinit(&causes->by_strand);
    version_vector_deinit(&causes->earlier);
    strand_causes_deinit(&causes->forwarded);
    version_vector_deinit(&causes->unheard);
    version_vector_deinit(&causes->surely_relayed);
    version_vector_deinit(&causes->relayed_earlier);
    version_vector_deinit(&causes->reported);
}

void cluster_free(struct service *service)
{
    struct cluster *cluster = service->cluster;
    if (!cluster) {
        return;
    }
    if (service->node->mailbox) {
        cluster_shut_down(cluster);
    }
    LIST_FOR_EACH(&cluster->peers, link)
    {
        peer_release(container_of(link, struct peer, link)); // no turn came after its end
    }
    assert(list_is_empty(&cluster->peers));
    router_free(cluster->router);
    leader_free(cluster->leader);
    timer_watch_free(cluster->timer_watch);
    attachments_free(cluster->attachments);
    retention_free(cluster->retention);
    groups_free(cluster->groups);
    mailbox_free(service->node);
    timer_clear(&service->timers, &cluster->timer);
    cluster_actions_clear(cluster);
    cluster_news_deinit(cluster);
    cause_watch_deinit(&cluster->cause_watch);
    backlog_watch_deinit(&cluster->backlog_watch);
    cluster_causes_deinit(&cluster->causes);
    version_vector_deinit(&cluster->series.causes);
    version_vector_deinit(&cluster->series.vote_causes);
    cluster_refold_deinit(cluster);
    former_seals_deinit(&cluster->former_seals);
    version_vector_deinit(&cluster->spare_end);
    buffer_deinit(&cluster->lost_changes.events);
    cluster_access_deinit(&cluster->access);
    cluster_reissue_deinit(cluster);
    cluster_counts_end(cluster);
    buffer_deinit(&cluster->repair.chunk);
    version_vector_deinit(&cluster->repair.removals);
    buffer_deinit(&cluster->alarms);
    buffer_deinit(&cluster->health.alarms);
    replica_free(cluster->replica);
    cluster_wipe_secrets(cluster);
    free(cluster->actions);
    free(cluster);
    service->cluster = NULL;
}
