// Chunks from a peer on their way to the log: checked, copied once, appended frame by frame. The
// credit for them goes back when they are durable here, or are not wanted any more, together with
// the counter that is durable; once per turn.

#include <stdlib.h>

#include "proto/base/planted.h"
#include "proto/model/events/chunk.h"
#include "server/cluster/cluster_state.h"
#include "server/cluster/peer_state.h"

// One frame in the store.
struct arrived_frame {
    struct append append;
    struct peer *peer;
    uint16_t actor;
    uint64_t first;
    uint64_t last;
    uint32_t events;
    struct version_vector removals;
    struct version_vector causes;
    uint8_t chunks[];
};

static void give_back(struct peer *peer, size_t bytes)
{
    peer->in.credit_due += IS_PLANTED(PLANTED_CREDIT_TWICE) ? 2 * bytes : bytes;
}

static void note_durable(struct peer *peer, uint16_t actor, uint64_t counter)
{
    struct peer_in *in = &peer->in;
    for (uint32_t i = 0; i < in->durable_count; i++) {
        if (in->durable[i].actor == actor) {
            in->durable[i].counter = counter;
            return;
        }
    }
    if (in->durable_count == PEER_DURABLE_MAX) {
        peer_return_credit(peer);
    }
    in->durable[in->durable_count++] = (struct peer_durable){.actor = actor, .counter = counter};
}

void peer_return_credit(struct peer *peer)
{
    struct peer_in *in = &peer->in;
    if (peer->state != PEER_LINKED || (in->credit_due == 0 && in->durable_count == 0)) {
        return;
    }
    struct peer_message message = {.kind = PEER_CREDIT, .credit = {.bytes = in->credit_due}};
    uint32_t count = in->durable_count;
    in->allowance += (int64_t)in->credit_due;
    in->credit_due = 0;
    in->durable_count = 0;
    for (uint32_t i = 0; i < count || i == 0; i++) {
        if (i < count) {
            message.credit.actor = in->durable[i].actor;
            message.credit.counter = in->durable[i].counter;
        }
        peer_send(peer, &message);
        message.credit.bytes = 0;
    }
}

static enum applied_outcome outcome_of(int result)
{
    switch (result) {
    case 0:
        return APPLIED;
    case STORE_DUPLICATE:
        return APPLIED_DUPLICATE;
    case STORE_GAP:
        return APPLIED_GAP;
    case STORE_FORK:
        return APPLIED_FORK;
    case ERR_INVALID:
    case ERR_CORRUPT:
        return APPLIED_INVALID;
    default:
        return APPLIED_FAILED;
    }
}

static void tell_applied(struct peer *peer, const struct replica_applied *applied)
{
    struct replica_event event = {.kind = REPLICA_APPLIED, .applied = *applied};
    if (cluster_tell(peer->cluster, &event)) {
        peer_end(peer, 0, "out of memory");
    }
}

void peer_chunks_appended(struct append *append)
{
    struct arrived_frame *arrival = container_of(append, struct arrived_frame, append);
    struct peer *peer = arrival->peer;
    const struct replica_applied applied = {
        .link = peer->id,
        .actor = arrival->actor,
        .first = arrival->first,
        .last = arrival->last,
        .outcome = outcome_of(append->result),
        .bytes = (uint32_t)append->bytes.length,
        .events = arrival->events,
    };
    if (!IS_PLANTED(PLANTED_CREDIT_BEFORE_DURABLE)) {
        give_back(peer, applied.bytes);
        if (applied.outcome == APPLIED || applied.outcome == APPLIED_DUPLICATE) {
            note_durable(peer, applied.actor, applied.last);
        }
    }
    if (applied.outcome == APPLIED) {
        struct loop_metrics *metrics = &peer->cluster->service->counters->metrics;
        counter_add(&metrics->traffic[PROTOCOL_PEER].events_received, applied.events);
        backlog_watch_note_chunks(&peer->cluster->backlog_watch,
                                  (struct event_id){applied.last, applied.actor}, applied.first - 1,
                                  applied.bytes);
    }
    version_vector_deinit(&arrival->removals);
    version_vector_deinit(&arrival->causes);
    free(arrival);
    if (!peer->is_closed && peer->state == PEER_LINKED) {
        tell_applied(peer, &applied);
    }
    peer_landed(peer);
}

static int append_chunks(struct peer *peer, const struct peer_chunks *chunks,
                         const struct replica_applied *applied, struct chunks_traits traits)
{
    struct version_vector removals = {0};
    struct version_vector causes = {0};
    struct store_port *port = peer->cluster->service->port;
    const struct version_vector *named =
        strand_causes_of(&peer->cluster->causes.by_strand, applied->actor);
    struct arrived_frame *arrival = malloc(sizeof *arrival + chunks->chunks.length);
    if (!arrival || version_vector_copy(&causes, named) ||
        (traits.has_holes && version_vector_copy(&removals, &peer->in.removals))) {
        version_vector_deinit(&causes);
        free(arrival);
        peer_end(peer, 0, "out of memory");
        return ERR_MEMORY;
    }
    store_port_cut_at_seals(port, &causes); // events after a seal never arrive
    *arrival = (struct arrived_frame){
        .peer = peer,
        .actor = applied->actor,
        .first = applied->first,
        .last = applied->last,
        .events = applied->events,
        .removals = removals,
        .causes = causes,
    };
    memcpy(arrival->chunks, chunks->chunks.data, chunks->chunks.length);
    arrival->append = (struct append){
        .kind = APPEND_CHUNKS,
        .bytes = bytes_of(arrival->chunks, chunks->chunks.length),
        .events = applied->events,
        .removals = &arrival->removals,
        .causes = &arrival->causes,
        .has_ttl = traits.has_ttl,
    };
    struct chunk_header header;
    chunk_header_load(arrival->chunks, &header);
    cluster_fill_hollow(peer->cluster, &header);
    if (IS_PLANTED(PLANTED_CREDIT_BEFORE_DURABLE)) {
        give_back(peer, chunks->chunks.length);
        note_durable(peer, applied->actor, applied->last);
    }
    peer->in_flight++;
    service_append(peer->cluster->service, &arrival->append, APPEND_OF_PEER);
    return 0;
}

static int refuse(struct peer *peer, enum peer_refusal refusal, const char *text)
{
    cluster_complain(peer->cluster, peer->name, text);
    peer_end(peer, refusal, text);
    return ERR_INVALID;
}

int peer_check_slot(struct peer *peer, const struct peer_voting *voting)
{
    const struct peer_chunks chunks = {.actor = voting->series, .chunks = voting->slot};
    struct replica_applied ignored = {0};
    struct reason reason = {0};
    struct chunks_traits traits = {0};
    if (voting->slot.length > 0 &&
        peer_validate_chunks(peer, &chunks, &ignored, &traits, &reason)) {
        return refuse(peer, REFUSAL_MALFORMED, reason.text);
    }
    return traits.has_holes ? refuse(peer, REFUSAL_MALFORMED, "a slot contains a thin chunk") : 0;
}

int peer_take_vector(struct peer *peer, struct bytes encoded, struct version_vector *to)
{
    struct version_vector vector = {0};
    int err = version_vector_decode(&encoded, &vector);
    if (err == 0) {
        err = version_vector_merge(to, &vector);
    }
    version_vector_deinit(&vector);
    if (err == ERR_MEMORY) {
        peer_end(peer, 0, "out of memory");
        return err;
    }
    return err ? refuse(peer, REFUSAL_MALFORMED, "a vector of removals or causes is malformed") : 0;
}

// Whether the chunks begin a series whose predecessor is not complete here.
static bool is_series_early(struct peer *peer, const struct peer_chunks *chunks)
{
    struct chunk_header header;
    struct bytes body;
    struct event event;
    struct term_event term;
    chunk_header_load(chunks->chunks.data, &header);
    if (header.prev != 0 || !(header.flags & CHUNK_HAS_SYSTEM)) {
        return false;
    }
    struct bytes chunk =
        bytes_of(chunks->chunks.data, CHUNK_HEADER_LENGTH + (size_t)header.encoded_length);
    if (chunk_body(&header, chunk, &peer->in.scratch, &body)) {
        return true; // out of memory: it is pulled again
    }
    event_next_trusted(&body, &event);
    return bytes_equal(event.name, bytes_of_text(TERMS_NAMESPACE)) &&
           term_event_decode(event.data, &term) == 0 &&
           !replica_may_begin_series(peer->cluster->replica, &term);
}

int peer_take_chunks(struct peer *peer, const struct peer_chunks *chunks)
{
    struct peer_in *in = &peer->in;
    struct replica_applied applied = {.link = peer->id, .actor = chunks->actor};
    struct reason reason = {0};
    struct chunks_traits traits = {0};
    if (in->allowance <= 0 && !IS_PLANTED(PLANTED_CREDIT_IGNORED)) {
        return refuse(peer, REFUSAL_PROTOCOL, "chunks were sent without credit");
    }
    in->allowance -= (int64_t)chunks->chunks.length;
    applied.bytes = (uint32_t)chunks->chunks.length;
    if (peer_validate_chunks(peer, chunks, &applied, &traits, &reason)) {
        applied.outcome = APPLIED_INVALID;
        tell_applied(peer, &applied);
        return refuse(peer, REFUSAL_MALFORMED, reason.text);
    }
    enum peer_refusal refusal = REFUSAL_PROTOCOL;
    switch (replica_may_apply(peer->cluster->replica, peer->id, applied.actor, applied.first,
                              applied.last, &refusal, &reason)) {
    case VERDICT_APPLY:
        if (!is_series_early(peer, chunks)) {
            return append_chunks(peer, chunks, &applied, traits);
        }
        give_back(peer, applied.bytes);
        applied.outcome = APPLIED_GAP;
        tell_applied(peer, &applied);
        return 0;
    case VERDICT_DROP:
        give_back(peer, applied.bytes);
        service_wake(peer->cluster->service); // for the turn that returns it
        return 0;
    case VERDICT_REFUSE:
        break;
    }
    return refuse(peer, refusal, reason.text);
}
