// The search goes from the newest number down, and asks the log about each run of the index. It
// skips the deleted numbers, and those that an earlier search has found absent. The leader waits
// for the search, so the number of surviving runs that it visits is limited.
//
// A later search visits only the span of the new removals (hole_marks.h), and then the older
// numbers that no search has reached yet.

#include "storage/read/read_absent.h"

#include "storage/read/remaining.h"
#include "storage/read/trim_reader.h"

struct absent_search {
    struct remaining *remaining;
    struct trim_reader *trims;
    const struct buffer *known; // the result of the earlier search
    struct buffer found;        // gaps, in descending order
    uint64_t after;             // the current range begins after this number
    uint64_t lowest_kept;       // the numbers from here on are judged
    uint32_t kept_runs;
    uint64_t resume_at; // the search continues at this number; 0 if it has ended
    int err;
};

// The numbers between this one and the previous surviving number are absent.
static int note_kept(struct absent_search *search, uint64_t number)
{
    const struct gap gap = {.first = number + 1, .last = search->lowest_kept - 1};
    search->lowest_kept = number;
    return gap.first <= gap.last ? buffer_append(&search->found, bytes_of(&gap, sizeof gap)) : 0;
}

// Returns the first of the numbers up to `number` that are all known to be absent, or 0. An error
// of the log only makes the search slower.
static uint64_t known_absent_from(struct absent_search *search, uint64_t number)
{
    const struct gap *known = gaps_find(search->known, number);
    struct gap deleted;
    if (known) {
        return known->first;
    }
    bool has_gap = search->trims->trimmed->gap_numbers > 0 &&
                   trim_reader_seek(search->trims, number) == 0 &&
                   trim_reader_next(search->trims, &deleted) == 0;
    return has_gap && deleted.first <= number ? deleted.first : 0;
}

// Returns true to stop the walk through the runs.
static bool judge_run(void *context, const struct row *run)
{
    struct absent_search *search = context;
    uint64_t first = run->number - (run->count - 1);
    uint64_t absent_from = known_absent_from(search, run->number);
    if (absent_from != 0 && absent_from <= first) {
        search->resume_at = absent_from - 1;
        return true;
    }
    uint64_t visible = remaining_visible(search->remaining, run->id, run->count);
    for (uint32_t i = run->count; search->err == 0 && i-- > 0;) {
        bool is_kept =
            (visible >> i & 1) && first + i > search->after && first + i < search->lowest_kept;
        search->err = is_kept ? note_kept(search, first + i) : 0;
    }
    search->kept_runs += visible != 0;
    return search->err != 0 || search->kept_runs == ABSENT_RUNS_MAX;
}

// Judges the numbers above `after`, up to `last`. At the limit, `lowest_kept` stays above `after`.
static int search_range(struct absent_search *search, struct row_reader *reader, uint64_t after,
                        uint64_t last)
{
    search->after = after;
    search->lowest_kept = last + 1;
    search->resume_at = last;
    while (search->resume_at > after) {
        uint64_t from = search->resume_at;
        bool has_stopped;
        search->resume_at = 0;
        int err = row_reader_find_run(reader, search->trims->name, after, from, judge_run, search,
                                      &has_stopped);
        if (err || search->err) {
            return err ? err : search->err;
        }
    }
    return search->kept_runs < ABSENT_RUNS_MAX ? note_kept(search, after) : 0;
}

// Two neighbouring numbers of the index. A rebuilt index lacks the removed numbers between them.
struct boundary {
    uint64_t below;
    uint64_t above;
};

// Narrows the boundary until it separates the counters below `counter` from the others.
static int find_boundary(struct row_reader *reader, struct bytes name, uint64_t counter,
                         struct boundary *boundary)
{
    struct row_lookup probe = {.kind = ROW_NUMBER, .name = name};
    for (uint64_t end = boundary->above; boundary->below + 1 < end;) {
        probe.number = boundary->below + (end - boundary->below) / 2;
        int err = row_reader_find(reader, &probe);
        if (err) {
            return err;
        }
        if (probe.is_found && probe.row.id.counter < counter) {
            boundary->below = probe.row.number;
        } else {
            end = probe.number;
            boundary->above = probe.is_found ? probe.row.number : boundary->above;
        }
    }
    return 0;
}

// Searches the numbers above `after` that a removal may have taken since the earlier search.
static int search_new_holes(struct absent_search *search, struct row_reader *reader,
                            const struct row_lookup *lookup, uint64_t after)
{
    const struct hole_span span = hole_marks_span(&search->remaining->store->hole_marks,
                                                  lookup->name, lookup->absent->serial);
    struct boundary start = {after, lookup->row.number + 1};
    struct boundary end = start;
    int err = find_boundary(reader, lookup->name, span.first, &start);
    if (err == 0) {
        err = find_boundary(reader, lookup->name, span.last + 1, &end);
    }
    return err ? err : search_range(search, reader, start.below, end.above - 1);
}

// The leader adds its deletes only to a list that has gaps. A new search also shortens a long list.
static bool can_extend_search(const struct row_lookup *lookup)
{
    size_t count = gaps_count(&lookup->absent->gaps);
    return lookup->absent->serial > 0 && count <= ABSENT_RUNS_MAX &&
           (count > 0 || lookup->trimmed->gap_numbers == 0);
}

// Merges the found gaps with the known gaps that end in the searched numbers.
static int keep_result(const struct absent_search *search, struct absent_numbers *absent)
{
    const struct gap *known = gaps_items(&absent->gaps);
    const struct gap *found = gaps_items(&search->found);
    size_t known_count = gaps_count(&absent->gaps);
    size_t at = gaps_index_from(&absent->gaps, search->lowest_kept + 1);
    size_t left = gaps_count(&search->found);
    struct buffer merged = {0};
    if (buffer_reserve(&merged, (known_count - at + left) * sizeof(struct gap))) {
        return ERR_MEMORY;
    }
    while (at < known_count || left > 0) {
        bool is_known_next =
            left == 0 || (at < known_count && known[at].first < found[left - 1].first);
        gaps_add(&merged, is_known_next ? known[at++] : found[--left]);
    }
    buffer_deinit(&absent->gaps);
    absent->gaps = merged;
    absent->after = search->lowest_kept;
    return 0;
}

int lookup_read_absent(struct row_reader *reader, struct remaining *remaining,
                       struct trim_reader *trims, struct row_lookup *lookup)
{
    struct absent_numbers *absent = lookup->absent;
    struct absent_search search = {remaining, trims, &absent->gaps};
    uint64_t floor = lookup->trimmed->floor;
    uint64_t last_unsearched = lookup->row.number;
    int err = 0;
    if (can_extend_search(lookup)) {
        last_unsearched = absent->after > floor ? absent->after : floor;
        err = search_new_holes(&search, reader, lookup, last_unsearched);
    }
    if (err == 0 && search.kept_runs < ABSENT_RUNS_MAX) {
        err = search_range(&search, reader, floor, last_unsearched);
    }
    if (err == 0) {
        err = keep_result(&search, absent);
    }
    buffer_deinit(&search.found);
    return err;
}
