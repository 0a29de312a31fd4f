// The search goes from the newest number down, and asks the log about each run of the index. It
// skips the deleted numbers, and those that an earlier search has found absent. The leader waits
// for the search, so the number of surviving runs that it visits is limited.

#include "storage/read/read_absent.h"

#include "storage/read/remaining.h"
#include "storage/read/trim_reader.h"

struct absent_search {
    struct remaining *remaining;
    struct trim_reader *trims;
    const struct buffer *known; // the result of the earlier search
    struct buffer found;        // gaps, in descending order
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
        bool is_kept = (visible >> i & 1) && first + i > search->trims->trimmed->floor &&
                       first + i < search->lowest_kept;
        search->err = is_kept ? note_kept(search, first + i) : 0;
    }
    search->kept_runs += visible != 0;
    return search->err != 0 || search->kept_runs == ABSENT_RUNS_MAX;
}

static void reverse_gaps(struct buffer *gaps)
{
    struct gap *items = gaps_items(gaps);
    for (size_t low = 0, high = gaps_count(gaps); low + 1 < high; low++, high--) {
        const struct gap gap = items[low];
        items[low] = items[high - 1];
        items[high - 1] = gap;
    }
}

int lookup_read_absent(struct row_reader *reader, struct remaining *remaining,
                       struct trim_reader *trims, struct row_lookup *lookup)
{
    struct absent_numbers *absent = lookup->absent;
    uint64_t floor = lookup->trimmed->floor;
    uint64_t version = lookup->row.number;
    struct absent_search search = {remaining, trims, &absent->gaps, .lowest_kept = version + 1,
                                   .resume_at = version};
    int err = 0;
    while (err == 0 && search.resume_at > floor) {
        uint64_t last = search.resume_at;
        bool has_stopped;
        search.resume_at = 0;
        err = row_reader_find_run(reader, lookup->name, floor, last, judge_run, &search,
                                  &has_stopped);
    }
    if (err == 0 && search.err == 0 && search.kept_runs < ABSENT_RUNS_MAX) {
        search.err = note_kept(&search, floor);
    }
    if (err || search.err) {
        buffer_deinit(&search.found);
        return err ? err : search.err;
    }
    reverse_gaps(&search.found);
    buffer_deinit(&absent->gaps);
    absent->gaps = search.found;
    absent->after = search.lowest_kept;
    return 0;
}
