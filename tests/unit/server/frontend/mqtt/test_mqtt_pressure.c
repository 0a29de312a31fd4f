// Clients of a node that is congested, full or short of memory, and clients that cause that.

#include "proto/model/access/token.h"
#include "server/frontend/frontend.h"
#include "server/session/service_state.h"
#include "server/turn.h"
#include "tests/unit/allocated_bytes.h"
#include "tests/unit/check_main.h"
#include "tests/unit/server/given_access.h"
#include "tests/unit/server/retention/keeper_fixture.h"

#define BYTES(text) bytes_of(text, sizeof(text) - 1)
#define NODE (&cluster.nodes[0])

enum { CONNECT = 1, CONNACK, PUBLISH, PUBACK, SUBSCRIBE = 8, SUBACK, DISCONNECT = 14, TYPES = 16 };
enum { QOS_1 = 0x02, RETAIN = 0x01, BUSY = 0x89, QUOTA_EXCEEDED = 0x97, ROUND_MS = 20 };

// A client of MQTT 5.
struct client {
    struct frontend *frontend; // NULL: the connection has ended
    struct buffer unfed;
    struct buffer unread;
    bool acknowledges;
    uint16_t open_id; // of the last message that it has not acknowledged
    unsigned counts[TYPES];
    uint8_t codes[TYPES]; // of the last CONNACK, PUBACK, SUBACK and DISCONNECT
    bool has_session;
    uint8_t *values; // counts the messages by the number in their topic; may be NULL
};

static uint8_t filler[MIB];

static void append(struct buffer *out, struct bytes bytes)
{
    ck_assert_int_eq(buffer_append(out, bytes), 0);
}

static void append_text(struct buffer *out, struct bytes text)
{
    append(out, bytes_of((uint8_t[]){(uint8_t)(text.length >> 8), (uint8_t)text.length}, 2));
    append(out, text);
}

static void queue_packet(struct client *client, unsigned type, unsigned flags, struct bytes body)
{
    append(&client->unfed, bytes_of(&(uint8_t){(uint8_t)(type << 4 | flags)}, 1));
    size_t rest = body.length;
    do {
        const uint8_t digit = (uint8_t)(rest % 128 | (rest >= 128 ? 128 : 0));
        append(&client->unfed, bytes_of(&digit, 1));
    } while ((rest /= 128) > 0);
    append(&client->unfed, body);
}

static void queue_publish(struct client *client, unsigned flags, const char *topic, size_t length)
{
    struct buffer body = {0};
    append_text(&body, bytes_of_text(topic));
    append(&body, flags & QOS_1 ? BYTES("\0\1\0") : BYTES("\0"));
    append(&body, bytes_of(filler, length));
    queue_packet(client, PUBLISH, flags, buffer_bytes(&body));
    buffer_deinit(&body);
}

static void queue_subscribe(struct client *client, const char *filter)
{
    struct buffer body = {0};
    append(&body, BYTES("\0\1\0"));
    append_text(&body, bytes_of_text(filter));
    append(&body, BYTES("\1"));
    queue_packet(client, SUBSCRIBE, 2, buffer_bytes(&body));
    buffer_deinit(&body);
}

static void acknowledge(struct client *client)
{
    uint8_t id[2];
    store_be16(id, client->open_id);
    queue_packet(client, PUBACK, 0, bytes_of(id, sizeof id));
}

static void take_packet(struct client *client, uint8_t first, const uint8_t *body, size_t length)
{
    const unsigned type = first >> 4;
    client->counts[type]++;
    if (type == CONNACK) {
        client->has_session = body[0];
        client->codes[type] = body[1];
    } else if (type == PUBACK || type == DISCONNECT) {
        client->codes[type] = body[type == PUBACK ? 2 : 0];
    } else if (type == SUBACK) {
        client->codes[type] = body[length - 1];
    } else if (type == PUBLISH && (first & QOS_1)) {
        client->open_id = load_be16(body + 2 + load_be16(body));
        if (client->acknowledges) {
            acknowledge(client);
        }
        if (client->values) {
            client->values[strtoul((const char *)body + 2, NULL, 10)]++;
        }
    }
}

static void take_packets(struct client *client)
{
    const struct buffer *unread = &client->unread;
    size_t at = 0;
    while (at < unread->length) {
        size_t body = at + 1;
        size_t length = 0;
        unsigned shift = 0;
        do {
            length |= (size_t)(unread->data[body] & 127) << shift;
            shift += 7;
        } while (unread->data[body++] & 128);
        take_packet(client, unread->data[at], unread->data + body, length);
        at = body + length;
    }
    buffer_deinit(&client->unread);
}

static void drop(struct client *client)
{
    if (client->frontend) {
        FRONTEND_MQTT.close(client->frontend);
    }
    client->frontend = NULL;
    buffer_deinit(&client->unfed);
}

static void serve(struct client *client)
{
    struct iovec piece;
    size_t taken = 0;
    size_t wanted;
    if (client->unfed.length > 0) {
        const struct bytes bytes = buffer_bytes(&client->unfed);
        ck_assert_int_eq(FRONTEND_MQTT.feed(client->frontend, bytes, cluster.now, &taken, &wanted),
                         0);
        buffer_consume(&client->unfed, taken);
    }
    if (client->unfed.length == 0) {
        buffer_deinit(&client->unfed);
    }
    while (FRONTEND_MQTT.peek(client->frontend, &piece, 1) > 0) {
        append(&client->unread, bytes_of(piece.iov_base, piece.iov_len));
        FRONTEND_MQTT.sent(client->frontend, piece.iov_len);
    }
    take_packets(client);
    if (instant_reached(FRONTEND_MQTT.deadline(client->frontend), cluster.now) &&
        FRONTEND_MQTT.tick(client->frontend, cluster.now) < 0) {
        drop(client);
    }
}

static void run(struct client *clients, size_t count, unsigned ms)
{
    for (unsigned passed = 0; passed < ms; passed += ROUND_MS) {
        for (size_t i = 0; i < count; i++) {
            if (clients[i].frontend) {
                serve(&clients[i]);
            }
        }
        NODE->is_woken = true;
        cluster_pass_ms(&cluster, ROUND_MS);
    }
}

struct login {
    const char *id;
    bool is_persistent;
    bool is_clean;
    size_t will_length; // the topic is "will"; 0: none
    const char *password;
};

// The client has a Receive Maximum of 256.
static void begin(struct client *client, struct login login)
{
    const struct frontend_config config = {
        .service = NODE->service, .peer_name = "test", .owner = client, .is_local = true};
    struct buffer body = {0};
    *client = (struct client){0};
    append(&body, BYTES("\0\4MQTT\5"));
    const uint8_t flags = (login.will_length > 0 ? 0x0c : 0) | (login.password ? 0x40 : 0) |
                          (login.is_clean ? 0x02 : 0);
    append(&body, bytes_of((uint8_t[]){flags, 0, 0}, 3));
    append(&body, login.is_persistent ? BYTES("\x08\x21\1\0\x11\0\1\0\0") : BYTES("\3\x21\1\0"));
    append_text(&body, bytes_of_text(login.id ? login.id : ""));
    if (login.will_length > 0) {
        append(&body, BYTES("\0\0\4will"));
        append_text(&body, bytes_of(filler, login.will_length));
    }
    if (login.password) {
        append_text(&body, bytes_of_text(login.password));
    }
    queue_packet(client, CONNECT, 0, buffer_bytes(&body));
    buffer_deinit(&body);
    ck_assert_int_eq(FRONTEND_MQTT.open(&config, &client->frontend), 0);
}

// Returns the code of CONNACK.
static uint8_t try_connect(struct client *client, struct login login)
{
    begin(client, login);
    serve(client);
    for (unsigned round = 0; client->counts[CONNACK] == 0; round++) {
        ck_assert_uint_lt(round, 1000);
        run(client, 1, ROUND_MS);
    }
    return client->codes[CONNACK];
}

static void connect_as(struct client *client, struct login login)
{
    ck_assert_uint_eq(try_connect(client, login), 0);
}

static void close_all(struct client *clients, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        drop(&clients[i]);
    }
    keeper_cluster_close();
}

// Other producers have all the memory for produces.
static void set_congested(bool is_congested)
{
    const uint64_t bytes = 1024 * MIB;
    NODE->node->append_bytes_max = bytes;
    for (size_t i = 0; i < 2; i++) {
        atomic_fetch_add(&NODE->node->append_bytes[i], is_congested ? bytes : -bytes);
    }
}

static void set_full(bool is_full)
{
    disk_medium_set_free(NODE->log_medium, is_full ? 1 << 19 : 1 << 30);
}

// --- Memory ------------------------------------------------------------------------------------

START_TEST(the_messages_that_wait_for_a_congested_node_are_bounded)
{
    struct client client;
    keeper_cluster_open(1);
    set_congested(true);
    const size_t before = allocated_bytes();
    uint64_t taken_count = 0;
    for (unsigned i = 0; i < 100; i++) {
        connect_as(&client, (struct login){0});
        queue_publish(&client, 0, "large", MIB);
        run(&client, 1, ROUND_MS);
        taken_count += client.unfed.length == 0;
        drop(&client);
    }
    ck_assert_uint_le(allocated_bytes(), before + 24 * MIB);

    connect_as(&client, (struct login){0});
    queue_publish(&client, QOS_1, "small", 100);
    run(&client, 1, ROUND_MS);
    ck_assert_uint_eq(client.unfed.length, 0);
    queue_publish(&client, QOS_1, "large", MIB);
    run(&client, 1, 200);
    set_congested(false);
    run(&client, 1, 1000);
    ck_assert_uint_eq(client.counts[PUBACK], 2);
    ck_assert_uint_eq(count_of(0, "/large"), taken_count + 1);
    close_all(&client, 1);
}
END_TEST

START_TEST(the_connections_that_end_at_a_congested_node_are_bounded)
{
    struct client client;
    keeper_cluster_open(1);
    set_congested(true);
    uint64_t count = 0;
    for (; try_connect(&client, (struct login){0}) == 0; count++) {
        ck_assert_uint_lt(count, 20000);
        queue_publish(&client, 0, "small", 1);
        serve(&client);
        drop(&client);
    }
    ck_assert_uint_eq(client.codes[CONNACK], BUSY);
    drop(&client);
    set_congested(false);
    run(NULL, 0, 2000);
    ck_assert_uint_eq(count_of(0, "/small"), count);
    connect_as(&client, (struct login){0});
    close_all(&client, 1);
}
END_TEST

START_TEST(large_wills_are_bounded)
{
    enum { COUNT = 1000 };
    static struct client clients[COUNT];
    const struct login large = {.will_length = 60000};
    keeper_cluster_open(1);
    size_t count = 0;
    while (try_connect(&clients[count], large) == 0) {
        ck_assert_uint_lt(++count, COUNT - 1);
    }
    ck_assert_uint_eq(clients[count].codes[CONNACK], BUSY);
    drop(&clients[count]);
    connect_as(&clients[count], (struct login){.will_length = 100});
    drop(&clients[0]);
    run(NULL, 0, 1000);
    connect_as(&clients[0], large);
    close_all(clients, COUNT);
}
END_TEST

START_TEST(the_copies_of_a_large_record_are_bounded)
{
    enum { COUNT = 200, FILTERS = 1000 };
    static struct client clients[COUNT];
    const struct login login = {.id = "many", .is_persistent = true};
    keeper_cluster_open(1);
    connect_as(&clients[0], login);
    for (unsigned i = 0; i < FILTERS; i++) {
        char filter[1001];
        snprintf(filter, sizeof filter, "a/%0998u", i);
        queue_subscribe(&clients[0], filter);
    }
    run(clients, 1, 1000);
    ck_assert_uint_eq(clients[0].counts[SUBACK], FILTERS);

    const size_t before = allocated_bytes();
    for (size_t i = 1; i < COUNT; i++) {
        begin(&clients[i], login);
        if (i % 20 == 0) {
            run(clients, COUNT, ROUND_MS);
            ck_assert_uint_le(allocated_bytes(), before + 100 * MIB);
        }
    }
    run(clients, COUNT, 1000);
    for (size_t i = 0; i < COUNT; i++) {
        drop(&clients[i]);
    }
    run(NULL, 0, 1000);
    connect_as(&clients[0], login);
    ck_assert(clients[0].has_session);
    close_all(clients, COUNT);
}
END_TEST

START_TEST(stalled_subscribers_leave_the_retained_values_to_others)
{
    enum { STALLED = 40, VALUES = 20000 };
    static struct client clients[STALLED + 1];
    static uint8_t values[2][VALUES];
    struct client *other = &clients[STALLED];
    keeper_cluster_open(1);
    connect_as(other, (struct login){0});
    for (unsigned i = 0; i < VALUES; i++) {
        char topic[16];
        snprintf(topic, sizeof topic, "%u/", i);
        queue_publish(other, QOS_1 | RETAIN, topic, 300);
    }
    run(other, 1, 1000);
    ck_assert_uint_eq(other->counts[PUBACK], VALUES);
    for (size_t i = 0; i < STALLED; i++) {
        connect_as(&clients[i], (struct login){0});
        clients[i].values = i == 0 ? values[0] : NULL;
        queue_subscribe(&clients[i], "#");
        run(clients, i + 1, 3 * ROUND_MS);
    }
    run(clients, STALLED, 5000);

    other->values = values[1];
    other->acknowledges = true;
    queue_subscribe(other, "#");
    run(clients, STALLED + 1, 10000);
    ck_assert_uint_eq(other->counts[PUBLISH], VALUES);

    clients[0].acknowledges = true;
    for (uint16_t last = clients[0].open_id; last > 0; last--) {
        clients[0].open_id = last;
        acknowledge(&clients[0]);
    }
    run(clients, 1, 10000);
    for (unsigned i = 0; i < VALUES; i++) {
        ck_assert_msg(values[0][i] == 1 && values[1][i] == 1, "the value %u", i);
    }
    queue_publish(other, QOS_1, "0/", 1);
    run(clients, STALLED + 1, 200);
    ck_assert_uint_eq(values[0][0], 2);
    close_all(clients, STALLED + 1);
}
END_TEST

// --- A full disk -------------------------------------------------------------------------------

START_TEST(a_disconnect_on_a_full_disk_cancels_the_will)
{
    struct client clients[2];
    keeper_cluster_open(1);
    connect_as(&clients[0], (struct login){.id = "clean", .will_length = 1});
    connect_as(&clients[1], (struct login){.id = "lost", .will_length = 1});
    set_full(true);
    queue_packet(&clients[0], DISCONNECT, 0, BYTES(""));
    drop(&clients[1]);
    run(clients, 2, 12000);
    ck_assert_uint_eq(count_of(0, "/will"), 0);
    set_full(false);
    run(clients, 2, 12000);
    ck_assert_uint_eq(count_of(0, "/will"), 1);
    cluster_node_close(&cluster, 0);
    keeper_node_open(0);
    ck_assert_int_eq(FRONTEND_MQTT.start(NODE->service, NULL), 0);
    run(clients, 2, 12000);
    ck_assert_uint_eq(count_of(0, "/will"), 1);
    close_all(clients, 2);
}
END_TEST

START_TEST(a_disconnect_on_a_full_disk_can_end_the_session)
{
    const struct login login = {.id = "a", .is_persistent = true};
    struct client client;
    keeper_cluster_open(1);
    connect_as(&client, login);
    set_full(true);
    queue_packet(&client, DISCONNECT, 0, BYTES("\0\5\x11\0\0\0\0"));
    run(&client, 1, 1000);
    set_full(false);
    run(&client, 1, 12000);
    connect_as(&client, login);
    ck_assert(!client.has_session);
    close_all(&client, 1);
}
END_TEST

START_TEST(a_client_returns_at_once_after_a_disconnect_on_a_full_disk)
{
    struct client client;
    keeper_cluster_open(1);
    connect_as(&client, (struct login){.id = "a", .is_persistent = true, .will_length = 1});
    set_full(true);
    queue_packet(&client, DISCONNECT, 0, BYTES(""));
    run(&client, 1, 100);
    begin(&client, (struct login){.id = "a", .is_persistent = true});
    run(&client, 1, 1000);
    ck_assert(client.has_session);
    set_full(false);
    run(&client, 1, 12000);
    ck_assert_ptr_nonnull(client.frontend);
    ck_assert_uint_eq(count_of(0, "/will"), 0);
    close_all(&client, 1);
}
END_TEST

START_TEST(a_record_that_is_put_off_does_not_block_the_input)
{
    struct client client;
    keeper_cluster_open(1);
    connect_as(&client, (struct login){.id = "a", .is_persistent = true});
    queue_subscribe(&client, "b");
    run(&client, 1, 100);
    produce_to(0, "/b", 1, 1);
    set_congested(true);
    run(&client, 1, 2000);
    ck_assert_uint_eq(client.counts[PUBLISH], 1);
    set_full(true);
    run(&client, 1, 100);
    set_congested(false);
    queue_subscribe(&client, "b");
    run(&client, 1, 1000);
    ck_assert_uint_eq(client.counts[SUBACK], 2);
    close_all(&client, 1);
}
END_TEST

// Makes a token that only reads, and another that also produces.
static void give_tokens(char passwords_out[2][TOKEN_TEXT_LENGTH + 1])
{
    const struct rights_list all = {.entries = {rights_entry(BYTES("**"))}, .count = 1};
    struct given_token tokens[] = {{.rights.read = all}, {.rights = {.read = all, .produce = all}}};
    for (uint8_t i = 0; i < 2; i++) {
        const uint8_t token[TOKEN_LENGTH] = {i};
        token_format(token, passwords_out[i]);
        ck_assert_int_eq(sha256(bytes_of(token, sizeof token), tokens[i].hash), 0);
    }
    give_access(NODE->node, false, false, tokens, 2);
}

// Subscribes to ten long filters, and leaves. Returns the last code.
static uint8_t visit_as(struct login login)
{
    struct client client;
    uint8_t code = try_connect(&client, login);
    for (unsigned i = 0; code == 0 && i < 10; i++) {
        char filter[1001];
        snprintf(filter, sizeof filter, "%01000u", i);
        queue_subscribe(&client, filter);
    }
    run(&client, 1, 100);
    drop(&client);
    run(NULL, 0, 100);
    return code != 0 ? code : client.codes[SUBACK];
}

START_TEST(a_token_that_only_reads_cannot_fill_the_disk_with_sessions)
{
    char passwords[2][TOKEN_TEXT_LENGTH + 1];
    char id[16] = "0";
    struct login login = {.id = id, .is_persistent = true, .password = passwords[0]};
    keeper_cluster_open(1);
    give_tokens(passwords);
    disk_medium_set_free(NODE->log_medium, 32 * MIB); // each of two loops has a quota of 1 MiB
    login.is_clean = true;
    for (unsigned i = 0; i < 200; i++) {
        ck_assert_uint_eq(visit_as(login), 1);
    }
    unsigned count = 0;
    while (visit_as(login) == 1) {
        ck_assert_uint_lt(++count, 110);
        snprintf(id, sizeof id, "%u", count);
    }
    ck_assert_uint_gt(count, 80);
    login.id = "new";
    ck_assert_uint_eq(visit_as(login), QUOTA_EXCEEDED);

    struct client client;
    connect_as(&client, (struct login){.id = "0", .is_persistent = true, .password = passwords[0]});
    ck_assert(client.has_session);
    memset(filler, 'x', 1000);
    queue_subscribe(&client, (const char *)filler);
    run(&client, 1, 100);
    ck_assert_uint_eq(client.codes[SUBACK], QUOTA_EXCEEDED);
    drop(&client);
    ck_assert_uint_eq(visit_as((struct login){"1", true, true, .password = passwords[0]}), 1);
    ck_assert_uint_eq(visit_as((struct login){"brief", .password = passwords[0]}), 1);
    ck_assert_uint_eq(visit_as((struct login){"producer", true, .password = passwords[1]}), 1);
    skip_ms(DAY_MS);
    give_tokens(passwords);
    ck_assert_uint_eq(visit_as(login), 1);
    keeper_cluster_close();
}
END_TEST

// --- Refusals ----------------------------------------------------------------------------------

START_TEST(a_node_that_does_not_know_the_tokens_refuses_nothing_for_good)
{
    struct client clients[2];
    keeper_cluster_open(1);
    connect_as(&clients[0], (struct login){0});
    connect_as(&clients[1], (struct login){0});
    give_access(NODE->node, false, true, NULL, 0);
    service_adopt_access(NODE->service);
    queue_publish(&clients[0], QOS_1, "a", 1);
    queue_subscribe(&clients[1], "a");
    for (size_t i = 0; i < 2; i++) {
        serve(&clients[i]);
        ck_assert_uint_eq(clients[i].counts[PUBACK] + clients[i].counts[SUBACK], 0);
        ck_assert_uint_eq(clients[i].codes[DISCONNECT], BUSY);
    }
    close_all(clients, 2);
}
END_TEST

static unsigned lines_count;

static void count_line(void *context, enum log_level level, const char *part, const char *format,
                       ...)
{
    lines_count += strcmp(part, "mqtt") == 0;
}

START_TEST(refused_filters_are_logged_at_a_bounded_rate)
{
    struct client client;
    keeper_cluster_open(1);
    NODE->service->env.log = count_line;
    connect_as(&client, (struct login){0});
    for (unsigned i = 0; i < 1000; i++) {
        queue_subscribe(&client, "$share/group/a");
    }
    run(&client, 1, 100);
    ck_assert_uint_eq(client.counts[SUBACK], 1000);
    ck_assert(lines_count >= 1 && lines_count <= 10);
    close_all(&client, 1);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("server/mqtt_pressure");
    suite_add(suite, the_messages_that_wait_for_a_congested_node_are_bounded);
    suite_add(suite, the_connections_that_end_at_a_congested_node_are_bounded);
    suite_add(suite, large_wills_are_bounded);
    suite_add(suite, the_copies_of_a_large_record_are_bounded);
    suite_add(suite, stalled_subscribers_leave_the_retained_values_to_others);
    suite_add(suite, a_disconnect_on_a_full_disk_cancels_the_will);
    suite_add(suite, a_disconnect_on_a_full_disk_can_end_the_session);
    suite_add(suite, a_client_returns_at_once_after_a_disconnect_on_a_full_disk);
    suite_add(suite, a_record_that_is_put_off_does_not_block_the_input);
    suite_add(suite, a_token_that_only_reads_cannot_fill_the_disk_with_sessions);
    suite_add(suite, a_node_that_does_not_know_the_tokens_refuses_nothing_for_good);
    suite_add(suite, refused_filters_are_logged_at_a_bounded_rate);
    return check_main(suite);
}
