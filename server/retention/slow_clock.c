// A node whose clock is behind its newest event does not know the time: it may have been off for
// days, or the earlier clock may have been ahead. So it changes no timestamp, and opens a misdating
// for its strand, and for the series while it stamps that.
//
// While the clock runs steadily, the node's own keeper measures ages correctly by it, whether it is
// right or not. The other keepers leave these events alone, unless they share the doubt. Each step
// forward is stored as a closed misdating, which shifts the earlier events.
//
// Only evidence closes a doubt: a step that the node has seen, and that makes up for the lag, or a
// witness whose clock agrees. A gap before a start may be downtime, and a member that is not a
// witness may have the same wrong clock, so it joins the doubt. A doubt may therefore stay open for
// good. Its alarm ends, and it delays an event by no more than the longest gap in the event's life.

#include <inttypes.h>

#include "server/retention/retention_state.h"

#define DAY_MS ((uint64_t)24 * 3600 * 1000)
#define ALARM_MS (7 * DAY_MS)     // a clock that nobody sets for so long is probably right
#define DOWNTIME_MS (31 * DAY_MS) // a longer gap before a start counts as a step of the clock

enum {
    STEP_MS = 60000,      // a smaller step or difference is ignored
    READING_MS = 5000,    // a reading from before a member's step is replaced in this time
    AGREEMENT_MS = 30000, // a member that starts has stored its misdatings in this time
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

static bool is_testimony(const struct misdating *misdating)
{
    return misdating->after == UINT64_MAX;
}

static bool is_step(const struct misdating *misdating)
{
    return misdating->newest_ms == 0 && !is_testimony(misdating);
}

static bool is_same_kind(const struct misdating *a, const struct misdating *b)
{
    return a->owner == b->owner && a->actor == b->actor && is_step(a) == is_step(b) &&
           is_testimony(a) == is_testimony(b);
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

static void widen_misdating(struct misdating *kept, const struct misdating *other)
{
    kept->until_ms = later_ms(kept->until_ms, other->until_ms);
    kept->shift_ms = later_ms(kept->shift_ms, other->shift_ms);
    kept->cap_ms = later_ms(kept->cap_ms, other->cap_ms);
}

// Drops the oldest closed doubt that corrects nothing. Otherwise it joins the oldest two misdatings
// of one kind, which only makes events expire later. Without such a pair a testimony goes, or else
// the oldest misdating.
static void make_room(struct slow_clock *clock)
{
    uint32_t victim = 0;
    for (uint32_t at = 0; at < clock->count; at++) {
        const struct misdating *each = &clock->misdatings[at];
        if (is_testimony(each)) {
            victim = at;
        } else if (each->behind_ms == 0 && each->cap_ms == 0 &&
                   clock->sources[at].state == MISDATING_STORED) {
            drop_at(clock, at);
            return;
        }
    }
    for (uint32_t at = 1; at < clock->count; at++) {
        const struct misdating *next = &clock->misdatings[at];
        for (struct misdating *kept = clock->misdatings; kept < next; kept++) {
            if (is_same_kind(kept, next) && kept->after <= next->after &&
                (kept->behind_ms != 0 || next->behind_ms == 0)) {
                widen_misdating(kept, next);
                drop_at(clock, at);
                return;
            }
        }
    }
    drop_at(clock, victim);
}

// A misdating that is added starts as a copy of `key`.
static uint32_t find_or_add(struct slow_clock *clock, struct misdating key)
{
    for (uint32_t i = 0; i < clock->count; i++) {
        const struct misdating *each = &clock->misdatings[i];
        if (is_same_kind(each, &key) && each->after == key.after &&
            (!is_step(each) || each->began_ms == key.began_ms)) {
            return i;
        }
    }
    if (clock->count == MISDATINGS_MAX) {
        make_room(clock);
    }
    clock->misdatings[clock->count] = key;
    clock->sources[clock->count] = (struct misdating_source){0};
    return clock->count++;
}

static void mark_changed(struct slow_clock *clock, uint32_t at)
{
    clock->sources[at].state = MISDATING_CHANGED;
    clock->has_news = true;
}

static struct member_clock *find_member(struct slow_clock *clock, uint16_t actor)
{
    for (uint32_t i = 0; i < MEMBER_CLOCKS_MAX && actor != 0; i++) {
        if (clock->members[i].actor == actor) {
            return &clock->members[i];
        }
    }
    return NULL;
}

// Two leaders that both doubt their clocks must not wait for each other.
static void update_holds(struct retention *retention)
{
    struct slow_clock *clock = &retention->slow_clock;
    uint16_t self = node_actor(retention->service->node);
    clock->is_open = find_open(clock, self, self) != NULL;
    for (uint32_t i = 0; i < clock->count; i++) {
        struct misdating *each = &clock->misdatings[i];
        each->is_held = each->behind_ms != 0 && !find_open(clock, self, each->actor);
        if (each->is_held && clock->is_open) {
            const struct member_clock *owner = find_member(clock, each->owner);
            each->is_held = !owner || !owner->is_shared;
        }
    }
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
    uint32_t at = find_or_add(clock, taken);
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
    uint32_t at =
        find_or_add(clock, (struct misdating){.owner = node_actor(retention->service->node),
                                              .actor = actor,
                                              .after = after,
                                              .newest_ms = doubt.newest_ms});
    clock->misdatings[at].behind_ms = later_ms(clock->misdatings[at].behind_ms, doubt.behind_ms);
    clock->misdatings[at].began_ms = doubt.began_ms;
    clock->misdatings[at].newest_ms = doubt.newest_ms;
    mark_changed(clock, at);
    update_holds(retention);
}

static bool is_alarming(const struct misdating *doubt, uint64_t now_ms)
{
    return now_ms < doubt->newest_ms && now_ms < sum_ms(doubt->began_ms, ALARM_MS);
}

static void describe_lag(const struct misdating *doubt, struct reason *text_out)
{
    uint64_t lag_ms = later_ms(doubt->newest_ms, doubt->began_ms) - doubt->began_ms;
    bool is_days = lag_ms >= 2 * DAY_MS;
    (void)reason_set(text_out, 0,
                     "the clock is behind this node's newest event, at first by %" PRIu64
                     " %s: new events may get wrong timestamps, but do not expire early. Set this "
                     "machine's clock; if it is right, the alarm ends within a week",
                     lag_ms / (is_days ? DAY_MS : 1000), is_days ? "days" : "seconds");
}

static void begin_doubt(struct retention *retention, struct misdating doubt)
{
    struct reason text;
    open_misdating(retention, node_actor(retention->service->node), doubt.after, doubt);
    describe_lag(&doubt, &text);
    service_log(retention->service, LOG_WARNING, "%s", text.text);
}

// What this node has learnt about its clock holds only until the next step.
static void begin_course(struct retention *retention)
{
    struct slow_clock *clock = &retention->slow_clock;
    clock->course_after = version_vector_get(&clock->earlier, node_actor(retention->service->node));
    clock->is_proven = false;
    memset(clock->members, 0, sizeof clock->members);
    update_holds(retention);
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

// Several doubts of one strand share the step.
static void add_step(struct slow_clock *clock, struct misdating step)
{
    for (uint32_t i = 0; i < clock->count; i++) {
        const struct misdating *each = &clock->misdatings[i];
        if (is_same_kind(each, &step) && each->began_ms == step.began_ms &&
            each->after < step.after) {
            step.after = each->after;
        }
    }
    uint32_t at = find_or_add(clock, step);
    widen_misdating(&clock->misdatings[at], &step);
    mark_changed(clock, at);
}

// Copies the owner's open misdatings, because a new step may move them in the table.
static uint32_t copy_open(const struct slow_clock *clock, uint16_t owner,
                          struct misdating doubts_out[MISDATINGS_MAX])
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < clock->count; i++) {
        if (is_open_at(&clock->misdatings[i], owner)) {
            doubts_out[count++] = clock->misdatings[i];
        }
    }
    return count;
}

// A step that this node has seen adds to the earlier steps of its open doubts.
static void extend_steps(struct slow_clock *clock, uint16_t self, uint64_t step_ms, uint64_t now_ms)
{
    for (uint32_t i = 0; i < clock->count; i++) {
        struct misdating *step = &clock->misdatings[i];
        for (uint32_t k = 0; k < clock->count && step->owner == self && is_step(step); k++) {
            const struct misdating *doubt = &clock->misdatings[k];
            if (is_open_at(doubt, self) && doubt->actor == step->actor &&
                doubt->after <= step->after) {
                step->shift_ms = sum_ms(step->shift_ms, step_ms);
                step->cap_ms = later_ms(step->cap_ms, now_ms);
                mark_changed(clock, i);
                break;
            }
        }
    }
}

// A step that makes up for the newest lag has set the clock. It also ends the older doubts whose
// alarm is over, or a node that boots in the past every day would shift their events for ever.
static void reduce_lags(struct slow_clock *clock, uint16_t self, uint64_t step_ms, uint64_t now_ms)
{
    const struct misdating *newest = find_open(clock, self, self);
    bool is_set = newest && !is_after(newest->behind_ms, step_ms);
    uint64_t undone_ms = is_set ? newest->behind_ms : step_ms; // the rest was downtime
    for (uint32_t i = 0; i < clock->count; i++) {
        struct misdating *each = &clock->misdatings[i];
        if (is_open_at(each, self)) {
            each->began_ms = sum_ms(each->began_ms, undone_ms);
            bool ends =
                !is_after(each->behind_ms, step_ms) || (is_set && !is_alarming(each, now_ms));
            each->behind_ms = ends ? 0 : each->behind_ms - step_ms;
            each->shift_ms = sum_ms(each->shift_ms, step_ms);
            mark_changed(clock, i);
        }
    }
    clock->is_proven = is_set;
}

// Like step_back. Before a start, a step looks like idle time or downtime. So a small gap counts
// only if it makes up for the lag. Gaps do not add up, or nightly stops would keep events for ever:
// whichever of them has set the clock, the longest is enough.
static void step_forward(struct retention *retention, uint64_t from_ms, uint64_t now_ms,
                         bool is_start)
{
    struct slow_clock *clock = &retention->slow_clock;
    struct misdating doubts[MISDATINGS_MAX];
    uint16_t self = node_actor(retention->service->node);
    uint32_t count = copy_open(clock, self, doubts);
    uint64_t step_ms = now_ms - from_ms;
    uint64_t until_ms = sum_ms(later_ms(from_ms, clock->newest_ms), STEP_MS);
    if (!is_start) {
        extend_steps(clock, self, step_ms, now_ms);
        reduce_lags(clock, self, step_ms, now_ms);
    }
    for (const struct misdating *doubt = doubts; doubt < doubts + count; doubt++) {
        if (!is_start || !is_after(doubt->behind_ms, step_ms) || step_ms > DOWNTIME_MS) {
            uint64_t seen_ms = is_start ? doubt->shift_ms : 0;
            add_step(clock, (struct misdating){.owner = self,
                                               .actor = doubt->actor,
                                               .after = doubt->after,
                                               .began_ms = now_ms,
                                               .until_ms = later_ms(doubt->until_ms, until_ms),
                                               .shift_ms = sum_ms(seen_ms, step_ms),
                                               .cap_ms = now_ms});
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
        begin_course(retention);
        step_back(retention, expected_ms, own.wall_ms);
    }
    cover_series(retention, own.wall_ms);
    if (is_after(own.wall_ms, expected_ms)) {
        clock->before_jump = (struct clock_reading){clock->is_open ? 0 : expected_ms, own.at};
        begin_course(retention);
        step_forward(retention, expected_ms, own.wall_ms, false);
        clock->newest_ms = has_stored ? own.wall_ms : clock->newest_ms;
    }
    clock->last = own;
}

// --- Members -------------------------------------------------------------------------------------

static bool has_agreed_for(const struct slow_clock *clock, const struct member_clock *member,
                           int64_t ms)
{
    return member && member->agrees_since.ns != 0 &&
           instant_reached(instant_add(member->agrees_since, duration_ms(ms)), clock->last.at);
}

// A member's misdating may be among its events that this node has not read yet.
static bool has_heard(const struct retention *retention, const struct replica_link *link)
{
    return version_vector_get(retention->heard, link->actor) >=
           version_vector_get(link->held, link->actor);
}

// Returns NULL unless the member's clock agrees with this node's.
static const struct member_clock *compare_clock(struct retention *retention,
                                                const struct replica_link *link, uint64_t member_ms)
{
    struct slow_clock *clock = &retention->slow_clock;
    struct member_clock *member = find_member(clock, link->actor);
    if (is_after(member_ms, clock->last.wall_ms) || is_after(clock->last.wall_ms, member_ms)) {
        if (member) {
            member->agrees_since.ns = 0;
            member->is_shared = false;
        }
        return NULL;
    }
    uint64_t counter = version_vector_get(link->held, link->actor);
    if (!member) {
        member = &clock->members[clock->members_added++ % MEMBER_CLOCKS_MAX];
        *member = (struct member_clock){
            .actor = link->actor, .first_counter = counter, .first_ms = member_ms};
    }
    if (member->agrees_since.ns == 0) {
        member->agrees_since = clock->last.at;
    }
    member->is_shared |= has_heard(retention, link) && has_agreed_for(clock, member, AGREEMENT_MS);
    return member;
}

// Whether the clocks had agreed before the member's doubt began.
static bool knew_before(const struct member_clock *member, const struct misdating *doubt)
{
    return member && (member->first_counter < doubt->after ||
                      (member->first_counter == doubt->after && doubt->after != 0 &&
                       !is_after(doubt->newest_ms, member->first_ms)));
}

static bool has_testified(const struct slow_clock *clock, uint16_t witness,
                          const struct misdating *doubt)
{
    for (uint32_t i = 0; i < clock->count; i++) {
        const struct misdating *each = &clock->misdatings[i];
        if (is_testimony(each) && each->owner == witness && each->actor == doubt->owner) {
            return each->until_ms >= doubt->after;
        }
    }
    return false;
}

// This node has no doubt of its own. It is a witness if its clock cannot have gone wrong together
// with the member's: it is proven, has agreed with that clock before, or is later by the lag.
static void answer_doubt(struct retention *retention, struct misdating doubt, uint64_t member_ms)
{
    struct slow_clock *clock = &retention->slow_clock;
    const struct member_clock *member = find_member(clock, doubt.owner);
    uint16_t self = node_actor(retention->service->node);
    bool is_later = is_after(clock->last.wall_ms, member_ms) &&
                    !is_after(doubt.behind_ms, clock->last.wall_ms - member_ms);
    if (clock->is_proven || knew_before(member, &doubt) || is_later) {
        uint32_t at = find_or_add(
            clock, (struct misdating){.owner = self, .actor = doubt.owner, .after = UINT64_MAX});
        clock->misdatings[at].until_ms = doubt.after;
        mark_changed(clock, at);
    } else if (has_agreed_for(clock, member, READING_MS)) {
        // One event earlier, so that no member that has met this course knew it before the doubt.
        doubt.after = later_ms(clock->course_after, 1) - 1;
        begin_doubt(retention, doubt);
    }
}

// Returns whether the members confirm this node's doubted clock.
static bool review_members(struct retention *retention)
{
    struct slow_clock *clock = &retention->slow_clock;
    struct replica_link links[LINKS_MAX];
    uint32_t count = replica_links(retention->replica, links);
    uint16_t self = node_actor(retention->service->node);
    uint32_t agreeing_count = 0;
    uint32_t later_count = 0;
    bool has_witness = false;
    for (const struct replica_link *link = links; link < links + count && self != 0; link++) {
        uint64_t member_ms = keeper_clock_of_member(retention, link->id);
        if (member_ms == 0 || link->actor == 0 || !link->held) {
            continue;
        }
        const struct misdating *own = find_open(clock, self, self);
        const struct misdating *doubt = find_open(clock, link->actor, link->actor);
        const struct member_clock *agreeing = compare_clock(retention, link, member_ms);
        agreeing_count += agreeing != NULL;
        later_count += is_after(member_ms, clock->last.wall_ms);
        if (own && !doubt && has_testified(clock, link->actor, own)) {
            // While the clock is in the past, the witness may have just started there too.
            bool is_past = is_alarming(own, clock->last.wall_ms);
            has_witness |= has_heard(retention, link) &&
                           has_agreed_for(clock, agreeing, is_past ? AGREEMENT_MS : READING_MS);
        }
        if (doubt && !own && !has_testified(clock, self, doubt)) {
            answer_doubt(retention, *doubt, member_ms);
        }
    }
    return has_witness && agreeing_count > later_count;
}

// Whether the owner has stopped stamping the strand, and cannot close the misdating: it is retired,
// or it is away and this node leads the series with a clock that nothing contradicts.
static bool is_abandoned(const struct retention *retention, const struct misdating *misdating)
{
    bool has_taken_over = misdating->actor != misdating->owner &&
                          atomic_load(&retention->service->node->view.is_leader) &&
                          !retention->slow_clock.is_open &&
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
// count from now, and later ones from their timestamps. If this node doubts its own clock, "now"
// may be wrong too, so its doubt takes those events over.
static void close_by_members(struct retention *retention)
{
    struct slow_clock *clock = &retention->slow_clock;
    uint16_t self = node_actor(retention->service->node);
    bool is_right = review_members(retention);
    clock->is_proven |= is_right;
    for (uint32_t i = 0; i < clock->count; i++) {
        struct misdating *each = &clock->misdatings[i];
        if (each->behind_ms == 0 ||
            !(each->owner == self ? is_right : is_abandoned(retention, each))) {
            continue;
        }
        if (each->owner != self) {
            each->until_ms = each->cap_ms = retention_majority_time(retention);
            each->shift_ms = UINT64_MAX;
        }
        each->behind_ms = 0;
        mark_changed(clock, i);
        const struct misdating *own = find_open(clock, self, self);
        if (own && !is_right) {
            open_misdating(retention, each->actor, each->after, *own);
        }
    }
    update_holds(retention);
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
    begin_course(retention);
    if (is_after(from_ms, now_ms)) {
        step_back(retention, from_ms, now_ms);
    } else if (is_after(now_ms, from_ms)) {
        step_forward(retention, from_ms, now_ms, true);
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
        if (is_open_at(each, self) && each->actor == self && is_alarming(each, now_ms)) {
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
