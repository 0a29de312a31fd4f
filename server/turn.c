// The turns of one loop: what the store has brought since the last one, in the order in which
// others rely on it. The node's vector comes first, so that every reply of the turn may speak of
// it, then completed appends and reads, then the new chunks for the subscriptions that wait for
// them, then the cluster. Last, everything that was appended meanwhile is handed over in one piece.
//
// This file knows all parts of a node, and none of them calls it. All state belongs to the loop's
// thread; only the store's wake comes from others.

#include "server/turn.h"

#include <assert.h>
#include <stdlib.h>

#include "proto/base/code_probe.h"
#include "proto/base/planted.h"
#include "server/cluster/access.h"
#include "server/cluster/cause_watch.h"
#include "server/cluster/cluster.h"
#include "server/cluster/inquiries.h"
#include "server/cluster/lost_changes.h"
#include "server/cluster/lost_commands.h"
#include "server/cluster/peer.h"
#include "server/cluster/timer_watch.h"
#include "server/durable/groups.h"
#include "server/retention/retention.h"
#include "server/session/access/access.h"
#include "server/session/access/client_login.h"
#include "server/session/access/token_limit.h"
#include "server/session/consumer.h"
#include "server/session/letter.h"
#include "server/session/node.h"
#include "server/session/produce/numbered.h"
#include "server/session/produce/produce.h"
#include "server/session/produce/produce_queue.h"
#include "server/session/produce/replica_wait.h"
#include "server/session/query/query.h"
#include "server/session/resident.h"
#include "server/session/service.h"
#include "server/session/service_state.h"
#include "server/session/session.h"
#include "server/session/subscription/subscription.h"
#include "server/session/waiter.h"

static void advance_all_subscriptions(struct service *service)
{
    LIST_FOR_EACH(&service->sessions, link)
    {
        struct session *session = container_of(link, struct session, link);
        for (uint32_t i = 0; i < session->subscriptions_count; i++) {
            subscription_advance(session->subscriptions[i]);
        }
    }
}

static void adopt_chunks(struct service *service)
{
    const struct causal_view *causal = store_port_causal(service->port);
    uint64_t ordinal = causal->ordinal;
    uint64_t tails_version = store_port_tails_version(service->port);
    bool has_new_tails = tails_version != service->tails_version;
    bool has_news = ordinal != service->ordinal || has_new_tails;
    service->ordinal = ordinal;
    service->tails_version = tails_version;
    service->is_cursor_stale |= has_news;
    frontier_adopt(service, has_news, has_new_tails);
    if (has_new_tails) {
        feed_restart(&service->feed);
        advance_all_subscriptions(service);
    }
    if (has_news || causal->version != service->causal_version) {
        service->causal_version = causal->version;
        waiters_check(service);
    }
}

// Looks the session up in the node's access. What is no longer allowed ends at once.
static void apply_access(struct session *session)
{
    if (!session_look_up(session) || IS_PLANTED(PLANTED_RIGHTS_STAY)) {
        return;
    }
    for (uint32_t i = 0; i < session->subscriptions_count; i++) {
        subscription_check_rights(session->subscriptions[i]);
    }
    produces_deny(session);
    consumers_attach_anew(session);
    session_mark_ready(session); // its connection may have to end
}

void service_adopt_access(struct service *service)
{
    if (atomic_load_explicit(&service->node->access_version, memory_order_acquire) ==
        service->access_version) {
        return;
    }
    struct access *before = service_take_access(service); // still has what sessions point to
    LIST_FOR_EACH(&service->sessions, link)
    {
        struct session *session = container_of(link, struct session, link);
        if (session->login) { // its timer is set, so that cannot fail
            (void)!session_check_expiry(session);
        } else {
            apply_access(session);
        }
        if (token_limit_wants_place(session)) {
            session_mark_ready(session);
        }
    }
    access_unref(before);
}

bool session_yield_place(struct session *session)
{
    if (!token_limit_take_place(session)) {
        return false;
    }
    apply_access(session);
    return true;
}

static void expiry_due(struct timer *timer)
{
    int err = session_check_expiry(container_of(timer, struct session, expiry));
    assert(err == 0); // the timer's place in the heap is still free
}

int session_check_expiry(struct session *session)
{
    enum { LOOK_MS_MAX = 10000, OUTDATED_MS = 50 }; // the wall clock may be set
    struct service *service = session->service;
    if (!session->derived && !session->login) {
        return 0;
    }
    // The timer goes on after the expiry, because a clock that is set back revives a derived token.
    uint64_t left_ms = session_left_ms(session); // first, so that no expiry falls between the two
    apply_access(session);
    int64_t wait_ms = left_ms > 0 && left_ms < LOOK_MS_MAX ? (int64_t)left_ms : LOOK_MS_MAX;
    if (session->login && session->login->is_outdated && wait_ms > OUTDATED_MS) {
        wait_ms = OUTDATED_MS;
    }
    session->expiry.expired = expiry_due;
    return timer_set(&service->timers, &session->expiry,
                     instant_add(service->env.now(service->env.context), duration_ms(wait_ms)));
}

// Subscriptions that are waiting for events end when the node gets stuck.
static void adopt_stuck(struct service *service)
{
    bool was_stuck = service->is_stuck;
    service->is_stuck = atomic_load(&service->node->view.is_stuck);
    if (was_stuck || !service->is_stuck) {
        return;
    }
    advance_all_subscriptions(service);
}

// Clients that wait for new events must move to another node. A rescue can end the retirement.
static void adopt_retirement(struct service *service)
{
    bool was_retired = service->is_retired;
    service->is_retired = atomic_load(&service->node->view.is_retired);
    if (was_retired || !service->is_retired) {
        return;
    }
    LIST_FOR_EACH(&service->sessions, link)
    {
        struct session *session = container_of(link, struct session, link);
        for (uint32_t i = 0; i < session->subscriptions_count; i++) {
            subscription_advance(session->subscriptions[i]);
        }
        consumers_send_away(session);
    }
}

static void give_back_read(struct service *service, struct read *read)
{
    switch ((enum read_owner)read->owner) {
    case READ_OF_QUERY:
        query_completed(read);
        break;
    case READ_OF_SUBSCRIPTION:
        subscription_read_completed(read);
        break;
    case READ_OF_FEED:
        feed_end_load(&service->feed);
        break;
    case READ_OF_STABLE_BOUND:
        stable_bound_read_completed(service);
        break;
    case READ_OF_REDELIVERY:
        groups_redelivery_read(read);
        break;
    case READ_OF_PARKING:
        groups_parking_read(read);
        break;
    case READ_OF_RETRIES:
        groups_retries_read(read);
        break;
    case READ_OF_LAG_COUNT:
        groups_lag_read(read);
        break;
    case READ_OF_INCOMING:
        groups_incoming_read(read);
        break;
    case READ_OF_GONE_CHECK:
        groups_gone_check_read(read);
        break;
    case READ_OF_CHANGE:
        groups_change_read(read);
        break;
    case READ_OF_PEER:
        peer_chunks_read(read);
        break;
    case READ_OF_PEER_ASK:
        peer_ask_read(read);
        break;
    case READ_OF_COUNTS:
        cluster_counts_read(service->cluster, read);
        break;
    case READ_OF_LOOK_UP:
        cluster_look_up_read(read);
        break;
    case READ_OF_NEWS:
        cluster_news_read(service->cluster);
        break;
    case READ_OF_REFOLD:
        cluster_refold_read(service->cluster);
        break;
    case READ_OF_REISSUE:
        cluster_reissue_read(service->cluster, read);
        break;
    case READ_OF_RETENTION:
        retention_read_done(read);
        break;
    case READ_OF_ROWS:
        cluster_rows_read(service->cluster, read);
        break;
    case READ_OF_TIMERS:
        timer_watch_read(service->cluster);
        break;
    case READ_OF_LOCAL_KEY:
        local_key_read_completed(read);
        break;
    }
}

static void give_back_append(struct service *service, struct append *append)
{
    service->in_flight--;
    switch ((enum append_owner)append->owner) {
    case APPEND_OF_PRODUCE:
        produce_completed(append);
        break;
    case APPEND_OF_CHECKPOINT:
        groups_checkpoint_appended(append);
        break;
    case APPEND_OF_PARKING:
        groups_parking_appended(append);
        break;
    case APPEND_OF_RETRY_REMOVAL:
        groups_retry_removal_appended(append);
        break;
    case APPEND_OF_CHANGE:
        groups_change_appended(append);
        break;
    case APPEND_OF_PEER:
        peer_chunks_appended(append);
        break;
    case APPEND_OF_PROMISE:
        cluster_promise_appended(service->cluster, append);
        break;
    case APPEND_OF_DECISION:
        cluster_decision_appended(service->cluster, append);
        break;
    case APPEND_OF_SHOWING:
        cluster_showing_appended(append);
        break;
    case APPEND_OF_INQUIRY:
        inquiries_appended(append);
        break;
    case APPEND_OF_CAUSE_WATCH:
        cause_watch_appended(append);
        break;
    case APPEND_OF_SPARE:
        cluster_spare_appended(service->cluster, append);
        break;
    case APPEND_OF_HOLLOW:
        lost_commands_answer(service->cluster, append);
        cluster_hollow_appended(service->cluster, append);
        break;
    case APPEND_OF_LOST_CHANGES:
        lost_changes_appended(service->cluster);
        break;
    case APPEND_OF_REPAIR:
        cluster_repair_appended(service->cluster, append);
        break;
    case APPEND_OF_REISSUE:
        cluster_reissue_appended(service->cluster, append);
        break;
    case APPEND_OF_VOTE:
        cluster_vote_appended(service->cluster);
        break;
    case APPEND_OF_RETENTION:
        retention_append_done(append);
        break;
    case APPEND_OF_ACCESS:
        cluster_access_appended(append);
        break;
    }
}

// Reads the seals, and returns the cluster's frontier; before the port is refreshed.
static uint64_t latch_frontier(struct service *service)
{
    const struct cluster_view *view = &service->node->view;
    uint64_t frontier = atomic_load(&view->frontier);
    service->is_in_touch = atomic_load(&view->is_in_touch);
    uint32_t digest = atomic_load(&view->seals_digest);
    service->is_frontier_new |= digest != service->seals.digest;
    service->seals = (struct known_seals){digest, atomic_load(&view->seals_newest)};
    return frontier;
}

// Stable order must not pass an event that is held back. An empty range may begin below the
// previous frontier, but has no events there.
static void set_frontier(struct service *service, uint64_t frontier)
{
    uint64_t held_first = store_port_causal(service->port)->held_first;
    if (held_first > 0) {
        uint64_t limit = held_first > service->frontier ? held_first - 1 : service->frontier;
        frontier = frontier < limit ? frontier : limit;
    }
    service->is_frontier_new |= frontier != service->frontier;
    service->frontier = frontier;
}

static void adopt_report(struct service *service)
{
    if (service->awaits_report && !atomic_load(&service->node->reported_end.is_awaited)) {
        service->awaits_report = false;
        waiters_check(service);
    }
}

static void run_turn(struct service *service, struct instant now)
{
    struct append *append;
    struct read *read;
    struct list_node numbered; // taken before the refresh, so that the port holds their heads
    list_init(&numbered);
    service->now = now;
    service_adopt_access(service);
    uint64_t frontier = latch_frontier(service);
    atomic_store_explicit(&service->is_catching_up,
                          atomic_load(&service->node->view.is_catching_up), memory_order_release);
    if (service->cluster) {
        mailbox_latch(service->node);
    } else if (service->numbered_count > 0) {
        mailbox_take_returned(service, &numbered);
    }
    store_port_refresh(service->port);
    set_frontier(service, frontier);
    read_places_begin_turn(&service->places);
    while ((append = store_port_take_append(service->port)) != NULL) {
        give_back_append(service, append);
    }
    replica_waits_check(service);
    adopt_chunks(service);
    adopt_stuck(service);
    adopt_report(service);
    while ((read = store_port_take_read(service->port)) != NULL) {
        service->in_flight--;
        give_back_read(service, read);
    }
    subscriptions_feed(service);
    subscriptions_start_reads(service);
    adopt_retirement(service);
    letters_deliver(service);
    numbered_answer_all(&numbered);
    service_turn_resident(service);
    if (service->cluster) {
        cluster_turn(service->cluster);
    } else {
        numbered_flush(service);
        cluster_nudge(service->node);
    }
    if (service->access_reader) {
        access_reader_turn(service->access_reader);
    }
    mailbox_flush(service);
    service->has_new_requests = false;
    if (IS_CHECKED) {
        subscriptions_check(service);
    }
}

bool service_has_new_requests(const struct service *service)
{
    CODE_PROBE(service->has_new_requests, "a front end submits a request while it sends");
    return service->has_new_requests;
}

void service_note_unsent(struct service *service)
{
    service->has_unsent = true;
}

static void hand_over_read(struct service *service)
{
    if (service->held_read) {
        store_read(service->port, service->held_read);
        service->held_read = NULL;
    }
}

static bool defer_appends(struct service *service)
{
    return !service->is_shutting_down && store_port_defer(service->port, service->now);
}

static void hand_over(struct service *service)
{
    hand_over_read(service);
    if (!defer_appends(service)) {
        store_port_flush(service->port);
    }
}

void service_turn(struct service *service, struct instant now)
{
    run_turn(service, now);
    hand_over(service);
}

// The slot of many numbered requests is a single append. The commit thread can sync it while the
// loop sends the answers of the previous slot.
static bool has_many_ready(const struct service *service)
{
    enum { MANY_SESSIONS = 4 };
    const struct list_node *link = service->ready.next;
    int count = 0;
    for (; link != &service->ready && count < MANY_SESSIONS; link = link->next) {
        count++;
    }
    return count == MANY_SESSIONS;
}

struct claim service_turn_or_claim(struct service *service, struct instant now, bool may_read)
{
    run_turn(service, now);
    bool is_deferred = defer_appends(service);
    if (!is_deferred && !has_many_ready(service) && store_port_claim_commit(service->port)) {
        hand_over_read(service);
        return (struct claim){.service = service};
    }
    struct claim claim = {0};
    if (may_read && service->held_read) {
        claim = (struct claim){.service = service, .read = service->held_read};
        service->held_read = NULL;
    }
    hand_over_read(service);
    if (!is_deferred) {
        store_port_flush(service->port);
    }
    return claim;
}

void claim_run(const struct claim *claim)
{
    if (claim->read) {
        store_run_read(claim->service->port, claim->read);
    } else {
        (void)store_run_commit(claim->service->node->store);
    }
}

struct instant service_deadline(const struct service *service)
{
    return instant_earlier(timers_next(&service->timers), store_port_deadline(service->port));
}

void service_tick(struct service *service, struct instant now)
{
    struct timer *timer;
    service->now = now;
    while ((timer = timers_take_expired(&service->timers, now)) != NULL) {
        timer->expired(timer);
    }
    hand_over(service);
}

static void *take_patient(struct service *service, bool is_idle)
{
    struct list_node *link = list_first(&service->patient);
    struct session *session = link ? container_of(link, struct session, patient_link) : NULL;
    if (!session || (!is_idle && !instant_reached(session->patient_until,
                                                  service->env.now(service->env.context)))) {
        return NULL;
    }
    list_remove(link);
    return session->owner;
}

void *service_take_ready(struct service *service, bool is_idle)
{
    struct list_node *link = list_first(&service->ready);
    if (!link) {
        void *peer = peer_take_ready(service);
        return peer ? peer : take_patient(service, is_idle);
    }
    list_remove(link);
    return container_of(link, struct session, ready_link)->owner;
}

// --- The end -----------------------------------------------------------------------------------

void service_shut_down(struct service *service)
{
    if (service->is_shutting_down) {
        return;
    }
    service->is_shutting_down = true;
    waiters_close(service);
    replica_waits_check(service);
    if (service->cluster) {
        cluster_shut_down(service->cluster);
    }
    LIST_FOR_EACH(&service->sessions, link)
    {
        struct session *session = container_of(link, struct session, link);
        for (uint32_t i = 0; i < session->subscriptions_count; i++) {
            subscription_finish(session->subscriptions[i], END_SHUTDOWN);
        }
        consumers_shut_down(session);
    }
    hand_over(service);
}

void service_free(struct service *service)
{
    if (!service) {
        return;
    }
    if (service->resident) {
        service->resident->free(service->resident);
    }
    assert(list_is_empty(&service->sessions) && service->in_flight == 0);
    cluster_free(service);
    access_reader_free(service);
    node_remove_service(service->node, service);
    store_port_close(service->port);
    timer_clear(&service->timers, &service->congestion);
    timers_deinit(&service->timers);
    if (service->holds_sweep) {
        store_release_sweep(service->node->store);
    }
    feed_deinit(&service->feed);
    stable_bound_deinit(&service->bound);
    selection_scratch_deinit(&service->selection);
    version_vector_deinit(&service->parents);
    buffer_deinit(&service->cursor);
    access_unref(service->access);
    filter_unref(service->kept);
    free(service->signatures);
    free(service->proof_budget);
    buffer_deinit(&service->alarms);
    buffer_deinit(&service->missing_removals);
    free(service->compress_state);
    node_return_counters(service->counters);
    free(service);
}
