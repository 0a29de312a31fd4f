// A gap is the place at which a strand ends while other events wait for more of it. Its wait is
// counted in ticks, so that a pause of this process does not use it up. Once a gap is given up,
// further causes beyond it are skipped at once. Otherwise a strand that this node cannot take, such
// as a quarantined one, would delay all other strands again and again.
//
// A cause is given up only if that helps. It does not while the cause may be on a slow line, or
// while only the events of unreachable members wait. Each of these ends after PATIENCE_MS_MAX. A
// node with a full disk cannot fetch the cause, so its wait begins when it has room.

#include "server/cluster/cause_watch.h"

#include "proto/base/cluster_timeout.h"
#include "replication/fitness.h"
#include "server/cluster/cluster_state.h"

#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>

enum { TICK_MS = 100, PATIENCE_MS_MAX = 32000 };

struct strand_gap {
    struct list_node link;
    struct cause_watch *watch;
    struct event_id head; // of the strand
    int64_t waited_ms;    // in all
    int64_t needed_ms;    // while others needed the cause, since it was last in transit
    int64_t unneeded_ms;
    int64_t transit_ms;
    bool is_given_up;
    bool is_appending;
    struct append append;
};

// The node at one tick.
struct situation {
    bool is_full;
    bool is_line_busy; // a backlog is coming over a slow line
    bool is_needed;    // a reachable member's events wait, or the series, or this node's produces
};

static struct service *service_of(const struct cause_watch *watch)
{
    return watch->cluster->service;
}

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
        .head = {version_vector_get(store_port_vector(service_of(watch)->port), actor), actor},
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
    store_port_cut_at_seals(service_of(gap->watch)->port, &vector);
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
    service_append(service_of(gap->watch), &gap->append, APPEND_OF_CAUSE_WATCH);
}

static bool is_reachable(const struct replica *replica, uint16_t actor)
{
    const struct indirect_members indirect = replica_indirect_members(replica);
    struct replica_link links[LINKS_MAX];
    for (uint32_t i = replica_links(replica, links); i > 0; i--) {
        if (links[i - 1].actor == actor) {
            return true;
        }
    }
    return actor >= SERIES_ACTOR_MIN || indirect_members_has(&indirect, actor);
}

// Whether the strand, or the request for it, may be waiting behind another member's backlog. The
// links of an indirect member are unknown, so any writer may be behind it.
static bool is_on_far_line(const struct strand_gap *gap)
{
    const struct replica *replica = gap->watch->cluster->replica;
    return replica_sees_slow_line(replica) &&
           (is_reachable(replica, gap->head.actor) || replica_indirect_members(replica).count > 0);
}

static void count_tick(struct strand_gap *gap, const struct situation *situation)
{
    if (gap->is_given_up || situation->is_full) {
        return;
    }
    gap->waited_ms += TICK_MS;
    if ((situation->is_line_busy || is_on_far_line(gap)) && gap->transit_ms < PATIENCE_MS_MAX) {
        gap->transit_ms += MAX(gap->needed_ms, 0) + TICK_MS;
        gap->needed_ms = 0;
    } else if (situation->is_needed) {
        gap->needed_ms += TICK_MS;
    } else {
        gap->unneeded_ms += TICK_MS;
    }
}

// `situation` is NULL between ticks. May free the gap.
static void check_gap(struct strand_gap *gap, const struct situation *situation)
{
    const struct service *service = service_of(gap->watch);
    const int64_t timeout_ms = node_timeout_ms(service->node, CLUSTER_TIMEOUT_MS_DEFAULT);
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
    if (situation) {
        count_tick(gap, situation);
    }
    if (gap->waited_ms >= timeout_ms) {
        (void)!version_vector_raise(&gap->watch->overdue, actor, missing); // or at the next tick
    }
    if (is_at_seal(gap) || gap->is_given_up || gap->needed_ms >= timeout_ms ||
        gap->unneeded_ms >= PATIENCE_MS_MAX) {
        skip_causes(gap, missing);
    }
}

static void check_gaps(struct cause_watch *watch, const struct situation *situation)
{
    LIST_FOR_EACH(&watch->gaps, link)
    {
        check_gap(container_of(link, struct strand_gap, link), situation);
    }
}

static void note_space_changes(struct cause_watch *watch)
{
    uint64_t changes = store_space_changes(service_of(watch)->node->store);
    if (changes == watch->space_changes) {
        return;
    }
    watch->space_changes = changes;
    LIST_FOR_EACH(&watch->gaps, link)
    {
        struct strand_gap *gap = container_of(link, struct strand_gap, link);
        gap->is_given_up = false;
        gap->waited_ms = gap->needed_ms = gap->unneeded_ms = -TICK_MS; // a tick may be due at once
    }
}

// Finds the strands whose first held-back event has waited since the last tick. Returns whether
// there is one. Without memory, they seem to wait for less.
static bool find_waiting_strands(struct cause_watch *watch, struct situation *situation)
{
    const struct store_port *port = service_of(watch)->port;
    const struct version_vector *stored = store_port_vector(port);
    bool has_waited = false;
    for (uint32_t i = 0; i < stored->count; i++) {
        uint16_t actor = stored->entries[i].actor;
        uint64_t shown = version_vector_get(store_port_shown(port), actor);
        uint64_t first = shown < stored->entries[i].counter ? shown + 1 : 0;
        if (first != 0 && first == version_vector_get(&watch->waiting, actor)) {
            has_waited = true;
            situation->is_needed |= actor == node_actor(watch->cluster->node) ||
                                    is_reachable(watch->cluster->replica, actor);
        }
        (void)!version_vector_set(&watch->waiting, actor, first);
    }
    return has_waited;
}

// Most causes arrive within a millisecond, so only ticks add gaps.
static void tick(struct timer *timer)
{
    struct cause_watch *watch = container_of(timer, struct cause_watch, timer);
    struct service *service = service_of(watch);
    const struct version_vector *missing = &store_port_causal(service->port)->missing;
    struct situation situation = {.is_line_busy = watch->has_slow_message};
    watch->has_slow_message = false;
    if (find_waiting_strands(watch, &situation)) {
        situation.is_full = store_refusal(service->node->store, NULL) == ERR_FULL;
        situation.is_line_busy |= replica_fetches_slowly(watch->cluster->replica);
        situation.is_needed |= missing_causes_are_held_back(service);
        cluster_ask_what_is_shown(watch->cluster);
    }
    version_vector_drop_covered(&watch->overdue, store_port_shown(service->port));
    note_space_changes(watch);
    check_gaps(watch, &situation);
    for (uint32_t i = 0; i < missing->count; i++) {
        if (!find_gap(watch, missing->entries[i].actor)) {
            add_gap(watch, missing->entries[i].actor);
        }
    }
    service_wake(service);
}

void cause_watch_init(struct cause_watch *watch, struct cluster *cluster)
{
    *watch = (struct cause_watch){.cluster = cluster, .timer.expired = tick};
    list_init(&watch->gaps);
}

void cause_watch_deinit(struct cause_watch *watch)
{
    cause_watch_stop(watch);
    LIST_FOR_EACH(&watch->gaps, link)
    {
        gap_free(container_of(link, struct strand_gap, link));
    }
    version_vector_deinit(&watch->waiting);
    version_vector_deinit(&watch->overdue);
}

void cause_watch_turn(struct cause_watch *watch)
{
    struct service *service = service_of(watch);
    if (store_port_causal(service->port)->missing.count == 0) {
        return;
    }
    note_space_changes(watch);
    check_gaps(watch, NULL);
    if (!timer_is_set(&watch->timer) &&
        timer_set(&service->timers, &watch->timer,
                  instant_add(service->now, duration_ms(TICK_MS)))) {
        service_wake(service);
    }
}

void cause_watch_stop(struct cause_watch *watch)
{
    timer_clear(&service_of(watch)->timers, &watch->timer);
}

void cause_watch_note_link(struct cause_watch *watch)
{
    LIST_FOR_EACH(&watch->gaps, link)
    {
        struct strand_gap *gap = container_of(link, struct strand_gap, link);
        if (gap->is_given_up) {
            gap->is_given_up = false;
            gap->needed_ms = gap->unneeded_ms = 0;
        }
    }
}

void cause_watch_note_transit(struct cause_watch *watch)
{
    watch->has_slow_message = timer_is_set(&watch->timer);
}

bool cause_watch_is_overdue(const struct cause_watch *watch, uint16_t actor)
{
    const struct causal_view *view = store_port_causal(service_of(watch)->port);
    return version_vector_get(&view->skipped, actor) > 0 ||
           version_vector_get(&watch->overdue, actor) > version_vector_get(&view->shown, actor);
}

void cause_watch_report(const struct cause_watch *watch, struct event_id last)
{
    struct service *service = service_of(watch);
    counter_add(&service->counters->metrics.causes_skipped, 1);
    service_log(service, LOG_WARNING,
                "the events of actor %u from %" PRIu64 " to %" PRIu64
                " have not arrived within cluster_timeout, so readers get later events "
                "without these causes; see `weir cluster status`",
                last.actor, version_vector_get(store_port_shown(service->port), last.actor) + 1,
                last.counter);
}

void cause_watch_appended(struct append *append)
{
    struct strand_gap *gap = container_of(append, struct strand_gap, append);
    gap->is_appending = false;
    if (append->result != 0) {
        gap_free(gap); // the strand has grown, or the next tick begins again
        return;
    }
    // Events after a seal are not part of the cluster's log, so they are not reported.
    if (!gap->is_given_up && !is_at_seal(gap)) {
        gap->is_given_up = true;
        cause_watch_report(gap->watch, (struct event_id){append->last, append->actor});
    }
}
