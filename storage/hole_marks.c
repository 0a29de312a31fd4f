// A mark that is too high costs only a read. So names share marks, and a start marks all names
// instead of reading the settled removals.

#include "storage/hole_marks.h"

#include "proto/base/hash.h"
#include "proto/model/numbered.h"
#include "storage/removal/gone.h"

static atomic_uint_fast64_t *mark_of(struct hole_marks *marks, struct bytes name)
{
    return &marks->by_name[hash64_keyed(name, marks->seed) % HOLE_MARKS_COUNT];
}

static bool may_leave_holes(const struct removal *removal)
{
    return removal->trimmed.length == 0 &&
           (removal->due_ms != 0 || removal->position.ranges_count > 0) &&
           position_has_series(&removal->position);
}

static void mark_names(struct hole_marks *marks, const struct removal *removal, uint64_t serial)
{
    if (removal->names.is_exact) {
        atomic_store(mark_of(marks, removal->names.text), serial);
        return;
    }
    if (!removal_has_list(removal) || !details_have_flag(removal->details, DETAILS_COMPLETE)) {
        atomic_store(&marks->of_all, serial);
        return;
    }
    struct detail detail;
    for (struct bytes rest = details_entries(removal->details); details_next(&rest, &detail);) {
        atomic_store(mark_of(marks, detail.name), serial);
    }
}

void hole_marks_note(struct hole_marks *marks, struct list_node *removals)
{
    LIST_FOR_EACH(removals, link)
    {
        const struct pending_removal *pending = container_of(link, struct pending_removal, link);
        if (may_leave_holes(&pending->removal)) {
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
