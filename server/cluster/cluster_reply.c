// Answers to requests about the cluster.

#include <stdio.h>
#include <stdlib.h>

#include "proto/model/cluster/cluster_row.h"
#include "server/cluster/cluster_series.h"
#include "server/cluster/cluster_state.h"
#include "server/session/alarms.h"

// --- The state as an answer --------------------------------------------------------------------

static uint8_t row_verdict(const struct replica_member *member)
{
    switch (member->verified) {
    case VERIFIED_UNKNOWN:
        return CLUSTER_UNKNOWN;
    case VERIFIED_EQUAL:
        return CLUSTER_EQUAL;
    case VERIFIED_BEHIND:
        return CLUSTER_BEHIND;
    case VERIFIED_AHEAD:
        return CLUSTER_AHEAD;
    case VERIFIED_DIVERGED:
        return CLUSTER_DIVERGED;
    }
    return CLUSTER_UNKNOWN;
}

static uint16_t source_actor(struct cluster *cluster, link_id source)
{
    const struct peer *peer = source ? cluster_peer(cluster, source) : NULL;
    return peer && peer->hello ? peer->hello->message.hello.actor : 0;
}

static bool is_encrypted(const struct cluster *cluster, const struct uuid *node)
{
    LIST_FOR_EACH(&cluster->peers, link)
    {
        const struct peer *peer = container_of(link, struct peer, link);
        if (peer->state == PEER_LINKED && uuid_equal(&peer->hello->message.hello.node, node)) {
            return peer->binding_length > 0;
        }
    }
    return false;
}

static bool is_copy(const struct cluster *cluster, const struct replica_member *member)
{
    const struct peer *peer = member->is_connected ? cluster_peer(cluster, member->link) : NULL;
    return peer && cluster_has_alarm(cluster, ALARM_COPY, member->actor) &&
           !peer_is_member_link(peer);
}

// The history of a retired member that is gone no longer matters once the fork is resolved.
static bool is_divergence_over(const struct cluster *cluster, const struct replica_member *member)
{
    return member->verified == VERIFIED_DIVERGED && member->state == MEMBER_GONE &&
           !member->is_connected &&
           !cluster_has_alarm(cluster, ALARM_FORKED_STRAND, member->diverged_actor);
}

static int row_append(struct cluster *cluster, uint32_t index, struct buffer *out)
{
    struct replica_member member;
    replica_member_at(cluster->replica, index, &member);
    if (member.is_series) {
        return 0; // clients take every row for a node
    }
    uint16_t differs_in = cluster_counts_differ_in(cluster, member.actor);
    if (differs_in != 0) {
        member.verified = VERIFIED_DIVERGED;
        member.diverged_actor = differs_in;
        member.diverged_since = 0; // the counts do not say where
    }
    if (is_divergence_over(cluster, &member)) {
        member.verified = VERIFIED_UNKNOWN;
        member.diverged_actor = 0;
        member.diverged_since = 0;
    }
    uint16_t source = source_actor(cluster, member.source);
    int64_t behind_ns = member.behind_since.ns == INSTANT_NEVER.ns
                            ? 0
                            : cluster->service->now.ns - member.behind_since.ns;
    const struct cluster_row row = {
        .node = member.node,
        .actor = member.actor,
        .state = cluster_row_state(member.state),
        .verdict = row_verdict(&member),
        .flags = (member.is_self ? (uint32_t)CLUSTER_ROW_SELF : 0) |
                 (member.is_connected ? (uint32_t)CLUSTER_ROW_CONNECTED : 0) |
                 (source == member.actor ? (uint32_t)CLUSTER_ROW_SOURCE_DIRECT : 0) |
                 (is_encrypted(cluster, &member.node) ? (uint32_t)CLUSTER_ROW_ENCRYPTED : 0) |
                 (is_copy(cluster, &member) ? (uint32_t)CLUSTER_ROW_COPY : 0) |
                 (cluster_is_lag_unknown(cluster, &member) ? (uint32_t)CLUSTER_ROW_LAG_UNKNOWN : 0),
        .source = source,
        .run = member.run,
        .held = member.held,
        .claimed = member.claimed,
        .lag_ms = behind_ns > 0 ? (uint64_t)behind_ns / 1000000 : 0,
        .promised = member.promised,
        .seal = member.seal,
        .diverged_actor = member.diverged_actor,
        .diverged_since = member.diverged_since,
        .address = bytes_of_text(member.address ? member.address : ""),
        .version = bytes_of_text(member.server_version ? member.server_version : ""),
    };
    return cluster_row_append(out, &row);
}

static void fill_numbers(const struct cluster *cluster, struct reply_cluster *status)
{
    const struct replica_counts counts = replica_counts(cluster->replica);
    struct store_status store;
    store_status(cluster->node->store, &store);
    status->frontier = replica_frontier(cluster->replica);
    status->waits_for = replica_frontier_waits_for(cluster->replica);
    status->events_applied = counts.events_applied;
    status->events_duplicate = counts.events_duplicate;
    status->damaged_chunks = store.damaged_chunks;
    status->repaired_chunks = store.repaired_chunks;
    status->scrub_checked = store.scrub_checked;
    status->scrub_total = store.scrub_total;
}

static void fill_voters(const struct cluster *cluster, struct reply_cluster *status)
{
    struct series_status series;
    cluster_series(cluster, &series);
    bool has_leader = series.phase != SERIES_ABSENT && series.phase != SERIES_LEADERLESS;
    status->leader = has_leader ? series.leader : 0;
    status->voters_count = series.phase != SERIES_ABSENT ? series.voters.count : 0;
    for (uint32_t i = 0; i < status->voters_count; i++) {
        status->voters[i] = series.voters.items[i].actor;
    }
}

// Everything behind the other in one buffer; views are cut when it grows no more.
static int fill_texts(struct cluster *cluster, struct reply_cluster *status, struct buffer *bytes)
{
    struct reason why = {0};
    struct buffer alarms = {0};
    const char *phase = replica_phase(cluster->replica);
    status->may_produce = replica_may_produce(cluster->replica, &why) &&
                          store_refusal(cluster->node->store, &why) == 0;
    int err = 0;
    for (uint32_t i = 0; i < replica_members_count(cluster->replica) && err == 0; i++) {
        err = row_append(cluster, i, bytes);
    }
    size_t rows_length = bytes->length;
    cluster_publish_alarms(cluster);
    err = err ? err : alarms_list(cluster->service, &alarms);
    err = err ? err : buffer_append(bytes, buffer_bytes(&alarms));
    size_t phase_at = bytes->length;
    err = err ? err : buffer_append(bytes, bytes_of_text(phase));
    size_t why_at = bytes->length;
    if (!status->may_produce) {
        err = err ? err : buffer_append(bytes, bytes_of_text(why.text));
    }
    size_t member_alarms_at = bytes->length;
    if (err == 0) {
        err = cluster_list_member_alarms(cluster, buffer_bytes(&alarms), bytes);
    }
    buffer_deinit(&alarms);
    size_t no_leader_at = bytes->length;
    struct reason no_leader = {0};
    cluster_find_why_no_leader(cluster, &no_leader);
    if (err || buffer_append(bytes, bytes_of_text(no_leader.text))) {
        return ERR_MEMORY;
    }
    status->members = bytes_of(bytes->data, rows_length);
    status->alarms = bytes_of(bytes->data + rows_length, phase_at - rows_length);
    status->phase = bytes_of(bytes->data + phase_at, why_at - phase_at);
    status->why_not = bytes_of(bytes->data + why_at, member_alarms_at - why_at);
    status->member_alarms =
        bytes_of(bytes->data + member_alarms_at, no_leader_at - member_alarms_at);
    status->why_no_leader = bytes_of(bytes->data + no_leader_at, bytes->length - no_leader_at);
    return 0;
}

static int fill_whole(struct cluster *cluster, struct reply_cluster *status, struct buffer *rows)
{
    fill_numbers(cluster, status);
    fill_voters(cluster, status);
    return fill_texts(cluster, status, rows);
}

// ERR_MEMORY.
static int fill_answer(struct cluster *cluster, struct call *call)
{
    const struct identity *identity = node_identity(cluster->node);
    const struct request_cluster *request = &call->request.cluster;
    struct reply_cluster *status = &call->reply.cluster_status;
    bool is_brief = request->which == CLUSTER_STATUS && request->is_forced;
    if ((is_brief ? cluster_fill_counters : fill_whole)(cluster, status, &call->rows)) {
        return ERR_MEMORY;
    }
    if (request->which == CLUSTER_VERIFY) {
        status->checksum = replica_checksum(cluster->replica);
    }
    status->cluster_name = bytes_of_text(identity->cluster_name);
    status->cluster = bytes_of(identity->cluster.bytes, sizeof identity->cluster.bytes);
    status->node = bytes_of(identity->node.bytes, sizeof identity->node.bytes);
    status->actor = identity->actor;
    status->format = identity_format(identity);
    return 0;
}

// --- Requests ----------------------------------------------------------------------------------

static enum cluster_command_kind command_of(enum cluster_request_kind which)
{
    switch (which) {
    case CLUSTER_VERIFY:
        return COMMAND_VERIFY;
    case CLUSTER_RETIRE:
        return COMMAND_RETIRE;
    case CLUSTER_LEAVE:
        return COMMAND_LEAVE;
    case CLUSTER_RESCUE:
        return COMMAND_RESCUE;
    case CLUSTER_LOST:
        return COMMAND_LOST;
    case CLUSTER_FORGIVE:
        return COMMAND_FORGIVE;
    case CLUSTER_STATUS:
    case CLUSTER_UPGRADE:
        break;
    }
    return COMMAND_VERIFY;
}

static void answer_call(struct cluster *cluster, struct call *call, enum wire_error error,
                        const char *text)
{
    list_remove(&call->letter.link);
    if (error) {
        call_refuse(cluster->node, call, error, text);
    } else if (fill_answer(cluster, call)) {
        call_refuse(cluster->node, call, WIRE_BUSY, TEXT_NO_MEMORY);
    } else {
        call->reply.cluster_status.text = call_keep_text(call, text);
        call_answer(cluster->node, call);
    }
}

// Whether a range that is to be given up is held here, and nothing of it is known to be damaged.
static bool is_whole_here(struct cluster *cluster, const struct request_cluster *request)
{
    const struct strand_end *end = cluster_end(cluster, request->actor);
    struct damaged_chunk next = {0};
    bool is_whole = end && end->last >= request->last;
    while (is_whole && store_next_damage(cluster->node->store, next, &next)) {
        is_whole = next.actor != request->actor || next.before >= request->last ||
                   (next.last != 0 && next.last < request->first);
    }
    return is_whole;
}

static void take_upgrade(struct cluster *cluster, struct call *call)
{
    struct reason why_not = {0};
    bool has_risen;
    enum wire_error error = cluster_upgrade_begin(cluster, &has_risen, &why_not);
    if (error) {
        answer_call(cluster, call, error, why_not.text);
        return;
    }
    if (has_risen) {
        peers_end(cluster, "the format of the cluster has changed");
    }
    list_append(&cluster->commands, &call->letter.link);
}

void cluster_answer_upgrades(struct cluster *cluster)
{
    if (cluster_upgrade_waits(cluster)) {
        return;
    }
    LIST_FOR_EACH(&cluster->commands, link)
    {
        struct call *call = call_of_link(link);
        if (call->request.cluster.which == CLUSTER_UPGRADE) {
            struct reason text;
            cluster_upgrade_describe(cluster, &text);
            answer_call(cluster, call, 0, text.text);
        }
    }
    cluster->upgrade_until = INSTANT_NEVER;
}

static void tell_command(struct cluster *cluster, struct call *call)
{
    const struct request_cluster *request = &call->request.cluster;
    call->token = ++cluster->token_next;
    struct replica_event event = {
        .kind = REPLICA_COMMAND,
        .command =
            {
                .token = call->token,
                .kind = command_of(request->which),
                .actor = request->actor,
                .first = request->first,
                .last = request->last,
                .is_forced = request->is_forced,
            },
    };
    if (cluster_tell(cluster, &event)) {
        answer_call(cluster, call, WIRE_BUSY, TEXT_NO_MEMORY);
    }
}

void cluster_take_request(struct cluster *cluster, struct call *call)
{
    const struct request_cluster *request = &call->request.cluster;
    if (request->which == CLUSTER_STATUS) {
        answer_call(cluster, call, 0, "");
        return;
    }
    if (request->which == CLUSTER_UPGRADE) {
        take_upgrade(cluster, call);
        return;
    }
    if (request->which == CLUSTER_LOST && is_whole_here(cluster, request)) {
        answer_call(cluster, call, WIRE_REFUSED,
                    "nothing was given up: no event in that range is missing or damaged on this "
                    "node, and the other members fetch the events from here");
        return;
    }
    list_append(&cluster->commands, &call->letter.link);
    tell_command(cluster, call);
}

void cluster_answer(struct cluster *cluster, uint64_t token, int result, const char *text)
{
    LIST_FOR_EACH(&cluster->commands, link)
    {
        struct call *call = call_of_link(link);
        if (call->token != token) {
            continue;
        }
        if (result == 0 && call->request.cluster.which == CLUSTER_VERIFY &&
            cluster_counts_begin(cluster)) {
            call->token = 0; // it waits for cluster_answer_verifies
            call->reply.cluster_status.text = call_keep_text(call, text);
        } else {
            answer_call(cluster, call, result ? WIRE_REFUSED : 0, text);
        }
        return;
    }
}

void cluster_answer_verifies(struct cluster *cluster)
{
    if (!cluster_counts_are_ready(cluster)) {
        return;
    }
    LIST_FOR_EACH(&cluster->commands, link)
    {
        struct call *call = call_of_link(link);
        if (call->request.cluster.which == CLUSTER_VERIFY && call->token == 0) {
            struct reason text;
            reason_set(&text, 0, "%s; the counts of events were compared with %u of them",
                       call->letter.reason.text, cluster->comparison.compared_count);
            answer_call(cluster, call, 0, text.text);
        }
    }
    cluster_counts_end(cluster);
}

void cluster_refuse_commands(struct cluster *cluster)
{
    struct list_node *link;
    while ((link = list_first(&cluster->commands)) != NULL) {
        answer_call(cluster, call_of_link(link), WIRE_SHUTTING_DOWN,
                    "this node is stopping: the other members may still complete the request");
    }
}
