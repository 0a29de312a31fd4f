// The nodes agree on a hand-over through the checkpoints alone. A coordinator that has made
// progress marks its checkpoints as active. When another node ranks highest, it
// stops delivering, and writes all leases into a checkpoint without that mark. The next coordinator
// waits for that checkpoint while it has a link to the writer.
//
// The nodes notice a change at different moments, and may disagree for good. So both sides wait
// only for HANDOVER_MS, and then coordinate side by side, which repeats events but loses none.

#include "server/durable/handover.h"

#include "proto/base/planted.h"
#include "proto/model/subscriptions/checkpoint_tail.h"
#include "server/durable/coordinators.h"
#include "server/durable/holders.h"

enum {
    HANDOVER_MS = 3000,
    REQUESTED_LATELY_MS = 500, // a refused request is repeated much sooner
    NEWS_POLL_MS = 2,
    LINKING_MS = 30000,
};

static struct instant now_of(const struct hosting *hosting)
{
    return hosting->groups->service->now;
}

static bool has_attached(const struct hosting *hosting)
{
    return hosting->recipients_count > hosting->holders_count;
}

static struct instant unused_at(const struct hosting *hosting)
{
    return instant_add(hosting->handover.requested_at, duration_ms(HOST_IDLE_MS));
}

static bool is_in_use(const struct hosting *hosting)
{
    return has_attached(hosting) || !list_is_empty(&hosting->jobs) ||
           hosting->sleeping_jobs.first ||
           (hosting->has_leased && !instant_reached(unused_at(hosting), now_of(hosting)));
}

// Whether parked copies, or the removals of finished retry copies, are still to be written.
static bool is_finishing(const struct hosting *hosting)
{
    return !list_is_empty(&hosting->parkings) || !retries_are_settled(hosting);
}

// Whether the log has all that the group knows.
static bool is_written(const struct hosting *hosting)
{
    return !hosting->handover.is_announced && !hosting->checkpoint && !is_finishing(hosting) &&
           group_is_saved(hosting->group);
}

// Nothing says how much of the rate limit an earlier coordinator has used. It has stopped when the
// ranking changed or this node started, unless this group has had to wait for it. A request for a
// foreign group shows that the ranking has changed at the asking node, which may be the first.
static void follow_rival(struct hosting *hosting)
{
    struct durable *durable = hosting->durable;
    struct instant ranked_at = hosting->groups->ranked_at;
    if (hosting->handover.is_foreign) {
        if (instant_reached(durable->foreign_at, ranked_at)) {
            durable->foreign_at = now_of(hosting);
        }
        ranked_at = durable->foreign_at;
    }
    if (hosting->handover.has_met_rival) {
        group_follow_rival(hosting->group, now_of(hosting));
    } else if (!instant_reached(ranked_at, durable->rate_set_at)) {
        group_follow_rival(hosting->group, ranked_at);
    }
    hosting->handover.has_met_rival = false;
}

static void enter_state(struct hosting *hosting, enum handover_state state)
{
    hosting->handover.state = state;
    hosting->handover.until =
        instant_add(now_of(hosting), node_timeout(hosting->groups->service->node, HANDOVER_MS));
    group_pause(hosting->group, state != HANDOVER_COORDINATING);
    if (state == HANDOVER_COORDINATING) {
        follow_rival(hosting);
    }
}

// --- Taking over -------------------------------------------------------------------------------

// Returns the id of the newest checkpoint of another node if it is active, and else the none id.
static struct event_id find_rival_mark(const struct hosting *hosting)
{
    const uint16_t own = node_actor(hosting->groups->service->node);
    struct event_id id = {0};
    struct event_id mark = {0};
    struct bytes tail;
    while (subscription_fold_next_tail(hosting->durable->fold, &id, &tail)) {
        struct tail_head head;
        struct bytes runs;
        if (id.actor != own) {
            mark = tail_open(tail, &head, &runs) && head.is_active ? id : (struct event_id){0};
        }
    }
    return mark;
}

// A node that has just started gets the requests of its first linked member, while the link to the
// previous coordinator may still be coming up.
static bool may_be_alive(const struct groups *groups, uint16_t actor)
{
    struct instant linked_by =
        instant_add(groups->started_at, node_timeout(groups->service->node, LINKING_MS));
    return coordinators_has_member(groups->coordinators, actor) ||
           indirect_members_has(&groups->coordinators->indirect, actor) ||
           (!instant_reached(linked_by, groups->service->now) &&
            version_vector_get(&groups->coordinators->lost, actor) == 0);
}

// A node that has crashed leaves its mark. That must not hold the group up when the node is back.
// The last checkpoint of a node with a lasting backlog would come too late to wait for it.
static bool has_active_rival(const struct hosting *hosting)
{
    const struct durable *durable = hosting->durable;
    const struct event_id mark = find_rival_mark(hosting);
    return !event_id_is_none(mark) && event_id_compare(mark, durable->passed_mark) != 0 &&
           durable->waited_ranking != hosting->groups->ranking &&
           !coordinators_sends_late(hosting->groups->coordinators, mark.actor) &&
           may_be_alive(hosting->groups, mark.actor) && !IS_PLANTED(PLANTED_HANDOVER_UNAWAITED);
}

// A member that has just started does not know yet who has coordinated while it was away.
static bool is_informed(const struct groups *groups)
{
    const struct service *service = groups->service;
    struct instant linked_by =
        instant_add(groups->started_at, node_timeout(service->node, HANDOVER_MS));
    return groups->has_all_news && !groups->coordinators->lacks_history &&
           (writer_may_write(groups) || !service_has_other_members(groups->service) ||
            instant_reached(linked_by, service->now) || IS_PLANTED(PLANTED_HANDOVER_UNAWAITED));
}

bool handover_is_under_way(const struct hosting *hosting)
{
    return hosting->handover.state != HANDOVER_COORDINATING ||
           (host_awaits_inherited(hosting) &&
            !instant_reached(hosting->handover.until, now_of(hosting)));
}

static void await_predecessor(struct hosting *hosting)
{
    bool is_late = instant_reached(hosting->handover.until, now_of(hosting));
    const bool has_rival = has_active_rival(hosting);
    hosting->handover.has_met_rival |= has_rival;
    if (is_late) {
        hosting->durable->waited_ranking = hosting->groups->ranking;
    }
    if (is_late || (is_informed(hosting->groups) && !has_rival)) {
        hosting->durable->passed_mark = find_rival_mark(hosting);
        enter_state(hosting, HANDOVER_COORDINATING);
    }
}

// --- Giving up ---------------------------------------------------------------------------------

static void yield_group(struct hosting *hosting)
{
    enter_state(hosting, HANDOVER_YIELDED);
    holders_refuse_jobs(hosting);
    host_dismiss_attached(hosting); // a later acknowledgement would miss the last checkpoint
    reader_note(hosting);
    group_look_at_records(hosting->group, now_of(hosting));
    group_flush(hosting->group);
}

// Returns false if the group is closed.
static bool end_yielding(struct hosting *hosting)
{
    const struct handover *handover = &hosting->handover;
    struct instant now = now_of(hosting);
    if (hosting->groups->is_resigning || !instant_reached(handover->until, now)) {
        return true;
    }
    if (has_attached(hosting) ||
        !instant_reached(instant_add(handover->requested_at, duration_ms(REQUESTED_LATELY_MS)),
                         now)) {
        enter_state(hosting, HANDOVER_COORDINATING);
    } else if (is_written(hosting)) {
        host_close(hosting, 0, 0, "");
        return false;
    }
    return true;
}

// --- Turns -------------------------------------------------------------------------------------

// A group that was opened for another node's clients stays, whatever this node's ranking says.
static void follow_ranking(struct hosting *hosting)
{
    struct handover *handover = &hosting->handover;
    const struct groups *groups = hosting->groups;
    bool was_own = handover->ranking != 0 && !handover->is_foreign;
    handover->ranking = groups->ranking;
    handover->is_foreign =
        coordinators_choose(groups->coordinators, durable_name(hosting->durable)) != 0;
    if (handover->state == HANDOVER_YIELDED) {
        if (!handover->is_foreign && !groups->is_resigning) {
            enter_state(hosting, HANDOVER_AWAITING);
        }
    } else if (groups->is_resigning || (was_own && handover->is_foreign)) {
        yield_group(hosting);
    }
}

bool handover_begin_turn(struct hosting *hosting)
{
    struct handover *handover = &hosting->handover;
    bool has_news = handover->has_news || handover->ranking != hosting->groups->ranking;
    if (handover->state == HANDOVER_NEW) {
        enter_state(hosting, HANDOVER_AWAITING);
    }
    // Without memory the attempts are forgotten, unless a later turn has memory.
    handover->has_news = handover->has_news && host_inherit(hosting) != 0;
    if (handover->ranking != hosting->groups->ranking) {
        follow_ranking(hosting);
    }
    if (handover->state == HANDOVER_COORDINATING) {
        if (handover->is_foreign && hosting->holders_count > 0 && !is_in_use(hosting)) {
            yield_group(hosting);
        } else if (!handover->is_foreign && has_news && has_active_rival(hosting)) {
            enter_state(hosting, HANDOVER_AWAITING);
        }
    }
    if (handover->state == HANDOVER_AWAITING) {
        await_predecessor(hosting);
    }
    group_look_at_records(hosting->group, now_of(hosting));
    // A checkpoint that this turn writes must have the right mark already.
    handover->is_active =
        service_has_other_members(hosting->groups->service) && !hosting->definition.is_transient &&
        (handover->state == HANDOVER_YIELDED ? handover->is_announced && is_finishing(hosting)
                                             : is_in_use(hosting));
    return handover->state != HANDOVER_YIELDED || end_yielding(hosting);
}

static void ask_for_mark(struct hosting *hosting)
{
    struct handover *handover = &hosting->handover;
    bool has_state = !group_is_saved(hosting->group) ||
                     (has_attached(hosting) && group_counts(hosting->group).in_flight > 0);
    bool is_wanted =
        handover->is_active ? !handover->is_announced && has_state : handover->is_announced;
    if (is_wanted && !handover->has_asked && !hosting->checkpoint) {
        handover->has_asked = true;
        group_repeat_checkpoint(hosting->group, now_of(hosting));
        host_mark(hosting);
    }
}

struct instant handover_end_turn(struct hosting *hosting)
{
    const struct handover *handover = &hosting->handover;
    struct instant now = now_of(hosting);
    if (!retries_are_awaited(hosting)) {
        group_forget_retries(hosting->group);
    }
    ask_for_mark(hosting);
    if (handover->state == HANDOVER_AWAITING && !is_informed(hosting->groups)) {
        return instant_add(now, duration_ms(NEWS_POLL_MS));
    }
    struct instant due = handover->until;
    if (!handover_is_under_way(hosting)) {
        due = handover->is_announced || handover->is_foreign ? unused_at(hosting) : INSTANT_NEVER;
    }
    return instant_earlier(instant_reached(due, now) ? INSTANT_NEVER : due,
                           group_records_due(hosting->group));
}

// --- All groups --------------------------------------------------------------------------------

void groups_note_ranking(struct groups *groups)
{
    groups->ranking++;
    if (service_has_other_members(groups->service)) {
        groups->ranked_at = groups->service->now;
    }
    LIST_FOR_EACH(&groups->hostings, link)
    {
        host_mark(container_of(link, struct hosting, link));
    }
}

void groups_resign(struct groups *groups)
{
    if (!groups->is_resigning) {
        groups->is_resigning = true;
        groups_note_ranking(groups);
    }
}

bool groups_are_handed_over(struct groups *groups)
{
    if (!groups->is_resigning || !list_is_empty(&groups->ready)) {
        return list_is_empty(&groups->hostings);
    }
    LIST_FOR_EACH(&groups->hostings, link)
    {
        const struct hosting *hosting = container_of(link, struct hosting, link);
        if (hosting->durable && !is_written(hosting)) {
            return false;
        }
    }
    return true;
}
