// Damage that reads and the scrub have found is repaired one chunk at a time: the members that
// there are links to are asked for a copy in turn; what comes is checked as any chunk of a peer is,
// and the store puts it in place only where the chain of the strand says that it belongs. A damaged
// empty range needs no copy, so in a log with removals the store first tries without one.

#include "proto/base/planted.h"
#include "proto/model/events/chunk.h"
#include "server/cluster/cluster_state.h"

static void look_again(struct cluster *cluster, int64_t after_ms)
{
    cluster->repair.next_at = instant_add(cluster->service->now, duration_ms(after_ms));
}

// The last damage of the strand before the chunk that was just repaired: that had to wait for it,
// because a chunk is vouched for by the one behind it. Of many in a row the last is where to begin.
static bool find_before(const struct cluster *cluster, struct damaged_chunk *found_out)
{
    const struct damaged_chunk mended = cluster->repair.mended;
    struct damaged_chunk at = {.actor = mended.actor};
    bool is_found = false;
    while (mended.actor != 0 && store_next_damage(cluster->node->store, at, &at) &&
           at.actor == mended.actor && at.first < mended.first) {
        *found_out = at;
        is_found = true;
    }
    return is_found;
}

static bool find_damage(struct cluster *cluster)
{
    struct repair *repair = &cluster->repair;
    struct store *store = cluster->node->store;
    const struct damaged_chunk none = {0};
    struct damaged_chunk found;
    if (IS_PLANTED(PLANTED_DAMAGE_STAYS)) {
        return false;
    }
    bool is_before = find_before(cluster, &found);
    repair->mended = none;
    if (!is_before && !store_next_damage(store, repair->damage, &found) &&
        !store_next_damage(store, none, &found)) {
        repair->damage = none;
        return false;
    }
    repair->damage = found;
    repair->asked = 0;
    repair->is_open = true;
    return true;
}

// The linked peer with the lowest number above that of the last one; NULL: all were asked.
static struct peer *next_peer(struct cluster *cluster)
{
    struct peer *next = NULL;
    LIST_FOR_EACH(&cluster->peers, link)
    {
        struct peer *peer = container_of(link, struct peer, link);
        if (peer->state == PEER_LINKED && peer->id > cluster->repair.asked &&
            (!next || peer->id < next->id)) {
            next = peer;
        }
    }
    return next;
}

static void ask_next(struct cluster *cluster)
{
    struct repair *repair = &cluster->repair;
    struct peer *peer = next_peer(cluster);
    if (!peer) {
        repair->is_open = false; // nobody (more): the next damage, after a pause
        look_again(cluster, REPAIR_PAUSE_MS);
        return;
    }
    repair->asked = peer->id;
    repair->token = ++cluster->token_next | TOKEN_OF_DRIVER;
    const struct peer_message message = {
        .kind = PEER_ASK,
        .ask =
            {
                .token = repair->token,
                .kind = ASK_CHUNK,
                .actor = repair->damage.actor,
                .counter = repair->damage.first,
            },
    };
    look_again(cluster, node_timeout_ms(cluster->node, REPAIR_ANSWER_MS));
    peer_send(peer, &message);
}

// Hands the copy in repair->chunk to the store; it may be empty.
static void submit_repair(struct cluster *cluster)
{
    struct repair *repair = &cluster->repair;
    repair->is_appending = true;
    repair->append = (struct append){
        .kind = APPEND_REPAIR,
        .bytes = buffer_bytes(&repair->chunk),
        .actor = repair->damage.actor,
        .first = repair->damage.first,
        .removals = &repair->removals,
    };
    service_append(cluster->service, &repair->append, APPEND_OF_REPAIR);
}

void cluster_repair(struct cluster *cluster)
{
    struct repair *repair = &cluster->repair;
    const struct peer *asked = repair->is_open ? cluster_peer(cluster, repair->asked) : NULL;
    bool has_lost_link = repair->is_open && (!asked || asked->state != PEER_LINKED);
    if (cluster->is_over || repair->is_appending ||
        (!has_lost_link && !instant_reached(repair->next_at, cluster->service->now))) {
        return;
    }
    bool is_new = !repair->is_open;
    if (is_new && !find_damage(cluster)) {
        look_again(cluster, REPAIR_PAUSE_MS);
        return;
    }
    if (is_new && store_port_gone_serial(cluster->service->port) > 0) {
        buffer_clear(&repair->chunk);
        submit_repair(cluster);
        return;
    }
    ask_next(cluster);
}

struct instant cluster_repair_deadline(const struct cluster *cluster)
{
    return cluster->repair.is_appending ? INSTANT_NEVER : cluster->repair.next_at;
}

void cluster_repair_appended(struct cluster *cluster, const struct append *append)
{
    struct repair *repair = &cluster->repair;
    char id[EVENT_ID_SHORT_LENGTH_MAX + 1];
    event_id_format_short(
        (struct event_id){.counter = repair->damage.first, .actor = repair->damage.actor}, id);
    repair->is_appending = false;
    look_again(cluster, 0);
    service_wake(cluster->service);
    if (append->result == STORE_DUPLICATE) {
        repair->is_open = false; // it was whole after all
        return;
    }
    bool has_copy = repair->chunk.length > 0;
    bool is_blocked = append->result == STORE_GAP && append->first != 0;
    if (!has_copy && append->result != 0 && !is_blocked) {
        return; // the members are asked
    }
    if (append->result == STORE_GAP) {
        repair->is_open = false; // what vouches for it is damaged too, and is listed now
        repair->mended =
            (struct damaged_chunk){.actor = repair->damage.actor, .first = append->first + 1};
        look_again(cluster, REPAIR_BEHIND_MS);
        return;
    }
    if (append->result != 0) {
        struct reason text;
        reason_set(&text, 0, "cannot replace the damaged chunk with another member's copy (%s)",
                   append->result < 0 ? err_text(append->result) : "the copy is of another chunk");
        cluster_complain(cluster, id, text.text);
        return;
    }
    service_log(cluster->service, LOG_INFO, "repaired the damaged chunk %s %s", id,
                has_copy ? "with another member's copy"
                         : "without a copy: its events were removed");
    repair->is_open = false;
    repair->mended = repair->damage;
    if (has_copy && cluster_tell_chunk(cluster, buffer_bytes(&repair->chunk))) {
        service_log(
            cluster->service, LOG_WARNING,
            "out of memory: what chunk %s says about members takes effect when this node restarts",
            id);
    }
    LIST_FOR_EACH(&cluster->peers, link)
    {
        peer_has_news(container_of(link, struct peer, link)); // it can be sent again
    }
}

static bool has_place_of(const struct chunk_header *header, const struct damaged_chunk *damage)
{
    if (header->actor != damage->actor) {
        return false;
    }
    if (chunk_is_empty(header)) {
        return header->first <= damage->first && damage->first <= chunk_last(header);
    }
    return header->first == damage->first &&
           (damage->last == 0 || chunk_last(header) == damage->last);
}

// Whether these bytes are the chunk that was asked for, as far as they can tell themselves.
static bool is_the_chunk(const struct repair *repair, struct bytes bytes)
{
    struct bytes rest = bytes;
    struct bytes chunk;
    struct chunk_header header;
    struct buffer scratch = {0};
    struct reason reason;
    bool is_it = chunk_next(&rest, &header, &chunk) == 0 && rest.length == 0 &&
                 has_place_of(&header, &repair->damage) &&
                 chunk_validate(chunk, EVENT_DATA_BYTES_CEILING, &scratch, &reason) == 0;
    buffer_deinit(&scratch);
    return is_it;
}

void cluster_repair_answer(struct cluster *cluster, struct peer *peer,
                           const struct peer_answer *answer)
{
    struct repair *repair = &cluster->repair;
    if (!repair->is_open || repair->is_appending || answer->token != repair->token ||
        peer->id != repair->asked) {
        return; // too late
    }
    look_again(cluster, 0);
    buffer_clear(&repair->chunk);
    if (answer->result != ANSWER_OK || !is_the_chunk(repair, answer->chunk) ||
        buffer_append(&repair->chunk, answer->chunk) ||
        version_vector_copy(&repair->removals, &peer->in.removals)) {
        return; // the next one is asked in the turn that follows
    }
    submit_repair(cluster);
}
