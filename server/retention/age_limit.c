// The limit `age`. A walk follows each strand up to its first chunk that is too young. So a chunk
// whose clock was behind waits for the chunks before it. A chunk from the future is skipped, so
// that it does not hold up its strand, and the walk returns to it when it is due.

#include "server/retention/enforcement.h"
#include "server/retention/retention_state.h"

enum {
    FUTURE_MS = 60000, // clocks that differ by less do not make a chunk one from the future
    RANGES_MAX = 1024, // after so many skipped runs, a chunk from the future stops its strand
    REMOVALS_PER_AGE = 100,
};

static void walk_deinit(struct age_walk *walk)
{
    position_deinit(&walk->expired);
    version_vector_deinit(&walk->walked);
    version_vector_deinit(&walk->joined);
    *walk = (struct age_walk){0};
}

void age_limit_deinit(struct age_limit *age)
{
    walk_deinit(&age->kept);
    walk_deinit(&age->trial);
    *age = (struct age_limit){0};
}

static bool is_expired(const struct enforcement *enforcement, uint64_t timestamp_ms)
{
    uint64_t now_ms = enforcement->age.now_ms;
    return timestamp_ms <= now_ms && now_ms - timestamp_ms >= enforcement->policy.age_ms;
}

static int begin_walk(struct enforcement *enforcement, uint64_t now_ms)
{
    struct age_limit *age = &enforcement->age;
    const struct age_walk *kept = &age->kept;
    struct age_walk *trial = &age->trial;
    age->now_ms = now_ms;
    age->oldest_ms = UINT64_MAX;
    bool returns = kept->skipped_ms != 0 && is_expired(enforcement, kept->skipped_ms);
    walk_deinit(trial);
    trial->skipped_ms = returns ? 0 : kept->skipped_ms;
    if (position_merge(&trial->expired, &kept->expired) ||
        version_vector_copy(&trial->walked, returns ? &kept->expired.vector : &kept->walked) ||
        version_vector_copy(&trial->joined, returns ? &kept->expired.vector : &kept->joined)) {
        return ERR_MEMORY;
    }
    return enforcement_begin_scan(enforcement, false, &trial->walked);
}

static int take_chunk(struct enforcement *enforcement, const struct tally *tally)
{
    struct age_limit *age = &enforcement->age;
    struct age_walk *walk = &age->trial;
    uint64_t last = tally->first + 63 - (unsigned)__builtin_clzll(tally->positions);
    uint64_t joined = version_vector_get(&walk->joined, tally->actor);
    uint64_t stored_ms = enforcement_stored_ms(enforcement, tally);
    // A chunk whose age is not known yet stops its strand, like a young one.
    if (stored_ms != UINT64_MAX && stored_ms > age->now_ms && stored_ms - age->now_ms > FUTURE_MS &&
        walk->expired.ranges_count < RANGES_MAX) {
        if (walk->skipped_ms == 0 || stored_ms < walk->skipped_ms) {
            walk->skipped_ms = stored_ms;
        }
        return version_vector_set(&walk->joined, tally->actor, last);
    }
    age->oldest_ms = stored_ms < age->oldest_ms ? stored_ms : age->oldest_ms;
    if (!is_expired(enforcement, stored_ms)) {
        return tally_scan_stop_actor(&enforcement->scan, tally->actor, tally->first - 1);
    }
    int err = position_add(&walk->expired, tally->actor, joined + 1, last);
    return err ? err : version_vector_set(&walk->joined, tally->actor, last);
}

// The walk has met only events that no removal has taken yet. It is written once the oldest of
// them is overdue by a hundredth of the limit, so the keepers of a cluster share the work.
static int end_walk(struct enforcement *enforcement)
{
    struct age_limit *age = &enforcement->age;
    uint64_t slack_ms = enforcement->policy.age_ms / REMOVALS_PER_AGE;
    if (is_expired(enforcement, age->oldest_ms)) {
        uint64_t overdue_ms = age->now_ms - age->oldest_ms - enforcement->policy.age_ms;
        if (overdue_ms < slack_ms && !enforcement->is_removal_due && !enforcement->is_dry_run) {
            age->next_ms = age->now_ms + slack_ms - overdue_ms;
            return 0;
        }
        enforcement->is_removal_due = true;
    }
    age->next_ms = age->now_ms + (enforcement->scan.is_cut_short ? 0 : slack_ms);
    walk_deinit(&age->kept);
    age->kept = age->trial;
    age->trial = (struct age_walk){0};
    return position_merge(&enforcement->taken, &age->kept.expired);
}

int age_limit_step(struct enforcement *enforcement)
{
    struct age_limit *age = &enforcement->age;
    struct tally_scan *scan = &enforcement->scan;
    uint64_t now_ms = keeper_clock_now(enforcement->retention);
    if (scan->state == SCAN_IDLE) {
        enforcement->count.is_at_least |= now_ms == 0;
        if (now_ms == 0 || (now_ms >= age->now_ms && now_ms < age->next_ms)) {
            return 0;
        }
        if (begin_walk(enforcement, now_ms)) {
            return ERR_MEMORY;
        }
    }
    struct tally tally;
    struct bytes name;
    int result;
    while ((result = tally_scan_next(scan, &tally, &name)) == 0) {
        if (take_chunk(enforcement, &tally)) {
            return ERR_MEMORY;
        }
    }
    if (result != SCAN_END) {
        return result;
    }
    // A member with a lower clock may have linked meanwhile. Heartbeats alone move it a little.
    if (now_ms + CLOCK_JITTER_MS < age->now_ms && !enforcement->is_dry_run) {
        return 0;
    }
    return end_walk(enforcement);
}
