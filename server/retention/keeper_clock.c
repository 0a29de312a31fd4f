// The keeper's time is the lowest clock among this node and its linked members, so a single clock
// that is ahead removes nothing early. A node that loses its links carries that time forward with
// its monotonic clock. Only a node that has had no link since its start relies on its own clock. It
// compares that with the time that it expects from the monotonic clock and the log's timestamps.
//
// The same readings give the majority's time, which a leader with a wrong clock uses for its slots.
//
// If a lone node's clock is over a minute ahead of its newest events, it first waits a minute for a
// member. If the clock is over a day ahead, nothing expires for an hour. Timers wait for that
// hour only after a gap of over 31 days: a weekend without power is more common than a wrong clock.

#include "proto/base/planted.h"
#include "server/retention/retention_state.h"
#include "storage/mqtt_use.h"

#include <sys/param.h>

#define TIMER_JUMP_MS ((uint64_t)31 * 24 * 3600 * 1000)

enum {
    JUMP_MS = 24 * 3600 * 1000,
    PAUSE_MS = 3600 * 1000,
    AHEAD_MS = 60 * 1000,      // a smaller lead over the expected time is not suspicious
    FIRST_LINK_MS = 60 * 1000, // a suspicious clock waits this long after a start for a member
    FADING_DIVISOR = 16,
    LOOK_MS = 500, // between looks at the clock; they use turns that happen anyway
};

uint64_t clock_reading_at(struct clock_reading reading, struct instant now)
{
    uint64_t elapsed_ms = (uint64_t)(now.ns - reading.at.ns) / 1000000;
    return reading.wall_ms > UINT64_MAX - elapsed_ms ? UINT64_MAX : reading.wall_ms + elapsed_ms;
}

static uint64_t lead_ms(struct clock_reading expected, struct clock_reading seen)
{
    uint64_t expected_ms = clock_reading_at(expected, seen.at);
    return expected.wall_ms != 0 && seen.wall_ms > expected_ms ? seen.wall_ms - expected_ms : 0;
}

static bool has_jumped(struct clock_reading expected, struct clock_reading seen)
{
    return lead_ms(expected, seen) > JUMP_MS;
}

uint64_t keeper_clock_of_member(const struct retention *retention, link_id link)
{
    for (size_t i = 0; i < LINK_CLOCKS_MAX; i++) {
        if (retention->clock.links[i].link == link) {
            return clock_reading_at(retention->clock.links[i].reading, retention->service->now);
        }
    }
    return 0;
}

static struct clock_reading own_reading(const struct service *service)
{
    return (struct clock_reading){service->env.wall_ms(service->env.context), service->now};
}

static void insert_sorted(uint64_t *times, uint32_t count, uint64_t ms)
{
    for (; count > 0 && times[count - 1] > ms; count--) {
        times[count] = times[count - 1];
    }
    times[count] = ms;
}

// `sorted` has the clocks of the other members. One alone cannot outvote this node.
static void note_majority(struct retention *retention, const uint64_t *sorted, uint32_t count)
{
    uint32_t majority = (count + 1) / 2 + 1;
    bool has_majority = majority <= count;
    struct instant now = retention->service->now;
    retention->clock.low = (struct clock_reading){has_majority ? sorted[count - majority] : 0, now};
    retention->clock.high = (struct clock_reading){has_majority ? sorted[majority - 1] : 0, now};
}

uint64_t retention_majority_time(const struct retention *retention)
{
    const struct keeper_clock *clock = &retention->clock;
    struct clock_reading own = own_reading(retention->service);
    if (clock->low.wall_ms == 0) {
        return own.wall_ms;
    }
    if (lead_ms(clock->high, own) > AHEAD_MS) {
        return clock_reading_at(clock->high, own.at);
    }
    uint64_t low_ms = clock_reading_at(clock->low, own.at);
    return low_ms > own.wall_ms && low_ms - own.wall_ms > AHEAD_MS ? low_ms : own.wall_ms;
}

uint64_t retention_delay_start(const struct retention *retention)
{
    const struct clock_reading low = retention->clock.low;
    uint64_t low_ms = low.wall_ms != 0 ? clock_reading_at(low, retention->service->now) : 0;
    uint64_t majority_ms = retention_majority_time(retention);
    return low_ms > majority_ms ? low_ms : majority_ms;
}

enum linked_clocks { CLOCKS_NO_LINK, CLOCKS_INCOMPLETE, CLOCKS_COMPLETE };

// Updates the members' time, if a linked member has told its clock.
static enum linked_clocks read_linked_clocks(struct retention *retention)
{
    struct replica_link links[LINKS_MAX];
    uint32_t count = replica_links(retention->replica, links);
    if (count == 0) {
        note_majority(retention, NULL, 0);
        return CLOCKS_NO_LINK;
    }
    struct clock_reading lowest = own_reading(retention->service);
    uint64_t times[LINKS_MAX];
    uint32_t told = 0;
    for (uint32_t i = 0; i < count; i++) {
        uint64_t member_ms = keeper_clock_of_member(retention, links[i].id);
        if (member_ms != 0) {
            lowest.wall_ms = member_ms < lowest.wall_ms ? member_ms : lowest.wall_ms;
            insert_sorted(times, told++, member_ms);
        }
    }
    note_majority(retention, times, told);
    retention->clock.has_had_link = true;
    if (told > 0) {
        retention->clock.members = lowest;
    }
    return told == count ? CLOCKS_COMPLETE : CLOCKS_INCOMPLETE;
}

// A reading that has waited on a busy line is too low, and would delay all timers by that time. So
// the earlier one counts, unless the clock has gone back. It fades, or a small step back would stay
// unnoticed.
static uint64_t earlier_reading_now(const struct retention *retention, struct clock_reading earlier)
{
    uint64_t now_ms = clock_reading_at(earlier, retention->service->now);
    bool is_line_busy = replica_fetches_slowly(retention->replica);
    return now_ms - (is_line_busy ? 0 : (now_ms - earlier.wall_ms) / FADING_DIVISOR);
}

void retention_take_clock(struct retention *retention, uint64_t link, uint16_t actor,
                          uint64_t wall_ms)
{
    struct link_clock *clocks = retention->clock.links;
    struct link_clock *slot = clocks;
    if (wall_ms == 0) {
        return;
    }
    for (size_t i = 0; i < LINK_CLOCKS_MAX && slot->link != link; i++) {
        if (clocks[i].link == link || clocks[i].reading.at.ns < slot->reading.at.ns) {
            slot = &clocks[i];
        }
    }
    struct clock_reading reading = {wall_ms, retention->service->now};
    if (slot->link == link && wall_ms > slot->told_ms) {
        reading.wall_ms = MAX(wall_ms, earlier_reading_now(retention, slot->reading));
    }
    *slot = (struct link_clock){link, reading, wall_ms};
    // A reading that is still too low makes the member's events look younger, never older.
    if (actor != 0 && actor < SERIES_ACTOR_MIN) {
        member_clocks_note(&retention->service->node->clocks, actor, reading.wall_ms,
                           own_reading(retention->service).wall_ms);
    }
    (void)read_linked_clocks(retention); // the link may end before the next look
}

// Returns true when the clock has kept its new course for an hour.
static bool has_waited_out(struct keeper_clock *clock, struct clock_reading seen)
{
    if (clock->doubted.wall_ms == 0 || has_jumped(clock->doubted, seen)) {
        clock->doubted = seen;
    }
    return instant_reached(instant_add(clock->doubted.at, duration_ms(PAUSE_MS)), seen.at);
}

static bool has_other_members(const struct retention *retention)
{
    for (uint32_t i = 0; i < replica_members_count(retention->replica); i++) {
        struct replica_member member;
        replica_member_at(retention->replica, i, &member);
        if (!member.is_self && !member.is_series && member.state != MEMBER_GONE) {
            return true;
        }
    }
    return false;
}

static bool awaits_first_link(const struct retention *retention)
{
    struct instant until = instant_add(retention->clock.started, duration_ms(FIRST_LINK_MS));
    return !instant_reached(until, retention->service->now) && has_other_members(retention);
}

static uint64_t time_before_first_link(struct retention *retention, struct clock_reading own)
{
    struct keeper_clock *clock = &retention->clock;
    if (own.wall_ms == 0 ||
        (lead_ms(clock->trusted, own) > AHEAD_MS && awaits_first_link(retention))) {
        return 0;
    }
    if (has_jumped(clock->trusted, own) && !has_waited_out(clock, own)) {
        clock->trouble = CLOCK_JUMPED;
        clock->holds_timers = lead_ms(clock->trusted_by_timers, own) > TIMER_JUMP_MS;
        if (!clock->holds_timers) {
            clock->trusted_by_timers = own; // the nights of a laptop must not add up
        }
        return 0;
    }
    clock->trusted = clock->trusted_by_timers = own;
    clock->doubted = (struct clock_reading){0};
    return own.wall_ms;
}

static uint64_t time_after_last_link(struct keeper_clock *clock, struct clock_reading own)
{
    if (clock->members.wall_ms == 0) {
        clock->trouble = CLOCK_UNTOLD;
        return 0;
    }
    uint64_t ahead_ms = lead_ms(clock->members, own);
    if (ahead_ms > AHEAD_MS) {
        clock->trouble = CLOCK_AHEAD;
    }
    return own.wall_ms - ahead_ms;
}

uint64_t keeper_clock_now(struct retention *retention)
{
    struct keeper_clock *clock = &retention->clock;
    struct clock_reading own = own_reading(retention->service);
    slow_clock_look(retention,
                    (struct clock_reading){own.wall_ms, service_now(retention->service)});
    if (IS_PLANTED(PLANTED_OWN_CLOCK_TRUSTED)) {
        return own.wall_ms;
    }
    clock->trouble = CLOCK_FINE;
    enum linked_clocks linked = read_linked_clocks(retention);
    if (linked != CLOCKS_NO_LINK) {
        return linked == CLOCKS_COMPLETE ? clock->members.wall_ms : 0;
    }
    return clock->has_had_link ? time_after_last_link(clock, own)
                               : time_before_first_link(retention, own);
}

uint64_t retention_timer_time(struct retention *retention)
{
    const struct keeper_clock *clock = &retention->clock;
    uint64_t now_ms = keeper_clock_now(retention);
    bool is_short_gap = clock->trouble == CLOCK_JUMPED && !clock->holds_timers;
    return is_short_gap ? clock->trusted_by_timers.wall_ms : now_ms;
}

// A member that has just linked tells its clock in a moment, so that wait is not a doubt.
bool retention_doubts_timer_time(struct retention *retention)
{
    const struct keeper_clock *clock = &retention->clock;
    if (retention_timer_time(retention) == 0) {
        return !clock->has_had_link || clock->trouble == CLOCK_UNTOLD;
    }
    return clock->trouble == CLOCK_AHEAD;
}

// The newest timestamp of any strand that is not in the future. A restored node has the strands of
// members that were idle for long, but the gap began only with the last event of their cluster.
static struct clock_reading last_activity(const struct retention *retention)
{
    const struct clock_reading own = own_reading(retention->service);
    struct clock_reading last = retention->clock.trusted;
    for (uint32_t i = 0; i < replica_members_count(retention->replica); i++) {
        struct replica_member member;
        replica_member_at(retention->replica, i, &member);
        uint64_t last_ms = store_last_timestamp(retention->service->node->store, member.actor);
        if (last_ms > last.wall_ms && last_ms <= own.wall_ms) {
            last.wall_ms = last_ms;
        }
    }
    return last;
}

// Takes the lowest of the members' last timestamps, because any one of them may be far ahead. A
// node without other members may have stored all its recent events in the open series.
void keeper_clock_start(struct retention *retention)
{
    struct clock_reading *trusted = &retention->clock.trusted;
    struct node *node = retention->service->node;
    retention->clock.started = retention->service->now;
    // A node that has always been alone may not be among the members.
    *trusted = (struct clock_reading){store_last_timestamp(node->store, node_actor(node)),
                                      retention->service->now};
    uint64_t series_ms = 0;
    for (uint32_t i = 0; i < replica_members_count(retention->replica); i++) {
        struct replica_member member;
        replica_member_at(retention->replica, i, &member);
        uint64_t last_ms = store_last_timestamp(node->store, member.actor);
        if (!member.is_series && member.state != MEMBER_GONE && last_ms != 0 &&
            (trusted->wall_ms == 0 || last_ms < trusted->wall_ms)) {
            trusted->wall_ms = last_ms;
        }
        series_ms = member.is_series && member.state != MEMBER_GONE ? last_ms : series_ms;
    }
    if (series_ms > trusted->wall_ms && !has_other_members(retention)) {
        trusted->wall_ms = series_ms;
    }
    retention->clock.trusted_by_timers = last_activity(retention);
    slow_clock_start(retention);
}

// A timestamp may come from a clock that was behind. So the memory of requests also goes by the
// monotonic clock: a chunk is recent until a mark that covers it is old enough.
static void mark_arrivals(struct retention *retention)
{
    struct keeper_clock *clock = &retention->clock;
    struct service *service = retention->service;
    if (clock->first_recent != 0 && !instant_reached(clock->mark_due, service->now)) {
        return;
    }
    clock->first_recent = clock->marked_ordinal + 1;
    clock->marked_ordinal = store_port_ordinal(service->port);
    clock->mark_due = instant_add(service->now, duration_ms(REQUEST_KEPT_MS));
    store_set_first_recent(service->node->store, clock->first_recent);
}

static void log_held_timers(struct retention *retention)
{
    struct keeper_clock *clock = &retention->clock;
    bool is_held = clock->trouble == CLOCK_JUMPED && clock->holds_timers &&
                   store_has_timers(retention->service->node->store);
    if (is_held && !clock->has_logged_hold) {
        service_log(retention->service, LOG_WARNING,
                    "no timers fire for an hour, because the clock is more than 31 days ahead of "
                    "the last known time. If this machine's clock is wrong, correct it now, before "
                    "any restart");
    }
    clock->has_logged_hold = is_held;
}

void keeper_clock_turn(struct retention *retention)
{
    struct service *service = retention->service;
    if (!retention->clock.has_had_link) {
        (void)read_linked_clocks(retention);
    }
    bool has_news = store_has_mqtt(service->node->store) && // only MQTT reads the guarded clock
                    !guarded_clock_has(service->node, retention_misdatings(retention));
    if (!has_news && !instant_reached(retention->clock.next_look, service->now)) {
        return;
    }
    retention->clock.next_look = instant_add(service->now, duration_ms(LOOK_MS));
    mark_arrivals(retention);
    uint64_t now_ms = keeper_clock_now(retention);
    guarded_clock_set(service, now_ms, retention_misdatings(retention));
    log_held_timers(retention);
    if (store_port_gone_serial(service->port) > 0) {
        store_set_keeper_time(service->node->store, now_ms);
    }
}

void keeper_clock_raise_alarm(const struct retention *retention, bool is_needed,
                              struct alarm_set *set)
{
    const struct keeper_clock *clock = &retention->clock;
    if (clock->trouble == CLOCK_FINE) {
        return;
    }
    bool holds_timers = clock->trouble != CLOCK_JUMPED || clock->holds_timers;
    if (!is_needed && !(holds_timers && store_has_timers(retention->service->node->store))) {
        return;
    }
    switch (clock->trouble) {
    case CLOCK_FINE:
        break;
    case CLOCK_JUMPED:
        alarm_raise(set, ALARM_CLOCK_JUMP, 0,
                    "the clock is more than %s ahead of the last known time, and no member "
                    "confirms it: for an hour, no events expire%s. Check this machine's clock; if "
                    "it is wrong, correct it now",
                    holds_timers ? "31 days" : "a day", holds_timers ? " and no timers fire" : "");
        break;
    case CLOCK_AHEAD:
        alarm_raise(set, ALARM_CLOCK_JUMP, 0,
                    "the clock is more than a minute ahead of the members' time, and no member is "
                    "linked: expiry and timers go by the members' time. Correct this machine's "
                    "clock; if it is right, link a member or restart this node");
        break;
    case CLOCK_UNTOLD:
        alarm_raise(set, ALARM_CLOCK_JUMP, 0,
                    "the links ended before a member had told its clock, so no events expire. Link "
                    "a member, or check this machine's clock and restart this node");
        break;
    }
}
