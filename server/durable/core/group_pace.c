// Decides whether the group may deliver now, and how many events.
//
// A rate limit spaces the events evenly: each one uses up an interval of time. Turns come a little
// late, so a delivery may use the slack, a short time that has passed unused. The intervals are
// stretched by that slack, so no period ever has more events than the limit.

#include "server/durable/core/group_state.h"

enum { SLACK_MS_MAX = 10, SLACKS_PER_PERIOD_MIN = 20 };

void pace_configure(struct pace *pace, const struct subscription_definition *definition)
{
    const int64_t events = definition->rate_events;
    const int64_t period_ns = duration_ms(definition->rate_period_ms).ns;
    const int64_t slack_ns = period_ns / SLACKS_PER_PERIOD_MIN;
    pace->is_stopped = definition->is_paused != 0;
    pace->is_throttled = false;
    pace->slack = slack_ns < duration_ms(SLACK_MS_MAX).ns ? (struct duration){slack_ns}
                                                          : duration_ms(SLACK_MS_MAX);
    pace->interval.ns = events > 0 ? (period_ns + pace->slack.ns + events - 1) / events : 0;
}

struct instant group_paced_at(const struct group *group)
{
    return group->pace.last_at;
}

// Returns the time that the next event uses up. It may be delivered once that time is reached.
static struct instant next_at(const struct pace *pace, struct instant now)
{
    const struct instant earliest = {.ns = now.ns - pace->slack.ns};
    const struct instant next = instant_add(pace->last_at, pace->interval);
    return pace->last_at.ns != 0 && next.ns > earliest.ns ? next : earliest;
}

uint64_t pace_room(struct group *group, struct instant now)
{
    struct pace *pace = &group->pace;
    const struct instant next = next_at(pace, now);
    pace->is_throttled = pace->interval.ns > 0 && !instant_reached(next, now);
    if (pace->is_throttled || pace->is_stopped || group->is_paused ||
        group_is_holding_back(group) || group_awaits_previous_consumer(group)) {
        return 0;
    }
    return pace->interval.ns > 0 ? (uint64_t)((now.ns - next.ns) / pace->interval.ns) + 1
                                 : UINT64_MAX;
}

void pace_spend(struct pace *pace, uint64_t count, struct instant now)
{
    if (pace->interval.ns > 0) {
        pace->last_at.ns = next_at(pace, now).ns + (int64_t)(count - 1) * pace->interval.ns;
        assert(instant_reached(pace->last_at, now));
        pace->last_at.ns += pace->last_at.ns == 0;
    }
}

void group_refund(struct group *group, consumer_id id, const struct done_range *range)
{
    struct pace *pace = &group->pace;
    uint64_t first = pace->unsure.first > range->first ? pace->unsure.first : range->first;
    uint64_t last = pace->unsure.last < range->last ? pace->unsure.last : range->last;
    if (id == pace->unsure_to && range->actor == pace->unsure.actor && first <= last) {
        pace->last_at.ns -= (int64_t)(last - first + 1) * pace->interval.ns;
        pace->unsure.first = last + 1;
    }
}

struct instant pace_deadline(const struct group *group)
{
    const struct pace *pace = &group->pace;
    if (pace->is_stopped || group->is_paused || group_awaits_previous_consumer(group)) {
        return INSTANT_NEVER;
    }
    if (pace->is_throttled) {
        return group->takeable > 0 ? instant_add(pace->last_at, pace->interval) : INSTANT_NEVER;
    }
    return consumers_deadline(group);
}

void group_pause(struct group *group, bool is_paused)
{
    group->is_paused = is_paused;
}

void group_hold_back(struct group *group, struct instant until)
{
    group->held_until = until;
}

bool group_is_holding_back(const struct group *group)
{
    return group->held_until.ns != INSTANT_NEVER.ns;
}
