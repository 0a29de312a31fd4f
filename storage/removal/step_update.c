// Applies new trims to a step that was read before them. It runs in the loop that is about to send
// the step, so its work is bounded and it uses only the removals that are in memory.

#include <assert.h>

#include "proto/model/slice.h"
#include "storage/removal/gone_names.h"
#include "storage/removal/gone_notice.h"
#include "storage/removal/gone_report.h"
#include "storage/store_state.h"

enum { TRIMS_MAX = 128 };

// The pointers to the trims are valid while gone->lock is held.
struct new_trims {
    const struct read *read;
    const struct removal *trims[TRIMS_MAX];
    size_t count;
};

// A removal after `hides_by` is not in the report, so it must not hide events yet.
static int add_trim(void *context, const struct pending_removal *found)
{
    struct new_trims *list = context;
    if (found->serial > list->read->view.hides_by ||
        !names_may_overlap(list->read->filter, found)) {
        return 0;
    }
    if (found->removal.trimmed.length == 0 || found->glob || list->count == TRIMS_MAX) {
        return ERR_LIMIT;
    }
    list->trims[list->count++] = &found->removal;
    return 0;
}

// Bit i of the result is set if no trim takes event i of the slice.
static uint64_t find_survivors(const struct new_trims *list, const struct slice *slice)
{
    assert(slice->count > 0 && slice->count <= CHUNK_EVENTS_MAX);
    const struct event_id first = {.counter = slice->first, .actor = slice->actor};
    uint64_t survivors = UINT64_MAX >> (64 - slice->count);
    struct event events[CHUNK_EVENTS_MAX];
    struct bytes rest = slice->events;
    for (unsigned i = 0; i < slice->count; i++) {
        event_next_trusted(&rest, &events[i]);
    }
    for (size_t i = 0; i < list->count && survivors != 0; i++) {
        uint64_t inside = survivors & removal_positions(list->trims[i], first, slice->count);
        for (; inside != 0; inside &= inside - 1) {
            int at = __builtin_ctzll(inside);
            if (removal_matches(list->trims[i], NULL, &events[at], slice->timestamp_ms)) {
                survivors &= ~((uint64_t)1 << at);
            }
        }
    }
    return survivors;
}

static bool append_survivors(const struct new_trims *list, struct bytes slices, struct buffer *out,
                             uint32_t *count)
{
    while (slices.length > 0) {
        struct slice slice;
        if (slice_next(&slices, &slice)) {
            return false;
        }
        const struct chunk_header header = {.actor = slice.actor,
                                            .count = slice.count,
                                            .first = slice.first,
                                            .timestamp_ms = slice.timestamp_ms};
        uint64_t survivors = find_survivors(list, &slice);
        if (slices_append(out, &header, slice.events, survivors)) {
            return false;
        }
        *count += (uint32_t)__builtin_popcountll(survivors);
    }
    return true;
}

// Sets read->block to the events of `block` that survive the trims above `serial`.
static bool cut_block(struct gone *gone, struct read *read, uint64_t serial,
                      const struct block *block)
{
    struct new_trims list = {.read = read};
    struct buffer slices = {0};
    uint32_t count = 0;
    bool is_complete;
    pthread_rwlock_rdlock(&gone->lock);
    int err = gone_each_new(gone, serial, (struct bytes){0}, add_trim, &list, &is_complete);
    bool is_cut =
        err == 0 && is_complete && append_survivors(&list, block_bytes(block), &slices, &count);
    pthread_rwlock_unlock(&gone->lock);
    read->block = is_cut && count > 0 ? block_new(BLOCK_SLICES, slices.length) : NULL;
    if (read->block) {
        memcpy(read->block->data, slices.data, slices.length);
        read->block->length = slices.length;
        read->block->events = count;
    }
    buffer_deinit(&slices);
    return is_cut && (count == 0 || read->block);
}

bool store_port_update_step(struct store_port *port, struct read *read,
                            const struct version_vector *lower, const struct block *block)
{
    assert(read->view.mode == VIEW_REPORTS_AND_READS && !read->block &&
           block->kind == BLOCK_SLICES);
    if (!gone_notice_is_quick(port->store->gone, read)) {
        return false;
    }
    const struct read before = *read;
    read->lower = *lower; // borrowed for the search
    read->stays_in_memory = true;
    int err = gone_view_advance(port->store, read);
    read->stays_in_memory = false;
    read->lower = before.lower;
    if (err == 0 && read->gone.awaited.count == 0 &&
        cut_block(port->store->gone, read, before.view.hides_by, block)) {
        read_park(read); // its iterators hide by the previous view
        return true;
    }
    // The report is dropped, so the next step must find the same removals and holes again.
    report_clear(&read->gone);
    read->view.hides_by = before.view.hides_by;
    read->view.holes = before.view.holes;
    read->view.holes_before = before.view.holes_before;
    read->view.holes_serial = before.view.holes_serial;
    read->view.notice_waits = before.view.notice_waits;
    return false;
}
