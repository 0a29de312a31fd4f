#include "storage/removal/timer_lists.h"

#include "proto/model/removal/removal.h"

// A cancel that is repeated for so long after the due time still gets the same answer.
#define CANCEL_KEPT_MS ((uint64_t)10 * 60 * 1000)

// A FIRED outlasts its own due time, so the newest one always stays.
uint64_t timer_note_kept_until_ms(const struct timer_note *note)
{
    uint64_t kept_ms = note->kind == TIMER_CANCEL ? CANCEL_KEPT_MS : 1;
    return note->place.due_ms < UINT64_MAX - kept_ms ? note->place.due_ms + kept_ms : UINT64_MAX;
}

static bool is_system_chunk_of_series(const struct chunk_header *header)
{
    return header->actor >= SERIES_ACTOR_MIN && (header->flags & CHUNK_HAS_SYSTEM);
}

bool chunk_is_unlisted(const struct chunk_header *header, struct bytes body)
{
    bool has_record = false;
    for (unsigned i = 0; (header->flags & CHUNK_HAS_SYSTEM) && i < header->count; i++) {
        struct event event;
        event_next_trusted(&body, &event);
        if (namespace_is_timer(event.name) || namespace_is_calendar(event.name) ||
            namespace_is_of_mqtt(event.name)) {
            has_record = true;
        } else if (!(header->gone >> i & 1) &&
                   !bytes_equal(event.name, bytes_of_text(REMOVALS_NAMESPACE))) {
            return false;
        }
    }
    return has_record;
}

static void put_entry(struct disk_batch *batch, enum timer_list list, struct due_entry entry,
                      struct timer_times *added)
{
    if (entry.time_ms != UINT64_MAX) {
        due_list_put(batch, timer_list_name(list), entry);
        timer_times_lower(added, list, entry.time_ms);
    }
}

static void put_entries(struct disk_batch *batch, const struct chunk_header *header,
                        struct bytes body, struct timer_times *added)
{
    const struct event_id first = {.counter = header->first, .actor = header->actor};
    struct timer_times lowest = TIMER_TIMES_NONE;
    for (struct event_id id = first; body.length > 0; id.counter++) {
        struct event event;
        struct timer_row timer;
        struct timer_note note;
        event_next_trusted(&body, &event);
        if (timer_set_decode(&event, id, &timer)) {
            timer_times_lower(&lowest, TIMER_LIST_SETS, timer.place.due_ms);
        } else if (timer_note_decode(&event, &note)) {
            timer_times_lower(&lowest, TIMER_LIST_NOTES, timer_note_kept_until_ms(&note));
            if (note.kind == TIMER_CANCEL) {
                put_entry(batch, TIMER_LIST_CANCELLED,
                          (struct due_entry){id.counter, note.place.id}, added);
            }
        }
    }
    for (enum timer_list list = TIMER_LIST_SETS; list < TIMER_LISTS_COUNT; list++) {
        put_entry(batch, list, (struct due_entry){lowest.of[list], first}, added);
    }
}

int timer_lists_add(struct disk_batch *batch, const struct chunk_header *header, struct bytes chunk,
                    struct timer_times *added, bool *is_unlisted_out)
{
    struct buffer scratch = {0};
    struct bytes body = {0};
    int err = header->flags & CHUNK_HAS_SYSTEM ? chunk_body(header, chunk, &scratch, &body) : 0;
    if (err == 0 && is_system_chunk_of_series(header)) {
        put_entries(batch, header, body, added);
    }
    if (is_unlisted_out) {
        *is_unlisted_out = err == 0 && chunk_is_unlisted(header, body);
    }
    buffer_deinit(&scratch);
    return err;
}

int timer_lists_have_entries(struct disk *log, bool *have_out)
{
    struct due_entry first;
    size_t count = 0;
    int err = due_list_read(log, DUE_TIMER_NOTE, (struct due_entry){0}, 1, &first, &count);
    if (err == 0 && count == 0) {
        err = due_list_read(log, DUE_TIMER, (struct due_entry){0}, 1, &first, &count);
    }
    *have_out = count > 0;
    return err;
}
