// How this node becomes a member: it founds a cluster, or is admitted to one.
//
// Asked for is what a crash cannot undo: members note durably that the actor is this node's before
// the answer comes; the record "joining" and the identity are on the disk before a member is told
// to make it an event; and any member can do that, not just the one that was asked first. So at
// every point either nothing has happened, or what is on the disk says how to go on.

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#include "replication/replica_state.h"

#define JOINING_KEY "joining"

enum {
    RECORD_VERSION = 1,
    RECORD_BYTES_MIN = 20, // older versions wrote no clock
    RECORD_BYTES = 28,
    ASK_NEXT_MS = 20,       // after an answer that does not help
    RESCUE_WAIT_MS = 10000, // for a link to each member
};

// --- Records -----------------------------------------------------------------------------------

void joining_record(struct replica *replica, struct bytes key, struct bytes value)
{
    struct joining_state *state = &replica->joining;
    if (!bytes_equal(key, bytes_of_text(JOINING_KEY))) {
        known_record(replica, key, value);
        anew_record(replica, key, value);
        catch_up_record(replica, key);
        admitting_record(replica, key, value);
        return;
    }
    bool is_known = value.length >= RECORD_BYTES_MIN && value.data[0] == RECORD_VERSION;
    if (is_known) {
        state->become.actor = load_be16(value.data + 2);
        memcpy(state->become.cluster.bytes, value.data + 4, sizeof state->become.cluster.bytes);
        state->become.clock = value.length >= RECORD_BYTES ? load_be64(value.data + 20) : 0;
    }
}

// False: no memory.
static bool save_joining(struct replica *replica, const struct replica_become *become)
{
    uint8_t value[RECORD_BYTES] = {RECORD_VERSION};
    store_be16(value + 2, become->actor);
    memcpy(value + 4, become->cluster.bytes, sizeof become->cluster.bytes);
    store_be64(value + 20, become->clock);
    return push_record(replica, JOINING_KEY, 0, value, sizeof value);
}

// --- Links -------------------------------------------------------------------------------------

// Whether this node founded a cluster in which nothing has happened yet.
static bool is_idle_founder(const struct replica *replica, const struct peer_hello *other)
{
    const struct joining_state *state = &replica->joining;
    return joining_is_member(replica) && replica_is_founder(replica, other) &&
           replica->held.count == 0 && !state->admission.is_open && state->consents_count == 0;
}

static void think_now(struct replica *replica)
{
    replica->joining.due = replica->now;
    replica->joining.next = replica->now;
}

void joining_link_up(struct replica *replica, struct link *link, const struct peer_hello *hello)
{
    struct joining_state *state = &replica->joining;
    bool is_foreign = !uuid_is_zero(&hello->cluster) && !uuid_is_zero(&replica->cluster) &&
                      !uuid_equal(&hello->cluster, &replica->cluster);
    if (is_foreign && !hello->is_founder) {
        admitting_gone(replica, &hello->node);
    }
    bool gives_way = is_idle_founder(replica, hello) &&
                     (!hello->is_founder || uuid_compare(&replica->config.node, &hello->node) > 0);
    if (is_foreign && gives_way) {
        // the table holds this node alone; from now on it is filled with the members there
        membership_deinit(&replica->members);
        runs_forget(replica);
        state->catch_up.is_pending = true;
        state->phase = JOINING_ASKING;
        push_report(replica, SEVERITY_INFO,
                    "the cluster that this node founded is still empty: joining the cluster of "
                    "actor %u instead",
                    (unsigned)hello->actor);
    } else if (is_foreign && !link->is_newcomer && state->phase == JOINING_NOT) {
        push_drop(replica, link->id, REFUSAL_CLUSTER, "this node is admitting another node");
    }
    think_now(replica);
}

void joining_link_down(struct replica *replica)
{
    catch_up_forget_target(replica);
    think_now(replica); // another member can be asked
}

// --- Founding ----------------------------------------------------------------------------------

// Which of two nodes without a cluster founds it: one that has events (of a backup, mostly), then
// the lower by the actor asked for, those that asked for none last.
static bool founds_first(const struct replica *replica, const struct link *link)
{
    const struct replica_config *config = &replica->config;
    bool has_events = replica->held.count > 0;
    uint32_t rank = config->wanted == 0 ? UINT32_MAX : config->wanted;
    uint32_t rank_theirs = link->wanted == 0 ? UINT32_MAX : link->wanted;
    if (has_events != (link->held.count > 0)) {
        return has_events;
    }
    return rank != rank_theirs ? rank < rank_theirs : uuid_compare(&config->node, &link->node) < 0;
}

// A restored node says hello like a fresh one. Its note has its events, or, if it founds a cluster,
// it sends none and ends the link.
static bool is_first_of_peers(const struct replica *replica, struct reason *why_not)
{
    bool has_company = false;
    for (uint32_t i = 0; i < replica->links_count; i++) {
        const struct link *link = &replica->links[i];
        const char *address = peers_address_of(replica, &link->node);
        if (link->is_ended || address[0] == '\0') {
            continue;
        }
        if (!link->is_noted) {
            (void)reason_set(why_not, 0, "waiting for %.200s to answer", address);
            return false;
        }
        if (!uuid_is_zero(&link->cluster) || !founds_first(replica, link)) {
            (void)reason_set(why_not, 0, "waiting for %.200s, which is founding the cluster",
                             address);
            return false;
        }
        has_company = true;
    }
    return has_company || peers_are_this_node(replica, why_not);
}

// Whether every configured peer has answered and has no cluster either, and this node is the first
// of them to found one; if not, `text` says for whom it waits.
static bool may_found(struct replica *replica, char *text, size_t size)
{
    const struct replica_config *config = &replica->config;
    if (!uuid_is_zero(&config->home)) {
        char home[UUID_TEXT_LENGTH + 1];
        uuid_format(&config->home, home);
        (void)snprintf(text, size,
                       "waiting for a member of cluster %s, which the backup is from: start one "
                       "that the configured peers name",
                       home);
        return false;
    }
    if (config->bootstrap || config->peers_count == 0 || joining_is_anew(replica)) {
        return true;
    }
    struct reason why = {0};
    bool is_first = peers_allow_start(replica, &why) &&
                    peers_have_answered(replica, PEERS_HAVE_NOTED, &why) &&
                    is_first_of_peers(replica, &why);
    if (!is_first) {
        (void)snprintf(text, size, "%s", why.text);
    }
    return is_first;
}

static void found_cluster(struct replica *replica)
{
    struct joining_state *state = &replica->joining;
    state->become = (struct replica_become){
        .actor = replica->config.wanted != 0 ? replica->config.wanted : 1,
        .clock = replica->clock,
        .is_founding = true,
    };
    random_bytes(&replica->random, state->become.cluster.bytes, sizeof state->become.cluster.bytes);
    state->become.cluster.bytes[6] = (state->become.cluster.bytes[6] & 0x0f) | 0x40;
    state->become.cluster.bytes[8] = (state->become.cluster.bytes[8] & 0x3f) | 0x80;
    memcpy(state->become.cluster_name, replica->config.cluster_name,
           sizeof state->become.cluster_name);
    if (replica->held.count > 0 && !anew_found(replica, &state->become)) {
        return; // tried again
    }
    state->phase = JOINING_BECOMING;
    state->is_founding = true;
    push(replica, REPLICA_BECOME)->become = state->become;
    push_report(replica, SEVERITY_INFO, "founding a cluster as actor %u",
                (unsigned)state->become.actor);
}

// --- Asking ------------------------------------------------------------------------------------

// The next link after `after` (0: the first) to a member of the cluster that this node joins; NULL:
// none.
static struct link *link_to_member(struct replica *replica, link_id after)
{
    const struct joining_state *state = &replica->joining;
    bool is_in_cluster = state->phase >= JOINING_TELLING || state->is_again;
    struct link *found = NULL;
    for (uint32_t i = 0; i < replica->links_count; i++) {
        struct link *link = &replica->links[i];
        const struct member *member = membership_of_actor(&replica->members, link->actor);
        bool is_right = !uuid_is_zero(&link->cluster) &&
                        uuid_equal(&link->cluster, &replica->cluster) == is_in_cluster;
        if (link->is_ended || link->actor == 0 || !is_right || (member && member->is_retired)) {
            continue;
        }
        if (link->id > after && (!found || link->id < found->id)) {
            found = link;
        }
    }
    return found;
}

static void joining_ask_member(struct replica *replica, enum peer_ask_kind kind)
{
    struct joining_state *state = &replica->joining;
    struct ask *open = ask_find(replica, state->asked_token);
    if (open) {
        ask_free(open); // not answered in time: another member is asked
    }
    // one after the other, so that one that cannot answer is not asked for ever
    struct link *link = link_to_member(replica, state->asked_last);
    link = link ? link : link_to_member(replica, 0);
    if (!link) {
        return;
    }
    state->asked_last = link->id;
    if (kind == ASK_ADMIT && !home_fits(replica, link)) {
        return;
    }
    uint16_t wanted = state->is_again ? 0 : replica->config.wanted;
    struct peer_ask question = {
        .kind = kind,
        .actor = kind == ASK_JOINED ? state->become.actor : wanted,
        .node = replica->config.node,
        .address = bytes_of_text(replica->config.advertise.text),
    };
    state->asked_token = ask_send(replica, link, &question);
}

// In a new cluster, most of the nodes that are asked are newcomers too. So this node asks them all
// before it waits.
static void ask_next_soon(struct replica *replica)
{
    struct joining_state *state = &replica->joining;
    if (link_to_member(replica, state->asked_last)) {
        state->next = instant_add(replica->now, duration_ms(ASK_NEXT_MS));
        state->due = instant_earlier(state->due, state->next);
    }
}

void joining_admitted(struct replica *replica, const struct peer_answer *answer)
{
    struct joining_state *state = &replica->joining;
    bool is_whole = answer->actor != 0 && !uuid_is_zero(&answer->cluster) &&
                    answer->text.length <= NAME_BYTES_MAX && answer->counter <= COUNTER_MAX;
    if (!is_whole || (state->is_again && !uuid_equal(&answer->cluster, &replica->cluster))) {
        return;
    }
    bool has_issued = version_vector_get(&replica->held, replica->actor) > 0;
    if (replica->actor != 0 && !state->is_again && has_issued) {
        state->phase = JOINING_NOT; // something was issued after all: the cluster stays
        return;
    }
    bool is_idle = replica->actor != 0 && !state->is_again;
    replica->clock = is_idle ? 0 : replica->clock; // that of a cluster which nobody has seen
    struct replica_become become = {
        .cluster = answer->cluster,
        .actor = answer->actor,
        .clock = answer->counter > replica->clock ? answer->counter : replica->clock,
        .must_be_idle = replica->actor != 0 && !(state->is_again && state->is_rescue),
    };
    if (answer->text.length > 0) {
        memcpy(become.cluster_name, answer->text.data, answer->text.length);
    }
    if (!save_joining(replica, &become)) {
        return; // asked again
    }
    state->become = become;
    state->phase = JOINING_BECOMING;
    push(replica, REPLICA_BECOME)->become = become;
    alarm_clear(&replica->alarms, ALARM_ACTOR_TAKEN, 0);
}

bool joining_ask_again(struct replica *replica, bool is_rescue)
{
    struct joining_state *state = &replica->joining;
    if (state->is_again && state->phase != JOINING_TELLING) {
        return false;
    }
    state->is_again = true;
    state->is_rescue = is_rescue;
    state->alone = 0;
    state->phase = JOINING_ASKING;
    state->become = (struct replica_become){0};
    think_now(replica);
    return true;
}

void joining_withdraw(struct replica *replica)
{
    struct joining_state *state = &replica->joining;
    if (state->is_again && state->phase == JOINING_ASKING) {
        state->is_again = false;
        state->phase = JOINING_NOT;
        replica->limits_changed = true;
        think_now(replica);
    }
}

static void raise_taken(struct replica *replica)
{
    alarm_raise(&replica->alarms, ALARM_ACTOR_TAKEN, replica->actor,
                "actor %u, this node's actor, belongs to another node in this cluster. This node's "
                "events are safe. To give it a new actor: weir cluster rescue",
                (unsigned)replica->actor);
}

// Whether this node's actor was given to another, or its admission lies beyond its maker's seal.
static bool is_lost(const struct replica *replica, const struct member *self)
{
    return self &&
           (!uuid_equal(&self->node, &replica->config.node) || (self->is_void && !self->is_sealed));
}

static void lose_actor(struct replica *replica)
{
    bool has_issued = version_vector_get(&replica->held, replica->actor) != 0;
    if (has_issued) {
        raise_taken(replica);
        return;
    }
    if (joining_ask_again(replica, false)) {
        fork_forget(replica, replica->actor); // the events of the other node are the only history
        push_report(replica, SEVERITY_WARNING,
                    "the admission of this node as actor %u is not valid: asking for another actor",
                    (unsigned)replica->actor);
    }
}

void joining_answer(struct replica *replica, struct link *link, const struct ask *asked,
                    const struct peer_answer *answer)
{
    struct joining_state *state = &replica->joining;
    if (asked->token != state->asked_token) {
        return;
    }
    state->told[0] = '\0';
    if (answer->result != ANSWER_OK) {
        size_t length =
            answer->text.length < REASON_LENGTH_MAX ? answer->text.length : REASON_LENGTH_MAX;
        (void)snprintf(state->told, sizeof state->told, "%.*s", (int)length,
                       length > 0 ? (const char *)answer->text.data : "");
        if (answer->result == ANSWER_REFUSED && asked->kind == ASK_ADMIT) {
            alarm_raise(&replica->alarms, ALARM_ACTOR_TAKEN, 0, "this node was not admitted: %s",
                        state->told);
        }
        bool is_lost = answer->result == ANSWER_REFUSED && asked->kind == ASK_JOINED;
        if (is_lost && state->phase == JOINING_TELLING && !joining_is_settling(replica)) {
            lose_actor(replica);
        } else {
            ask_next_soon(replica);
        }
        return;
    }
    if (asked->kind == ASK_ADMIT && state->phase == JOINING_ASKING) {
        joining_admitted(replica, answer);
    } else if (asked->kind == ASK_JOINED && answer->counter == 1 && link->actor != 0) {
        state->alone = link->actor;
        replica->limits_changed = true;
    } else {
        ask_next_soon(replica);
    }
}

// --- Being a member ----------------------------------------------------------------------------

// A member that no event names is the founder. Without memory the next tick does it.
static void know_founder(struct replica *replica)
{
    bool is_founder = replica->actor != 0 && replica->joining.phase == JOINING_NOT &&
                      !membership_of_actor(&replica->members, replica->actor);
    if (is_founder &&
        membership_add_founder(&replica->members, replica->actor, &replica->config.node,
                               replica->config.advertise.text) != 0) {
        replica->is_unfinished = true;
    }
}

// A founder is named only by its admissions of others. If they are all in the other history, no
// event here says whose actor it has given up. Without memory, the operator must retire that actor.
static void know_former_founder(struct replica *replica)
{
    uint16_t actor = replica->forking.rescue.actor;
    if (actor != 0 && version_vector_get(&replica->held, actor) > 0) { // a named node stays
        (void)!membership_add_founder(&replica->members, actor, &replica->config.node,
                                      replica->config.advertise.text);
    }
}

static void forget_joining(struct replica *replica)
{
    struct joining_state *state = &replica->joining;
    state->phase = JOINING_NOT;
    state->become = (struct replica_become){0};
    state->is_again = false;
    (void)push_record(replica, JOINING_KEY, 0, NULL, 0);
}

void joining_became(struct replica *replica)
{
    struct joining_state *state = &replica->joining;
    const struct replica_become *become = &state->become;
    if (state->phase != JOINING_BECOMING) {
        return;
    }
    bool is_other_cluster = !uuid_equal(&replica->cluster, &become->cluster);
    if (is_other_cluster && replica->actor != 0) {
        promises_forget(replica); // those of an actor that is another node's there
    }
    replica->cluster = become->cluster;
    memcpy(replica->cluster_name, become->cluster_name, sizeof replica->cluster_name);
    replica->actor = become->actor;
    replica->clock = become->clock > replica->clock ? become->clock : replica->clock;
    state->phase = state->is_founding ? JOINING_NOT : JOINING_TELLING;
    state->is_founding = false;
    know_founder(replica);
    think_now(replica);
}

// A produce that was accepted before this node gave way, or lost its actor, has been committed.
void joining_kept(struct replica *replica)
{
    struct joining_state *state = &replica->joining;
    if (state->phase != JOINING_BECOMING || state->is_founding) {
        return;
    }
    bool is_taken = state->is_again;
    forget_joining(replica);
    if (is_taken) {
        raise_taken(replica);
    } else {
        push_report(replica, SEVERITY_WARNING,
                    "this node does not join the other cluster: it has stored events of its own");
    }
    know_founder(replica);
    think_now(replica);
}

// A member with a full disk stores no events of others, so it never gets their admission of this
// node. But this node keeps asking all members (JOINED), and each that lacks an admission writes
// one.
static bool has_admitted_us(const struct replica *replica, const struct link *link)
{
    const struct membership *members = &replica->members;
    for (uint32_t i = 0; i < members->admissions_count; i++) {
        const struct member_admission *admission = &members->admissions[i];
        if (admission->actor == replica->actor && admission->id.actor == link->actor &&
            uuid_equal(&admission->node, &replica->config.node)) {
            // That member relies on this node's ids being above its own admission.
            return version_vector_covers(&link->held, admission->id) &&
                   replica->clock >= admission->id.counter;
        }
    }
    return false;
}

// Whether the link continues a given-up strand in a way that this node can fetch only after its
// rescue. Those events may admit or retire members.
static bool has_other_history(const struct replica *replica, const struct link *link,
                              uint16_t actor)
{
    uint64_t common = strand_limit(replica, actor, LIMIT_FORKED | LIMIT_GIVEN_UP);
    return forking_gave_up(replica, actor) && version_vector_get(&link->held, actor) > common &&
           version_vector_get(&replica->held, actor) >= common;
}

// Every member has consented to the new actor. So a member that stays away from then on was
// probably retired in the other history, and would block the rescue for good.
static bool may_lack_retirement(const struct replica *replica)
{
    for (uint32_t i = 0; i < replica->links_count; i++) {
        const struct link *link = &replica->links[i];
        if (link_speaks_for(link, link->actor) &&
            has_other_history(replica, link, replica->forking.rescue.actor) &&
            instant_reached(instant_add(link->since, replica_timeout(replica, RESCUE_WAIT_MS)),
                            replica->now)) {
            return true;
        }
    }
    return false;
}

// Whether all members that must know of this node hold its admission, and this node holds all that
// each had issued until then: that may include a retirement about which nobody asked this node. In
// a large cluster, members without a link need not: this node's ids are above its admission, so
// they come later in every order.
static bool is_known_to_all(struct replica *replica)
{
    const struct event_id admitted =
        membership_of_actor(&replica->members, replica->actor)->admitted;
    bool needs_all = membership_active_count(&replica->members) <= LINKS_FULL_MESH &&
                     !may_lack_retirement(replica);
    for (uint32_t i = 0; i < replica->members.count; i++) {
        const struct member *member = &replica->members.members[i];
        if (!member_is_active_node(member) || uuid_equal(&member->node, &replica->config.node)) {
            continue;
        }
        struct link *link = link_of_node(replica, &member->node);
        if (link && event_id_compare(link->knows_us, admitted) != 0 &&
            (version_vector_covers(&link->held, admitted) || has_admitted_us(replica, link))) {
            link->knows_us = admitted;
            link->knew_us_at = version_vector_get(&link->held, link->actor);
        }
        bool is_done = link
                           ? event_id_compare(link->knows_us, admitted) == 0 &&
                                 version_vector_get(&replica->held, link->actor) >= link->knew_us_at
                           : !needs_all;
        if (!is_done) {
            (void)snprintf(replica->joining.phase_text, sizeof replica->joining.phase_text,
                           "admitted as actor %u, waiting for actor %u %.100s to learn of it",
                           (unsigned)replica->actor, (unsigned)member->actor, member->address);
            return false;
        }
    }
    return true;
}

// Whether the actor is in the table of members. If not, the phase says that this node waits for it.
static bool knows_actor(struct replica *replica, uint16_t actor)
{
    if (membership_of_actor(&replica->members, actor)) {
        return true;
    }
    (void)snprintf(replica->joining.phase_text, sizeof replica->joining.phase_text,
                   "admitted as actor %u, fetching the membership of actor %u",
                   (unsigned)replica->actor, (unsigned)actor);
    return false;
}

// Whether the link has events that this node can fetch before it is a member.
static bool has_news(const struct replica *replica, const struct link *link)
{
    for (uint32_t i = 0; i < link->held.count; i++) {
        const struct version_entry *entry = &link->held.entries[i];
        if (version_vector_get(&replica->held, entry->actor) < entry->counter &&
            !has_other_history(replica, link, entry->actor)) {
            return true;
        }
    }
    return false;
}

// Whether a member has told this node what it holds, the one that admitted it first, and no link
// names an actor whose admission this node lacks and may get. That event is in the strand of the
// member that admitted the actor, not in the actor's own.
//
// A linked node without events of its own may be a newcomer too, and lack the same strands. If all
// links are such, this node must also know each actor whose promise it has heard.
static bool knows_everybody(struct replica *replica)
{
    bool has_heard = membership_active_count(&replica->members) <= 1;
    bool has_settled_member = has_heard;
    for (uint32_t i = 0; i < replica->links_count; i++) {
        const struct link *link = &replica->links[i];
        if (!link_speaks_for(link, link->actor)) {
            continue;
        }
        has_heard |= link->is_noted;
        has_settled_member |= version_vector_get(&link->held, link->actor) > 0;
        bool is_news = has_news(replica, link);
        for (uint32_t k = 0; is_news && k < link->held.count; k++) {
            if (!knows_actor(replica, link->held.entries[k].actor)) {
                return false;
            }
        }
    }
    for (uint32_t i = 0; !has_settled_member && i < replica->promises.count; i++) {
        if (!knows_actor(replica, replica->promises.entries[i].actor)) {
            return false;
        }
    }
    return has_heard;
}

static void joining_settle(struct replica *replica)
{
    struct joining_state *state = &replica->joining;
    const struct member *self = membership_of_actor(&replica->members, replica->actor);
    if (self->is_retired || replica->clock < self->admitted.counter) {
        return; // its ids must lie above its admission: the log tells soon that it holds that
    }
    bool is_settled =
        rejoining_admits_itself(replica) || (knows_everybody(replica) && is_known_to_all(replica));
    if (!IS_PLANTED(PLANTED_NEWCOMER_PRODUCES_EARLY) && !is_settled) {
        return;
    }
    if (!catch_up_save(replica)) {
        return; // tried again at the next tick
    }
    forget_joining(replica);
    replica->limits_changed = true;
    promises_membership_changed(replica);
    (void)snprintf(state->phase_text, sizeof state->phase_text, "member");
    push_report(replica, SEVERITY_INFO, "this node is now a member, as actor %u",
                (unsigned)replica->actor);
}

// An event may give this node's actor to another node, or make its admission void.
void joining_member_event(struct replica *replica, const struct member_event *event)
{
    enum joining_phase phase = replica->joining.phase;
    known_member_event(replica, event);
    const struct member *self = membership_of_actor(&replica->members, replica->actor);
    bool is_asking = phase == JOINING_ASKING || phase == JOINING_BECOMING;
    if (replica->has_started && !is_asking && is_lost(replica, self)) {
        lose_actor(replica);
    }
}

// --- Time --------------------------------------------------------------------------------------

static void find_phase(struct replica *replica)
{
    struct joining_state *state = &replica->joining;
    think_now(replica);
    if (state->is_refounder) {
        know_founder(replica); // it was counted
    }
    know_former_founder(replica);
    known_start(replica);
    anew_start(replica);
    if (replica->actor == 0) {
        state->become = (struct replica_become){0};
        return;
    }
    const struct member *self = membership_of_actor(&replica->members, replica->actor);
    bool is_told = state->become.actor == replica->actor &&
                   uuid_equal(&state->become.cluster, &replica->cluster);
    if (is_told) {
        memcpy(state->become.cluster_name, replica->cluster_name, sizeof replica->cluster_name);
        // They may be of the cluster that it gave way, under an actor that is another's here; those
        // of this one are told again.
        promises_forget(replica);
        state->phase = JOINING_TELLING;
        if (state->become.clock > replica->clock) {
            // The process died when its identity was written, and not yet the clock of the cluster.
            replica->clock = state->become.clock;
            push(replica, REPLICA_JUMP)->counter = state->become.clock;
        }
        return;
    }
    bool is_changing = state->become.actor != 0 && state->become.actor != replica->actor &&
                       uuid_equal(&state->become.cluster, &replica->cluster);
    if (is_changing && (!self || is_lost(replica, self))) {
        // the process died before its identity was written: what it was to have given up is not its
        (void)joining_ask_again(replica, false);
        return;
    }
    state->become = (struct replica_become){0};
    know_founder(replica);
    self = membership_of_actor(&replica->members, replica->actor);
    if (is_lost(replica, self)) {
        lose_actor(replica);
    }
}

void joining_start(struct replica *replica)
{
    find_phase(replica);
    catch_up_start(replica);
}

void joining_tick(struct replica *replica)
{
    struct joining_state *state = &replica->joining;
    state->due = INSTANT_NEVER;
    if (replica->is_given_up) {
        replica->is_given_up = false;
        (void)joining_ask_again(replica, true);
    }
    know_founder(replica);
    known_tick(replica);
    anew_tick(replica);
    bool is_stranded =
        state->phase == JOINING_ASKING && !state->is_again && replica->held.count == 0;
    if (is_stranded && !link_to_member(replica, 0)) {
        state->phase = JOINING_NOT;
    }
    if (state->phase == JOINING_NOT && replica->actor == 0) {
        if (link_to_member(replica, 0)) {
            state->phase = JOINING_ASKING;
        } else if (may_found(replica, state->phase_text, sizeof state->phase_text)) {
            found_cluster(replica);
        }
    }
    // Also when the admission is an event: a member may be alone by now.
    bool is_asking = state->phase == JOINING_ASKING || state->phase == JOINING_TELLING;
    if (is_asking && !rejoining_admits_itself(replica) &&
        instant_reached(state->next, replica->now)) {
        state->next = instant_add(replica->now, duration_ms(ASK_MS));
        joining_ask_member(replica, state->phase == JOINING_ASKING ? ASK_ADMIT : ASK_JOINED);
    }
    if (joining_is_settling(replica)) {
        joining_settle(replica);
    }
    catch_up_tick(replica);
    if (!joining_is_member(replica) || state->admission.is_open || state->catch_up.is_pending) {
        state->due = instant_add(replica->now, duration_ms(TICK_MS));
    }
    admitting_tick(replica);
    joining_report(replica);
}

struct instant joining_deadline(const struct replica *replica)
{
    return replica->is_given_up ? replica->now : replica->joining.due;
}
