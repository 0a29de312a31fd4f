// A mark that is too high costs only a read. So names share marks, and a start marks all names
// instead of reading the settled removals.

#include "storage/hole_marks.h"

#include "proto/base/hash.h"
#include "proto/model/numbered/timer.h"
#include "storage/removal/gone.h"

void hole_marks_init(struct hole_marks *marks, uint64_t seed)
{
    marks->seed = seed;
    pthread_mutex_init(&marks->lock, NULL);
}

void hole_marks_deinit(struct hole_marks *marks)
{
    pthread_mutex_destroy(&marks->lock);
}

static atomic_uint_fast64_t *mark_of(struct hole_marks *marks, struct bytes name)
{
    return &marks->by_name[hash64_keyed(name, marks->seed) % HOLE_MARKS_COUNT];
}

static atomic_uint_fast64_t *timer_mark_of(struct hole_marks *marks, struct bytes target)
{
    return &marks->of_timers[hash64_keyed(target, marks->seed) % HOLE_MARKS_COUNT];
}

static bool may_leave_holes(const struct removal *removal)
{
    return removal->trimmed.length == 0 && !removal->is_transient &&
           (removal->due_ms != 0 || removal->position.ranges_count > 0) &&
           position_has_series(&removal->position);
}

static void widen_span(struct hole_span *span, uint64_t first, uint64_t last)
{
    span->first = span->last == 0 || first < span->first ? first : span->first;
    span->last = last > span->last ? last : span->last;
}

static struct hole_span span_of(const struct position *position)
{
    struct hole_span span = {0};
    for (uint32_t i = 0; i < position_spans_count(position); i++) {
        const struct done_range range = position_span(position, i);
        if (range.actor >= SERIES_ACTOR_MIN) {
            widen_span(&span, range.first, range.last);
        }
    }
    return span;
}

static void set_mark(struct hole_marks *marks, atomic_uint_fast64_t *mark, uint64_t serial,
                     struct hole_span span)
{
    pthread_mutex_lock(&marks->lock);
    struct hole_record *record = &marks->records[marks->records_added++ % HOLE_RECORDS_COUNT];
    marks->forgotten_serial = record->serial;
    *record = (struct hole_record){mark, serial, span};
    pthread_mutex_unlock(&marks->lock);
    atomic_store(mark, serial);
}

static void mark_names(struct hole_marks *marks, const struct removal *removal, uint64_t serial)
{
    if (removal->names.is_exact) {
        set_mark(marks, mark_of(marks, removal->names.text), serial, span_of(&removal->position));
        return;
    }
    if (!removal_has_list(removal) || !details_have_flag(removal->details, DETAILS_COMPLETE)) {
        set_mark(marks, &marks->of_all, serial, span_of(&removal->position));
        return;
    }
    struct detail detail;
    for (struct bytes rest = details_entries(removal->details); details_next(&rest, &detail);) {
        if (detail.range.actor >= SERIES_ACTOR_MIN) {
            const struct hole_span span = {detail.range.first, detail.range.last};
            set_mark(marks, mark_of(marks, detail.name), serial, span);
        }
    }
}

void hole_marks_note(struct hole_marks *marks, struct list_node *removals)
{
    LIST_FOR_EACH(removals, link)
    {
        const struct pending_removal *pending = container_of(link, struct pending_removal, link);
        const struct bytes target = timer_target_of(pending->removal.names.text);
        if (target.length > 0) {
            atomic_store(timer_mark_of(marks, target), pending->serial);
        } else if (may_leave_holes(&pending->removal)) {
            mark_names(marks, &pending->removal, pending->serial);
        }
    }
}

uint64_t hole_marks_serial(struct hole_marks *marks, struct bytes name)
{
    uint64_t of_all = atomic_load(&marks->of_all);
    uint64_t own = atomic_load(mark_of(marks, name));
    return own > of_all ? own : of_all;
}

uint64_t hole_marks_timer_serial(struct hole_marks *marks, struct bytes target)
{
    return atomic_load(timer_mark_of(marks, target));
}

struct hole_span hole_marks_span(struct hole_marks *marks, struct bytes name, uint64_t serial)
{
    const atomic_uint_fast64_t *own = mark_of(marks, name);
    struct hole_span span = {0};
    pthread_mutex_lock(&marks->lock);
    if (serial < marks->forgotten_serial) {
        widen_span(&span, 1, COUNTER_MAX);
    }
    for (uint64_t i = 0; i < marks->records_added && i < HOLE_RECORDS_COUNT; i++) {
        const struct hole_record *record = &marks->records[i];
        if (record->serial > serial && (record->mark == own || record->mark == &marks->of_all)) {
            widen_span(&span, record->span.first, record->span.last);
        }
    }
    pthread_mutex_unlock(&marks->lock);
    return span;
}
