// Subscriptions that read the oldest events of /a while trims keep taking them. Each item is
// checked when it is taken: no event was trimmed before its step could begin, and every skipped
// event was named by an earlier notice.

#include "proto/base/compress.h"
#include "proto/base/random.h"
#include "proto/model/numbered/number_page.h"
#include "proto/model/numbered/trimmed.h"
#include "server/session/block_run.h"
#include "server/session/session.h"
#include "server/session/subscription/subscription.h"
#include "tests/unit/check_main.h"
#include "tests/unit/server/node_fixture.h"

// Number N has the counter BASE + N. The events fill several steps.
enum { BASE = 1000, NUMBERS = 640, DATA_BYTES = 1000, ROUNDS_MAX = 20, ID = 1 };
enum { PLAIN = BASE }; // the counter of an event of /a without a number

enum reader { BY_NAME, BY_PATTERN, EVERYTHING, BY_NUMBER, READERS_COUNT };

static struct node_fixture fixture;
static struct session *session;
static struct fixture_peer series;
static uint64_t floor_number;
static bool is_deleted[NUMBERS + 2]; // never two neighbours
static bool has_deletes;
static bool is_hidden[NUMBERS + 2]; // no further step may have this number

static struct {
    bool is_by_number;
    uint64_t count;            // of numbered events
    uint64_t last;             // number
    bool is_told[NUMBERS + 2]; // a notice has named this number
    unsigned plain_count;
    enum block_kind last_kind;
    bool is_over;
} seen;

static void append_chunk(struct buffer *body, uint16_t count, uint8_t flags)
{
    struct buffer chunk = {0};
    struct chunk_header header = {.actor = SERIES_ACTOR_MIN,
                                  .count = count,
                                  .flags = flags,
                                  .first = series.last > 0 ? series.last + 1 : PLAIN,
                                  .prev = series.last,
                                  .prev_hash = series.hash,
                                  .timestamp_ms = fixture.log.now_ms};
    void *state = calloc(1, compress_state_bytes());
    ck_assert_int_eq(chunk_append(&chunk, &header, buffer_bytes(body), state), 0);
    series = (struct fixture_peer){chunk_last(&header), chunk_hash(chunk.data)};
    struct append append = {.kind = APPEND_CHUNKS, .bytes = buffer_bytes(&chunk)};
    ck_assert_int_eq(fixture_submit(&fixture.log, &append), 0);
    free(state);
    buffer_deinit(&chunk);
    buffer_clear(body);
}

static void fill(void)
{
    static const uint8_t data[DATA_BYTES];
    const struct event event = {.name = bytes_of_text("/a"), .data = bytes_of(data, sizeof data)};
    struct buffer body = {0};
    ck_assert_int_eq(event_append_plain(&body, event.name, event.data), 0);
    append_chunk(&body, 1, 0);
    for (uint64_t i = 1; i <= NUMBERS; i++) {
        const struct event_number number = {.number = i, .time_ms = 1};
        ck_assert_int_eq(event_append_numbered(&body, &event, &number, NULL), 0);
        if (i % 8 == 0) {
            append_chunk(&body, 8, 0);
        }
    }
    buffer_deinit(&body);
}

static bool is_gone(uint64_t number)
{
    return number <= floor_number || is_deleted[number];
}

static void expect_gone_to_be_hidden(void)
{
    for (uint64_t i = 1; i <= NUMBERS; i++) {
        is_hidden[i] = is_gone(i);
    }
}

// Commits a trim of `count` more events, which also names the deleted events.
static void trim(uint64_t count)
{
    floor_number += count;
    floor_number += is_deleted[floor_number + 1];
    struct trimmed trimmed = {.version = NUMBERS,
                              .time_ms = 1,
                              .floor = floor_number,
                              .floor_counter = BASE + floor_number};
    struct removal removal = {.names = {bytes_of_text("/a"), true}};
    struct buffer numbers = {0}, data = {0}, body = {0};
    ck_assert_int_eq(position_add(&removal.position, SERIES_ACTOR_MIN, 1, BASE + floor_number), 0);
    for (uint64_t i = floor_number + 1; i <= NUMBERS; i++) {
        const struct gap gap = {i, i, BASE + i, BASE + i, SERIES_ACTOR_MIN};
        if (is_deleted[i]) {
            ck_assert_int_eq(buffer_append(&trimmed.gaps, bytes_of(&gap, sizeof gap)), 0);
            ck_assert_int_eq(trimmed_gap_position(&gap, NULL, &removal.position), 0);
        }
    }
    ck_assert_int_eq(trimmed_encode(&trimmed, &numbers), 0);
    removal.trimmed = buffer_bytes(&numbers);
    ck_assert_int_eq(removal_encode(&removal, &data), 0);
    ck_assert_int_eq(
        event_append_plain(&body, bytes_of_text(REMOVALS_NAMESPACE), buffer_bytes(&data)), 0);
    append_chunk(&body, 1, CHUNK_HAS_SYSTEM);
    removal_deinit(&removal);
    trimmed_deinit(&trimmed);
    buffer_deinit(&numbers);
    buffer_deinit(&data);
    buffer_deinit(&body);
}

static uint64_t last_number_in(struct bytes cursor)
{
    struct version_vector vector = {0};
    ck_assert_int_eq(version_vector_decode(&cursor, &vector), 0);
    uint64_t counter = version_vector_get(&vector, SERIES_ACTOR_MIN);
    version_vector_deinit(&vector);
    return counter < BASE ? 0 : counter < BASE + NUMBERS ? counter - BASE : NUMBERS;
}

static uint64_t last_explained(void)
{
    uint64_t number = seen.last;
    while (seen.is_told[number + 1] && is_gone(number + 1)) {
        number++;
    }
    return number;
}

static void check_events(const struct session_item *item)
{
    struct bytes rest = bytes_of(item->block->data + item->offset, item->length);
    struct buffer scratch = {0};
    ck_assert_uint_gt(rest.length, 0);
    seen.last_kind = item->block->kind;
    while (rest.length > 0) {
        struct block_run run;
        struct slice slice;
        block_run_next(item->block->kind, &rest, &run);
        ck_assert_int_eq(block_run_slice(item->block->kind, &run, &scratch, &slice), 0);
        if (slice.first == PLAIN) {
            seen.plain_count++;
            continue;
        }
        for (unsigned i = 0; i < slice.count; i++) {
            ck_assert(!is_hidden[slice.first - BASE + i]);
            ck_assert(has_deletes || !seen.is_told[slice.first - BASE + i]);
        }
        ck_assert_uint_gt(slice.first - BASE, seen.last);
        ck_assert_uint_le(slice.first - BASE, last_explained() + 1);
        seen.last = slice.first - BASE + slice.count - 1;
        seen.count += slice.count;
    }
    buffer_deinit(&scratch);
    block_unref(item->block);
    expect_gone_to_be_hidden(); // the next step begins after this one is taken
}

static void check_notice(const struct gone_notice *notice)
{
    uint64_t told = seen.is_by_number ? notice->numbers.last : last_number_in(notice->up_to);
    if (!has_deletes) {
        ck_assert_uint_eq(notice->numbers.first, seen.is_by_number ? last_explained() + 1 : 0);
        ck_assert_uint_gt(told, last_explained());
    }
    for (uint64_t i = notice->numbers.first; i <= told; i++) {
        ck_assert(is_gone(i) || (notice->flags & GONE_PARTLY));
        // A range of numbers is told once, even if it loses more events afterwards.
        seen.is_told[i] |= is_gone(i) || seen.is_by_number;
    }
}

static bool take_item(void)
{
    struct session_item item;
    if (!session_take(session, &item)) {
        return false;
    }
    ck_assert_uint_ne(item.head.kind, REPLY_ERROR);
    if (item.block) {
        check_events(&item);
        return true;
    }
    ck_assert_uint_le(last_number_in(item.head.cursor), last_explained());
    if (item.head.kind == DELIVERY_MARK && item.head.mark.kind == MARK_GONE) {
        check_notice(&item.head.mark.gone);
    }
    seen.is_over |= item.head.kind == DELIVERY_END;
    return true;
}

static void take_all(void)
{
    while (take_item()) {
    }
    node_turn(&fixture);
}

// Runs one step of a read, with a trim before it and another one before the loop gets its result.
static void step_between_trims(void)
{
    trim(1);
    (void)store_step_read(fixture.log.store);
    trim(2);
    node_turn(&fixture);
}

static void run_under_trims(void)
{
    for (unsigned i = 0; i < ROUNDS_MAX && !seen.is_over && seen.last < NUMBERS; i++) {
        step_between_trims();
        take_all();
    }
}

static void run_without_trims(void)
{
    for (unsigned i = 0; i < ROUNDS_MAX; i++) {
        node_settle(&fixture);
        take_all();
    }
}

static void begin(void)
{
    node_fixture_init(&fixture, 5);
    ck_assert_int_eq(session_open(fixture.service, &seen, &session), 0);
    session_set_features(session, FEATURE_CHUNKS | FEATURE_LZ4 | FEATURE_NUMBERS | FEATURE_GONE |
                                      FEATURE_ACCOUNTED);
    memset(&seen, 0, sizeof seen);
    series = (struct fixture_peer){0};
    floor_number = 0;
    memset(is_deleted, 0, sizeof is_deleted);
    has_deletes = false;
    expect_gone_to_be_hidden();
}

static void subscribe(int reader, enum end_kind end, uint64_t limit)
{
    static const char *const PATTERNS[READERS_COUNT] = {"/a", "/*", NULL, "/a"};
    struct request request = subscribe_request(ID, PATTERNS[reader]);
    seen.is_by_number = reader == BY_NUMBER;
    request.subscribe.number_min = seen.is_by_number;
    request.subscribe.end = end;
    request.subscribe.limit = limit;
    node_settle(&fixture);
    ck_assert_int_eq(session_submit(session, &request, fixture.now), 0);
    take_all();
}

// The plain event may have a step of its own.
static bool has_waiting_numbers(void)
{
    const struct block *block = session_subscription(session, ID)->step.block;
    return block && block->events > 1;
}

// Leaves the subscription with a step that it has read between trims, and with its notice.
static void begin_with_waiting_step(int reader)
{
    begin();
    fill();
    subscribe(reader, END_NOW, 0);
    for (unsigned i = 0; !has_waiting_numbers(); i++) {
        ck_assert_uint_lt(i, ROUNDS_MAX);
        take_all();
        step_between_trims();
    }
    ck_assert_uint_eq(seen.count, 0);
}

static void end(void)
{
    session_close(session);
    node_fixture_deinit(&fixture);
}

static void expect_all_survivors(void)
{
    ck_assert_uint_eq(seen.last, NUMBERS);
    ck_assert_uint_eq(seen.plain_count, !seen.is_by_number);
}

START_TEST(a_replay_gets_events_although_trims_surround_every_step)
{
    begin();
    fill();
    subscribe(_i, END_NOW, 0);
    run_under_trims();
    expect_all_survivors();
    end();
}
END_TEST

START_TEST(a_live_subscription_catches_up_although_trims_surround_every_step)
{
    begin();
    subscribe(_i, END_NEVER, 0);
    fill();
    run_under_trims();
    expect_all_survivors();
    end();
}
END_TEST

START_TEST(a_limit_is_reached_although_each_trim_takes_as_many_events)
{
    begin();
    fill();
    subscribe(_i, END_NOW, 2);
    run_under_trims();
    ck_assert(seen.is_over);
    ck_assert_uint_eq(seen.count + seen.plain_count, 2);
    end();
}
END_TEST

START_TEST(a_waiting_step_is_sent_although_a_later_trim_takes_all_of_it)
{
    begin_with_waiting_step(_i);
    trim(NUMBERS / 2);
    run_without_trims();
    ck_assert_uint_gt(seen.count, NUMBERS - floor_number);
    expect_all_survivors();
    end();
}
END_TEST

START_TEST(a_waiting_step_is_sent_after_very_many_trims)
{
    begin_with_waiting_step(_i);
    for (unsigned i = 0; i < 200; i++) {
        trim(1);
    }
    run_without_trims();
    ck_assert_uint_gt(seen.count, NUMBERS - floor_number);
    expect_all_survivors();
    end();
}
END_TEST

START_TEST(a_stalled_client_gets_the_notice_of_a_dropped_step)
{
    begin_with_waiting_step(_i);
    node_pass_ms(&fixture, 2000);
    expect_gone_to_be_hidden();
    run_without_trims();
    expect_all_survivors();
    end();
}
END_TEST

START_TEST(an_erasure_among_trims_takes_the_waiting_events)
{
    begin_with_waiting_step(_i);
    struct removal removal = {.names = {.text = bytes_of_text("/**")}};
    unsigned plain_count = seen.plain_count;
    floor_number += 50;
    ck_assert_int_eq(position_add(&removal.position, SERIES_ACTOR_MIN, 1, BASE + floor_number), 0);
    fixture_remove(&fixture.log, &removal);
    removal_deinit(&removal);
    expect_gone_to_be_hidden();
    run_without_trims();
    ck_assert_uint_eq(seen.last, NUMBERS);
    ck_assert_uint_eq(seen.plain_count, plain_count);
    end();
}
END_TEST

START_TEST(a_replay_sends_whole_chunks_beside_trims)
{
    begin_with_waiting_step(EVERYTHING);
    run_without_trims();
    expect_all_survivors();
    ck_assert_int_eq(seen.last_kind, BLOCK_CHUNKS);
    end();
}
END_TEST

static void act_at_random(struct random *random)
{
    switch (random_below(random, 6)) {
    case 0:
        is_deleted[1 + 2 * random_below(random, NUMBERS / 2)] = has_deletes;
        trim(floor_number < NUMBERS - 50 ? 1 + random_below(random, 20) : 0);
        node_turn(&fixture);
        break;
    case 1:
    case 2:
        (void)node_settle_step(&fixture);
        break;
    case 3:
        (void)store_step_read(fixture.log.store);
        break;
    default:
        (void)take_item();
    }
}

START_TEST(any_order_of_trims_deletes_and_steps_keeps_the_promises)
{
    struct random random;
    random_init(&random, test_seed());
    for (unsigned round = 0; round < test_rounds(100); round++) {
        begin_with_waiting_step(_i);
        has_deletes = round % 2;
        for (unsigned i = 0; i < 100 && !seen.is_over; i++) {
            act_at_random(&random);
        }
        run_without_trims();
        expect_all_survivors();
        end();
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("server/service_trims");
    suite_add_loop(suite, a_replay_gets_events_although_trims_surround_every_step, 0,
                   READERS_COUNT);
    suite_add_loop(suite, a_live_subscription_catches_up_although_trims_surround_every_step, 0,
                   READERS_COUNT);
    suite_add_loop(suite, a_limit_is_reached_although_each_trim_takes_as_many_events, 0,
                   READERS_COUNT);
    suite_add_loop(suite, a_waiting_step_is_sent_although_a_later_trim_takes_all_of_it, 0,
                   READERS_COUNT);
    suite_add_loop(suite, a_waiting_step_is_sent_after_very_many_trims, 0, READERS_COUNT);
    suite_add_loop(suite, a_stalled_client_gets_the_notice_of_a_dropped_step, 0, READERS_COUNT);
    suite_add_loop(suite, an_erasure_among_trims_takes_the_waiting_events, 0, READERS_COUNT);
    suite_add_loop(suite, any_order_of_trims_deletes_and_steps_keeps_the_promises, 0,
                   READERS_COUNT);
    suite_add(suite, a_replay_sends_whole_chunks_beside_trims);
    return check_main(suite);
}
