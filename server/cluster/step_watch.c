// A fixed time limit would give up just when a burst outruns the line. So the member is in step
// while confirmations keep coming, and the window keeps the queue of waiting produces short.

#include "server/cluster/step_watch.h"

#include <string.h>
#include <sys/param.h>

void step_watch_init(struct step_watch *watch, struct duration timeout)
{
    *watch = (struct step_watch){.timeout = timeout, .window_bytes = STEP_WINDOW_BYTES_MIN};
}

static void note_large(struct step_watch *watch, const struct step_look *look)
{
    struct large_produce *large = watch->large;
    if (look->held >= look->head && !look->has_waiters) {
        large[0] = large[1] = (struct large_produce){0};
    } else if (look->held >= large[0].counter) {
        large[0] = large[1];
        large[1] = (struct large_produce){0};
    }
    if (look->largest_bytes > 0) {
        struct large_produce *noted = &large[look->largest_bytes < large[0].bytes];
        *noted = (struct large_produce){MAX(noted->bytes, look->largest_bytes), look->clock};
    }
}

// Returns whether a new event was confirmed quickly.
static bool drop_confirmed(struct step_watch *watch, const struct step_look *look)
{
    uint32_t count = 0;
    bool is_quick = false;
    for (; count < watch->marks_count && watch->marks[count].counter <= look->held; count++) {
        struct instant late =
            instant_add(watch->marks[count].last_at, duration_ms(STEP_SILENCE_MS));
        is_quick = !instant_reached(late, look->now);
    }
    watch->marks_count -= count;
    memmove(watch->marks, watch->marks + count, watch->marks_count * sizeof *watch->marks);
    if (look->held > watch->held) {
        watch->moved_at = look->now;
    }
    watch->held = look->held;
    return is_quick;
}

static void mark_new_events(struct step_watch *watch, const struct step_look *look)
{
    struct step_mark *last = watch->marks_count > 0 ? &watch->marks[watch->marks_count - 1] : NULL;
    if (look->head <= (last ? last->counter : look->held)) {
        return;
    }
    if (!last) {
        watch->moved_at = look->now;
    }
    if (!last || (watch->marks_count < STEP_MARKS_MAX &&
                  look->now.ns - last->first_at.ns >= watch->timeout.ns / STEP_MARKS_MAX)) {
        last = &watch->marks[watch->marks_count++];
        *last = (struct step_mark){.first_at = look->now, .unpaced_bytes = watch->unpaced_bytes};
    }
    last->counter = look->head;
    last->last_at = look->now;
}

static void measure_window(struct step_watch *watch, const struct step_look *look)
{
    int64_t periods = (look->now.ns - watch->period_at.ns) / duration_ms(STEP_SILENCE_MS / 2).ns;
    if (periods > 0) {
        watch->confirmed_bytes[1] = periods > 2 ? look->confirmed_bytes : watch->confirmed_bytes[0];
        watch->confirmed_bytes[0] = look->confirmed_bytes;
        watch->period_at = look->now;
    }
    watch->window_bytes =
        MAX(look->confirmed_bytes - watch->confirmed_bytes[1], STEP_WINDOW_BYTES_MIN);
}

// The window does not bound the events of producers that do not wait. Once these pile up, the
// others would wait for the whole timeout in vain.
static struct instant give_up_at(const struct step_watch *watch)
{
    const struct duration silence = duration_ms(STEP_SILENCE_MS);
    const struct step_mark *oldest = &watch->marks[0];
    bool is_flooded = watch->unpaced_bytes - oldest->unpaced_bytes > watch->window_bytes;
    struct instant at =
        instant_earlier(instant_add(watch->moved_at, silence),
                        instant_add(oldest->first_at, is_flooded ? silence : watch->timeout));
    return instant_add(at, duration_ms((int64_t)(watch->large[0].bytes / STEP_BYTES_PER_MS)));
}

static struct instant try_again_at(const struct step_watch *watch)
{
    return instant_add(watch->moved_at, duration_ms(watch->was_slow ? STEP_QUIET_MS : 0));
}

void step_watch_look(struct step_watch *watch, const struct step_look *look)
{
    if (watch->marks_count > 0 && watch->marks[watch->marks_count - 1].counter > look->head) {
        watch->marks_count = 0; // the node has another actor now
    }
    note_large(watch, look);
    bool is_quick = drop_confirmed(watch, look);
    mark_new_events(watch, look);
    measure_window(watch, look);
    watch->unpaced_bytes = look->unpaced_bytes;
    if (!look->has_near_member) {
        watch->is_in_step = watch->was_slow = false;
    } else if (!watch->is_in_step) {
        watch->is_in_step = is_quick || (watch->marks_count == 0 &&
                                         instant_reached(try_again_at(watch), look->now));
    } else if (watch->marks_count > 0 && instant_reached(give_up_at(watch), look->now)) {
        watch->is_in_step = false;
        watch->was_slow = true;
    }
}

struct instant step_watch_deadline(const struct step_watch *watch)
{
    if (watch->is_in_step) {
        return watch->marks_count > 0 ? give_up_at(watch) : INSTANT_NEVER;
    }
    return watch->was_slow && watch->marks_count == 0 ? try_again_at(watch) : INSTANT_NEVER;
}
