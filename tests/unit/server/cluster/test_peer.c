// Links between nodes: hello and proof, chunks by credit, what must be durable first. The replica
// is scripted: it pulls from everybody and decides nothing else.

#include "proto/base/compress.h"
#include "proto/base/limits.h"
#include "proto/model/events/chunk.h"
#include "proto/wire/peer_wire.h"
#include "server/turn.h"
#include "storage/keys.h"
#include "tests/unit/check_main.h"
#include "tests/unit/server/cluster_fixture.h"
#include "tests/unit/server/scripted_replica.h"

static const char SECRET[] = "a secret that all members know";

static const struct peer_message HAND_HELLO = {
    .kind = PEER_HELLO,
    .hello =
        {
            .version_min = 1,
            .version_max = 1,
            .abilities = PEER_ABILITIES | PEER_READS_NEXT_FORMAT,
            .node = {{1}},
            .runs_count = 1,
            .run_number = 1,
        },
};

static void begin(struct cluster_fixture *fixture, unsigned nodes, const char *secret)
{
    scripted = (struct scripted){0};
    cluster_fixture_init(fixture, nodes, 1);
    for (unsigned i = 0; i < nodes; i++) {
        cluster_node_open(fixture, i, (uint16_t)(i + 1), secret);
    }
}

static void produce_everywhere(struct cluster_fixture *fixture, unsigned rounds)
{
    for (unsigned round = 0; round < rounds; round++) {
        for (unsigned i = 0; i < fixture->nodes_count; i++) {
            cluster_produce(fixture, i, 1 + (unsigned)random_below(&fixture->random, 200), 20);
        }
        if (random_below(&fixture->random, 3) == 0) {
            cluster_settle(fixture);
        }
    }
    cluster_settle(fixture);
}

START_TEST(nodes_hold_what_each_other_produces)
{
    static struct cluster_fixture fixture;
    begin(&fixture, 3, SECRET);
    cluster_pass_ms(&fixture, 10);
    ck_assert_uint_eq(scripted.links_up, 12); // two links per pair, each seen from both sides
    produce_everywhere(&fixture, 20);
    ck_assert_uint_eq(fixture.nodes[0].produced, 20);
    ck_assert(cluster_is_equal(&fixture));
    ck_assert_uint_gt(cluster_held(&fixture, 0, 3), 20);
    ck_assert_uint_eq(scripted.duplicates, 0);
    ck_assert_uint_eq(scripted.others, 0);
    ck_assert_uint_gt(scripted.durable, 0);
    cluster_fixture_deinit(&fixture);
}
END_TEST

START_TEST(small_pieces_of_bytes_are_the_same)
{
    static struct cluster_fixture fixture;
    begin(&fixture, 2, SECRET);
    fixture.feed_max = 7;
    cluster_pass_ms(&fixture, 10);
    produce_everywhere(&fixture, 3);
    ck_assert(cluster_is_equal(&fixture));
    cluster_fixture_deinit(&fixture);
}
END_TEST

START_TEST(another_secret_is_refused_on_both_sides)
{
    static struct cluster_fixture fixture;
    scripted = (struct scripted){0};
    cluster_fixture_init(&fixture, 2, 1);
    cluster_node_open(&fixture, 0, 1, SECRET);
    cluster_node_open(&fixture, 1, 2, "a secret that only this node knows");
    cluster_produce(&fixture, 0, 1, 10);
    cluster_pass_ms(&fixture, 1000);
    ck_assert_uint_eq(scripted.links_up, 0);
    ck_assert_uint_eq(scripted.refusal, REFUSAL_SECRET);
    ck_assert_uint_eq(cluster_held(&fixture, 1, 1), 0);
    ck_assert_ptr_nonnull(strstr(fixture.nodes[0].log_text, "secret"));
    ck_assert_ptr_nonnull(strstr(fixture.nodes[1].log_text, "secret"));
    cluster_fixture_deinit(&fixture);
}
END_TEST

START_TEST(one_side_without_a_secret_is_refused)
{
    static struct cluster_fixture fixture;
    scripted = (struct scripted){0};
    cluster_fixture_init(&fixture, 2, 1);
    cluster_node_open(&fixture, 0, 1, SECRET);
    cluster_node_open(&fixture, 1, 2, NULL);
    cluster_pass_ms(&fixture, 1000);
    ck_assert_uint_eq(scripted.links_up, 0);
    ck_assert_uint_eq(scripted.refusal, REFUSAL_SECRET);
    cluster_fixture_deinit(&fixture);
}
END_TEST

START_TEST(without_a_secret_only_this_machine_is_accepted)
{
    static struct cluster_fixture fixture;
    begin(&fixture, 2, NULL);
    fixture.is_local = false;
    cluster_pass_ms(&fixture, 1000);
    ck_assert_uint_eq(scripted.links_up, 0);
    ck_assert_uint_eq(scripted.refusal, REFUSAL_ADDRESS);
    fixture.is_local = true;
    cluster_pass_ms(&fixture, 1000);
    ck_assert_uint_eq(scripted.links_up, 4);
    cluster_fixture_deinit(&fixture);
}
END_TEST

START_TEST(a_greeting_that_stops_ends_after_its_time)
{
    static struct cluster_fixture fixture;
    begin(&fixture, 2, SECRET);
    cluster_settle(&fixture);
    cluster_cut(&fixture, 0, 1);
    fixture.nodes[1].is_frozen = true;
    cluster_pass_ms(&fixture, 4000);
    ck_assert_uint_eq(cluster_pipes(&fixture), 1);
    cluster_pass_ms(&fixture, 2000);
    ck_assert_uint_ge(scripted.links_down, 3);
    ck_assert_uint_eq(scripted.refusal, REFUSAL_PROTOCOL);
    fixture.nodes[1].is_frozen = false;
    cluster_fixture_deinit(&fixture);
}
END_TEST

START_TEST(a_connection_may_be_cut_at_any_byte)
{
    static struct cluster_fixture fixture;
    bool is_over = false;
    unsigned step = getenv("WEIR_TEST_REDUCED") ? 37 : 1;
    for (unsigned cut = 1; !is_over; cut += step) {
        scripted = (struct scripted){0};
        cluster_fixture_init(&fixture, 2, cut);
        fixture.cut_after = cut;
        fixture.feed_max = 1;
        cluster_node_open(&fixture, 0, 1, SECRET);
        cluster_node_open(&fixture, 1, 2, SECRET);
        cluster_produce(&fixture, 0, 3, 10);
        cluster_settle(&fixture);
        is_over = fixture.cut_after > 0; // everything was said before
        fixture.cut_after = 0;
        fixture.feed_max = 0;
        cluster_produce(&fixture, 1, 3, 10);
        cluster_pass_ms(&fixture, 300);
        ck_assert_msg(cluster_is_equal(&fixture), "cut after %u bytes", cut);
        cluster_fixture_deinit(&fixture);
    }
}
END_TEST

static void produce_four_credits(struct cluster_fixture *fixture)
{
    for (unsigned i = 0; i < 40; i++) {
        cluster_produce(fixture, 0, 100, 4000);
        cluster_settle(fixture);
    }
}

START_TEST(chunks_are_sent_within_credit)
{
    static struct cluster_fixture fixture;
    begin(&fixture, 2, SECRET);
    cluster_pass_ms(&fixture, 10);
    produce_four_credits(&fixture); // widens the window
    const uint64_t before = cluster_fed_bytes(&fixture, 1);
    scripted.applied = 0;
    fixture.nodes[1].is_store_frozen = true;
    produce_four_credits(&fixture);
    ck_assert_uint_gt(cluster_fed_bytes(&fixture, 1) - before,
                      PEER_CREDIT_BYTES); // a frame goes beyond
    ck_assert_uint_lt(cluster_fed_bytes(&fixture, 1) - before,
                      PEER_CREDIT_BYTES + 3 * PEER_FRAME_BYTES);
    ck_assert_uint_eq(scripted.applied, 0);
    fixture.nodes[1].is_store_frozen = false;
    cluster_settle(&fixture);
    ck_assert(cluster_is_equal(&fixture));
    ck_assert_uint_eq(scripted.duplicates + scripted.others, 0);
    cluster_fixture_deinit(&fixture);
}
END_TEST

START_TEST(what_is_dropped_is_credited)
{
    static struct cluster_fixture fixture;
    begin(&fixture, 2, SECRET);
    scripted.drops_chunks = true;
    cluster_pass_ms(&fixture, 10);
    produce_four_credits(&fixture);
    ck_assert_uint_gt(cluster_fed_bytes(&fixture, 1), 40 * 100 * 4000);
    ck_assert_uint_eq(cluster_held(&fixture, 1, 1), 0);
    cluster_fixture_deinit(&fixture);
}
END_TEST

START_TEST(a_newcomer_catches_up_beyond_its_credit)
{
    static struct cluster_fixture fixture;
    scripted = (struct scripted){0};
    cluster_fixture_init(&fixture, 2, 1);
    cluster_node_open(&fixture, 0, 1, SECRET);
    for (unsigned i = 0; i < 30; i++) {
        cluster_produce(&fixture, 0, 100, 4000);
        cluster_settle(&fixture);
    }
    cluster_node_open(&fixture, 1, 2, SECRET);
    cluster_pass_ms(&fixture, 500);
    ck_assert(cluster_is_equal(&fixture));
    // Level now, it goes on from the recent blocks.
    unsigned applied = scripted.applied;
    cluster_produce(&fixture, 0, 1, 10);
    cluster_settle(&fixture);
    ck_assert(cluster_is_equal(&fixture));
    ck_assert_uint_eq(scripted.applied, applied + 1);
    ck_assert_uint_eq(scripted.duplicates + scripted.others, 0);
    cluster_fixture_deinit(&fixture);
}
END_TEST

START_TEST(the_largest_produce_goes_as_a_whole)
{
    static struct cluster_fixture fixture;
    begin(&fixture, 2, SECRET);
    cluster_pass_ms(&fixture, 10);
    cluster_produce(&fixture, 0, 16, MIB - 100);
    cluster_settle(&fixture);
    cluster_produce(&fixture, 0, 1, 20 * MIB);
    cluster_settle(&fixture);
    cluster_produce(&fixture, 0, 5, 10);
    cluster_settle(&fixture);
    ck_assert_uint_eq(fixture.nodes[0].produced, 3);
    ck_assert_uint_eq(cluster_held(&fixture, 1, 1), cluster_held(&fixture, 0, 1));
    ck_assert(cluster_is_equal(&fixture));
    cluster_fixture_deinit(&fixture);
}
END_TEST

START_TEST(links_that_come_and_go_lose_nothing)
{
    static struct cluster_fixture fixture;
    begin(&fixture, 3, SECRET);
    for (unsigned i = 0; i < test_rounds(200); i++) {
        unsigned a = (unsigned)random_below(&fixture.random, 3);
        fixture.nodes[a].is_store_frozen = random_below(&fixture.random, 2) == 0;
        cluster_produce(&fixture, a, 1 + (unsigned)random_below(&fixture.random, 100), 500);
        if (random_below(&fixture.random, 4) == 0) {
            cluster_settle(&fixture);
            cluster_cut(&fixture, a, (a + 1) % 3);
        }
        cluster_pass_ms(&fixture, (unsigned)random_below(&fixture.random, 60));
    }
    for (unsigned i = 0; i < 3; i++) {
        fixture.nodes[i].is_store_frozen = false;
    }
    cluster_pass_ms(&fixture, 500);
    ck_assert(cluster_is_equal(&fixture));
    ck_assert_uint_eq(scripted.others, 0);
    cluster_fixture_deinit(&fixture);
}
END_TEST

START_TEST(nothing_is_sent_beyond_the_limit)
{
    static struct cluster_fixture fixture;
    begin(&fixture, 2, SECRET);
    cluster_pass_ms(&fixture, 10);
    cluster_produce(&fixture, 0, 10, 10);
    cluster_settle(&fixture);
    scripted.send_limit = cluster_held(&fixture, 0, 1);
    cluster_produce(&fixture, 0, 10, 10);
    cluster_settle(&fixture);
    ck_assert_uint_eq(cluster_held(&fixture, 1, 1), scripted.send_limit);
    scripted.send_limit = 0;
    cluster_produce(&fixture, 0, 1, 10);
    cluster_settle(&fixture);
    ck_assert(cluster_is_equal(&fixture));
    cluster_fixture_deinit(&fixture);
}
END_TEST

START_TEST(a_record_is_durable_before_what_is_behind_it)
{
    static struct cluster_fixture fixture;
    static const struct promise promise = {.actor = 1, .counter = 5};
    struct replica_action actions[2] = {
        {.kind = REPLICA_RECORD,
         .record = {.key = bytes_of_text("key"), .value = bytes_of_text("value")}},
        {.kind = REPLICA_SEND},
    };
    begin(&fixture, 3, SECRET);
    cluster_pass_ms(&fixture, 10);
    fixture.nodes[0].is_store_frozen = true;
    actions[1].send.link = scripted.link;
    actions[1].send.message = (struct peer_message){
        .kind = PEER_PROMISES,
        .promises = {.entries = &promise, .count = 1},
    };
    scripted_do(1, actions, 2);
    cluster_cut(&fixture, 0, 2); // a step of node 0
    cluster_pass_ms(&fixture, 300);
    ck_assert_uint_eq(scripted.saved, 0);
    ck_assert_uint_eq(scripted.promises, 0);
    fixture.nodes[0].is_store_frozen = false;
    cluster_settle(&fixture);
    ck_assert_uint_eq(scripted.saved, 1);
    ck_assert_uint_eq(scripted.promises, 1);
    cluster_fixture_deinit(&fixture);
}
END_TEST

START_TEST(events_of_members_are_told_on_every_node)
{
    static struct cluster_fixture fixture;
    const struct replica_action action = {
        .kind = REPLICA_SYSTEM_EVENT,
        .member = {.kind = MEMBER_FORGIVEN, .actor = 7},
    };
    begin(&fixture, 2, SECRET);
    scripted_do(0, &action, 1);
    cluster_pass_ms(&fixture, 300);
    ck_assert_uint_eq(scripted.member_events, 2);
    ck_assert(cluster_is_equal(&fixture));
    cluster_node_close(&fixture, 1);
    cluster_node_open(&fixture, 1, 2, SECRET);
    ck_assert_uint_eq(scripted.member_events, 3); // of the log, at the start
    cluster_fixture_deinit(&fixture);
}
END_TEST

static void look_up(struct cluster_fixture *fixture, uint64_t counter)
{
    const struct replica_action action = {
        .kind = REPLICA_LOOK_UP,
        .look_up = {.token = counter + 1, .actor = 1, .counter = counter},
    };
    scripted_do(0, &action, 1);
    cluster_cut(fixture, 0, 1);
    cluster_pass_ms(fixture, 300);
    ck_assert_uint_eq(scripted.found.token, counter + 1);
}

START_TEST(the_chunk_below_a_counter_is_found)
{
    static struct cluster_fixture fixture;
    const struct hash128 zero = {{0}};
    begin(&fixture, 2, SECRET);
    cluster_pass_ms(&fixture, 10);
    cluster_produce(&fixture, 0, 10, 10);
    cluster_settle(&fixture);
    uint64_t first = cluster_held(&fixture, 0, 1);
    cluster_produce(&fixture, 0, 10, 10);
    cluster_settle(&fixture);
    uint64_t second = cluster_held(&fixture, 0, 1);
    look_up(&fixture, first);
    struct hash128 hash = scripted.found.hash;
    ck_assert_uint_eq(scripted.found.counter, first);
    ck_assert(!hash128_equal(&hash, &zero));
    look_up(&fixture, second - 1); // inside a chunk
    ck_assert_uint_eq(scripted.found.counter, first);
    ck_assert(hash128_equal(&hash, &scripted.found.hash));
    look_up(&fixture, second + 1000);
    ck_assert_uint_eq(scripted.found.counter, second);
    look_up(&fixture, first - 1);
    ck_assert_uint_eq(scripted.found.counter, 0);
    cluster_fixture_deinit(&fixture);
}
END_TEST

START_TEST(a_range_that_is_lost_everywhere_is_passed_over)
{
    static struct cluster_fixture fixture;
    uint8_t key[EVENT_ID_KEY_LENGTH];
    scripted = (struct scripted){0};
    cluster_fixture_init(&fixture, 2, 1);
    cluster_node_open(&fixture, 0, 1, SECRET);
    uint64_t ends[3];
    for (unsigned i = 0; i < 3; i++) {
        cluster_produce(&fixture, 0, 10, 100);
        cluster_settle(&fixture);
        ends[i] = cluster_held(&fixture, 0, 1);
    }
    event_id_encode_key((struct event_id){.counter = ends[0] + 1, .actor = 1}, key);
    ck_assert_int_eq(
        disk_medium_flip(fixture.nodes[0].log_medium, LOG_CHUNKS, bytes_of(key, sizeof key), 1000),
        0);
    cluster_node_open(&fixture, 1, 2, SECRET);
    cluster_pass_ms(&fixture, 3000);
    ck_assert_uint_eq(cluster_held(&fixture, 1, 1), ends[0]); // damage is not sent
    const struct replica_action actions[] = {
        {.kind = REPLICA_HOLLOW, .hollow = {.actor = 1, .first = ends[0] + 1, .last = ends[1]}},
    };
    scripted_do(1, actions, 1);
    cluster_cut(&fixture, 0, 1);
    cluster_pass_ms(&fixture, 50);
    scripted_do(2, actions, 1);
    cluster_pass_ms(&fixture, 3000);
    ck_assert_uint_eq(cluster_held(&fixture, 1, 1), ends[2]);
    ck_assert(cluster_is_equal(&fixture));
    cluster_fixture_deinit(&fixture);
}
END_TEST

// Node 0 loses its own events behind `first` up to `last`, and gives them up.
static void lose(struct cluster_fixture *fixture, const uint64_t *ends, unsigned first,
                 unsigned last)
{
    uint8_t key[EVENT_ID_KEY_LENGTH];
    struct cluster_node *node = &fixture->nodes[0];
    for (unsigned i = first; i < last; i++) {
        event_id_encode_key((struct event_id){.counter = ends[i] + 1, .actor = 1}, key);
        ck_assert_int_eq(
            disk_medium_flip(node->log_medium, LOG_CHUNKS, bytes_of(key, sizeof key), 1000), 0);
    }
    const struct replica_action action = {
        .kind = REPLICA_HOLLOW,
        .hollow = {.actor = 1, .first = ends[first] + 1, .last = ends[last]},
    };
    scripted_do(1, &action, 1);
    cluster_part(fixture, 0, 1, true);
    cluster_node_close(fixture, 0);
    cluster_node_open(fixture, 0, 1, SECRET);
    cluster_pass_ms(fixture, 100);
}

static void produce_chunks(struct cluster_fixture *fixture, uint64_t *ends, unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        cluster_produce(fixture, 0, 10, 100);
        cluster_settle(fixture);
        ends[i] = cluster_held(fixture, 0, 1);
    }
}

// It holds `held` chunks of five when the others are lost behind the `first` up to the `last`.
static void check_told(unsigned held, unsigned first, unsigned last)
{
    static struct cluster_fixture fixture;
    uint64_t ends[6] = {0};
    scripted = (struct scripted){0};
    cluster_fixture_init(&fixture, 2, 1);
    cluster_node_open(&fixture, 0, 1, SECRET);
    produce_chunks(&fixture, ends + 1, held);
    cluster_node_open(&fixture, 1, 2, SECRET);
    cluster_pass_ms(&fixture, 3000);
    ck_assert_uint_eq(cluster_held(&fixture, 1, 1), ends[held]);
    cluster_part(&fixture, 0, 1, true);
    produce_chunks(&fixture, ends + 1 + held, 5 - held);
    lose(&fixture, ends, first, last);
    cluster_part(&fixture, 0, 1, false);
    cluster_pass_ms(&fixture, 3000);
    ck_assert_uint_eq(cluster_held(&fixture, 1, 1), ends[5]);
    ck_assert(cluster_is_equal(&fixture));
    ck_assert_uint_ge(scripted.lost, 1);
    cluster_fixture_deinit(&fixture);
}

START_TEST(who_is_behind_a_range_that_is_lost_is_told_of_it)
{
    check_told(0, 1, 3);
    check_told(0, 0, 2); // from the beginning
    check_told(1, 1, 2);
    check_told(2, 1, 4); // has a part of it
    check_told(1, 3, 5); // nothing follows
}
END_TEST

// A member that lags may have its head there, and any other answer would mean a fork.
START_TEST(a_counter_inside_a_lost_range_is_found_without_a_hash)
{
    static struct cluster_fixture fixture;
    uint64_t ends[5] = {0};
    begin(&fixture, 2, SECRET);
    cluster_pass_ms(&fixture, 10);
    produce_chunks(&fixture, ends + 1, 4);
    look_up(&fixture, ends[3]);
    struct hash128 last_hash = scripted.found.hash;
    lose(&fixture, ends, 1, 3);
    cluster_part(&fixture, 0, 1, false);
    cluster_pass_ms(&fixture, 3000);
    look_up(&fixture, ends[2]);
    ck_assert_uint_eq(scripted.found.counter, ends[2]);
    ck_assert(hash128_equal(&scripted.found.hash, &(struct hash128){{0}}));
    ck_assert_uint_eq(scripted.found.swept_first, ends[1] + 1);
    look_up(&fixture, ends[3]); // the end of the range keeps its hash
    ck_assert_uint_eq(scripted.found.counter, ends[3]);
    ck_assert(hash128_equal(&scripted.found.hash, &last_hash));
    cluster_fixture_deinit(&fixture);
}
END_TEST

START_TEST(a_chunk_that_is_missing_from_the_disk_is_not_denied)
{
    static struct cluster_fixture fixture;
    uint8_t key[STRAND_KEY_LENGTH];
    uint64_t ends[3];
    begin(&fixture, 2, SECRET);
    cluster_pass_ms(&fixture, 10);
    produce_chunks(&fixture, ends, 3);
    struct disk *log = fixture.nodes[0].log;
    struct disk_batch *batch = disk_batch_new(log);
    strand_key_encode(1, ends[0] + 1, key);
    disk_batch_delete(batch, LOG_STRANDS, bytes_of(key, sizeof key));
    ck_assert_int_eq(disk_write(log, batch), 0);
    disk_batch_free(batch);
    look_up(&fixture, ends[1]);
    ck_assert(scripted.found.is_unknown);
    cluster_fixture_deinit(&fixture);
}
END_TEST

// One that speaks the protocol by hand.
static int say(struct frontend *frontend, const struct peer_message *message, struct instant now)
{
    struct buffer frame = {0};
    struct iovec pieces[16];
    size_t taken = 0;
    size_t wanted = 0;
    ck_assert_int_eq(peer_encode(message, &frame), 0);
    int result = frontend->ops->feed(frontend, buffer_bytes(&frame), now, &taken, &wanted);
    buffer_deinit(&frame);
    for (size_t count; (count = frontend->ops->peek(frontend, pieces, 16)) > 0;) {
        frontend->ops->sent(frontend, pieces[0].iov_len);
    }
    return result;
}

static void make_chunk(struct buffer *chunk, size_t length, uint64_t first, void *compress_state)
{
    struct buffer body = {0};
    uint8_t *data = calloc(length, 1);
    struct chunk_header header = {
        .actor = 9, .count = 1, .first = first, .prev = first - 1, .timestamp_ms = 1};
    ck_assert_int_eq(
        event_append(&body, bytes_of_text("/some/name"), bytes_of(data, length), bytes_of(NULL, 0)),
        0);
    ck_assert_int_eq(chunk_append(chunk, &header, buffer_bytes(&body), compress_state), 0);
    buffer_deinit(&body);
    free(data);
}

// The peer has no actor, so only its chunks make the node look at its format.
static void send_chunk_of_format(struct cluster_fixture *fixture, uint32_t format)
{
    struct frontend *frontend;
    struct buffer chunk = {0};
    const struct frontend_config config = {
        .service = fixture->nodes[0].service, .peer_name = "hand:1", .is_local = true};
    ck_assert_int_eq(FRONTEND_PEER.open(&config, &frontend), 0);
    struct peer_message message = HAND_HELLO;
    message.hello.format = format;
    ck_assert_int_eq(say(frontend, &message, fixture->now), 0);
    ck_assert_int_eq(say(frontend, &(struct peer_message){.kind = PEER_PROOF}, fixture->now), 0);
    ck_assert_uint_eq(fixture->nodes[0].identity.format, FORMAT_RELEASED);
    make_chunk(&chunk, 100, 1, NULL);
    message = (struct peer_message){.kind = PEER_CHUNKS,
                                    .chunks = {.actor = 9, .chunks = buffer_bytes(&chunk)}};
    ck_assert_int_eq(say(frontend, &message, fixture->now), ERR_CLOSED);
    FRONTEND_PEER.close(frontend);
    buffer_deinit(&chunk);
    cluster_settle(fixture);
    ck_assert_uint_eq(cluster_held(fixture, 0, 9), 0);
}

START_TEST(no_chunk_is_taken_from_a_node_of_a_higher_format)
{
    static struct cluster_fixture fixture;
    scripted = (struct scripted){0};
    cluster_fixture_init(&fixture, 1, 1);
    fixture.nodes[0].tests_upgrade = true;
    cluster_node_open(&fixture, 0, 1, NULL);
    cluster_settle(&fixture);
    send_chunk_of_format(&fixture, FORMAT_NEXT + 1);
    ck_assert_ptr_nonnull(strstr(fixture.nodes[0].log_text, "cannot read"));
    send_chunk_of_format(&fixture, FORMAT_NEXT);
    ck_assert_uint_eq(fixture.nodes[0].identity.format, FORMAT_NEXT);
    cluster_fixture_deinit(&fixture);
}
END_TEST

START_TEST(a_node_that_lacks_any_common_ability_is_refused_after_its_proof)
{
    static struct cluster_fixture fixture;
    struct frontend *frontend;
    struct peer_message hello = HAND_HELLO;
    bool is_common = 0x2fbf7 >> _i & 1; // the last release looks for each of these bits
    hello.hello.abilities &= ~(1U << _i);
    hello.hello.server_version = bytes_of_text("weir x");
    scripted = (struct scripted){0};
    cluster_fixture_init(&fixture, 1, 1);
    fixture.nodes[0].tests_upgrade = true; // so its format needs no further ability
    cluster_node_open(&fixture, 0, 1, NULL);
    cluster_settle(&fixture);
    const struct frontend_config config = {
        .service = fixture.nodes[0].service, .peer_name = "hand:1", .is_local = true};
    ck_assert_int_eq(FRONTEND_PEER.open(&config, &frontend), 0);
    ck_assert_int_eq(say(frontend, &hello, fixture.now), 0);
    ck_assert_int_eq(say(frontend, &(struct peer_message){.kind = PEER_PROOF}, fixture.now),
                     is_common ? ERR_CLOSED : 0);
    ck_assert_int_eq(strstr(fixture.nodes[0].log_text, "weir x is too old") != NULL, is_common);
    FRONTEND_PEER.close(frontend);
    cluster_fixture_deinit(&fixture);
}
END_TEST

START_TEST(chunks_beyond_the_credit_are_refused)
{
    static struct cluster_fixture fixture;
    struct frontend *frontend;
    struct buffer chunk = {0};
    scripted = (struct scripted){0};
    cluster_fixture_init(&fixture, 1, 1);
    cluster_node_open(&fixture, 0, 1, NULL);
    cluster_settle(&fixture);
    fixture.nodes[0].is_store_frozen = true;
    const struct frontend_config config = {
        .service = fixture.nodes[0].service,
        .peer_name = "hand:1",
        .is_local = true,
    };
    ck_assert_int_eq(FRONTEND_PEER.open(&config, &frontend), 0);
    struct peer_message message = HAND_HELLO;
    ck_assert_int_eq(say(frontend, &message, fixture.now), 0);
    message = (struct peer_message){.kind = PEER_PROOF};
    ck_assert_int_eq(say(frontend, &message, fixture.now), 0);
    ck_assert_uint_eq(scripted.links_up, 1);
    make_chunk(&chunk, MIB, 1, NULL);
    message = (struct peer_message){
        .kind = PEER_CHUNKS,
        .chunks = {.actor = 9, .chunks = buffer_bytes(&chunk)},
    };
    for (unsigned i = 0; i < 4; i++) {
        ck_assert_int_eq(say(frontend, &message, fixture.now), 0);
    }
    ck_assert_int_lt(say(frontend, &message, fixture.now), 0);
    cluster_settle(&fixture);
    ck_assert_uint_eq(scripted.refusal, REFUSAL_PROTOCOL);
    frontend->ops->close(frontend);
    buffer_deinit(&chunk);
    cluster_fixture_deinit(&fixture);
}
END_TEST

static struct frontend *open_by_hand(struct cluster_fixture *fixture, uint64_t dial)
{
    struct frontend *frontend;
    const struct frontend_config config = {
        .service = fixture->nodes[0].service,
        .peer_name = "hand:1",
        .dial = dial,
        .is_local = true,
    };
    ck_assert_int_eq(FRONTEND_PEER.open(&config, &frontend), 0);
    return frontend;
}

// Else the dialer would prove itself over nothing but what the other side has chosen.
START_TEST(a_hello_ahead_of_the_dialers_is_refused)
{
    static struct cluster_fixture fixture;
    scripted = (struct scripted){0};
    cluster_fixture_init(&fixture, 1, 1);
    cluster_node_open(&fixture, 0, 1, SECRET);
    cluster_settle(&fixture);
    struct frontend *frontend = open_by_hand(&fixture, 1000);
    struct peer_message message = HAND_HELLO;
    ck_assert_int_lt(say(frontend, &message, fixture.now), 0);
    frontend->ops->close(frontend);
    cluster_fixture_deinit(&fixture);
}
END_TEST

START_TEST(what_a_stranger_says_is_not_logged)
{
    static struct cluster_fixture fixture;
    scripted = (struct scripted){0};
    cluster_fixture_init(&fixture, 1, 1);
    cluster_node_open(&fixture, 0, 1, SECRET);
    cluster_settle(&fixture);
    struct frontend *frontend = open_by_hand(&fixture, 0);
    const struct peer_message message = {
        .kind = PEER_REFUSE,
        .refuse = {.code = REFUSAL_VERSION, .text = bytes_of_text("one of many texts")},
    };
    ck_assert_int_lt(say(frontend, &message, fixture.now), 0);
    ck_assert_ptr_nonnull(strstr(fixture.nodes[0].log_text, "version"));
    ck_assert_ptr_null(strstr(fixture.nodes[0].log_text, "one of many"));
    frontend->ops->close(frontend);
    cluster_fixture_deinit(&fixture);
}
END_TEST

// Decompressed, a frame would keep the loop busy for longer than links live.
START_TEST(a_frame_that_holds_too_much_is_refused)
{
    static struct cluster_fixture fixture;
    struct buffer chunks = {0};
    void *compress_state = malloc(compress_state_bytes());
    scripted = (struct scripted){0};
    cluster_fixture_init(&fixture, 1, 1);
    cluster_node_open(&fixture, 0, 1, NULL);
    cluster_settle(&fixture);
    struct frontend *frontend = open_by_hand(&fixture, 0);
    struct peer_message message = HAND_HELLO;
    ck_assert_int_eq(say(frontend, &message, fixture.now), 0);
    message = (struct peer_message){.kind = PEER_PROOF};
    ck_assert_int_eq(say(frontend, &message, fixture.now), 0);
    for (uint64_t first = 1; first <= 3; first++) {
        make_chunk(&chunks, 60 * MIB, first, compress_state);
    }
    ck_assert_uint_lt(chunks.length, MIB);
    message = (struct peer_message){
        .kind = PEER_CHUNKS,
        .chunks = {.actor = 9, .chunks = buffer_bytes(&chunks)},
    };
    ck_assert_int_lt(say(frontend, &message, fixture.now), 0);
    cluster_settle(&fixture);
    ck_assert_uint_eq(scripted.refusal, REFUSAL_MALFORMED);
    frontend->ops->close(frontend);
    buffer_deinit(&chunks);
    free(compress_state);
    cluster_fixture_deinit(&fixture);
}
END_TEST

START_TEST(what_was_read_before_the_limit_came_is_not_sent)
{
    static struct cluster_fixture fixture;
    struct iovec pieces[16];
    scripted = (struct scripted){.pulls_nothing = true};
    cluster_fixture_init(&fixture, 1, 1);
    cluster_node_open(&fixture, 0, 1, NULL);
    cluster_produce(&fixture, 0, 10, 100);
    cluster_settle(&fixture);
    struct frontend *frontend = open_by_hand(&fixture, 0);
    struct peer_message message = HAND_HELLO;
    ck_assert_int_eq(say(frontend, &message, fixture.now), 0);
    message = (struct peer_message){.kind = PEER_PROOF};
    ck_assert_int_eq(say(frontend, &message, fixture.now), 0);
    message = (struct peer_message){.kind = PEER_PULL, .pull = {.actor = 1}};
    ck_assert_int_eq(say(frontend, &message, fixture.now), 0); // begins to read
    ck_assert(store_step_read(fixture.nodes[0].store));
    service_turn(fixture.nodes[0].service, fixture.now);
    scripted.send_limit = 5;
    ck_assert_uint_eq(frontend->ops->peek(frontend, pieces, 16), 0);
    frontend->ops->close(frontend);
    cluster_fixture_deinit(&fixture);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("peer");
    suite_add(suite, nodes_hold_what_each_other_produces);
    suite_add(suite, small_pieces_of_bytes_are_the_same);
    suite_add(suite, another_secret_is_refused_on_both_sides);
    suite_add(suite, one_side_without_a_secret_is_refused);
    suite_add(suite, without_a_secret_only_this_machine_is_accepted);
    suite_add(suite, a_greeting_that_stops_ends_after_its_time);
    suite_add(suite, a_connection_may_be_cut_at_any_byte);
    suite_add(suite, chunks_are_sent_within_credit);
    suite_add(suite, what_is_dropped_is_credited);
    suite_add(suite, a_newcomer_catches_up_beyond_its_credit);
    suite_add(suite, the_largest_produce_goes_as_a_whole);
    suite_add(suite, links_that_come_and_go_lose_nothing);
    suite_add(suite, nothing_is_sent_beyond_the_limit);
    suite_add(suite, a_record_is_durable_before_what_is_behind_it);
    suite_add(suite, events_of_members_are_told_on_every_node);
    suite_add(suite, the_chunk_below_a_counter_is_found);
    suite_add(suite, a_range_that_is_lost_everywhere_is_passed_over);
    suite_add(suite, who_is_behind_a_range_that_is_lost_is_told_of_it);
    suite_add(suite, a_counter_inside_a_lost_range_is_found_without_a_hash);
    suite_add(suite, a_chunk_that_is_missing_from_the_disk_is_not_denied);
    suite_add(suite, no_chunk_is_taken_from_a_node_of_a_higher_format);
    suite_add_loop(suite, a_node_that_lacks_any_common_ability_is_refused_after_its_proof, 0, 32);
    suite_add(suite, chunks_beyond_the_credit_are_refused);
    suite_add(suite, a_hello_ahead_of_the_dialers_is_refused);
    suite_add(suite, what_a_stranger_says_is_not_logged);
    suite_add(suite, a_frame_that_holds_too_much_is_refused);
    suite_add(suite, what_was_read_before_the_limit_came_is_not_sent);
    return check_main(suite);
}
