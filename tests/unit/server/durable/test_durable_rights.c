// Who uses or changes a durable subscription must have the right to read all that it wants: at the
// node that coordinates it, and at one that forwards.

#include "proto/model/subscriptions/subscription_row.h"
#include "server/cluster/cluster_state.h"
#include "server/durable/attachments_state.h"
#include "tests/unit/check_main.h"
#include "tests/unit/server/cluster_fixture.h"
#include "tests/unit/server/given_access.h"

enum { NODES = 2, ATTACH_ID = 7 };

static const uint8_t TOKEN[TOKEN_LENGTH] = {1, 2, 3};

static struct cluster_fixture fixture;
static struct session *clients[NODES]; // with the token
static struct session *administrators[NODES];
static uint64_t next_id;

struct said {
    uint32_t kind;
    uint32_t code;  // ERROR
    unsigned rows;  // SUBSCRIPTIONS
    unsigned given; // events that were delivered
};

// Gives the token a right to one name or subtree.
static void grant(const char *consume)
{
    struct given_token token = {0};
    ck_assert_int_eq(sha256(bytes_of(TOKEN, sizeof TOKEN), token.hash), 0);
    token.rights.consume.entries[0] = rights_entry(bytes_of_text(consume));
    token.rights.consume.count = 1;
    for (unsigned i = 0; i < NODES; i++) {
        give_access(fixture.nodes[i].node, true, false, &token, 1);
        fixture.nodes[i].is_woken = true;
    }
    cluster_settle(&fixture);
}

static void begin(void)
{
    cluster_fixture_init(&fixture, NODES, test_seed());
    for (unsigned i = 0; i < NODES; i++) {
        cluster_node_open(&fixture, i, 0, "a secret that all members know");
    }
    for (unsigned i = 0; i < NODES; i++) {
        struct cluster_node *node = &fixture.nodes[i];
        for (unsigned waited = 0; !atomic_load(&node->node->view.may_produce); waited++) {
            ck_assert_uint_lt(waited, 200);
            cluster_pass_ms(&fixture, 100);
        }
        ck_assert_int_eq(session_open(node->service, node, &administrators[i]), 0);
        session_set_administrator(administrators[i]);
        session_set_administrator(node->session); // with which the fixture produces
        ck_assert_int_eq(session_open(node->service, node, &clients[i]), 0);
        ck_assert_int_eq(session_set_token(clients[i], bytes_of(TOKEN, sizeof TOKEN)), 0);
    }
}

static void end(void)
{
    for (unsigned i = 0; i < NODES; i++) {
        session_close(clients[i]);
        session_close(administrators[i]);
    }
    cluster_settle(&fixture);
    cluster_fixture_deinit(&fixture);
}

static void take(struct session *session, struct said *said)
{
    struct session_item item;
    while (session_take(session, &item)) {
        if (item.block) {
            said->given += item.block->events;
            block_unref(item.block);
            continue;
        }
        if (item.head.kind == DELIVERY_MARK) {
            continue;
        }
        said->kind = item.head.kind;
        said->code = item.head.kind == REPLY_ERROR ? item.head.error.code : 0;
        if (item.head.kind == REPLY_SUBSCRIPTIONS) {
            struct bytes rest = item.head.subscriptions.rows;
            struct subscription_row row;
            for (said->rows = 0; rest.length > 0; said->rows++) {
                ck_assert_int_eq(subscription_row_next(&rest, &row), 0);
            }
        }
    }
}

static struct said ask(unsigned index, struct session *session, const struct request *request)
{
    struct said said = {0};
    ck_assert_int_eq(session_submit(session, request, fixture.now), 0);
    fixture.nodes[index].is_woken = true;
    for (unsigned waited = 0; said.kind == 0; waited++) {
        ck_assert_uint_lt(waited, 100);
        cluster_pass_ms(&fixture, 10);
        take(session, &said);
    }
    return said;
}

// `wants`: NULL: nothing is named.
static struct said change(unsigned index, struct session *session,
                          enum subscriptions_request_kind which, const char *name,
                          const char *wants)
{
    struct request request = {.kind = REQUEST_SUBSCRIPTIONS, .id = ++next_id + 100};
    request.subscriptions.which = which;
    request.subscriptions.name = bytes_of_text(name);
    subscription_definition_init(&request.subscriptions.definition);
    if (wants) {
        request.subscriptions.definition.entries[0] = rights_entry(bytes_of_text(wants));
        request.subscriptions.definition.entries_count = 1;
    }
    return ask(index, session, &request);
}

static struct said attach(unsigned index, struct session *session, const char *name, bool create,
                          const char *wants)
{
    struct request request = {.kind = REQUEST_ATTACH, .id = ATTACH_ID};
    request.attach.name = bytes_of_text(name);
    request.attach.create = create;
    subscription_definition_init(&request.attach.definition);
    if (wants) {
        request.attach.definition.entries[0] = rights_entry(bytes_of_text(wants));
        request.attach.definition.entries_count = 1;
    }
    return ask(index, session, &request);
}

#define DENIED(said) ck_assert_uint_eq((said).code, WIRE_DENIED)
#define DONE(said) ck_assert_uint_eq((said).kind, REPLY_SUBSCRIPTIONS)

START_TEST(what_wants_more_is_neither_used_nor_changed_nor_shown)
{
    begin();
    grant("/some/**");
    DONE(change(0, administrators[0], SUBSCRIPTIONS_CREATE, "wide", "/**"));
    DONE(change(0, administrators[0], SUBSCRIPTIONS_CREATE, "all", NULL));
    DONE(change(0, administrators[0], SUBSCRIPTIONS_CREATE, "mine", "/some/name"));
    cluster_pass_ms(&fixture, 1000);
    for (unsigned i = 0; i < NODES; i++) {
        DENIED(attach(i, clients[i], "wide", false, NULL));
        DENIED(attach(i, clients[i], "all", true, "/some/name"));
        DENIED(change(i, clients[i], SUBSCRIPTIONS_RESET, "wide", NULL));
        DENIED(change(i, clients[i], SUBSCRIPTIONS_DELETE, "all", NULL));
        DENIED(change(i, clients[i], SUBSCRIPTIONS_SHOW, "wide", NULL));
        DONE(change(i, clients[i], SUBSCRIPTIONS_SHOW, "mine", NULL));
        DONE(change(i, clients[i], SUBSCRIPTIONS_RESET, "mine", NULL));
        ck_assert_uint_eq(change(i, clients[i], SUBSCRIPTIONS_LIST, "", NULL).rows, 1);
        ck_assert_uint_eq(change(i, administrators[i], SUBSCRIPTIONS_LIST, "", NULL).rows, 3);
        ck_assert_uint_eq(attach(i, clients[i], "mine", false, NULL).kind, REPLY_ATTACHED);
    }
    end();
}
END_TEST

START_TEST(none_is_made_that_wants_more)
{
    begin();
    grant("/some/**");
    for (unsigned i = 0; i < NODES; i++) {
        const char *name = i == 0 ? "first" : "second";
        DENIED(change(i, clients[i], SUBSCRIPTIONS_CREATE, name, "/**"));
        DENIED(change(i, clients[i], SUBSCRIPTIONS_CREATE, name, "/$weir/parked/x"));
        DENIED(attach(i, clients[i], name, true, "/other"));
        DENIED(change(i, administrators[i], SUBSCRIPTIONS_CREATE, name, "/$weir/access"));
        // One that names nothing wants what its maker may read.
        ck_assert_uint_eq(attach(i, clients[i], name, true, NULL).kind, REPLY_ATTACHED);
        DONE(change(i, clients[i], SUBSCRIPTIONS_SHOW, name, NULL));
    }
    end();
}
END_TEST

START_TEST(consumers_end_when_rights_change)
{
    begin();
    grant("/some/**");
    DONE(change(0, administrators[0], SUBSCRIPTIONS_CREATE, "mine", "/some/name"));
    cluster_pass_ms(&fixture, 1000);
    for (unsigned i = 0; i < NODES; i++) {
        grant("/some/**");
        ck_assert_uint_eq(attach(i, clients[i], "mine", false, NULL).kind, REPLY_ATTACHED);
        grant("/some/name"); // it has changed, and still covers all of it
        struct said said = {0};
        take(clients[i], &said);
        ck_assert_uint_eq(said.code, WIRE_BUSY);
        cluster_pass_ms(&fixture, 100);
        ck_assert_uint_eq(attach(i, clients[i], "mine", false, NULL).kind, REPLY_ATTACHED);
        grant("/other");
        cluster_produce(&fixture, i, 5, 10);
        cluster_pass_ms(&fixture, 1000);
        said = (struct said){0};
        take(clients[i], &said);
        ck_assert_uint_eq(said.code, WIRE_BUSY);
        ck_assert_uint_eq(said.given, 0);
        DENIED(attach(i, clients[i], "mine", false, NULL));
    }
    end();
}
END_TEST

// It is looked at anew what the subscription wants; the client hears of a move alone.
START_TEST(a_reset_does_not_end_consumers)
{
    begin();
    grant("/some/**");
    DONE(change(0, administrators[0], SUBSCRIPTIONS_CREATE, "mine", "/some/name"));
    cluster_produce(&fixture, 0, 5, 10);
    cluster_pass_ms(&fixture, 1000);
    for (unsigned i = 0; i < NODES; i++) {
        ck_assert_uint_eq(attach(i, clients[i], "mine", false, NULL).kind, REPLY_ATTACHED);
        DONE(change(0, administrators[0], SUBSCRIPTIONS_RESET, "mine", NULL));
        struct said said = {0};
        for (unsigned waited = 0; said.given < 5; waited++) {
            ck_assert_uint_lt(waited, 100);
            cluster_pass_ms(&fixture, 100);
            take(clients[i], &said);
        }
        ck_assert_uint_eq(said.kind, 0);
        const struct request stop = {.kind = REQUEST_STOP, .id = ATTACH_ID};
        ck_assert_uint_eq(ask(i, clients[i], &stop).kind, DELIVERY_END);
    }
    end();
}
END_TEST

START_TEST(a_change_of_rights_is_no_failed_attempt)
{
    begin();
    grant("/some/**");
    DONE(change(0, administrators[0], SUBSCRIPTIONS_CREATE, "mine", "/some/name"));
    cluster_produce(&fixture, 0, 1, 10);
    cluster_pass_ms(&fixture, 1000);
    for (unsigned i = 0; i < 5; i++) {
        struct said said = attach(0, clients[0], "mine", false, NULL);
        cluster_pass_ms(&fixture, 100);
        take(clients[0], &said);
        ck_assert_uint_eq(said.given, 1); // at once
        grant(i % 2 == 0 ? "/some/name" : "/some/**");
        take(clients[0], &said);
        ck_assert_uint_eq(said.code, WIRE_BUSY);
        cluster_pass_ms(&fixture, 100);
    }
    end();
}
END_TEST

START_TEST(a_list_goes_on_behind_what_it_hides)
{
    enum { HIDDEN = 1000 }; // a page
    char name[8];
    begin();
    grant("/some/**");
    for (unsigned i = 0; i < HIDDEN; i++) {
        snprintf(name, sizeof name, "a%u", i);
        DONE(change(0, administrators[0], SUBSCRIPTIONS_CREATE, name, "/other"));
    }
    DONE(change(0, administrators[0], SUBSCRIPTIONS_CREATE, "mine", "/some/name"));
    ck_assert_uint_eq(change(0, clients[0], SUBSCRIPTIONS_LIST, "", NULL).rows, 1);
    end();
}
END_TEST

// It has not heard yet that clients need a token.
START_TEST(a_member_that_is_behind_has_no_rights_to_forward)
{
    const struct bytes name = bytes_of_text("mine");
    begin();
    DONE(change(0, administrators[0], SUBSCRIPTIONS_CREATE, "mine", "/some/name"));
    cluster_pass_ms(&fixture, 1000);
    unsigned behind = 0;
    while (!attachments_coordinator(fixture.nodes[behind].service->cluster->attachments, name)) {
        ck_assert_uint_lt(++behind, NODES);
    }
    struct session *stranger;
    struct cluster_node *node = &fixture.nodes[behind];
    ck_assert_int_eq(session_open(node->service, node, &stranger), 0);
    ck_assert_uint_eq(attach(behind, stranger, "mine", false, NULL).kind, REPLY_ATTACHED);
    session_close(stranger);
    give_access(fixture.nodes[1 - behind].node, true, false, NULL, 0);
    cluster_settle(&fixture);
    ck_assert_int_eq(session_open(node->service, node, &stranger), 0);
    DENIED(attach(behind, stranger, "mine", false, NULL));
    ck_assert_uint_eq(attach(behind, administrators[behind], "mine", false, NULL).kind,
                      REPLY_ATTACHED);
    session_close(stranger);
    end();
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("durable_rights");
    suite_add(suite, what_wants_more_is_neither_used_nor_changed_nor_shown);
    suite_add(suite, none_is_made_that_wants_more);
    suite_add(suite, consumers_end_when_rights_change);
    suite_add(suite, a_reset_does_not_end_consumers);
    suite_add(suite, a_change_of_rights_is_no_failed_attempt);
    suite_add(suite, a_list_goes_on_behind_what_it_hides);
    suite_add(suite, a_member_that_is_behind_has_no_rights_to_forward);
    return check_main(suite);
}
