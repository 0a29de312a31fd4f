// Pages of a namespace with deleted numbers. The test appends the chunks of the series itself.

#include "proto/model/numbered/number_page.h"
#include "proto/model/numbered/page_walk.h"
#include "proto/model/numbered/trimmed.h"
#include "server/session/session.h"
#include "storage/store_state.h"
#include "tests/unit/check_main.h"
#include "tests/unit/server/node_fixture.h"

static struct node_fixture fixture;
static struct session *session;
static struct fixture_peer series;
static uint64_t version;

// The answer to the last request.
static struct {
    uint32_t count;
    uint64_t first;
    struct number_page page;
} seen;

static void begin(void)
{
    node_fixture_init(&fixture, 5);
    ck_assert_int_eq(session_open(fixture.service, &seen, &session), 0);
    session_set_features(session, FEATURE_NUMBERS);
    series = (struct fixture_peer){0};
    version = 0;
}

static void end(void)
{
    session_close(session);
    node_fixture_deinit(&fixture);
}

static void append_chunk(const struct buffer *body, uint16_t count, uint8_t flags)
{
    struct buffer chunk = {0};
    struct chunk_header header = {.actor = SERIES_ACTOR_MIN,
                                  .count = count,
                                  .flags = flags,
                                  .first = series.last > 0 ? series.last + 1 : 1001,
                                  .prev = series.last,
                                  .prev_hash = series.hash,
                                  .timestamp_ms = fixture.log.now_ms};
    ck_assert_int_eq(chunk_append(&chunk, &header, buffer_bytes(body), NULL), 0);
    series = (struct fixture_peer){chunk_last(&header), chunk_hash(chunk.data)};
    struct append append = {.kind = APPEND_CHUNKS, .bytes = buffer_bytes(&chunk)};
    ck_assert_int_eq(fixture_submit(&fixture.log, &append), 0);
    buffer_deinit(&chunk);
    node_settle(&fixture);
}

static void append_numbers(uint16_t count)
{
    const struct event event = {.name = bytes_of_text("/a"), .data = bytes_of_text("x")};
    struct buffer body = {0};
    for (unsigned i = 0; i < count; i++) {
        const struct event_number number = {.number = ++version, .time_ms = 1};
        ck_assert_int_eq(event_append_numbered(&body, &event, &number, NULL), 0);
    }
    append_chunk(&body, count, 0);
    buffer_deinit(&body);
}

static void ask(struct request_page page)
{
    struct request request = {REQUEST_PAGE, .id = 1, .page = page};
    struct session_item item;
    ck_assert_int_eq(session_submit(session, &request, fixture.now), 0);
    node_settle(&fixture);
    ck_assert(session_take(session, &item) && item.page);
    seen.page = *item.page;
    seen.count = item.block ? item.block->events : 0;
    seen.first = item.block ? slices_first_number(block_bytes(item.block)) : 0;
    block_unref(item.block);
    ck_assert(!session_take(session, &item));
}

static void ask_forward(uint64_t first, uint64_t last, uint32_t events_max)
{
    ask((struct request_page){
        .name = bytes_of_text("/a"), last, events_max, first, .is_forward = true});
}

static void ask_backward(uint64_t last, uint32_t events_max)
{
    ask((struct request_page){.name = bytes_of_text("/a"), last, events_max});
}

// The number 0 expects an empty page.
static void expect_only(uint64_t number)
{
    ck_assert_uint_eq(seen.count, number > 0);
    ck_assert_uint_eq(seen.first, number);
}

static void expect_covered(uint64_t first, uint64_t last)
{
    ck_assert_uint_eq(seen.page.covered.first, first);
    ck_assert_uint_eq(seen.page.covered.last, last);
}

static uint64_t counter_of(uint64_t number)
{
    return 1000 + number;
}

static struct gap gap_of(uint64_t first, uint64_t last)
{
    return (struct gap){first, last, counter_of(first), counter_of(last), SERIES_ACTOR_MIN};
}

// Appends the leader's trim of /a, which also takes the events between its gaps.
static void delete_gaps(const struct gap *gaps, size_t count)
{
    const struct gap all = gap_of(gaps[0].first, gaps[count - 1].last);
    struct trimmed trimmed = {.version = version, .time_ms = 1};
    struct removal removal = {.names = {bytes_of_text("/a"), true}};
    struct buffer numbers = {0}, data = {0}, body = {0};
    ck_assert_int_eq(buffer_append(&trimmed.gaps, bytes_of(gaps, count * sizeof *gaps)), 0);
    ck_assert_int_eq(trimmed_encode(&trimmed, &numbers), 0);
    removal.trimmed = buffer_bytes(&numbers);
    ck_assert_int_eq(trimmed_gap_position(&all, NULL, &removal.position), 0);
    ck_assert_int_eq(removal_encode(&removal, &data), 0);
    ck_assert_int_eq(
        event_append_plain(&body, bytes_of_text(REMOVALS_NAMESPACE), buffer_bytes(&data)), 0);
    append_chunk(&body, 1, CHUNK_HAS_SYSTEM);
    trimmed_deinit(&trimmed);
    removal_deinit(&removal);
    buffer_deinit(&numbers);
    buffer_deinit(&data);
    buffer_deinit(&body);
}

static void delete_numbers(uint64_t first, uint64_t last)
{
    const struct gap gap = gap_of(first, last);
    delete_gaps(&gap, 1);
}

static const struct disk_ops *memory_ops;
static uint64_t reads_count;

static int count_get(struct disk *disk, unsigned family, struct bytes key, struct buffer *value)
{
    reads_count++;
    return memory_ops->get(disk, family, key, value);
}

static struct bytes count_key(const struct disk_iterator *iterator)
{
    reads_count++;
    return memory_ops->iterator_key(iterator);
}

static void count_reads(void)
{
    static struct disk_ops counting_ops;
    memory_ops = fixture.log.store->log->ops;
    counting_ops = *memory_ops;
    counting_ops.get = count_get;
    counting_ops.iterator_key = count_key;
    fixture.log.store->log->ops = &counting_ops;
    reads_count = 0;
}

START_TEST(a_page_does_not_read_the_chunks_of_a_gap)
{
    begin();
    for (unsigned i = 0; i < 300; i++) {
        append_numbers(10);
    }
    delete_numbers(2, 2999);
    count_reads();
    if (_i == 0) {
        ask_forward(2, 0, 10);
        expect_only(3000);
        expect_covered(2, 3000);
    } else if (_i == 1) {
        ask_forward(2, 2999, 10);
        expect_only(0);
    } else {
        ask_backward(2999, 10);
        expect_only(1);
        expect_covered(1, 2999);
    }
    ck_assert_uint_lt(reads_count, 100);
    end();
}
END_TEST

START_TEST(a_page_does_not_look_up_each_of_many_small_gaps)
{
    struct gap gaps[200];
    begin();
    for (unsigned i = 0; i < 41; i++) {
        append_numbers(10);
    }
    for (uint64_t i = 0; i < 200; i++) {
        gaps[i] = gap_of(2 + 2 * i, 2 + 2 * i);
    }
    delete_gaps(gaps, 200);
    count_reads();
    if (_i == 0) {
        ask_forward(3, 401, 2);
        expect_only(401);
    } else {
        ask_backward(399, 2);
        expect_only(1);
    }
    ck_assert_uint_lt(reads_count, 500);
    end();
}
END_TEST

START_TEST(a_page_does_not_skip_the_gap_of_a_later_trim)
{
    begin();
    for (unsigned i = 0; i < 6; i++) {
        append_numbers(10);
    }
    delete_numbers(11, 40);
    struct request_page page = {.name = bytes_of_text("/a"), 60, 1, 11, .is_forward = true};
    page.gone_serial = store_port_gone_serial(fixture.log.port);
    delete_numbers(5, 50);
    ask(page);
    expect_only(41);
    ask_forward(11, 60, 1);
    expect_only(51);
    page.is_forward = false;
    page.first = 1;
    page.last = 40;
    ask(page);
    expect_only(10);
    ask_backward(40, 1);
    expect_only(4);
    end();
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("server/page_read");
    suite_add_loop(suite, a_page_does_not_read_the_chunks_of_a_gap, 0, 3);
    suite_add_loop(suite, a_page_does_not_look_up_each_of_many_small_gaps, 0, 2);
    suite_add(suite, a_page_does_not_skip_the_gap_of_a_later_trim);
    return check_main(suite);
}
