// Rows: the numbers and producers of numbered events, and local keys, derived from their
// attributes. They are part of the index, but have a watermark of their own, which moves without a
// flush.
#pragma once

#include "proto/model/events/version_vector.h"
#include "storage/row_lookup.h"

struct disk_iterator;
struct index;
struct numbered_names;
struct row_tail;
struct timer_place;

// --- The indexing thread -----------------------------------------------------------------------

// Whether index_show_rows has rows to show, or names of a late chunk.
bool index_has_new_rows(const struct index *index);
// Whether the last chunk added may be of a slot that continues in the next chunk.
bool index_is_inside_slot(const struct index *index);
// Moves the watermark of rows to everything added. Errors of index_flush.
int index_show_rows(struct index *index) MUST_CHECK;
// The last event of the newest chunk that has rows, perhaps above the index's state; the none id if
// there are no rows.
struct event_id index_newest_row(const struct index *index);

// From now on, the index tells `names` of the events that it adds. The table must outlive it.
void index_report_names(struct index *index, struct numbered_names *names);
// Two events of different actors have the same local key. The earlier one may be gone.
struct doubled_key {
    struct event_id earlier;
    struct event_id later;
};

// From now on, the index appends a struct doubled_key to `doubled` for each such pair.
void index_report_doubled_keys(struct index *index, struct buffer *doubled);
// Adds the namespaces of up to `count_max` stored blocks of rows to that table. It continues at the
// key in `next`, which is empty at first, and again after the last row. Errors of row_reader_find.
int index_list_numbered(struct index *index, struct buffer *next, size_t count_max) MUST_CHECK;

// --- Any thread --------------------------------------------------------------------------------

// Whether readers see the rows of every chunk up to this arrival ordinal.
bool index_rows_cover(struct index *index, uint64_t ordinal);

// The result changes whenever names may have got other numbers.
uint32_t index_numbering(struct index *index);

// The chunks whose rows readers see.
struct row_watermark {
    bool is_usable; // false from a start until the end of a slot is known
    uint64_t ordinal;
    struct version_vector vector;
    uint32_t names;     // namespaces in these chunks
    uint32_t numbering; // see index_numbering
};

// Answers lookups as of one watermark. The index cannot be emptied while a reader is open.
struct row_reader {
    struct index *index;
    struct row_watermark watermark;
    struct row_tail *tail;          // may be NULL
    struct disk_iterator *iterator; // opened by the first lookup that needs it
    struct buffer value;
    bool is_ascending; // the names come in the order of their rows
    // The caller may set these after opening. The rows of keys and producers are then ignored
    // unless `has_rows` returns true for their event.
    bool (*has_rows)(void *context, struct event_id id);
    void *context;
    // The caller may set this too: the first counter of each actor whose rows are ignored.
    const struct version_vector *hidden_from;
};

// ERR_MEMORY. The reader must be closed after a failure too.
int row_reader_open(struct row_reader *reader, struct index *index) MUST_CHECK;
void row_reader_close(struct row_reader *reader);

// Opens a reader that serves only row_reader_probe_keys. Returns false, with nothing to close, if
// that would wait for a reset of the index.
bool row_reader_open_for_probes(struct row_reader *reader, struct index *index) MUST_CHECK;
void row_reader_probe_keys(const struct row_reader *reader, struct key_probe *probes,
                           uint32_t count);

// Sets the results of the lookup. ERR_MEMORY; ERR_IO, ERR_CORRUPT: the index is damaged.
int row_reader_find(struct row_reader *reader, struct row_lookup *lookup) MUST_CHECK;
// Appends the runs after `runs->last` and raises it, up to `runs->count_max`. The same errors.
int row_reader_runs(struct row_reader *reader, struct bytes name,
                    struct number_runs *runs) MUST_CHECK;
// Passes the runs that end above `floor` and begin at or below `last` to `matches`, newest first,
// until it returns true. A run is given as its last event and its count. The same errors.
typedef bool row_run_matches(void *context, const struct row *run);
int row_reader_find_run(struct row_reader *reader, struct bytes name, uint64_t floor, uint64_t last,
                        row_run_matches *matches, void *context, bool *is_found_out) MUST_CHECK;
// The last number of the namespace, or 0. The same errors.
int row_reader_version(struct row_reader *reader, struct bytes name,
                       uint64_t *version_out) MUST_CHECK;

// The same for many names, with few seeks if they are neighbours. It reorders the array.
struct name_version {
    struct bytes name;
    size_t place; // for the caller
    uint64_t version;
};
int row_reader_versions(struct row_reader *reader, struct name_version *names,
                        size_t count) MUST_CHECK;

// Finds the index's number of each name, with few seeks if the names are in byte order. A name that
// the watermark lacks gets NAME_NUMBER_NONE. The same errors.
#define NAME_NUMBER_NONE UINT32_MAX
int row_reader_name_numbers(struct row_reader *reader, const struct bytes *names, size_t count,
                            uint32_t *numbers_out) MUST_CHECK;

// Finds the position in the newest FIRED record inside the vector, which may be NULL. Without such
// a record it is zeros. The same errors.
int row_reader_timer_position(struct row_reader *reader, const struct version_vector *inside,
                              struct timer_place *position_out) MUST_CHECK;
// Finds whether the timer has a CANCEL record. The same errors.
int row_reader_timer_is_cancelled(struct row_reader *reader, struct event_id timer,
                                  bool *is_cancelled_out) MUST_CHECK;
