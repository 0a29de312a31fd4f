// The set of trimmed numbers, compared with an array of flags.

#include "proto/model/numbered/trimmed.h"
#include "tests/unit/check_main.h"

enum { VERSION = 7, FIRST_SERIES = 60001, SECOND_SERIES = 60002, FIRST_SERIES_LAST = 4 };

static struct event_id id_of(uint64_t number)
{
    return (struct event_id){.counter = 10 * number,
                             .actor = number <= FIRST_SERIES_LAST ? FIRST_SERIES : SECOND_SERIES};
}

static struct gap gap_of(uint64_t first, uint64_t last)
{
    uint16_t actor = id_of(first).actor == id_of(last).actor ? id_of(first).actor : 0;
    return (struct gap){first, last, id_of(first).counter, id_of(last).counter, actor};
}

static void delete_number(struct trimmed *trimmed, uint64_t number)
{
    if (buffer_reserve(&trimmed->gaps, sizeof(struct gap))) {
        ck_abort_msg("out of memory");
    }
    trimmed_delete(trimmed, number, 1, gap_of(number, number));
}

static void assert_agrees(const struct trimmed *trimmed, const bool is_gone[VERSION + 1])
{
    struct series_spans spans = {0};
    uint64_t seal = id_of(FIRST_SERIES_LAST).counter;
    struct position position = {0};
    ck_assert_int_eq(version_vector_raise(&spans.heads, FIRST_SERIES, seal), 0);
    ck_assert_int_eq(version_vector_raise(&spans.starts, SECOND_SERIES, seal), 0);
    ck_assert_int_eq(version_vector_raise(&spans.heads, SECOND_SERIES, COUNTER_MAX), 0);
    ck_assert_int_eq(trimmed_position(trimmed, &spans, &position), 0);
    ck_assert(!position_is_done(&position, (struct event_id){41, FIRST_SERIES})); // beyond its end
    ck_assert(trimmed->floor > FIRST_SERIES_LAST ||
              version_vector_get(&position.vector, SECOND_SERIES) == 0);
    uint64_t kept = 0;
    size_t gaps = 0;
    bool agrees = true;
    for (uint64_t number = 1; number <= VERSION; number++) {
        kept += !is_gone[number];
        gaps += number > 1 && is_gone[number] && !is_gone[number - 1];
        agrees &=
            (number <= trimmed->floor || gaps_find(&trimmed->gaps, number)) == is_gone[number];
        agrees &= position_is_done(&position, id_of(number)) == is_gone[number];
        agrees &= gaps_count_kept(&trimmed->gaps, trimmed->floor, number) == kept;
        agrees &= is_gone[number] || gaps_skip_kept(&trimmed->gaps, trimmed->floor, kept) == number;
    }
    ck_assert(agrees);
    ck_assert_uint_eq(gaps_count(&trimmed->gaps), gaps);
    ck_assert_uint_eq(trimmed_length(trimmed, VERSION), kept);
    position_deinit(&position);
    version_vector_deinit(&spans.starts);
    version_vector_deinit(&spans.heads);
}

static void encode_and_decode(struct trimmed *trimmed)
{
    struct buffer data = {0};
    ck_assert_int_eq(trimmed_encode(trimmed, &data), 0);
    trimmed_deinit(trimmed);
    ck_assert_int_eq(trimmed_decode(buffer_bytes(&data), trimmed), 0);
    buffer_deinit(&data);
}

// The digits of `choices` name four deletes, and then the number of a trim.
static void run_choices(unsigned choices)
{
    struct trimmed trimmed = {.version = VERSION};
    bool is_gone[VERSION + 1] = {0};
    for (unsigned i = 0; i < 4; i++, choices /= VERSION) {
        uint64_t number = 1 + choices % VERSION;
        if (!is_gone[number]) {
            delete_number(&trimmed, number);
        }
        is_gone[number] = true;
    }
    encode_and_decode(&trimmed);
    assert_agrees(&trimmed, is_gone);
    uint64_t floor = 1 + choices;
    if (!is_gone[floor]) {
        trimmed_raise_floor(&trimmed, floor, id_of(floor).counter,
                            gaps_count_kept(&trimmed.gaps, trimmed.floor, floor));
        memset(is_gone, true, floor + 1);
        assert_agrees(&trimmed, is_gone);
    }
    trimmed_deinit(&trimmed);
}

START_TEST(deletes_in_any_order_merge_also_across_series)
{
    for (unsigned choices = 0; choices < VERSION * VERSION * VERSION * VERSION * VERSION;
         choices++) {
        run_choices(choices);
    }
}
END_TEST

START_TEST(stored_gaps_count_until_the_floor_passes_them)
{
    struct trimmed trimmed = {.version = VERSION};
    delete_number(&trimmed, 2);
    delete_number(&trimmed, 4);
    delete_number(&trimmed, 7);
    trimmed_note_stored(&trimmed, 2);
    encode_and_decode(&trimmed);
    ck_assert(gaps_count(&trimmed.gaps) == 1 && trimmed.stored_last == 4);
    ck_assert_uint_eq(trimmed_length(&trimmed, VERSION), 4);
    ck_assert_int_eq(buffer_reserve(&trimmed.gaps, 2 * sizeof(struct gap)), 0);
    trimmed_delete(&trimmed, 1, 1, gap_of(1, 2));
    ck_assert(trimmed.floor == 2 && trimmed_length(&trimmed, VERSION) == 3);
    trimmed_delete(&trimmed, 5, 1, gap_of(4, 5));
    ck_assert(gaps_count(&trimmed.gaps) == 2 && trimmed_length(&trimmed, VERSION) == 2);
    trimmed_raise_floor(&trimmed, 3, id_of(3).counter, 1);
    ck_assert(trimmed.floor == 5 && trimmed_length(&trimmed, VERSION) == 1);
    trimmed_deinit(&trimmed);
}
END_TEST

START_TEST(an_unsound_encoding_is_refused)
{
    struct trimmed trimmed = {.version = VERSION};
    struct buffer data = {0};
    delete_number(&trimmed, 3);
    ck_assert_int_eq(trimmed_encode(&trimmed, &data), 0);
    ck_assert_int_eq(trimmed_decode(bytes_of(data.data, data.length - 1), &trimmed), ERR_INVALID);
    store_be64(data.data + 16, 2); // the floor touches the gap
    ck_assert_int_eq(trimmed_decode(buffer_bytes(&data), &trimmed), ERR_INVALID);
    store_be64(data.data + 16, 0);
    store_be64(data.data, 2); // the gap lies above the version
    ck_assert_int_eq(trimmed_decode(buffer_bytes(&data), &trimmed), ERR_INVALID);
    trimmed_deinit(&trimmed);
    buffer_deinit(&data);
}
END_TEST

START_TEST(a_floor_stays_vague_until_it_passes_the_unknown_counter)
{
    struct trimmed trimmed = {.floor = 3, .floor_counter = 28, .is_floor_vague = true};
    trimmed_raise_floor(&trimmed, 4, 28, 1);
    ck_assert(trimmed.is_floor_vague);
    trimmed_raise_floor(&trimmed, 5, 29, 1);
    ck_assert(!trimmed.is_floor_vague);
    trimmed_deinit(&trimmed);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("trimmed");
    suite_add(suite, deletes_in_any_order_merge_also_across_series);
    suite_add(suite, stored_gaps_count_until_the_floor_passes_them);
    suite_add(suite, an_unsound_encoding_is_refused);
    suite_add(suite, a_floor_stays_vague_until_it_passes_the_unknown_counter);
    return check_main(suite);
}
