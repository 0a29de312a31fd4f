// A vector of causes is only an upper bound. It is made when its chunks are sent, and a relay, a
// restart or a lack of memory merges it with later ones. So one member can show a far event that
// another holds back for a part of a backlog, and the first member's own events then wait too.
//
// But the visible events of a member include their causes. So a node whose events wait asks the
// members what they show, and shows the same as soon as it has stored all of it. An answer is kept
// until then, because a newer one would always be further ahead.

#include "proto/base/code_probe.h"
#include "replication/fitness.h"
#include "server/cluster/cluster_state.h"

#include <stdlib.h>

struct showing {
    struct append append;
    struct cluster *cluster;
    struct version_vector shown;
    struct version_vector lacking;
    struct version_vector skipped; // by this node, before
};

// --- Telling -----------------------------------------------------------------------------------

// A backup or a branch may have events without their causes, or under the ids of other events.
static bool is_view_sound(const struct peer *peer, const struct version_vector *shown)
{
    const struct cluster *cluster = peer->cluster;
    const struct cluster_view *view = &cluster->node->view;
    if (!atomic_load(&view->may_produce) || atomic_load(&view->is_catching_up) ||
        !cluster->causes.knows_relayed || replica_own_branch(cluster->replica).actor != 0 ||
        (replica_note_flags(cluster->replica, peer->id) & NOTE_SPARES_EVENTS)) {
        return false;
    }
    for (uint32_t i = 0; i < shown->count; i++) {
        if (shown->entries[i].counter >
            replica_takes_up_to(cluster->replica, shown->entries[i].actor)) {
            return false;
        }
    }
    return true;
}

// The effects of a job that has overtaken its event lack that event's causes too, which are
// unknown.
static bool may_have_overtaken(struct cluster *cluster)
{
    __attribute__((cleanup(version_vector_deinit))) struct version_vector jobs = {0};
    store_port_cut_at_seals(cluster->service->port, &cluster->causes.relayed_earlier);
    version_vector_drop_covered(&cluster->causes.relayed_earlier,
                                store_port_shown(cluster->service->port));
    return cluster->causes.relayed_earlier.count > 0 ||
           missing_causes_add_overtaken(cluster->service, &jobs) != 0 || jobs.count > 0;
}

// A node that joins says hello without an actor.
static int find_forwarded(const struct peer *peer, struct version_vector *jobs)
{
    const struct cluster_causes *causes = &peer->cluster->causes;
    int err = version_vector_copy(
        jobs, strand_causes_of(&causes->forwarded, peer->hello->message.hello.actor));
    return err ? err : version_vector_merge(jobs, strand_causes_of(&causes->forwarded, 0));
}

void peer_tell_shown(struct peer *peer, bool asks)
{
    static const struct version_vector NONE;
    __attribute__((cleanup(version_vector_deinit))) struct version_vector forwarded = {0};
    __attribute__((cleanup(buffer_deinit))) struct buffer vectors = {0};
    struct cluster *cluster = peer->cluster;
    const struct version_vector *shown = store_port_served(cluster->service->port);
    if (!peer_has_causes_by_strand(peer)) {
        return;
    }
    const struct version_vector *skipped = &store_port_causal(cluster->service->port)->skipped;
    bool is_told =
        peer->shown.is_greeted && is_view_sound(peer, shown) && !may_have_overtaken(cluster);
    if (version_vector_encode(is_told ? shown : &NONE, &vectors) ||
        version_vector_encode(is_told ? skipped : &NONE, &vectors) ||
        (!peer->shown.is_greeted && find_forwarded(peer, &forwarded)) ||
        version_vector_encode(&forwarded, &vectors) ||
        version_vector_encode(peer->shown.is_greeted ? &NONE : &cluster->causes.earlier,
                              &vectors)) {
        peer_end(peer, 0, "out of memory");
        return;
    }
    peer->shown.is_greeted = true;
    peer->shown.is_asked |= asks;
    peer_send(peer, &(struct peer_message){
                        .kind = PEER_SHOWN,
                        .shown = {.asks = asks, .vectors = buffer_bytes(&vectors)},
                    });
}

void cluster_ask_what_is_shown(struct cluster *cluster)
{
    LIST_FOR_EACH(&cluster->peers, link)
    {
        struct peer *peer = container_of(link, struct peer, link);
        if (peer->state == PEER_LINKED && !peer->shown.is_asked && peer->shown.events.count == 0) {
            peer_tell_shown(peer, true);
        }
    }
}

// --- Hearing -----------------------------------------------------------------------------------

static void swap_vectors(struct version_vector *a, struct version_vector *b)
{
    const struct version_vector kept = *a;
    *a = *b;
    *b = kept;
}

int peer_take_shown(struct peer *peer, const struct peer_shown *message)
{
    __attribute__((cleanup(version_vector_deinit))) struct version_vector events = {0};
    __attribute__((cleanup(version_vector_deinit))) struct version_vector lacking = {0};
    __attribute__((cleanup(version_vector_deinit))) struct version_vector forwarded = {0};
    __attribute__((cleanup(version_vector_deinit))) struct version_vector earlier = {0};
    struct peer_shown_state *state = &peer->shown;
    struct bytes rest = message->vectors;
    int err = version_vector_decode(&rest, &events);
    err = err ? err : version_vector_decode(&rest, &lacking);
    err = err ? err : version_vector_decode(&rest, &forwarded);
    err = err ? err : version_vector_decode(&rest, &earlier);
    if (err == 0 && !state->has_greeted) {
        err = cluster_note_forwarded(peer->cluster, peer->hello->message.hello.actor, &forwarded,
                                     &earlier);
    }
    if (err) {
        return err;
    }
    state->has_greeted = true;
    if (message->asks) {
        peer_tell_shown(peer, false);
    } else {
        state->is_asked = false;
    }
    if (state->events.count == 0 && peer_is_member_link(peer)) {
        swap_vectors(&state->events, &events);
        swap_vectors(&state->lacking, &lacking);
    }
    return 0;
}

// --- Showing the same --------------------------------------------------------------------------

static void showing_free(struct showing *showing)
{
    version_vector_deinit(&showing->shown);
    version_vector_deinit(&showing->lacking);
    version_vector_deinit(&showing->skipped);
    free(showing);
}

// Without memory, the next answer tries again.
static void begin_showing(struct peer *peer)
{
    struct cluster *cluster = peer->cluster;
    struct showing *showing = calloc(1, sizeof *showing);
    if (!showing) {
        return;
    }
    if (version_vector_copy(&showing->skipped,
                            &store_port_causal(cluster->service->port)->skipped)) {
        showing_free(showing);
        return;
    }
    CODE_PROBE(true, "a node shows what another member shows");
    showing->cluster = cluster;
    swap_vectors(&showing->shown, &peer->shown.events);
    swap_vectors(&showing->lacking, &peer->shown.lacking);
    showing->append = (struct append){
        .kind = APPEND_SHOW,
        .shown = &showing->shown,
        .causes = &showing->lacking,
    };
    cluster->causes.is_showing = true;
    service_append(cluster->service, &showing->append, APPEND_OF_SHOWING);
}

void cluster_showing_appended(struct append *append)
{
    struct showing *showing = container_of(append, struct showing, append);
    showing->cluster->causes.is_showing = false;
    for (uint32_t i = 0; append->result == 0 && i < showing->lacking.count; i++) {
        const struct version_entry cause = showing->lacking.entries[i];
        if (version_vector_get(&showing->skipped, cause.actor) == 0) {
            cause_watch_report(&showing->cluster->cause_watch,
                               (struct event_id){cause.counter, cause.actor});
        }
    }
    showing_free(showing);
}

// A member that has given a cause up would otherwise be held back here until a whole backlog has
// arrived. So this node does the same, if its own wait is over and that member's events need it.
static bool may_follow(const struct peer *peer)
{
    const struct cluster *cluster = peer->cluster;
    const struct peer_shown_state *state = &peer->shown;
    if (store_refusal(cluster->node->store, NULL) == ERR_FULL) {
        return false;
    }
    for (uint32_t i = 0; i < state->lacking.count; i++) {
        if (!cause_watch_is_overdue(&cluster->cause_watch, state->lacking.entries[i].actor)) {
            return false;
        }
    }
    for (uint32_t i = 0; i < state->events.count; i++) {
        const struct version_entry entry = state->events.entries[i];
        if ((entry.actor == peer->hello->message.hello.actor || entry.actor >= SERIES_ACTOR_MIN) &&
            entry.counter >
                version_vector_get(store_port_shown(cluster->service->port), entry.actor)) {
            return true;
        }
    }
    return false;
}

void peer_show_same(struct peer *peer)
{
    struct peer_shown_state *state = &peer->shown;
    const struct cluster *cluster = peer->cluster;
    struct store_port *port = cluster->service->port;
    if (state->events.count == 0 || cluster->causes.is_showing) {
        return;
    }
    store_port_cut_at_seals(port, &state->events);
    if (!version_vector_includes(store_port_vector(port), &state->events)) {
        return;
    }
    store_port_cut_at_seals(port, &state->lacking);
    version_vector_drop_covered(&state->lacking, store_port_shown(port));
    if (!version_vector_includes(store_port_shown(port), &state->events) &&
        replica_own_branch(cluster->replica).actor == 0 &&
        (state->lacking.count == 0 || may_follow(peer))) {
        begin_showing(peer);
    }
    version_vector_clear(&state->events);
}

void peer_shown_deinit(struct peer *peer)
{
    version_vector_deinit(&peer->shown.events);
    version_vector_deinit(&peer->shown.lacking);
}
