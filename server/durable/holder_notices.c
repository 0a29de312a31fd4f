// One answer to a TAKE carries each notice of removed events. That answer may be lost, so the group
// keeps the notice for a repetition. An empty answer leaves no holder that could keep it.

#include <stdlib.h>

#include "server/durable/holders.h"

enum { SPARE_NOTICES_MAX = 256 }; // of a group, besides one for each of its holders

struct told_notice {
    struct tree_node by_holder; // of hosting.told; `low` is the holder's number
    struct list_node link;      // of hosting.told_queue
    struct kept_notice kept;
    struct instant until;
};

static struct told_notice *told_find(struct hosting *hosting, uint64_t holder)
{
    struct tree_node *node = tree_at_or_below(&hosting->told, 0, holder);
    return node && node->low == holder ? container_of(node, struct told_notice, by_holder) : NULL;
}

static void told_free(struct hosting *hosting, struct told_notice *told)
{
    tree_remove(&hosting->told, &told->by_holder);
    list_remove(&told->link);
    hosting->told_count--;
    kept_notice_deinit(&told->kept);
    free(told);
}

// Forgets the oldest notices whose holders have left.
static void make_room(struct hosting *hosting)
{
    while (hosting->told_count >= hosting->holders_count + SPARE_NOTICES_MAX) {
        struct told_notice *told = container_of(hosting->told_queue.next, struct told_notice, link);
        uint64_t holder = told->by_holder.low;
        struct tree_node *node = tree_at_or_below(&hosting->holders, 0, holder);
        if (node && node->low == holder) {
            list_remove(&told->link);
            list_append(&hosting->told_queue, &told->link);
        } else {
            told_free(hosting, told);
        }
    }
}

// Without memory, a repetition lacks the notice.
static void keep_notice(struct hosting *hosting, uint64_t holder, const struct gone_notice *notice)
{
    struct told_notice *told = calloc(1, sizeof *told);
    if (!told || kept_notice_set(&told->kept, notice)) {
        free(told);
        return;
    }
    struct told_notice *earlier = told_find(hosting, holder);
    if (earlier) {
        told_free(hosting, earlier);
    }
    make_room(hosting);
    told->by_holder.low = holder;
    told->until =
        instant_add(hosting->groups->service->now, duration_ms(hosting->definition.ack_wait_ms));
    tree_insert(&hosting->told, &told->by_holder);
    list_init(&told->link);
    list_append(&hosting->told_queue, &told->link);
    hosting->told_count++;
}

void holder_add_notice(const struct holder *holder, struct kept_notice *gone)
{
    struct hosting *hosting = holder->hosting;
    kept_notice_deinit(gone);
    *gone = hosting->take_notice;
    hosting->take_notice = (struct kept_notice){0};
    if (holder->is_collector) {
        return; // its TAKE cannot be repeated
    }
    bool is_new = gone->notice.names.length > 0;
    const struct told_notice *told = told_find(hosting, holder->by_number.low);
    if (told && !instant_reached(told->until, hosting->groups->service->now)) {
        (void)!kept_notice_merge(gone, &told->kept.notice);
    }
    if (is_new) {
        keep_notice(hosting, holder->by_number.low, &gone->notice);
    }
}

void holders_forget_notices(struct hosting *hosting)
{
    kept_notice_deinit(&hosting->take_notice);
    LIST_FOR_EACH(&hosting->told_queue, link)
    {
        told_free(hosting, container_of(link, struct told_notice, link));
    }
}
