// Slots are valid chunks within the limits of one produce, whatever the sizes of their requests.

#include "proto/base/compress.h"
#include "proto/base/random.h"
#include "proto/model/events/chunk.h"
#include "proto/model/removal/ttl.h"
#include "server/numbered/slot.h"
#include "tests/unit/check_main.h"

static const struct slot_place place = {
    .actor = SERIES_ACTOR_MIN, .first = 100, .prev = 7, .prev_hash = {{1}}, .timestamp_ms = 5};

// Adds a request with the longest attributes. Returns the result of slot_reserve.
static int add_request(struct slot_builder *slot, uint32_t count, size_t data_length)
{
    static uint8_t zeros[NUMBERED_BYTES_MAX];
    struct buffer events = {0};
    for (uint32_t i = 0; i < count; i++) {
        ck_assert(!event_append_plain(&events, bytes_of_text("/a"), bytes_of(zeros, data_length)));
    }
    struct event_number number = {.number = slot->events + 1};
    struct event_origin origin = {
        .kind = PRODUCER_NAMED, .producer = bytes_of(zeros, PRODUCER_BYTES_MAX), .count = count};
    int result = slot_reserve(slot, events.length, count);
    if (result == 0) {
        slot_add(slot, buffer_bytes(&events), count, &number, &origin);
    }
    buffer_deinit(&events);
    return result;
}

// Returns how many events have an origin.
static uint32_t assert_numbered(struct bytes body, const struct chunk_header *header)
{
    uint32_t origins = 0;
    for (uint32_t i = 0; i < header->count; i++) {
        struct event event;
        struct event_number number;
        struct event_origin origin;
        event_next_trusted(&body, &event);
        ck_assert(event_number_of(&event, &number));
        ck_assert_uint_eq(number.number, header->first + i - place.first + 1);
        origins += event_origin_of(&event, &origin);
    }
    return origins;
}

static void assert_valid(struct slot_builder *slot, uint32_t requests)
{
    uint32_t left = slot->events;
    struct block *block = slot_steal(slot);
    ck_assert(block->events == left && left <= PRODUCE_EVENTS_MAX);
    ck_assert_uint_le(block->length, PRODUCE_BYTES_MAX);
    struct buffer scratch = {0};
    struct slot_place next = place;
    for (struct bytes rest = block_bytes(block); rest.length > 0;) {
        struct chunk_header header;
        struct bytes chunk;
        struct bytes body;
        ck_assert_int_eq(chunk_next(&rest, &header, &chunk), 0);
        ck_assert_int_eq(chunk_validate(chunk, NUMBERED_BYTES_MAX, &scratch, NULL), 0);
        left -= header.count;
        ck_assert(header.open == left && header.first == next.first && header.prev == next.prev);
        ck_assert(hash128_equal(&header.prev_hash, &next.prev_hash));
        ck_assert(header.count == 1 || header.plain_length <= CHUNK_BODY_BYTES_CLOSE);
        ck_assert_int_eq(chunk_body(&header, chunk, &scratch, &body), 0);
        bool is_compressed = slot->compress_state && chunk_is_worth_compressing(body);
        ck_assert_int_eq(header.encoding, is_compressed ? CHUNK_LZ4 : CHUNK_PLAIN);
        requests -= assert_numbered(body, &header);
        next.prev = chunk_last(&header);
        next.first = next.prev + 1;
        next.prev_hash = chunk_hash(chunk.data);
    }
    ck_assert(left == 0 && requests == 0);
    buffer_deinit(&scratch);
    block_unref(block);
}

START_TEST(the_largest_requests_fit_an_empty_slot)
{
    static const uint32_t counts[] = {1, 1790, 2700, PRODUCE_EVENTS_MAX};
    struct slot_builder slot = {0};
    for (size_t i = 0; i < sizeof counts / sizeof *counts; i++) {
        slot_begin(&slot, &place, NULL);
        size_t heads = counts[i] == 1 ? 9 : counts[i] < PRODUCE_EVENTS_MAX ? 7 : 6;
        ck_assert_int_eq(add_request(&slot, counts[i], NUMBERED_BYTES_MAX / counts[i] - heads), 0);
        ck_assert_int_eq(add_request(&slot, 1, 0), SLOT_FULL);
        assert_valid(&slot, 1);
    }
    slot_begin(&slot, &place, NULL);
    ck_assert_ptr_null(slot_steal(&slot));
    slot_deinit(&slot);
}
END_TEST

START_TEST(random_requests_fill_valid_slots)
{
    struct random random;
    random_init(&random, test_seed());
    void *compress_state = malloc(compress_state_bytes());
    struct slot_builder slot = {0};
    for (unsigned round = 0; round < test_rounds(32); round++) {
        slot_begin(&slot, &place, round % 2 ? compress_state : NULL);
        uint32_t requests = 0;
        while (add_request(&slot, 1 + (uint32_t)random_below(&random, 1 + round % 5 * 30),
                           random_below(&random, (uint64_t)1 << (round / 2))) == 0) {
            requests++;
        }
        assert_valid(&slot, requests);
    }
    slot_deinit(&slot);
    free(compress_state);
}
END_TEST

START_TEST(a_slot_says_whether_it_lacks_a_time_to_live)
{
    const struct attribute other = {.key = bytes_of_text("price"), .value = bytes_of_text("$ttl")};
    struct slot_builder slot = {0};
    for (unsigned round = 0; round < 3; round++) {
        const uint64_t ttl_ms = round == 1 ? 5000 : 0;
        struct buffer attributes = {0};
        struct buffer event = {0};
        ck_assert(!attributes_append_ttl(&attributes, &other, 1, (struct event_id){0}, ttl_ms));
        ck_assert(!event_append(&event, bytes_of_text("/a"), bytes_of_text("x"),
                                buffer_bytes(&attributes)));
        slot_begin(&slot, &place, NULL);
        ck_assert_int_eq(slot_reserve(&slot, event.length, 1), 0);
        slot_add(&slot, buffer_bytes(&event), 1, NULL, NULL);
        ck_assert_int_eq(add_request(&slot, 100, 10), 0);
        struct block *block = slot_steal(&slot);
        ck_assert(block->lacks_ttl == (ttl_ms == 0));
        block_unref(block);
        buffer_deinit(&event);
        buffer_deinit(&attributes);
    }
    slot_deinit(&slot);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("server/numbered/slot");
    suite_add(suite, the_largest_requests_fit_an_empty_slot);
    suite_add(suite, random_requests_fill_valid_slots);
    suite_add(suite, a_slot_says_whether_it_lacks_a_time_to_live);
    return check_main(suite);
}
