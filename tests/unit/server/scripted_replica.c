#include "tests/unit/server/scripted_replica.h"

#include <stdlib.h>
#include <string.h>

#include "replication/fitness.h"
#include "replication/series_status.h"
#include "replication/spread.h"
#include "replication/ticks.h"

enum { SCRIPTED_LINKS = 16, SCRIPTED_ACTORS = 8, REDIAL_MS = 100 };

struct scripted scripted;

static struct replica_action pending[8];
static uint32_t pending_count;
static uint16_t pending_actor;

struct scripted_peer {
    struct replica_address address;
    uint64_t dial; // 0: none is under way
    bool is_linked;
    struct instant next_at;
    link_id link;
};

struct replica {
    struct replica_config config;
    struct scripted_peer peers[PEER_ADDRESSES_MAX];
    struct strand_head heads[SCRIPTED_ACTORS + 1]; // by actor
    uint64_t dials;
    struct {
        link_id id;
        uint16_t actor;
        struct uuid node;
    } links[SCRIPTED_LINKS];
};

void scripted_do(uint16_t actor, const struct replica_action *actions, uint32_t count)
{
    pending_actor = actor;
    memcpy(pending, actions, count * sizeof *actions);
    pending_count = count;
}

int replica_new(const struct replica_config *config, struct replica **replica_out)
{
    struct replica *replica = calloc(1, sizeof *replica);
    if (!replica) {
        return ERR_MEMORY;
    }
    replica->config = *config;
    for (uint32_t i = 0; i < config->peers_count; i++) {
        replica->peers[i].address = config->peers[i];
        replica->peers[i].next_at = config->now;
    }
    for (uint32_t i = 0; i < config->heads_count; i++) {
        replica->heads[config->heads[i].actor] = config->heads[i];
    }
    *replica_out = replica;
    return 0;
}

void replica_free(struct replica *replica)
{
    free(replica);
}

static struct replica_action *act(struct replica_actions *actions, enum replica_action_kind kind)
{
    struct replica_action *action = &actions->items[actions->count++];
    *action = (struct replica_action){.kind = kind};
    return action;
}

static void pull(struct replica *replica, link_id link, uint16_t actor,
                 struct replica_actions *actions)
{
    struct replica_action *action = act(actions, REPLICA_SEND);
    const struct strand_head *head = &replica->heads[actor];
    action->send.link = link;
    action->send.message = (struct peer_message){
        .kind = PEER_PULL,
        .pull = {.actor = actor, .from = head->last, .hash = head->hash},
    };
}

static void link_up(struct replica *replica, const struct replica_link_up *up,
                    struct replica_actions *actions)
{
    scripted.links_up++;
    if (replica->config.actor == 1 && up->hello->actor == 2) {
        scripted.link = up->id;
    }
    for (int i = 0; i < SCRIPTED_LINKS; i++) {
        if (replica->links[i].id == 0) {
            replica->links[i].id = up->id;
            replica->links[i].actor = up->hello->actor;
            replica->links[i].node = up->hello->node;
            break;
        }
    }
    for (int i = 0; i < PEER_ADDRESSES_MAX; i++) {
        if (up->dial != 0 && replica->peers[i].dial == up->dial) {
            replica->peers[i].is_linked = true;
        }
    }
    if (!scripted.pulls_nothing && up->dial != 0) {
        pull(replica, up->id, up->hello->actor, actions);
    }
}

static void link_down(struct replica *replica, const struct replica_link_down *down,
                      struct instant now)
{
    scripted.links_down++;
    scripted.refusal = down->refusal ? down->refusal : scripted.refusal;
    for (int i = 0; i < SCRIPTED_LINKS; i++) {
        if (replica->links[i].id == down->id) {
            replica->links[i].id = 0;
        }
    }
    for (int i = 0; i < PEER_ADDRESSES_MAX; i++) {
        struct scripted_peer *peer = &replica->peers[i];
        if (down->dial != 0 && peer->dial == down->dial) {
            peer->dial = 0;
            peer->is_linked = false;
            peer->next_at = instant_add(now, duration_ms(REDIAL_MS));
        }
    }
}

static void dial(struct replica *replica, struct instant now, struct replica_actions *actions)
{
    for (uint32_t i = 0; i < replica->config.peers_count; i++) {
        struct scripted_peer *peer = &replica->peers[i];
        if (peer->dial == 0 && instant_reached(peer->next_at, now)) {
            struct replica_action *action = act(actions, REPLICA_CONNECT);
            peer->dial = ++replica->dials;
            action->connect.dial = peer->dial;
            action->connect.address = peer->address;
        }
    }
}

static void committed(struct replica *replica, const struct replica_committed *news)
{
    for (uint32_t i = 0; i < news->count; i++) {
        replica->heads[news->heads[i].actor] = news->heads[i];
    }
}

static void keep_flags(const struct peer_message *message)
{
    if (message->kind == PEER_NOTE && (message->note.flags & NOTE_WHOLE)) {
        scripted.whole_flags = message->note.flags;
    } else if (message->kind == PEER_NOTE) {
        scripted.heard_flags = message->note.flags;
    }
}

static void take_message(const struct peer_message *message, struct replica_actions *actions)
{
    scripted.promises += message->kind == PEER_PROMISES;
    if (message->kind == PEER_CREDIT && message->credit.counter > scripted.durable) {
        scripted.durable = message->credit.counter;
    }
    keep_flags(message);
    if (message->kind == PEER_LOST) {
        scripted.lost++;
        act(actions, REPLICA_SKIP)->lost = message->lost;
    }
}

int replica_step(struct replica *replica, const struct replica_event *event,
                 struct replica_actions *actions)
{
    actions->count = 0;
    switch (event->kind) {
    case REPLICA_LINK_UP:
        link_up(replica, &event->link_up, actions);
        break;
    case REPLICA_LINK_DOWN:
        link_down(replica, &event->link_down, event->now);
        break;
    case REPLICA_APPLIED:
        scripted.applied += event->applied.outcome == APPLIED;
        scripted.duplicates += event->applied.outcome == APPLIED_DUPLICATE;
        scripted.others +=
            event->applied.outcome != APPLIED && event->applied.outcome != APPLIED_DUPLICATE;
        break;
    case REPLICA_COMMITTED:
        committed(replica, &event->committed);
        break;
    case REPLICA_MESSAGE:
        take_message(event->message.message, actions);
        break;
    case REPLICA_SAVED:
        scripted.saved++;
        break;
    case REPLICA_MEMBER_EVENT:
        scripted.member_events++;
        break;
    case REPLICA_START:
    case REPLICA_TICK:
        dial(replica, event->now, actions);
        break;
    case REPLICA_REISSUED:
        scripted.reissued++;
        break;
    case REPLICA_FOUND:
        scripted.found = event->found;
        break;
    case REPLICA_RECORD_FOUND:
    case REPLICA_PROMISED:
    case REPLICA_BECAME:
    case REPLICA_KEPT:
    case REPLICA_RAISED:
    case REPLICA_COMMAND:
    case REPLICA_WANTS:
    case REPLICA_TERM_EVENT:
    case REPLICA_VOTED:
    case REPLICA_PROPOSE:
    case REPLICA_WANT_SERIES:
    case REPLICA_RESOLVED:
    case REPLICA_TRANSIT:
    case REPLICA_MAKE_WAY:
    case REPLICA_LOG_STATE:
        break;
    }
    if (pending_actor == 0 || pending_actor == replica->config.actor) {
        for (uint32_t i = 0; i < pending_count; i++) {
            actions->items[actions->count++] = pending[i];
        }
        pending_count = 0;
    }
    return 0;
}

struct instant replica_deadline(const struct replica *replica)
{
    struct instant due = INSTANT_NEVER;
    for (uint32_t i = 0; i < replica->config.peers_count; i++) {
        if (replica->peers[i].dial == 0) {
            due = instant_earlier(due, replica->peers[i].next_at);
        }
    }
    return due;
}

enum replica_verdict replica_may_apply(struct replica *replica, link_id link, uint16_t actor,
                                       uint64_t first, uint64_t last,
                                       enum peer_refusal *refusal_out, struct reason *reason)
{
    return scripted.drops_chunks ? VERDICT_DROP : VERDICT_APPLY;
}

bool replica_vote_copies_log(const struct replica *replica)
{
    return false;
}

bool replica_vote_has_events(const struct replica *replica, const struct position *position)
{
    return false;
}

bool replica_is_drawing_incarnation(const struct replica *replica)
{
    return false;
}

bool replica_may_relay(struct replica *replica, link_id link, struct event_id job)
{
    return true;
}

bool replica_may_begin_series(const struct replica *replica, const struct term_event *first)
{
    return true;
}

void replica_series(const struct replica *replica, struct series_status *status_out)
{
    *status_out = (struct series_status){.phase = SERIES_ABSENT};
}

bool replica_series_has_majority(const struct replica *replica)
{
    return false;
}

void replica_series_why_not(const struct replica *replica, struct reason *why_out)
{
    reason_set(why_out, 0, "the scripted replica has no series");
}

struct event_id replica_vote_end(const struct replica *replica)
{
    return (struct event_id){0};
}

bool replica_is_unsent(const struct replica *replica, uint16_t actor, uint64_t counter)
{
    return false;
}

uint64_t replica_send_limit(const struct replica *replica, uint16_t actor)
{
    return scripted.send_limit > 0 ? scripted.send_limit : UINT64_MAX;
}

uint64_t replica_checksum(const struct replica *replica)
{
    return 1;
}

struct hash128 replica_seal_hash(const struct replica *replica, uint16_t actor, uint64_t counter)
{
    return (struct hash128){{0}};
}

bool replica_may_produce(const struct replica *replica, struct reason *why)
{
    return true;
}

const char *replica_refusal_summary(const struct replica *replica)
{
    return "";
}

bool replica_has_caught_up(const struct replica *replica)
{
    return true;
}

bool replica_fetches_slowly(const struct replica *replica)
{
    return false;
}

bool replica_sees_slow_line(const struct replica *replica)
{
    return false;
}

uint32_t replica_links_count_of(const struct replica *replica, uint64_t link)
{
    return LINKS_MAX;
}

bool replica_has_slow_disk(const struct replica *replica, uint64_t link)
{
    return false;
}

uint64_t replica_ticking_counter(const struct replica *replica, struct instant now)
{
    return 0;
}

bool replica_is_restoring(const struct replica *replica)
{
    return false;
}

bool replica_is_comparing(const struct replica *replica)
{
    return false;
}

uint64_t replica_frontier(const struct replica *replica)
{
    return 0;
}

uint16_t replica_frontier_waits_for(const struct replica *replica)
{
    return 0;
}

void replica_held_by(const struct replica *replica, uint64_t held_out[REPLICAS_MAX])
{
    memset(held_out, 0, REPLICAS_MAX * sizeof *held_out);
    held_out[0] = replica->heads[replica->config.actor].last;
}

uint32_t replica_links(const struct replica *replica, struct replica_link links_out[LINKS_MAX])
{
    uint32_t count = 0;
    for (int i = 0; i < SCRIPTED_LINKS && scripted.held; i++) {
        if (replica->links[i].id != 0) {
            links_out[count++] = (struct replica_link){
                .id = replica->links[i].id,
                .node = replica->links[i].node,
                .actor = replica->links[i].actor,
                .held = scripted.held,
            };
        }
    }
    return count;
}

enum fitness replica_fitness(const struct replica *replica, uint64_t link)
{
    return FITNESS_GOOD;
}

bool spread_is_complete(const struct spread *spread, const struct replica *replica)
{
    return true;
}

bool spread_has_reached(const struct spread *spread, const struct replica_member *member)
{
    return true;
}

struct indirect_members replica_indirect_members(const struct replica *replica)
{
    return (struct indirect_members){0};
}

struct event_id replica_own_branch(const struct replica *replica)
{
    return (struct event_id){0};
}

uint32_t replica_note_flags(const struct replica *replica, uint64_t link)
{
    return scripted.note_flags;
}

uint64_t replica_takes_up_to(const struct replica *replica, uint16_t actor)
{
    return UINT64_MAX;
}

uint32_t replica_active_count(const struct replica *replica)
{
    return 0;
}

bool replica_may_begin(const struct replica *replica, struct reason *why)
{
    (void)replica;
    (void)why;
    return true;
}

bool replica_awaits_handover(const struct replica *replica)
{
    (void)replica;
    return false;
}

bool replica_is_founder(const struct replica *replica, const struct peer_hello *other)
{
    (void)replica;
    (void)other;
    return false;
}

bool replica_expects_member(struct replica *replica, uint64_t dial)
{
    (void)replica;
    (void)dial;
    return false;
}

bool replica_takes_founder(const struct replica *replica, const struct peer_hello *hello)
{
    (void)replica;
    return hello->is_founder;
}

uint32_t replica_members_count(const struct replica *replica)
{
    return 0;
}

void replica_member_at(const struct replica *replica, uint32_t index,
                       struct replica_member *member_out)
{
    *member_out = (struct replica_member){0};
}

const struct alarm_set *replica_alarms(const struct replica *replica)
{
    static const struct alarm_set none;
    (void)replica;
    return &none;
}

struct replica_counts replica_counts(const struct replica *replica)
{
    return (struct replica_counts){0};
}

const char *replica_phase(const struct replica *replica)
{
    return "scripted";
}
