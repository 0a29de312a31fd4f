// Every allocation of the groups' driver fails once, one at a time, while a node coordinates a
// group: nothing asserts or leaks, and whoever says again what was refused comes to the same end.

#include <malloc.h>

#include "server/session/block_run.h"
#include "tests/unit/server/durable/groups_fixture.h"

// Linked with --wrap: allocations of our own code come here, and turns.
void *__real_malloc(size_t size);
void *__real_calloc(size_t count, size_t size);
void *__real_realloc(void *pointer, size_t size);
void __real_service_turn(struct service *service, struct instant now);
void *__wrap_malloc(size_t size);
void *__wrap_calloc(size_t count, size_t size);
void *__wrap_realloc(void *pointer, size_t size);
void __wrap_service_turn(struct service *service, struct instant now);

enum { EVENTS = 40, ROUNDS_MAX = 60, REFUSALS_MAX = 3 };

static bool is_testing;
static bool is_armed;
static uint64_t failing_nth;
static uint64_t allocations;
static struct cluster_fixture fixture;
static struct taker taker;
static bool is_done[EVENTS];
static uint64_t first; // counter

static bool allocation_fails(void)
{
    return is_armed && ++allocations == failing_nth;
}

void *__wrap_malloc(size_t size)
{
    return allocation_fails() ? NULL : __real_malloc(size);
}

void *__wrap_calloc(size_t count, size_t size)
{
    return allocation_fails() ? NULL : __real_calloc(count, size);
}

void *__wrap_realloc(void *pointer, size_t size)
{
    return allocation_fails() ? NULL : __real_realloc(pointer, size);
}

void __wrap_service_turn(struct service *service, struct instant now)
{
    is_armed = is_testing;
    __real_service_turn(service, now);
    is_armed = false;
}

#define ARMED(call)                                                                                \
    do {                                                                                           \
        is_armed = is_testing;                                                                     \
        call;                                                                                      \
        is_armed = false;                                                                          \
    } while (0)

// --- What a client does ------------------------------------------------------------------------

static bool has_failed(void)
{
    return fixture.nodes[0].service->cluster->failure.text[0] != '\0';
}

static void try_create(void)
{
    struct subscription_definition definition;
    const struct request_start start = {.kind = START_BEGINNING};
    struct told told = {.err = ERR_MEMORY};
    definition_begin(&definition);
    definition.attempts = 3;
    definition.checkpoint_every = 10;
    definition.ack_wait_ms = 500;
    for (unsigned i = 0; told.err != 0; i++) {
        ck_assert_uint_lt(i, REFUSALS_MAX);
        told = (struct told){0};
        ARMED(groups_change(groups_of(&fixture), SUBSCRIPTION_CREATED, bytes_of_text(GROUP_NAME),
                            &definition, &start, told_done, &told));
        cluster_pass_ms(&fixture, 2000);
        if (has_failed()) {
            return;
        }
        ck_assert(told.is_told);
        ck_assert(told.err == 0 || told.err == ERR_MEMORY || told.err == ERR_BUSY);
    }
}

static void try_attach(void)
{
    taker.recipient = (struct recipient){
        .ops = &TAKER_OPS,
        .in_flight_max = 16,
        .credit = SUBSCRIPTION_CREDIT_BYTES_MAX,
    };
    int err = ERR_MEMORY;
    struct reason reason = {0};
    taker.count = 0;
    taker.is_ended = false;
    for (unsigned i = 0; err != 0; i++) {
        ck_assert_uint_lt(i, REFUSALS_MAX);
        ARMED(err = groups_attach(groups_of(&fixture), bytes_of_text(GROUP_NAME), &taker.recipient,
                                  &reason));
        ck_assert(err == 0 || err == ERR_MEMORY);
    }
}

// Refuses the third event of ten whenever it comes, acknowledges the others.
static void handle(const struct taken *taken)
{
    uint64_t index = taken->id.counter - first;
    uint64_t counted = 0;
    int err = ERR_MEMORY;
    ck_assert_uint_lt(index, EVENTS);
    ck_assert(!is_done[index]);
    for (unsigned i = 0; err != 0; i++) {
        ck_assert_uint_lt(i, REFUSALS_MAX);
        ARMED(err = taker_answer(&taker, taken->id, index % 10 == 3 ? "the third" : NULL, 100,
                                 &counted));
        ck_assert(err == 0 || err == ERR_MEMORY);
    }
    ck_assert_uint_eq(counted, 1);
    is_done[index] = index % 10 != 3;
}

static void handle_all(void)
{
    for (uint32_t i = 0; i < taker.count; i++) {
        handle(&taker.events[i]);
    }
    taker.count = 0;
}

static bool is_all_done(void)
{
    struct group_row row = {0};
    int err = groups_look(groups_of(&fixture), bytes_of_text(GROUP_NAME), false, &row);
    bool is_done_all = err == 0 &&
                       row.counts.in_flight + row.counts.waiting + row.counts.again == 0 &&
                       version_vector_get(&row.cursor, 1) >= first + EVENTS - 1;
    version_vector_deinit(&row.cursor);
    return is_done_all;
}

// False: the node takes no part in its cluster any more.
static bool run_scenario(void)
{
    memset(is_done, 0, sizeof is_done);
    first = held(&fixture) + 1;
    cluster_produce(&fixture, 0, EVENTS, 10);
    cluster_settle(&fixture);
    try_create();
    if (has_failed()) {
        return false;
    }
    try_attach();
    for (unsigned round = 0; !is_all_done(); round++) {
        ck_assert_uint_lt(round, ROUNDS_MAX);
        cluster_pass_ms(&fixture, 300);
        if (has_failed()) {
            return false;
        }
        if (taker.is_ended) {
            ck_assert_uint_eq(taker.error, 0);
            try_attach();
        }
        handle_all();
        if (round == 2) {
            ARMED(taker_detach(&taker));
            try_attach();
        }
    }
    return true;
}

START_TEST(every_allocation_may_fail_once)
{
    uint64_t ends = 0;
    uint64_t count = 0; // of a run in which none fails
    taker.events = calloc(TAKEN_MAX, sizeof *taker.events);
    for (failing_nth = 0; failing_nth <= count; failing_nth++) {
        groups_open(&fixture);
        allocations = 0;
        is_testing = true;
        ends += run_scenario();
        is_testing = false;
        count = failing_nth == 0 ? allocations : count;
        taker_detach(&taker);
        groups_close(&fixture);
    }
    printf("# %llu allocations, %llu times the group came to its end\n", (unsigned long long)count,
           (unsigned long long)ends);
    ck_assert_uint_gt(2 * ends, count);
    free(taker.events);
}
END_TEST

START_TEST(a_reset_without_memory_lets_consumers_attach_again)
{
    const struct request_start start = {.kind = START_BEGINNING};
    struct subscription_definition definition;
    unsigned ended = 0;
    uint64_t count = 0;
    taker.events = calloc(TAKEN_MAX, sizeof *taker.events);
    for (failing_nth = 0; failing_nth <= count; failing_nth++) {
        struct told told = {0};
        groups_open(&fixture);
        definition_begin(&definition);
        create(&fixture, &definition);
        try_attach();
        cluster_pass_ms(&fixture, 100);
        allocations = 0;
        is_testing = true;
        ARMED(groups_change(groups_of(&fixture), SUBSCRIPTION_RESET, bytes_of_text(GROUP_NAME),
                            NULL, &start, told_done, &told));
        cluster_pass_ms(&fixture, 2000);
        is_testing = false;
        count = failing_nth == 0 ? allocations : count;
        ck_assert(!taker.is_ended || has_failed() || (taker.end_reason == 0 && taker.error == 0));
        ended += taker.is_ended;
        taker_detach(&taker);
        groups_close(&fixture);
    }
    ck_assert_uint_gt(ended, 0);
    free(taker.events);
}
END_TEST

// Returns false if the answer is BUSY. Otherwise the caller owns the item's block.
static bool try_request(struct session *session, const struct request *request,
                        struct session_item *item_out)
{
    int err;
    ARMED(err = session_submit(session, request, fixture.now));
    if (err) {
        return false;
    }
    fixture.nodes[0].is_woken = true;
    cluster_settle(&fixture);
    for (unsigned waited = 0; !session_take(session, item_out); waited++) {
        ck_assert_uint_lt(waited, ROUNDS_MAX);
        cluster_pass_ms(&fixture, 100);
    }
    ck_assert(item_out->head.kind != REPLY_ERROR || item_out->head.error.code == WIRE_BUSY ||
              has_failed());
    return item_out->head.kind != REPLY_ERROR;
}

// Takes events twice with the same holder, then extends and acknowledges their leases.
static void try_work(struct session *session)
{
    const struct request take = {REQUEST_TAKE, 1,
                                 .take = {.name = bytes_of_text(GROUP_NAME),
                                          .holder = bytes_of_text("w"),
                                          .events_max = 16}};
    struct session_item item;
    uint8_t leases[16 * LEASE_LENGTH];
    size_t length = 0;
    if (try_request(session, &take, &item)) {
        block_unref(item.block);
    }
    if (!try_request(session, &take, &item) || !item.block) {
        return;
    }
    for (struct bytes rest = block_bytes(item.block); rest.length > 0;) {
        struct block_run run;
        block_run_next(BLOCK_SLICES, &rest, &run);
        for (uint32_t i = 0; i < run.count; i++, length += LEASE_LENGTH) {
            ck_assert_uint_lt(length, sizeof leases);
            lease_encode(&(struct lease){item.head.taken.generation,
                                         item.head.taken.holder,
                                         {run.first + i, run.actor}},
                         leases + length);
            is_done[run.first + i - first] = true;
        }
    }
    block_unref(item.block);
    struct request settle = {REQUEST_SETTLE, 1,
                             .settle = {.name = take.take.name,
                                        .which = SETTLE_EXTEND,
                                        .leases = bytes_of(leases, length)}};
    (void)try_request(session, &settle, &item);
    settle.settle.which = SETTLE_ACK;
    (void)try_request(session, &settle, &item);
}

START_TEST(a_worker_finishes_all_events_whichever_allocation_fails)
{
    struct subscription_definition definition;
    uint64_t count = 0;
    definition_begin(&definition);
    for (failing_nth = 0; failing_nth <= count; failing_nth++) {
        struct session *session;
        groups_open(&fixture);
        create(&fixture, &definition);
        first = held(&fixture) + 1;
        produce(&fixture, EVENTS);
        memset(is_done, 0, sizeof is_done);
        ck_assert_int_eq(session_open(fixture.nodes[0].service, &fixture, &session), 0);
        allocations = 0;
        is_testing = true;
        for (unsigned round = 0; !is_all_done() && !has_failed(); round++) {
            ck_assert_uint_lt(round, ROUNDS_MAX);
            try_work(session);
            cluster_pass_ms(&fixture, 100);
        }
        is_testing = false;
        ck_assert(has_failed() || !memchr(is_done, false, sizeof is_done));
        count = failing_nth == 0 ? allocations : count;
        session_close(session);
        groups_close(&fixture);
    }
}
END_TEST

// Takes, resends, claims, lists and acknowledges. Returns how many events are done so far.
static uint64_t try_named_work(struct session *session)
{
    static const enum pending_kind KINDS[] = {PENDING_RESEND, PENDING_CLAIM_RANGE, PENDING_LIST,
                                              PENDING_SUMMARY, PENDING_DELETE_HOLDER};
    struct session_item item;
    struct request request = {
        REQUEST_TAKE, 1,
        .take = {.name = bytes_of_text(GROUP_NAME), .events_max = 2, .is_named = true}};
    bool is_answered = try_request(session, &request, &item);
    for (size_t i = 0; i < sizeof KINDS / sizeof *KINDS; i++) {
        block_unref(is_answered ? item.block : NULL);
        request = (struct request){REQUEST_PENDING, 1,
                                   .pending = {.name = bytes_of_text(GROUP_NAME),
                                               .which = KINDS[i],
                                               .last = {UINT64_MAX, UINT64_MAX},
                                               .events_max = 1}};
        is_answered = try_request(session, &request, &item);
    }
    struct group_row row = look(&fixture);
    version_vector_deinit(&row.cursor);
    return row.counts.acked;
}

static void produce_numbered(struct session *session, uint32_t count)
{
    struct buffer events = {0};
    struct session_item item;
    for (uint32_t i = 0; i < count; i++) {
        ck_assert(!event_append_plain(&events, bytes_of_text(EVENTS_SPACE), bytes_of_text("x")));
    }
    const struct request request = {REQUEST_NUMBERED, 1,
                                    .numbered = {.events_count = count,
                                                 .events = buffer_bytes(&events),
                                                 .conditions.expect = EXPECT_ANY}};
    ck_assert(try_request(session, &request, &item));
    buffer_deinit(&events);
}

START_TEST(a_named_holder_finishes_all_events_whichever_allocation_fails)
{
    struct subscription_definition definition;
    uint64_t count = 0;
    definition_begin(&definition);
    definition.entries[0].is_exact = definition.is_numbered = true;
    definition.ack_wait_ms = UINT32_MAX;
    for (failing_nth = 0; failing_nth <= count; failing_nth++) {
        struct session *session;
        groups_open(&fixture);
        create(&fixture, &definition);
        ck_assert_int_eq(session_open(fixture.nodes[0].service, &fixture, &session), 0);
        session_set_features(session, FEATURE_NUMBERS);
        allocations = 0;
        produce_numbered(session, 3);
        is_testing = true;
        for (unsigned round = 0; try_named_work(session) < 3 && !has_failed(); round++) {
            ck_assert_uint_lt(round, ROUNDS_MAX);
            cluster_pass_ms(&fixture, 100);
        }
        is_testing = false;
        count = failing_nth == 0 ? allocations : count;
        session_close(session);
        groups_close(&fixture);
    }
    ck_assert_uint_gt(count, 0);
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {
        every_allocation_may_fail_once,
        a_reset_without_memory_lets_consumers_attach_again,
        a_worker_finishes_all_events_whichever_allocation_fails,
        a_named_holder_finishes_all_events_whichever_allocation_fails,
    };
    Suite *suite = suite_create("groups allocations");
    for (size_t i = 0; i < sizeof tests / sizeof *tests; i++) {
        TCase *test_case = tcase_create(tests[i]->name);
        tcase_set_timeout(test_case, 300);
        tcase_add_test(test_case, tests[i]);
        suite_add_tcase(suite, test_case);
    }
    return check_main(suite);
}
