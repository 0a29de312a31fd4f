// A produce has consecutive counters, and each chunk says how many of its events follow. So the
// chunks with matches are enough to know where their produces end, even if the index skips the
// other chunks, or if these were removed.
#include "storage/read/safe_search.h"

#include "proto/base/limits.h"
#include "storage/store_state.h"

static void raise_reach(struct safe_search *search, struct event_id id)
{
    if (event_id_compare(id, search->reach) > 0) {
        search->reach = id;
    }
}

// The read may start inside a produce. It need not fail if the chunk at its start is unreadable,
// because the longest possible produce is a bound too. ERR_MEMORY.
static int note_start(struct store *store, struct safe_search *search, struct event_id start)
{
    struct chunk_place place;
    struct chunk_header header;
    int result = strand_place_of(store, start.actor, start.counter, &place);
    if (result == STRAND_NONE) {
        return 0;
    }
    bool is_known = result == 0 && !place.record.is_hollow;
    if (is_known) {
        struct buffer chunk = {0};
        struct reason ignored;
        result = chunk_load(store, start.actor, place.first, &chunk, &header, &ignored);
        buffer_deinit(&chunk);
        is_known = result == 0;
    }
    if (!is_known) {
        start.counter += PRODUCE_EVENTS_MAX;
        raise_reach(search, start);
    } else if (header.open > 0 || (chunk_last(&header) > start.counter && chunk_events(&header))) {
        safe_search_note(search, &header, 0);
    }
    return result == ERR_MEMORY ? result : 0;
}

int safe_search_begin_step(struct store *store, struct safe_search *search, const struct read *read)
{
    search->is_reached = false;
    if (search->events_min == 0) {
        return 0;
    }
    if (search->events > 0) {
        search->events = search->events_min; // large or rare events must not delay the point
    }
    for (uint32_t i = 0; !search->has_begun && i < read->lower.count; i++) {
        const struct version_entry *lower = &read->lower.entries[i];
        if (lower->counter < version_vector_get(&read->upper, lower->actor) &&
            note_start(store, search, (struct event_id){lower->counter, lower->actor})) {
            return ERR_MEMORY;
        }
    }
    search->has_begun = true;
    return 0;
}

void safe_search_note(struct safe_search *search, const struct chunk_header *header,
                      unsigned events)
{
    if (search->events_min > 0) {
        search->events += events;
        raise_reach(search, (struct event_id){chunk_last(header) + header->open, header->actor});
    }
}

bool safe_search_stops_before(struct safe_search *search, struct event_id next)
{
    if (search->events == 0 || search->events < search->events_min ||
        event_id_compare(next, search->reach) <= 0) {
        return false;
    }
    search->events = 0;
    search->is_reached = true;
    return true;
}
