// The list follows the table of members: new members are asked too, and retired ones are dropped.

#include "replication/round.h"

#include <stdio.h>
#include <stdlib.h>

#include "replication/array.h"
#include "replication/replica_state.h"

enum { MISSING_NAMED_MAX = 4, ROUND_SENDS_MAX = 16 };

void round_open(struct replica *replica, struct round *round, enum peer_ask_kind kind,
                uint16_t actor, const struct uuid *node)
{
    round_close(round);
    round->is_open = true;
    round->members_version = UINT64_MAX;
    round->since = replica->now;
    round->due = replica->now;
    round->kind = kind;
    round->actor = actor;
    round->node = *node;
}

void round_close(struct round *round)
{
    free(round->members);
    *round = (struct round){0};
}

static bool round_has(const struct round *round, uint16_t actor)
{
    for (uint32_t i = 0; i < round->count; i++) {
        if (round->members[i].actor == actor) {
            return true;
        }
    }
    return false;
}

static int round_follow(struct replica *replica, struct round *round)
{
    if (round->members_version == replica->members.version) {
        return 0;
    }
    for (uint32_t i = 0; i < round->count;) {
        const struct member *member =
            membership_of_actor(&replica->members, round->members[i].actor);
        if (member && !member->is_retired) {
            i++;
        } else {
            round->members[i] = round->members[--round->count];
        }
    }
    for (uint32_t i = 0; i < replica->members.count; i++) {
        const struct member *member = &replica->members.members[i];
        bool is_own = uuid_equal(&member->node, &replica->config.node);
        // A node that is being rescued asks for another actor: its old one need not consent.
        bool is_asking = round->kind == ASK_CONSENT && uuid_equal(&member->node, &round->node);
        if (!member_is_active_node(member) || is_own || is_asking ||
            round_has(round, member->actor)) {
            continue;
        }
        struct round_member *members = array_insert(round->members, sizeof *members, &round->count,
                                                    &round->capacity, round->count);
        if (!members) {
            return ERR_MEMORY;
        }
        round->members = members;
        members[round->count - 1].node = member->node;
        members[round->count - 1].actor = member->actor;
    }
    round->members_version = replica->members.version;
    return 0;
}

// The link over which a member can be asked: its own, not that of a copy of it. But a copy in a
// rescue has replaced its original. It must be able to consent, or two admissions would wait for
// each other.
static struct link *round_link(const struct replica *replica, const struct round *round,
                               const struct round_member *member)
{
    struct link *link = link_of_node(replica, &member->node);
    bool may_answer = link && (!link->is_copy || (link->wants_actor && round->kind == ASK_CONSENT));
    return may_answer ? link : NULL;
}

// An open question is repeated with its token, so that a late answer still counts. A slow disk may
// delay every answer by more than ASK_MS.
static uint64_t ask_member(struct replica *replica, const struct round *round, struct link *link,
                           struct ask *open)
{
    struct peer_ask question = {
        .kind = round->kind,
        .actor = round->actor,
        .counter = round->counter,
        .node = round->node,
    };
    if (open && open->link == link->id) {
        question.token = open->token;
        push_send(replica, link, &(struct peer_message){.kind = PEER_ASK, .ask = question});
        return open->token;
    }
    if (open) {
        ask_free(open);
    }
    return ask_send(replica, link, &question);
}

int round_tick(struct replica *replica, struct round *round)
{
    if (!round->is_open) {
        return 0;
    }
    round->due = instant_add(replica->now, duration_ms(TICK_MS));
    int err = round_follow(replica, round);
    uint32_t sent = 0;
    for (uint32_t i = 0; err == 0 && i < round->count && sent < ROUND_SENDS_MAX; i++) {
        struct round_member *member = &round->members[i];
        struct link *link = round_link(replica, round, member);
        struct ask *old = ask_find(replica, member->token);
        bool is_cut = member->token != 0 && !old; // the link went: another may be there
        if (member->is_answered || !link ||
            !(is_cut || instant_reached(member->next, replica->now))) {
            continue;
        }
        member->token = ask_member(replica, round, link, old);
        member->next = instant_add(replica->now, duration_ms(ASK_MS));
        sent++;
    }
    return err;
}

struct instant round_deadline(const struct round *round)
{
    return round->is_open ? round->due : INSTANT_NEVER;
}

bool round_answered(struct round *round, const struct ask *ask, bool is_final)
{
    for (uint32_t i = 0; i < round->count; i++) {
        struct round_member *member = &round->members[i];
        if (member->token == ask->token) {
            member->is_answered = is_final;
            member->token = 0;
            return true;
        }
    }
    return false;
}

bool round_is_complete(const struct replica *replica, const struct round *round, bool is_forced)
{
    for (uint32_t i = 0; i < round->count; i++) {
        const struct round_member *member = &round->members[i];
        bool may_be_missing = is_forced || member->actor == round->optional;
        if (!member->is_answered && !(may_be_missing && !round_link(replica, round, member))) {
            return false;
        }
    }
    return true;
}

bool round_awaits(const struct round *round, const struct uuid *node)
{
    for (uint32_t i = 0; i < round->count; i++) {
        if (!round->members[i].is_answered && uuid_equal(&round->members[i].node, node)) {
            return true;
        }
    }
    return false;
}

void round_missing(const struct replica *replica, const struct round *round, struct reason *out)
{
    size_t length = 0;
    uint32_t named = 0;
    reason_clear(out);
    for (uint32_t i = 0; i < round->count; i++) {
        const struct round_member *asked = &round->members[i];
        if (asked->is_answered || asked->actor == round->optional) {
            continue;
        }
        if (++named > MISSING_NAMED_MAX) {
            continue;
        }
        const struct member *member = membership_of_actor(&replica->members, asked->actor);
        bool has_address = member && member->address[0] != '\0';
        char text[64 + PEER_ADDRESS_BYTES_MAX];
        (void)snprintf(text, sizeof text, "%sactor %u%s%.60s%s", named > 1 ? ", " : "",
                       (unsigned)asked->actor, has_address ? " (" : "",
                       has_address ? member->address : "", has_address ? ")" : "");
        size_t more = strlen(text);
        if (length + more < sizeof out->text - 24) {
            memcpy(out->text + length, text, more + 1);
            length += more;
        }
    }
    if (named > MISSING_NAMED_MAX) {
        (void)snprintf(out->text + length, sizeof out->text - length, " and %u more",
                       (unsigned)(named - MISSING_NAMED_MAX));
    }
    if (named == 0) {
        (void)snprintf(out->text, sizeof out->text, "a member");
    }
}
