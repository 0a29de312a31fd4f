// The keeper's time is the lowest clock among this node and its linked members, so a single clock
// that is ahead removes nothing early. A node without links compares its clock with the time that
// it expects from the monotonic clock, or after a start from the log's timestamps.

#include "proto/base/planted.h"
#include "server/retention/retention_state.h"

enum {
    JUMP_MS = 24 * 3600 * 1000,
    PAUSE_MS = 3600 * 1000,
    LOOK_MS = 500, // between looks at the clock; they use turns that happen anyway
};

static uint64_t reading_at(struct clock_reading reading, struct instant now)
{
    uint64_t elapsed_ms = (uint64_t)(now.ns - reading.at.ns) / 1000000;
    return reading.wall_ms > UINT64_MAX - elapsed_ms ? UINT64_MAX : reading.wall_ms + elapsed_ms;
}

static bool has_jumped(struct clock_reading expected, struct clock_reading seen)
{
    uint64_t expected_ms = reading_at(expected, seen.at);
    return expected.wall_ms != 0 && seen.wall_ms > expected_ms &&
           seen.wall_ms - expected_ms > JUMP_MS;
}

void retention_take_clock(struct retention *retention, uint64_t link, uint64_t wall_ms)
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
    *slot = (struct link_clock){link, {wall_ms, retention->service->now}};
}

// Returns 0 if the member has not told its clock.
static uint64_t member_time(const struct retention *retention, link_id link)
{
    for (size_t i = 0; i < LINK_CLOCKS_MAX; i++) {
        if (retention->clock.links[i].link == link) {
            return reading_at(retention->clock.links[i].reading, retention->service->now);
        }
    }
    return 0;
}

// Returns true when the clock has kept its new course for an hour.
static bool has_waited_out(struct keeper_clock *clock, struct clock_reading seen)
{
    if (clock->doubted.wall_ms == 0 || has_jumped(clock->doubted, seen)) {
        clock->doubted = seen;
    }
    return instant_reached(instant_add(clock->doubted.at, duration_ms(PAUSE_MS)), seen.at);
}

uint64_t keeper_clock_now(struct retention *retention)
{
    struct keeper_clock *clock = &retention->clock;
    const struct service *service = retention->service;
    struct clock_reading lowest = {service->env.wall_ms(service->env.context), service->now};
    struct replica_link links[LINKS_MAX];
    if (IS_PLANTED(PLANTED_OWN_CLOCK_TRUSTED)) {
        return lowest.wall_ms;
    }
    uint32_t count = replica_links(retention->replica, links);
    for (uint32_t i = 0; i < count; i++) {
        uint64_t member_ms = member_time(retention, links[i].id);
        lowest.wall_ms = member_ms < lowest.wall_ms ? member_ms : lowest.wall_ms;
    }
    if (lowest.wall_ms == 0 ||
        (count == 0 && has_jumped(clock->trusted, lowest) && !has_waited_out(clock, lowest))) {
        return 0;
    }
    clock->trusted = lowest;
    clock->doubted = (struct clock_reading){0};
    return lowest.wall_ms;
}

// Takes the lowest of the members' last timestamps, because any one of them may be far ahead.
void retention_start_clock(struct retention *retention)
{
    struct clock_reading *trusted = &retention->clock.trusted;
    struct node *node = retention->service->node;
    // A node that has always been alone may not be among the members.
    *trusted = (struct clock_reading){store_last_timestamp(node->store, node_actor(node)),
                                      retention->service->now};
    for (uint32_t i = 0; i < replica_members_count(retention->replica); i++) {
        struct replica_member member;
        replica_member_at(retention->replica, i, &member);
        uint64_t last_ms = store_last_timestamp(node->store, member.actor);
        if (!member.is_series && member.state != MEMBER_GONE && last_ms != 0 &&
            (trusted->wall_ms == 0 || last_ms < trusted->wall_ms)) {
            trusted->wall_ms = last_ms;
        }
    }
}

void keeper_clock_turn(struct retention *retention)
{
    struct service *service = retention->service;
    if (!instant_reached(retention->clock.next_look, service->now)) {
        return;
    }
    retention->clock.next_look = instant_add(service->now, duration_ms(LOOK_MS));
    uint64_t now_ms = keeper_clock_now(retention);
    if (store_port_gone_serial(service->port) > 0) {
        store_set_keeper_time(service->node->store, now_ms);
    }
}

void retention_raise_alarms(const struct retention *retention, struct alarm_set *set)
{
    if (retention->clock.doubted.wall_ms != 0 && keeper_needs_clock(retention)) {
        alarm_raise(set, ALARM_CLOCK_JUMP, 0,
                    "the clock is more than a day ahead of the last known time, and no member "
                    "confirms it: no events expire for an hour. Check this machine's clock; if it "
                    "is wrong, correct it now");
    }
}
