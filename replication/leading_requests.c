// Gets the request of the open round to the other voters, so that a slot crosses a link only once.
//
// A link keeps its order and loses nothing, but a voter can ignore a request, and the driver drops
// slots that would queue up. A timer cannot tell such a loss from a slow line. So the timer sends a
// probe: the request with a serial of its own, changed so that neither the probe nor its answer
// carries a slot. A voter answers in order, and a new request replaces a waiting one. If it grants
// the probe without having granted the round, it no longer has the request, and gets it again.
//
// To a voter of any version, a probe is an ordinary request. Its vote never counts for a round.

#include "replication/replica_state.h"

enum { RESEND_MS = 250 };

struct peer_voting leading_request(const struct leading_state *state)
{
    return (struct peer_voting){
        .step = state->phase == LEADING_PREPARING ? VOTING_PREPARE : VOTING_ACCEPT,
        .series = state->series,
        .ballot = state->ballot,
        .serial = state->serial,
        .head = state->head,
        .hash = state->hash,
    };
}

static bool is_proposing(const struct leading_state *state)
{
    return state->phase != LEADING_PREPARING && state->slot.block;
}

// Returns the link to the voter with this index, or NULL if the voter is not to be asked now.
static struct link *link_to_ask(const struct replica *replica, uint32_t index)
{
    const struct leading_state *state = &replica->series.leading;
    struct link *link = series_link(replica, state->voters.items[index].actor);
    bool would_waste_slot = is_proposing(state) && !series_link_is_able(replica, link);
    return (state->granted & 1U << index) || would_waste_slot ? NULL : link;
}

// The message points into the slot. A step that ends the term before the driver has sent it must
// not free that, so the step holds a reference.
static void send_request(struct replica *replica, struct link *link,
                         struct request_delivery *delivery)
{
    struct leading_state *state = &replica->series.leading;
    struct peer_message message = {.kind = PEER_VOTING, .voting = leading_request(state)};
    if (is_proposing(state)) {
        proposal_copy(&replica->series.sent, &state->slot);
        message.voting.slot = proposal_bytes(&state->slot);
    }
    delivery->link = link->id;
    delivery->probe_serial = PROBE_SERIAL_MIN + state->deliveries_count++;
    push_send(replica, link, &message);
}

static void send_probe(struct replica *replica, struct link *link,
                       const struct request_delivery *delivery)
{
    struct peer_voting probe = leading_request(&replica->series.leading);
    probe.serial = delivery->probe_serial;
    if (probe.step == VOTING_PREPARE) {
        probe.head = COUNTER_MAX; // a voter returns only the slot that follows this head
    }
    push_send(replica, link, &(struct peer_message){.kind = PEER_VOTING, .voting = probe});
}

static void ask_again(struct replica *replica, struct link *link, struct request_delivery *delivery)
{
    const struct leading_state *state = &replica->series.leading;
    uint64_t held = version_vector_get(&link->held, state->series);
    // A voter with a longer log refuses a candidate, but would grant its probe.
    bool may_move_slot =
        state->phase == LEADING_PREPARING ? held <= state->head : is_proposing(state);
    // A voter keeps an ACCEPT until its log has caught up, and a probe would replace that ACCEPT.
    // A full disk catches up only by a request, which appends the accepted slot.
    bool is_catching_up =
        is_proposing(state) && held < state->head && !(link->voter.flags & VOTING_DISK_FULL);
    if (!may_move_slot) {
        send_request(replica, link, delivery);
    } else if (!is_catching_up) {
        send_probe(replica, link, delivery);
    }
}

void leading_ask_others(struct replica *replica)
{
    struct leading_state *state = &replica->series.leading;
    for (uint32_t i = 0; i < state->voters.count; i++) {
        struct link *link = link_to_ask(replica, i);
        if (link && link->id == state->deliveries[i].link) {
            ask_again(replica, link, &state->deliveries[i]);
        } else if (link) {
            send_request(replica, link, &state->deliveries[i]);
        }
    }
    state->resend_at = instant_add(replica->now, duration_ms(RESEND_MS));
}

void leading_probe_granted(struct replica *replica, uint32_t index)
{
    struct leading_state *state = &replica->series.leading;
    struct link *link = link_to_ask(replica, index);
    bool needs_space = is_proposing(state) && !state->slot.is_term;
    if (link && !(needs_space && (link->voter.flags & VOTING_DISK_FULL))) {
        send_request(replica, link, &state->deliveries[index]);
    }
}
