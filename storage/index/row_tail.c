// Names, runs and keys are appended to one arena that never moves, and refer to each other by their
// positions in it. One hash table finds names and keys. A release store makes an entry visible.
//
// The runs of a name form a list from the newest to the oldest. Every 16th run is a mark, and
// the others can jump to the last mark before them. Marks jump further back, so that a search takes
// a logarithmic number of steps (Myers, "An applicative random-access stack").

#include "storage/index/row_tail.h"

#include <assert.h>
#include <stdatomic.h>
#include <stdlib.h>

#include "proto/base/hash.h"
#include "storage/index/run_search.h"

enum {
    WORD_BYTES = 8,     // positions count words; position 0 means none
    POSITION_BITS = 22, // the upper bits of a slot are its tag
    POSITION_MASK = (1 << POSITION_BITS) - 1,
    KEY_TAG = 1 << POSITION_BITS, // set in the tags of keys, and clear in those of names
    TAIL_BYTES_MIN = 4 * NAMESPACE_BYTES_MAX,
    TAIL_BYTES_MAX = WORD_BYTES << POSITION_BITS,
    RUNS_PER_MARK = 16,
    BYTES_PER_SLOT = 32, // an entry with a slot takes at least 56 bytes, so the table never fills
};

struct tail_run {
    uint64_t counter;
    uint64_t number;
    uint64_t time_ms;
    uint32_t previous;
    uint32_t jump;
    uint32_t depth; // 1 for the oldest run
    uint32_t count;
};

struct tail_name {
    uint32_t previous;
    atomic_uint newest_run;
    uint32_t length;
    uint8_t text[];
};

struct tail_key {
    uint64_t hash;
    uint64_t counter;
    uint64_t number;
    uint64_t time_ms;
    uint8_t key[KEY_HASH_LENGTH];
    uint32_t name;
    uint32_t count;
    uint32_t next; // only the indexing thread uses it
    uint16_t actor;
};

struct row_tail {
    atomic_uint references;
    uint16_t actor;
    uint64_t seed;
    atomic_uint *slots;
    uint32_t slots_count;
    uint32_t words_count;
    uint32_t words_max;
    uint32_t names_count;
    uint32_t newest_name;
    uint32_t recent_name; // of the last row
    uint32_t first_key;
    uint32_t last_key;
    uint64_t *words;
};

struct row_tail *row_tail_new(size_t bytes_max, uint16_t actor, uint64_t seed)
{
    size_t bytes = bytes_max - bytes_max * sizeof(atomic_uint) / BYTES_PER_SLOT;
    bytes = bytes < TAIL_BYTES_MIN ? TAIL_BYTES_MIN : bytes;
    bytes = bytes > TAIL_BYTES_MAX ? TAIL_BYTES_MAX : bytes;
    struct row_tail *tail = malloc(sizeof *tail);
    if (!tail) {
        return NULL;
    }
    *tail = (struct row_tail){
        .references = 1,
        .actor = actor,
        .seed = seed,
        .slots = calloc(bytes / BYTES_PER_SLOT, sizeof(atomic_uint)),
        .slots_count = (uint32_t)(bytes / BYTES_PER_SLOT),
        .words_count = 1,
        .words_max = (uint32_t)(bytes / WORD_BYTES),
        .words = malloc(bytes),
    };
    if (!tail->slots || !tail->words) {
        row_tail_unref(tail);
        return NULL;
    }
    return tail;
}

struct row_tail *row_tail_ref(struct row_tail *tail)
{
    if (tail) {
        atomic_fetch_add(&tail->references, 1);
    }
    return tail;
}

void row_tail_unref(struct row_tail *tail)
{
    if (tail && atomic_fetch_sub(&tail->references, 1) == 1) {
        free(tail->slots);
        free(tail->words);
        free(tail);
    }
}

size_t row_tail_bytes(const struct row_tail *tail)
{
    return tail ? tail->slots_count * sizeof *tail->slots + (size_t)tail->words_count * WORD_BYTES
                : 0;
}

uint16_t row_tail_actor(const struct row_tail *tail)
{
    return tail->actor;
}

// --- The arena and its table -------------------------------------------------------------------

static void *entry_at(const struct row_tail *tail, uint32_t position)
{
    assert(position != 0);
    return tail->words + position;
}

static void *entry_or_null(const struct row_tail *tail, uint32_t position)
{
    return position != 0 ? entry_at(tail, position) : NULL;
}

static uint32_t words_for(size_t bytes)
{
    return (uint32_t)((bytes + WORD_BYTES - 1) / WORD_BYTES);
}

static uint32_t allocate_bytes(struct row_tail *tail, size_t bytes)
{
    uint32_t position = tail->words_count;
    tail->words_count += words_for(bytes);
    assert(tail->words_count <= tail->words_max);
    return position;
}

static bool can_take(const struct row_tail *tail, struct bytes name)
{
    uint32_t words =
        words_for(sizeof(struct tail_name) + name.length) + words_for(sizeof(struct tail_key));
    return tail->words_count + words <= tail->words_max;
}

struct probe {
    uint32_t slot;
    uint32_t tag;
};

static struct probe probe_begin(const struct row_tail *tail, uint64_t hash, bool is_key)
{
    uint32_t tag = (uint32_t)hash & ~(uint32_t)(POSITION_MASK | KEY_TAG);
    return (struct probe){.slot = (uint32_t)((hash >> 32) * tail->slots_count >> 32),
                          .tag = is_key ? tag | KEY_TAG : tag};
}

// Returns the position of the next entry with the probe's tag, or 0 at a free slot.
static uint32_t probe_next(const struct row_tail *tail, struct probe *probe)
{
    uint32_t value;
    while ((value = atomic_load_explicit(&tail->slots[probe->slot], memory_order_acquire)) != 0) {
        probe->slot = probe->slot + 1 < tail->slots_count ? probe->slot + 1 : 0;
        if ((value & ~(uint32_t)POSITION_MASK) == probe->tag) {
            break;
        }
    }
    return value & POSITION_MASK;
}

// The probe stands at a free slot.
static void probe_insert(struct row_tail *tail, const struct probe *probe, uint32_t position)
{
    atomic_store_explicit(&tail->slots[probe->slot], probe->tag | position, memory_order_release);
}

// --- Names -------------------------------------------------------------------------------------

static struct bytes name_at(const struct row_tail *tail, uint32_t position)
{
    const struct tail_name *name = entry_at(tail, position);
    return bytes_of(name->text, name->length);
}

static uint32_t find_name(const struct row_tail *tail, struct bytes name, struct probe *probe)
{
    *probe = probe_begin(tail, hash64_keyed(name, tail->seed), false);
    uint32_t position = probe_next(tail, probe);
    while (position != 0 && !bytes_equal(name_at(tail, position), name)) {
        position = probe_next(tail, probe);
    }
    return position;
}

static uint32_t find_or_add_name(struct row_tail *tail, struct bytes text)
{
    if (tail->recent_name != 0 && bytes_equal(name_at(tail, tail->recent_name), text)) {
        return tail->recent_name;
    }
    struct probe probe;
    tail->recent_name = find_name(tail, text, &probe);
    if (tail->recent_name != 0) {
        return tail->recent_name;
    }
    uint32_t position = allocate_bytes(tail, sizeof(struct tail_name) + text.length);
    struct tail_name *name = entry_at(tail, position);
    name->previous = tail->newest_name;
    atomic_init(&name->newest_run, 0);
    name->length = (uint32_t)text.length;
    memcpy(name->text, text.data, text.length);
    probe_insert(tail, &probe, position);
    tail->names_count++;
    tail->newest_name = position;
    tail->recent_name = position;
    return position;
}

// --- Runs --------------------------------------------------------------------------------------

static uint32_t depth_at(const struct row_tail *tail, uint32_t position)
{
    const struct tail_run *run = entry_or_null(tail, position);
    return run ? run->depth : 0;
}

// Two jumps of the same length are joined into one.
static uint32_t jump_after_mark(const struct row_tail *tail, uint32_t previous)
{
    const struct tail_run *near = entry_or_null(tail, previous);
    const struct tail_run *far = near ? entry_or_null(tail, near->jump) : NULL;
    bool joins = far && near->depth - far->depth == far->depth - depth_at(tail, far->jump);
    return joins ? far->jump : previous;
}

static uint32_t jump_after(const struct row_tail *tail, uint32_t previous)
{
    const struct tail_run *before = entry_or_null(tail, previous);
    if (!before || before->depth % RUNS_PER_MARK == 0) {
        return previous;
    }
    bool is_mark = (before->depth + 1) % RUNS_PER_MARK == 0;
    return is_mark ? jump_after_mark(tail, before->jump) : before->jump;
}

int row_tail_add_run(struct row_tail *tail, struct bytes text, const struct row *run)
{
    if (run->id.actor != tail->actor || !can_take(tail, text)) {
        return ROW_TAIL_REFUSED;
    }
    struct tail_name *name = entry_at(tail, find_or_add_name(tail, text));
    uint32_t previous = atomic_load_explicit(&name->newest_run, memory_order_relaxed);
    const struct tail_run *before = entry_or_null(tail, previous);
    if (before && (before->number >= run_first_number(run) || before->counter >= run->id.counter)) {
        return ROW_TAIL_REFUSED;
    }
    uint32_t position = allocate_bytes(tail, sizeof(struct tail_run));
    *(struct tail_run *)entry_at(tail, position) = (struct tail_run){
        .counter = run->id.counter,
        .number = run->number,
        .time_ms = run->time_ms,
        .previous = previous,
        .jump = jump_after(tail, previous),
        .depth = depth_at(tail, previous) + 1,
        .count = run->count,
    };
    atomic_store_explicit(&name->newest_run, position, memory_order_release);
    return 0;
}

static struct row row_of_run(const struct row_tail *tail, const struct tail_run *run)
{
    return (struct row){.id = {.counter = run->counter, .actor = tail->actor},
                        .number = run->number,
                        .time_ms = run->time_ms,
                        .count = run->count};
}

static bool is_passed(const struct tail_run *run, uint64_t number, uint64_t counter_max)
{
    return run && (run->number >= number || run->counter > counter_max);
}

struct run_pair row_tail_find_runs(const struct row_tail *tail, struct bytes text, uint64_t number,
                                   uint64_t counter_max)
{
    struct run_pair pair = {0};
    struct probe probe;
    struct tail_name *name = entry_or_null(tail, find_name(tail, text, &probe));
    if (!name) {
        return pair;
    }
    const struct tail_run *run =
        entry_or_null(tail, atomic_load_explicit(&name->newest_run, memory_order_acquire));
    const struct tail_run *after = NULL;
    while (is_passed(run, number, counter_max)) {
        const struct tail_run *far = entry_or_null(tail, run->jump);
        after = run;
        run = is_passed(far, number, counter_max) ? far : entry_or_null(tail, run->previous);
    }
    if (run) {
        pair.below = row_of_run(tail, run);
    }
    if (after && after->counter <= counter_max) {
        pair.from = row_of_run(tail, after);
    }
    return pair;
}

static int visit_blocks(const struct row_tail *tail, struct tail_name *name, row_block_visit *visit,
                        void *context)
{
    struct run_block block;
    block.count = 0;
    const struct tail_run *run =
        entry_or_null(tail, atomic_load_explicit(&name->newest_run, memory_order_relaxed));
    while (run) {
        uint64_t number_before = run->number - run->count;
        block.runs[block.count++] = row_of_run(tail, run);
        run = entry_or_null(tail, run->previous);
        if (run && run->number == number_before && block.count < RUN_BLOCK_RUNS_MAX) {
            continue;
        }
        int err = visit(context, bytes_of(name->text, name->length), &block);
        if (err) {
            return err;
        }
        block.count = 0;
    }
    return 0;
}

// As row_key_of_block orders them.
static int compare_names(const void *left, const void *right)
{
    const struct tail_name *a = *(const struct tail_name *const *)left;
    const struct tail_name *b = *(const struct tail_name *const *)right;
    if (a->length != b->length) {
        return a->length < b->length ? -1 : 1;
    }
    return memcmp(a->text, b->text, a->length);
}

int row_tail_each_block(const struct row_tail *tail, row_block_visit *visit, void *context)
{
    struct tail_name **names = malloc((tail->names_count + 1) * sizeof(struct tail_name *));
    if (!names) {
        return ERR_MEMORY;
    }
    uint32_t position = tail->newest_name;
    for (uint32_t i = tail->names_count; i-- > 0; position = names[i]->previous) {
        names[i] = entry_at(tail, position);
    }
    qsort(names, tail->names_count, sizeof(struct tail_name *), compare_names);
    int err = 0;
    for (uint32_t i = 0; i < tail->names_count && !err; i++) {
        err = visit_blocks(tail, names[i], visit, context);
    }
    free(names);
    return err;
}

// --- Keys --------------------------------------------------------------------------------------

int row_tail_add_key(struct row_tail *tail, const struct key_row *added)
{
    if (!can_take(tail, added->name)) {
        return ROW_TAIL_REFUSED;
    }
    uint32_t name = find_or_add_name(tail, added->name);
    uint32_t position = allocate_bytes(tail, sizeof(struct tail_key));
    struct tail_key *key = entry_at(tail, position);
    *key = (struct tail_key){.hash = added->hash,
                             .counter = added->row.id.counter,
                             .number = added->row.number,
                             .time_ms = added->row.time_ms,
                             .name = name,
                             .actor = added->row.id.actor,
                             .count = added->row.count};
    memcpy(key->key, added->key, KEY_HASH_LENGTH);
    struct tail_key *before = entry_or_null(tail, tail->last_key);
    *(before ? &before->next : &tail->first_key) = position;
    tail->last_key = position;
    struct probe probe = probe_begin(tail, added->hash, true);
    while (probe_next(tail, &probe) != 0) {
    }
    probe_insert(tail, &probe, position);
    return 0;
}

static struct row row_of_key(const struct tail_key *key)
{
    return (struct row){.id = {.counter = key->counter, .actor = key->actor},
                        .number = key->number,
                        .time_ms = key->time_ms,
                        .count = key->count};
}

bool row_tail_next_key(const struct row_tail *tail, uint32_t *position, struct key_row *key_out)
{
    const struct tail_key *key = entry_or_null(tail, *position);
    *position = key ? key->next : tail->first_key;
    key = entry_or_null(tail, *position);
    if (key) {
        *key_out = (struct key_row){.name = name_at(tail, key->name),
                                    .key = key->key,
                                    .hash = key->hash,
                                    .row = row_of_key(key)};
    }
    return key != NULL;
}

void row_tail_prefetch_key(const struct row_tail *tail, uint64_t hash)
{
    __builtin_prefetch(&tail->slots[probe_begin(tail, hash, true).slot]);
}

// A key that was added again lies further along the probe.
bool key_row_accepts(const struct key_row *key, const struct row_reader *reader,
                     const struct row *row)
{
    for (uint32_t i = 0; i < key->ignored_count; i++) {
        if (event_id_compare(key->ignored[i], row->id) == 0) {
            return false;
        }
    }
    return !reader || row_reader_sees(reader, row);
}

bool row_tail_find_key(const struct row_tail *tail, struct key_row *wanted,
                       const struct row_reader *reader)
{
    struct probe probe = probe_begin(tail, wanted->hash, true);
    bool is_found = false;
    const struct tail_key *key;
    while ((key = entry_or_null(tail, probe_next(tail, &probe))) != NULL) {
        const struct row row = row_of_key(key);
        if (memcmp(key->key, wanted->key, KEY_HASH_LENGTH) == 0 &&
            bytes_equal(name_at(tail, key->name), wanted->name) &&
            key_row_accepts(wanted, reader, &row)) {
            wanted->row = row;
            is_found = true;
        }
    }
    return is_found;
}
