// Gives the marked groups their turns. The holders of a group have their turn after its deliveries.

#include "proto/base/planted.h"
#include "server/durable/handover.h"
#include "server/durable/holders.h"

static void run_turn(struct hosting *hosting)
{
    if (hosting->has_lower_limits) {
        hosting->has_lower_limits = false;
        holders_unseat_waiting(hosting);
    }
    host_skip_removals(hosting);
    if (!handover_begin_turn(hosting) || !host_turn(hosting)) {
        return;
    }
    struct instant due = hosting->has_leased ? holders_turn(hosting) : INSTANT_NEVER;
    due = instant_earlier(due, retries_turn(hosting));
    host_arm(hosting, instant_earlier(due, handover_end_turn(hosting)));
    if (IS_CHECKED) {
        group_check(hosting->group);
    }
}

// Marks the groups whose readers have new items.
static void mark_readers(struct groups *groups)
{
    struct list_node *link;
    while ((link = list_first(&groups->service->ready_inside)) != NULL) {
        list_remove(link);
        host_mark(container_of(link, struct session, ready_link)->owner);
    }
}

void groups_turn(struct groups *groups, bool has_all_news, struct event_id branch)
{
    struct list_node due; // each group gets one turn, and marks itself if it needs another
    struct list_node *link;
    if (groups->is_over) {
        return;
    }
    groups->has_all_news = has_all_news;
    groups->branch = branch;
    mark_readers(groups);
    groups_take_removals(groups);
    followers_turn(groups);
    list_init(&due);
    for (int i = 0; i < HOSTS_PER_TURN_MAX && (link = list_first(&groups->ready)) != NULL; i++) {
        list_remove(link);
        list_append(&due, link);
    }
    while ((link = list_first(&due)) != NULL) {
        list_remove(link);
        run_turn(container_of(link, struct hosting, ready_link));
    }
    if (!list_is_empty(&groups->ready)) {
        groups->service->has_unsent = true;
        service_wake(groups->service);
    }
}
