// What members say of access when they connect: who must not serve clients yet, and who may not
// stay.

#include "proto/model/access/access_event.h"
#include "proto/model/access/derived_token.h"
#include "proto/model/access/rights.h"
#include "server/cluster/cluster_state.h"
#include "server/turn.h"
#include "tests/unit/check_main.h"
#include "tests/unit/server/cluster_fixture.h"

enum { NODES = 2 };

static const char SECRET[] = "a secret that all members know";

enum client { NOBODY, ADMINISTRATOR, WITH_TOKEN };

static struct cluster_fixture fixture;
static uint8_t token[TOKEN_LENGTH]; // the last that was made
static uint64_t next_id;

// The code of the error; 0: it is done.
static uint32_t ask(unsigned index, struct request request, enum client client)
{
    struct cluster_node *node = &fixture.nodes[index];
    struct session *session;
    struct session_item item;
    service_adopt_access(node->service); // as for each client that comes
    ck_assert_int_eq(session_open(node->service, node, &session), 0);
    if (client == ADMINISTRATOR) {
        session_set_administrator(session);
    } else if (client == WITH_TOKEN) {
        ck_assert_int_eq(session_set_token(session, bytes_of(token, sizeof token)), 0);
    }
    request.id = ++next_id;
    ck_assert_int_eq(session_submit(session, &request, fixture.now), 0);
    node->is_woken = true;
    for (unsigned waited = 0; !session_take(session, &item); waited++) {
        ck_assert_uint_lt(waited, 1000);
        cluster_pass_ms(&fixture, 10);
    }
    if (item.head.kind == REPLY_ACCESS && item.head.access.token.length == sizeof token) {
        memcpy(token, item.head.access.token.data, sizeof token);
    }
    session_close(session);
    return item.head.kind == REPLY_ERROR ? item.head.error.code : 0;
}

static void change_access(unsigned index, enum access_request_kind which)
{
    const struct request request = {.kind = REQUEST_ACCESS, .access = {.which = which}};
    ck_assert_uint_eq(ask(index, request, ADMINISTRATOR), 0);
}

static void add_token(unsigned index, uint64_t expires_ms)
{
    struct rights rights = {.is_admin = true};
    struct buffer encoded = {0};
    ck_assert_int_eq(rights_encode(&rights, &encoded), 0);
    const struct request request = {
        .kind = REQUEST_ACCESS,
        .access = {ACCESS_ADD, bytes_of_text("late"), buffer_bytes(&encoded), expires_ms},
    };
    ck_assert_uint_eq(ask(index, request, ADMINISTRATOR), 0);
    buffer_deinit(&encoded);
}

// How a client without a token is answered.
static uint32_t status(unsigned index)
{
    return ask(index, (struct request){.kind = REQUEST_STATUS}, NOBODY);
}

static void await_member(unsigned index)
{
    for (unsigned waited = 0; !atomic_load(&fixture.nodes[index].node->view.may_produce);
         waited++) {
        ck_assert_uint_lt(waited, 200);
        cluster_pass_ms(&fixture, 100);
    }
}

static void open_all(const char *secret)
{
    for (unsigned i = 0; i < NODES; i++) {
        cluster_node_open(&fixture, i, 0, secret);
    }
    for (unsigned i = 0; i < NODES; i++) {
        await_member(i);
    }
}

START_TEST(another_cluster_closes_nobody)
{
    cluster_fixture_init(&fixture, NODES, test_seed());
    cluster_part(&fixture, 0, 1, true);
    fixture.nodes_count = 1; // the first founds one alone
    cluster_node_open(&fixture, 0, 0, SECRET);
    fixture.nodes_count = NODES;
    cluster_node_open(&fixture, 1, 7, SECRET); // the second is in one
    for (unsigned i = 0; i < NODES; i++) {
        await_member(i);
        cluster_produce(&fixture, i, 1, 10); // so that neither gives way
    }
    change_access(0, ACCESS_ON);
    cluster_part(&fixture, 0, 1, false);
    cluster_pass_ms(&fixture, 10000);
    ck_assert_uint_eq(status(0), WIRE_DENIED);
    ck_assert_uint_eq(status(1), 0);
    cluster_fixture_deinit(&fixture);
}
END_TEST

// An ON comes to the first node from elsewhere, by somebody who held what `known` covers.
static void bring_on(const struct version_vector *known)
{
    struct buffer cursor = {0};
    struct buffer data = {0};
    ck_assert_int_eq(version_vector_encode(known, &cursor), 0);
    const struct access_event on = {
        .kind = ACCESS_SWITCHED_ON, .about = {{9}}, .cursor = buffer_bytes(&cursor)};
    ck_assert_int_eq(access_event_encode(&on, &data), 0);
    const struct event_id id = {.counter = 1, .actor = node_actor(fixture.nodes[0].node)};
    ck_assert_int_eq(cluster_access_take_event(&fixture.nodes[0].service->cluster->access,
                                               bytes_of_text(ACCESS_NAMESPACE), id,
                                               buffer_bytes(&data)),
                     0);
    fixture.nodes[0].is_woken = true;
    cluster_settle(&fixture);
    buffer_deinit(&cursor);
    buffer_deinit(&data);
}

START_TEST(a_member_that_was_away_serves_nobody_until_it_knows_all_tokens)
{
    cluster_fixture_init(&fixture, NODES, test_seed());
    open_all(SECRET);
    change_access(0, ACCESS_ON);
    cluster_pass_ms(&fixture, 1000);
    ck_assert_uint_eq(status(1), WIRE_DENIED);
    cluster_part(&fixture, 0, 1, true);
    cluster_cut(&fixture, 0, 1);
    add_token(0, 0);
    ck_assert_uint_eq(status(1), WIRE_DENIED); // by what it knows
    fixture.nodes[1].is_store_frozen = true;   // what comes is not in its log yet
    cluster_part(&fixture, 0, 1, false);
    cluster_pass_ms(&fixture, 2000);
    ck_assert_uint_eq(status(1), WIRE_BUSY);
    cluster_part(&fixture, 0, 1, true);
    cluster_cut(&fixture, 0, 1);
    cluster_pass_ms(&fixture, 10);
    ck_assert_uint_eq(status(1), WIRE_DENIED); // alone again
    cluster_part(&fixture, 0, 1, false);
    cluster_pass_ms(&fixture, 2000);
    ck_assert_uint_eq(status(1), WIRE_BUSY);
    fixture.nodes[1].is_store_frozen = false;
    cluster_pass_ms(&fixture, 1000);
    ck_assert_uint_eq(status(1), WIRE_DENIED);
    ck_assert_uint_eq(status(0), WIRE_DENIED);
    cluster_fixture_deinit(&fixture);
}
END_TEST

// Cuts the link, and lets the first node say hello again. The answer is held back.
static void stall_greeting(void)
{
    cluster_part(&fixture, 0, 1, true);
    cluster_cut(&fixture, 0, 1);
    fixture.are_parted[0][1] = false;
    for (unsigned waited = 0; cluster_pipes(&fixture) == 0; waited++) {
        ck_assert_uint_lt(waited, 1000);
        cluster_pass_ms(&fixture, 10);
    }
}

START_TEST(a_token_change_during_the_greeting_closes_the_member_that_was_away)
{
    cluster_fixture_init(&fixture, NODES, test_seed());
    open_all(SECRET);
    change_access(0, ACCESS_ON);
    cluster_pass_ms(&fixture, 1000);
    stall_greeting();
    add_token(0, 0);
    fixture.nodes[1].is_store_frozen = true;
    cluster_part(&fixture, 0, 1, false);
    cluster_pass_ms(&fixture, 2000);
    ck_assert_uint_eq(status(1), WIRE_BUSY);
    fixture.nodes[1].is_store_frozen = false;
    cluster_pass_ms(&fixture, 1000);
    ck_assert_uint_eq(status(1), WIRE_DENIED);
    cluster_fixture_deinit(&fixture);
}
END_TEST

START_TEST(turning_access_on_ends_a_wait_for_events_that_are_lost)
{
    struct version_vector lost = {0};
    cluster_fixture_init(&fixture, 1, test_seed());
    cluster_node_open(&fixture, 0, 0, NULL);
    await_member(0);
    add_token(0, 0);
    ck_assert_int_eq(version_vector_set(&lost, 9, 1000), 0);
    bring_on(&lost);
    ck_assert_uint_eq(status(0), WIRE_BUSY);
    change_access(0, ACCESS_ON);
    ck_assert_uint_eq(status(0), WIRE_DENIED);
    ck_assert_uint_eq(ask(0, (struct request){.kind = REQUEST_STATUS}, WITH_TOKEN), 0);
    version_vector_deinit(&lost);
    cluster_fixture_deinit(&fixture);
}
END_TEST

START_TEST(a_token_expires_also_where_the_log_is_only_read)
{
    const struct request status_request = {.kind = REQUEST_STATUS};
    cluster_fixture_init(&fixture, 1, test_seed());
    cluster_node_open(&fixture, 0, 0, NULL);
    await_member(0);
    add_token(0, fixture.wall_ms + 5000);
    change_access(0, ACCESS_ON);
    cluster_node_close(&fixture, 0);
    fixture.nodes[0].only_reads = true;
    cluster_node_open(&fixture, 0, 0, NULL);
    ck_assert_uint_eq(ask(0, status_request, WITH_TOKEN), 0);
    cluster_pass_ms(&fixture, 5000);
    ck_assert_uint_eq(ask(0, status_request, WITH_TOKEN), WIRE_DENIED);
    cluster_fixture_deinit(&fixture);
}
END_TEST

START_TEST(a_token_expires_also_where_the_cluster_has_failed)
{
    const struct request status_request = {.kind = REQUEST_STATUS};
    cluster_fixture_init(&fixture, 1, test_seed());
    cluster_node_open(&fixture, 0, 0, NULL);
    await_member(0);
    add_token(0, fixture.wall_ms + 5000);
    change_access(0, ACCESS_ON);
    cluster_fail(fixture.nodes[0].service->cluster, "a test");
    ck_assert_uint_eq(ask(0, status_request, WITH_TOKEN), 0);
    cluster_pass_ms(&fixture, 5000);
    ck_assert_uint_eq(ask(0, status_request, WITH_TOKEN), WIRE_DENIED);
    cluster_fixture_deinit(&fixture);
}
END_TEST

// `rights` NULL: only the expiry changes.
static uint32_t grant(unsigned index, enum access_request_kind which, const char *name,
                      const struct rights *rights)
{
    struct buffer encoded = {0};
    ck_assert(!rights || rights_encode(rights, &encoded) == 0);
    const struct request request = {
        .kind = REQUEST_ACCESS,
        .access = {which, bytes_of_text(name), buffer_bytes(&encoded), fixture.wall_ms + 999999},
    };
    uint32_t code = ask(index, request, ADMINISTRATOR);
    buffer_deinit(&encoded);
    return code;
}

// `key` NULL: the token has none.
static void expect_token(const char *name, const struct rights *rights, const uint8_t *key)
{
    for (unsigned i = 0; i < NODES; i++) {
        const struct access_fold *fold = &fixture.nodes[i].service->cluster->access.fold;
        struct access_event event;
        struct rights stored;
        uint32_t next = 0;
        ck_assert(access_fold_next_named(fold, bytes_of_text(name), &next, &event));
        const uint8_t *stored_key = access_event_key(&event);
        ck_assert(key ? stored_key && memcmp(stored_key, key, ED25519_KEY_LENGTH) == 0
                      : !stored_key);
        struct bytes rest = access_event_rights(&event);
        ck_assert_int_eq(rights_decode(&rest, &stored), 0);
        ck_assert(rest.length == 0 && rights_equal(&stored, rights));
    }
}

START_TEST(only_a_token_added_as_a_maker_has_a_key_and_keeps_it_through_changes)
{
    const struct rights plain = {.is_admin = true};
    const struct rights maker = {.is_admin = true, .may_delegate = true};
    uint8_t key[ED25519_KEY_LENGTH];
    cluster_fixture_init(&fixture, NODES, test_seed());
    open_all(SECRET);
    ck_assert_uint_eq(grant(0, ACCESS_ADD, "plain", &plain), 0);
    ck_assert_uint_eq(grant(0, ACCESS_CHANGE, "plain", &maker), WIRE_INVALID_ARGUMENT);
    expect_token("plain", &plain, NULL);
    ck_assert_uint_eq(grant(0, ACCESS_ADD, "maker", &maker), 0);
    ck_assert_int_eq(derived_token_key(token, key), 0);
    expect_token("maker", &maker, key);
    ck_assert_uint_eq(grant(1, ACCESS_CHANGE, "maker", NULL), 0);
    expect_token("maker", &maker, key);
    ck_assert_uint_eq(grant(0, ACCESS_CHANGE, "maker", &plain), 0);
    expect_token("maker", &plain, key);
    ck_assert_uint_eq(grant(1, ACCESS_CHANGE, "maker", &maker), 0);
    expect_token("maker", &maker, key);
    cluster_fixture_deinit(&fixture);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("access_members");
    suite_add(suite, another_cluster_closes_nobody);
    suite_add(suite, a_member_that_was_away_serves_nobody_until_it_knows_all_tokens);
    suite_add(suite, a_token_change_during_the_greeting_closes_the_member_that_was_away);
    suite_add(suite, turning_access_on_ends_a_wait_for_events_that_are_lost);
    suite_add(suite, a_token_expires_also_where_the_log_is_only_read);
    suite_add(suite, a_token_expires_also_where_the_cluster_has_failed);
    suite_add(suite, only_a_token_added_as_a_maker_has_a_key_and_keeps_it_through_changes);
    return check_main(suite);
}
