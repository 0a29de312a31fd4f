// The trimmed numbers come from the leader's removals, pending or settled. The index has no part in
// them, so they need no stubs and survive its rebuilding.
//
// Settled gaps do not overlap each other. A newer gap in memory may contain many of them, until the
// sweep has settled it too.

#include "storage/read/trim_reader.h"

#include <assert.h>
#include <stdlib.h>

#include "proto/model/numbered/numbered.h"
#include "storage/store_state.h"

// The next series uses the numbers after a seal again. So a trim from after the seal, or its copy
// that a member has stored again, only removes events by their ids.
static bool tells_numbers(const struct trim_reader *reader, struct event_id removal)
{
    uint64_t after_seal = version_vector_get(&reader->seals, removal.actor);
    return removal.actor >= SERIES_ACTOR_MIN && (after_seal == 0 || removal.counter < after_seal);
}

static int note_other(struct trim_reader *reader, const struct pending_removal *found)
{
    const struct removal *removal = &found->removal;
    struct other_removals *others = reader->others;
    if (!others || !removal_matches_name(removal, found->glob, reader->name)) {
        return 0;
    }
    others->leave_holes |= removal->due_ms != 0 || removal->position.ranges_count > 0;
    return removal->due_ms == 0 ? version_vector_merge(&others->prefix, &removal->position.vector)
                                : 0;
}

static int note_removal(void *context, const struct pending_removal *found)
{
    struct trim_reader *reader = context;
    struct gap gap;
    if (found->removal.trimmed.length == 0 || !tells_numbers(reader, found->id)) {
        return note_other(reader, found);
    }
    if (pending_removal_gap(found, &gap)) {
        return buffer_append(&reader->unsettled, bytes_of(&gap, sizeof gap));
    }
    if (found->id.counter <= reader->newest.counter) {
        return 0;
    }
    reader->newest = found->id;
    reader->newest_serial = found->serial;
    int err = trimmed_decode(found->removal.trimmed, reader->trimmed);
    reader->trimmed->is_floor_vague =
        trimmed_is_floor_vague(found->removal.trimmed, &found->removal.position);
    return err == ERR_INVALID ? ERR_CORRUPT : err;
}

static int visit_settled(struct trim_reader *reader)
{
    const struct filter_entry name = {.text = reader->name, .is_exact = true};
    int err = record_reader_seek_name(&reader->records, reader->store->log, &name, true);
    return err ? err : record_reader_visit(&reader->records, note_removal, reader);
}

static int find_others(struct trim_reader *reader)
{
    bool has_expired;
    const struct pattern_skip wanted = {.prefix = reader->name, .is_whole_name = true};
    int err = record_reader_seek_patterns(&reader->records, reader->store->log, wanted);
    if (err == 0) {
        err = record_reader_visit(&reader->records, note_removal, reader);
    }
    if (err) {
        return err;
    }
    err = record_reader_find_expired(&reader->records, reader->store->log, reader->name, 1,
                                     &has_expired);
    reader->others->leave_holes |= err == 0 && has_expired;
    return err;
}

// A removal is written as settled before it stops being pending, and a settled one is dropped only
// while its successor is pending or settled. So memory comes first, and then the disk.
int trim_reader_open(struct trim_reader *reader)
{
    struct gone *gone = reader->store->gone;
    reader->records.has_limit = true;
    if (gone_serial(gone) == 0) {
        return 0;
    }
    int err = gone_copy_seals(gone, &reader->seals, &reader->may_lack_gaps);
    if (err == 0) {
        err = gone_each_pending(gone, reader->name, note_removal, reader);
    }
    if (err == 0 && reader->others) {
        err = gone_each_pending(gone, bytes_of(NULL, 0), note_removal, reader);
    }
    if (err == 0) {
        err = visit_settled(reader);
    }
    return err || !reader->others ? err : find_others(reader);
}

void trim_reader_close(struct trim_reader *reader)
{
    version_vector_deinit(&reader->seals);
    record_reader_deinit(&reader->records);
    buffer_deinit(&reader->unsettled);
}

// --- Gaps --------------------------------------------------------------------------------------

static int gap_compare(const void *a, const void *b)
{
    uint64_t first = ((const struct gap *)a)->first;
    uint64_t second = ((const struct gap *)b)->first;
    return (first > second) - (first < second);
}

static int sort_unsettled(struct trim_reader *reader)
{
    struct buffer *list = &reader->unsettled;
    if (buffer_append(list, buffer_bytes(&reader->trimmed->gaps))) {
        return ERR_MEMORY;
    }
    struct gap *gaps = gaps_items(list);
    size_t count = gaps_count(list);
    if (count > 1) {
        qsort(gaps, count, sizeof *gaps, gap_compare);
    }
    list->length = 0;
    for (size_t i = 0; i < count; i++) {
        gaps_add(list, gaps[i]); // writes no further than `i`
    }
    reader->is_sorted = true;
    return 0;
}

static int read_settled(struct trim_reader *reader)
{
    struct event_id removal;
    int result;
    do {
        result = record_reader_next_numbers(&reader->records, &removal, &reader->settled);
    } while (result == 0 && !tells_numbers(reader, removal));
    if (result == RECORDS_END) {
        reader->settled = (struct gap){0};
    }
    return result < 0 ? result : 0;
}

int trim_reader_seek(struct trim_reader *reader, uint64_t number)
{
    assert(number > reader->trimmed->floor);
    int err = reader->is_sorted ? 0 : sort_unsettled(reader);
    reader->from = number;
    reader->settled = (struct gap){0};
    if (err || number > reader->trimmed->stored_last) {
        return err;
    }
    err = record_reader_seek_numbers(&reader->records, reader->store->log, reader->name, number);
    return err ? err : read_settled(reader);
}

int trim_reader_next(struct trim_reader *reader, struct gap *gap_out)
{
    size_t at = gaps_index_from(&reader->unsettled, reader->from);
    const struct gap *unsettled =
        at < gaps_count(&reader->unsettled) ? &gaps_items(&reader->unsettled)[at] : NULL;
    const struct gap *settled = reader->settled.first != 0 ? &reader->settled : NULL;
    if (!unsettled && !settled) {
        return RECORDS_END;
    }
    bool is_settled =
        !unsettled || (settled && settled->first < unsettled->first) ||
        (settled && settled->first == unsettled->first && settled->last >= unsettled->last);
    *gap_out = is_settled ? *settled : *unsettled;
    reader->from = gap_out->last + 1;
    if (is_settled) {
        return read_settled(reader);
    }
    return settled && settled->last < reader->from ? trim_reader_seek(reader, reader->from) : 0;
}
