// The notes of the members say which events they hold. A node that has let a wait time out is not
// waited for again until it has the events of that wait, so a sick node delays only the requests of
// one moment.

#include "server/cluster/member_waits.h"

#include <stdlib.h>

#include "replication/replica.h"
#include "replication/spread.h"
#include "server/cluster/cluster_state.h"
#include "server/session/call.h"
#include "server/session/node.h"
#include "server/session/service_state.h"

enum { WAITS_MAX = 4096 };

struct member_wait {
    struct list_node link;
    struct call *call;
    struct instant deadline;
    struct event_id own_last;     // MEMBERS_HOLD_OURS
    struct version_vector theirs; // the other kinds
};

static void timer_expired(struct timer *timer)
{
    service_wake(container_of(timer, struct member_waits, timer)->service);
}

void member_waits_init(struct member_waits *waits, struct service *service,
                       const struct replica *replica)
{
    *waits = (struct member_waits){.service = service, .replica = replica};
    waits->timer.expired = timer_expired;
    list_init(&waits->waits);
}

static void end_wait(struct member_waits *waits, struct member_wait *wait, enum wire_error error,
                     const char *text)
{
    if (error) {
        call_set_error(wait->call, error, text);
    }
    call_answer(waits->service->node, wait->call);
    list_remove(&wait->link);
    waits->count--;
    version_vector_deinit(&wait->theirs);
    free(wait);
}

void member_waits_shut_down(struct member_waits *waits)
{
    LIST_FOR_EACH(&waits->waits, link)
    {
        end_wait(waits, container_of(link, struct member_wait, link), WIRE_SHUTTING_DOWN,
                 TEXT_NODE_STOPPING);
    }
    timer_clear(&waits->service->timers, &waits->timer);
    version_vector_deinit(&waits->overdue_here);
}

// Includes the events that have just arrived here, because the groups may not have taken them yet.
// Leaves out those that this node will never take, such as the events after a seal.
static int find_theirs(const struct member_waits *waits, struct version_vector *theirs)
{
    const struct replica *replica = waits->replica;
    if (version_vector_copy(theirs, store_port_vector(waits->service->port))) {
        return ERR_MEMORY;
    }
    struct replica_link links[LINKS_MAX];
    uint32_t count = replica_links(replica, links);
    for (uint32_t i = 0; i < count; i++) {
        for (uint32_t k = 0; links[i].held && k < links[i].held->count; k++) {
            const struct version_entry *entry = &links[i].held->entries[k];
            uint64_t limit = replica_takes_up_to(replica, entry->actor);
            uint64_t last = entry->counter < limit ? entry->counter : limit;
            if (last > version_vector_get(theirs, entry->actor) &&
                version_vector_set(theirs, entry->actor, last)) {
                return ERR_MEMORY;
            }
        }
    }
    return 0;
}

void member_waits_take_call(struct member_waits *waits, struct call *call)
{
    struct service *service = waits->service;
    if (waits->count == WAITS_MAX) {
        call_refuse(service->node, call, WIRE_BUSY,
                    "too many commands wait for other nodes: try again, or use another node");
        return;
    }
    struct member_wait *wait = calloc(1, sizeof *wait);
    if (!wait) {
        call_refuse(service->node, call, WIRE_BUSY, TEXT_NO_MEMORY);
        return;
    }
    wait->call = call;
    wait->deadline = service_timeout_at(service, SPREAD_WAIT_MS);
    list_init(&wait->link);
    list_append(&waits->waits, &wait->link);
    waits->count++;
    if (call->awaited == MEMBERS_HOLD_OURS) {
        uint16_t actor = node_actor(service->node);
        wait->own_last = (struct event_id){
            .counter = version_vector_get(store_port_vector(service->port), actor), .actor = actor};
    } else if (find_theirs(waits, &wait->theirs)) {
        end_wait(waits, wait, WIRE_BUSY, TEXT_NO_MEMORY);
    }
}

// Workers wait here for each command, so they must not wait for a member that cannot get the event.
static bool is_own_event_spread(const struct member_waits *waits, struct event_id id)
{
    const struct spread spread = {.id = id,
                                  .full_members = FULL_MEMBERS_SKIPPED,
                                  .overdue = waits->overdue_there,
                                  .skips_copies = true};
    return id.counter == 0 || spread_is_complete(&spread, waits->replica);
}

// Overdue events count only while a linked member announces them: they may never come otherwise.
static bool lacks_overdue(const struct member_waits *waits, const struct member_wait *wait,
                          const struct version_vector *seen)
{
    for (uint32_t i = 0; i < waits->overdue_here.count; i++) {
        const struct version_entry *overdue = &waits->overdue_here.entries[i];
        uint64_t counter = version_vector_get(seen, overdue->actor);
        if (counter < overdue->counter &&
            counter < version_vector_get(&wait->theirs, overdue->actor)) {
            return true;
        }
    }
    return false;
}

static bool cannot_catch_up(const struct member_waits *waits, const struct member_wait *wait,
                            struct reason *why_out)
{
    const struct service *service = waits->service;
    return !version_vector_includes(store_port_vector(service->port), &wait->theirs) &&
           store_refusal(service->node->store, why_out) != 0;
}

static bool is_satisfied(const struct member_waits *waits, const struct member_wait *wait,
                         const struct version_vector *seen)
{
    if (wait->call->awaited == MEMBERS_HOLD_OURS) {
        return is_own_event_spread(waits, wait->own_last);
    }
    if (wait->call->awaited == WE_SHOW_THEIRS) {
        seen = store_port_shown(waits->service->port);
    }
    return version_vector_includes(seen, &wait->theirs) || lacks_overdue(waits, wait, seen);
}

static void note_overdue(struct member_waits *waits, struct member_wait *wait)
{
    if (wait->call->awaited == MEMBERS_HOLD_OURS) {
        waits->overdue_there = wait->own_last;
        return;
    }
    version_vector_deinit(&waits->overdue_here);
    waits->overdue_here = wait->theirs;
    wait->theirs = (struct version_vector){0};
}

static bool is_pause(const struct request *request)
{
    return request->kind == REQUEST_SUBSCRIPTIONS &&
           request->subscriptions.which == SUBSCRIPTIONS_TUNE &&
           request->subscriptions.tuning.values[TUNING_PAUSED] != 0;
}

// People pause a subscription before they touch its workers' data, so they must know if it may run.
static void warn_of_unpaused(const struct member_wait *wait, const struct cluster *cluster)
{
    struct member_names names = {0};
    struct replica_member member;
    while (member_names_next(&names, cluster, &member)) {
        if (!member.is_self &&
            !spread_has_reached(&(struct spread){.id = wait->own_last}, &member)) {
            member_names_add(&names, &member, "");
        }
    }
    if (names.count > 0) {
        struct reason text;
        reason_set(&text, 0,
                   "%u of %u members may not have heard of the pause, and can deliver jobs until "
                   "then: %.*s",
                   names.count, names.members, (int)names.text.length,
                   names.text.data ? (const char *)names.text.data : "");
        wait->call->reply.subscriptions.text = call_keep_text(wait->call, text.text);
    }
    buffer_deinit(&names.text);
}

static void answer_wait(struct member_waits *waits, struct member_wait *wait,
                        const struct cluster *cluster)
{
    if (is_pause(&wait->call->request)) {
        warn_of_unpaused(wait, cluster);
    }
    end_wait(waits, wait, 0, "");
}

void member_waits_turn(struct member_waits *waits, const struct cluster *cluster,
                       const struct version_vector *seen)
{
    struct service *service = waits->service;
    LIST_FOR_EACH(&waits->waits, link)
    {
        struct member_wait *wait = container_of(link, struct member_wait, link);
        struct reason why;
        if (cannot_catch_up(waits, wait, &why)) {
            end_wait(waits, wait, WIRE_DISK_FULL, why.text);
        } else if (is_satisfied(waits, wait, seen)) {
            answer_wait(waits, wait, cluster);
        } else if (instant_reached(wait->deadline, service->now)) {
            note_overdue(waits, wait);
            answer_wait(waits, wait, cluster);
        }
    }
    struct list_node *oldest = list_first(&waits->waits);
    if (!oldest) {
        timer_clear(&service->timers, &waits->timer);
    } else if (timer_set(&service->timers, &waits->timer,
                         container_of(oldest, struct member_wait, link)->deadline)) {
        service_wake(service);
    }
}
