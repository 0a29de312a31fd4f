// Under load some events are always on their way, so a backlog is measured in time. The watch takes
// a sample of the lacking events, and the next one when these have arrived. The delay is the age of
// the sample, or the time that the previous one took.
//
// Events that do not move are not a backlog. They are damaged or set aside, and readers stop
// waiting for them too (cause_watch.c). So no request is refused for ever.

#include "replication/backlog_watch.h"

#include <assert.h>
#include <stdlib.h>
#include <sys/param.h>

#include "proto/base/cluster_timeout.h"
#include "proto/base/code_probe.h"
#include "proto/model/numbered/numbered.h"
#include "replication/array.h"
#include "replication/fitness.h"
#include "replication/replica.h"
#include "replication/strand_flow.h"

// All are scaled by cluster_timeout.
enum {
    BRIEF_MS = 1000,
    LASTING_MS = CLUSTER_TIMEOUT_MS_DEFAULT,
    STUCK_MS = CLUSTER_TIMEOUT_MS_DEFAULT,
    STUCK_UNSEEN_MS = 10000, // if another member may be sending them, unseen by this node
    STUCK_MS_MAX = 32000,    // if their writer says that it is, or a member fetches slowly
    TRAILING_MS = 5000,
    ALARM_MS = 10000,
};

enum { LOOK_MS = 100 };

// The facts of a turn, and the links. In a large cluster, the links stand for all members.
struct look {
    const struct backlog_facts *facts;
    struct replica_link links[LINKS_MAX];
    uint32_t count;
    uint32_t half;
    bool is_needed; // the members that this node reaches are no majority without it
};

// --- Clocks ------------------------------------------------------------------------------------

static struct duration scaled_ms(const struct backlog_watch *watch, int64_t ms)
{
    return duration_ms(cluster_timeout_scale_ms(watch->cluster_timeout_ms, ms));
}

static bool has_passed(const struct backlog_watch *watch, struct instant since, int64_t ms)
{
    return instant_reached(instant_add(since, scaled_ms(watch, ms)), watch->now);
}

static bool is_running(const struct backlog_clock *clock)
{
    return clock->since.ns != INSTANT_NEVER.ns;
}

static bool is_delayed(const struct backlog_watch *watch, const struct backlog_clock *clock,
                       int64_t ms)
{
    return is_running(clock) &&
           (clock->previous.ns >= scaled_ms(watch, ms).ns || has_passed(watch, clock->since, ms));
}

static enum backlog_level level_of(const struct backlog_watch *watch,
                                   const struct backlog_clock *clock)
{
    if (is_delayed(watch, clock, LASTING_MS)) {
        return BACKLOG_LASTING;
    }
    return is_delayed(watch, clock, BRIEF_MS) ? BACKLOG_BRIEF : BACKLOG_NONE;
}

// The first events of a sample are as old as the sample before it.
static bool has_two_late_samples(const struct backlog_watch *watch,
                                 const struct backlog_clock *clock)
{
    return is_running(clock) && clock->has_grown &&
           clock->previous.ns >= scaled_ms(watch, BRIEF_MS).ns &&
           has_passed(watch, clock->since, BRIEF_MS);
}

static enum backlog_level level_to_send(const struct backlog_watch *watch)
{
    if (has_two_late_samples(watch, &watch->sending) ||
        has_two_late_samples(watch, &watch->spreading)) {
        return BACKLOG_LASTING;
    }
    return MAX(level_of(watch, &watch->sending), level_of(watch, &watch->spreading));
}

static void clock_stop(struct backlog_clock *clock)
{
    clock->since = INSTANT_NEVER;
    clock->previous.ns = 0;
}

static void clock_begin_sample(struct backlog_clock *clock, struct instant now)
{
    int64_t took_ns = is_running(clock) ? now.ns - clock->since.ns : 0;
    clock->has_grown = took_ns > clock->previous.ns + clock->previous.ns / 4;
    clock->previous.ns = took_ns;
    clock->since = now;
    clock->progress_at = now;
}

static void clock_note_progress(struct backlog_clock *clock, uint64_t progress, struct instant now)
{
    if (progress != clock->progress) {
        clock->progress = progress;
        clock->progress_at = now;
    }
}

static struct instant clock_deadline(const struct backlog_watch *watch,
                                     const struct backlog_clock *clock)
{
    if (!is_running(clock) || has_passed(watch, clock->since, LASTING_MS)) {
        return INSTANT_NEVER;
    }
    int64_t ms = has_passed(watch, clock->since, BRIEF_MS) ? LASTING_MS : BRIEF_MS;
    return instant_add(clock->since, scaled_ms(watch, ms));
}

// --- Who holds a strand ------------------------------------------------------------------------

static uint64_t held_at(const struct replica_link *link, uint16_t actor)
{
    return link->held ? version_vector_get(link->held, actor) : 0;
}

// Returns the highest counter of the strand that so many links hold, other than that of `except`.
static uint64_t held_by_links(const struct look *look, uint16_t actor, uint32_t needed,
                              uint16_t except)
{
    assert(needed > 0);
    uint64_t sorted[LINKS_MAX]; // descending
    uint32_t count = 0;
    for (uint32_t i = 0; i < look->count; i++) {
        if (look->links[i].actor == except) {
            continue;
        }
        uint64_t counter = held_at(&look->links[i], actor);
        uint32_t k = count++;
        for (; k > 0 && sorted[k - 1] < counter; k--) {
            sorted[k] = sorted[k - 1];
        }
        sorted[k] = counter;
    }
    return needed <= count ? sorted[needed - 1] : 0;
}

// A full member gets nothing. One that lags is left out only if every majority includes this node,
// because the other members then cannot do without its events anyway.
static bool is_awaited(const struct look *look, const struct replica_link *link)
{
    return !link->is_full && !(link->lags && look->is_needed);
}

// Returns the counter up to which a majority holds the strand, with this node and the writer. If
// too few members are awaited for that, all of them must hold it.
static uint64_t held_by_majority(const struct look *look, uint16_t actor)
{
    bool writer_counts = actor != look->facts->actor &&
                         replica_takes_up_to(look->facts->replica, actor) == UINT64_MAX;
    uint32_t needed = look->half - writer_counts;
    if (needed == 0) {
        return UINT64_MAX;
    }
    uint64_t lowest = UINT64_MAX;
    for (uint32_t i = 0; i < look->count; i++) {
        const struct replica_link *link = &look->links[i];
        if (link->actor != actor && is_awaited(look, link)) {
            lowest = MIN(lowest, held_at(link, actor));
        }
    }
    return MAX(lowest, held_by_links(look, actor, needed, actor));
}

// Whether this node is sending the strand to a member that a majority needs.
static bool has_chunks_in_flight(const struct look *look, uint16_t actor, uint64_t confirmed)
{
    const struct backlog_facts *facts = look->facts;
    for (uint32_t i = 0; i < look->count; i++) {
        const struct replica_link *link = &look->links[i];
        uint64_t held = held_at(link, actor);
        if (is_awaited(look, link) && held <= confirmed &&
            facts->sent_up_to(facts->context, link->id, actor) > held) {
            return true;
        }
    }
    return false;
}

// --- Sending -----------------------------------------------------------------------------------

static void watch_sending(struct backlog_watch *watch, const struct look *look)
{
    struct backlog_clock *clock = &watch->sending;
    uint16_t actor = watch->actor;
    uint64_t head = version_vector_get(look->facts->stored, actor);
    uint64_t replicated = held_by_majority(look, actor);
    replicated = replicated >= head ? UINT64_MAX : replicated;
    clock_note_progress(clock, replicated, watch->now);
    if (replicated < head && has_chunks_in_flight(look, actor, replicated)) {
        clock->progress_at = watch->now;
    }
    bool has_relay =
        replicated < head && (look->half > 1 || held_by_links(look, actor, 1, 0) > replicated);
    int64_t stuck_ms = has_relay ? STUCK_UNSEEN_MS : STUCK_MS;
    watch->is_own_stuck =
        (watch->is_own_stuck && has_passed(watch, clock->progress_at, STUCK_MS)) ||
        has_passed(watch, clock->progress_at,
                   replica_sees_slow_line(look->facts->replica) ? STUCK_MS_MAX : stuck_ms);
    if (replicated >= head || watch->is_own_stuck) {
        watch->replicated = UINT64_MAX;
        clock_stop(clock);
        return;
    }
    watch->replicated = replicated;
    if (!is_running(clock) || replicated >= watch->sending_sample) {
        watch->sending_sample = head;
        clock_begin_sample(clock, watch->now);
    }
}

// --- Spreading ---------------------------------------------------------------------------------

// With up to three members, the writer and this node are a majority. A majority wrote the series.
static bool needs_flow(const struct backlog_watch *watch, uint16_t actor)
{
    return watch->half > 1 && actor != watch->actor && actor < SERIES_ACTOR_MIN;
}

static struct strand_flow *find_flow(const struct backlog_watch *watch, uint16_t actor)
{
    return actor_find(watch->flows, sizeof *watch->flows, watch->flows_count, actor);
}

// Returns NULL without memory. The strand then counts as held, until the next attempt.
static struct strand_flow *find_or_add_flow(struct backlog_watch *watch, struct event_id head)
{
    uint32_t i = actor_index(watch->flows, sizeof *watch->flows, watch->flows_count, head.actor);
    if (i == watch->flows_count || watch->flows[i].actor != head.actor) {
        struct strand_flow *flows = array_insert(watch->flows, sizeof *flows, &watch->flows_count,
                                                 &watch->flows_capacity, i);
        if (!flows) {
            return NULL;
        }
        watch->flows = flows;
        strand_flow_init(&flows[i], head.actor, head.counter, watch->now);
    }
    return &watch->flows[i];
}

static bool does_writer_send(const struct look *look, uint16_t actor)
{
    for (uint32_t i = 0; i < look->count; i++) {
        if (look->links[i].actor == actor) {
            return look->links[i].sends_late;
        }
    }
    return false;
}

static void judge_standstill(const struct backlog_watch *watch, const struct look *look,
                             struct strand_flow *flow)
{
    if (flow->is_stuck) {
        return;
    }
    if (flow->confirmed >= replica_takes_up_to(look->facts->replica, flow->actor)) {
        flow->is_stuck = true;
    } else if (has_passed(watch, flow->moved_at, STUCK_UNSEEN_MS)) {
        flow->is_stuck =
            has_passed(watch, flow->moved_at, STUCK_MS_MAX) ||
            !(does_writer_send(look, flow->actor) || replica_sees_slow_line(look->facts->replica) ||
              has_chunks_in_flight(look, flow->actor, flow->confirmed));
    }
}

static void update_flows(struct backlog_watch *watch, const struct look *look)
{
    const struct version_vector *stored = look->facts->stored;
    for (uint32_t i = 0; i < stored->count; i++) {
        const struct event_id head = {stored->entries[i].counter, stored->entries[i].actor};
        struct strand_flow *flow =
            needs_flow(watch, head.actor) ? find_or_add_flow(watch, head) : NULL;
        if (flow) {
            strand_flow_confirm(flow, held_by_majority(look, head.actor), head.counter, watch->now);
            judge_standstill(watch, look, flow);
        }
    }
    watch->are_flows_stale = false;
}

static const struct strand_flow *find_lagging_flow(const struct backlog_watch *watch,
                                                   struct event_id id)
{
    const struct strand_flow *flow =
        needs_flow(watch, id.actor) ? find_flow(watch, id.actor) : NULL;
    if (!flow || flow->is_stuck || flow->confirmed >= id.counter) {
        return NULL;
    }
    // A job can overtake its event, which may then be lost with its writer.
    bool is_lost =
        id.counter > flow->newest.counter && has_passed(watch, flow->changed_at, STUCK_UNSEEN_MS);
    return is_lost ? NULL : flow;
}

static bool has_lagging_flow(const struct backlog_watch *watch, const struct version_vector *events)
{
    for (uint32_t i = 0; i < events->count; i++) {
        const struct version_entry entry = events->entries[i];
        if (find_lagging_flow(watch, (struct event_id){entry.counter, entry.actor})) {
            return true;
        }
    }
    return false;
}

// Without memory the node seems to have no backlog, until the next look.
static void watch_spreading(struct backlog_watch *watch, const struct look *look)
{
    if (is_running(&watch->spreading) && has_lagging_flow(watch, &watch->spreading_sample)) {
        return;
    }
    if (has_lagging_flow(watch, look->facts->shown) &&
        version_vector_copy(&watch->spreading_sample, look->facts->shown) == 0) {
        clock_begin_sample(&watch->spreading, watch->now);
    } else {
        clock_stop(&watch->spreading);
    }
}

// --- Fetching ----------------------------------------------------------------------------------

// A numbered request is answered only when its slot is visible, so a series counts by that.
static uint64_t head_here(const struct look *look, uint16_t actor)
{
    return version_vector_get(actor >= SERIES_ACTOR_MIN ? look->facts->shown : look->facts->stored,
                              actor);
}

// The event's own node has it too. If few others have it, the backlog is that node's.
static bool is_held_by_majority(const struct look *look, struct event_id id)
{
    return id.actor >= SERIES_ACTOR_MIN ||
           held_by_links(look, id.actor, look->half, id.actor) >= id.counter;
}

// Adds the events of one member's report to `lacking`. ERR_MEMORY.
static int add_lacking(struct backlog_watch *watch, const struct look *look,
                       const struct version_vector *report)
{
    for (uint32_t i = 0; i < report->count; i++) {
        struct event_id id = {report->entries[i].counter, report->entries[i].actor};
        uint64_t head = head_here(look, id.actor);
        if (id.counter <= head || id.actor == watch->actor ||
            version_vector_get(&watch->stuck, id.actor) == head + 1) {
            continue;
        }
        id.counter = MIN(id.counter, replica_takes_up_to(look->facts->replica, id.actor));
        if (id.counter > head && is_held_by_majority(look, id) &&
            version_vector_raise(&watch->lacking, id.actor, id.counter)) {
            return ERR_MEMORY;
        }
    }
    return 0;
}

static void drop_arrived(struct backlog_watch *watch, const struct look *look)
{
    struct version_vector *sample = &watch->fetching_sample;
    for (uint32_t i = sample->count; i-- > 0;) {
        const struct version_entry entry = sample->entries[i];
        if (head_here(look, entry.actor) >= entry.counter) {
            int err = version_vector_set(sample, entry.actor, 0);
            assert(err == 0);
        }
    }
}

// Without memory the node seems to lack less, until the next report.
static void read_reports(struct backlog_watch *watch, const struct look *look)
{
    uint32_t count = 0;
    version_vector_clear(&watch->lacking);
    for (uint32_t i = 0; i < look->count; i++) {
        if (look->links[i].held) {
            count++;
            (void)!add_lacking(watch, look, look->links[i].held);
        }
    }
    version_vector_cut(&watch->fetching_sample, &watch->lacking);
    bool is_returning = count > watch->reports_count && watch->reports_count <= look->half;
    bool is_complete = watch->fetching_sample.count == 0;
    watch->reports_count = count;
    if (is_returning || is_complete) {
        (void)!version_vector_copy(&watch->fetching_sample, &watch->lacking);
        watch->has_been_level |= watch->has_returned && !is_returning;
        watch->has_returned = is_returning;
    }
    if (watch->fetching_sample.count == 0) {
        watch->has_been_level |= count > look->half;
        watch->has_returned = false;
        clock_stop(&watch->fetching);
    } else if (is_complete) {
        clock_begin_sample(&watch->fetching, watch->now);
    }
}

// Returns a number that changes when the sample arrives, or the causes that it may wait for.
static uint64_t measure_progress(const struct backlog_watch *watch, const struct look *look)
{
    const struct version_vector *sample = &watch->fetching_sample;
    const struct version_vector *missing = look->facts->missing;
    uint64_t sum = 0;
    for (uint32_t i = 0; i < sample->count; i++) {
        sum += head_here(look, sample->entries[i].actor);
    }
    for (uint32_t i = 0; i < missing->count; i++) {
        sum += version_vector_get(look->facts->stored, missing->entries[i].actor);
    }
    return sum;
}

static void give_up_sample(struct backlog_watch *watch, const struct look *look)
{
    for (uint32_t i = 0; i < watch->fetching_sample.count; i++) {
        uint16_t actor = watch->fetching_sample.entries[i].actor;
        (void)!version_vector_set(&watch->stuck, actor, head_here(look, actor) + 1);
    }
    version_vector_clear(&watch->fetching_sample);
    watch->has_returned = false;
    clock_stop(&watch->fetching);
}

static void watch_fetching(struct backlog_watch *watch, const struct look *look)
{
    struct backlog_clock *clock = &watch->fetching;
    if (is_running(clock)) {
        drop_arrived(watch, look);
        clock_note_progress(clock, measure_progress(watch, look), watch->now);
        if (has_passed(watch, clock->progress_at, STUCK_MS)) {
            give_up_sample(watch, look);
        }
    }
    bool is_complete = is_running(clock) && watch->fetching_sample.count == 0;
    if (is_complete || look->facts->has_new_reports) {
        read_reports(watch, look);
        clock->progress = measure_progress(watch, look); // a changed sample is not progress
    }
}

// --- Trailing ----------------------------------------------------------------------------------

// Returns the counter that a majority holds without this node, or all linked members. If a minority
// cannot send its events, the others are not to blame.
static uint64_t held_by_others(const struct look *look, uint16_t actor)
{
    uint64_t counter = held_by_links(look, actor, MAX(MIN(look->half + 1, look->count), 1), 0);
    return MIN(counter, replica_takes_up_to(look->facts->replica, actor));
}

static bool lacks_trailing_sample(const struct backlog_watch *watch, const struct look *look)
{
    for (uint32_t i = 0; i < watch->trailing_sample.count; i++) {
        const struct version_entry entry = watch->trailing_sample.entries[i];
        uint64_t head = version_vector_get(look->facts->stored, entry.actor);
        if (head < entry.counter && head < held_by_others(look, entry.actor)) {
            return true;
        }
    }
    return false;
}

static void watch_trailing(struct backlog_watch *watch, const struct look *look)
{
    struct version_vector *sample = &watch->trailing_sample;
    if (lacks_trailing_sample(watch, look)) {
        return;
    }
    version_vector_clear(sample);
    for (uint32_t i = 0; i < look->count; i++) {
        const struct version_vector *report = look->links[i].held;
        for (uint32_t k = 0; report && k < report->count; k++) {
            const struct version_entry entry = report->entries[k];
            uint64_t head = version_vector_get(look->facts->stored, entry.actor);
            if (entry.counter > head && entry.actor != watch->actor &&
                version_vector_get(sample, entry.actor) == 0) {
                uint64_t counter = held_by_others(look, entry.actor);
                (void)!version_vector_raise(sample, entry.actor, counter > head ? counter : 0);
            }
        }
    }
    watch->trailing.since = sample->count > 0 ? watch->now : INSTANT_NEVER;
}

// --- Turns -------------------------------------------------------------------------------------

void backlog_watch_init(struct backlog_watch *watch, uint32_t cluster_timeout_ms)
{
    *watch = (struct backlog_watch){
        .cluster_timeout_ms = cluster_timeout_ms,
        .sending.since = INSTANT_NEVER,
        .replicated = UINT64_MAX,
        .spreading.since = INSTANT_NEVER,
        .fetching.since = INSTANT_NEVER,
        .trailing.since = INSTANT_NEVER,
        .look_at.ns = INT64_MIN,
    };
}

void backlog_watch_deinit(struct backlog_watch *watch)
{
    for (uint32_t i = 0; i < watch->flows_count; i++) {
        strand_flow_deinit(&watch->flows[i]);
    }
    free(watch->flows);
    version_vector_deinit(&watch->spreading_sample);
    version_vector_deinit(&watch->fetching_sample);
    version_vector_deinit(&watch->lacking);
    version_vector_deinit(&watch->stuck);
    version_vector_deinit(&watch->trailing_sample);
}

// The notes of indirect members are unknown, so these count as healthy.
static bool are_others_a_majority(const struct look *look)
{
    uint32_t count = replica_indirect_members(look->facts->replica).count;
    for (uint32_t i = 0; i < look->count; i++) {
        count += look->links[i].held && !look->links[i].lags;
    }
    return count > look->half;
}

void backlog_watch_turn(struct backlog_watch *watch, const struct backlog_facts *facts)
{
    struct look look;
    look.facts = facts;
    look.count = replica_links(facts->replica, look.links);
    look.half = MAX(MIN(facts->members_count, LINKS_WANTED + 1) / 2, 1);
    look.is_needed = look.count + replica_indirect_members(facts->replica).count <= look.half;
    watch->are_flows_stale |=
        facts->has_new_reports || look.count != watch->links_count || look.half != watch->half;
    watch->now = facts->now;
    watch->actor = facts->actor;
    watch->links_count = look.count;
    watch->half = look.half;
    watch->can_be_spared = are_others_a_majority(&look);

    bool is_look_due = instant_reached(watch->look_at, watch->now);
    watch_sending(watch, &look);
    watch_fetching(watch, &look);
    if (look.half > 1 && (watch->are_flows_stale || is_look_due)) {
        update_flows(watch, &look);
    }
    if (is_look_due) {
        watch->look_at = instant_add(watch->now, duration_ms(LOOK_MS));
        watch_spreading(watch, &look);
        watch_trailing(watch, &look);
    }
    watch->has_given_way =
        level_to_send(watch) == BACKLOG_LASTING && (watch->has_given_way || watch->can_be_spared);
}

struct instant backlog_watch_deadline(const struct backlog_watch *watch)
{
    struct instant due = instant_earlier(clock_deadline(watch, &watch->sending),
                                         clock_deadline(watch, &watch->fetching));
    return is_running(&watch->spreading) ? instant_earlier(due, watch->look_at) : due;
}

void backlog_watch_note_chunks(struct backlog_watch *watch, struct event_id last, uint64_t previous,
                               size_t bytes)
{
    uint32_t count = watch->flows_count;
    struct strand_flow *flow =
        needs_flow(watch, last.actor)
            ? find_or_add_flow(watch, (struct event_id){previous, last.actor})
            : NULL;
    if (flow) {
        strand_flow_add(flow, last.counter, bytes);
    }
    watch->are_flows_stale |= watch->flows_count != count;
}

void backlog_watch_note_transit(struct backlog_watch *watch, struct instant now)
{
    watch->fetching.progress_at = now;
}

// --- Verdicts ----------------------------------------------------------------------------------

void backlog_watch_fill_log_state(const struct backlog_watch *watch, struct replica_log_state *log)
{
    log->to_fetch = level_of(watch, &watch->fetching);
    log->to_send = level_to_send(watch);
    if (log->to_send == BACKLOG_LASTING && !watch->has_given_way) {
        log->to_send = BACKLOG_BRIEF;
    }
    log->is_far_behind =
        log->to_fetch == BACKLOG_LASTING || is_delayed(watch, &watch->trailing, TRAILING_MS);
}

// Once the majority has been late for a second, even a small rest would take too long.
bool backlog_watch_is_held(const struct backlog_watch *watch, struct event_id id)
{
    if (id.actor == watch->actor) {
        return id.counter <= watch->replicated;
    }
    const struct strand_flow *flow = find_lagging_flow(watch, id);
    return !flow || (strand_flow_is_nearly_confirmed(flow, id.counter, watch->now) &&
                     !is_delayed(watch, &watch->spreading, BRIEF_MS));
}

uint16_t backlog_watch_find_unheld(const struct backlog_watch *watch,
                                   const struct version_vector *events)
{
    for (uint32_t i = 0; i < events->count; i++) {
        const struct version_entry entry = events->entries[i];
        if (!backlog_watch_is_held(watch, (struct event_id){entry.counter, entry.actor})) {
            return entry.actor;
        }
    }
    return 0;
}

bool backlog_watch_is_unheld_long(const struct backlog_watch *watch, uint16_t actor)
{
    return is_delayed(watch, actor == watch->actor ? &watch->sending : &watch->spreading,
                      LASTING_MS);
}

// A member that stays a second behind still answers in time, so it passes produces on between its
// samples. One whose delay grows must expect that the next sample takes too long.
bool backlog_watch_is_fetching(const struct backlog_watch *watch)
{
    const struct backlog_clock *clock = &watch->fetching;
    CODE_PROBE(clock->has_grown && is_delayed(watch, clock, BRIEF_MS),
               "numbered produces wait because a backlog's delay grows");
    bool may_answer_late = clock->has_grown ? is_delayed(watch, clock, BRIEF_MS)
                                            : has_passed(watch, clock->since, BRIEF_MS);
    return may_answer_late || watch->has_returned || backlog_watch_is_fetching_long(watch);
}

bool backlog_watch_is_fetching_long(const struct backlog_watch *watch)
{
    return is_delayed(watch, &watch->fetching, LASTING_MS);
}

bool backlog_watch_should_step_back(const struct backlog_watch *watch)
{
    return watch->can_be_spared && (backlog_watch_is_fetching_long(watch) ||
                                    (watch->has_returned && !watch->has_been_level));
}

void backlog_watch_raise_alarm(const struct backlog_watch *watch, struct alarm_set *set)
{
    if (is_delayed(watch, &watch->sending, ALARM_MS)) {
        alarm_raise(
            set, ALARM_SEND_BACKLOG, 0,
            "this node has more new events than its links carry, so it refuses numbered "
            "produces until a majority has them. Send those to a node outside its site, and "
            "import with --replicas 2, or 3 among five members");
    }
}
