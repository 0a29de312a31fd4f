// An operator lists and deletes sessions whose records the tests store themselves.

#include <stdio.h>

#include "proto/model/mqtt/session_record.h"
#include "proto/model/mqtt/session_row.h"
#include "proto/model/removal/removal.h"
#include "tests/unit/check_main.h"
#include "tests/unit/server/retention/keeper_fixture.h"

enum { MANY = 1200 };

static uint64_t now_at(unsigned index)
{
    return service_wall_ms(cluster.nodes[index].service);
}

static uint16_t actor_of(unsigned index)
{
    return node_identity(cluster.nodes[index].node)->actor;
}

// Submits the request in a new session, which the caller closes after it has used the item.
static struct session *submit(unsigned index, struct request request, enum protocol protocol)
{
    struct cluster_node *node = &cluster.nodes[index];
    struct session *session;
    request.id = 1;
    ck_assert_int_eq(session_open(node->service, node, &session), 0);
    session_set_protocol(session, protocol);
    session_set_administrator(session);
    ck_assert_int_eq(session_submit(session, &request, cluster.now), 0);
    node->is_woken = true;
    return session;
}

static struct reply await_reply(struct session *session)
{
    struct session_item item;
    cluster_settle(&cluster);
    for (unsigned waited = 0; !session_take(session, &item); waited++) {
        ck_assert_uint_lt(waited, 500);
        cluster_pass_ms(&cluster, 10);
    }
    return item.head;
}

static void add_record(struct buffer *events, unsigned index, const char *client_id,
                       struct session_record record)
{
    struct session_key key;
    record.client_id = bytes_of_text(client_id);
    if (record.keep_until_ms == 0) {
        record.keep_until_ms = now_at(index) + 2 * DAY_MS + record.expiry_s * UINT64_C(1000);
    }
    ck_assert_int_eq(session_key_init(&key, record.client_id), 0);
    ck_assert_int_eq(session_record_append(events, &record, &key, actor_of(index), now_at(index)),
                     0);
}

static struct event_id store_events(unsigned index, struct buffer *events, uint32_t count)
{
    const struct request request = {
        .kind = REQUEST_PRODUCE,
        .produce = {.events = buffer_bytes(events), .events_count = count, .replicas = 1}};
    struct session *session = submit(index, request, PROTOCOL_MQTT);
    const struct reply reply = await_reply(session);
    ck_assert_int_eq(reply.kind, REPLY_PRODUCED);
    session_close(session);
    buffer_deinit(events);
    return reply.produced.first;
}

static struct event_id store_record(unsigned index, const char *client_id,
                                    struct session_record record)
{
    struct buffer events = {0};
    add_record(&events, index, client_id, record);
    return store_events(index, &events, 1);
}

static struct session_record ended_at(unsigned index, uint32_t expiry_s)
{
    return (struct session_record){
        .state = RECORD_ENDED, .ended_ms = now_at(index), .expiry_s = expiry_s};
}

static struct request request_of(enum access_request_kind which, const char *name)
{
    return (struct request){.kind = REQUEST_ACCESS, .access = {which, bytes_of_text(name)}};
}

static uint32_t delete_at(unsigned index, const char *client_id)
{
    return ask(index, request_of(ACCESS_DELETE_SESSION, client_id)).error;
}

static struct {
    struct buffer bytes;
    struct session_row rows[MANY];
    unsigned pages;
} listed;

// Fills `listed`, and returns the number of its rows.
static unsigned list_at(unsigned index)
{
    char next[SESSION_KEY_LENGTH + 1] = "";
    buffer_clear(&listed.bytes);
    listed.pages = 0;
    do {
        struct session *session = submit(index, request_of(ACCESS_SESSIONS, next), PROTOCOL_NATIVE);
        const struct reply reply = await_reply(session);
        ck_assert_int_eq(reply.kind, REPLY_ACCESS);
        ck_assert_int_eq(buffer_append(&listed.bytes, reply.access.rows), 0);
        snprintf(next, sizeof next, "%.*s", (int)reply.access.text.length, reply.access.text.data);
        session_close(session);
        ck_assert_uint_lt(++listed.pages, 100);
    } while (next[0] != '\0');
    unsigned count = 0;
    for (struct bytes rest = buffer_bytes(&listed.bytes); rest.length > 0; count++) {
        ck_assert_uint_lt(count, MANY);
        ck_assert_int_eq(session_row_next(&rest, &listed.rows[count]), 0);
    }
    return count;
}

static void part_nodes(bool is_parted)
{
    cluster_part(&cluster, 0, 1, is_parted);
    if (is_parted) {
        cluster_cut(&cluster, 0, 1);
    }
    cluster_pass_ms(&cluster, 10000);
}

START_TEST(a_session_is_listed_until_it_expires)
{
    keeper_cluster_open(1);
    ck_assert_uint_eq(list_at(0), 0);
    const uint64_t began_ms = now_at(0);
    struct session_record record = {.login.name = bytes_of_text("doors"),
                                    .address = bytes_of_text("10.0.0.5:80")};
    record.connection = store_record(0, "door", record);
    cluster_pass_ms(&cluster, 5000);
    record.connected_ms = began_ms;
    store_record(0, "door", record);
    ck_assert_uint_eq(list_at(0), 1);
    const struct session_row *row = &listed.rows[0];
    ck_assert(bytes_equal(row->client_id, bytes_of_text("door")));
    ck_assert(bytes_equal(row->token, record.login.name));
    ck_assert(bytes_equal(row->address, record.address) && row->actor == actor_of(0));
    ck_assert(row->is_connected && row->since_ms == began_ms && row->expires_ms == 0);

    record = ended_at(0, 60);
    store_record(0, "door", record);
    store_record(0, "visitor", ended_at(0, 0));
    ck_assert_uint_eq(list_at(0), 1);
    ck_assert(!row->is_connected && row->since_ms == record.ended_ms);
    ck_assert_uint_eq(row->expires_ms, record.ended_ms + 60000);
    skip_ms(61000);
    ck_assert_uint_eq(list_at(0), 0);
    ck_assert_uint_eq(delete_at(0, "door"), WIRE_NOT_FOUND);
    keeper_cluster_close();
}
END_TEST

START_TEST(the_end_of_an_abandoned_connection_does_not_hide_its_successor)
{
    keeper_cluster_open(2);
    struct session_record end = ended_at(0, 0);
    end.connection = store_record(0, "door", (struct session_record){0});
    store_record(1, "door", (struct session_record){0});
    store_record(0, "door", end);
    for (unsigned index = 0; index < 2; index++) {
        ck_assert_uint_eq(list_at(index), 1);
        ck_assert(listed.rows[0].is_connected && listed.rows[0].actor == actor_of(1));
    }
    keeper_cluster_close();
}
END_TEST

START_TEST(a_fast_clock_ends_no_session_early)
{
    keeper_cluster_open(2);
    store_record(0, "door", ended_at(0, 20));
    cluster.nodes[0].clock_ahead_ms += HOUR_MS;
    cluster_pass_ms(&cluster, 5000);
    store_record(1, "gate", ended_at(1, 20));
    ck_assert(list_at(0) == 2 && list_at(1) == 2);
    cluster_pass_ms(&cluster, 25000);
    ck_assert_uint_eq(list_at(0), 0);
    keeper_cluster_close();
}
END_TEST

// With three names for each session, a page of 1,000 names ends inside a session.
START_TEST(pages_have_each_session_once)
{
    keeper_cluster_open(3);
    for (unsigned index = 0; index < 3; index++) {
        struct buffer events = {0};
        for (unsigned i = 0; i < MANY; i++) {
            char client_id[16];
            snprintf(client_id, sizeof client_id, "%u", i);
            add_record(&events, index, client_id, (struct session_record){0});
        }
        store_events(index, &events, MANY);
        cluster_pass_ms(&cluster, 1000);
    }
    ck_assert_uint_eq(list_at(0), MANY);
    ck_assert_uint_eq(listed.pages, 4);
    bool is_seen[MANY] = {0};
    for (const struct session_row *row = listed.rows; row < listed.rows + MANY; row++) {
        unsigned number = 0;
        for (size_t i = 0; i < row->client_id.length; i++) {
            number = 10 * number + row->client_id.data[i] - '0';
        }
        ck_assert(number < MANY && !is_seen[number] && row->actor == actor_of(2));
        is_seen[number] = true;
    }
    keeper_cluster_close();
}
END_TEST

// Unlike the keeper, it needs no read.
static void remove_record(struct event_id id)
{
    struct removal removal = {.names = {.text = bytes_of_text(SESSIONS_PREFIX "**")}};
    struct buffer data = {0};
    ck_assert_int_eq(position_add(&removal.position, id.actor, id.counter, id.counter), 0);
    ck_assert_int_eq(removal_encode(&removal, &data), 0);
    cluster_append_system(&cluster, 0, REMOVALS_NAMESPACE, buffer_bytes(&data));
    buffer_deinit(&data);
    removal_deinit(&removal);
}

START_TEST(a_record_that_is_replaced_during_the_list_keeps_its_session_in_it)
{
    keeper_cluster_open(1);
    struct session_record record = {0};
    record.connection = store_record(0, "door", record);
    ck_assert_uint_eq(list_at(0), 1);
    struct cluster_node *node = &cluster.nodes[0];
    node->read_ms = 3000;
    node->next_read = cluster.now;
    uint64_t steps = node->read_steps;
    struct session *session = submit(0, request_of(ACCESS_SESSIONS, ""), PROTOCOL_NATIVE);
    cluster_settle(&cluster);
    ck_assert_uint_eq(node->read_steps, steps + 1); // it has the names
    store_record(0, "door", record);
    remove_record(record.connection);
    node->read_ms = 0;
    const struct reply reply = await_reply(session);
    ck_assert(reply.kind == REPLY_ACCESS && reply.access.rows.length > 0);
    session_close(session);
    keeper_cluster_close();
}
END_TEST

START_TEST(a_deletion_reaches_all_nodes_and_leaves_other_sessions)
{
    keeper_cluster_open(2);
    store_record(0, "door", ended_at(0, 3600));
    store_record(0, "door2", ended_at(0, 3600));
    ck_assert_uint_eq(delete_at(1, "doo"), WIRE_NOT_FOUND);
    ck_assert_uint_eq(delete_at(1, "door"), 0);
    ck_assert_uint_eq(delete_at(0, "door"), WIRE_NOT_FOUND);
    ck_assert_uint_eq(list_at(0), 1);
    ck_assert(bytes_equal(listed.rows[0].client_id, bytes_of_text("door2")));
    store_record(0, "door", (struct session_record){0});
    ck_assert_uint_eq(list_at(1), 2);
    keeper_cluster_close();
}
END_TEST

START_TEST(a_late_record_of_the_connection_does_not_undo_a_deletion)
{
    keeper_cluster_open(1);
    struct session_record record = {.expiry_s = 3600};
    record.connection = store_record(0, "door", record);
    ck_assert_uint_eq(delete_at(0, "door"), 0);
    store_record(0, "door", record);
    cluster_pass_ms(&cluster, 70000);
    ck_assert_uint_eq(count_of(0, SESSIONS_PREFIX "**"), 2); // the first record has gone
    ck_assert_uint_eq(list_at(0), 0);
    keeper_cluster_close();
}
END_TEST

START_TEST(a_deletion_outlives_every_record)
{
    keeper_cluster_open(1);
    store_record(0, "door", (struct session_record){.keep_until_ms = now_at(0) + 40 * DAY_MS});
    store_record(0, "gate", (struct session_record){0});
    ck_assert(delete_at(0, "door") == 0 && delete_at(0, "gate") == 0);
    const unsigned days[] = {31, 2, 8};
    const unsigned records[] = {3, 2, 0};
    for (unsigned i = 0; i < 3; i++) {
        skip_ms(days[i] * DAY_MS);
        cluster_pass_ms(&cluster, 70000);
        ck_assert_uint_eq(count_of(0, SESSIONS_PREFIX "**"), records[i]);
        ck_assert_uint_eq(list_at(0), 0);
    }
    keeper_cluster_close();
}
END_TEST

START_TEST(a_node_that_is_cut_off_deletes_and_names_the_other)
{
    keeper_cluster_open(2);
    struct session_record record = {.expiry_s = 3600};
    record.connection = store_record(1, "door", record);
    part_nodes(true);
    struct session *session = submit(0, request_of(ACCESS_DELETE_SESSION, "door"), PROTOCOL_NATIVE);
    const struct reply reply = await_reply(session);
    ck_assert(reply.kind == REPLY_ACCESS && reply.access.rows.length == 2);
    ck_assert_uint_eq(load_be16(reply.access.rows.data), actor_of(1));
    session_close(session);
    store_record(1, "door", record);
    ck_assert(list_at(0) == 0 && list_at(1) == 1);
    part_nodes(false);
    ck_assert(list_at(0) == 0 && list_at(1) == 0);
    keeper_cluster_close();
}
END_TEST

START_TEST(wrong_names_are_refused)
{
    char too_long[CLIENT_ID_BYTES_MAX + 2] = "";
    memset(too_long, 'x', sizeof too_long - 1);
    keeper_cluster_open(1);
    ck_assert_uint_eq(delete_at(0, ""), WIRE_INVALID_ARGUMENT);
    ck_assert_uint_eq(delete_at(0, too_long), WIRE_INVALID_ARGUMENT);
    ck_assert_uint_eq(delete_at(0, too_long + 1), WIRE_NOT_FOUND);
    ck_assert_uint_eq(ask(0, request_of(ACCESS_SESSIONS, "door")).error, WIRE_INVALID_ARGUMENT);
    keeper_cluster_close();
}
END_TEST

START_TEST(a_node_stops_while_it_reads)
{
    keeper_cluster_open(1);
    store_record(0, "door", (struct session_record){0});
    cluster.nodes[0].read_ms = 100;
    session_close(submit(0, request_of(ACCESS_DELETE_SESSION, "door"), PROTOCOL_NATIVE));
    cluster_settle(&cluster);
    cluster.nodes[0].read_ms = 0;
    cluster.nodes[0].next_read = cluster.now;
    cluster_node_close(&cluster, 0);
    keeper_node_open(0);
    cluster_pass_ms(&cluster, 3000);
    ck_assert_uint_eq(list_at(0), 1);
    keeper_cluster_close();
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("mqtt_sessions");
    suite_add(suite, a_session_is_listed_until_it_expires);
    suite_add(suite, the_end_of_an_abandoned_connection_does_not_hide_its_successor);
    suite_add(suite, a_fast_clock_ends_no_session_early);
    suite_add(suite, pages_have_each_session_once);
    suite_add(suite, a_record_that_is_replaced_during_the_list_keeps_its_session_in_it);
    suite_add(suite, a_deletion_reaches_all_nodes_and_leaves_other_sessions);
    suite_add(suite, a_late_record_of_the_connection_does_not_undo_a_deletion);
    suite_add(suite, a_deletion_outlives_every_record);
    suite_add(suite, a_node_that_is_cut_off_deletes_and_names_the_other);
    suite_add(suite, wrong_names_are_refused);
    suite_add(suite, a_node_stops_while_it_reads);
    return check_main(suite);
}
