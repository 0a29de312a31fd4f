// The public API: produces with conditions, barriers and versions.

#include "client/weir_state.h"
#include "proto/base/limits.h"
#include "proto/model/numbered/step.h"
#include "proto/model/numbered/transaction.h"
#include "tests/unit/client/scripted_cluster.h"

#define MS INT64_C(1000000)

enum { SERIES = 60001 };

static struct scripted_cluster cluster;

static void begin(struct weir_options options)
{
    options.size = sizeof options;
    cluster_init(&cluster, &options);
    weir_seed_keys(cluster.weir, (const uint8_t *)"sixteen  bytes..");
    cluster_greet(&cluster, "a:1");
}

static int try_produce(struct weir_produce_options options)
{
    struct weir_draft draft = {.size = sizeof draft, .name = "/accounts/7"};
    options.size = sizeof options;
    return weir_produce(cluster.weir, &draft, 1, &options, NULL);
}

static void produce_expecting(uint64_t version, uint32_t timeout_ms)
{
    struct weir_produce_options options = {
        .expect = WEIR_EXPECT_VERSION, .version = version, .timeout_ms = timeout_ms};
    ck_assert_int_eq(try_produce(options), 0);
}

static void pass_ms(int64_t ms)
{
    cluster.now += ms * MS;
    weir_tick(cluster.weir, cluster.now);
}

static uint64_t take_id(void)
{
    return cluster_take(&cluster, REQUEST_NUMBERED).id;
}

static void judge(uint64_t id, struct produce_verdict verdict)
{
    cluster_reply(&cluster,
                  &(struct reply){.kind = REPLY_NUMBERED, .id = id, .numbered.verdict = verdict});
}

static void store(uint64_t id, enum produce_outcome outcome, uint64_t number)
{
    judge(id, (struct produce_verdict){.outcome = outcome,
                                       .first = {.counter = 100 + number, .actor = SERIES},
                                       .count = 1,
                                       .number = number,
                                       .time_ms = 5000});
}

static const struct weir_produced *expect_result(int err)
{
    const struct weir_produced *produced = cluster_expect(&cluster, WEIR_NOTICE_PRODUCED)->produced;
    ck_assert_int_eq(produced->err, err);
    return produced;
}

// The client must have decided to leave its node.
static void leave(void)
{
    cluster_expect_nothing(&cluster);
    ck_assert_int_eq(weir_want(cluster.weir), WEIR_WANT_CLOSE);
    cluster_lose(&cluster);
    cluster_expect(&cluster, WEIR_NOTICE_DISCONNECTED);
}

START_TEST(each_call_is_a_request_and_results_keep_their_order)
{
    begin((struct weir_options){0});
    cluster_produce(&cluster, "/plain");
    produce_expecting(0, 0);
    ck_assert_int_eq(
        try_produce((struct weir_produce_options){.producer = "web1", .epoch = 4, .sequence = 9}),
        0);
    cluster_produce(&cluster, "/plain");
    uint64_t before = cluster_take(&cluster, REQUEST_PRODUCE).id;
    uint64_t first = take_id();
    struct request named = cluster_take(&cluster, REQUEST_NUMBERED);
    ck_assert_int_eq(named.numbered.conditions.expect, EXPECT_NO_NUMBER);
    ck_assert(bytes_equal(named.numbered.conditions.producer, bytes_of_text("web1")));
    ck_assert(named.numbered.conditions.epoch == 4 && named.numbered.conditions.sequence == 9);
    cluster_produced(&cluster, cluster_take(&cluster, REQUEST_PRODUCE).id, 11, 1);
    store(named.id, OUTCOME_STORED, 0);
    store(first, OUTCOME_STORED, 1);
    cluster_produced(&cluster, before, 10, 1);
    ck_assert_uint_eq(expect_result(0)->first.counter, 10);
    const struct weir_produced *produced = expect_result(0);
    ck_assert(produced->first.counter == 101 && produced->first.actor == SERIES);
    ck_assert(produced->number == 1 && produced->version == 1 && produced->timestamp_ms == 5000);
    ck_assert(!produced->is_repeat);
    ck_assert_uint_eq(expect_result(0)->version, 0);
    ck_assert_uint_eq(expect_result(0)->first.counter, 11);
    cluster_deinit(&cluster);
}
END_TEST

START_TEST(a_conflict_tells_the_version_and_stops_nothing)
{
    begin((struct weir_options){.repeats = true});
    produce_expecting(1, 0);
    produce_expecting(5, 0);
    produce_expecting(3, 0);
    struct produce_verdict conflict = {.outcome = OUTCOME_CONFLICT, .version = 3};
    judge(take_id(), conflict);
    const struct weir_produced *produced = expect_result(WEIR_ERR_CONFLICT);
    ck_assert(produced->version == 3 && produced->is_too_low);
    ck_assert_str_eq(produced->text,
                     "/accounts/7 is at version 3, not 1: the expected version is too low");
    judge(take_id(), conflict);
    produced = expect_result(WEIR_ERR_CONFLICT);
    ck_assert(!produced->is_too_low && strstr(produced->text, "too high"));
    store(take_id(), OUTCOME_STORED, 4);
    ck_assert_uint_eq(expect_result(0)->number, 4);
    cluster_deinit(&cluster);
}
END_TEST

START_TEST(unfinished_produces_go_to_the_next_node_in_order_with_their_keys)
{
    static const enum wire_error errors[] = {WIRE_NO_LEADER, WIRE_UNKNOWN_OUTCOME, 0};
    uint8_t keys[2][PRODUCER_BYTES_MAX] = {0};
    uint64_t ids[2];
    begin((struct weir_options){0});
    produce_expecting(0, 0);
    produce_expecting(1, 0);
    for (size_t attempt = 0; attempt < 4; attempt++) {
        pass_ms(10);
        for (size_t i = 0; i < 2; i++) {
            struct request request = cluster_take(&cluster, REQUEST_NUMBERED);
            struct bytes key = request.numbered.conditions.producer;
            ck_assert_int_eq(request.numbered.conditions.producer_kind, PRODUCER_KEY);
            ck_assert_uint_eq(request.numbered.conditions.version, i);
            ck_assert(attempt == 0 || memcmp(keys[i], key.data, key.length) == 0);
            memcpy(keys[i], key.data, key.length);
            ids[i] = request.id;
        }
        if (attempt == 3) {
            break;
        }
        if (errors[attempt] != 0) {
            cluster_error(&cluster, ids[0], errors[attempt]);
            cluster_error(&cluster, ids[1], WIRE_NO_LEADER);
            leave();
        } else {
            cluster_lose(&cluster);
            cluster_expect(&cluster, WEIR_NOTICE_DISCONNECTED);
        }
        cluster_greet(&cluster, attempt % 2 == 0 ? "b:2" : "a:1");
    }
    ck_assert_mem_ne(keys[0], keys[1], PRODUCER_BYTES_MAX);
    store(ids[0], OUTCOME_REPEATED, 1);
    judge(ids[1], (struct produce_verdict){.outcome = OUTCOME_CONFLICT, .version = 2});
    ck_assert(expect_result(0)->is_repeat);
    expect_result(WEIR_ERR_CONFLICT);
    cluster_deinit(&cluster);
}
END_TEST

START_TEST(a_full_disk_ends_a_produce_only_after_each_address_was_tried)
{
    begin((struct weir_options){0});
    produce_expecting(0, 0);
    pass_ms(10);
    cluster_error(&cluster, take_id(), WIRE_DISK_FULL);
    leave();
    cluster_greet(&cluster, "b:2");
    pass_ms(10);
    cluster_error(&cluster, take_id(), WIRE_DISK_FULL);
    expect_result(WEIR_ERR_FULL);
    cluster_deinit(&cluster);
}
END_TEST

START_TEST(a_full_disk_does_not_end_a_produce_while_another_node_awaits_a_leader)
{
    begin((struct weir_options){0});
    produce_expecting(0, 0);
    for (unsigned round = 0; round < 2; round++) {
        pass_ms(10);
        cluster_error(&cluster, take_id(), WIRE_DISK_FULL);
        leave();
        cluster_greet(&cluster, "b:2");
        pass_ms(10);
        cluster_error(&cluster, take_id(), WIRE_NO_LEADER);
        leave();
        cluster_greet(&cluster, "a:1");
    }
    cluster_deinit(&cluster);
}
END_TEST

START_TEST(when_time_is_over_only_a_produce_that_no_leader_got_is_not_stored)
{
    begin((struct weir_options){0});
    produce_expecting(0, 1000);
    produce_expecting(1, 60000);
    pass_ms(3600000); // the program was idle before it called: the time starts now
    cluster_error(&cluster, take_id(), WIRE_UNKNOWN_OUTCOME);
    cluster_error(&cluster, take_id(), WIRE_NO_LEADER);
    leave();
    cluster_greet(&cluster, "b:2");
    cluster_error(&cluster, take_id(), WIRE_NO_LEADER);
    cluster_error(&cluster, take_id(), WIRE_NO_LEADER);
    leave();
    pass_ms(999);
    cluster_expect_nothing(&cluster);
    ck_assert_int_eq(weir_deadline(cluster.weir), cluster.now + MS);
    pass_ms(1);
    ck_assert_ptr_nonnull(strstr(expect_result(WEIR_ERR_UNKNOWN)->text, "may or may not"));
    ck_assert_str_eq(expect_result(WEIR_ERR_TIMEOUT)->text, "nothing was stored: as scripted");
    cluster_deinit(&cluster);
}
END_TEST

START_TEST(a_node_that_does_not_answer_in_time_is_left)
{
    begin((struct weir_options){0});
    produce_expecting(0, 1000);
    take_id();
    pass_ms(10);
    pass_ms(1000);
    leave();
    pass_ms(0);
    expect_result(WEIR_ERR_UNKNOWN);
    cluster_deinit(&cluster);
}
END_TEST

START_TEST(a_later_produce_has_its_own_time_limit)
{
    begin((struct weir_options){0});
    produce_expecting(0, _i == 0 ? 5000 : 1000);
    take_id();
    pass_ms(10);
    pass_ms(500);
    produce_expecting(1, 2000);
    take_id();
    pass_ms(10);
    pass_ms(_i == 0 ? 1999 : 489); // the earlier of the two limits is about to end
    ck_assert_int_eq(weir_want(cluster.weir), WEIR_WANT_BYTES);
    ck_assert_int_eq(weir_deadline(cluster.weir), cluster.now + MS);
    pass_ms(1);
    leave();
    cluster_deinit(&cluster);
}
END_TEST

START_TEST(a_node_without_a_leader_is_not_asked_again_if_it_could_not_answer_in_time)
{
    begin((struct weir_options){0});
    produce_expecting(0, 6000);
    pass_ms(10);
    for (size_t node = 0; node < 2; node++) {
        if (node == 1) {
            cluster_greet(&cluster, "b:2");
        }
        uint64_t id = take_id();
        pass_ms(2500);
        cluster_error(&cluster, id, WIRE_NO_LEADER);
        leave();
    }
    cluster_connect(&cluster, "a:1");
    cluster_say_hello(&cluster);
    expect_result(WEIR_ERR_TIMEOUT);
    ck_assert(!cluster_has_request(&cluster));
    cluster_deinit(&cluster);
}
END_TEST

START_TEST(a_refusal_after_an_unanswered_attempt_leaves_the_outcome_unknown)
{
    begin((struct weir_options){0});
    ck_assert_int_eq(try_produce((struct weir_produce_options){.key = "k"}), 0);
    ck_assert_int_eq(try_produce((struct weir_produce_options){.producer = "p"}), 0);
    take_id();
    cluster_lose(&cluster);
    cluster_expect(&cluster, WEIR_NOTICE_DISCONNECTED);
    cluster_greet(&cluster, "b:2");
    ck_assert_int_eq(try_produce((struct weir_produce_options){.producer = "p"}), 0);
    struct produce_verdict stale = {
        .outcome = OUTCOME_STALE_EPOCH, .has_sequence = true, .epoch = 7};
    pass_ms(10);
    cluster_error(&cluster, take_id(), WIRE_TOO_LARGE);
    judge(take_id(), stale);
    judge(take_id(), stale);
    expect_result(WEIR_ERR_UNKNOWN);
    expect_result(WEIR_ERR_UNKNOWN);
    ck_assert_uint_eq(expect_result(WEIR_ERR_STALE_EPOCH)->epoch, 7);
    cluster_deinit(&cluster);
}
END_TEST

// The first attempt may still reach the leader, after other requests have raised the version or the
// sequence. Only a version that is too low can never match again.
START_TEST(a_retry_that_comes_too_early_does_not_settle_an_unanswered_attempt)
{
    static const struct {
        struct weir_produce_options options;
        struct produce_verdict verdict;
        int err;
    } cases[] = {
        {{.expect = WEIR_EXPECT_VERSION, .version = 5},
         {.outcome = OUTCOME_CONFLICT, .version = 3},
         WEIR_ERR_UNKNOWN},
        {{.expect = WEIR_EXPECT_EXISTS}, {.outcome = OUTCOME_CONFLICT}, WEIR_ERR_UNKNOWN},
        {{.producer = "p", .sequence = 2}, {.outcome = OUTCOME_SEQUENCE_GAP}, WEIR_ERR_UNKNOWN},
        {{.expect = WEIR_EXPECT_VERSION, .version = 2},
         {.outcome = OUTCOME_CONFLICT, .version = 3},
         WEIR_ERR_CONFLICT},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        begin((struct weir_options){0});
        ck_assert_int_eq(try_produce(cases[i].options), 0);
        take_id();
        cluster_lose(&cluster);
        cluster_expect(&cluster, WEIR_NOTICE_DISCONNECTED);
        cluster_greet(&cluster, "b:2");
        judge(take_id(), cases[i].verdict);
        ck_assert_ptr_nonnull(strstr(expect_result(cases[i].err)->text, "/accounts/7"));
        cluster_deinit(&cluster);
    }
}
END_TEST

START_TEST(a_client_that_never_reconnects_gets_the_first_outcome)
{
    begin((struct weir_options){.reconnect = WEIR_RECONNECT_NEVER});
    produce_expecting(0, 0);
    produce_expecting(1, 0);
    produce_expecting(2, 0);
    cluster_error(&cluster, take_id(), WIRE_NEEDS_UPGRADE);
    expect_result(WEIR_ERR_UNSUPPORTED);
    cluster_error(&cluster, take_id(), WIRE_NO_LEADER);
    expect_result(WEIR_ERR_BUSY);
    produce_expecting(3, 0); // is never sent
    cluster_lose(&cluster);
    expect_result(WEIR_ERR_UNKNOWN);
    expect_result(WEIR_ERR_CLOSED);
    cluster_deinit(&cluster);
}
END_TEST

START_TEST(results_that_are_only_waited_for_do_not_pile_up)
{
    begin((struct weir_options){0});
    struct produces *produces = &cluster.weir->produces;
    struct weir_produced produced;
    for (uint64_t ticket = 1; ticket <= 10; ticket++) {
        produce_expecting(ticket - 1, 0);
        store(take_id(), OUTCOME_STORED, ticket);
        weir_pump(cluster.weir);
        ck_assert_int_eq(produces_take_ticket(produces, ticket, &produced), 0);
    }
    ck_assert_ptr_eq(list_first(&produces->batches), list_last(&produces->batches));
    ck_assert_uint_eq(produces->pending_bytes, 0);
    cluster_deinit(&cluster);
}
END_TEST

START_TEST(conditions_that_no_leader_would_accept_are_refused_at_once)
{
    static const struct weir_produce_options invalid[] = {
        {.expect = WEIR_EXPECT_ANY}, // the client has no seed
        {.key = ""},
        {.key = "k", .producer = "p"},
        {.key = "k", .sequence = 1},
        {.key = "k", .replicas = 2},
        {.key = "k", .version = 1},
        {.epoch = 1},
    };
    cluster_init(&cluster, NULL);
    for (size_t i = 0; i < sizeof invalid / sizeof invalid[0]; i++) {
        ck_assert_msg(try_produce(invalid[i]) == WEIR_ERR_INVALID, "options %zu", i);
    }
    struct weir_produce_options options = {.size = sizeof options, .key = "k"};
    struct weir_draft drafts[] = {{.size = sizeof *drafts, .name = "/a"},
                                  {.size = sizeof *drafts, .name = "/b"}};
    ck_assert_int_eq(weir_produce(cluster.weir, drafts, 2, &options, NULL), WEIR_ERR_INVALID);
    ck_assert_uint_eq(weir_pending(cluster.weir), 0);
    options.size = offsetof(struct weir_produce_options, version); // as in 0.2.0: no key
    ck_assert_int_eq(weir_produce(cluster.weir, drafts, 2, &options, NULL), 0);
    cluster_deinit(&cluster);
}
END_TEST

START_TEST(a_barrier_tries_each_node_and_a_version_may_stay_with_its_node)
{
    begin((struct weir_options){0});
    ck_assert_int_eq(weir_barrier(cluster.weir, NULL, NULL), 0);
    cluster_error(&cluster, cluster_take(&cluster, REQUEST_BARRIER).id, WIRE_NO_LEADER);
    leave();
    cluster_greet(&cluster, "b:2");
    cluster_error(&cluster, cluster_take(&cluster, REQUEST_BARRIER).id, WIRE_NO_LEADER);
    ck_assert_int_eq(cluster_expect(&cluster, WEIR_NOTICE_RESULT)->result->err, WEIR_ERR_BUSY);

    struct weir_request_options staying = {.size = sizeof staying, .never_moves = true};
    ck_assert_int_eq(weir_namespace_version(cluster.weir, "/a", NULL, &staying, NULL), 0);
    cluster_error(&cluster, cluster_take(&cluster, REQUEST_VERSION).id, WIRE_BUSY);
    ck_assert_int_eq(cluster_expect(&cluster, WEIR_NOTICE_RESULT)->result->err, WEIR_ERR_BUSY);

    ck_assert_int_eq(weir_namespace_version(cluster.weir, "/a", "web1", NULL, NULL), 0);
    struct request request = cluster_take(&cluster, REQUEST_VERSION);
    ck_assert(bytes_equal(request.version.producer, bytes_of_text("web1")));
    cluster_reply(
        &cluster,
        &(struct reply){.kind = REPLY_VERSION, .id = request.id, .version = {3, true, 4, 5}});
    const struct weir_result *result = cluster_expect(&cluster, WEIR_NOTICE_RESULT)->result;
    ck_assert(result->version == 3 && result->has_sequence);
    ck_assert(result->epoch == 4 && result->sequence == 5);
    cluster_deinit(&cluster);
}
END_TEST

static const struct weir_draft DRAFT = {.size = sizeof DRAFT, .name = "/a"};
#define PART(...) ((struct weir_part){.size = sizeof(struct weir_part), __VA_ARGS__})
#define APPEND_AT(at)                                                                              \
    PART(.expect = WEIR_EXPECT_VERSION, .version = (at), .drafts = &DRAFT, .drafts_count = 1)
#define CHECK_AT(at)                                                                               \
    PART(.kind = WEIR_PART_CHECK, .name = "/b", .expect = WEIR_EXPECT_VERSION, .version = (at))

static void transact(struct weir_part first, struct weir_part second)
{
    const struct weir_part parts[] = {first, second};
    ck_assert_int_eq(weir_transact(cluster.weir, parts, 2, NULL, NULL), 0);
}

static void judge_parts(uint64_t id, struct produce_verdict verdict, struct step_result first,
                        struct step_result second)
{
    uint8_t results[2 * STEP_RESULT_LENGTH];
    step_result_encode(&first, results);
    step_result_encode(&second, results + STEP_RESULT_LENGTH);
    const struct reply_numbered numbered = {verdict, .results = bytes_of(results, sizeof results)};
    cluster_reply(&cluster,
                  &(struct reply){.kind = REPLY_NUMBERED, .id = id, .numbered = numbered});
}

START_TEST(a_transaction_tells_the_effects_of_its_parts_or_the_part_that_failed)
{
    begin((struct weir_options){0});
    const struct step_result none = {0};
    for (int i = 0; i < 3; i++) {
        transact(CHECK_AT(7), APPEND_AT(3));
    }
    const uint64_t ids[] = {take_id(), take_id(), take_id()};
    judge_parts(ids[0], (struct produce_verdict){.first = {50, SERIES}, .count = 1, .number = 4},
                (struct step_result){.number = 7}, (struct step_result){.number = 4});
    const struct weir_produced *produced = expect_result(0);
    ck_assert(produced->parts_count == 2 && produced->parts[0].version == 7);
    ck_assert(produced->parts[1].first.counter == 50 && produced->parts[1].version == 4);

    const struct produce_verdict conflict = {OUTCOME_CONFLICT, .version = 4};
    judge_parts(ids[1], conflict, none, (struct step_result){STEP_CONFLICT, 4});
    produced = expect_result(WEIR_ERR_CONFLICT);
    ck_assert(produced->has_failed_part && produced->failed_part == 1 && !produced->parts);
    ck_assert(produced->version == 4 && produced->is_too_low);
    ck_assert_ptr_nonnull(strstr(produced->text, "part 2 of 2 (/a)"));

    judge_parts(ids[2], conflict, none, none); // a conflict without a part
    expect_result(WEIR_ERR_UNKNOWN);
    cluster_deinit(&cluster);
}
END_TEST

START_TEST(of_unanswered_transactions_only_trims_without_events_are_not_sent_again)
{
    begin((struct weir_options){0});
    const struct weir_part trim = PART(.kind = WEIR_PART_TRIM_KEEP, .name = "/a");
    transact(CHECK_AT(1), trim);
    transact(CHECK_AT(2), CHECK_AT(2));
    transact(APPEND_AT(3), trim);
    ck_assert_uint_eq(weir_pending(cluster.weir), 3);
    for (int i = 0; i < 3; i++) {
        take_id();
    }
    struct outgoing *outgoing;
    produces_lost(&cluster.weir->produces, UINT64_MAX, "lost", (struct instant){0});
    for (uint64_t ticket = 2; (outgoing = produces_queued(&cluster.weir->produces)); ticket++) {
        ck_assert_uint_eq(outgoing->ticket_first, ticket);
        ck_assert(outgoing->conditional->is_unknown == (ticket == 3));
        produces_sent(&cluster.weir->produces, outgoing, 0);
    }
    ck_assert_uint_eq(cluster.weir->produces.sent_count, 2);
    expect_result(WEIR_ERR_UNKNOWN);
    cluster_deinit(&cluster);
}
END_TEST

START_TEST(a_part_that_no_leader_would_accept_is_named_at_once)
{
    begin((struct weir_options){0});
    const struct weir_part bad[] = {
        PART(.expect = WEIR_EXPECT_ANY),
        PART(.kind = WEIR_PART_CHECK, .name = "/b"),
        PART(.kind = WEIR_PART_TRIM_KEEP, .name = "/$weir/members"),
        PART(.name = "/b", .expect = WEIR_EXPECT_ANY, .drafts = &DRAFT, .drafts_count = 1),
        PART(.version = 1, .drafts = &DRAFT, .drafts_count = 1),
    };
    for (size_t i = 0; i < sizeof bad / sizeof *bad; i++) {
        const struct weir_part parts[] = {APPEND_AT(0), bad[i]};
        ck_assert_int_eq(weir_transact(cluster.weir, parts, 2, NULL, NULL), WEIR_ERR_INVALID);
        ck_assert_ptr_nonnull(strstr(weir_reason_text(cluster.weir), "part 2 of 2"));
    }
    const struct weir_produce_options keyed = {.size = sizeof keyed, .key = "k"};
    ck_assert_int_eq(weir_transact(cluster.weir, &CHECK_AT(0), 1, &keyed, NULL), WEIR_ERR_INVALID);
    ck_assert_uint_eq(weir_pending(cluster.weir), 0);
    cluster_deinit(&cluster);
}
END_TEST

START_TEST(a_response_with_a_delay_is_a_timer_with_its_parent)
{
    begin((struct weir_options){0});
    const struct weir_event cause = {.id = {9, 1}};
    const struct weir_produce_options later = {.size = sizeof later, .delay_ms = 500};
    ck_assert_int_eq(weir_respond(cluster.weir, &cause, &DRAFT, 1, &later, NULL), 0);
    struct request request = cluster_take(&cluster, REQUEST_NUMBERED);
    struct step part = transaction_part_at(request.numbered.steps, 0);
    struct event event;
    event_next_trusted(&request.numbered.events, &event);
    ck_assert(part.kind == PART_TIMER && part.number == 500 && part.count == 1);
    ck_assert_uint_eq(event_parent(&event).counter, 9);
    ck_assert_int_eq(request.numbered.conditions.producer_kind, PRODUCER_KEY);

    uint8_t result[STEP_RESULT_LENGTH];
    step_result_encode(&(struct step_result){.time_ms = 7000}, result);
    const struct reply_numbered numbered = {{.first = {50, SERIES}, .count = 1},
                                            .results = bytes_of(result, sizeof result)};
    cluster_reply(&cluster,
                  &(struct reply){.kind = REPLY_NUMBERED, .id = request.id, .numbered = numbered});
    const struct weir_produced *produced = expect_result(0);
    ck_assert(produced->first.counter == 50 && produced->due_ms == 7000);
    cluster_deinit(&cluster);
}
END_TEST

START_TEST(a_time_that_would_be_ignored_is_refused_at_once)
{
    begin((struct weir_options){0});
    const struct weir_produce_options options[] = {
        {.delay_ms = 1, .due_ms = 1},
        {.delay_ms = UINT64_MAX},
        {.delay_ms = 1, .producer = "p"},
        {.delay_ms = 1, .replicas = 2},
        {.due_ms = 1, .expect = WEIR_EXPECT_VERSION, .version = 3},
    };
    for (size_t i = 0; i < sizeof options / sizeof *options; i++) {
        ck_assert_int_eq(try_produce(options[i]), WEIR_ERR_INVALID);
    }
    const struct weir_part parts[] = {
        PART(.kind = WEIR_PART_TRIM_KEEP, .name = "/a", .delay_ms = 1),
        PART(.kind = WEIR_PART_CANCEL, .name = "/a", .timer = {1, 1}, .due_ms = 1),
        PART(.kind = WEIR_PART_CANCEL, .name = "/a"),
        PART(.drafts = &DRAFT, .drafts_count = 1, .timer = {1, 1}),
    };
    for (size_t i = 0; i < sizeof parts / sizeof *parts; i++) {
        ck_assert_int_eq(weir_transact(cluster.weir, &parts[i], 1, NULL, NULL), WEIR_ERR_INVALID);
    }
    const struct weir_produce_options later = {.size = sizeof later, .delay_ms = 1};
    ck_assert_int_eq(weir_transact(cluster.weir, &APPEND_AT(0), 1, &later, NULL), WEIR_ERR_INVALID);
    ck_assert_uint_eq(weir_pending(cluster.weir), 0);
    cluster_deinit(&cluster);
}
END_TEST

START_TEST(a_conflict_after_an_unanswered_cancel_leaves_its_outcome_unknown)
{
    begin((struct weir_options){0});
    transact(CHECK_AT(1), PART(.kind = WEIR_PART_CANCEL, .name = "/a", .timer = {50, SERIES}));
    take_id();
    cluster_lose(&cluster);
    cluster_expect(&cluster, WEIR_NOTICE_DISCONNECTED);
    cluster_greet(&cluster, "b:2");
    judge_parts(take_id(), (struct produce_verdict){OUTCOME_CONFLICT, .version = 2},
                (struct step_result){STEP_CONFLICT, 2}, (struct step_result){0});
    expect_result(WEIR_ERR_UNKNOWN);
    cluster_deinit(&cluster);
}
END_TEST

static void move_to(const char *address)
{
    cluster_lose(&cluster);
    cluster_expect(&cluster, WEIR_NOTICE_DISCONNECTED);
    cluster_greet(&cluster, address);
}

// Produces with conditions, lets the node answer, and returns the last id that the client has sent.
static struct last_id write_numbered(enum produce_outcome outcome, uint64_t number)
{
    produce_expecting(number - 1, 0);
    struct request request = cluster_take(&cluster, REQUEST_NUMBERED);
    store(request.id, outcome, number);
    expect_result(0);
    return request.numbered.last_id;
}

START_TEST(new_connection_names_the_last_id_until_it_has_a_later_one)
{
    begin((struct weir_options){0});
    write_numbered(OUTCOME_STORED, 5);
    move_to("b:2");
    struct last_id sent = write_numbered(OUTCOME_REPEATED, 2);
    ck_assert(sent.id.counter == 105 && sent.id.actor == SERIES);
    ck_assert_int_eq(sent.cluster.bytes[0], cluster.cluster);
    cluster_produce(&cluster, "/plain");
    cluster_produce(&cluster, "/plain");
    struct request plain = cluster_take(&cluster, REQUEST_PRODUCE);
    ck_assert_uint_eq(plain.produce.last_id.id.counter, 105);
    cluster_produced(&cluster, plain.id, 110, 2);
    expect_result(0);
    expect_result(0);
    ck_assert(event_id_is_none(write_numbered(OUTCOME_REPEATED, 2).id));
    move_to("a:1");
    ck_assert_uint_eq(write_numbered(OUTCOME_STORED, 20).id.counter, 111);
    cluster_deinit(&cluster);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("client/weir_numbered");
    suite_add(suite, each_call_is_a_request_and_results_keep_their_order);
    suite_add(suite, a_conflict_tells_the_version_and_stops_nothing);
    suite_add(suite, a_full_disk_ends_a_produce_only_after_each_address_was_tried);
    suite_add(suite, a_full_disk_does_not_end_a_produce_while_another_node_awaits_a_leader);
    suite_add(suite, unfinished_produces_go_to_the_next_node_in_order_with_their_keys);
    suite_add(suite, when_time_is_over_only_a_produce_that_no_leader_got_is_not_stored);
    suite_add(suite, a_node_that_does_not_answer_in_time_is_left);
    suite_add_loop(suite, a_later_produce_has_its_own_time_limit, 0, 2);
    suite_add(suite, a_node_without_a_leader_is_not_asked_again_if_it_could_not_answer_in_time);
    suite_add(suite, a_refusal_after_an_unanswered_attempt_leaves_the_outcome_unknown);
    suite_add(suite, a_retry_that_comes_too_early_does_not_settle_an_unanswered_attempt);
    suite_add(suite, a_client_that_never_reconnects_gets_the_first_outcome);
    suite_add(suite, results_that_are_only_waited_for_do_not_pile_up);
    suite_add(suite, conditions_that_no_leader_would_accept_are_refused_at_once);
    suite_add(suite, a_barrier_tries_each_node_and_a_version_may_stay_with_its_node);
    suite_add(suite, a_transaction_tells_the_effects_of_its_parts_or_the_part_that_failed);
    suite_add(suite, of_unanswered_transactions_only_trims_without_events_are_not_sent_again);
    suite_add(suite, a_part_that_no_leader_would_accept_is_named_at_once);
    suite_add(suite, a_response_with_a_delay_is_a_timer_with_its_parent);
    suite_add(suite, a_time_that_would_be_ignored_is_refused_at_once);
    suite_add(suite, a_conflict_after_an_unanswered_cancel_leaves_its_outcome_unknown);
    suite_add(suite, new_connection_names_the_last_id_until_it_has_a_later_one);
    return check_main(suite);
}
