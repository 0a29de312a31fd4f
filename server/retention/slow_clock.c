// A node whose clock is behind its newest event does not know the time: it may have been off for
// days, or the earlier clock may have been ahead. So it changes no timestamp, and opens a misdating
// for its strand, and for the series while it stamps that.
//
// While the clock runs steadily, the node's own keeper measures ages correctly by it, whether it is
// right or not. The other keepers leave these events alone. Each step forward is added to the
// misdating's shift, and a step that makes up for the lag closes it. So do members that agree with
// the clock and do not doubt their own. Without either it stays open, and only its alarm ends.
//
// A quiet member may have the same wrong clock, and no event of its own that shows it. If it has
// started behind the events of another member, it joins the doubt instead of confirming the clock.

#include <inttypes.h>

#include "server/retention/retention_state.h"

#define DAY_MS ((uint64_t)24 * 3600 * 1000)
#define ALARM_MS (7 * DAY_MS)     // a clock that nobody sets for so long is probably right
#define DOWNTIME_MS (31 * DAY_MS) // a longer gap before a start counts as a step of the clock

enum {
    STEP_MS = 60000,      // a smaller step or difference is ignored
    AGREEMENT_MS = 30000, // a member that starts with the same wrong clock says so in this time
    REVIEW_MS = 500,
};

static uint64_t later_ms(uint64_t a_ms, uint64_t b_ms)
{
    return a_ms > b_ms ? a_ms : b_ms;
}

static uint64_t sum_ms(uint64_t a_ms, uint64_t b_ms)
{
    return a_ms > UINT64_MAX - b_ms ? UINT64_MAX : a_ms + b_ms;
}

static bool is_after(uint64_t a_ms, uint64_t b_ms)
{
    return a_ms > sum_ms(b_ms, STEP_MS);
}

// --- The table -----------------------------------------------------------------------------------

static bool is_open_at(const struct misdating *misdating, uint16_t owner)
{
    return misdating->behind_ms != 0 && misdating->owner == owner;
}

// Returns the owner's newest open misdating of the actor's strand, or NULL.
static const struct misdating *find_open(const struct slow_clock *clock, uint16_t owner,
                                         uint16_t actor)
{
    for (uint32_t i = clock->count; i-- > 0;) {
        if (is_open_at(&clock->misdatings[i], owner) && clock->misdatings[i].actor == actor) {
            return &clock->misdatings[i];
        }
    }
    return NULL;
}

static void drop_at(struct slow_clock *clock, uint32_t at)
{
    uint32_t rest = --clock->count - at;
    memmove(&clock->misdatings[at], &clock->misdatings[at + 1], rest * sizeof *clock->misdatings);
    memmove(&clock->sources[at], &clock->sources[at + 1], rest * sizeof *clock->sources);
}

// Joins the oldest two misdatings of one owner and strand, which only makes events expire later.
// Without such a pair the oldest misdating goes.
static void make_room(struct slow_clock *clock)
{
    for (uint32_t at = 1; at < clock->count; at++) {
        const struct misdating *next = &clock->misdatings[at];
        for (struct misdating *kept = clock->misdatings; kept < next; kept++) {
            if (kept->owner == next->owner && kept->actor == next->actor &&
                kept->after < next->after && (kept->behind_ms != 0 || next->behind_ms == 0)) {
                kept->until_ms = later_ms(kept->until_ms, next->until_ms);
                kept->shift_ms = later_ms(kept->shift_ms, next->shift_ms);
                kept->cap_ms = later_ms(kept->cap_ms, next->cap_ms);
                drop_at(clock, at);
                return;
            }
        }
    }
    drop_at(clock, 0);
}

static uint32_t find_or_add(struct slow_clock *clock, uint16_t owner, uint16_t actor,
                            uint64_t after)
{
    for (uint32_t i = 0; i < clock->count; i++) {
        const struct misdating *each = &clock->misdatings[i];
        if (each->owner == owner && each->actor == actor && each->after == after) {
            return i;
        }
    }
    if (clock->count == MISDATINGS_MAX) {
        make_room(clock);
    }
    clock->misdatings[clock->count] =
        (struct misdating){.owner = owner, .actor = actor, .after = after};
    clock->sources[clock->count] = (struct misdating_source){0};
    return clock->count++;
}

static void mark_changed(struct slow_clock *clock, uint32_t at)
{
    clock->sources[at].state = MISDATING_CHANGED;
    clock->has_news = true;
}

// Two leaders that both doubt their clocks must not wait for each other.
static void update_holds(struct retention *retention)
{
    struct slow_clock *clock = &retention->slow_clock;
    uint16_t self = node_actor(retention->service->node);
    for (uint32_t i = 0; i < clock->count; i++) {
        struct misdating *each = &clock->misdatings[i];
        each->is_held = each->behind_ms != 0 && !find_open(clock, self, each->actor);
    }
    clock->is_open = find_open(clock, self, self) != NULL;
}

void slow_clock_take_event(struct retention *retention, struct event_id id, struct bytes data)
{
    struct slow_clock *clock = &retention->slow_clock;
    struct misdating taken;
    if (!misdating_decode(data, &taken)) {
        return;
    }
    // While this node runs, its memory is ahead of its events.
    if (clock->last.wall_ms != 0 && taken.owner == node_actor(retention->service->node)) {
        clock->covers_term &= id.actor == taken.owner; // another leader may have closed it
        return;
    }
    uint32_t at = find_or_add(clock, taken.owner, taken.actor, taken.after);
    if (event_id_compare(id, clock->sources[at].id) > 0) {
        clock->misdatings[at] = taken;
        clock->sources[at] = (struct misdating_source){.id = id};
        update_holds(retention);
    }
}

struct misdatings retention_misdatings(const struct retention *retention)
{
    return (struct misdatings){retention->slow_clock.misdatings, retention->slow_clock.count};
}

// --- Steps of the clock --------------------------------------------------------------------------

static void open_misdating(struct retention *retention, uint16_t actor, uint64_t after,
                           struct misdating doubt)
{
    struct slow_clock *clock = &retention->slow_clock;
    uint32_t at = find_or_add(clock, node_actor(retention->service->node), actor, after);
    clock->misdatings[at].behind_ms = later_ms(clock->misdatings[at].behind_ms, doubt.behind_ms);
    clock->misdatings[at].began_ms = doubt.began_ms;
    clock->misdatings[at].newest_ms = doubt.newest_ms;
    mark_changed(clock, at);
    update_holds(retention);
}

static void describe_lag(const struct misdating *doubt, struct reason *text_out)
{
    uint64_t lag_ms = later_ms(doubt->newest_ms, doubt->began_ms) - doubt->began_ms;
    bool is_days = lag_ms >= 2 * DAY_MS;
    (void)reason_set(text_out, 0,
                     "the clock is behind this node's newest event, at first by %" PRIu64
                     " %s: new events may get wrong timestamps, but do not expire early. Set this "
                     "machine's clock; if it is right, connect a member, or wait up to a week",
                     lag_ms / (is_days ? DAY_MS : 1000), is_days ? "days" : "seconds");
}

static void begin_doubt(struct retention *retention, struct misdating doubt)
{
    struct reason text;
    open_misdating(retention, node_actor(retention->service->node), doubt.after, doubt);
    describe_lag(&doubt, &text);
    service_log(retention->service, LOG_WARNING, "%s", text.text);
}

// The clock has gone from `from_ms` to `now_ms`.
static void step_back(struct retention *retention, uint64_t from_ms, uint64_t now_ms)
{
    struct slow_clock *clock = &retention->slow_clock;
    uint16_t self = node_actor(retention->service->node);
    uint64_t step_ms = from_ms - now_ms;
    for (uint32_t i = 0; i < clock->count; i++) {
        struct misdating *each = &clock->misdatings[i];
        if (is_open_at(each, self)) {
            each->behind_ms = sum_ms(each->behind_ms, step_ms);
            each->began_ms = later_ms(each->began_ms, step_ms) - step_ms;
            each->until_ms = later_ms(each->until_ms, sum_ms(clock->newest_ms, STEP_MS));
            mark_changed(clock, i);
        }
    }
    uint64_t newest_ms = clock->newest_ms < from_ms ? clock->newest_ms : from_ms;
    if (self != 0 && is_after(newest_ms, now_ms)) {
        begin_doubt(retention,
                    (struct misdating){.after = version_vector_get(&clock->earlier, self),
                                       .behind_ms = newest_ms - now_ms,
                                       .began_ms = now_ms,
                                       .newest_ms = newest_ms});
    }
    clock->newest_ms = now_ms;
}

// The same. Before a start, a step looks like idle time or downtime. So a small one counts only if
// it makes up for the lag, and in the first week of the doubt the real step may still follow.
static void step_forward(struct retention *retention, uint64_t from_ms, uint64_t now_ms,
                         bool is_start)
{
    struct slow_clock *clock = &retention->slow_clock;
    uint64_t step_ms = now_ms - from_ms;
    uint64_t until_ms = sum_ms(later_ms(from_ms, clock->newest_ms), STEP_MS);
    for (uint32_t i = 0; i < clock->count; i++) {
        struct misdating *each = &clock->misdatings[i];
        bool makes_up = !is_after(each->behind_ms, step_ms);
        if (is_open_at(each, node_actor(retention->service->node)) &&
            (makes_up || !is_start || step_ms > DOWNTIME_MS)) {
            if (!is_start || now_ms >= sum_ms(each->began_ms, ALARM_MS)) {
                each->behind_ms = makes_up ? 0 : each->behind_ms - step_ms;
                each->began_ms = sum_ms(each->began_ms, step_ms);
            }
            each->until_ms = later_ms(each->until_ms, until_ms);
            each->shift_ms = sum_ms(each->shift_ms, step_ms);
            each->cap_ms = later_ms(each->cap_ms, now_ms);
            mark_changed(clock, i);
        }
    }
    update_holds(retention);
}

// Returns 0 if no series is open.
static uint16_t open_series(const struct retention *retention)
{
    for (uint32_t i = replica_members_count(retention->replica); i-- > 0;) {
        struct replica_member member;
        replica_member_at(retention->replica, i, &member);
        if (member.is_series && member.state != MEMBER_GONE) {
            return member.actor;
        }
    }
    return 0;
}

// A leader stamps its slots by its own clock, unless a majority contradicts that. Each term gets
// its own misdating, because another leader may have closed that of an earlier term.
static void cover_series(struct retention *retention, uint64_t now_ms)
{
    struct slow_clock *clock = &retention->slow_clock;
    struct node *node = retention->service->node;
    uint16_t self = node_actor(node);
    const struct misdating *own = clock->is_open ? find_open(clock, self, self) : NULL;
    uint16_t series = own && atomic_load(&node->view.is_leader) ? open_series(retention) : 0;
    clock->covers_term = clock->covers_term && series != 0 && find_open(clock, self, series);
    if (series != 0 && !clock->covers_term &&
        !is_after(retention_majority_time(retention), now_ms)) {
        open_misdating(retention, series, version_vector_get(&clock->earlier, series), *own);
        clock->covers_term = true;
    }
}

void slow_clock_look(struct retention *retention, struct clock_reading own)
{
    struct slow_clock *clock = &retention->slow_clock;
    if (clock->last.wall_ms == 0) {
        return;
    }
    own.wall_ms = later_ms(own.wall_ms, 1);
    uint64_t expected_ms = clock_reading_at(clock->last, own.at);
    uint64_t ordinal = store_port_ordinal(retention->service->port);
    bool has_stored = ordinal != clock->ordinal;
    clock->ordinal = ordinal;
    clock->newest_ms = has_stored ? expected_ms : clock->newest_ms;
    if (is_after(expected_ms, own.wall_ms)) {
        // A clock that returns to its earlier course was ahead in between.
        uint64_t course_ms = clock_reading_at(clock->before_jump, own.at);
        if (clock->before_jump.wall_ms != 0 && !is_after(course_ms, own.wall_ms) &&
            !is_after(own.wall_ms, course_ms)) {
            clock->newest_ms = own.wall_ms;
        }
        clock->before_jump.wall_ms = 0;
        step_back(retention, expected_ms, own.wall_ms);
    }
    cover_series(retention, own.wall_ms);
    if (is_after(own.wall_ms, expected_ms)) {
        clock->before_jump = (struct clock_reading){clock->is_open ? 0 : expected_ms, own.at};
        step_forward(retention, expected_ms, own.wall_ms, false);
        if (!is_after(clock->suspicion.newest_ms, own.wall_ms)) {
            clock->suspicion.behind_ms = 0;
        }
        clock->newest_ms = has_stored ? own.wall_ms : clock->newest_ms;
    }
    clock->last = own;
}

// --- Members -------------------------------------------------------------------------------------

static void suspect_clock(struct retention *retention, uint64_t now_ms)
{
    struct slow_clock *clock = &retention->slow_clock;
    struct node *node = retention->service->node;
    for (uint32_t i = 0; i < replica_members_count(retention->replica); i++) {
        struct replica_member member;
        replica_member_at(retention->replica, i, &member);
        if (member.is_self || member.is_series || member.state == MEMBER_GONE) {
            continue;
        }
        uint64_t head_ms = store_head_timestamp(node->store, member.actor);
        if (is_after(head_ms, now_ms) && head_ms > clock->suspicion.newest_ms) {
            clock->suspicion =
                (struct misdating){.actor = member.actor,
                                   .after = version_vector_get(&clock->earlier, node_actor(node)),
                                   .behind_ms = head_ms - now_ms,
                                   .began_ms = now_ms,
                                   .newest_ms = head_ms};
        }
    }
}

// The suspicion becomes a doubt if a member doubts the same time. It ends if the clock that stamped
// the event is still later than this one, as that clock may be ahead.
static void review_suspicion(struct retention *retention)
{
    struct slow_clock *clock = &retention->slow_clock;
    struct replica_link links[LINKS_MAX];
    uint32_t count = replica_links(retention->replica, links);
    for (uint32_t i = 0; i < count && clock->suspicion.behind_ms != 0; i++) {
        uint16_t actor = links[i].actor;
        uint64_t member_ms = keeper_clock_of_member(retention, links[i].id);
        if (is_after(member_ms, clock->last.wall_ms)) {
            if (actor == clock->suspicion.actor) {
                clock->suspicion.behind_ms = 0;
            }
        } else if (!is_after(clock->last.wall_ms, member_ms) && find_open(clock, actor, actor)) {
            begin_doubt(retention, clock->suspicion);
            clock->suspicion.behind_ms = 0;
        }
    }
}

// A member's misdating may be among its events that this node has not read yet.
static bool is_confirmed(struct retention *retention)
{
    struct slow_clock *clock = &retention->slow_clock;
    struct replica_link links[LINKS_MAX];
    uint32_t count = replica_links(retention->replica, links);
    uint32_t agreeing_count = 0;
    uint32_t later_count = 0;
    bool has_heard = false;
    for (uint32_t i = 0; i < count; i++) {
        uint16_t actor = links[i].actor;
        uint64_t member_ms = keeper_clock_of_member(retention, links[i].id);
        if (is_after(member_ms, clock->last.wall_ms)) {
            later_count++;
        } else if (member_ms != 0 && !is_after(clock->last.wall_ms, member_ms) &&
                   !find_open(clock, actor, actor)) {
            agreeing_count++;
            has_heard |= links[i].held && version_vector_get(retention->heard, actor) >=
                                              version_vector_get(links[i].held, actor);
        }
    }
    if (agreeing_count <= later_count) {
        clock->confirmed_at.ns = 0;
        return false;
    }
    if (clock->confirmed_at.ns == 0) {
        clock->confirmed_at = instant_add(clock->last.at, duration_ms(AGREEMENT_MS));
    }
    return has_heard && instant_reached(clock->confirmed_at, clock->last.at);
}

// Whether the owner has stopped stamping the strand, and cannot close the misdating: it is retired,
// or it is away and this node leads the series with a clock that nothing contradicts.
static bool is_abandoned(const struct retention *retention, const struct misdating *misdating)
{
    bool has_taken_over = misdating->actor != misdating->owner &&
                          atomic_load(&retention->service->node->view.is_leader) &&
                          retention->slow_clock.suspicion.behind_ms == 0 &&
                          retention_majority_time(retention) >= misdating->newest_ms;
    for (uint32_t i = 0; i < replica_members_count(retention->replica); i++) {
        struct replica_member member;
        replica_member_at(retention->replica, i, &member);
        if (member.actor == misdating->owner) {
            return member.state == MEMBER_GONE || (has_taken_over && !member.is_connected);
        }
    }
    return true;
}

// Closes this node's misdatings if members confirm its clock. The events of an abandoned misdating
// count from now, and later ones from their timestamps.
static void close_by_members(struct retention *retention)
{
    struct slow_clock *clock = &retention->slow_clock;
    uint16_t self = node_actor(retention->service->node);
    clock->confirmed_at.ns = clock->is_open ? clock->confirmed_at.ns : 0;
    bool is_right = clock->is_open && is_confirmed(retention);
    for (uint32_t i = 0; i < clock->count; i++) {
        struct misdating *each = &clock->misdatings[i];
        if (each->behind_ms == 0 || (each->owner == self && !is_right) ||
            (each->owner != self && (clock->is_open || !is_abandoned(retention, each)))) {
            continue;
        }
        if (each->owner != self) {
            each->until_ms = each->cap_ms = retention_majority_time(retention);
            each->shift_ms = UINT64_MAX;
        }
        each->behind_ms = 0;
        mark_changed(clock, i);
        update_holds(retention);
    }
}

// --- Storing -------------------------------------------------------------------------------------

static void changes_written(struct event_writer *writer, int err)
{
    struct slow_clock *clock = container_of(writer, struct slow_clock, writer);
    for (uint32_t i = 0; i < clock->count; i++) {
        if (clock->sources[i].state == MISDATING_WRITING) {
            clock->sources[i].state = err ? MISDATING_CHANGED : MISDATING_STORED;
        }
    }
}

// After a failure, the next review tries again.
static void write_changes(struct retention *retention)
{
    struct slow_clock *clock = &retention->slow_clock;
    struct reason ignored;
    if (clock->writer.is_writing || retention_check_node(retention, &ignored)) {
        return;
    }
    clock->has_news = false;
    for (uint32_t i = 0; i < clock->count; i++) {
        uint8_t data[MISDATING_LENGTH];
        if (clock->sources[i].state != MISDATING_CHANGED) {
            continue;
        }
        misdating_encode(&clock->misdatings[i], data);
        if (event_writer_add(&clock->writer, CLOCKS_NAMESPACE, bytes_of(data, sizeof data)) == 0) {
            clock->sources[i].state = MISDATING_WRITING;
        }
    }
    if (clock->writer.count > 0) {
        clock->writer.done = changes_written;
        event_writer_submit(&clock->writer, retention->service);
    }
}

// --- Life ----------------------------------------------------------------------------------------

void slow_clock_start(struct retention *retention)
{
    struct slow_clock *clock = &retention->slow_clock;
    struct service *service = retention->service;
    struct store *store = service->node->store;
    uint64_t now_ms = later_ms(service_wall_ms(service), 1);
    uint16_t self = node_actor(service->node);
    const struct misdating *doubt = find_open(clock, self, self);
    uint64_t head_ms = store_head_timestamp(store, self);
    uint64_t own_ms = head_ms != 0 ? head_ms : store_last_timestamp(store, self);
    (void)!version_vector_copy(&clock->earlier, store_port_vector(service->port));
    clock->ordinal = store_port_ordinal(service->port);
    clock->newest_ms = later_ms(own_ms, store_head_timestamp(store, open_series(retention)));
    // Another leader's timestamp says nothing about the course of a clock that is already doubted.
    uint64_t from_ms = !doubt ? clock->newest_ms : head_ms != 0 ? head_ms : doubt->began_ms;
    update_holds(retention);
    if (is_after(from_ms, now_ms)) {
        step_back(retention, from_ms, now_ms);
    } else if (is_after(now_ms, from_ms)) {
        step_forward(retention, from_ms, now_ms, true);
    }
    if (self != 0 && !clock->is_open) {
        suspect_clock(retention, now_ms);
    }
    clock->last = (struct clock_reading){now_ms, service_now(service)};
}

void slow_clock_turn(struct retention *retention)
{
    struct slow_clock *clock = &retention->slow_clock;
    struct service *service = retention->service;
    slow_clock_look(retention,
                    (struct clock_reading){service_wall_ms(service), service_now(service)});
    bool is_due = instant_reached(clock->next_review, service->now);
    if (is_due && clock->last.wall_ms != 0) {
        clock->next_review = instant_add(service->now, duration_ms(REVIEW_MS));
        review_suspicion(retention);
        close_by_members(retention);
        // Without memory it stays older, and a misdating covers more events.
        (void)!version_vector_copy(&clock->earlier, store_port_vector(service->port));
    }
    if (is_due || clock->has_news) {
        write_changes(retention);
    }
}

void slow_clock_raise_alarm(const struct retention *retention, struct alarm_set *set)
{
    const struct slow_clock *clock = &retention->slow_clock;
    uint16_t self = node_actor(retention->service->node);
    uint64_t now_ms = service_wall_ms(retention->service);
    for (uint32_t i = 0; i < clock->count; i++) {
        const struct misdating *each = &clock->misdatings[i];
        if (is_open_at(each, self) && each->actor == self && now_ms < each->newest_ms &&
            now_ms < sum_ms(each->began_ms, ALARM_MS)) {
            struct reason text;
            describe_lag(each, &text);
            alarm_raise(set, ALARM_CLOCK_BEHIND, 0, "%s", text.text);
            return;
        }
    }
}

void slow_clock_deinit(struct slow_clock *clock)
{
    event_writer_deinit(&clock->writer);
    version_vector_deinit(&clock->earlier);
}
