// A thin chunk keeps its place in the chain and its remaining events, and nothing of the others.

#include "proto/model/events/thin_chunk.h"

#include "proto/model/numbered/numbered.h"
#include "tests/unit/check_main.h"

static struct buffer whole;
static struct buffer thin;
static struct thin_scratch scratch;
static struct chunk_header whole_header;
static struct chunk_header thin_header;

// Makes a chunk of three numbered events with the data "secret-0" to "secret-2".
static void make_whole(void)
{
    struct buffer body = {0};
    for (unsigned i = 0; i < 3; i++) {
        char data[16];
        snprintf(data, sizeof data, "secret-%u", i);
        const struct event event = {.name = bytes_of_text("/a"), .data = bytes_of_text(data)};
        const struct event_number number = {.number = 7 + i, .time_ms = 5};
        ck_assert_int_eq(event_append_numbered(&body, &event, &number, NULL), 0);
    }
    whole_header = (struct chunk_header){.actor = SERIES_ACTOR_MIN,
                                         .count = 3,
                                         .first = 100,
                                         .prev = 90,
                                         .prev_hash = {{1, 2, 3}},
                                         .open = 4,
                                         .timestamp_ms = 5};
    ck_assert_int_eq(chunk_append(&whole, &whole_header, buffer_bytes(&body), NULL), 0);
    buffer_deinit(&body);
}

static void release(void)
{
    buffer_deinit(&whole);
    buffer_deinit(&thin);
    thin_scratch_deinit(&scratch);
}

// Replaces `thin` with a valid copy of the chunk that lacks these events.
static void make_thin(struct chunk_header header, struct bytes chunk, uint64_t gone, uint64_t stubs)
{
    struct buffer made = {0};
    struct reason reason;
    ck_assert_int_eq(thin_chunk_append(&made, &header, chunk, gone, stubs, &scratch), 0);
    buffer_deinit(&thin);
    thin = made;
    ck_assert_int_eq(chunk_validate(buffer_bytes(&thin), 100, &scratch.plain, &reason), 0);
    ck_assert_int_eq(chunk_header_parse(buffer_bytes(&thin), &thin_header), 0);
    struct hash128 expected = chunk_hash(whole.data);
    struct hash128 hash = chunk_hash(thin.data);
    ck_assert(hash128_equal(&hash, &expected));
    ck_assert(hash128_equal(&thin_header.prev_hash, &whole_header.prev_hash));
    ck_assert_uint_eq(chunk_last(&thin_header), 102);
    ck_assert_uint_eq(thin_header.open, 4);
}

static struct event thin_event(unsigned position)
{
    struct bytes body;
    struct event event;
    ck_assert_int_eq(chunk_body(&thin_header, buffer_bytes(&thin), &scratch.plain, &body), 0);
    for (unsigned i = 0; i <= position; i++) {
        ck_assert_int_eq(event_next(&body, &event), 0);
    }
    return event;
}

START_TEST(removed_events_become_placeholders_or_stubs)
{
    make_whole();
    make_thin(whole_header, buffer_bytes(&whole), 5, 4);
    ck_assert_uint_eq(chunk_events(&thin_header), 1);
    ck_assert(bytes_equal(thin_event(0).encoded, CHUNK_PLACEHOLDER));
    ck_assert(bytes_equal(thin_event(1).data, bytes_of_text("secret-1")));
    struct event stub = thin_event(2);
    struct event_number number;
    ck_assert(bytes_equal(stub.name, bytes_of_text("/a")) && stub.data.length == 0);
    ck_assert(event_number_of(&stub, &number) && number.number == 9);
    release();
}
END_TEST

START_TEST(a_place_never_regains_an_event)
{
    make_whole();
    make_thin(whole_header, buffer_bytes(&whole), 1, 0);
    make_thin(thin_header, buffer_bytes(&thin), 6, 7);
    ck_assert_uint_eq(thin_header.gone, 7);
    ck_assert_uint_eq(thin_header.stubs, 6);
    ck_assert(!chunk_is_empty(&thin_header));
    make_thin(thin_header, buffer_bytes(&thin), 0, 0);
    ck_assert(chunk_is_empty(&thin_header));
    ck_assert_uint_eq(chunk_events(&thin_header), 0);
    release();
}
END_TEST

START_TEST(joined_ranges_have_both_ends_of_the_chain)
{
    make_whole();
    struct empty_range range = empty_range_of(&whole_header, buffer_bytes(&whole));
    const struct empty_range next = {
        .actor = range.actor, .prev = 102, .first = 5000, .last = 1 << 30, .hash = {{9}}};
    empty_range_join(&range, &next);
    ck_assert_int_eq(empty_range_append(&thin, &range), 0);
    ck_assert_int_eq(chunk_header_parse(buffer_bytes(&thin), &thin_header), 0);
    struct hash128 hash = chunk_hash(thin.data);
    ck_assert(hash128_equal(&hash, &next.hash));
    ck_assert(hash128_equal(&thin_header.prev_hash, &whole_header.prev_hash));
    ck_assert(thin_header.prev == 90 && thin_header.first == 100 && thin_header.open == 0);
    ck_assert_uint_eq(chunk_last(&thin_header), 1 << 30);
    release();
}
END_TEST

START_TEST(every_changed_byte_and_every_cut_is_noticed)
{
    struct reason reason;
    make_whole();
    make_thin(whole_header, buffer_bytes(&whole), 2, 0);
    for (size_t i = 0; i < thin.length; i++) {
        ck_assert_int_lt(chunk_validate(bytes_of(thin.data, i), 100, &scratch.plain, &reason), 0);
        thin.data[i] ^= 1;
        ck_assert_int_lt(chunk_validate(buffer_bytes(&thin), 100, &scratch.plain, &reason), 0);
        if (i < CHUNK_HEADER_LENGTH + CHUNK_THIN_FIELDS_LENGTH) {
            ck_assert_int_lt(chunk_header_parse(buffer_bytes(&thin), &thin_header), 0);
        }
        thin.data[i] ^= 1;
    }
    release();
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("thin_chunk");
    suite_add(suite, removed_events_become_placeholders_or_stubs);
    suite_add(suite, a_place_never_regains_an_event);
    suite_add(suite, joined_ranges_have_both_ends_of_the_chain);
    suite_add(suite, every_changed_byte_and_every_cut_is_noticed);
    return check_main(suite);
}
