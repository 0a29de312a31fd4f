// The tail has the newest runs, so the disk is asked only for numbers that may lie before them.
//
// Blocks can overlap. A crash leaves blocks whose runs are written again with other boundaries, and
// both versions agree. And a series uses the numbers again that the hidden end of the previous
// series has: only then must a search look at more blocks than the nearest one.

#include "storage/index/run_search.h"

#include "storage/index/internal.h"
#include "storage/index/row_tail.h"

enum { STEPS_BEFORE_SEEK = 4 }; // a seek costs as much as ten or twenty steps

uint64_t row_reader_counter_max(const struct row_reader *reader, uint16_t actor)
{
    uint64_t last = version_vector_get(&reader->watermark.vector, actor);
    uint64_t hidden = reader->hidden_from ? version_vector_get(reader->hidden_from, actor) : 0;
    return hidden != 0 && hidden <= last ? hidden - 1 : last;
}

int row_reader_prepare(struct row_reader *reader)
{
    if (reader->iterator != NULL) {
        return 0;
    }
    return disk_iterator_open(reader->index->disk, INDEX_ROWS, DISK_READ_POINT, &reader->iterator);
}

int row_reader_check_prefix(const struct row_reader *reader, const struct row_key *key)
{
    if (!disk_iterator_is_valid(reader->iterator)) {
        int err = disk_iterator_status(reader->iterator);
        return err ? err : ROW_NONE;
    }
    struct bytes found = disk_iterator_key(reader->iterator);
    if (found.length <= key->prefix_length ||
        memcmp(found.data, key->bytes, key->prefix_length) != 0) {
        return ROW_NONE;
    }
    return 0;
}

void run_search_init(struct run_search *search, struct row_reader *reader, struct bytes name)
{
    search->reader = reader;
    search->name = name;
    search->block.count = 0;
}

static bool has_hidden_runs(const struct run_search *search)
{
    return search->reader->hidden_from && search->reader->hidden_from->count > 0;
}

static struct run_pair find_in_tail(const struct run_search *search, uint64_t number)
{
    const struct row_tail *tail = search->reader->tail;
    if (!tail) {
        return (struct run_pair){0};
    }
    uint64_t counter_max = row_reader_counter_max(search->reader, row_tail_actor(tail));
    return row_tail_find_runs(tail, search->name, number, counter_max);
}

// Whether the disk has no later run than this one of the tail, because no other series follows.
static bool is_of_last_series(const struct run_search *search, const struct row *run)
{
    if (run->count == 0) {
        return false;
    }
    const struct version_vector *vector = &search->reader->watermark.vector;
    for (uint32_t i = vector->count; i-- > 0 && vector->entries[i].actor >= SERIES_ACTOR_MIN;) {
        uint16_t actor = vector->entries[i].actor;
        if (actor != run->id.actor &&
            row_reader_counter_max(search->reader, actor) >= run->id.counter) {
            return false;
        }
    }
    return true;
}

// Reads the block at the iterator. 0, ROW_NONE, ERR_*.
static int read_block(struct run_search *search, const struct row_key *key)
{
    struct disk_iterator *iterator = search->reader->iterator;
    int result = row_reader_check_prefix(search->reader, key);
    if (result != 0) {
        return result;
    }
    return run_block_decode(disk_iterator_key(iterator), disk_iterator_value(iterator),
                            &search->block);
}

static bool holds_number(const struct row *run, uint64_t number)
{
    return run->count > 0 && run_first_number(run) <= number && number <= run->number;
}

// Replaces *best by an earlier run of the block that ends at `number` or later.
static void improve_from(const struct run_search *search, uint64_t number, struct row *best)
{
    uint32_t count = 0;
    while (count < search->block.count && search->block.runs[count].number >= number) {
        count++;
    }
    const struct row *run = count > 0 ? &search->block.runs[count - 1] : NULL;
    if (run && row_reader_sees(search->reader, run) &&
        (best->count == 0 || run->number < best->number)) {
        *best = *run;
    }
}

// Whether a block after the current one could have an earlier run than `best`.
static bool must_go_on(const struct run_search *search, uint64_t number, const struct row *best)
{
    if (!has_hidden_runs(search)) {
        return false;
    }
    return best->count == 0 ||
           (!holds_number(best, number) &&
            search->block.runs[0].number < best->number + RUN_BLOCK_NUMBERS_MAX);
}

// Improves *best by the disk.
static int search_disk_from(struct run_search *search, uint64_t number, struct row *best)
{
    struct row cached = {0};
    improve_from(search, number, &cached);
    if (holds_number(&cached, number)) {
        *best = cached;
        return 0;
    }
    int result = row_reader_prepare(search->reader);
    if (result != 0) {
        return result;
    }
    struct row_key key;
    row_key_of_block(&key, search->name, number, UINT16_MAX);
    disk_iterator_seek_for_prev(search->reader->iterator, row_key_bytes(&key));
    while ((result = read_block(search, &key)) == 0) {
        improve_from(search, number, best);
        if (!must_go_on(search, number, best)) {
            break;
        }
        disk_iterator_previous(search->reader->iterator);
    }
    return result < 0 ? result : 0;
}

int run_search_from(struct run_search *search, uint64_t number, struct row *run_out)
{
    struct run_pair pair = find_in_tail(search, number);
    if (!holds_number(&pair.from, number) && !is_of_last_series(search, &pair.below)) {
        int err = search_disk_from(search, number, &pair.from);
        if (err) {
            return err;
        }
    }
    *run_out = pair.from;
    return pair.from.count > 0 ? 0 : ROW_NONE;
}

// Replaces *best by a later run of the block that ends at `number` or earlier.
static void improve_until(const struct run_search *search, uint64_t number, struct row *best)
{
    const struct row *runs = search->block.runs;
    for (uint32_t i = 0; i < search->block.count && runs[i].number > best->number; i++) {
        if (runs[i].number <= number && row_reader_sees(search->reader, &runs[i])) {
            *best = runs[i];
        }
    }
}

// Returns whether a few steps have brought the iterator to where a seek of `target` would.
static bool step_to_key(struct disk_iterator *iterator, struct bytes target)
{
    unsigned steps = 0;
    while (disk_iterator_is_valid(iterator) &&
           bytes_compare(disk_iterator_key(iterator), target) < 0) {
        if (steps++ == STEPS_BEFORE_SEEK) {
            return false;
        }
        disk_iterator_next(iterator);
    }
    return steps > 0;
}

static int search_disk_until(struct run_search *search, uint64_t number, struct row *best)
{
    // The block of a run that ends at the number may end at a higher one.
    struct row run = {0};
    int result = number < UINT64_MAX ? search_disk_from(search, number, &run) : 0;
    if (result != 0) {
        return result;
    }
    if (run.number == number) {
        *best = run;
        return 0;
    }
    bool may_step = search->reader->is_ascending && search->reader->iterator;
    result = row_reader_prepare(search->reader);
    if (result != 0) {
        return result;
    }
    struct row_key key;
    bool looks_higher = has_hidden_runs(search) && number < UINT64_MAX - RUN_BLOCK_NUMBERS_MAX;
    row_key_of_block(&key, search->name, looks_higher ? number + RUN_BLOCK_NUMBERS_MAX : number, 0);
    struct bytes target = bytes_of(key.bytes, key.length - BLOCK_ACTOR_LENGTH);
    if (!may_step || !step_to_key(search->reader->iterator, target)) {
        disk_iterator_seek(search->reader->iterator, target);
    }
    while ((result = read_block(search, &key)) == 0) {
        improve_until(search, number, best);
        if (best->number >= search->block.runs[0].number) {
            break;
        }
        disk_iterator_next(search->reader->iterator);
    }
    return result < 0 ? result : 0;
}

int run_search_until(struct run_search *search, uint64_t number, struct row *run_out)
{
    struct row best = find_in_tail(search, number < UINT64_MAX ? number + 1 : number).below;
    if (best.number != number && !is_of_last_series(search, &best)) {
        int err = search_disk_until(search, number, &best);
        if (err) {
            return err;
        }
    }
    *run_out = best;
    return best.count > 0 ? 0 : ROW_NONE;
}
