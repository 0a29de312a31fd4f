// Removals in the family `meta`:
//   "gone"                                     -> struct gone_state
//   "pending/", serial                         -> the id of the removal's event, and its data
//   "removal/", kind, name, a zero byte, serial -> the same, for a settled removal
//   "settled/", serial                         -> the same once more, in order of serials
//   "lost/", actor, first, last                -> the serial of a range that was given up
//   "expired/", name, a zero byte, id, serial  -> the removal's id, and the entry's first counter
//   "numbers/", name, a zero byte, number, serial -> the removal's id, and its gap
// A stored gap (proto/model/numbered/trimmed.h) has the kind 'g', and its last counter before the
// serial. It also has a record in "numbers/", under its last number.
// Otherwise the kind is 'n' for an exact name and 'p' for a pattern. A settled removal that lists
// namespaces has the byte 1 in place of the zero byte, so that searches can skip the many records
// of that kind. Each entry of its list has a record in "expired/" instead, with the entry's last
// id.
#pragma once

#include "storage/disk/disk.h"
#include "storage/removal/gone.h"
#include "storage/removal/pattern_skip.h"

struct store;

// Put records into a batch. ERR_MEMORY.
int gone_put_state(struct disk_batch *batch, const struct gone_state *state) MUST_CHECK;
// Puts nothing unless the state is due for a mark.
int gone_put_mark(struct disk_batch *batch, uint64_t serial_before,
                  const struct gone_state *state) MUST_CHECK;
int gone_put_pending(struct disk_batch *batch, const struct pending_removal *pending) MUST_CHECK;
// Replaces the record of a pending removal with that of a settled one.
int gone_put_settled(struct disk_batch *batch, const struct pending_removal *pending) MUST_CHECK;

void gone_delete_pending(struct disk_batch *batch, const struct pending_removal *pending);
void gone_delete_settled(struct disk_batch *batch, const struct pending_removal *settled);

// Reads settled removals. It sees the records as they were at its first use, and needs few seeks
// for whole names that come in order. Zero-initialised is ready for a seek.
struct record_reader {
    struct disk_iterator *iterator;
    struct buffer prefix;
    struct pattern_skip wanted; // unused while its prefix is empty
    bool has_limit; // set before the first use: it always seeks, and passes no other deleted keys
    bool is_whole_name;
    bool skips_lists;
    bool skips_system;   // patterns of the system's names; may be set after a seek
    bool is_entry_taken; // the iterator still stands at the last expired_entry
    bool has_passed;     // the iterator stands at the first key after those with the prefix
};

void record_reader_deinit(struct record_reader *reader);

// Selects the removals of one kind whose name begins with `names->text`, or equals it if
// `is_whole_name`. Those of one name come in order of their serials. Removals that list namespaces,
// and stored gaps, are left out. ERR_*.
int record_reader_seek_name(struct record_reader *reader, struct disk *log,
                            const struct filter_entry *names, bool is_whole_name) MUST_CHECK;

// Like record_reader_seek_name for all patterns, but leaves out most of those that cannot match a
// wanted name. The reader borrows `wanted.prefix` until its next seek. ERR_*.
int record_reader_seek_patterns(struct record_reader *reader, struct disk *log,
                                struct pattern_skip wanted) MUST_CHECK;

// Selects the removals of this pattern that list namespaces, in order of their serials. ERR_*.
int record_reader_seek_lists(struct record_reader *reader, struct disk *log,
                             struct bytes pattern) MUST_CHECK;

// Selects the stored gaps of this name that do not end before the counter, in order. ERR_*.
int record_reader_seek_gaps(struct record_reader *reader, struct disk *log, struct bytes name,
                            uint64_t counter) MUST_CHECK;

// Selects the stored gaps of all names with this prefix. ERR_*.
int record_reader_seek_all_gaps(struct record_reader *reader, struct disk *log,
                                struct bytes prefix) MUST_CHECK;

// Selects the stored gaps of this name that do not end before the number, in order. They are read
// with record_reader_next_numbers, which returns 0, RECORDS_END or an error.
int record_reader_seek_numbers(struct record_reader *reader, struct disk *log, struct bytes name,
                               uint64_t number) MUST_CHECK;
int record_reader_next_numbers(struct record_reader *reader, struct event_id *removal_out,
                               struct gap *gap_out) MUST_CHECK;

// Selects the removals with a serial above `after`, in order. ERR_*.
int record_reader_seek_serial(struct record_reader *reader, struct disk *log,
                              uint64_t after) MUST_CHECK;

// Returns 0 and a removal that the caller frees, RECORDS_END, or an error.
enum { RECORDS_END = 1 };
int record_reader_next(struct record_reader *reader,
                       struct pending_removal **removal_out) MUST_CHECK;

// Passes the next record without decoding its removal. Returns as record_reader_next does.
int record_reader_measure_next(struct record_reader *reader, struct event_id *id_out,
                               size_t *length_out) MUST_CHECK;

// An entry of a settled removal's list.
struct expired_entry {
    uint64_t serial;
    struct event_id removal;
    struct detail detail;
};

// Selects the entries whose name begins with `name`, or equals it if `is_whole_name`. ERR_*.
int record_reader_seek_expired(struct record_reader *reader, struct disk *log, struct bytes name,
                               bool is_whole_name) MUST_CHECK;

// Returns 0 and an entry whose name lives until the next call, RECORDS_END, or an error.
int record_reader_next_expired(struct record_reader *reader,
                               struct expired_entry *entry_out) MUST_CHECK;

// Finds out whether a settled list has an event of this name from the counter on. ERR_*.
int record_reader_find_expired(struct record_reader *reader, struct disk *log, struct bytes name,
                               uint64_t counter, bool *is_found_out) MUST_CHECK;

// Visits the selected removals.
static inline MUST_CHECK int record_reader_visit(struct record_reader *reader, removal_found *found,
                                                 void *context)
{
    struct pending_removal *removal;
    int result;
    while ((result = record_reader_next(reader, &removal)) == 0) {
        result = found(context, removal);
        pending_removal_free(removal);
        if (result != 0) {
            return result;
        }
    }
    return result == RECORDS_END ? 0 : result;
}

// Selects by name and visits, with a reader of its own.
static inline MUST_CHECK int gone_each_settled(struct disk *log, const struct filter_entry *names,
                                               bool is_whole_name, removal_found *found,
                                               void *context)
{
    struct record_reader reader = {0};
    int result = record_reader_seek_name(&reader, log, names, is_whole_name);
    if (result == 0) {
        result = record_reader_visit(&reader, found, context);
    }
    record_reader_deinit(&reader);
    return result;
}

// Ranges that were given up as lost. gone_find_lost returns 0, DISK_NOT_FOUND or ERR_*.
void gone_put_lost(struct disk_batch *batch, struct done_range range, uint64_t serial);
int gone_find_lost(struct store *store, struct done_range range) MUST_CHECK;

// Selects the lost ranges. The second function returns 0 and the next one, RECORDS_END, or an
// error.
int record_reader_seek_lost(struct record_reader *reader, struct disk *log) MUST_CHECK;
int record_reader_next_lost(struct record_reader *reader, uint64_t *serial_out,
                            struct done_range *range_out) MUST_CHECK;

// Visits the lost ranges. A result other than 0 ends the walk, which returns it.
typedef int lost_range_found(void *context, uint64_t serial, struct done_range range);
static inline MUST_CHECK int gone_each_lost(struct disk *log, lost_range_found *found,
                                            void *context)
{
    struct record_reader reader = {0};
    uint64_t serial;
    struct done_range range;
    int result = 0;
    int step = record_reader_seek_lost(&reader, log);
    while (step == 0 && result == 0 &&
           (step = record_reader_next_lost(&reader, &serial, &range)) == 0) {
        result = found(context, serial, range);
    }
    record_reader_deinit(&reader);
    return step < 0 ? step : result;
}

// Reads the record of spare_record.h. A missing record leaves `spared_out` unchanged. ERR_*.
int gone_read_spared(struct store *store, struct event_id *spared_out) MUST_CHECK;

// Makes every settled removal pending again, because the chunks that a loss has cut off may come
// back whole. Call it before gone_load, and before the loss is written: a later start would not
// notice it any more. The writes are not synced. ERR_*.
int gone_unsettle_all(struct store *store) MUST_CHECK;

// Deletes the pending removals that this actor wrote after `last`, where its strand is cut off.
// Call it after gone_unsettle_all. The writes are not synced. ERR_*.
int gone_delete_after(struct store *store, struct event_id last) MUST_CHECK;

// Reads the state and the pending removals, at a start. ERR_*.
int gone_load(struct store *store) MUST_CHECK;
int gone_load_marks(struct store *store) MUST_CHECK; // gone_load calls it
