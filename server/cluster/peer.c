// A peer from the connection's first byte to its last. It goes through hello and proof, is then
// known to the replica, and ends once: by either side, or with its connection. What is in the store
// for it when the connection goes keeps it in memory until it has come back.

#include "server/cluster/peer.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/base/hmac.h"
#include "server/cluster/cluster_state.h"
#include "server/numbered/router.h"
#include "server/session/service.h"

static const char OTHER_SECRET[] = "the cluster secrets differ, or one node has none: give every "
                                   "member the same cluster_secret_file";
static const char OTHER_BINDING[] =
    "the cluster secrets differ, or something between the nodes decrypts the link: give every "
    "member the same cluster_secret_file, and connect the nodes directly";

// --- What is to be sent ------------------------------------------------------------------------

void peer_tell_clock(struct peer *peer)
{
    if (peer->state == PEER_LINKED &&
        instant_reached(peer->clock_due, peer->cluster->service->now)) {
        peer_send(peer, &(struct peer_message){.kind = PEER_HEARTBEAT});
    }
}

void *peer_take_ready(struct service *service)
{
    struct list_node *link = list_first(&service->peers_ready);
    if (!link) {
        return NULL;
    }
    list_remove(link);
    return container_of(link, struct peer, ready_link)->owner;
}

// Ends of channels join the queue of messages, which is sent before anything that is forwarded.
static void flush_forwards(struct peer *peer)
{
    if (!peer_forwards_needs_flush(&peer->forwards)) {
        return;
    }
    struct channel_end *end;
    while ((end = peer_forwards_steal_end(&peer->forwards)) != NULL) {
        peer_send(peer,
                  &(struct peer_message){.kind = PEER_FORWARD_END, .forward_end = end->message});
        channel_end_free(end);
    }
    const struct close_request request = peer->forwards.close;
    if (request.text) {
        peer_end(peer, request.refusal, request.text);
    }
}

void peers_flush_forwards(struct cluster *cluster)
{
    LIST_FOR_EACH(&cluster->peers, link)
    {
        flush_forwards(container_of(link, struct peer, link));
    }
}

void peer_resume_forwards(struct peer *peer)
{
    if (peer_forwards_can_resume(&peer->forwards, peer_forward_gate(peer))) {
        peer->forwards.is_held_back = false;
        peer_mark_ready(peer);
    }
}

static bool next_forwarded(struct peer *peer, struct peer_item *item_out)
{
    struct forward_item item;
    if (!peer_forwards_next(&peer->forwards, peer_forward_gate(peer), &item)) {
        return false;
    }
    *item_out = (struct peer_item){
        .head = {.kind = item.request ? PEER_FORWARD : PEER_FORWARDED,
                 .forward = {.channel = item.channel}},
        .request = item.request,
        .reply = item.reply,
        .block = item.block,
        .offset = item.offset,
        .length = item.length,
    };
    return true;
}

// Forwarded messages and chunks take turns by bytes. Most forwarded messages are small, so one for
// each frame would be a few a second on a slow line.
static bool take_bulk(struct peer *peer, struct peer_item *item_out)
{
    enum { FORWARDED_OVERHEAD_BYTES = 256 };
    if (peer->forwarded_bytes >= PEER_FRAME_BYTES) {
        peer->forwarded_bytes = 0;
        if (peer_next_chunks(peer, item_out)) {
            return true;
        }
    }
    if (next_forwarded(peer, item_out)) {
        peer->forwarded_bytes += item_out->length + FORWARDED_OVERHEAD_BYTES;
        return true;
    }
    return peer_next_chunks(peer, item_out);
}

// Clients wait for numbered produces, so these go first, but only up to a frame's worth in a row.
static bool take_unqueued(struct peer *peer, struct peer_item *item_out)
{
    if (peer->numbered_bytes >= PEER_FRAME_BYTES) {
        peer->numbered_bytes = 0;
        if (take_bulk(peer, item_out)) {
            return true;
        }
    }
    return peer->state == PEER_LINKED &&
           (peer_next_numbered(peer, item_out) || take_bulk(peer, item_out));
}

static bool take_next(struct peer *peer, struct peer_item *item_out)
{
    struct list_node *link = list_first(&peer->parcels);
    free(peer->taken);
    peer->taken = NULL;
    if (!link) {
        return peer->state == PEER_LINKED && take_unqueued(peer, item_out);
    }
    list_remove(link);
    peer->taken = container_of(link, struct peer_parcel, link);
    peer->parcels_bytes -= peer->taken->bytes - slot_length(&peer->taken->message);
    peer->slots_bytes -= slot_length(&peer->taken->message);
    *item_out = (struct peer_item){.head = peer->taken->message};
    return true;
}

bool peer_take(struct peer *peer, struct peer_item *item_out)
{
    if (peer->causes_out.has_postponed) {
        peer->causes_out.has_postponed = false;
        *item_out = peer->causes_out.postponed;
        return true;
    }
    if (!take_next(peer, item_out)) {
        return false;
    }
    if (peer_prepend_causes(peer, item_out)) {
        block_unref(item_out->block);
        peer_end(peer, 0, "out of memory");
        return false;
    }
    return true;
}

bool peer_is_accepted(const struct peer *peer)
{
    return peer->state == PEER_LINKED;
}

bool peer_has_ended(const struct peer *peer)
{
    return peer->state == PEER_ENDED;
}

bool peer_is_idle(const struct peer *peer)
{
    return list_is_empty(&peer->parcels) && peer_out_is_idle(peer) &&
           !peer->causes_out.has_postponed &&
           !(peer->routed && router_link_has_message(peer->routed));
}

// --- Hello and proof ---------------------------------------------------------------------------

// The dialer speaks first. Each hello holds a nonce, each proof is made over both hellos as they
// were on the wire, with the role of its sender: nothing in a hello can be changed on its way, and
// no proof can be used twice or be sent back. What a hello means for the cluster is for the replica
// to judge, once the other side has proved itself.

static bool is_dialer(const struct peer *peer)
{
    return peer->dial != 0;
}

static void refuse(struct peer *peer, enum peer_refusal refusal, const char *text)
{
    struct reason complaint;
    reason_set(&complaint, 0, "link refused: %s", text);
    cluster_complain(peer->cluster, peer->name, complaint.text);
    peer_end(peer, refusal, text);
}

static void send_hello(struct peer *peer)
{
    struct cluster *cluster = peer->cluster;
    const struct identity *identity = node_identity(cluster->node);
    const struct node_env *env = &cluster->service->env;
    const struct cluster_access *access = &cluster->access;
    bool has_on = access_fold_knows(&access->fold, &access->heard); // else it may be lost
    struct buffer access_held = {0};
    struct peer_message message = {
        .kind = PEER_HELLO,
        .hello =
            {
                .version_min = PEER_VERSION_MIN,
                .version_max = PEER_VERSION_MAX,
                .abilities = format_gate_abilities(cluster) | PEER_CAUSES_BY_STRAND |
                             PEER_KNOWS_UNUSED_SERIES | PEER_KNOWS_TAGS |
                             (peer->has_tls ? (uint32_t)PEER_ENCRYPTS : 0),
                .server_version = bytes_of_text("weir " WEIR_VERSION),
                .cluster_name = bytes_of_text(identity->cluster_name),
                .cluster = identity->cluster,
                .node = identity->node,
                .actor = identity->actor,
                .wanted = identity->actor == 0 ? cluster->config.wanted_actor : 0,
                .is_founder = replica_is_founder(cluster->replica,
                                                 peer->hello ? &peer->hello->message.hello : NULL),
                .run_number = identity->run,
                .runs_count = identity->run_randoms_count,
                .address = bytes_of_text(cluster->config.advertise.text),
                .access_on = has_on ? access->heard : (struct uuid){{0}},
                .format = identity_format(identity),
            },
    };
    struct peer_hello *hello = &message.hello;
    memcpy(hello->runs, identity->run_randoms, sizeof hello->runs);
    if (hello->runs_count == 0) {
        hello->runs_count = 1;
    }
    if (replica_expects_member(cluster->replica, peer->dial)) {
        hello->abilities |= PEER_EXPECTS_MEMBER;
    }
    if (env->random) {
        env->random(env->context, hello->nonce, sizeof hello->nonce);
    }
    if (!uuid_is_zero(&hello->access_on)) {
        if (cluster_access_append_held(access, &access_held)) {
            peer_end(peer, 0, "out of memory");
        }
        hello->access_held = buffer_bytes(&access_held);
    }
    peer->access_events_told = access->events_taken;
    peer_send(peer, &message); // nothing, if it has ended
    buffer_deinit(&access_held);
}

void peer_sent_hello(struct peer *peer, struct bytes wire)
{
    if (buffer_append(&peer->own_hello, wire)) {
        peer_end(peer, 0, "out of memory");
    }
}

// The hello tells the other node which changes of access it needs before it may serve clients. So
// an outdated hello gets no proof, and the nodes connect again.
static void send_proof(struct peer *peer)
{
    const struct cluster_access *access = &peer->cluster->access;
    if (access->is_on && access->events_taken != peer->access_events_told) {
        peer_end(peer, 0, "access has changed during the greeting");
        return;
    }
    uint8_t mac[HMAC_LENGTH];
    struct peer_message message = {.kind = PEER_PROOF};
    if (peer_make_proof(peer, mac, &message.proof.mac)) {
        peer_end(peer, 0, "out of memory");
        return;
    }
    peer_send(peer, &message);
}

static void take_hello(struct peer *peer, const struct peer_message *message, struct bytes wire)
{
    const struct peer_hello *hello = &message->hello;
    if (hello->version_max < PEER_VERSION_MIN || hello->version_min > PEER_VERSION_MAX) {
        refuse(peer, REFUSAL_VERSION,
               "no common version of the peer protocol: upgrade the older node");
        return;
    }
    bool is_access_on = !uuid_is_zero(&peer->cluster->access.heard) ||
                        cluster_access_is_forced(&peer->cluster->access);
    if (peer->cluster->config.secret.length == 0 && (is_access_on || !peer->is_local)) {
        refuse(peer, REFUSAL_ADDRESS,
               "without a cluster secret only peers on the same machine are accepted, and none "
               "while clients need a token: set cluster_secret_file on every member");
        return;
    }
    if (is_dialer(peer) && peer->own_hello.length == 0) {
        // A proof made now would not be over this side's nonce.
        refuse(peer, REFUSAL_PROTOCOL, "unexpected hello");
        return;
    }
    // Who removes the ability on the way changes what the proofs are made over.
    bool is_encrypted = peer->has_tls && (hello->abilities & PEER_ENCRYPTS) != 0;
    if (peer->cluster->config.must_encrypt && !is_encrypted) {
        refuse(peer, REFUSAL_VERSION,
               "one node only accepts encrypted links (cluster_tls: required): "
               "give every member the same cluster_secret_file");
        return;
    }
    peer->hello = peer_parcel_new(message);
    if (!peer->hello || buffer_append(&peer->other_hello, wire)) {
        peer_end(peer, 0, "out of memory");
        return;
    }
    peer->state = is_encrypted ? PEER_TLS_DUE : PEER_PROOF_DUE;
    if (!is_dialer(peer)) {
        send_hello(peer);
    } else if (!is_encrypted) {
        send_proof(peer);
    }
}

bool peer_wants_tls(const struct peer *peer)
{
    return peer->state == PEER_TLS_DUE;
}

void peer_upgraded(struct peer *peer, struct bytes binding, const char *why)
{
    assert(peer->state == PEER_TLS_DUE && binding.length <= sizeof peer->binding);
    if (binding.length == 0) {
        struct reason complaint;
        reason_set(&complaint, 0, "the link could not be encrypted: %s", why);
        cluster_complain(peer->cluster, peer->name, complaint.text);
        peer_end(peer, 0, why);
        return;
    }
    memcpy(peer->binding, binding.data, binding.length);
    peer->binding_length = binding.length;
    peer->state = PEER_PROOF_DUE;
    if (is_dialer(peer)) {
        send_proof(peer);
    }
}

static void follow_format(struct peer *peer, bool brings_chunks)
{
    struct reason why;
    enum format_outcome outcome = format_gate_follow(peer, brings_chunks, &why);
    if (outcome == FORMAT_CHANGES) {
        peers_end(peer->cluster, "the format of the cluster has changed");
    } else if (outcome != FORMAT_FITS) {
        cluster_complain(peer->cluster, peer->name, why.text);
        peer_end(peer, outcome == FORMAT_UNKNOWN ? REFUSAL_VERSION : 0, why.text);
    }
}

// The last step of the greeting, on both sides: now the replica learns of the link.
static void take_proof(struct peer *peer, const struct peer_proof *proof)
{
    if (peer->own_hello.length == 0) {
        refuse(peer, REFUSAL_PROTOCOL, "unexpected proof");
        return;
    }
    int err = peer_check_proof(peer, proof->mac);
    if (err == ERR_DENIED) {
        refuse(peer, REFUSAL_SECRET, peer->binding_length > 0 ? OTHER_BINDING : OTHER_SECRET);
        return;
    }
    if (err) {
        peer_end(peer, 0, "out of memory");
        return;
    }
    struct reason why_not; // after the proof, because only then does a listening node log the text
    if (!format_gate_accepts(peer, &why_not)) {
        refuse(peer, REFUSAL_VERSION, why_not.text);
        return;
    }
    if (!is_dialer(peer)) {
        send_proof(peer);
    }
    if (peer->state == PEER_ENDED) {
        return;
    }
    peer->routed = router_link_new(peer->cluster->router, peer->id);
    if (!peer->routed) {
        peer_end(peer, 0, "out of memory");
        return;
    }
    struct replica_event event = {
        .kind = REPLICA_LINK_UP,
        .link_up =
            {
                .id = peer->id,
                .dial = peer->dial,
                .hello = &peer->hello->message.hello,
            },
    };
    timer_clear(&peer->cluster->service->timers, &peer->timer);
    buffer_deinit(&peer->own_hello);
    buffer_deinit(&peer->other_hello);
    peer->state = PEER_LINKED;
    peer->clock_due = instant_add(peer->cluster->service->now, duration_ms(PEER_FIRST_CLOCK_MS));
    peer_forwards_linked(&peer->forwards, peer->hello->message.hello.actor);
    peer->is_up = true;
    peer_tell_shown(peer, false); // before the answer that lets the other side accept events
    peer_tell_policies(peer);     // before the first note, for which the other side's keeper waits
    if (cluster_tell(peer->cluster, &event)) {
        peer->is_up = false;
        peer_end(peer, 0, "out of memory");
    }
    if (!uuid_is_zero(&peer->hello->message.hello.access_on)) {
        peer->cluster->access.is_stale = true; // the next turn looks whether that counts
    }
    follow_format(peer, false);
    if (peer->state == PEER_LINKED) {
        cause_watch_note_link(&peer->cluster->cause_watch);
    }
}

// --- What comes in -----------------------------------------------------------------------------

static int take_numbered(struct peer *peer, const struct peer_message *message)
{
    struct reason reason;
    int err = peer_receive_numbered(peer, message, &reason);
    if (err == ERR_INVALID) {
        return peer_malformed(peer, reason.text);
    }
    if (err) {
        peer_end(peer, 0, "out of memory");
    }
    return err;
}

// False if the question is for the replica.
static bool take_ask_of_driver(struct peer *peer, const struct peer_ask *ask)
{
    if (ask->kind == ASK_CHUNK) {
        peer_ask_chunk(peer, ask);
    } else if (ask->kind == ASK_COUNTS) {
        peer_ask_counts(peer, ask);
    } else if (ask->kind == ASK_ECHO) {
        peer_send(peer, &(struct peer_message){.kind = PEER_ANSWER, .answer.token = ask->token});
    }
    return ask->kind == ASK_CHUNK || ask->kind == ASK_COUNTS || ask->kind == ASK_ECHO;
}

static int take_shown(struct peer *peer, const struct peer_shown *shown)
{
    int err = peer_take_shown(peer, shown);
    if (err == ERR_MEMORY) {
        peer_end(peer, 0, "out of memory");
    } else if (err) {
        return peer_malformed(peer, "the vectors of visible events are malformed");
    }
    return err;
}

static bool take_answer_of_driver(struct peer *peer, const struct peer_answer *answer)
{
    if (!(answer->token & TOKEN_OF_DRIVER)) {
        return false;
    }
    peer_take_echo(peer, answer);
    cluster_counts_answer(peer->cluster, peer, answer);
    cluster_repair_answer(peer->cluster, peer, answer);
    return true;
}

static int tell_replica(struct peer *peer, const struct peer_message *message)
{
    struct replica_event event = {
        .kind = REPLICA_MESSAGE,
        .message = {.link = peer->id, .message = message},
    };
    if (cluster_tell(peer->cluster, &event)) {
        peer_end(peer, 0, "out of memory");
    }
    return 0;
}

// What is not for the log or for consumers is for the replica to judge.
static int take_linked(struct peer *peer, const struct peer_message *message)
{
    int err = 0;
    follow_format(peer, message->kind == PEER_CHUNKS);
    if (peer->state == PEER_ENDED) {
        return ERR_CLOSED;
    }
    switch (message->kind) {
    case PEER_CHUNKS:
        return peer_take_chunks(peer, &message->chunks);
    case PEER_POLICIES:
        return peer_take_policies(peer, message);
    case PEER_REMOVALS:
        return peer_take_vector(peer, message->vector, &peer->in.removals);
    case PEER_CAUSES:
        return peer_take_vector(peer, message->vector, &peer->in.causes);
    case PEER_SHOWN:
        return take_shown(peer, &message->shown);
    case PEER_TAG:
        inquiries_take_question(peer, &message->tag);
        return 0;
    case PEER_TAG_ANSWER:
        inquiries_take_answer(peer, &message->tag_answer);
        return 0;
    case PEER_PULL:
        err = peer_pull(peer, &message->pull);
        break;
    case PEER_UNPULL:
        peer_unpull(peer, message->unpull.actor);
        break;
    case PEER_CREDIT:
        peer_add_credit(peer, message->credit.bytes);
        break;
    case PEER_ASK:
        if (take_ask_of_driver(peer, &message->ask)) {
            return 0;
        }
        break;
    case PEER_ANSWER:
        if (take_answer_of_driver(peer, &message->answer)) {
            return 0;
        }
        break;
    case PEER_VOTING:
        err = peer_check_slot(peer, &message->voting);
        break;
    case PEER_HEARTBEAT:
        err = peer_take_heartbeat(peer, message);
        break;
    case PEER_NOTE:
    case PEER_PROMISES:
    case PEER_MEMBERS:
    case PEER_LOST:
        break;
    case PEER_FORWARD_END:
        peer_forwards_take_end(&peer->forwards, &message->forward_end);
        return 0;
    case PEER_NUMBERED:
    case PEER_JUDGED:
        return take_numbered(peer, message);
    case PEER_HELLO:
    case PEER_PROOF:
    case PEER_REFUSE:
    case PEER_FORWARD: // these come decoded, see peer_submit_request
    case PEER_FORWARDED:
        peer_end(peer, REFUSAL_PROTOCOL, "unexpected message");
        return ERR_INVALID;
    }
    return err ? err : tell_replica(peer, message);
}

static void take_refusal(struct peer *peer, const struct peer_refuse *refusal)
{
    struct bytes words = peer_refusal_text(peer, refusal);
    int length = words.length < REASON_LENGTH_MAX ? (int)words.length : REASON_LENGTH_MAX;
    struct reason text;
    reason_set(&text, 0, "the peer refused the link: %.*s", length, (const char *)words.data);
    if (refusal->code == REFUSAL_DUPLICATE || refusal->code == REFUSAL_SHUTDOWN) {
        service_log(peer->cluster->service, LOG_DEBUG, "%s: %s", peer->name,
                    text.text); // as it should be
    } else {
        cluster_complain(peer->cluster, peer->name, text.text);
    }
    peer->refusal = refusal->code;
    peer_end(peer, 0, NULL);
}

int peer_submit(struct peer *peer, const struct peer_message *message, struct bytes wire,
                struct instant now)
{
    struct service *service = peer->cluster->service;
    int err = 0;
    if (peer->state == PEER_ENDED) {
        return ERR_CLOSED;
    }
    service->now = now;
    peer->heard = now;
    if (message->kind == PEER_REFUSE) {
        take_refusal(peer, &message->refuse);
    } else if (peer_note_causes(peer, message)) {
        peer_end(peer, 0, "out of memory");
    } else if (peer->state == PEER_LINKED) {
        err = take_linked(peer, message);
    } else if (peer->state == PEER_HELLO_DUE && message->kind == PEER_HELLO) {
        take_hello(peer, message, wire);
    } else if (peer->state == PEER_PROOF_DUE && message->kind == PEER_PROOF) {
        take_proof(peer, &message->proof);
    } else {
        refuse(peer, REFUSAL_PROTOCOL, "a message came before hello and proof");
    }
    service_wake(service);
    return err == 0 && peer->state == PEER_ENDED ? ERR_CLOSED : err;
}

void peer_heard(struct peer *peer, struct instant now)
{
    if (peer->state == PEER_LINKED &&
        instant_reached(instant_add(peer->heard, duration_ms(PEER_HEARD_MS)), now)) {
        struct replica_event event = {.kind = REPLICA_TRANSIT, .transit = peer->id};
        peer->cluster->service->now = now;
        peer->heard = now;
        peer_note_slow_message(peer);
        if (cluster_tell(peer->cluster, &event)) {
            peer_end(peer, 0, "out of memory");
        }
    }
}

// 0: the link is up, and something has come over it. ERR_CLOSED: it has ended.
static int begin_forwarded(struct peer *peer, struct instant now)
{
    assert(peer->state == PEER_LINKED || peer->state == PEER_ENDED);
    if (peer->state == PEER_ENDED) {
        return ERR_CLOSED;
    }
    peer->cluster->service->now = now;
    peer->heard = now;
    service_wake(peer->cluster->service);
    return 0;
}

int peer_submit_request(struct peer *peer, uint64_t channel, const struct request *request,
                        struct instant now)
{
    int err = begin_forwarded(peer, now);
    if (err) {
        return err;
    }
    err = guests_take_request(&peer->forwards, channel, request);
    flush_forwards(peer);
    return err;
}

int peer_submit_reply(struct peer *peer, uint64_t channel, const struct reply *reply,
                      struct instant now)
{
    int err = begin_forwarded(peer, now);
    if (err) {
        return err;
    }
    if (peer_has_impossible_job(peer, reply)) {
        refuse(peer, REFUSAL_COUNTER,
               "a job has an impossible counter; see counter_from_nowhere in docs/alarms.md");
        return ERR_INVALID;
    }
    err = forwards_take_reply(&peer->forwards, channel, reply);
    flush_forwards(peer);
    return err;
}

int peer_refuse_request(struct peer *peer, uint64_t channel, uint64_t id, enum wire_error code,
                        const char *text)
{
    int err = begin_forwarded(peer, peer->cluster->service->now);
    if (err) {
        return err;
    }
    err = guests_refuse(&peer->forwards, channel, id, code, text);
    flush_forwards(peer);
    return err;
}

int peer_malformed(struct peer *peer, const char *text)
{
    cluster_complain(peer->cluster, peer->name, text);
    peer_end(peer, REFUSAL_MALFORMED, text);
    return ERR_INVALID;
}

// --- Life --------------------------------------------------------------------------------------

static void greeting_is_late(struct timer *timer)
{
    struct peer *peer = container_of(timer, struct peer, timer);
    peer_end(peer, REFUSAL_PROTOCOL, "no hello and proof within 5 seconds");
}

static struct peer *peer_new(struct cluster *cluster, void *owner, const char *name)
{
    struct peer *peer = calloc(1, sizeof *peer);
    if (!peer) {
        return NULL;
    }
    peer->cluster = cluster;
    peer->owner = owner;
    peer->id = ++cluster->link_next;
    peer->heard = cluster->service->now;
    peer->timer.expired = greeting_is_late;
    peer->in.allowance = PEER_CREDIT_BYTES;
    peer->out.credit = PEER_CREDIT_BYTES;
    snprintf(peer->name, sizeof peer->name, "%s", name);
    list_init(&peer->link);
    list_init(&peer->ready_link);
    list_init(&peer->parcels);
    return peer;
}

int peer_open(struct service *service, void *owner, uint64_t dial, bool is_local, bool has_tls,
              const char *name, struct peer **peer_out)
{
    struct cluster *cluster = service->cluster;
    if (!cluster || cluster->is_over) {
        return ERR_CLOSED;
    }
    if (cluster->peers_count >= PEERS_MAX) {
        return ERR_BUSY;
    }
    struct peer *peer = peer_new(cluster, owner, name);
    if (!peer) {
        return ERR_MEMORY;
    }
    peer->dial = dial;
    peer->is_local = is_local;
    peer->has_tls = has_tls && cluster->config.secret.length > 0; // which proves who is there
    struct instant now = service->env.now(service->env.context); // service->now is of the last turn
    struct instant late = instant_add(now, node_timeout(service->node, PEER_HANDSHAKE_MS));
    bool is_timed = timer_set(&service->timers, &peer->timer, late) == 0;
    if (is_timed && is_dialer(peer)) {
        send_hello(peer);
    }
    if (!is_timed || peer->state == PEER_ENDED) {
        timer_clear(&service->timers, &peer->timer);
        list_remove(&peer->ready_link);
        free(peer);
        return ERR_MEMORY;
    }
    peer_forwards_init(&peer->forwards, cluster->attachments, peer->id, &peer->ready_link);
    list_append(&cluster->peers, &peer->link);
    cluster->peers_count++;
    *peer_out = peer;
    return 0;
}

void peers_end(struct cluster *cluster, const char *text)
{
    LIST_FOR_EACH(&cluster->peers, link)
    {
        peer_end(container_of(link, struct peer, link), 0, text);
    }
}

void peer_close(struct peer *peer)
{
    peer_end(peer, 0, "the connection was closed");
    peer->is_closed = true;
    peer_forwards_disconnected(&peer->forwards);
    list_remove(&peer->ready_link);
    peer_clear_queue(peer);
    peer_release(peer); // or when the next turn has told the replica
}

void peer_dial_failed(struct service *service, uint64_t dial, const char *why)
{
    struct cluster *cluster = service->cluster;
    if (!cluster || cluster->is_over || dial == 0) {
        return;
    }
    service_log(cluster->service, LOG_DEBUG, "cannot connect: %s", why);
    assert(cluster->dials_failed_count < DIALS_FAILED_MAX);
    cluster->dials_failed[cluster->dials_failed_count++] = dial;
    service_wake(service); // the next turn tells the replica
}
