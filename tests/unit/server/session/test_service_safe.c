// Safe points, judged by the produces that the test has stored.

#include "server/session/node.h"
#include "server/session/session.h"
#include "storage/indexer/indexer.h"
#include "tests/unit/check_main.h"
#include "tests/unit/server/node_fixture.h"

enum { PRODUCES_MAX = 1024, EVENTS_MAX = 1 << 16, RARE_ONE_IN = 40 };

static const char *const PATTERNS[] = {NULL, "/*", "/r"}; // the index answers for the last

static struct node_fixture fixture;
static struct client client;
static uint16_t produces_count;

// The events and marks that the client has received on all its subscriptions.
static struct {
    uint16_t produces[EVENTS_MAX]; // of each event
    bool is_safe[EVENTS_MAX + 1];  // after so many events
    size_t count;
    size_t marks_count;
    struct version_vector cursor;
} seen;

static void begin(uint64_t seed)
{
    node_fixture_init(&fixture, seed);
    client_open(&client, &fixture);
    session_set_features(client.session, FEATURE_CHUNKS | FEATURE_LZ4 | FEATURE_GONE);
    produces_count = 0;
    memset(&seen, 0, sizeof seen);
}

static void end(void)
{
    version_vector_deinit(&seen.cursor);
    client_close(&client);
    node_fixture_deinit(&fixture);
}

static unsigned draw(unsigned below)
{
    return (unsigned)random_below(&fixture.log.random, below);
}

// Each event has the number of its produce as data.
static void append_chunk(struct buffer *out, struct chunk_header *header)
{
    struct buffer body = {0};
    uint8_t usual = draw(2) ? 'a' : 'b';
    bool may_be_rare = draw(4) == 0;
    for (unsigned i = 0; i < header->count; i++) {
        uint8_t name = may_be_rare && draw(RARE_ONE_IN) == 0 ? 'r' : usual;
        uint8_t event[256] = {0x92, 0xa2, '/', name, 0xc4, sizeof event - 6};
        store_be16(event + 6, produces_count);
        ck_assert_int_eq(buffer_append(&body, bytes_of(event, sizeof event)), 0);
    }
    ck_assert_int_eq(chunk_append(out, header, buffer_bytes(&body), NULL), 0);
    buffer_deinit(&body);
}

static void produce(unsigned index, uint64_t first, unsigned count)
{
    struct fixture_peer *peer = &fixture.log.peers[index];
    struct buffer chunks = {0};
    while (count > 0) {
        struct chunk_header header = {.actor = (uint16_t)(2 + index),
                                      .count = (uint16_t)(count < 64 ? count : 64),
                                      .first = first,
                                      .prev = peer->last,
                                      .prev_hash = peer->hash,
                                      .timestamp_ms = fixture.log.now_ms};
        count -= header.count;
        first += header.count;
        header.open = count;
        size_t at = chunks.length;
        append_chunk(&chunks, &header);
        *peer = (struct fixture_peer){chunk_last(&header), chunk_hash(chunks.data + at)};
    }
    struct append append = {.kind = APPEND_CHUNKS, .bytes = buffer_bytes(&chunks)};
    ck_assert_int_eq(fixture_submit(&fixture.log, &append), 0);
    buffer_deinit(&chunks);
    ck_assert_uint_lt(++produces_count, PRODUCES_MAX);
}

// The produces of a round overlap.
static void fill(unsigned rounds)
{
    for (unsigned round = 0; round < rounds; round++) {
        uint64_t first = version_vector_highest(store_port_vector(fixture.log.port)) + 1;
        for (unsigned peer = draw(FIXTURE_PEERS); peer < FIXTURE_PEERS; peer++) {
            produce(peer, first + draw(100), 1 + draw(draw(8) ? 300 : 2000));
        }
        node_settle(&fixture);
    }
    indexer_ask_for_flush(fixture.log.store);
    node_settle(&fixture);
}

static void note_event(void *context, struct event_id id, uint64_t timestamp_ms,
                       const struct event *event)
{
    (void)context;
    (void)timestamp_ms;
    ck_assert_uint_lt(seen.count, EVENTS_MAX);
    seen.produces[seen.count++] = load_be16(event->data.data);
    ck_assert_int_eq(version_vector_raise(&seen.cursor, id.actor, id.counter), 0);
}

static bool receive_item(void)
{
    struct session_item item;
    node_settle(&fixture);
    if (!session_take(client.session, &item)) {
        node_settle(&fixture); // taking may have started a read
        if (!session_take(client.session, &item)) {
            return false;
        }
    }
    ck_assert_uint_ne(item.head.kind, REPLY_ERROR);
    if (item.block) {
        struct block *part = block_new(item.block->kind, item.length);
        memcpy(part->data, item.block->data + item.offset, item.length);
        part->length = item.length;
        block_visit(part, note_event, NULL);
        block_unref(part);
        block_unref(item.block);
        client_credit(&client, item.head.id, item.length);
    } else if (item.head.kind == DELIVERY_MARK && item.head.mark.kind == MARK_SAFE) {
        seen.is_safe[seen.count] = true;
        seen.marks_count++;
    }
    return true;
}

static void receive_all(void)
{
    while (receive_item()) {
    }
}

static struct request safe_request(const char *pattern)
{
    struct request request = subscribe_request(1, pattern);
    request.subscribe.safe_point_events = 1;
    return request;
}

// No mark is inside a produce, and one follows the last event. Returns how many other places
// between produces have no mark.
static size_t check_marks(size_t marks_min)
{
    size_t ends[PRODUCES_MAX] = {0};
    for (size_t i = 0; i < seen.count; i++) {
        ends[seen.produces[i]] = i;
    }
    size_t reach = 0;
    size_t missed = 0;
    for (size_t i = 0; i < seen.count; i++) {
        reach = ends[seen.produces[i]] > reach ? ends[seen.produces[i]] : reach;
        ck_assert_msg(reach == i || !seen.is_safe[i + 1], "a mark follows event %zu", i);
        missed += reach == i && !seen.is_safe[i + 1];
    }
    ck_assert(seen.is_safe[seen.count]);
    ck_assert_uint_ge(seen.marks_count, marks_min);
    return missed;
}

START_TEST(a_replay_has_a_mark_wherever_no_produce_is_open)
{
    for (unsigned i = 0; i < 6; i++) {
        begin(i);
        fill(30);
        struct request request = safe_request(PATTERNS[i % 3]);
        request.subscribe.credit_bytes = i / 3; // a single byte parks the read after each step
        client_submit(&client, &request);
        receive_all();
        size_t missed = check_marks(10);
        ck_assert(missed == 0 || i % 3 == 2);
        end();
    }
}
END_TEST

START_TEST(marks_come_only_as_often_as_asked)
{
    for (uint32_t events = 0; events <= 100; events += 100) {
        begin(1);
        for (unsigned i = 0; i < 50; i++) {
            produce(0, 1 + i * 10, 10);
        }
        node_settle(&fixture);
        struct request request = safe_request(NULL);
        request.subscribe.safe_point_events = events;
        client_submit(&client, &request);
        receive_all();
        ck_assert_uint_eq(seen.marks_count, events ? 5 : 0);
        end();
    }
}
END_TEST

START_TEST(removed_events_and_dropped_steps_cut_no_produce)
{
    for (unsigned i = 0; i < 6; i++) {
        begin(i);
        fill(30);
        struct request request = safe_request(PATTERNS[i % 3]);
        client_submit(&client, &request);
        for (unsigned items = 0; receive_item(); items++) {
            if (items == 5) {
                fixture_remove_held(&fixture.log, "/b");
            }
            while (i >= 3 && store_step_sweep(fixture.log.store, fixture.log.now_ms)) {
                node_settle(&fixture);
            }
            node_settle(&fixture);
            node_pass_ms(&fixture, items % 3 ? 0 : 1500);
        }
        check_marks(10);
        end();
    }
}
END_TEST

START_TEST(a_read_that_starts_inside_a_produce_finishes_it_first)
{
    for (unsigned i = 0; i < 4; i++) {
        begin(1);
        produce(0, 1, 200);
        produce(1, 63, 1); // inside a chunk of the first produce
        produce(1, 64, 1); // between two of them
        produce(1, 300, 1);
        node_settle(&fixture);
        struct request request = safe_request(NULL);
        request.subscribe.limit = i % 2 ? 63 : 65;
        client_submit(&client, &request);
        receive_all();
        struct buffer cursor = {0};
        ck_assert_int_eq(version_vector_encode(&seen.cursor, &cursor), 0);
        atomic_store(&fixture.node->view.has_cluster, true);
        atomic_store(&fixture.node->view.frontier, 0);
        node_turn(&fixture);
        request.subscribe.limit = 0;
        request.subscribe.is_stable_order = i >= 2;
        request.subscribe.start = START_AT_CURSOR;
        request.subscribe.start_cursor = buffer_bytes(&cursor);
        client_submit(&client, &request);
        receive_all();
        atomic_store(&fixture.node->view.frontier, 300);
        node_turn(&fixture);
        receive_all();
        ck_assert_uint_eq(seen.count, 203);
        ck_assert_uint_eq(check_marks(2), 0);
        buffer_deinit(&cursor);
        end();
    }
}
END_TEST

START_TEST(a_live_reader_gets_marks_however_far_it_lags)
{
    for (unsigned i = 0; i < 6; i++) {
        begin(i);
        struct request request = safe_request(PATTERNS[i % 3]);
        client_submit(&client, &request);
        receive_all();
        for (unsigned round = 0; round < 30; round++) {
            fill(1);
            if (i < 3) {
                receive_all();
                check_marks(1);
            }
        }
        receive_all();
        check_marks(i == 5 ? 2 : 10);
        end();
    }
}
END_TEST

START_TEST(a_live_reader_gets_marks_if_each_full_item_would_end_inside_a_produce)
{
    begin(1);
    struct request request = safe_request("/*");
    client_submit(&client, &request);
    receive_all();
    produce(0, 1, 64);
    for (unsigned i = 0; i < 12; i++) {
        produce(0, 65 + i * 256, 256);
        node_settle(&fixture);
    }
    receive_all();
    check_marks(6);
    end();
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("server/service_safe");
    suite_add(suite, a_replay_has_a_mark_wherever_no_produce_is_open);
    suite_add(suite, marks_come_only_as_often_as_asked);
    suite_add(suite, removed_events_and_dropped_steps_cut_no_produce);
    suite_add(suite, a_read_that_starts_inside_a_produce_finishes_it_first);
    suite_add(suite, a_live_reader_gets_marks_however_far_it_lags);
    suite_add(suite, a_live_reader_gets_marks_if_each_full_item_would_end_inside_a_produce);
    return check_main(suite);
}
