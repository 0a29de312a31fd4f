// Reading numbered events: by number, in pages, with versions, and for clients that do not know
// them. The test appends the chunks of two series itself.

#include "proto/base/compress.h"
#include "proto/model/numbered/number_page.h"
#include "proto/model/reading/namespace_row.h"
#include "server/session/block_run.h"
#include "server/session/session.h"
#include "server/session/subscription/subscription.h"
#include "tests/unit/check_main.h"
#include "tests/unit/server/node_fixture.h"

enum { FIRST_SERIES = SERIES_ACTOR_MIN, SECOND_SERIES, SEEN_MAX = 512, ID = 1 };

static struct node_fixture fixture;
static struct session *session;
static struct fixture_peer series[2];
static uint64_t version; // of /a, and of /b
static uint64_t counter;

// Everything that the session has sent since the last request.
static struct {
    uint64_t numbers[SEEN_MAX]; // 0: a plain event
    struct event_id ids[SEEN_MAX];
    size_t count;
    size_t with_attributes;
    uint64_t bytes;
    uint64_t start; // the first series' entry in the cursor of SUBSCRIBED
    uint64_t end;   // and in that of END
    unsigned gone_marks;
    struct number_range gone; // of the last mark
    struct number_page page;
    struct reply last;
} seen;

// The cursor of the last END, as a client keeps it.
static struct {
    struct buffer cursor;
    struct buffer accounted;
} kept;

static void begin(uint32_t features)
{
    node_fixture_init(&fixture, 5);
    ck_assert_int_eq(session_open(fixture.service, &seen, &session), 0);
    session_set_features(session, features);
    memset(series, 0, sizeof series);
    version = 0;
    counter = 1000;
}

static void end(void)
{
    session_close(session);
    node_fixture_deinit(&fixture);
    buffer_deinit(&kept.cursor);
    buffer_deinit(&kept.accounted);
}

static void append_event(struct buffer *body, const char *name, const struct event_number *number,
                         const struct event_origin *origin)
{
    const struct event event = {.name = bytes_of_text(name), .data = bytes_of_text("0123456789")};
    ck_assert_int_eq(event_append_numbered(body, &event, number, origin), 0);
}

// Runs of numbers share a time, and no number has an odd time.
static uint64_t time_of(uint64_t number)
{
    return 2 + number / 7 * 2;
}

// One compressed chunk: `count` numbers for /a and /b in turns, and an event of /a that has only a
// producer.
static void append_numbers(uint16_t actor, unsigned count)
{
    struct fixture_peer *strand = &series[actor - FIRST_SERIES];
    struct buffer body = {0};
    struct buffer chunk = {0};
    for (unsigned i = 0; i < count; i++) {
        const struct event_number number = {.number = version + 1, .time_ms = time_of(version + 1)};
        version++;
        append_event(&body, "/a", &number, NULL);
        append_event(&body, "/b", &number, NULL);
    }
    const struct event_origin origin = {PRODUCER_NAMED, bytes_of_text("web"), 3, version, 1};
    append_event(&body, "/a", NULL, &origin);
    struct chunk_header header = {.actor = actor,
                                  .count = (uint16_t)(2 * count + 1),
                                  .first = counter + 1,
                                  .prev = strand->last,
                                  .prev_hash = strand->hash,
                                  .timestamp_ms = fixture.log.now_ms};
    void *state = calloc(1, compress_state_bytes());
    ck_assert_int_eq(chunk_append(&chunk, &header, buffer_bytes(&body), state), 0);
    counter = chunk_last(&header);
    *strand = (struct fixture_peer){counter, chunk_hash(chunk.data)};
    struct append append = {.kind = APPEND_CHUNKS, .bytes = buffer_bytes(&chunk)};
    ck_assert_int_eq(fixture_submit(&fixture.log, &append), 0);
    free(state);
    buffer_deinit(&body);
    buffer_deinit(&chunk);
    node_settle(&fixture);
}

// Numbers 1 to 40 in the first series, and 41 to 60 in the second.
static void fill(void)
{
    for (unsigned i = 0; i < 6; i++) {
        append_numbers(i < 4 ? FIRST_SERIES : SECOND_SERIES, 10);
    }
}

static void note_events(const struct session_item *item)
{
    struct bytes rest = bytes_of(item->block->data + item->offset, item->length);
    struct buffer scratch = {0};
    bool is_chunks = item->head.kind == DELIVERY_CHUNKS || item->head.kind == REPLY_STRAND;
    ck_assert_int_eq(is_chunks, item->block->kind == BLOCK_CHUNKS);
    while (rest.length > 0) {
        struct block_run run;
        struct slice slice;
        block_run_next(item->block->kind, &rest, &run);
        ck_assert_int_eq(block_run_slice(item->block->kind, &run, &scratch, &slice), 0);
        for (unsigned i = 0; i < slice.count; i++) {
            struct event event;
            struct event_id id = {slice.first + i, slice.actor};
            event_next_trusted(&slice.events, &event);
            ck_assert_uint_lt(seen.count, SEEN_MAX);
            seen.with_attributes += event.attributes.length > 0;
            seen.ids[seen.count] = id;
            seen.numbers[seen.count++] = event_number_or_0(id, &event);
        }
    }
    seen.bytes += item->length;
    buffer_deinit(&scratch);
    block_unref(item->block);
}

static uint64_t first_series_in(struct bytes cursor)
{
    struct version_vector vector = {0};
    ck_assert_int_eq(version_vector_decode(&cursor, &vector), 0);
    uint64_t entry = version_vector_get(&vector, FIRST_SERIES);
    version_vector_deinit(&vector);
    return entry;
}

static void keep_cursor(const struct reply *end)
{
    buffer_clear(&kept.cursor);
    ck_assert_int_eq(buffer_append(&kept.cursor, end->cursor), 0);
    if (end->accounted.length > 0) {
        buffer_clear(&kept.accounted);
        ck_assert_int_eq(buffer_append(&kept.accounted, end->accounted), 0);
    }
}

// Stops after a page of namespaces, whose views last until the next item.
static void receive(void)
{
    struct session_item item;
    for (node_settle(&fixture); session_take(session, &item); node_settle(&fixture)) {
        seen.last = item.head;
        seen.gone_marks += item.head.kind == DELIVERY_MARK && item.head.mark.kind == MARK_GONE;
        if (item.head.kind == DELIVERY_MARK && item.head.mark.kind == MARK_GONE) {
            seen.gone = item.head.mark.gone.numbers;
        }
        seen.page = item.page ? *item.page : seen.page;
        if (item.block) {
            note_events(&item);
        } else if (item.head.kind == REPLY_SUBSCRIBED) {
            seen.start = first_series_in(item.head.cursor);
        } else if (item.head.kind == DELIVERY_END) {
            seen.end = first_series_in(item.head.cursor);
            keep_cursor(&item.head);
        } else if (item.head.kind == REPLY_NAMESPACES) {
            return;
        }
    }
}

static void ask(struct request request)
{
    memset(&seen, 0, sizeof seen);
    request.id = ID;
    ck_assert_int_eq(session_submit(session, &request, fixture.now), 0);
    receive();
}

static struct request from_number(const char *pattern, uint64_t number, enum end_kind end)
{
    struct request request = subscribe_request(ID, pattern);
    request.subscribe.number_min = number;
    request.subscribe.end = end;
    return request;
}

static void ask_page(const char *name, uint64_t last, uint32_t events_max)
{
    ask((struct request){REQUEST_PAGE, .page = {.name = bytes_of_text(name), last, events_max}});
}

static void ask_version(const char *name, const char *producer)
{
    ask((struct request){REQUEST_VERSION,
                         .version = {.name = bytes_of_text(name), bytes_of_text(producer)}});
}

static void expect_numbers(uint64_t first, uint64_t last)
{
    ck_assert_uint_ne(seen.last.kind, REPLY_ERROR);
    ck_assert_uint_eq(seen.count, last + 1 - first);
    for (size_t i = 0; i < seen.count; i++) {
        ck_assert_uint_eq(seen.numbers[i], first + i);
    }
}

static void expect_error(enum wire_error code)
{
    ck_assert_uint_eq(seen.last.kind, REPLY_ERROR);
    ck_assert_uint_eq(seen.last.error.code, code);
}

START_TEST(a_subscription_delivers_only_the_numbers_from_its_first_on)
{
    begin(FEATURE_NUMBERS);
    fill();
    for (uint64_t number = 1; number <= 61; number++) {
        ask(from_number("/a", number, END_NOW));
        expect_numbers(number, 60);
        ck_assert_uint_eq(seen.last.kind, DELIVERY_END);
    }
    end();
}
END_TEST

START_TEST(a_subscription_skips_the_log_before_its_first_number)
{
    begin(FEATURE_NUMBERS);
    fill();
    ask(from_number("/b", 35, END_NOW));
    ck_assert_uint_eq(seen.start, seen.ids[0].counter - 1);
    end();
}
END_TEST

START_TEST(a_tail_waits_for_its_first_number)
{
    begin(FEATURE_NUMBERS | FEATURE_CHUNKS | FEATURE_LZ4);
    append_numbers(FIRST_SERIES, 10);
    ask(from_number("/a", 25, END_NEVER));
    append_numbers(FIRST_SERIES, 10);
    receive();
    ck_assert_uint_eq(seen.count, 0);
    append_numbers(SECOND_SERIES, 10);
    receive();
    expect_numbers(25, 30);
    end();
}
END_TEST

START_TEST(numbers_need_exactly_one_namespace)
{
    begin(FEATURE_NUMBERS);
    ask(from_number("/*", 1, END_NOW));
    expect_error(WIRE_INVALID_ARGUMENT);
    ask(from_number(NULL, 2, END_NOW));
    expect_error(WIRE_INVALID_ARGUMENT);
    ask_page("", 0, 1);
    expect_error(WIRE_INVALID_NAMESPACE);
    ask_version("", "");
    expect_error(WIRE_INVALID_NAMESPACE);
    end();
}
END_TEST

START_TEST(a_page_ends_at_its_number_or_at_the_version)
{
    begin(FEATURE_NUMBERS);
    ask_page("/a", 0, 5);
    expect_numbers(1, 0);
    fill();
    for (uint64_t last = 1; last <= 60; last++) {
        ask_page("/a", last, 13);
        expect_numbers(last > 13 ? last - 12 : 1, last);
    }
    ask_page("/b", 0, 3);
    expect_numbers(58, 60);
    ask_page("/b", UINT64_MAX, LAST_EVENTS_MAX);
    expect_numbers(1, 60);
    ask_page("/a", 5, 0);
    expect_error(WIRE_INVALID_ARGUMENT);
    end();
}
END_TEST

// Removes the numbers 11 to 40 of /a, which are in three chunks of 21 events.
static void remove_11_to_40(void)
{
    struct removal removal = {.names = {bytes_of_text("/a"), true}};
    ck_assert_int_eq(position_add(&removal.position, FIRST_SERIES, 1022, 1084), 0);
    fixture_remove(&fixture.log, &removal);
    removal_deinit(&removal);
    node_settle(&fixture);
}

START_TEST(numbers_that_are_gone_cause_a_mark_and_pages_skip_them)
{
    begin(FEATURE_NUMBERS | FEATURE_GONE);
    fill();
    remove_11_to_40();
    ask(from_number("/a", 20, END_NOW));
    expect_numbers(41, 60);
    ck_assert_uint_eq(seen.gone_marks, 1);
    ask(from_number("/a", 41, END_NOW));
    expect_numbers(41, 60);
    ck_assert_uint_eq(seen.gone_marks, 0);
    ask_page("/a", 42, 5);
    expect_numbers(41, 42);
    ask_page("/a", 40, 5);
    expect_numbers(6, 10);
    ask_page("/a", 40, 20);
    expect_numbers(1, 10);
    end();
}
END_TEST

START_TEST(version_tells_the_last_number_and_the_producer)
{
    begin(FEATURE_NUMBERS);
    fill();
    ask_version("/a", "web");
    ck_assert_uint_eq(seen.last.kind, REPLY_VERSION);
    ck_assert_uint_eq(seen.last.version.version, 60);
    ck_assert(seen.last.version.has_producer);
    ck_assert_uint_eq(seen.last.version.epoch, 3);
    ck_assert_uint_eq(seen.last.version.sequence, 60);
    ask_version("/b", "web");
    ck_assert_uint_eq(seen.last.version.version, 60);
    ck_assert(!seen.last.version.has_producer);
    ask_version("/c", "");
    ck_assert_uint_eq(seen.last.kind, REPLY_VERSION);
    ck_assert_uint_eq(seen.last.version.version, 0);
    end();
}
END_TEST

static uint64_t first_number_from(struct event_number bound)
{
    uint64_t number = 1;
    while (number <= version &&
           event_number_compare((struct event_number){number, time_of(number)}, bound) < 0) {
        number++;
    }
    return number;
}

START_TEST(version_finds_the_numbers_of_a_range_of_times)
{
    begin(FEATURE_NUMBERS);
    fill();
    struct request request = {REQUEST_VERSION,
                              .version = {.name = bytes_of_text("/a"), .has_range = true}};
    for (uint64_t time_ms = 0; time_ms <= time_of(version) + 1; time_ms++) {
        for (uint64_t number = 0; number <= version + 2; number++) {
            request.version.from = (struct event_number){number, time_ms};
            request.version.until = (struct event_number){UINT64_MAX - number, time_ms};
            ask(request);
            ck_assert_uint_eq(seen.last.kind, REPLY_VERSION);
            const struct reply_version *found = &seen.last.version;
            ck_assert_uint_eq(found->from_number, first_number_from(request.version.from));
            ck_assert_uint_eq(found->until_number, first_number_from(request.version.until));
        }
    }
    end();
}
END_TEST

static void ask_forward(uint64_t first, uint64_t last, uint32_t events_max)
{
    ask((struct request){
        REQUEST_PAGE,
        .page = {.name = bytes_of_text("/a"), last, events_max, first, .is_forward = true}});
}

START_TEST(a_forward_page_is_empty_only_without_events)
{
    begin(FEATURE_NUMBERS);
    ask_forward(1, 0, 5);
    expect_numbers(1, 0);
    fixture_produce(&fixture.log, 3);
    fill();
    fixture_produce(&fixture.log, 3);
    for (uint64_t first = 1; first <= 61; first++) {
        ask_forward(first, 0, 13);
        expect_numbers(first, first + 12 < 60 ? first + 12 : 60);
        ask_forward(1, first, 100);
        expect_numbers(1, first < 60 ? first : 60);
    }
    ask_forward(9, 8, 5);
    expect_numbers(1, 0);
    remove_11_to_40();
    ask_forward(11, 0, 5);
    expect_numbers(41, 45);
    ask_forward(9, 0, 5);
    expect_numbers(9, 10);
    ask_forward(11, 40, 5);
    expect_numbers(1, 0);
    end();
}
END_TEST

static void expect_range(struct number_range range, uint64_t first, uint64_t last)
{
    ck_assert_uint_eq(range.first, first);
    ck_assert_uint_eq(range.last, last);
}

// Reads the range page by page. Each number must be covered once, and come unless it is removed.
static void read_in_pages(struct request_page page)
{
    const uint64_t last = page.last < 60 ? page.last : 60;
    uint64_t covered = 0;
    uint64_t events = 0;
    uint64_t expected = 0;
    for (uint64_t number = page.first; number <= last; number++) {
        expected += number <= 10 || number > 40;
    }
    const uint64_t numbers = last + 1 - page.first;
    do {
        ask((struct request){REQUEST_PAGE, .page = page});
        ck_assert_uint_eq(seen.page.version, 60);
        covered += seen.page.covered.last + 1 - seen.page.covered.first;
        events += seen.count;
        ck_assert(page.bytes_max == 0 || seen.count <= 10); // a chunk has ten numbers
    } while (number_page_continue(&seen.page, 12, &page));
    ck_assert_uint_eq(covered, numbers);
    ck_assert_uint_eq(events, expected);
}

START_TEST(pages_cover_their_range_once_in_both_directions)
{
    begin(FEATURE_NUMBERS);
    fill();
    remove_11_to_40();
    struct request_page page = {.name = bytes_of_text("/a"), .events_max = 3};
    for (page.first = 1; page.first <= 60; page.first += 5) {
        for (page.last = page.first; page.last <= 66; page.last += 7) {
            for (unsigned way = 0; way < 4; way++) {
                page.is_forward = way & 1;
                page.bytes_max = way & 2 ? 1 : 0;
                read_in_pages(page);
            }
        }
    }
    end();
}
END_TEST

START_TEST(a_tail_that_falls_behind_a_removal_is_told_its_numbers_once)
{
    begin(FEATURE_NUMBERS | FEATURE_GONE);
    append_numbers(FIRST_SERIES, 10);
    struct request request = from_number("/a", 1, END_NEVER);
    request.subscribe.credit_bytes = 1;
    ask(request);
    expect_numbers(1, 10);
    for (unsigned i = 0; i < 3; i++) {
        append_numbers(FIRST_SERIES, 10);
    }
    remove_11_to_40();
    ask((struct request){REQUEST_CREDIT, .credit.bytes = MIB});
    expect_range(seen.gone, 11, 40);
    append_numbers(SECOND_SERIES, 10);
    receive();
    expect_numbers(41, 50);
    ck_assert_uint_eq(seen.gone_marks, 1);
    end();
}
END_TEST

START_TEST(a_tail_that_reaches_its_limit_does_not_pass_the_missing_numbers_after_it)
{
    begin(FEATURE_NUMBERS | FEATURE_GONE);
    append_numbers(FIRST_SERIES, 10);
    struct request request = from_number("/a", 1, END_NEVER);
    request.subscribe.credit_bytes = 1;
    request.subscribe.limit = 11;
    ask(request);
    append_numbers(FIRST_SERIES, 10);
    struct removal removal = {.names = {bytes_of_text("/a"), true}};
    ck_assert_int_eq(position_add(&removal.position, FIRST_SERIES, 1024, counter), 0);
    fixture_remove(&fixture.log, &removal);
    removal_deinit(&removal);
    node_settle(&fixture);
    ask((struct request){REQUEST_CREDIT, .credit.bytes = MIB});
    expect_numbers(11, 11);
    ck_assert_uint_eq(seen.gone_marks, 0);
    ck_assert_uint_eq(seen.end, seen.ids[0].counter);
    end();
}
END_TEST

static uint64_t append_plain(const char *name)
{
    struct buffer bytes = {0};
    ck_assert_int_eq(event_append_plain(&bytes, bytes_of_text(name), bytes_of_text("x")), 0);
    const struct append_run run = {.length = (uint32_t)bytes.length, .count = 1};
    struct append append = {.kind = APPEND_PRODUCE,
                            .bytes = buffer_bytes(&bytes),
                            .runs = &run,
                            .runs_count = 1,
                            .events = 1};
    ck_assert_int_eq(fixture_submit(&fixture.log, &append), 0);
    buffer_deinit(&bytes);
    return append.first;
}

// The index still names the second plain event, which takes the read beyond its last number.
START_TEST(a_replay_that_reaches_its_limit_does_not_pass_the_missing_numbers_after_it)
{
    begin(FEATURE_NUMBERS | FEATURE_GONE);
    append_plain("/x");
    fill();
    struct removal removal = {.names = {bytes_of_text("/a"), true}};
    ck_assert_int_eq(position_add(&removal.position, 1, 1, append_plain("/a")), 0);
    ck_assert_int_eq(position_add(&removal.position, SECOND_SERIES, 1116, 1116), 0); // number 56
    for (unsigned i = 0; i < 1000; i++) { // so that the read prefers the index to a scan
        fixture_produce(&fixture.log, 64);
    }
    fixture_index(&fixture.log);
    fixture_remove_held(&fixture.log, "/x");
    fixture_remove(&fixture.log, &removal);
    removal_deinit(&removal);
    for (unsigned i = 0; store_step_sweep(fixture.log.store, 0); i++) {
        ck_assert_uint_lt(i, 1000);
    }
    node_settle(&fixture);
    struct request request = from_number("/a", 1, END_NOW);
    request.subscribe.limit = 55;
    ask(request);
    expect_numbers(1, 55);
    ck_assert_uint_eq(seen.gone_marks, 0);
    struct version_vector cursor = {0};
    struct bytes encoded = buffer_bytes(&kept.cursor);
    ck_assert_int_eq(version_vector_decode(&encoded, &cursor), 0);
    ck_assert_uint_lt(version_vector_get(&cursor, SECOND_SERIES), 1116);
    version_vector_deinit(&cursor);
    end();
}
END_TEST

// A node that catches up gets no stub of a removed number, if its peer has a later one.
START_TEST(a_tail_above_the_version_is_told_of_numbers_that_the_node_never_knew)
{
    for (unsigned unknown = 0; unknown <= 5; unknown += 5) {
        begin(FEATURE_NUMBERS | FEATURE_GONE);
        fill();
        remove_11_to_40();
        ask(from_number("/a", 63, END_NEVER));
        version += unknown;
        append_numbers(SECOND_SERIES, 10);
        receive();
        expect_numbers(unknown > 0 ? 66 : 63, version);
        ck_assert_uint_eq(seen.gone_marks, unknown > 0);
        expect_range(seen.gone, unknown > 0 ? 63 : 0, unknown > 0 ? 65 : 0);
        end();
    }
}
END_TEST

static void resume(uint64_t number)
{
    struct request request = from_number("/a", number, END_NOW);
    request.subscribe.start = START_AT_CURSOR;
    request.subscribe.start_cursor = buffer_bytes(&kept.cursor);
    request.subscribe.accounted = buffer_bytes(&kept.accounted);
    ask(request);
}

// Removes the events of /a from this counter of the second series on.
static void remove_from(uint64_t first)
{
    struct removal removal = {.names = {bytes_of_text("/a"), true}};
    ck_assert_int_eq(position_add(&removal.position, SECOND_SERIES, first, counter), 0);
    fixture_remove(&fixture.log, &removal);
    removal_deinit(&removal);
    node_settle(&fixture);
}

// The first read ends after a removal, and its node knows no number above 60.
START_TEST(a_resumed_read_is_told_of_numbers_that_its_first_node_did_not_know)
{
    static const uint64_t STARTS[] = {55, 61};
    for (unsigned i = 0; i < 4; i++) {
        unsigned unknown = i % 2 * 5;
        uint64_t start = STARTS[i / 2];
        begin(FEATURE_NUMBERS | FEATURE_GONE | FEATURE_ACCOUNTED);
        fill();
        remove_from(counter);
        ask(from_number("/a", start, END_NOW));
        expect_numbers(start, 60);
        resume(start);
        expect_numbers(61, 60);
        ck_assert_uint_eq(seen.gone_marks, 0);
        version += unknown;
        append_numbers(SECOND_SERIES, 10);
        resume(start);
        expect_numbers(61 + unknown, version);
        ck_assert_uint_eq(seen.gone_marks, unknown > 0);
        expect_range(seen.gone, unknown > 0 ? 61 : 0, unknown > 0 ? 65 : 0);
        append_numbers(SECOND_SERIES, 1);
        resume(start);
        expect_numbers(version, version);
        ck_assert_uint_eq(seen.gone_marks, 0);
        end();
    }
}
END_TEST

START_TEST(a_resumed_read_without_marks_fails_at_such_numbers)
{
    begin(FEATURE_NUMBERS | FEATURE_ACCOUNTED);
    fill();
    remove_from(counter);
    ask(from_number("/a", 55, END_NOW));
    version += 5;
    append_numbers(SECOND_SERIES, 10);
    resume(55);
    expect_error(WIRE_GONE);
    ck_assert_uint_eq(seen.count, 0);
    expect_range(seen.last.error.numbers, 61, 65);
    end();
}
END_TEST

START_TEST(a_resumed_read_is_not_told_again_of_the_last_numbers)
{
    begin(FEATURE_NUMBERS | FEATURE_GONE | FEATURE_ACCOUNTED);
    fill();
    remove_from(counter - 20);
    ask(from_number("/a", 45, END_NOW));
    expect_numbers(45, 50);
    expect_range(seen.gone, 51, 60);
    append_numbers(SECOND_SERIES, 10);
    resume(45);
    expect_numbers(61, 70);
    ck_assert_uint_eq(seen.gone_marks, 0);
    end();
}
END_TEST

START_TEST(namespaces_come_with_their_versions)
{
    begin(FEATURE_NUMBERS);
    fixture_produce(&fixture.log, 3);
    fill();
    ask((struct request){.kind = REQUEST_NAMESPACES});
    struct bytes rows = seen.last.namespaces.rows;
    struct bytes versions = seen.last.namespaces.versions;
    unsigned count = 0;
    for (struct namespace_row row; rows.length > 0; count++) {
        ck_assert_int_eq(namespace_row_next(&rows, &row), 0);
        ck_assert_uint_eq(namespace_version_next(&versions), count < 2 ? 60 : 0);
    }
    ck_assert_uint_gt(count, 2);
    ck_assert_uint_eq(versions.length, 0);
    end();
}
END_TEST

START_TEST(attribute_filters_do_not_see_numbers)
{
    uint8_t value[16];
    store_be64(value, 1);
    store_be64(value + 8, time_of(1));
    begin(FEATURE_NUMBERS);
    fill();
    struct request request = from_number("/a", 0, END_NOW);
    request.subscribe.attributes[0] =
        (struct attribute_match){bytes_of_text(ATTRIBUTE_NUMBER), bytes_of(value, sizeof value)};
    request.subscribe.attributes_count = 1;
    ask(request);
    expect_numbers(1, 0);
    end();
}
END_TEST

static void expect_stripped(size_t count)
{
    ck_assert_uint_eq(seen.count, count);
    ck_assert_uint_eq(seen.with_attributes, 0);
}

START_TEST(an_old_client_gets_no_system_attributes_except_in_strands)
{
    for (unsigned i = 0; i < 2; i++) {
        begin(i == 0 ? FEATURE_CHUNKS | FEATURE_LZ4 : 0);
        fixture_produce(&fixture.log, 3);
        fill();
        const struct event_id id = {1001, FIRST_SERIES};
        ask((struct request){REQUEST_GET, .get.event = id});
        expect_stripped(1);
        ask((struct request){REQUEST_LAST, .last.events_max = 30});
        expect_stripped(30);
        ask((struct request){REQUEST_NEIGHBOR, .neighbor = {.which = NEIGHBOR_NEXT, .event = id}});
        expect_stripped(1);
        session_set_administrator(session);
        ask((struct request){REQUEST_STRAND, .strand.actor = SECOND_SERIES});
        ck_assert_uint_eq(seen.with_attributes, 2 * 21);

        ask(subscribe_request(ID, NULL));
        append_numbers(SECOND_SERIES, 10);
        receive();
        expect_stripped(3 + 7 * 21);
        for (size_t at = 3; at < seen.count; at++) {
            ck_assert_uint_eq(seen.ids[at].counter, id.counter + at - 3);
        }
        // The client grants what it has received, so nothing else may have been charged.
        ck_assert_int_eq(session_subscription(session, ID)->output.credit,
                         (int64_t)(SUBSCRIPTION_CREDIT_BYTES_DEFAULT - seen.bytes));
        end();
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("server/service_numbers");
    suite_add(suite, a_subscription_delivers_only_the_numbers_from_its_first_on);
    suite_add(suite, a_subscription_skips_the_log_before_its_first_number);
    suite_add(suite, a_tail_waits_for_its_first_number);
    suite_add(suite, numbers_need_exactly_one_namespace);
    suite_add(suite, a_page_ends_at_its_number_or_at_the_version);
    suite_add(suite, numbers_that_are_gone_cause_a_mark_and_pages_skip_them);
    suite_add(suite, version_tells_the_last_number_and_the_producer);
    suite_add(suite, version_finds_the_numbers_of_a_range_of_times);
    suite_add(suite, a_forward_page_is_empty_only_without_events);
    suite_add(suite, pages_cover_their_range_once_in_both_directions);
    suite_add(suite, a_tail_that_falls_behind_a_removal_is_told_its_numbers_once);
    suite_add(suite, a_replay_that_reaches_its_limit_does_not_pass_the_missing_numbers_after_it);
    suite_add(suite, a_tail_that_reaches_its_limit_does_not_pass_the_missing_numbers_after_it);
    suite_add(suite, a_tail_above_the_version_is_told_of_numbers_that_the_node_never_knew);
    suite_add(suite, a_resumed_read_is_told_of_numbers_that_its_first_node_did_not_know);
    suite_add(suite, a_resumed_read_without_marks_fails_at_such_numbers);
    suite_add(suite, a_resumed_read_is_not_told_again_of_the_last_numbers);
    suite_add(suite, namespaces_come_with_their_versions);
    suite_add(suite, attribute_filters_do_not_see_numbers);
    suite_add(suite, an_old_client_gets_no_system_attributes_except_in_strands);
    return check_main(suite);
}
