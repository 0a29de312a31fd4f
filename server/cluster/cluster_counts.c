// The second part of `weir cluster verify` in a log with removals. The hashes of the chains say
// nothing about which events were removed, so members with equal heads also compare how many events
// each strand has left. This node counts first, and then asks the members that have its heads.

#include "server/cluster/cluster_state.h"

enum { COUNTING_MS = 10000 }; // for this node, and again for the others

static int start_counting(struct cluster *cluster, struct read *read)
{
    const struct store_port *port = cluster->service->port;
    read_init(read, READ_COUNTS);
    read->view.began_serial = store_port_gone_serial(port);
    int err = version_vector_copy(&read->upper, store_port_vector(port));
    if (err) {
        read_deinit(read);
        return err;
    }
    service_read(cluster->service, read, READ_OF_COUNTS);
    return 0;
}

// --- For a peer ----------------------------------------------------------------------------------

// Without `counts`, the answer says that they cannot be had now.
static void send_counts(struct peer *peer, uint64_t token, const struct read *read)
{
    struct buffer vectors = {0};
    struct peer_message message = {.kind = PEER_ANSWER,
                                   .answer = {.token = token, .result = ANSWER_LATER}};
    if (read && version_vector_encode(&read->upper, &vectors) == 0 &&
        version_vector_encode(&read->counts.events, &vectors) == 0) {
        message.answer.result = ANSWER_OK;
        message.answer.chunk = buffer_bytes(&vectors);
    }
    peer_send(peer, &message);
    buffer_deinit(&vectors);
}

void peer_ask_counts(struct peer *peer, const struct peer_ask *ask)
{
    struct peer_out *out = &peer->out;
    if (out->is_counting || start_counting(peer->cluster, &out->counts_read)) {
        send_counts(peer, ask->token, NULL);
        return;
    }
    out->is_counting = true;
    out->counts_token = ask->token;
    peer->in_flight++;
}

static void peer_counts_read(struct peer *peer, struct read *read)
{
    if (peer->state == PEER_LINKED && read->result == 0 && !read->done) {
        service_read(peer->cluster->service, read, READ_OF_COUNTS);
        return;
    }
    if (peer->state == PEER_LINKED) {
        send_counts(peer, peer->out.counts_token, read->result == 0 ? read : NULL);
    }
    read_deinit(read);
    peer->out.is_counting = false;
    peer_landed(peer);
}

// --- Comparing -----------------------------------------------------------------------------------

static bool has_same_heads(const struct replica_link *link, const struct version_vector *heads)
{
    return link->held && version_vector_equal(link->held, heads);
}

bool cluster_counts_begin(struct cluster *cluster)
{
    struct comparison *comparison = &cluster->comparison;
    const struct store_port *port = cluster->service->port;
    struct replica_link links[LINKS_MAX];
    if (comparison->phase != COMPARISON_NOT) {
        return true;
    }
    uint32_t count = store_port_gone_serial(port) > 0 ? replica_links(cluster->replica, links) : 0;
    bool is_useful = false;
    for (uint32_t i = 0; i < count; i++) {
        is_useful |= has_same_heads(&links[i], store_port_vector(port));
    }
    if (!is_useful || start_counting(cluster, &comparison->read)) {
        return false;
    }
    comparison->phase = COMPARISON_COUNTING;
    comparison->until =
        instant_add(cluster->service->now, node_timeout(cluster->node, COUNTING_MS));
    return true;
}

static void ask_members(struct cluster *cluster)
{
    struct comparison *comparison = &cluster->comparison;
    struct replica_link links[LINKS_MAX];
    uint32_t count = replica_links(cluster->replica, links);
    comparison->token = ++cluster->token_next | TOKEN_OF_DRIVER;
    comparison->until =
        instant_add(cluster->service->now, node_timeout(cluster->node, COUNTING_MS));
    for (uint32_t i = 0; i < count; i++) {
        if (has_same_heads(&links[i], &comparison->read.upper)) {
            comparison->members[comparison->members_count++] =
                (struct compared_member){.link = links[i].id, .actor = links[i].actor};
        }
    }
    const struct peer_message message = {.kind = PEER_ASK,
                                         .ask = {.token = comparison->token, .kind = ASK_COUNTS}};
    for (uint32_t i = 0; i < comparison->members_count; i++) {
        struct peer *peer = cluster_peer(cluster, comparison->members[i].link);
        if (peer) {
            peer_send(peer, &message);
        }
    }
}

void cluster_counts_read(struct cluster *cluster, struct read *read)
{
    assert(read->kind == READ_COUNTS);
    struct comparison *comparison = &cluster->comparison;
    if (read != &comparison->read) {
        peer_counts_read(container_of(read, struct peer, out.counts_read), read);
        return;
    }
    bool goes_on = read->result == 0 && !cluster->is_over &&
                   !instant_reached(comparison->until, cluster->service->now);
    if (goes_on && !read->done) {
        service_read(cluster->service, read, READ_OF_COUNTS);
        return;
    }
    comparison->phase = COMPARISON_ASKING;
    if (goes_on) {
        ask_members(cluster);
    }
    service_wake(cluster->service);
}

// A strand with a lost range has no count.
static void compare_counts(struct cluster *cluster, struct compared_member *member,
                           const struct version_vector *theirs)
{
    const struct version_vector *ours = &cluster->comparison.read.counts.events;
    cluster->comparison.compared_count++;
    for (uint32_t i = 0; i < ours->count; i++) {
        const struct version_entry *entry = &ours->entries[i];
        uint64_t count = version_vector_get(theirs, entry->actor);
        if (count != 0 && count != entry->counter) {
            member->differs_in = entry->actor;
            service_log(cluster->service, LOG_WARNING,
                        "this node has %llu events of actor %u, but member %u has %llu: one of "
                        "them has missed a removal. Run that weir rm again",
                        (unsigned long long)entry->counter - 1, entry->actor, member->actor,
                        (unsigned long long)count - 1);
            return;
        }
    }
}

void cluster_counts_answer(struct cluster *cluster, const struct peer *peer,
                           const struct peer_answer *answer)
{
    struct comparison *comparison = &cluster->comparison;
    struct compared_member *member = NULL;
    for (uint32_t i = 0; i < comparison->members_count; i++) {
        member = comparison->members[i].link == peer->id ? &comparison->members[i] : member;
    }
    if (!member || answer->token != comparison->token) {
        return;
    }
    struct version_vector heads = {0};
    struct version_vector counts = {0};
    struct bytes rest = answer->chunk;
    member->link = 0;
    if (answer->result == ANSWER_OK && version_vector_decode(&rest, &heads) == 0 &&
        version_vector_decode(&rest, &counts) == 0 &&
        version_vector_equal(&heads, &comparison->read.upper)) {
        compare_counts(cluster, member, &counts);
    }
    version_vector_deinit(&heads);
    version_vector_deinit(&counts);
    service_wake(cluster->service);
}

bool cluster_counts_are_ready(const struct cluster *cluster)
{
    const struct comparison *comparison = &cluster->comparison;
    if (comparison->phase != COMPARISON_ASKING) {
        return false;
    }
    for (uint32_t i = 0; i < comparison->members_count; i++) {
        const struct peer *peer = cluster_peer(cluster, comparison->members[i].link);
        if (peer && peer->state == PEER_LINKED) {
            return instant_reached(comparison->until, cluster->service->now);
        }
    }
    return true;
}

uint16_t cluster_counts_differ_in(const struct cluster *cluster, uint16_t member)
{
    const struct comparison *comparison = &cluster->comparison;
    for (uint32_t i = 0; i < comparison->members_count; i++) {
        if (comparison->members[i].actor == member) {
            return comparison->members[i].differs_in;
        }
    }
    return 0;
}

void cluster_counts_end(struct cluster *cluster)
{
    read_deinit(&cluster->comparison.read);
    cluster->comparison = (struct comparison){0};
}
