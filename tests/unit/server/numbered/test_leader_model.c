// Random requests, rounds, reads, terms and failures with a tiny cache. Each verdict is compared
// with a model that searches all earlier events and has neither a cache nor an index.

#include "proto/base/random.h"
#include "tests/unit/check_main.h"
#include "tests/unit/server/numbered/leader_fixture.h"

enum { REQUESTS = 600, CHAINS = 4, CACHE_BYTES = 2000, ROW_BYTES_MAX = 256 };

static struct {
    struct random random;
    struct leader_fixture *fixture;
    struct test_request requests[REQUESTS];
    struct leader_chain chains[REQUESTS + CHAINS];
    struct leader_chain *connections[CHAINS];
    uint32_t chains_count;
    uint32_t count;
    uint32_t answered_events; // the model's state: so many events were answered for
    bool is_memory_short;
    uint32_t outcomes[OUTCOME_SEQUENCE_GAP + 1];
} run;

static bool one_in(uint64_t n)
{
    return random_below(&run.random, n) == 0;
}

// Linked with --wrap: allocations of our own code come here.
void *__real_malloc(size_t length);
void *__real_calloc(size_t count, size_t length);
void *__real_realloc(void *old, size_t length);
void *__wrap_malloc(size_t length);
void *__wrap_calloc(size_t count, size_t length);
void *__wrap_realloc(void *old, size_t length);

void *__wrap_malloc(size_t length)
{
    return run.is_memory_short && one_in(4) ? NULL : __real_malloc(length);
}

void *__wrap_calloc(size_t count, size_t length)
{
    return run.is_memory_short && one_in(2) ? NULL : __real_calloc(count, length);
}

void *__wrap_realloc(void *old, size_t length)
{
    return run.is_memory_short && one_in(2) ? NULL : __real_realloc(old, length);
}

// --- The model ---------------------------------------------------------------------------------

static uint64_t version_after(uint32_t count, struct bytes name)
{
    const struct logged *last = fixture_last_number(run.fixture, count, name);
    return last ? last->number.number : 0;
}

static const struct logged *origin_of(const struct leader_request *request, uint32_t count,
                                      const uint64_t *sequence)
{
    const struct produce_conditions *conditions = &request->conditions;
    uint8_t hash[KEY_HASH_LENGTH];
    struct bytes producer = conditions->producer;
    if (conditions->producer_kind == PRODUCER_NONE) {
        return NULL;
    }
    if (conditions->producer_kind == PRODUCER_KEY) {
        key_hash(producer, hash);
        producer = bytes_of(hash, sizeof hash);
    }
    return fixture_last_origin(run.fixture, count, request->name, conditions->producer_kind,
                               producer, sequence);
}

static enum produce_outcome model_outcome(const struct leader_request *request)
{
    const struct produce_conditions *conditions = &request->conditions;
    const struct logged *newest = origin_of(request, run.answered_events, NULL);
    if (newest && conditions->epoch < newest->origin.epoch) {
        return OUTCOME_STALE_EPOCH;
    }
    uint64_t next =
        newest && conditions->epoch == newest->origin.epoch ? newest->origin.sequence + 1 : 0;
    if (conditions->sequence != next) {
        return conditions->sequence < next ? OUTCOME_REPEATED : OUTCOME_SEQUENCE_GAP;
    }
    uint64_t version = version_after(run.answered_events, request->name);
    bool conflicts = (conditions->expect == EXPECT_EXISTS && version == 0) ||
                     (conditions->expect == EXPECT_VERSION && version != conditions->version);
    return conflicts ? OUTCOME_CONFLICT : OUTCOME_STORED;
}

static void assert_names_events(const struct produce_verdict *verdict, const struct logged *last,
                                uint32_t count)
{
    const struct logged *first = last - (count - 1);
    ck_assert(verdict->first.counter == first->counter && verdict->first.actor == SERIES);
    ck_assert(verdict->count == count && verdict->number == first->number.number);
    ck_assert_uint_eq(verdict->time_ms, first->number.time_ms);
}

static void take_stored(const struct test_request *done)
{
    const struct leader_request *request = &done->request;
    for (uint32_t i = 0; i < request->events_count; i++) {
        const struct logged *before =
            fixture_last_number(run.fixture, run.answered_events, request->name);
        const struct logged *event = &run.fixture->events[run.answered_events++];
        ck_assert_uint_eq(event->tag, done->tag);
        if (request->conditions.expect == EXPECT_NO_NUMBER) {
            ck_assert_uint_eq(event->number.number, 0);
            continue;
        }
        ck_assert_uint_eq(event->number.number, before ? before->number.number + 1 : 1);
        ck_assert(!before || before->number.time_ms <= event->number.time_ms);
    }
    assert_names_events(&request->verdict, &run.fixture->events[run.answered_events - 1],
                        request->events_count);
}

static void check_done(struct test_request *done)
{
    const struct leader_request *request = &done->request;
    const struct leader_fixture *fixture = run.fixture;
    if (request->error != 0) {
        return;
    }
    if (!request->is_barrier) {
        enum produce_outcome outcome = model_outcome(request);
        ck_assert_int_eq(request->verdict.outcome, outcome);
        run.outcomes[outcome]++;
        if (outcome == OUTCOME_STORED) {
            take_stored(done);
        } else if (outcome == OUTCOME_CONFLICT) {
            ck_assert(request->verdict.version ==
                      version_after(run.answered_events, request->name));
        } else if (outcome == OUTCOME_REPEATED) {
            const struct logged *last =
                origin_of(request, run.answered_events, &request->conditions.sequence);
            assert_names_events(&request->verdict, last, last->origin.count);
        }
    }
    ck_assert_uint_gt(fixture->series.confirmed_round, done->round_before);
    ck_assert_uint_le(run.answered_events, fixture->logged_count);
    ck_assert_uint_le(request->head.counter, fixture->series.confirmed_head);
    ck_assert(run.answered_events == 0 ||
              fixture->events[run.answered_events - 1].counter <= request->head.counter);
}

// Nothing of a request that was told "not stored" is stored, and nothing later of its chain.
static void check_failures(void)
{
    static bool is_stored[REQUESTS + 1];
    static bool is_broken[REQUESTS + CHAINS];
    memset(is_stored, 0, sizeof is_stored);
    memset(is_broken, 0, sizeof is_broken);
    for (uint32_t i = 0; i < run.fixture->events_count; i++) {
        is_stored[run.fixture->events[i].tag] = true;
    }
    for (uint32_t i = 0; i < run.count; i++) {
        const struct leader_request *request = &run.requests[i].request;
        ck_assert(run.requests[i].is_done);
        bool *is_chain_broken = &is_broken[request->chain - run.chains];
        *is_chain_broken |=
            request->error != 0 && request->error != WIRE_UNKNOWN_OUTCOME && !request->is_barrier;
        ck_assert(!*is_chain_broken || !is_stored[run.requests[i].tag]);
    }
}

// --- The schedule ------------------------------------------------------------------------------

static void submit_random(void)
{
    char name[] = {'/', (char)('a' + random_below(&run.random, 6)), 0};
    char producer[] = {(char)('a' + random_below(&run.random, 2)), 0};
    uint32_t known = run.fixture->events_count;
    struct leader_request draft = {.name = bytes_of_text(name)};
    struct produce_conditions *conditions = &draft.conditions;
    conditions->producer_kind = (enum producer_kind)random_below(&run.random, 3);
    conditions->expect = (enum expect_kind)random_below(&run.random, 4);
    conditions->version = version_after(known, draft.name);
    if (conditions->producer_kind == PRODUCER_NONE) {
        conditions->expect = conditions->expect ? conditions->expect : EXPECT_ANY;
    } else {
        conditions->producer = bytes_of_text(producer);
    }
    if (conditions->producer_kind == PRODUCER_KEY) {
        producer[0] = (char)('a' + random_below(&run.random, 26));
    }
    const struct logged *newest = origin_of(&draft, known, NULL);
    if (newest && conditions->producer_kind == PRODUCER_NAMED) {
        uint64_t next = newest->origin.sequence + 1;
        conditions->epoch = newest->origin.epoch;
        conditions->sequence = one_in(2) ? next : random_below(&run.random, next + 3);
        if (one_in(10)) {
            conditions->epoch = random_below(&run.random, conditions->epoch + 3);
            conditions->sequence = one_in(4);
        }
    }
    struct leader_chain **chain = &run.connections[random_below(&run.random, CHAINS)];
    if (!*chain || ((*chain)->failed_at != 0 && one_in(2))) {
        *chain = &run.chains[run.chains_count++];
    }
    fixture_submit(run.fixture, &run.requests[run.count++], name,
                   (uint32_t)random_below(&run.random, 5), *conditions, *chain);
}

static void move_index(struct leader_fixture *fixture)
{
    uint64_t behind = fixture->ordinal - fixture->index_ordinal;
    fixture->index_ordinal += random_below(&run.random, behind + 1);
    if (one_in(4)) {
        fixture->plain_ordinal = fixture->ordinal;
    }
    if (one_in(20)) {
        fixture->index_ordinal = 0; // it is rebuilt
    }
}

static void act_randomly(struct leader_fixture *fixture)
{
    unsigned which = (unsigned)random_below(&run.random, 2);
    uint64_t choice = random_below(&run.random, 1000);
    if (choice < 80) {
        submit_random();
    } else if (choice < 200) {
        fixture_end_round(fixture);
    } else if (choice < 400) {
        fixture_answer_read(fixture, which, one_in(100) ? ERR_IO : 0);
    } else if (choice < 600) {
        fixture_return_read(fixture, which);
    } else if (choice < 640) {
        move_index(fixture);
    } else if (choice < 641) {
        fixture_new_term(fixture, one_in(2));
        run.answered_events = fixture->events_count;
    } else {
        fixture->wall_ms = 1000 + random_below(&run.random, 1000);
        fixture->refusal = one_in(100) ? ERR_FULL : 0;
        run.is_memory_short = one_in(30);
        leader_turn(fixture->leader);
        run.is_memory_short = false;
    }
    const struct row_cache *cache = &fixture->leader->cache;
    ck_assert_uint_le(cache->pinned_bytes + cache->held_bytes + cache->idle_bytes,
                      cache->bytes_max + (size_t)8 * ROW_BYTES_MAX);
}

START_TEST(verdicts_agree_with_a_search_of_all_earlier_events)
{
    random_init(&run.random, test_seed());
    for (unsigned round = 0; round < test_rounds(200); round++) {
        struct leader_fixture *fixture = fixture_new((struct leader_config){
            .cache_bytes_max = 1 + random_below(&run.random, one_in(4) ? MIB : CACHE_BYTES),
            .lag_events_max = one_in(4) ? 10 : 0,
            .request_bytes_max = one_in(4) ? 8 * KIB : 0,
        });
        fixture->is_sole_voter = one_in(2);
        fixture->answers_probes = one_in(2);
        fixture->check_done = check_done;
        run.fixture = fixture;
        run.count = run.chains_count = run.answered_events = 0;
        memset(run.chains, 0, sizeof run.chains);
        memset(run.connections, 0, sizeof run.connections);
        while (run.count < REQUESTS) {
            act_randomly(fixture);
        }
        for (int i = 0; i <= 2 * REQUESTS; i++) {
            fixture->index_ordinal = fixture->ordinal;
            fixture_settle(fixture);
        }
        check_failures();
        ck_assert_uint_eq(fixture->leader->cache.held_bytes, 0);
        fixture_free(fixture);
    }
    for (int outcome = 0; outcome <= OUTCOME_SEQUENCE_GAP; outcome++) {
        ck_assert_uint_gt(run.outcomes[outcome], 0);
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("server/numbered/leader_model");
    suite_add(suite, verdicts_agree_with_a_search_of_all_earlier_events);
    return check_main(suite);
}
