// Carries out the decisions of the replica.
//
// Actions are done in order. Those that must be durable (records, events of members, who this node
// is) hold up everything behind them until the store has them; what is held up waits in a list,
// with a copy of all it points to. Heartbeats alone go past: they say nothing but that this node
// lives. Voting keeps its own order, and does not wait either. Nor do the flags of notes, or the
// record of cluster_spare.c. A raise of the clock goes past too, because produces do: they must get
// ids above a promise that this node has forgotten and has just heard again.

#include <assert.h>
#include <stdlib.h>

#include "proto/base/planted.h"
#include "proto/model/events/event.h"
#include "server/cluster/clock_raise.h"
#include "server/cluster/cluster_state.h"

// --- Actions that wait -------------------------------------------------------------------------

struct deferred {
    struct list_node link;
    struct replica_action action;
    struct peer_parcel *parcel; // SEND
    struct buffer bytes;        // RECORD: key and value; SYSTEM_EVENT: the event
    bool has_yielded;           // BECOME: the store has given the old actor up
};

static void deferred_free(struct cluster *cluster, struct deferred *deferred)
{
    list_remove(&deferred->link);
    cluster->deferred_count--;
    free(deferred->parcel);
    buffer_deinit(&deferred->bytes);
    free(deferred);
}

static struct deferred *first_deferred(struct cluster *cluster)
{
    struct list_node *link = list_first(&cluster->deferred);
    return link ? container_of(link, struct deferred, link) : NULL;
}

void cluster_actions_clear(struct cluster *cluster)
{
    struct deferred *deferred;
    while ((deferred = first_deferred(cluster)) != NULL) {
        deferred_free(cluster, deferred);
    }
}

// --- Actions that are done at once -------------------------------------------------------------

// Whether somebody must look at why a link ends; the others end in the course of things.
static bool is_wrong(uint32_t refusal)
{
    return refusal != 0 && refusal != REFUSAL_DUPLICATE && refusal != REFUSAL_SELF &&
           refusal != REFUSAL_FULL && refusal != REFUSAL_SHUTDOWN && refusal != REFUSAL_RETIRED;
}

static void do_drop(struct cluster *cluster, const struct replica_action *action)
{
    struct peer *peer = cluster_peer(cluster, action->drop.link);
    if (peer) {
        if (is_wrong(action->drop.refusal)) {
            struct reason complaint;
            reason_set(&complaint, 0, "link refused: %s", action->drop.text.text);
            cluster_complain(cluster, peer->name, complaint.text);
        }
        peer_end(peer, action->drop.refusal, action->drop.text.text);
    }
}

static void do_report(struct cluster *cluster, const struct replica_action *action)
{
    enum log_level level = action->report.severity == SEVERITY_ERROR     ? LOG_ERROR
                           : action->report.severity == SEVERITY_WARNING ? LOG_WARNING
                                                                         : LOG_INFO;
    service_log(cluster->service, level, "%s", action->report.text.text);
}

// A busy node makes and records a promise every second. Without links and readers in stable order,
// nobody waits for either, so they need no commits of their own.
static bool may_be_patient(const struct cluster *cluster)
{
    struct replica_link links[LINKS_MAX];
    return replica_links(cluster->replica, links) == 0 &&
           atomic_load(&cluster->node->view.stable_readers) == 0;
}

static void promise_submit(struct cluster *cluster)
{
    if (cluster->is_promising) {
        cluster->is_promise_wanted = true;
        return;
    }
    cluster->is_promising = true;
    cluster->promise =
        (struct append){.kind = APPEND_PROMISE, .is_patient = may_be_patient(cluster)};
    service_append(cluster->service, &cluster->promise, APPEND_OF_PROMISE);
}

void cluster_promise_appended(struct cluster *cluster, const struct append *append)
{
    cluster->is_promising = false;
    if (append->result == 0) {
        struct replica_event event = {
            .kind = REPLICA_PROMISED,
            .promised =
                {
                    .actor = node_actor(cluster->node),
                    .counter = append->first,
                    .head = append->head,
                },
        };
        cluster_tell_surely(cluster, &event);
    }
    if (cluster->is_promise_wanted && !cluster->is_promising && !cluster->is_over) {
        cluster->is_promise_wanted = false;
        promise_submit(cluster);
    }
}

// True: it was one of those.
static bool do_at_once(struct cluster *cluster, const struct replica_action *action)
{
    const struct node_env *env = &cluster->service->env;
    struct peer *peer;
    switch (action->kind) {
    case REPLICA_CONNECT:
        if (env->connect) {
            env->connect(env->context, action->connect.dial, action->connect.address.text);
        } else {
            peer_dial_failed(cluster->service, action->connect.dial, "there is no network");
        }
        return true;
    case REPLICA_DROP:
        do_drop(cluster, action);
        return true;
    case REPLICA_SEND:
        peer = cluster_peer(cluster, action->send.link);
        if (peer && action->send.message.kind == PEER_VOTING) {
            cluster_send_voting(peer, &action->send.message);
        } else if (peer) {
            peer_send(peer, &action->send.message);
        }
        return true;
    case REPLICA_REPORT:
        do_report(cluster, action);
        return true;
    case REPLICA_RAISE_CLOCK:
        return clock_raise_try(cluster, action->counter);
    case REPLICA_PROMISE:
        promise_submit(cluster);
        return true;
    case REPLICA_ANSWER:
        cluster_answer(cluster, action->answer.token, action->answer.result,
                       action->answer.text.text);
        return true;
    case REPLICA_REISSUE:
        cluster_reissue(cluster, action->reissue.actor, action->reissue.above,
                        action->reissue.is_shared);
        return true;
    case REPLICA_HOLLOW:
        cluster_hollow(cluster, action->hollow.actor, action->hollow.first, action->hollow.last);
        return true;
    case REPLICA_SKIP:
        cluster_skip(cluster, &action->lost);
        return true;
    case REPLICA_LOOK_UP:
        cluster_look_up(
            cluster, action->look_up.token,
            (struct event_id){.counter = action->look_up.counter, .actor = action->look_up.actor});
        return true;
    case REPLICA_VOTE:
        cluster_write_vote(cluster, &action->vote);
        return true;
    case REPLICA_RECORD:
    case REPLICA_SYSTEM_EVENT:
    case REPLICA_BECOME:
    case REPLICA_JUMP:
        break;
    }
    return false;
}

// --- Actions that must be durable --------------------------------------------------------------

static struct bytes record_key(const struct deferred *record)
{
    return bytes_of(record->bytes.data, record->action.record.key.length);
}

// As many records as follow each other go in one append.
static void records_submit(struct cluster *cluster)
{
    uint32_t count = 0;
    for (struct list_node *link = cluster->deferred.next;
         link != &cluster->deferred && count < RECORDS_PER_APPEND; link = link->next) {
        const struct deferred *record = container_of(link, struct deferred, link);
        if (record->action.kind != REPLICA_RECORD) {
            break;
        }
        struct bytes key = record_key(record);
        struct bytes value =
            bytes_of(record->bytes.data + key.length, record->bytes.length - key.length);
        cluster->records[count] = (struct append_record){.key = key, .value = value};
        cluster_spare_update(cluster, &cluster->records[count++]);
    }
    cluster->records_count = count;
    cluster->durable = (struct append){
        .kind = APPEND_RECORDS,
        .records = cluster->records,
        .records_count = count,
        .is_patient = may_be_patient(cluster),
    };
}

static struct identity identity_after(const struct cluster *cluster,
                                      const struct replica_become *become)
{
    struct identity identity = *node_identity(cluster->node);
    identity.cluster = become->cluster;
    identity.actor = become->actor;
    identity.format = cluster->next_format;
    memcpy(identity.cluster_name, become->cluster_name, sizeof identity.cluster_name);
    return identity;
}

static void try_again_later(struct cluster *cluster, const char *what, int err)
{
    cluster->retry_at = instant_add(cluster->service->now, duration_ms(CLUSTER_RETRY_MS));
    service_log(cluster->service, LOG_WARNING, "%s (%s): trying again", what, err_text(err));
}

// The file first: an actor that issues ids must be known after a crash. Before that the store gives
// up the old actor, where it may: produces of all loops may be on their way to it.
static bool become_submit(struct cluster *cluster, const struct deferred *deferred)
{
    const struct replica_become *become = &deferred->action.become;
    if (become->must_be_idle && !deferred->has_yielded) {
        cluster->durable = (struct append){.kind = APPEND_YIELD};
        return true;
    }
    if (cluster->next_format == 0) {
        cluster->next_format = format_gate_choose(cluster, become);
    }
    struct identity identity = identity_after(cluster, become);
    int err = cluster->config.save_identity
                  ? cluster->config.save_identity(cluster->config.save_context, &identity)
                  : 0;
    if (err) {
        try_again_later(cluster, "cannot write this node's identity", err);
        return false;
    }
    cluster->durable = (struct append){
        .kind = APPEND_ACTOR,
        .actor = become->actor,
        .first = become->clock,
    };
    return true;
}

static void durable_submit(struct cluster *cluster, const struct deferred *deferred)
{
    if (deferred->action.kind == REPLICA_RECORD) {
        records_submit(cluster);
    } else if (deferred->action.kind == REPLICA_SYSTEM_EVENT) {
        cluster->run = (struct append_run){.length = (uint32_t)deferred->bytes.length, .count = 1};
        cluster->durable = (struct append){
            .kind = APPEND_SYSTEM,
            .bytes = buffer_bytes(&deferred->bytes),
            .runs = &cluster->run,
            .runs_count = 1,
            .events = 1,
        };
    } else if (clock_raise_is_asked(&deferred->action)) {
        cluster->durable = (struct append){
            .kind = APPEND_ACTOR,
            .actor = node_actor(cluster->node),
            .first = deferred->action.counter,
        };
    } else if (!become_submit(cluster, deferred)) {
        return;
    }
    cluster->is_waiting = true;
    service_append(cluster->service, &cluster->durable, APPEND_OF_DECISION);
}

static void records_done(struct cluster *cluster)
{
    for (uint32_t i = 0; i < cluster->records_count; i++) {
        struct deferred *record = first_deferred(cluster);
        assert(record && record->action.kind == REPLICA_RECORD);
        // What this brings goes behind everything that waits already.
        struct replica_event event = {.kind = REPLICA_SAVED, .saved = {.key = record_key(record)}};
        list_remove(&record->link);
        cluster_tell_surely(cluster, &event);
        deferred_free(cluster, record);
    }
    cluster->are_ends_stale = true; // wakes the pulls whose send limit has waited for a record
}

static void become_done(struct cluster *cluster, struct deferred *deferred, bool is_kept)
{
    if (!is_kept && deferred->action.become.must_be_idle && !deferred->has_yielded) {
        deferred->has_yielded = true; // the rest follows
        return;
    }
    struct identity identity = identity_after(cluster, &deferred->action.become);
    bool is_other = !uuid_equal(&identity.cluster, &node_identity(cluster->node)->cluster);
    struct replica_event event = {.kind = is_kept ? REPLICA_KEPT : REPLICA_BECAME};
    if (!is_kept && (cluster_keep_own_causes(cluster) || node_become(cluster->node, &identity))) {
        cluster_fail(cluster, "out of memory");
        return;
    }
    cluster->next_format = 0;
    if (!is_kept && is_other) {
        cluster_access_joined(&cluster->access);
    }
    deferred_free(cluster, deferred);
    peers_end(cluster, "this node introduces itself anew");
    cluster_tell_surely(cluster, &event);
}

void cluster_decision_appended(struct cluster *cluster, const struct append *append)
{
    struct deferred *first = first_deferred(cluster);
    if (cluster->is_over) {
        return;
    }
    bool is_kept = append->kind == APPEND_YIELD && append->result == STORE_ISSUED;
    if (append->result != 0 && !is_kept) {
        cluster->is_waiting = false;
        try_again_later(cluster, "cannot write the cluster's changes to the log", append->result);
        return;
    }
    assert(first);
    // Still waiting: what is told now must not go ahead of what is queued.
    if (first->action.kind == REPLICA_RECORD) {
        records_done(cluster);
    } else if (first->action.kind == REPLICA_SYSTEM_EVENT) {
        deferred_free(cluster, first);
    } else if (clock_raise_is_asked(&first->action)) {
        cluster->raised = first->action.counter;
        service_log(cluster->service, LOG_INFO, "event ids continue above %llu",
                    (unsigned long long)cluster->raised);
        deferred_free(cluster, first);
    } else {
        become_done(cluster, first, is_kept);
    }
    cluster->is_waiting = false; // this turn goes on with the others
}

// --- The order ---------------------------------------------------------------------------------

static int copy_record(struct deferred *deferred)
{
    const struct replica_record *record = &deferred->action.record;
    int err = buffer_append(&deferred->bytes, record->key);
    return err ? err : buffer_append(&deferred->bytes, record->value);
}

static int encode_event(struct deferred *deferred)
{
    struct buffer data = {0};
    int err = member_event_encode(&deferred->action.member, &data);
    if (err == 0) {
        err = event_append(&deferred->bytes, bytes_of_text(MEMBERS_NAMESPACE), buffer_bytes(&data),
                           bytes_of(NULL, 0));
    }
    buffer_deinit(&data);
    return err;
}

// Copies what the action points to: it stays only until the next step.
static int defer(struct cluster *cluster, const struct replica_action *action)
{
    bool has_room = cluster->deferred_count < DEFERRED_MAX || action->kind != REPLICA_SEND;
    struct deferred *deferred = has_room ? calloc(1, sizeof *deferred) : NULL;
    int err = 0;
    if (!deferred) {
        return ERR_MEMORY;
    }
    list_init(&deferred->link);
    cluster->deferred_count++;
    deferred->action = *action;
    if (action->kind == REPLICA_SEND) {
        deferred->parcel = peer_parcel_new(&action->send.message);
        err = deferred->parcel ? 0 : ERR_MEMORY;
    } else if (action->kind == REPLICA_RECORD) {
        err = copy_record(deferred);
    } else if (action->kind == REPLICA_SYSTEM_EVENT) {
        err = encode_event(deferred);
    }
    if (err) {
        deferred_free(cluster, deferred);
        return err;
    }
    if (deferred->parcel) {
        deferred->action.send.message = deferred->parcel->message;
    }
    list_append(&cluster->deferred, &deferred->link);
    return 0;
}

int cluster_defer_record(struct cluster *cluster, struct replica_record record)
{
    int err = defer(cluster, &(struct replica_action){.kind = REPLICA_RECORD, .record = record});
    cluster_drain(cluster);
    return err;
}

void cluster_drain(struct cluster *cluster)
{
    struct deferred *deferred;
    while (cluster->is_running && !cluster->is_waiting && !cluster->is_over &&
           cluster->retry_at.ns == INSTANT_NEVER.ns &&
           (deferred = first_deferred(cluster)) != NULL) {
        if (do_at_once(cluster, &deferred->action)) {
            deferred_free(cluster, deferred);
        } else {
            durable_submit(cluster, deferred);
        }
    }
}

static bool may_pass(const struct cluster *cluster, const struct replica_action *action)
{
    if (action->kind == REPLICA_VOTE || action->kind == REPLICA_RAISE_CLOCK ||
        (action->kind == REPLICA_SEND && action->send.message.kind == PEER_VOTING)) {
        return cluster->is_running;
    }
    bool is_answer = action->kind == REPLICA_SEND && action->send.message.kind == PEER_ANSWER;
    return action->kind == REPLICA_REPORT ||
           (action->kind == REPLICA_SEND && action->send.message.kind == PEER_HEARTBEAT) ||
           (is_answer && IS_PLANTED(PLANTED_ANSWER_BEFORE_RECORD));
}

// An action that could not be put behind those that wait.
static void give_up(struct cluster *cluster, const struct replica_action *action)
{
    struct peer *peer = NULL;
    if (action->kind != REPLICA_SEND) {
        cluster_fail(cluster, "out of memory");
    } else if ((peer = cluster_peer(cluster, action->send.link)) != NULL) {
        peer_end(peer, 0, "too many messages are waiting for the disk");
    }
}

void cluster_do(struct cluster *cluster, const struct replica_actions *actions)
{
    for (uint32_t i = 0; i < actions->count && !cluster->is_over; i++) {
        const struct replica_action *action = &actions->items[i];
        if (action->kind == REPLICA_RECORD) {
            cluster_spare_decided(cluster, &action->record);
        }
        bool is_free =
            cluster->is_running && !cluster->is_waiting && list_is_empty(&cluster->deferred);
        bool is_done = (is_free || may_pass(cluster, action)) && do_at_once(cluster, action);
        if (!is_done && defer(cluster, action)) {
            give_up(cluster, action);
        }
    }
    cluster_drain(cluster);
}
