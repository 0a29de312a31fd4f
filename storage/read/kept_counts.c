// A count stays true until a delete takes one of its numbers. Gaps only grow, so the gaps up to a
// mark are unchanged as long as their total size is the same. That size is the trim's total less
// the gaps above the mark. The mark is the end of the stored gaps, so few gaps lie above it, and a
// queue's next deletes usually do.
//
// The table is direct-mapped: a name replaces the previous name in its slot.

#include "storage/read/kept_counts.h"

#include <assert.h>
#include <pthread.h>
#include <stdlib.h>

#include "proto/base/hash.h"
#include "proto/base/planted.h"
#include "storage/read/trim_reader.h"

enum { NOTES_COUNT = IS_CHECKED ? 4 : 4096 };

struct count_note {
    struct hash128 name_hash;
    uint16_t series; // of the trim; after a seal, gaps may shrink
    uint64_t floor;
    uint64_t number;
    uint64_t count;   // of the kept numbers up to `number`
    uint64_t mark;    // above `number`
    uint64_t deleted; // the numbers up to `mark` that lie in gaps
};

struct kept_counts {
    pthread_mutex_t lock;
    uint64_t seed;
    struct count_note notes[NOTES_COUNT];
};

struct kept_counts *kept_counts_new(uint64_t seed)
{
    struct kept_counts *counts = calloc(1, sizeof *counts);
    if (counts) {
        pthread_mutex_init(&counts->lock, NULL);
        counts->seed = seed;
    }
    return counts;
}

void kept_counts_free(struct kept_counts *counts)
{
    if (counts) {
        pthread_mutex_destroy(&counts->lock);
        free(counts);
    }
}

// Counts the numbers above `after`, up to `last`, that lie in no gap.
static int count_kept(struct trim_reader *trims, uint64_t after, uint64_t last, uint64_t *count_out)
{
    struct gap gap;
    uint64_t count = 0;
    int result = after < last ? trim_reader_seek(trims, after + 1) : RECORDS_END;
    while (result == 0 && after < last && (result = trim_reader_next(trims, &gap)) == 0 &&
           gap.first <= last) {
        count += gap.first > after ? gap.first - 1 - after : 0;
        after = gap.last > after ? gap.last : after;
    }
    *count_out = count + (after < last ? last - after : 0);
    return result < 0 ? result : 0;
}

// Reads the gaps on the side of `number` that has no stored gaps, or else fewer numbers.
static int count_anew(struct trim_reader *trims, uint64_t number, uint64_t *count_out)
{
    const struct trimmed *trimmed = trims->trimmed;
    if (number < trimmed->stored_last && number - trimmed->floor <= trimmed->version - number) {
        return count_kept(trims, trimmed->floor, number, count_out);
    }
    uint64_t length = trimmed_length(trimmed, trimmed->version);
    uint64_t rest;
    int err = count_kept(trims, number, trimmed->version, &rest);
    *count_out = length > rest ? length - rest : 0;
    return err;
}

// Counts the numbers above the floor, up to `mark`, that lie in gaps.
static int count_deleted(struct trim_reader *trims, uint64_t mark, uint64_t *count_out)
{
    const struct trimmed *trimmed = trims->trimmed;
    uint64_t kept;
    int err = count_kept(trims, mark, trimmed->version, &kept);
    *count_out = trimmed->gap_numbers - (trimmed->version - mark - kept);
    return err;
}

// Sets `count` and `deleted` of the new note, with the help of the old note if that is still true.
static int fill_note(struct trim_reader *trims, const struct count_note *old,
                     struct count_note *note)
{
    int err = count_deleted(trims, note->mark, &note->deleted);
    if (err) {
        return err;
    }
    if (!hash128_equal(&old->name_hash, &note->name_hash) || old->series != note->series ||
        old->floor != note->floor || old->number > note->number || old->mark > note->mark) {
        return count_anew(trims, note->number, &note->count);
    }
    uint64_t deleted = note->deleted;
    err = old->mark < note->mark ? count_deleted(trims, old->mark, &deleted) : 0;
    if (err) {
        return err;
    }
    if (deleted != old->deleted) {
        return count_anew(trims, note->number, &note->count);
    }
    err = count_kept(trims, old->number, note->number, &note->count);
    note->count += old->count;
    return err;
}

int kept_counts_get(struct kept_counts *counts, struct trim_reader *trims, uint64_t number,
                    uint64_t *count_out)
{
    const struct trimmed *trimmed = trims->trimmed;
    assert(number > trimmed->floor && number <= trimmed->version);
    if (number >= trimmed->stored_last || trims->may_lack_gaps) {
        return count_anew(trims, number, count_out);
    }
    struct count_note note = {
        .name_hash = hash128_keyed(trims->name, counts->seed),
        .series = trims->newest.actor,
        .floor = trimmed->floor,
        .number = number,
        .mark = trimmed->stored_last,
    };
    struct count_note *slot = &counts->notes[load_be64(note.name_hash.bytes) % NOTES_COUNT];
    pthread_mutex_lock(&counts->lock);
    const struct count_note old = *slot;
    pthread_mutex_unlock(&counts->lock);
    int err = fill_note(trims, &old, &note);
    if (err) {
        return err;
    }
    pthread_mutex_lock(&counts->lock);
    *slot = note;
    pthread_mutex_unlock(&counts->lock);
    *count_out = note.count;
    return 0;
}
