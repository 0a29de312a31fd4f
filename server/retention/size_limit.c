// The limits `events` and `bytes`. New events are added to a histogram. Any removal makes the
// buckets stale that it may touch, and these are counted again before a cut relies on them. A
// removal that lands during a long recount is treated as if it came just after the cut.

#include <stdlib.h>

#include "server/retention/enforcement.h"
#include "server/retention/retention_state.h"

enum {
    SMALL_LIMIT_BYTES = 16 * MIB, // below it, a chunk is too coarse for counting bytes
    RECOUNTS_MS = 2000,           // until then, buckets that became stale again are counted again
    FRUITLESS_REST_FACTOR = 4,
};

void size_limit_deinit(struct size_limit *size)
{
    free(size->histogram);
    version_vector_deinit(&size->counted);
    version_vector_deinit(&size->recounted);
    version_vector_deinit(&size->searched);
    *size = (struct size_limit){0};
}

static void mark_stale(struct histogram *histogram, struct done_range range,
                       const struct position *known)
{
    bool is_known = false;
    uint64_t run = known ? position_run(known, range.actor, range.first, range.last, &is_known) : 0;
    range.first += is_known ? run : 0;
    if (range.first <= range.last) {
        histogram_mark_stale(histogram, range.first, range.last);
    }
}

void size_limit_note_removal(struct size_limit *size, const struct position *position,
                             const struct position *known)
{
    if (!size->histogram) {
        return;
    }
    for (uint32_t i = 0; i < position->vector.count; i++) {
        const struct version_entry *entry = &position->vector.entries[i];
        mark_stale(size->histogram, (struct done_range){entry->actor, 1, entry->counter}, known);
    }
    for (uint32_t i = 0; i < position->ranges_count; i++) {
        mark_stale(size->histogram, position->ranges[i], known);
    }
}

static bool needs_single_events(const struct policy *policy)
{
    return policy->bytes != 0 && policy->bytes < SMALL_LIMIT_BYTES;
}

static int count_scanned(struct enforcement *enforcement)
{
    struct size_limit *size = &enforcement->size;
    struct tally tally;
    struct bytes name;
    int result;
    while ((result = tally_scan_next(&enforcement->scan, &tally, &name)) == 0) {
        histogram_add(size->histogram, &tally, size->stage == SIZE_RECOUNTING);
    }
    return result == SCAN_END ? 0 : result;
}

static int count_new_events(struct enforcement *enforcement)
{
    const struct policy *policy = &enforcement->policy;
    struct size_limit *size = &enforcement->size;
    if (!size->histogram) {
        size->histogram = malloc(sizeof *size->histogram);
        if (!size->histogram) {
            return ERR_MEMORY;
        }
        histogram_init(size->histogram, (struct amount){policy->events, policy->bytes});
    }
    if (enforcement->scan.state == SCAN_IDLE &&
        enforcement_begin_scan(enforcement, needs_single_events(policy), &size->counted)) {
        return ERR_MEMORY;
    }
    return count_scanned(enforcement);
}

// Sets `out` to the counted events up to the counter `last`.
static int counted_up_to(const struct size_limit *size, uint64_t last, struct version_vector *out)
{
    int err = 0;
    version_vector_clear(out);
    for (uint32_t i = 0; err == 0 && i < size->counted.count; i++) {
        const struct version_entry *entry = &size->counted.entries[i];
        err = version_vector_set(out, entry->actor, entry->counter < last ? entry->counter : last);
    }
    return err;
}

static int begin_recount(struct enforcement *enforcement, uint64_t first, uint64_t last)
{
    struct size_limit *size = &enforcement->size;
    const struct filter_entry names = policy_names(&enforcement->policy);
    struct version_vector upper = {0};
    bool has_failed =
        counted_up_to(size, first - 1, &size->recounted) ||
        version_vector_merge(&size->recounted, &enforcement->removed.vector) ||
        counted_up_to(size, last, &upper) ||
        tally_scan_begin(&enforcement->scan, &names, needs_single_events(&enforcement->policy),
                         &size->recounted, &upper);
    version_vector_deinit(&upper);
    return has_failed ? ERR_MEMORY : 0;
}

static int recount_stale(struct enforcement *enforcement)
{
    struct size_limit *size = &enforcement->size;
    struct instant end = instant_add(size->recount_began, duration_ms(RECOUNTS_MS));
    for (;;) {
        uint64_t last;
        int result = enforcement->scan.state == SCAN_IDLE ? 0 : count_scanned(enforcement);
        if (result != 0) {
            return result;
        }
        if (histogram_take_stale(size->histogram, &size->recount_from, &last)) {
            if (begin_recount(enforcement, size->recount_from, last)) {
                return ERR_MEMORY;
            }
            size->recount_from = last + 1;
        } else if (!instant_reached(end, enforcement->retention->service->now) &&
                   histogram_prepare_cut(size->histogram) && histogram_has_stale(size->histogram)) {
            size->recount_from = 1;
        } else {
            return 0;
        }
    }
}

// The position ends at an event of each actor, so that a consumer who has read these events is not
// told. The histogram knows only the newest of them, so a scan finds those of the other actors.
static int begin_taking(struct enforcement *enforcement, uint64_t cut)
{
    struct size_limit *size = &enforcement->size;
    const struct filter_entry names = policy_names(&enforcement->policy);
    struct event_id newest = histogram_newest_up_to(size->histogram, cut);
    struct version_vector upper = {0};
    int err = counted_up_to(size, newest.counter, &upper);
    enforcement->is_removal_due = true;
    if (err == 0 && enforcement->is_dry_run) {
        err = position_cover(&enforcement->taken, &upper);
    } else if (err == 0) {
        size->stage = SIZE_TAKING;
        bool has_failed =
            position_add(&enforcement->taken, newest.actor, 1, newest.counter) ||
            version_vector_copy(&size->recounted, &enforcement->taken.vector) ||
            version_vector_merge(&size->recounted, &enforcement->removed.vector) ||
            version_vector_merge(&size->recounted, &size->searched) ||
            (!version_vector_includes(&size->recounted, &upper) &&
             tally_scan_begin(&enforcement->scan, &names, false, &size->recounted, &upper));
        err = has_failed ? ERR_MEMORY : 0;
    }
    version_vector_deinit(&upper);
    return err;
}

static int take_scanned(struct enforcement *enforcement)
{
    struct tally tally;
    struct bytes name;
    int result = enforcement->scan.state == SCAN_IDLE ? SCAN_END : 0;
    while (result == 0 && (result = tally_scan_next(&enforcement->scan, &tally, &name)) == 0) {
        uint64_t last = tally.first + 63 - (unsigned)__builtin_clzll(tally.positions);
        result = position_add(&enforcement->taken, tally.actor, 1, last);
    }
    if (result != SCAN_END) {
        return result;
    }
    struct size_limit *size = &enforcement->size;
    bool has_searched = size->stage == SIZE_TAKING;
    size->stage = SIZE_FOLLOWING;
    return has_searched ? version_vector_merge(&size->searched, &size->recounted) : 0;
}

int size_limit_step(struct enforcement *enforcement)
{
    struct size_limit *size = &enforcement->size;
    struct instant now = enforcement->retention->service->now;
    if (size->stage == SIZE_TAKING) {
        return take_scanned(enforcement);
    }
    if (size->stage == SIZE_FOLLOWING) {
        int result = count_new_events(enforcement);
        if (result != 0) {
            return result;
        }
        if (!instant_reached(size->rest_until, now) && !enforcement->retention->pacer.is_pressed) {
            enforcement->is_behind = true;
            return 0;
        }
        if (!histogram_prepare_cut(size->histogram)) {
            return 0;
        }
        size->stage = SIZE_RECOUNTING;
        size->recount_from = 1;
        size->recount_began = now;
    }
    if (size->has_recount_failed) {
        size->recount_began = now;
    }
    int result = recount_stale(enforcement);
    size->has_recount_failed = result < 0;
    if (result != 0) {
        return result;
    }
    size->stage = SIZE_FOLLOWING;
    uint64_t cut = histogram_find_cut(size->histogram);
    // The rest keeps recounts from taking a reader thread all the time.
    struct duration rest = {(now.ns - size->recount_began.ns) * (cut ? 1 : FRUITLESS_REST_FACTOR)};
    struct duration rest_max = duration_ms(60000); // the process may have been paused
    size->rest_until = instant_add(now, rest.ns < rest_max.ns ? rest : rest_max);
    if (cut == 0) {
        return 0;
    }
    return begin_taking(enforcement, cut) ? ERR_MEMORY : take_scanned(enforcement);
}
