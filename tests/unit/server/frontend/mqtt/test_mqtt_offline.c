// The sessions and wills of clients that are offline, while clocks jump, links are slow and nodes
// are retired.

#include "server/frontend/frontend.h"
#include "server/session/node_facts.h"
#include "tests/unit/check_main.h"
#include "tests/unit/server/retention/keeper_fixture.h"

enum { DAY_S = 24 * 3600, SETTLE_MS = 5000 };

#define RECORDS SESSIONS_PREFIX "**"

// The client id is one letter, which is also the topic of the will.
struct client {
    char id;
    uint32_t expiry_s;
    bool is_clean;
    bool has_will;
    uint32_t will_delay_s;
    uint8_t keep_alive_s;
    unsigned node;
    struct frontend *frontend;
};

static void open_cluster(unsigned nodes)
{
    keeper_cluster_open(nodes);
    for (unsigned i = 0; i < nodes; i++) {
        ck_assert_int_eq(FRONTEND_MQTT.start(cluster.nodes[i].service, NULL), 0);
    }
}

static void send_packet(const struct client *client, struct bytes packet)
{
    size_t taken;
    size_t wanted;
    ck_assert_int_eq(FRONTEND_MQTT.feed(client->frontend, packet, cluster.now, &taken, &wanted), 0);
    ck_assert_uint_eq(taken, packet.length);
}

static void send_connect(const struct client *client)
{
    uint8_t packet[] = "\x10?\0\4MQTT\5?\0\0\5\x11????\0\1?\5\x18????\0\1?\0\0";
    const size_t length = client->has_will ? sizeof packet - 1 : 21;
    packet[1] = (uint8_t)(length - 2);
    packet[9] = (uint8_t)((client->is_clean ? 0x02 : 0) | (client->has_will ? 0x0c : 0));
    packet[11] = client->keep_alive_s;
    store_be32(packet + 14, client->expiry_s);
    store_be32(packet + 23, client->will_delay_s);
    packet[20] = packet[29] = (uint8_t)client->id;
    send_packet(client, bytes_of(packet, length));
}

static void begin_connect(struct client *client, unsigned node)
{
    const struct frontend_config config = {.service = cluster.nodes[node].service,
                                           .peer_name = "test",
                                           .owner = client,
                                           .is_local = true};
    client->node = node;
    ck_assert_int_eq(FRONTEND_MQTT.open(&config, &client->frontend), 0);
    send_connect(client);
}

// Returns false if the node sends nothing in this time.
static bool await_output(struct client *client, unsigned ms, struct iovec *piece_out)
{
    for (unsigned waited = 0; waited < ms; waited += 10) {
        if (FRONTEND_MQTT.peek(client->frontend, piece_out, 1) > 0) {
            return true;
        }
        if (instant_reached(FRONTEND_MQTT.deadline(client->frontend), cluster.now)) {
            ck_assert_int_eq(FRONTEND_MQTT.tick(client->frontend, cluster.now), 0);
        }
        cluster.nodes[client->node].is_woken = true;
        cluster_pass_ms(&cluster, 10);
    }
    return false;
}

// Returns whether CONNACK says that the session goes on.
static bool connect_to(struct client *client, unsigned node)
{
    struct iovec piece;
    begin_connect(client, node);
    ck_assert(await_output(client, SETTLE_MS, &piece));
    const uint8_t *connack = piece.iov_base;
    ck_assert(piece.iov_len >= 4 && connack[0] == 0x20 && connack[3] == 0);
    const bool has_session = connack[2] == 1;
    FRONTEND_MQTT.sent(client->frontend, piece.iov_len);
    return has_session;
}

static void drop(struct client *client)
{
    FRONTEND_MQTT.close(client->frontend);
    cluster.nodes[client->node].is_woken = true;
    cluster_pass_ms(&cluster, 100);
}

// Connects and leaves. Returns like connect_to.
static bool visit(struct client *client, unsigned node)
{
    const bool has_session = connect_to(client, node);
    drop(client);
    return has_session;
}

// Subscribes with QoS 1 to a topic of one letter.
static void subscribe(struct client *client, char topic)
{
    const uint8_t packet[] = {0x82, 7, 0, 1, 0, 0, 1, (uint8_t)topic, 1};
    struct iovec piece;
    send_packet(client, bytes_of(packet, sizeof packet));
    ck_assert(await_output(client, SETTLE_MS, &piece));
    ck_assert_uint_eq(*(const uint8_t *)piece.iov_base, 0x90);
    FRONTEND_MQTT.sent(client->frontend, piece.iov_len);
}

static void move_clock(unsigned node, int64_t ms)
{
    cluster.nodes[node].clock_ahead_ms += ms;
}

static void pass_long(int64_t ms)
{
    skip_ms(ms);
    cluster_pass_ms(&cluster, 70000);
}

// --- Clocks ------------------------------------------------------------------------------------

START_TEST(a_short_session_expires_on_time)
{
    for (unsigned nodes = 1; nodes <= 2; nodes++) {
        struct client client = {.id = 'a', .expiry_s = 5};
        open_cluster(nodes);
        ck_assert(!visit(&client, 0));
        cluster_pass_ms(&cluster, 4500);
        ck_assert(visit(&client, nodes - 1));
        cluster_pass_ms(&cluster, 5100);
        ck_assert(!visit(&client, 0));
        keeper_cluster_close();
    }
}
END_TEST

START_TEST(the_wait_for_connack_is_not_silence)
{
    struct client client = {.id = 'a', .expiry_s = 5, .keep_alive_s = 1};
    struct iovec piece;
    open_cluster(1);
    begin_connect(&client, 0);
    cluster_pass_ms(&cluster, 2000);
    ck_assert(await_output(&client, SETTLE_MS, &piece));
    FRONTEND_MQTT.sent(client.frontend, piece.iov_len);
    ck_assert(!await_output(&client, 1400, &piece));
    ck_assert(!instant_reached(FRONTEND_MQTT.deadline(client.frontend), cluster.now));
    drop(&client);
    keeper_cluster_close();
}
END_TEST

START_TEST(a_connection_that_ends_while_its_successor_registers_leaves_the_will_to_it)
{
    struct client old = {.id = 'a', .expiry_s = 600, .has_will = true};
    struct client successor = old;
    struct iovec piece;
    open_cluster(1);
    ck_assert(!connect_to(&old, 0));
    begin_connect(&successor, 0);
    ck_assert(!await_output(&successor, 100, &piece));
    cluster.nodes[0].is_store_frozen = true;
    ck_assert(!await_output(&successor, 1000, &piece));
    drop(&old);
    cluster.nodes[0].is_store_frozen = false;
    ck_assert(await_output(&successor, SETTLE_MS, &piece));
    FRONTEND_MQTT.sent(successor.frontend, piece.iov_len);
    ck_assert(!await_output(&successor, SETTLE_MS, &piece));
    ck_assert_uint_eq(count_of(0, "/a"), 1);
    drop(&successor);
    keeper_cluster_close();
}
END_TEST

START_TEST(a_session_survives_a_clock_that_jumps_ahead)
{
    for (unsigned nodes = 1; nodes <= 2; nodes++) {
        struct client clients[] = {{.id = 'a', .expiry_s = 600}, {.id = 'b', .expiry_s = 600}};
        open_cluster(nodes);
        ck_assert(!visit(&clients[0], 0) && !visit(&clients[1], 0));
        move_clock(0, 10 * YEAR_MS);
        ck_assert(visit(&clients[0], 0));
        cluster_pass_ms(&cluster, SETTLE_MS);
        ck_assert(visit(&clients[1], nodes - 1));
        keeper_cluster_close();
    }
}
END_TEST

START_TEST(a_session_that_ended_in_1970_counts_from_the_corrected_time)
{
    for (unsigned nodes = 1; nodes <= 2; nodes++) {
        struct client clients[] = {{.id = 'a', .expiry_s = DAY_S}, {.id = 'b', .expiry_s = DAY_S}};
        open_cluster(nodes);
        produce_to(0, "/x", 1, 1);
        move_clock(0, -50 * YEAR_MS);
        ck_assert(!visit(&clients[0], 0) && !visit(&clients[1], 0));
        move_clock(0, 50 * YEAR_MS);
        cluster_pass_ms(&cluster, SETTLE_MS);
        pass_long(23 * HOUR_MS);
        ck_assert(visit(&clients[0], nodes - 1));
        pass_long(2 * HOUR_MS);
        ck_assert(!visit(&clients[1], nodes - 1));
        keeper_cluster_close();
    }
}
END_TEST

START_TEST(a_discarded_session_of_1970_does_not_come_back)
{
    struct client client = {.id = 'a', .expiry_s = 30 * DAY_S};
    open_cluster(2);
    produce_to(0, "/x", 1, 1);
    move_clock(0, -50 * YEAR_MS);
    ck_assert(!visit(&client, 0));
    move_clock(0, 50 * YEAR_MS);
    cluster_pass_ms(&cluster, SETTLE_MS);
    ck_assert(!visit(&(struct client){.id = 'a', .is_clean = true}, 1));
    pass_long(5 * DAY_MS);
    ck_assert_uint_eq(count_of(0, RECORDS), 2);
    ck_assert(!visit(&client, 0));
    keeper_cluster_close();
}
END_TEST

START_TEST(a_connected_client_renews_its_record_before_a_jump_is_believed)
{
    struct client client = {.id = 'a', .expiry_s = 60};
    open_cluster(1);
    ck_assert(!connect_to(&client, 0));
    move_clock(0, 10 * YEAR_MS);
    for (unsigned minutes = 0; minutes < 70; minutes += 5) {
        pass_long(4 * 60 * 1000);
        ck_assert(!await_output(&client, 10, &(struct iovec){0}));
    }
    ck_assert_uint_eq(count_of(0, RECORDS), 1);
    drop(&client);
    keeper_cluster_close();
}
END_TEST

START_TEST(a_jump_of_the_clock_neither_hastens_nor_loses_a_delayed_will)
{
    const int64_t jumps_ms[] = {0, 10 * YEAR_MS, -10 * YEAR_MS, -15000};
    for (unsigned i = 0; i < 8; i++) {
        struct client client = {.id = 'a', .expiry_s = 600, .has_will = true, .will_delay_s = 30};
        open_cluster(1 + i / 4);
        ck_assert(!visit(&client, 0));
        move_clock(0, jumps_ms[i % 4]);
        cluster_pass_ms(&cluster, 29000);
        ck_assert_uint_eq(count_of(0, "/a"), 0);
        cluster_pass_ms(&cluster, jumps_ms[i % 4] < 0 ? 17000 : 2000);
        ck_assert_uint_eq(count_of(0, "/a"), 1);
        ck_assert(visit(&client, 0));
        keeper_cluster_close();
    }
}
END_TEST

// The keeper's time stands in the past, so it cannot tell when the will is due.
START_TEST(a_slow_member_does_not_hold_up_a_delayed_will)
{
    struct client client = {.id = 'a', .expiry_s = 600, .has_will = true, .will_delay_s = 5};
    open_cluster(2);
    move_clock(1, -DAY_MS);
    cluster_pass_ms(&cluster, SETTLE_MS);
    ck_assert(!visit(&client, 0));
    cluster_pass_ms(&cluster, 6000);
    ck_assert_uint_eq(count_of(0, "/a"), 1);
    keeper_cluster_close();
}
END_TEST

START_TEST(a_filter_from_after_a_clock_went_back_survives_the_old_session_beyond_a_cut)
{
    struct client client = {.id = 'a', .expiry_s = DAY_S};
    struct iovec piece;
    open_cluster(2);
    ck_assert(!connect_to(&client, 0));
    subscribe(&client, 'x');
    drop(&client);
    cluster_part(&cluster, 0, 1, true);
    cluster_cut(&cluster, 0, 1);
    move_clock(0, -HOUR_MS);
    ck_assert(!visit(&(struct client){.id = 'a', .is_clean = true}, 0));
    ck_assert(!connect_to(&client, 0));
    subscribe(&client, 'y');
    drop(&client);
    produce_to(0, "/y", 1, 1);
    cluster_pass_ms(&cluster, SETTLE_MS);
    ck_assert(visit(&client, 1));
    cluster_part(&cluster, 0, 1, false);
    cluster_pass_ms(&cluster, 60000);
    ck_assert(connect_to(&client, 1));
    ck_assert(await_output(&client, SETTLE_MS, &piece));
    ck_assert_uint_eq(*(const uint8_t *)piece.iov_base, 0x32);
    drop(&client);
    keeper_cluster_close();
}
END_TEST

// --- Slow links --------------------------------------------------------------------------------

// The client moves before node 1 has announced that it holds the cause.
START_TEST(a_client_that_moves_waits_for_a_record_whose_cause_is_late)
{
    struct client client = {.id = 'a', .expiry_s = DAY_S};
    open_cluster(3);
    cluster_part(&cluster, 0, 2, true);
    cluster_produce(&cluster, 0, 1, 10);
    cluster_settle(&cluster);
    ck_assert(!connect_to(&client, 1));
    const uint16_t actor = cluster.nodes[1].identity.actor;
    ck_assert_uint_eq(cluster_held(&cluster, 2, actor), cluster_held(&cluster, 1, actor));
    ck_assert_uint_lt(version_vector_get(service_served(cluster.nodes[2].service), actor),
                      cluster_held(&cluster, 2, actor));
    ck_assert(visit(&(struct client){.id = 'a', .expiry_s = DAY_S}, 2));
    drop(&client);
    keeper_cluster_close();
}
END_TEST

static void publish_once(struct client *client, bool is_repeat)
{
    const uint8_t packet[] = {is_repeat ? 0x3c : 0x34, 7, 0, 1, 'x', 0, 1, 0, '1'};
    struct iovec piece;
    send_packet(client, bytes_of(packet, sizeof packet));
    ck_assert(await_output(client, SETTLE_MS, &piece));
    ck_assert_uint_eq(*(const uint8_t *)piece.iov_base, 0x50);
    FRONTEND_MQTT.sent(client->frontend, piece.iov_len);
}

START_TEST(a_receipt_counts_that_was_being_stored_when_the_client_came_back)
{
    static const uint8_t FIRST[] = {0x34, 7, 0, 1, 'x', 0, 1, 0, '1'};
    struct client old = {.id = 'a', .expiry_s = DAY_S};
    struct client successor = old;
    struct iovec piece;
    open_cluster(_i);
    ck_assert(!connect_to(&old, 0));
    begin_connect(&successor, 0);
    ck_assert(!await_output(&successor, 100, &piece));
    cluster.nodes[0].is_store_frozen = true;
    send_packet(&old, bytes_of(FIRST, sizeof FIRST));
    ck_assert(!await_output(&successor, 500, &piece));
    cluster.nodes[0].is_store_frozen = false;
    ck_assert(await_output(&successor, SETTLE_MS, &piece));
    FRONTEND_MQTT.sent(successor.frontend, piece.iov_len);
    publish_once(&successor, true);
    drop(&old);
    cluster_pass_ms(&cluster, 20000);
    ck_assert_uint_eq(count_of(0, "/x"), 1);
    drop(&successor);
    keeper_cluster_close();
}
END_TEST

// The earlier connection has a higher id than the later one, which lasts for `pause_ms`.
static void repeat_after_misordered_connections(unsigned pause_ms)
{
    struct client client = {.id = 'a', .expiry_s = DAY_S};
    open_cluster(2);
    ck_assert(!visit(&client, 0));
    cluster_pass_ms(&cluster, 1000);
    cluster_part(&cluster, 0, 1, true);
    cluster_cut(&cluster, 0, 1);
    cluster_pass_ms(&cluster, SETTLE_MS + 100);
    produce_to(1, "/ahead", 1, 50);
    ck_assert(visit(&client, 1));
    ck_assert(connect_to(&client, 0));
    ck_assert_uint_lt(store_clock(cluster.nodes[0].store), store_clock(cluster.nodes[1].store));
    cluster_pass_ms(&cluster, pause_ms);
    publish_once(&client, false);
    drop(&client);
    cluster_part(&cluster, 0, 1, false);
    cluster_pass_ms(&cluster, 60000);
    ck_assert(connect_to(&client, 1));
    publish_once(&client, true);
    cluster_pass_ms(&cluster, 20000);
    ck_assert_uint_eq(count_of(1, "/x"), 1);
    drop(&client);
    keeper_cluster_close();
}

START_TEST(a_receipt_counts_although_an_earlier_connection_has_a_higher_id)
{
    repeat_after_misordered_connections(SETTLE_MS);
}
END_TEST

START_TEST(a_receipt_counts_although_all_records_of_its_connection_have_lower_ids)
{
    repeat_after_misordered_connections(0);
}
END_TEST

// --- Clean starts beyond a cut -----------------------------------------------------------------

// The session has the filter x before the cut. At node 1 it gets the filter y, `pause_ms` before a
// clean start at node 0. Returns the topic of the first delivery after the cut, or 0.
static char subscribe_beyond_clean_start(uint32_t clean_expiry_s, unsigned pause_ms, unsigned node)
{
    struct client client = {.id = 'a', .expiry_s = DAY_S};
    struct iovec piece;
    open_cluster(2);
    ck_assert(!connect_to(&client, 1));
    subscribe(&client, 'x');
    cluster_pass_ms(&cluster, 100);
    cluster_part(&cluster, 0, 1, true);
    cluster_cut(&cluster, 0, 1);
    cluster_pass_ms(&cluster, SETTLE_MS);
    subscribe(&client, 'y');
    drop(&client);
    cluster_pass_ms(&cluster, pause_ms);
    ck_assert(!visit(&(struct client){.id = 'a', .expiry_s = clean_expiry_s, .is_clean = true}, 0));
    ck_assert(visit(&client, 0) == (clean_expiry_s > 0));
    produce_to(0, "/x", 1, 1);
    produce_to(0, "/y", 1, 1);
    cluster_part(&cluster, 0, 1, false);
    cluster_pass_ms(&cluster, 60000);
    ck_assert(connect_to(&client, node));
    char topic = 0;
    if (await_output(&client, SETTLE_MS, &piece)) {
        topic = ((const char *)piece.iov_base)[4];
    }
    drop(&client);
    keeper_cluster_close();
    return topic;
}

// A node that stood still finds a client's abandoned attempts together with its last one.
START_TEST(a_clean_start_discards_a_session_that_other_connections_resume_at_the_same_time)
{
    const uint32_t clean_expiry_s = _i % 2 * DAY_S;
    struct client client = {.id = 'a', .expiry_s = DAY_S};
    struct client rivals[] = {
        {.id = 'a', .expiry_s = clean_expiry_s, .is_clean = true}, client, client};
    const unsigned count = 2 + (unsigned)_i / 2 % 2;
    struct iovec piece;
    open_cluster(1);
    ck_assert(!connect_to(&client, 0));
    subscribe(&client, 'x');
    drop(&client);
    cluster.nodes[0].is_store_frozen = true;
    for (unsigned i = 0; i < count; i++) {
        begin_connect(&rivals[i], 0);
        ck_assert(!await_output(&rivals[i], 100, &piece));
    }
    cluster.nodes[0].is_store_frozen = false;
    for (unsigned i = 0; i < count; i++) {
        if (_i < 4) { // otherwise it leaves before its CONNACK
            ck_assert(await_output(&rivals[i], SETTLE_MS, &piece));
        }
        drop(&rivals[i]);
    }
    (void)connect_to(&client, 0);
    produce_to(0, "/x", 1, 1);
    ck_assert(!await_output(&client, SETTLE_MS, &piece));
    drop(&client);
    keeper_cluster_close();
}
END_TEST

// The ids cannot tell that this SUBSCRIBE came first.
START_TEST(a_clean_start_spares_an_unknown_filter_that_may_be_later)
{
    for (unsigned i = 0; i < 4; i++) {
        ck_assert_int_eq(subscribe_beyond_clean_start(i / 2 * DAY_S, 0, i % 2), 'y');
    }
}
END_TEST

START_TEST(a_clean_start_discards_an_unknown_filter_that_is_clearly_older)
{
    for (unsigned i = 0; i < 2; i++) {
        ck_assert_int_eq(subscribe_beyond_clean_start(i * DAY_S, 30000, i), 0);
    }
}
END_TEST

START_TEST(after_a_cut_a_clean_subscriber_skips_only_surely_older_messages)
{
    struct client client = {.id = 'a', .is_clean = true};
    struct iovec piece;
    open_cluster(2);
    cluster_pass_ms(&cluster, SETTLE_MS);
    cluster_part(&cluster, 0, 1, true);
    cluster_cut(&cluster, 0, 1);
    cluster_pass_ms(&cluster, SETTLE_MS);
    produce_to(1, "/x", 1, 1);
    cluster_pass_ms(&cluster, 60000);
    ck_assert(!connect_to(&client, 0));
    subscribe(&client, 'x');
    subscribe(&client, 'y');
    produce_to(1, "/y", 1, 1);
    cluster_pass_ms(&cluster, 60000);
    cluster_part(&cluster, 0, 1, false);
    ck_assert(await_output(&client, 60000, &piece));
    ck_assert_int_eq(((const char *)piece.iov_base)[4], 'y');
    drop(&client);
    keeper_cluster_close();
}
END_TEST

// --- Retired nodes -----------------------------------------------------------------------------

// The members hear nothing of the end of these connections. Returns the node's actor.
static uint16_t lose_node(unsigned node, struct client *clients, unsigned count)
{
    cluster_pass_ms(&cluster, 1000);
    for (unsigned i = 0; i < cluster.nodes_count; i++) {
        cluster_part(&cluster, i, node, i != node);
    }
    cluster_cut(&cluster, node, UINT32_MAX);
    for (unsigned i = 0; i < count; i++) {
        drop(&clients[i]);
    }
    cluster_node_close(&cluster, node);
    cluster_pass_ms(&cluster, 60000);
    return cluster.nodes[node].identity.actor;
}

static void retire(unsigned node, uint16_t actor)
{
    const struct request request = {.kind = REQUEST_CLUSTER,
                                    .cluster = {CLUSTER_RETIRE, actor, .is_forced = true}};
    ck_assert_uint_eq(ask(node, request).error, 0);
    cluster_pass_ms(&cluster, SETTLE_MS);
}

START_TEST(one_member_publishes_the_wills_of_a_retired_node)
{
    for (unsigned nodes = 2; nodes <= 3; nodes++) {
        struct client clients[] = {
            {.id = 'a', .expiry_s = DAY_S, .has_will = true},
            {.id = 'b', .expiry_s = DAY_S, .has_will = true, .will_delay_s = 30},
            {.id = 'c', .has_will = true},
            {.id = 'd', .expiry_s = 5},
        };
        struct client waiting = {
            .id = 'e', .expiry_s = DAY_S, .has_will = true, .will_delay_s = 99};
        struct client moved = {.id = 'c'};
        open_cluster(nodes);
        for (unsigned i = 0; i < 4; i++) {
            ck_assert(!connect_to(&clients[i], 0));
        }
        ck_assert(!visit(&waiting, 0));
        const uint16_t actor = lose_node(0, clients, 4);
        ck_assert(!connect_to(&moved, nodes - 1));
        ck_assert_uint_eq(count_of(nodes - 1, "/?"), 1); // the successor's
        retire(1, actor);
        ck_assert(count_of(1, "/a") == 1 && count_of(1, "/?") == 2);
        cluster_pass_ms(&cluster, 40000);
        ck_assert(count_of(1, "/b") == 1 && count_of(1, "/e") == 1 && count_of(1, "/?") == 4);
        ck_assert(connect_to(&clients[0], nodes - 1));
        ck_assert(!visit(&clients[3], 1));
        ck_assert_uint_eq(count_of(1, "/?"), 4);
        drop(&clients[0]);
        drop(&moved);
        keeper_cluster_close();
    }
}
END_TEST

START_TEST(those_wills_wait_for_a_member_to_which_the_clients_may_have_moved)
{
    struct client clients[] = {{.id = 'a', .expiry_s = 600, .has_will = true},
                               {.id = 'b', .expiry_s = 600, .has_will = true, .will_delay_s = 1}};
    open_cluster(4);
    ck_assert(!connect_to(&clients[0], 0) && !connect_to(&clients[1], 0));
    const uint16_t actor = lose_node(0, clients, 2);
    for (unsigned i = 1; i < 3; i++) {
        cluster_part(&cluster, i, 3, true);
    }
    cluster_cut(&cluster, 3, UINT32_MAX);
    cluster_pass_ms(&cluster, 60000);
    ck_assert(connect_to(&clients[1], 3));
    retire(1, actor);
    for (unsigned i = 1; i < 3; i++) {
        cluster_part(&cluster, i, 3, false);
    }
    cluster_pass_ms(&cluster, 60000);
    ck_assert(count_of(1, "/a") == 1 && count_of(1, "/b") == 0);
    drop(&clients[1]);
    keeper_cluster_close();
}
END_TEST

START_TEST(a_client_whose_first_record_is_being_stored_has_returned)
{
    struct client client = {.id = 'a', .expiry_s = 600, .has_will = true};
    struct iovec piece;
    open_cluster(3);
    ck_assert(!connect_to(&client, 0));
    const uint16_t actor = lose_node(0, &client, 1);
    cluster_part(&cluster, 1, 2, true);
    cluster_cut(&cluster, 1, 2);
    cluster_pass_ms(&cluster, 60000);
    retire(1, actor);
    cluster_part(&cluster, 1, 2, false);
    for (unsigned waited = 0; cluster_pipes(&cluster) == 0; waited++) {
        ck_assert_uint_lt(waited, 60000);
        cluster_pass_ms(&cluster, 1);
    }
    cluster.nodes[1].is_store_frozen = true;
    begin_connect(&client, 1);
    ck_assert(!await_output(&client, SETTLE_MS, &piece));
    cluster.nodes[1].is_store_frozen = false;
    ck_assert(await_output(&client, SETTLE_MS, &piece));
    cluster_pass_ms(&cluster, SETTLE_MS);
    ck_assert_uint_eq(count_of(1, "/a"), 1);
    drop(&client);
    keeper_cluster_close();
}
END_TEST

START_TEST(the_end_of_a_retired_node_s_connection_does_not_undo_a_deletion)
{
    struct client client = {.id = 'a', .expiry_s = DAY_S, .has_will = true, .will_delay_s = 600};
    open_cluster(2);
    ck_assert(!connect_to(&client, 0));
    const uint16_t actor = lose_node(0, &client, 1);
    const struct request deletion = {.kind = REQUEST_ACCESS,
                                     .access = {ACCESS_DELETE_SESSION, bytes_of_text("a")}};
    ck_assert_uint_eq(ask(1, deletion).error, 0);
    retire(1, actor);
    ck_assert_uint_eq(count_of(1, "/a"), 1);
    ck_assert(!visit(&client, 1));
    keeper_cluster_close();
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("server/mqtt_offline");
    suite_add(suite, a_short_session_expires_on_time);
    suite_add(suite, the_wait_for_connack_is_not_silence);
    suite_add(suite, a_connection_that_ends_while_its_successor_registers_leaves_the_will_to_it);
    suite_add(suite, a_session_survives_a_clock_that_jumps_ahead);
    suite_add(suite, a_session_that_ended_in_1970_counts_from_the_corrected_time);
    suite_add(suite, a_discarded_session_of_1970_does_not_come_back);
    suite_add(suite, a_connected_client_renews_its_record_before_a_jump_is_believed);
    suite_add(suite, a_jump_of_the_clock_neither_hastens_nor_loses_a_delayed_will);
    suite_add(suite, a_slow_member_does_not_hold_up_a_delayed_will);
    suite_add(suite, a_filter_from_after_a_clock_went_back_survives_the_old_session_beyond_a_cut);
    suite_add(suite, a_client_that_moves_waits_for_a_record_whose_cause_is_late);
    suite_add_loop(suite,
                   a_clean_start_discards_a_session_that_other_connections_resume_at_the_same_time,
                   0, 8);
    suite_add(suite, a_clean_start_spares_an_unknown_filter_that_may_be_later);
    suite_add(suite, a_clean_start_discards_an_unknown_filter_that_is_clearly_older);
    suite_add(suite, after_a_cut_a_clean_subscriber_skips_only_surely_older_messages);
    suite_add_loop(suite, a_receipt_counts_that_was_being_stored_when_the_client_came_back, 1, 3);
    suite_add(suite, a_receipt_counts_although_an_earlier_connection_has_a_higher_id);
    suite_add(suite, a_receipt_counts_although_all_records_of_its_connection_have_lower_ids);
    suite_add(suite, one_member_publishes_the_wills_of_a_retired_node);
    suite_add(suite, those_wills_wait_for_a_member_to_which_the_clients_may_have_moved);
    suite_add(suite, a_client_whose_first_record_is_being_stored_has_returned);
    suite_add(suite, the_end_of_a_retired_node_s_connection_does_not_undo_a_deletion);
    return check_main(suite);
}
