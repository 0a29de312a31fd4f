// Nodes that become a cluster and hold the same events: the driver, links and the replica together.

#include "proto/base/limits.h"
#include "server/cluster/cluster_state.h"
#include "server/turn.h"
#include "storage/keys.h"
#include "tests/unit/check_main.h"
#include "tests/unit/server/cluster_fixture.h"

static const char SECRET[] = "a secret that all members know";

static void open_all(struct cluster_fixture *fixture, unsigned nodes)
{
    cluster_fixture_init(fixture, nodes, test_seed());
    for (unsigned i = 0; i < nodes; i++) {
        cluster_node_open(fixture, i, 0, SECRET);
    }
}

static bool may_produce(const struct cluster_fixture *fixture, unsigned index)
{
    return atomic_load(&fixture->nodes[index].node->view.may_produce);
}

static void await_members(struct cluster_fixture *fixture)
{
    for (unsigned i = 0; i < fixture->nodes_count; i++) {
        for (unsigned waited = 0; !may_produce(fixture, i); waited++) {
            struct reason why;
            cluster_why_not(fixture->nodes[i].node, &why);
            ck_assert_msg(waited < 200, "node %u: %s", i, why.text);
            cluster_pass_ms(fixture, 100);
        }
    }
}

static void await_equal(struct cluster_fixture *fixture)
{
    cluster_settle(fixture);
    for (unsigned waited = 0; !cluster_is_equal(fixture); waited++) {
        ck_assert_msg(waited < 100, "the nodes do not come to hold the same");
        cluster_pass_ms(fixture, 100);
    }
}

static void verify_on_first(struct cluster_fixture *fixture)
{
    struct cluster_node *node = &fixture->nodes[0];
    const struct request request = {
        .kind = REQUEST_CLUSTER, .id = ++node->request_id, .cluster = {.which = CLUSTER_VERIFY}};
    ck_assert_int_eq(session_submit(node->session, &request, fixture->now), 0);
    node->is_woken = true;
    cluster_pass_ms(fixture, 500);
}

START_TEST(verify_finds_a_member_with_equal_heads_and_fewer_events)
{
    static struct cluster_fixture fixture;
    open_all(&fixture, 2);
    await_members(&fixture);
    uint16_t actor = fixture.nodes[0].identity.actor;
    cluster_produce(&fixture, 0, 10, 10);
    await_equal(&fixture);
    uint64_t last = cluster_held(&fixture, 0, actor);
    cluster_remove(&fixture, 0, actor, last, last);
    await_equal(&fixture);
    for (unsigned i = 0; i < 2; i++) {
        while (store_step_sweep(fixture.nodes[i].store, 1)) {
        }
    }
    verify_on_first(&fixture);
    ck_assert_ptr_null(strstr(fixture.nodes[0].log_text, "missed a removal"));
    uint8_t key[STRAND_KEY_LENGTH];
    strand_key_encode(actor, last - 9, key);
    size_t gone_bit = (STRAND_VALUE_LENGTH + 7) * 8; // of the chunk's first events
    ck_assert_int_eq(disk_medium_flip(fixture.nodes[1].log_medium, LOG_STRANDS,
                                      bytes_of(key, sizeof key), gone_bit),
                     0);
    verify_on_first(&fixture);
    ck_assert_ptr_nonnull(strstr(fixture.nodes[0].log_text, "this node has 9 events"));
    cluster_fixture_deinit(&fixture);
}
END_TEST

// The second node asks for events that it has missed. Only the test steps the first node's reader.
static uint16_t begin_catch_up(struct cluster_fixture *fixture, unsigned produces)
{
    open_all(fixture, 2);
    await_members(fixture);
    cluster_produce(fixture, 0, 1, 10);
    await_equal(fixture);
    cluster_node_close(fixture, 1);
    for (unsigned i = 0; i < produces; i++) {
        cluster_produce(fixture, 0, 100, 1000);
        cluster_settle(fixture);
    }
    fixture->nodes[0].next_read = instant_add(fixture->now, duration_ms(100000));
    cluster_node_open(fixture, 1, 0, SECRET);
    cluster_pass_ms(fixture, 200);
    return fixture->nodes[0].identity.actor;
}

// The removal commits after the step, and before the loop takes the step's block.
static void read_and_remove(struct cluster_fixture *fixture, uint16_t actor, uint64_t last)
{
    while (store_step_read(fixture->nodes[0].store)) {
    }
    cluster_remove(fixture, 0, actor, 1, last);
}

START_TEST(steady_removals_do_not_starve_a_member_that_catches_up)
{
    static struct cluster_fixture fixture;
    uint16_t actor = begin_catch_up(&fixture, 10);
    uint64_t end = cluster_held(&fixture, 0, actor);
    for (unsigned round = 0; cluster_held(&fixture, 1, actor) < end; round++) {
        ck_assert_uint_lt(round, 20);
        read_and_remove(&fixture, actor, cluster_held(&fixture, 1, actor) + 1 + round);
    }
    fixture.nodes[0].next_read = fixture.now;
    await_equal(&fixture);
    cluster_fixture_deinit(&fixture);
}
END_TEST

START_TEST(a_block_is_read_again_without_the_events_that_were_removed_meanwhile)
{
    static struct cluster_fixture fixture;
    uint16_t actor = begin_catch_up(&fixture, 2);
    uint64_t bytes_before = fixture.bytes_moved;
    read_and_remove(&fixture, actor, cluster_held(&fixture, 0, actor));
    fixture.nodes[0].next_read = fixture.now;
    await_equal(&fixture);
    ck_assert_uint_lt(fixture.bytes_moved - bytes_before, 10 * KIB);
    cluster_fixture_deinit(&fixture);
}
END_TEST

START_TEST(one_node_founds_its_cluster_at_once)
{
    static struct cluster_fixture fixture;
    open_all(&fixture, 1);
    cluster_pass_ms(&fixture, 10);
    ck_assert(may_produce(&fixture, 0));
    ck_assert_uint_eq(fixture.nodes[0].identity.actor, 1);
    ck_assert(!uuid_is_zero(&fixture.nodes[0].identity.cluster));
    cluster_produce(&fixture, 0, 10, 10);
    cluster_pass_ms(&fixture, 1200);
    ck_assert_uint_eq(fixture.nodes[0].produced, 1);
    ck_assert_uint_ge(atomic_load(&fixture.nodes[0].node->view.frontier),
                      cluster_held(&fixture, 0, 1));
    cluster_fixture_deinit(&fixture);
}
END_TEST

START_TEST(three_fresh_nodes_become_one_cluster)
{
    static struct cluster_fixture fixture;
    open_all(&fixture, 3);
    await_members(&fixture);
    for (unsigned i = 0; i < 3; i++) {
        const struct identity *identity = node_identity(fixture.nodes[i].node);
        ck_assert(uuid_equal(&identity->cluster, &fixture.nodes[0].identity.cluster));
        ck_assert_uint_ne(identity->actor, 0);
        ck_assert_uint_ne(identity->actor, node_actor(fixture.nodes[(i + 1) % 3].node));
        ck_assert_uint_eq(atomic_load(&fixture.nodes[i].node->view.members), 3);
        cluster_produce(&fixture, i, 100, 50);
    }
    await_equal(&fixture);
    cluster_pass_ms(&fixture, 3000);
    uint64_t last = cluster_held(&fixture, 0, node_actor(fixture.nodes[2].node));
    ck_assert_uint_gt(last, 0);
    for (unsigned i = 0; i < 3; i++) {
        ck_assert_uint_eq(fixture.nodes[i].produced, 1);
        ck_assert_uint_ge(atomic_load(&fixture.nodes[i].node->view.frontier), last);
        ck_assert_uint_gt(atomic_load(&fixture.nodes[i].node->view.held_by[3]), 0);
    }
    cluster_fixture_deinit(&fixture);
}
END_TEST

// Each has founded a cluster of its own. The second is the one to give way, and has a produce on
// its way to the log when it would.
START_TEST(a_founder_with_a_produce_on_its_way_does_not_give_way)
{
    static struct cluster_fixture fixture;
    cluster_fixture_init(&fixture, 2, test_seed());
    fixture.nodes[0].identity.node.bytes[0] = 1;
    fixture.nodes[1].identity.node.bytes[0] = 2;
    fixture.nodes_count = 1;
    cluster_node_open(&fixture, 0, 0, SECRET);
    fixture.nodes_count = 2;
    cluster_part(&fixture, 0, 1, true);
    cluster_node_open(&fixture, 1, 7, SECRET);
    await_members(&fixture);
    struct uuid cluster = fixture.nodes[1].identity.cluster;
    fixture.nodes[0].is_store_frozen = true; // it is asked, and cannot answer yet
    cluster_part(&fixture, 0, 1, false);
    for (unsigned waited = 0; may_produce(&fixture, 1); waited++) {
        ck_assert_uint_lt(waited, 3000);
        cluster_pass_ms(&fixture, 1);
    }
    cluster_produce(&fixture, 1, 1, 10);
    cluster_pass_ms(&fixture, 10);
    ck_assert_uint_eq(fixture.nodes[1].refused, 1);
    cluster_pass_ms(&fixture, 1000); // the connection refuses for so long
    // another loop has looked just before
    fixture.nodes[1].is_store_frozen = true;
    atomic_store(&fixture.nodes[1].node->view.may_produce, true);
    cluster_produce(&fixture, 1, 3, 10);
    fixture.nodes[0].is_store_frozen = false;
    cluster_pass_ms(&fixture, 10);
    fixture.nodes[1].is_store_frozen = false;
    cluster_pass_ms(&fixture, 3000);
    ck_assert_uint_eq(fixture.nodes[1].produced, 1);
    ck_assert(uuid_equal(&fixture.nodes[1].identity.cluster, &cluster));
    ck_assert_uint_eq(fixture.nodes[1].identity.actor, 7);
    ck_assert_uint_eq(node_actor(fixture.nodes[1].node), 7);
    await_members(&fixture);
    cluster_produce(&fixture, 1, 1, 10);
    cluster_pass_ms(&fixture, 10);
    ck_assert_uint_eq(fixture.nodes[1].produced, 2);
    cluster_fixture_deinit(&fixture);
}
END_TEST

START_TEST(an_idle_founder_gives_way)
{
    static struct cluster_fixture fixture;
    cluster_fixture_init(&fixture, 2, test_seed());
    fixture.nodes[0].identity.node.bytes[0] = 1;
    fixture.nodes[1].identity.node.bytes[0] = 2;
    fixture.nodes_count = 1;
    cluster_node_open(&fixture, 0, 0, SECRET);
    fixture.nodes_count = 2;
    cluster_node_open(&fixture, 1, 7, SECRET);
    cluster_pass_ms(&fixture, 3000);
    await_members(&fixture);
    ck_assert(uuid_equal(&fixture.nodes[1].identity.cluster, &fixture.nodes[0].identity.cluster));
    cluster_produce(&fixture, 1, 3, 10);
    await_equal(&fixture);
    ck_assert_uint_eq(fixture.nodes[1].produced, 1);
    cluster_fixture_deinit(&fixture);
}
END_TEST

START_TEST(a_part_that_was_alone_goes_on_and_comes_back)
{
    static struct cluster_fixture fixture;
    open_all(&fixture, 3);
    await_members(&fixture);
    cluster_part(&fixture, 0, 2, true);
    cluster_part(&fixture, 1, 2, true);
    cluster_pass_ms(&fixture, 3000);
    for (unsigned round = 0; round < 20; round++) {
        cluster_produce(&fixture, round % 3, 50, 100);
        cluster_pass_ms(&fixture, 50);
    }
    ck_assert(!cluster_is_equal(&fixture));
    cluster_part(&fixture, 0, 2, false);
    cluster_part(&fixture, 1, 2, false);
    await_equal(&fixture);
    ck_assert_uint_eq(fixture.nodes[2].produced, 6);
    cluster_fixture_deinit(&fixture);
}
END_TEST

static const struct cluster_view *view_of(const struct cluster_fixture *fixture, unsigned index)
{
    return &fixture->nodes[index].node->view;
}

START_TEST(a_node_that_has_missed_a_retirement_is_out_of_touch_until_it_has_the_seal)
{
    static struct cluster_fixture fixture;
    open_all(&fixture, 3);
    await_members(&fixture);
    await_equal(&fixture);
    cluster_pass_ms(&fixture, 1000);
    ck_assert(atomic_load(&view_of(&fixture, 1)->is_in_touch));
    struct cluster_node *node = &fixture.nodes[0];
    const struct request request = {
        .kind = REQUEST_CLUSTER,
        .id = ++node->request_id,
        .cluster = {CLUSTER_RETIRE, fixture.nodes[2].identity.actor, .is_forced = true}};
    cluster_node_close(&fixture, 2);
    cluster_part(&fixture, 0, 1, true);
    ck_assert_int_eq(session_submit(node->session, &request, fixture.now), 0);
    node->is_woken = true;
    for (unsigned waited = 0; atomic_load(&view_of(&fixture, 0)->seals_newest) == 0; waited++) {
        ck_assert_uint_lt(waited, 100);
        cluster_pass_ms(&fixture, 100);
    }
    ck_assert_uint_eq(atomic_load(&view_of(&fixture, 1)->seals_digest), 0);
    cluster_part(&fixture, 0, 1, false);
    for (unsigned waited = 0; !atomic_load(&view_of(&fixture, 1)->is_in_touch); waited++) {
        ck_assert_uint_lt(waited, 1000);
        cluster_pass_ms(&fixture, 10);
    }
    ck_assert_uint_ne(atomic_load(&view_of(&fixture, 1)->seals_digest), 0);
    ck_assert_uint_eq(atomic_load(&view_of(&fixture, 1)->seals_digest),
                      atomic_load(&view_of(&fixture, 0)->seals_digest));
    cluster_fixture_deinit(&fixture);
}
END_TEST

START_TEST(the_link_of_a_retired_node_does_not_replace_a_member_that_lacks_the_seal)
{
    static struct cluster_fixture fixture;
    open_all(&fixture, 3);
    await_members(&fixture);
    await_equal(&fixture);
    cluster_pass_ms(&fixture, 1000);
    struct cluster_node *node = &fixture.nodes[0];
    const struct request request = {
        .kind = REQUEST_CLUSTER,
        .id = ++node->request_id,
        .cluster = {CLUSTER_RETIRE, fixture.nodes[2].identity.actor, .is_forced = true}};
    cluster_part(&fixture, 0, 1, true);
    cluster_part(&fixture, 0, 2, true);
    cluster_part(&fixture, 1, 2, true);
    cluster_pass_ms(&fixture, 10000);
    ck_assert_int_eq(session_submit(node->session, &request, fixture.now), 0);
    node->is_woken = true;
    cluster_pass_ms(&fixture, 10000);
    cluster_part(&fixture, 0, 2, false);
    cluster_pass_ms(&fixture, 20000);
    ck_assert_uint_ne(atomic_load(&view_of(&fixture, 2)->seals_digest), 0);
    ck_assert_uint_eq(node->service->cluster->spread_seals_digest, 0);
    cluster_part(&fixture, 0, 1, false);
    cluster_pass_ms(&fixture, 20000);
    ck_assert_uint_ne(node->service->cluster->spread_seals_digest, 0);
    cluster_fixture_deinit(&fixture);
}
END_TEST

START_TEST(a_node_that_starts_again_catches_up)
{
    static struct cluster_fixture fixture;
    open_all(&fixture, 3);
    await_members(&fixture);
    cluster_produce(&fixture, 1, 10, 100);
    await_equal(&fixture);
    cluster_node_close(&fixture, 1);
    for (unsigned round = 0; round < 12; round++) {
        cluster_produce(&fixture, 0, 100, 4000);
        cluster_pass_ms(&fixture, 20);
    }
    cluster_node_open(&fixture, 1, 0, SECRET);
    await_members(&fixture);
    await_equal(&fixture);
    cluster_produce(&fixture, 1, 10, 100);
    await_equal(&fixture);
    ck_assert_uint_eq(fixture.nodes[1].refused, 0);
    cluster_fixture_deinit(&fixture);
}
END_TEST

START_TEST(a_repair_does_not_wait_for_an_answer_over_a_link_that_has_ended)
{
    static struct cluster_fixture fixture;
    open_all(&fixture, 2);
    await_members(&fixture);
    cluster_pass_ms(&fixture, 3000);
    struct cluster *cluster = fixture.nodes[0].service->cluster;
    cluster->repair.is_open = true;
    cluster->repair.asked = container_of(list_first(&cluster->peers), struct peer, link)->id;
    cluster->repair.next_at = instant_add(fixture.now, duration_ms(REPAIR_ANSWER_MS));
    cluster_node_close(&fixture, 1);
    cluster_pass_ms(&fixture, 500);
    ck_assert(!cluster->repair.is_open);
    cluster_fixture_deinit(&fixture);
}
END_TEST

START_TEST(a_damaged_chunk_is_repaired_from_another_node)
{
    static struct cluster_fixture fixture;
    struct store_status status;
    uint8_t key[EVENT_ID_KEY_LENGTH];
    open_all(&fixture, 2);
    await_members(&fixture);
    uint16_t actor = node_actor(fixture.nodes[0].node);
    cluster_produce(&fixture, 0, 1, 1000);
    await_equal(&fixture);
    uint64_t counter = cluster_held(&fixture, 1, actor);
    cluster_produce(&fixture, 0, 10, 1000);
    await_equal(&fixture);
    event_id_encode_key((struct event_id){.counter = counter, .actor = actor}, key);
    ck_assert_int_eq(
        disk_medium_flip(fixture.nodes[1].log_medium, LOG_CHUNKS, bytes_of(key, sizeof key), 2000),
        0);
    while (store_step_scrub(fixture.nodes[1].store)) {
    }
    store_status(fixture.nodes[1].store, &status);
    ck_assert_uint_eq(status.damaged_chunks, 1);
    cluster_pass_ms(&fixture, 3000);
    store_status(fixture.nodes[1].store, &status);
    ck_assert_uint_eq(status.damaged_chunks, 0);
    ck_assert_uint_eq(status.repaired_chunks, 1);
    cluster_fixture_deinit(&fixture);
}
END_TEST

struct answered {
    unsigned count;
    uint32_t kind;
    uint32_t error;
    size_t members_length;
    char alarms[1000];
};

static void ask(struct cluster_fixture *fixture, struct session *session,
                const struct request_cluster *asked)
{
    const struct request request = {.kind = REQUEST_CLUSTER, .id = 1, .cluster = *asked};
    ck_assert_int_eq(session_submit(session, &request, fixture->now), 0);
}

static void take_answers(struct session *session, struct answered *answered)
{
    struct session_item item;
    while (session_take(session, &item)) {
        answered->count++;
        answered->kind = item.head.kind;
        if (item.head.kind == REPLY_ERROR) {
            answered->error = item.head.error.code;
            continue;
        }
        const struct reply_cluster *status = &item.head.cluster_status;
        answered->members_length = status->members.length;
        snprintf(answered->alarms, sizeof answered->alarms, "%.*s", (int)status->alarms.length,
                 (const char *)status->alarms.data);
    }
}

START_TEST(a_request_is_answered_once_also_at_the_end)
{
    static struct cluster_fixture fixture;
    const struct request_cluster status = {.which = CLUSTER_STATUS};
    struct answered answered = {0};
    struct session *session;
    open_all(&fixture, 1);
    cluster_pass_ms(&fixture, 10);
    struct service *service = fixture.nodes[0].service;
    ck_assert_int_eq(session_open(service, &fixture.nodes[0], &session), 0);
    ask(&fixture, session, &status);
    take_answers(session, &answered);
    ck_assert_uint_eq(answered.count, 0);
    ck_assert(!service_is_idle(service));
    cluster_settle(&fixture);
    take_answers(session, &answered);
    ck_assert_uint_eq(answered.count, 1);
    ck_assert_uint_eq(answered.kind, REPLY_CLUSTER);
    ck_assert_uint_gt(answered.members_length, 0);
    ask(&fixture, session, &status);
    service_shut_down(service);
    cluster_settle(&fixture);
    take_answers(session, &answered);
    ck_assert_uint_eq(answered.count, 2);
    ck_assert_uint_eq(answered.kind, REPLY_ERROR);
    ck_assert_uint_eq(answered.error, WIRE_SHUTTING_DOWN);
    session_close(session);
    cluster_fixture_deinit(&fixture);
}
END_TEST

START_TEST(a_chunk_that_was_damaged_before_it_was_scanned_can_be_given_up)
{
    static struct cluster_fixture fixture;
    struct answered answered = {0};
    struct session *session;
    open_all(&fixture, 1);
    await_members(&fixture);
    cluster_produce(&fixture, 0, 1, 100);
    cluster_pass_ms(&fixture, 100);
    uint64_t lost = cluster_held(&fixture, 0, 1);
    cluster_produce(&fixture, 0, 1, 100);
    cluster_pass_ms(&fixture, 100);
    cluster_node_close(&fixture, 0); // empties the cache of recent blocks
    cluster_node_open(&fixture, 0, 1, SECRET);
    await_members(&fixture);
    cluster_lose_chunk(&fixture, 0, (struct event_id){.counter = lost, .actor = 1});
    struct service *service = fixture.nodes[0].service;
    service->cluster->scan.ordinal = 0;
    version_vector_clear(&service->cluster->scan.seen);
    ck_assert_int_eq(session_open(service, &fixture.nodes[0], &session), 0);
    ask(&fixture, session, &(struct request_cluster){CLUSTER_LOST, 1, lost, lost});
    cluster_pass_ms(&fixture, 3000);
    take_answers(session, &answered);
    ck_assert_uint_eq(answered.kind, REPLY_CLUSTER);
    ck_assert(cluster_has_all_news(service->cluster));
    session_close(session);
    cluster_fixture_deinit(&fixture);
}
END_TEST

START_TEST(giving_up_a_range_fails_if_the_log_declines)
{
    static struct cluster_fixture fixture;
    struct answered answered = {0};
    open_all(&fixture, 1);
    await_members(&fixture);
    for (unsigned i = 0; i < 3; i++) {
        cluster_produce(&fixture, 0, 1, 100);
        cluster_pass_ms(&fixture, 100);
    }
    uint64_t lost = cluster_held(&fixture, 0, 1) - 1; // the event before it stays intact
    cluster_lose_chunk(&fixture, 0, (struct event_id){.counter = lost, .actor = 1});
    struct session *session;
    ck_assert_int_eq(session_open(fixture.nodes[0].service, &fixture.nodes[0], &session), 0);
    ask(&fixture, session, &(struct request_cluster){CLUSTER_LOST, 1, lost - 1, lost});
    cluster_pass_ms(&fixture, 3000);
    take_answers(session, &answered);
    ck_assert_ptr_nonnull(strstr(fixture.nodes[0].log_text, "intact"));
    ck_assert_uint_eq(answered.error, WIRE_REFUSED);
    session_close(session);
    cluster_fixture_deinit(&fixture);
}
END_TEST

// However many ask: the loop has links to keep alive.
START_TEST(a_turn_answers_a_bounded_number_of_requests)
{
    static struct cluster_fixture fixture;
    enum { REQUESTS = 500 };
    const struct request_cluster status = {.which = CLUSTER_STATUS};
    struct answered answered = {0};
    struct session *session;
    open_all(&fixture, 1);
    cluster_pass_ms(&fixture, 10);
    struct service *service = fixture.nodes[0].service;
    ck_assert_int_eq(session_open(service, &fixture.nodes[0], &session), 0);
    for (unsigned i = 0; i < REQUESTS; i++) {
        ask(&fixture, session, &status);
    }
    service_turn(service, fixture.now);
    service_turn(service, fixture.now); // brings what the first has answered
    take_answers(session, &answered);
    ck_assert_uint_gt(answered.count, 0);
    ck_assert_uint_lt(answered.count, REQUESTS);
    cluster_settle(&fixture);
    take_answers(session, &answered);
    ck_assert_uint_eq(answered.count, REQUESTS);
    session_close(session);
    cluster_fixture_deinit(&fixture);
}
END_TEST

// The alarm names a range that all can pass over, whatever gaps the counters have.
START_TEST(a_newcomer_passes_over_what_was_given_up)
{
    static struct cluster_fixture fixture;
    struct answered answered = {0};
    struct request_cluster request = {.which = CLUSTER_STATUS};
    struct session *session;
    unsigned actor;
    cluster_fixture_init(&fixture, 3, test_seed());
    fixture.nodes_count = 2;
    cluster_node_open(&fixture, 0, 0, SECRET);
    cluster_node_open(&fixture, 1, 0, SECRET);
    await_members(&fixture);
    for (unsigned round = 0; round < 6; round++) { // counters of both have gaps
        cluster_produce(&fixture, round % 2, 1, 10);
        await_equal(&fixture);
    }
    struct event_id lost = {.actor = node_actor(fixture.nodes[0].node)};
    lost.counter = cluster_held(&fixture, 0, lost.actor);
    cluster_produce(&fixture, 0, 1, 10);
    await_equal(&fixture);
    cluster_lose_chunk(&fixture, 0, lost);
    cluster_lose_chunk(&fixture, 1, lost);
    ck_assert_int_eq(session_open(fixture.nodes[1].service, &fixture.nodes[1], &session), 0);
    ask(&fixture, session, &request);
    cluster_settle(&fixture);
    take_answers(session, &answered);
    const char *range = strstr(answered.alarms, "cluster lost ");
    ck_assert_msg(range != NULL, "%s", answered.alarms);
    ck_assert_int_eq(
        sscanf(range, "cluster lost %u %lu..%lu", &actor, &request.first, &request.last), 3);
    request.which = CLUSTER_LOST;
    request.actor = (uint16_t)actor;
    ask(&fixture, session, &request);
    cluster_pass_ms(&fixture, 3000);
    take_answers(session, &answered);
    ck_assert_uint_eq(answered.count, 2);
    ck_assert_uint_eq(answered.kind, REPLY_CLUSTER);
    session_close(session);
    fixture.nodes_count = 3;
    cluster_node_open(&fixture, 2, 0, SECRET);
    await_members(&fixture);
    await_equal(&fixture);
    cluster_fixture_deinit(&fixture);
}
END_TEST

START_TEST(a_restored_voter_renews_its_stamp_only_after_its_new_incarnation_is_durable)
{
    static struct cluster_fixture fixture;
    struct cluster_node *node = &fixture.nodes[0];
    open_all(&fixture, 1);
    await_members(&fixture);
    const struct request barrier = {.kind = REQUEST_BARRIER, .id = 1};
    ck_assert_int_eq(session_submit(node->session, &barrier, fixture.now), 0);
    cluster_pass_ms(&fixture, 1000); // the node becomes the sole voter
    cluster_node_close(&fixture, 0);
    fixture.wall_ms = 1; // otherwise the node waits for the disk anyway, to raise its counter
    node->is_restored = true;
    node->is_store_frozen = true;
    cluster_node_open(&fixture, 0, 0, SECRET);
    cluster_pass_ms(&fixture, 1000);
    ck_assert(may_produce(&fixture, 0));
    ck_assert(node->is_restored);
    node->is_store_frozen = false;
    cluster_pass_ms(&fixture, 1000);
    ck_assert(!node->is_restored);
    cluster_fixture_deinit(&fixture);
}
END_TEST

// Hands an action to the driver of the first node, as if its replica had decided it.
static void do_on_first(struct cluster_fixture *fixture, struct replica_action action)
{
    static struct replica_actions actions;
    actions.items[0] = action;
    actions.count = 1;
    cluster_do(fixture->nodes[0].service->cluster, &actions);
    fixture->nodes[0].is_woken = true;
    cluster_settle(fixture);
}

START_TEST(a_produce_does_not_overtake_a_raise_of_the_clock)
{
    static struct cluster_fixture fixture;
    struct cluster_node *node = &fixture.nodes[0];
    open_all(&fixture, 1);
    await_members(&fixture);
    uint64_t promised = store_clock(node->store) + 1000;
    node->is_store_frozen = true;
    do_on_first(&fixture,
                (struct replica_action){.kind = REPLICA_RECORD,
                                        .record = {bytes_of_text("key"), bytes_of_text("value")}});
    do_on_first(&fixture,
                (struct replica_action){.kind = REPLICA_RAISE_CLOCK, .counter = promised});
    cluster_produce(&fixture, 0, 1, 10);
    cluster_settle(&fixture);
    node->is_store_frozen = false;
    cluster_settle(&fixture);
    ck_assert_uint_gt(cluster_held(&fixture, 0, node->identity.actor), promised);
    cluster_fixture_deinit(&fixture);
}
END_TEST

START_TEST(raises_that_together_exceed_the_limit_take_effect)
{
    static struct cluster_fixture fixture;
    struct cluster_node *node = &fixture.nodes[0];
    open_all(&fixture, 1);
    await_members(&fixture);
    struct replica_action raise = {.kind = REPLICA_RAISE_CLOCK,
                                   .counter = store_clock(node->store)};
    node->is_store_frozen = true;
    for (int i = 0; i < 2; i++) {
        raise.counter += COUNTER_JUMP_MAX / 4 * 3;
        do_on_first(&fixture, raise);
    }
    node->is_store_frozen = false;
    cluster_settle(&fixture);
    cluster_produce(&fixture, 0, 1, 10);
    cluster_settle(&fixture);
    ck_assert_uint_gt(cluster_held(&fixture, 0, node->identity.actor), raise.counter);
    cluster_fixture_deinit(&fixture);
}
END_TEST

// The second node gets the events of the first, but the link ends before it can confirm them.
static void send_without_credit(struct cluster_fixture *fixture)
{
    fixture->nodes[0].is_store_frozen = true;
    cluster_part(fixture, 0, 1, false);
    cluster_pass_ms(fixture, 1500);
    fixture->nodes[1].is_store_frozen = true;
    fixture->nodes[0].is_store_frozen = false;
    cluster_settle(fixture);
    cluster_part(fixture, 0, 1, true);
    cluster_cut(fixture, 0, 1);
    fixture->nodes[1].is_store_frozen = false;
    cluster_pass_ms(fixture, 3000);
}

START_TEST(unconfirmed_events_are_sent_only_after_the_record_that_says_so)
{
    for (int holds_some = 0; holds_some < 2; holds_some++) {
        static struct cluster_fixture fixture;
        struct cluster_node *node = &fixture.nodes[0];
        open_all(&fixture, 2);
        await_members(&fixture);
        cluster_pass_ms(&fixture, 3000);
        uint16_t actor = node->identity.actor;
        cluster_part(&fixture, 0, 1, true);
        cluster_node_close(&fixture, 0);
        cluster_node_open(&fixture, 0, 0, SECRET);
        await_members(&fixture);
        if (holds_some) {
            cluster_produce(&fixture, 0, 10, 10);
            send_without_credit(&fixture);
        }
        uint64_t shared = cluster_held(&fixture, 0, actor);
        cluster_produce(&fixture, 0, 10, 10);
        cluster_pass_ms(&fixture, 5000);
        node->is_store_frozen = true;
        cluster_part(&fixture, 0, 1, false);
        cluster_pass_ms(&fixture, 1500);
        ck_assert_uint_eq(cluster_pipes(&fixture), 1);
        ck_assert_uint_eq(cluster_held(&fixture, 1, actor), shared);
        node->is_store_frozen = false;
        cluster_settle(&fixture); // no time passes, so the member does not pull again
        ck_assert_uint_gt(cluster_held(&fixture, 1, actor), shared);
        cluster_fixture_deinit(&fixture);
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("cluster");
    suite_add(suite, verify_finds_a_member_with_equal_heads_and_fewer_events);
    suite_add(suite, steady_removals_do_not_starve_a_member_that_catches_up);
    suite_add(suite, a_block_is_read_again_without_the_events_that_were_removed_meanwhile);
    suite_add(suite, one_node_founds_its_cluster_at_once);
    suite_add(suite, three_fresh_nodes_become_one_cluster);
    suite_add(suite, a_founder_with_a_produce_on_its_way_does_not_give_way);
    suite_add(suite, an_idle_founder_gives_way);
    suite_add(suite, a_part_that_was_alone_goes_on_and_comes_back);
    suite_add(suite, a_node_that_has_missed_a_retirement_is_out_of_touch_until_it_has_the_seal);
    suite_add(suite, the_link_of_a_retired_node_does_not_replace_a_member_that_lacks_the_seal);
    suite_add(suite, a_node_that_starts_again_catches_up);
    suite_add(suite, a_request_is_answered_once_also_at_the_end);
    suite_add(suite, a_chunk_that_was_damaged_before_it_was_scanned_can_be_given_up);
    suite_add(suite, giving_up_a_range_fails_if_the_log_declines);
    suite_add(suite, a_turn_answers_a_bounded_number_of_requests);
    suite_add(suite, a_repair_does_not_wait_for_an_answer_over_a_link_that_has_ended);
    suite_add(suite, a_damaged_chunk_is_repaired_from_another_node);
    suite_add(suite, a_newcomer_passes_over_what_was_given_up);
    suite_add(suite, a_restored_voter_renews_its_stamp_only_after_its_new_incarnation_is_durable);
    suite_add(suite, unconfirmed_events_are_sent_only_after_the_record_that_says_so);
    suite_add(suite, a_produce_does_not_overtake_a_raise_of_the_clock);
    suite_add(suite, raises_that_together_exceed_the_limit_take_effect);
    return check_main(suite);
}
