// The position ends at the newest event of the name. It still includes the events that were gone
// before, because their bytes and their parked copies must be erased too. A removal whose position
// becomes empty is written all the same: the answer names the members that lack it.

#include "server/retention/counted_events.h"

#include "proto/model/events/slice.h"

void counted_events_deinit(struct counted_events *counted)
{
    version_vector_deinit(&counted->oldest);
    version_vector_deinit(&counted->newest);
    version_vector_deinit(&counted->gone);
    version_vector_deinit(&counted->repeated);
    version_vector_deinit(&counted->sources);
    buffer_deinit(&counted->details);
}

int counted_events_add(struct counted_events *counted, const struct read *read,
                       struct removal_count *count)
{
    if (version_vector_merge(&counted->gone, &read->gone.up_to) ||
        version_vector_merge(&counted->repeated, &read->gone.certain) ||
        version_vector_merge(&counted->sources, &read->gone.sources)) {
        return ERR_MEMORY;
    }
    counted->has_doubts |= read->gone.has_doubts;
    struct bytes rest = read->block ? block_bytes(read->block) : bytes_of(NULL, 0);
    struct slice slice;
    while (rest.length > 0 && slice_next(&rest, &slice) == 0) {
        count->events += slice.count;
        count->bytes += slice.events.length;
        bool is_first = version_vector_get(&counted->oldest, slice.actor) == 0;
        if ((is_first && version_vector_set(&counted->oldest, slice.actor, slice.first)) ||
            version_vector_raise(&counted->newest, slice.actor, slice.first + slice.count - 1)) {
            return ERR_MEMORY;
        }
    }
    return 0;
}

static int narrow_position(const struct counted_events *counted,
                           const struct version_vector *passed, struct version_vector *position)
{
    int err = 0;
    for (uint32_t i = position->count; err == 0 && i > 0; i--) {
        struct version_entry entry = position->entries[i - 1];
        uint64_t newest = version_vector_get(&counted->newest, entry.actor);
        uint64_t gone = version_vector_get(&counted->gone, entry.actor);
        newest = gone > newest ? gone : newest;
        if (newest < entry.counter && entry.counter <= version_vector_get(passed, entry.actor)) {
            err = version_vector_set(position, entry.actor, newest);
        }
    }
    return err;
}

static int add_taken(struct counted_events *counted, const struct position *position)
{
    int err = 0;
    for (uint32_t i = 0; err == 0 && i < counted->newest.count; i++) {
        const struct version_entry *newest = &counted->newest.entries[i];
        uint64_t oldest = version_vector_get(&counted->oldest, newest->actor);
        const struct detail taken = {DETAIL_TAKEN, {newest->actor, oldest, newest->counter}};
        err = details_add(&counted->details, &taken);
    }
    for (uint32_t i = 0; err == 0 && i < position->ranges_count; i++) {
        err = details_add(&counted->details, &(struct detail){DETAIL_TAKEN, position->ranges[i]});
    }
    return err;
}

// An earlier removal may reach further than this one, and then stays beside it.
static int add_repeated(struct counted_events *counted, const struct position *position)
{
    int err = 0;
    for (uint32_t i = 0; err == 0 && i < counted->repeated.count; i++) {
        const struct version_entry *entry = &counted->repeated.entries[i];
        const struct detail repeated = {DETAIL_REPEATED, {entry->actor, 1, entry->counter}};
        if (entry->counter <= version_vector_get(&position->vector, entry->actor)) {
            err = details_add(&counted->details, &repeated);
        }
    }
    return err;
}

int counted_events_describe(struct counted_events *counted, const struct version_vector *passed,
                            struct removal *removal)
{
    struct position *position = &removal->position;
    bool is_complete = !counted->has_doubts && version_vector_includes(passed, &position->vector);
    if (narrow_position(counted, passed, &position->vector) ||
        details_begin(&counted->details, is_complete ? DETAILS_COMPLETE : 0) ||
        add_taken(counted, position) || add_repeated(counted, position) ||
        details_add_vector(&counted->details, DETAIL_SOURCE, &counted->sources)) {
        return ERR_MEMORY;
    }
    removal->details = buffer_bytes(&counted->details);
    return 0;
}

// A position stores the counter 1 in its vector, which need not end at an event of the name. So
// only the details show that the event existed.
int counted_events_describe_one(struct counted_events *counted, struct event_id id,
                                struct removal *removal)
{
    const struct detail taken = {DETAIL_TAKEN, {id.actor, id.counter, id.counter}};
    if (position_add(&removal->position, id.actor, id.counter, id.counter) ||
        details_begin(&counted->details, DETAILS_COMPLETE) ||
        details_add(&counted->details, &taken)) {
        return ERR_MEMORY;
    }
    removal->details = buffer_bytes(&counted->details);
    return 0;
}
