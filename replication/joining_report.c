// Tells the operator how far this node is on its way to being a member, and for whom it waits.

#include <stdio.h>

#include "proto/base/message.h"
#include "replication/replica_state.h"

bool joining_misses_member(const struct replica *replica)
{
    bool is_mesh = membership_active_count(&replica->members) <= LINKS_FULL_MESH;
    for (uint32_t i = 0; is_mesh && i < replica->members.count; i++) {
        const struct member *member = &replica->members.members[i];
        if (member_is_active_node(member) && !uuid_equal(&member->node, &replica->config.node) &&
            !link_of_node(replica, &member->node)) {
            return true;
        }
    }
    return false;
}

// Returns a member with a full disk, or 0 if no disk is full or a missing member causes the
// wait. Without two members that can store, this node may lack the missing member's retirement.
static uint16_t find_full_member(const struct replica *replica)
{
    uint16_t full = 0;
    uint32_t storing = 0;
    for (uint32_t i = 0; i < replica->links_count; i++) {
        const struct link *link = &replica->links[i];
        const struct member *member = membership_of_actor(&replica->members, link->actor);
        if (!link_speaks_for(link, link->actor) || (member && member->is_retired)) {
            continue;
        }
        if (link->note_flags & NOTE_CANNOT_STORE) {
            full = link->actor;
        } else {
            storing++;
        }
    }
    return storing >= 2 && joining_misses_member(replica) ? 0 : full;
}

// A full member blocks a newcomer if it cannot write an admission, or if no other member can relay
// a strand (joining_may_pull_from).
static void report_full_member(struct replica *replica)
{
    struct joining_state *state = &replica->joining;
    unsigned full = state->phase == JOINING_TELLING ? find_full_member(replica) : 0;
    if (full == 0) {
        alarm_clear(&replica->alarms, ALARM_WAITING_FOR_MEMBERS, replica->actor);
        return;
    }
    (void)snprintf(state->phase_text, sizeof state->phase_text,
                   "joining as actor %u, waiting for actor %u, whose disk is full: if this lasts, "
                   "free that disk or retire actor %u",
                   (unsigned)replica->actor, full, full);
    alarm_raise(&replica->alarms, ALARM_WAITING_FOR_MEMBERS, replica->actor, "this node is %s",
                state->phase_text);
}

// This node does not dial its peers, which may be members of the backup's cluster. So it cannot see
// whether they were restored too, and each is a cluster of its own.
static void report_restored_alone(struct replica *replica)
{
    if (replica->config.peers_count == 0 || !joining_is_alone_since_restore(replica)) {
        alarm_clear(&replica->alarms, ALARM_RESTORED_ALONE, 0);
        return;
    }
    alarm_raise(&replica->alarms, ALARM_RESTORED_ALONE, 0,
                "this node founded a new cluster from a backup, and none of its peers has joined. "
                "Restore on one machine only: stop all others, then start them with empty data "
                "directories. For a trial or a single node, start it without peers");
}

static void joining_describe(struct replica *replica)
{
    struct joining_state *state = &replica->joining;
    char *text = state->phase_text;
    size_t size = sizeof state->phase_text;
    switch (state->phase) {
    case JOINING_NOT:
        if (replica->actor == 0) { // may_found
            return;
        }
        (void)snprintf(text, size, "%s",
                       !joining_knows_members(replica)
                           ? "member, fetching lost events about the other members again"
                       : state->catch_up.is_pending
                           ? "member, fetching the events from before it joined: it serves reads "
                             "once it has them from another member"
                           : "member");
        return;
    case JOINING_ASKING:
        message_format(text, size, "asking to be admitted as a new actor%s%s",
                       state->told[0] != '\0' ? ": " : "", state->told);
        return;
    case JOINING_BECOMING:
        (void)snprintf(text, size, "becoming actor %u", (unsigned)state->become.actor);
        return;
    case JOINING_TELLING:
        if (joining_is_settling(replica)) { // knows_everybody, is_known_to_all
            return;
        }
        message_format(text, size, "actor %u, waiting for its admission%s%s",
                       (unsigned)state->become.actor, state->told[0] != '\0' ? ": " : "",
                       state->told);
        return;
    }
}

void joining_report(struct replica *replica)
{
    joining_describe(replica);
    report_full_member(replica);
    report_restored_alone(replica);
}
