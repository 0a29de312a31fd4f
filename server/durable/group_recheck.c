// Ends the open events that a removal has taken, without waiting for their next delivery. Until
// then they would hold back their key, and count in the lag.
//
// A removal only says which events it may take, so these are read from the log. A removal of one
// name may make every open event doubtful. So the reads come in rounds, with a pause after each
// round that is much longer than the round took. An event that is in flight stays doubtful, because
// its consumer may acknowledge it, or refuse it with a long delay.

#include "server/durable/groups_state.h"

enum {
    CHECKS_AT_ONCE = 16, // deliveries from the log wait behind them
    CHECK_EVENTS_MAX = 1024,
    CHECK_BYTES_MAX = BLOCK_BYTES_MAX / 4, // one read must bring them all
    PAUSE_FACTOR = 10,
    PAUSE_MS_MIN = 20,
    PAUSE_MS_MAX = 5000,
};

// Without memory, the events end when their next delivery is due.
static void add_doubt(struct hosting *hosting, struct done_range range)
{
    if (range.first <= range.last) {
        (void)!position_add(&hosting->recheck.doubted, range.actor, range.first, range.last);
    }
}

static bool doubt_range(struct hosting *hosting, struct done_range range)
{
    uint64_t reach = version_vector_get(reader_reach(hosting), range.actor);
    range.last = range.last < reach ? range.last : reach;
    add_doubt(hosting, range);
    return false;
}

void recheck_note_removals(struct hosting *hosting, uint64_t serial)
{
    if (host_visit_removed(hosting, serial, doubt_range)) {
        (void)!position_cover(&hosting->recheck.doubted, reader_reach(hosting));
    }
    host_mark(hosting);
}

static bool is_retry_run(struct hosting *hosting, const struct group_run *run)
{
    return group_is_retry(hosting->group, (struct event_id){run->first, run->actor});
}

// Adds the open events that follow the run directly, so that one read checks them all. A retry copy
// is read with another filter, and would seem to be removed.
static void widen_run(struct hosting *hosting, struct group_run *run, uint64_t last)
{
    struct group_action next;
    while (run->count < CHECK_EVENTS_MAX && run->first + run->count <= last) {
        const struct done_range after = {run->actor, run->first + run->count,
                                         run->first + run->count};
        if (!group_find_open(hosting->group, after, &next) || next.consumer != 0 ||
            is_retry_run(hosting, run) || is_retry_run(hosting, &next.run) ||
            run->bytes + next.run.bytes > CHECK_BYTES_MAX) {
            return;
        }
        run->count += next.run.count;
        run->bytes += next.run.bytes;
    }
}

// Handles the next open run of the range, and moves the range past it.
static void check_next_run(struct hosting *hosting, struct done_range *range)
{
    struct group_action found;
    if (!group_find_open(hosting->group, *range, &found)) {
        // The events above the group's cursor may be in the block that is being offered.
        uint64_t offered = version_vector_get(group_read(hosting->group), range->actor);
        range->first = offered < range->first ? range->first : offered + 1;
        (void)doubt_range(hosting, *range);
        range->first = range->last + 1;
        return;
    }
    struct group_run *run = &found.run;
    if (found.consumer != 0) {
        add_doubt(hosting,
                  (struct done_range){run->actor, run->first, run->first + run->count - 1});
    } else {
        widen_run(hosting, run, range->last);
        deliver_check(hosting, run);
    }
    range->first = run->first + run->count;
}

bool recheck_leases_in(struct hosting *hosting, struct done_range range)
{
    struct group_action found;
    while (range.first <= range.last && group_find_open(hosting->group, range, &found)) {
        const struct recipient *recipient = host_recipient(hosting, found.consumer);
        if (recipient && recipient->is_holder) {
            deliver_check(hosting, &found.run);
        }
        range.first = found.run.first + found.run.count;
    }
    return false;
}

// A named TAKE starts again after each failed check, so the repeats must leave it a pause.
static void repeat_failed_checks(struct hosting *hosting, struct instant now)
{
    struct position failed = hosting->failed_ranges;
    if (position_spans_count(&failed) == 0 || hosting->checks_count > 0 ||
        !instant_reached(hosting->failed_retry_at, now)) {
        return;
    }
    hosting->failed_ranges = (struct position){0};
    for (uint32_t i = 0; i < position_spans_count(&failed); i++) {
        (void)recheck_leases_in(hosting, position_span(&failed, i));
        add_doubt(hosting, position_span(&failed, i));
    }
    position_deinit(&failed);
}

static void end_round(struct recheck *recheck, struct instant now)
{
    int64_t pause_ms = PAUSE_MS_MIN + (now.ns - recheck->began.ns) / 1000000 * PAUSE_FACTOR;
    recheck->next =
        instant_add(now, duration_ms(pause_ms < PAUSE_MS_MAX ? pause_ms : PAUSE_MS_MAX));
    position_deinit(&recheck->round);
}

void recheck_turn(struct hosting *hosting)
{
    struct recheck *recheck = &hosting->recheck;
    struct instant now = hosting->groups->service->now;
    recheck->is_put_off = false;
    repeat_failed_checks(hosting, now);
    bool has_waited = position_spans_count(&recheck->round) > 0;
    if (!has_waited) {
        if (position_spans_count(&recheck->doubted) == 0) {
            return;
        }
        if (recheck->next.ns != 0 && !instant_reached(recheck->next, now)) {
            recheck->is_put_off = true;
            return;
        }
        *recheck = (struct recheck){
            .round = recheck->doubted, .left = position_span(&recheck->doubted, 0), .began = now};
    }
    while (hosting->checks_count < CHECKS_AT_ONCE) {
        if (recheck->left.first <= recheck->left.last) {
            check_next_run(hosting, &recheck->left);
        } else if (recheck->span + 1 < position_spans_count(&recheck->round)) {
            recheck->left = position_span(&recheck->round, ++recheck->span);
        } else {
            // Rounds must not overlap, because holders_watch_gone waits until no check is open.
            if (hosting->checks_count == 0) {
                end_round(recheck, now);
                // Removals may have come during the reads, and no other turn may follow.
                recheck->is_put_off = has_waited && position_spans_count(&recheck->doubted) > 0;
            }
            return;
        }
    }
}

void recheck_close(struct hosting *hosting)
{
    version_vector_deinit(&hosting->trim_floor);
    hosting->is_trim_untold = false;
    position_deinit(&hosting->failed_ranges);
    position_deinit(&hosting->recheck.doubted);
    position_deinit(&hosting->recheck.round);
    hosting->recheck = (struct recheck){0};
}
