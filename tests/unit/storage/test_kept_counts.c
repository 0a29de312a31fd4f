// The length of a stream whose start a policy has removed, and whose rest has many stored gaps.

#include "proto/base/limits.h"
#include "storage/store_state.h"
#include "tests/unit/check_main.h"
#include "tests/unit/storage/rows_fixture.h"

enum { VERSION = 2400, RECENT_GAPS = 2, READS_MAX = 100 };

// Only even numbers are deleted, so no two gaps touch.
struct stream {
    struct world world;
    uint64_t counter_before; // of the number 1
    struct trimmed trimmed;
    bool is_deleted[VERSION + 1];
    uint64_t removed; // the policy has taken the numbers up to here
};

static const struct disk_ops *memory_ops;
static struct disk_ops counting_ops;
static uint64_t reads_count;

static struct bytes count_key(const struct disk_iterator *iterator)
{
    reads_count++;
    return memory_ops->iterator_key(iterator);
}

static void stream_init(struct stream *stream, uint64_t seed)
{
    *stream = (struct stream){.trimmed = {.version = VERSION, .time_ms = 1}};
    struct world *world = &stream->world;
    world_init(world, seed, DISK_KIND_MEMORY);
    add_request(world, (struct stored_request){.has_numbers = true, .row.count = VERSION});
    commit_slot(world, CHUNK_EVENTS_MAX);
    stream->counter_before = world->clock - VERSION;
    memory_ops = world->log.store->log->ops;
    counting_ops = *memory_ops;
    counting_ops.iterator_key = count_key;
    world->log.store->log->ops = &counting_ops;
}

static void stream_deinit(struct stream *stream)
{
    trimmed_deinit(&stream->trimmed);
    world_deinit(&stream->world);
}

// Commits a stored gap, or the trim if `gap` is NULL.
static void commit_removal(struct stream *stream, const struct gap *gap)
{
    struct world *world = &stream->world;
    struct removal removal = {.names = {bytes_of_text(SPACE_NAMES[0]), .is_exact = true}};
    struct series_spans spans = {0};
    struct buffer numbers = {0};
    struct buffer data = {0};
    ck_assert_int_eq(version_vector_set(&spans.heads, SERIES_ACTOR_MIN, COUNTER_MAX), 0);
    if (gap) {
        uint8_t encoded[GAP_LENGTH];
        gap_encode(gap, encoded);
        ck_assert(buffer_append(&numbers, bytes_of(encoded, sizeof encoded)) == 0 &&
                  trimmed_gap_position(gap, &spans, &removal.position) == 0);
    } else {
        ck_assert(trimmed_encode(&stream->trimmed, &numbers) == 0 &&
                  trimmed_position(&stream->trimmed, &spans, &removal.position) == 0);
    }
    removal.trimmed = buffer_bytes(&numbers);
    ck_assert(removal_encode(&removal, &data) == 0 &&
              event_append_plain(&world->events, bytes_of_text(REMOVALS_NAMESPACE),
                                 buffer_bytes(&data)) == 0);
    world->events_count = 1;
    world->head.flags = CHUNK_HAS_SYSTEM;
    commit_slot(world, 1);
    version_vector_deinit(&spans.heads);
    buffer_deinit(&numbers);
    buffer_deinit(&data);
    removal_deinit(&removal);
}

static void delete_number(struct stream *stream, uint64_t number)
{
    struct trimmed *trimmed = &stream->trimmed;
    if (stream->is_deleted[number] || number <= trimmed->floor + 1) {
        return;
    }
    uint64_t counter = stream->counter_before + number;
    ck_assert_int_eq(buffer_reserve(&trimmed->gaps, sizeof(struct gap)), 0);
    trimmed_delete(trimmed, number, 1,
                   (struct gap){number, number, counter, counter, SERIES_ACTOR_MIN});
    stream->is_deleted[number] = true;
    if (gaps_count(&trimmed->gaps) > RECENT_GAPS) {
        commit_removal(stream, gaps_items(&trimmed->gaps));
        trimmed_note_stored(trimmed, 1);
    }
    commit_removal(stream, NULL);
}

static uint64_t count_kept(const struct stream *stream, uint64_t after, uint64_t last)
{
    uint64_t count = 0;
    for (uint64_t number = after + 1; number <= last; number++) {
        count += !stream->is_deleted[number];
    }
    return count;
}

// The new floor must be even, so that no gap touches it.
static void trim_up_to(struct stream *stream, uint64_t number)
{
    trimmed_raise_floor(&stream->trimmed, number, stream->counter_before + number,
                        count_kept(stream, stream->trimmed.floor, number));
    commit_removal(stream, NULL);
}

static void remove_up_to(struct stream *stream, uint64_t number)
{
    struct removal removal = {.names = {bytes_of_text(SPACE_NAMES[0]), .is_exact = true}};
    ck_assert_int_eq(
        position_add(&removal.position, SERIES_ACTOR_MIN, 1, stream->counter_before + number), 0);
    fixture_remove(&stream->world.log, &removal);
    removal_deinit(&removal);
    stream->removed = number;
}

static void sweep_all(struct stream *stream)
{
    fixture_index(&stream->world.log);
    while (store_step_sweep(stream->world.log.store, 1)) {
        fixture_index(&stream->world.log);
    }
}

// Returns the keys that the lookup has read.
static uint64_t check_length(struct stream *stream)
{
    struct trimmed trimmed = {0};
    struct row_lookup lookup = version_lookup(SPACE_NAMES[0]);
    lookup.trimmed = &trimmed;
    lookup.counts_removals = true;
    fixture_index(&stream->world.log);
    reads_count = 0;
    ck_assert_int_ge(look_up(&stream->world, &lookup, 1, true), 0);
    uint64_t floor = stream->trimmed.floor;
    floor = stream->removed > floor ? stream->removed : floor;
    ck_assert_uint_eq(trimmed_length(&trimmed, VERSION), count_kept(stream, floor, VERSION));
    trimmed_deinit(&trimmed);
    return reads_count;
}

START_TEST(the_length_of_a_queue_reads_only_its_new_gaps)
{
    struct stream stream;
    stream_init(&stream, 1);
    for (uint64_t number = 2; number <= 2000; number += 2) {
        delete_number(&stream, number);
    }
    remove_up_to(&stream, _i ? 1300 : 900);
    sweep_all(&stream);
    ck_assert_uint_gt(check_length(&stream), 300);
    for (uint64_t number = 2002; number <= 2020; number += 2) {
        ck_assert_uint_lt(check_length(&stream), READS_MAX);
        delete_number(&stream, number);
        remove_up_to(&stream, stream.removed + 3);
        sweep_all(&stream);
    }
    stream_deinit(&stream);
}
END_TEST

START_TEST(the_length_is_exact_after_deletes_and_trims_anywhere)
{
    for (unsigned round = 0; round < test_rounds(4); round++) {
        struct stream stream;
        stream_init(&stream, test_seed() + round);
        struct world *world = &stream.world;
        for (uint64_t head = 20; head < 500; head += 2) {
            unsigned choice = draw(world, 16);
            if (choice < 11) {
                delete_number(&stream, choice < 6 ? head : 2 + 2 * draw(world, head / 2));
            } else if (choice < 14) {
                remove_up_to(&stream, stream.removed + 1 + draw(world, 10));
            } else if (choice == 14) {
                trim_up_to(&stream, stream.trimmed.floor + 2 + 2 * draw(world, 6));
            } else {
                sweep_all(&stream);
            }
            if (draw(world, 3) > 0) {
                (void)check_length(&stream);
            }
        }
        stream_deinit(&stream);
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("storage/kept_counts");
    suite_add_loop(suite, the_length_of_a_queue_reads_only_its_new_gaps, 0, 2);
    suite_add(suite, the_length_is_exact_after_deletes_and_trims_anywhere);
    return check_main(suite);
}
