// A gap is the place at which a strand ends while other events wait for more of it. Its wait is
// counted in ticks, so that a pause of this process does not use it up. Once a gap is given up,
// further causes beyond it are skipped at once. Otherwise a strand that this node cannot take, such
// as a quarantined one, would delay all other strands again and again.

#include "server/cluster/cause_watch.h"

#include "proto/base/cluster_timeout.h"
#include "server/session/node.h"
#include "server/session/service_state.h"

#include <inttypes.h>
#include <stdlib.h>

enum { TICK_MS = 100, TRANSIT_MS_MAX = 32000 };

struct strand_gap {
    struct list_node link;
    struct cause_watch *watch;
    struct event_id head; // of the strand
    int64_t waited_ms;
    int64_t transit_ms; // of earlier waits, which ended because a message was on its way
    bool is_given_up;
    bool is_appending;
    struct append append;
};

static struct strand_gap *find_gap(struct cause_watch *watch, uint16_t actor)
{
    LIST_FOR_EACH(&watch->gaps, link)
    {
        struct strand_gap *gap = container_of(link, struct strand_gap, link);
        if (gap->head.actor == actor) {
            return gap;
        }
    }
    return NULL;
}

// Without memory, the next tick tries again.
static void add_gap(struct cause_watch *watch, uint16_t actor)
{
    struct strand_gap *gap = malloc(sizeof *gap);
    if (!gap) {
        return;
    }
    *gap = (struct strand_gap){
        .watch = watch,
        .head = {version_vector_get(store_port_vector(watch->service->port), actor), actor},
    };
    list_init(&gap->link);
    list_append(&watch->gaps, &gap->link);
}

static void gap_free(struct strand_gap *gap)
{
    assert(!gap->is_appending);
    list_remove(&gap->link);
    free(gap);
}

// Whether the strand's actor is retired, and this node has all events up to its seal.
static bool is_at_seal(const struct strand_gap *gap)
{
    struct version_entry next = {.counter = gap->head.counter + 1, .actor = gap->head.actor};
    struct version_vector vector = {.entries = &next, .count = 1, .capacity = 1};
    store_port_cut_at_seals(gap->watch->service->port, &vector);
    return version_vector_get(&vector, gap->head.actor) <= gap->head.counter;
}

static void skip_causes(struct strand_gap *gap, uint64_t last)
{
    gap->is_appending = true;
    gap->append = (struct append){
        .kind = APPEND_SKIP_CAUSE,
        .actor = gap->head.actor,
        .first = gap->head.counter + 1,
        .last = last,
    };
    service_append(gap->watch->service, &gap->append, APPEND_OF_CAUSE_WATCH);
}

// May free the gap.
static void check_gap(struct strand_gap *gap, int64_t elapsed_ms)
{
    const struct service *service = gap->watch->service;
    uint16_t actor = gap->head.actor;
    uint64_t missing = version_vector_get(&store_port_causal(service->port)->missing, actor);
    if (gap->is_appending) {
        return;
    }
    if (version_vector_get(store_port_vector(service->port), actor) != gap->head.counter) {
        gap_free(gap);
        return;
    }
    if (missing == 0) {
        return;
    }
    gap->waited_ms += elapsed_ms;
    if (is_at_seal(gap) ||
        gap->waited_ms >= node_timeout_ms(service->node, CLUSTER_TIMEOUT_MS_DEFAULT)) {
        skip_causes(gap, missing);
    }
}

static void check_gaps(struct cause_watch *watch, int64_t elapsed_ms)
{
    LIST_FOR_EACH(&watch->gaps, link)
    {
        check_gap(container_of(link, struct strand_gap, link), elapsed_ms);
    }
}

// Most causes arrive within a millisecond, so only ticks add gaps.
static void tick(struct timer *timer)
{
    struct cause_watch *watch = container_of(timer, struct cause_watch, timer);
    const struct version_vector *missing = &store_port_causal(watch->service->port)->missing;
    check_gaps(watch, TICK_MS);
    for (uint32_t i = 0; i < missing->count; i++) {
        if (!find_gap(watch, missing->entries[i].actor)) {
            add_gap(watch, missing->entries[i].actor);
        }
    }
    service_wake(watch->service);
}

void cause_watch_init(struct cause_watch *watch, struct service *service)
{
    *watch = (struct cause_watch){.service = service, .timer.expired = tick};
    list_init(&watch->gaps);
}

void cause_watch_deinit(struct cause_watch *watch)
{
    cause_watch_stop(watch);
    LIST_FOR_EACH(&watch->gaps, link)
    {
        gap_free(container_of(link, struct strand_gap, link));
    }
}

void cause_watch_turn(struct cause_watch *watch)
{
    struct service *service = watch->service;
    if (store_port_causal(service->port)->missing.count == 0) {
        return;
    }
    check_gaps(watch, 0);
    if (!timer_is_set(&watch->timer) &&
        timer_set(&service->timers, &watch->timer,
                  instant_add(service->now, duration_ms(TICK_MS)))) {
        service_wake(service);
    }
}

void cause_watch_stop(struct cause_watch *watch)
{
    timer_clear(&watch->service->timers, &watch->timer);
}

void cause_watch_note_link(struct cause_watch *watch)
{
    LIST_FOR_EACH(&watch->gaps, link)
    {
        struct strand_gap *gap = container_of(link, struct strand_gap, link);
        gap->waited_ms = gap->is_given_up ? 0 : gap->waited_ms;
        gap->is_given_up = false;
    }
}

void cause_watch_note_transit(struct cause_watch *watch, uint16_t actor)
{
    struct strand_gap *gap = find_gap(watch, actor);
    if (gap && !gap->is_given_up && gap->transit_ms < TRANSIT_MS_MAX) {
        gap->transit_ms += gap->waited_ms;
        gap->waited_ms = 0;
    }
}

void cause_watch_appended(struct append *append)
{
    struct strand_gap *gap = container_of(append, struct strand_gap, append);
    struct service *service = gap->watch->service;
    gap->is_appending = false;
    if (append->result != 0) {
        gap_free(gap); // the strand has grown, or the next tick begins again
        return;
    }
    // Events after a seal are not part of the cluster's log, so they are not reported.
    if (!gap->is_given_up && !is_at_seal(gap)) {
        gap->is_given_up = true;
        counter_add(&service->counters->metrics.causes_skipped, 1);
        service_log(service, LOG_WARNING,
                    "the events of actor %u from %" PRIu64 " to %" PRIu64
                    " have not arrived within cluster_timeout, so readers get later events "
                    "without these causes; see `weir cluster status`",
                    append->actor, append->first, append->last);
    }
}
