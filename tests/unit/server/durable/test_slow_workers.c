// The memory that workers hold when they do not read. Each test runs twice: with the workers at the
// coordinator, and at the node that forwards to it.

#include "tests/unit/server/durable/named_fixture.h"

enum {
    JOB_BYTES = 20000,
    JOBS = 600,
    SLOW_WORKERS = 24,
    BUDGET_BYTES = 1024 * 1024,
    // The smallest window, the job that overdraws it, and that job's headers.
    WORKER_BYTES_MAX = WINDOW_BYTES_MIN + JOB_BYTES + 1000,
};

static struct worker slow[SLOW_WORKERS];
static bool is_received[JOBS + 1]; // by number

static struct window_budget *budget_at(unsigned node)
{
    return &fixture.nodes[node].node->window_budget;
}

static void begin_with_budget(bool is_forwarded)
{
    begin_named(is_forwarded, 0);
    memset(is_received, 0, sizeof is_received);
    for (unsigned i = 0; i < NODES; i++) {
        budget_at(i)->bytes_max = BUDGET_BYTES;
    }
    for (unsigned i = 0; i < SLOW_WORKERS; i++) {
        worker_open(&slow[i], first.node);
        session_set_features(slow[i].session, FEATURE_NUMBERS);
    }
}

static void add_jobs(uint32_t count, size_t length)
{
    for (uint32_t i = 0; i < count; i += 20) {
        add_sized(20, length);
    }
}

static void close_workers(void)
{
    for (unsigned i = 0; i < SLOW_WORKERS; i++) {
        worker_close(&slow[i]);
    }
    worker_close(&first);
    cluster_pass_ms(&fixture, 10);
    for (unsigned i = 0; i < NODES; i++) {
        ck_assert_uint_eq(atomic_load(&budget_at(i)->bytes), 0);
        ck_assert_uint_eq(atomic_load(&fixture.nodes[i].node->client_subscriptions), 0);
    }
}

static void attach(struct worker *worker, uint32_t in_flight, uint64_t credit_bytes)
{
    submit(worker, &(struct request){REQUEST_ATTACH, .attach = {.name = bytes_of_text(GROUP_NAME),
                                                                .in_flight = in_flight,
                                                                .credit_bytes = credit_bytes}});
    cluster_pass_ms(&fixture, 1);
}

struct received {
    uint32_t jobs;
    uint64_t last;     // number
    size_t held_bytes; // of the blocks
};

// Each job must come once, as its first attempt, and after the worker's earlier jobs.
static void note_jobs(const struct session_item *item, struct received *received)
{
    struct bytes rest = bytes_of(item->block->data + item->offset, item->length);
    struct slice slice;
    ck_assert(item->head.kind == REPLY_TAKEN ? load_be32(item->head.taken.attempts.data) == 1
                                             : item->head.assigned.attempt == 1);
    received->held_bytes += item->block->capacity;
    while (rest.length > 0 && slice_next(&rest, &slice) == 0) {
        for (uint32_t i = 0; i < slice.count; i++, received->jobs++) {
            struct event event;
            struct event_number id;
            event_next_trusted(&slice.events, &event);
            ck_assert(event_number_of(&event, &id));
            ck_assert(id.number > received->last && id.number <= JOBS && !is_received[id.number]);
            is_received[id.number] = true;
            received->last = id.number;
        }
    }
}

// Takes the items that wait in the node, without giving the node a turn.
static void receive_waiting(struct worker *worker, struct received *received)
{
    struct session_item item;
    while (session_take(worker->session, &item)) {
        ck_assert_uint_ne(item.head.kind, REPLY_ERROR);
        if (item.block) {
            note_jobs(&item, received);
        }
        block_unref(item.block);
    }
}

static struct received receive_all(struct worker *worker)
{
    struct received received = {0};
    for (uint32_t before = UINT32_MAX; received.jobs != before;) {
        before = received.jobs;
        cluster_pass_ms(&fixture, 10);
        receive_waiting(worker, &received);
    }
    return received;
}

static struct received receive_slow(void)
{
    struct received sum = {0};
    for (unsigned i = 0; i < SLOW_WORKERS; i++) {
        sum.last = 0;
        receive_waiting(&slow[i], &sum);
    }
    return sum;
}

START_TEST(consumers_that_do_not_read_hold_a_window_and_leave_the_rest_to_others)
{
    begin_with_budget(_i);
    for (unsigned i = 0; i < SLOW_WORKERS; i++) {
        attach(&slow[i], 0, 0);
    }
    add_jobs(JOBS, JOB_BYTES);
    budget_at(first.node)->bytes_max = 0; // as if others had it all
    attach(&first, JOBS, SUBSCRIPTION_CREDIT_BYTES_MAX);
    uint32_t jobs = receive_all(&first).jobs;
    struct received held = receive_slow();
    ck_assert_uint_le(held.held_bytes, (size_t)SLOW_WORKERS * WORKER_BYTES_MAX);
    ck_assert_uint_eq(jobs + held.jobs, JOBS);
    close_workers();
}
END_TEST

START_TEST(consumers_that_stop_reading_share_the_budget)
{
    begin_with_budget(_i);
    for (unsigned i = 0; i < SLOW_WORKERS; i++) {
        attach(&slow[i], 0, 0);
    }
    add_jobs(JOBS, JOB_BYTES);
    for (unsigned round = 0; round < 2; round++) {
        (void)receive_slow();
        cluster_pass_ms(&fixture, 10);
    }
    size_t reserved_bytes = atomic_load(&budget_at(first.node)->bytes);
    ck_assert(reserved_bytes > BUDGET_BYTES / 2 && reserved_bytes <= BUDGET_BYTES);
    size_t held_bytes = receive_slow().held_bytes;
    ck_assert_uint_le(held_bytes, (size_t)SLOW_WORKERS * WORKER_BYTES_MAX + BUDGET_BYTES);
    close_workers();
}
END_TEST

START_TEST(a_waiting_job_does_not_keep_the_block_that_it_was_read_in)
{
    enum { SMALL_BYTES = 2000 };
    begin_with_budget(_i);
    add_jobs(JOBS, SMALL_BYTES);
    attach(&slow[0], 8, 0);
    cluster_pass_ms(&fixture, 10);
    struct received held = receive_slow();
    ck_assert_uint_eq(held.jobs, 8);
    ck_assert_uint_le(held.held_bytes, (size_t)3 * 8 * SMALL_BYTES);
    close_workers();
}
END_TEST

START_TEST(a_consumer_gets_no_more_than_its_own_credit)
{
    begin_with_budget(_i);
    add_jobs(100, JOB_BYTES);
    attach(&first, JOBS, (uint64_t)30 * JOB_BYTES);
    ck_assert_uint_eq(receive_all(&first).jobs, 30);
    submit(&first, &(struct request){REQUEST_CREDIT, .credit.bytes = (uint64_t)20 * JOB_BYTES});
    ck_assert_uint_eq(receive_all(&first).jobs, 20);
    close_workers();
}
END_TEST

START_TEST(unread_answers_to_takes_share_the_budget)
{
    begin_with_budget(_i);
    budget_at(1 - first.node)->bytes_max = 64 * MIB; // the smaller budget counts
    add_jobs(JOBS, JOB_BYTES);
    for (unsigned i = 0; i < SLOW_WORKERS; i++) {
        ask_named(&slow[i], "slow", 100, 5000);
    }
    cluster_pass_ms(&fixture, 100);
    struct received others = {0};
    for (uint32_t before = UINT32_MAX; others.jobs != before;) {
        before = others.jobs;
        ask_named(&first, "quick", 100, 0);
        cluster_pass_ms(&fixture, 10);
        receive_waiting(&first, &others);
    }
    struct received held = receive_slow();
    ck_assert_uint_le(held.held_bytes, (size_t)SLOW_WORKERS * WORKER_BYTES_MAX + BUDGET_BYTES);
    ck_assert_uint_eq(others.jobs + held.jobs, JOBS);
    close_workers();
}
END_TEST

START_TEST(takes_that_wait_long_return_their_share_of_the_budget)
{
    begin_with_budget(_i);
    for (unsigned i = 0; i < SLOW_WORKERS; i++) {
        ask_named(&slow[i], "idle", 100, 60000);
    }
    cluster_pass_ms(&fixture, 1);
    ck_assert_uint_gt(atomic_load(&budget_at(first.node)->bytes), BUDGET_BYTES / 2);
    cluster_pass_ms(&fixture, 1100);
    for (unsigned i = 0; i < NODES; i++) {
        ck_assert_uint_eq(atomic_load(&budget_at(i)->bytes), 0);
    }
    add_sized(200, JOB_BYTES);
    cluster_pass_ms(&fixture, 100);
    struct received held = receive_slow();
    ck_assert_uint_ge(held.jobs, SLOW_WORKERS);
    ck_assert_uint_le(held.held_bytes, (size_t)SLOW_WORKERS * WORKER_BYTES_MAX);
    close_workers();
}
END_TEST

START_TEST(idle_workers_that_poll_do_not_shrink_the_batches_of_others)
{
    enum { BATCH_JOBS = 20, POLL_MS = 100 };
    begin_with_budget(_i);
    for (unsigned i = 0; i < SLOW_WORKERS; i++) {
        ask_named(&slow[i], "idle", 100, POLL_MS);
    }
    for (unsigned i = 0; i < POLL_MS / 2; i++) {
        cluster_pass_ms(&fixture, 1);
    }
    for (unsigned i = 0; i < NODES; i++) {
        ck_assert_uint_eq(atomic_load(&budget_at(i)->bytes), 0);
    }
    cluster_pass_ms(&fixture, POLL_MS);
    add_jobs(BATCH_JOBS, JOB_BYTES);
    ask_named(&first, "busy", BATCH_JOBS, POLL_MS);
    ck_assert_uint_eq(receive_all(&first).jobs, BATCH_JOBS);
    close_workers();
}
END_TEST

START_TEST(a_take_keeps_its_window_while_a_slow_disk_reads_its_jobs)
{
    enum { BATCH_JOBS = 20 };
    begin_with_budget(_i);
    cluster_pass_ms(&fixture, 15000); // the coordinator closes the idle group
    add_jobs(BATCH_JOBS, JOB_BYTES);
    for (unsigned i = 0; i < NODES; i++) {
        fixture.nodes[i].next_read = instant_add(fixture.now, duration_ms(200));
    }
    ask_named(&first, "busy", BATCH_JOBS, 5000);
    for (unsigned i = 0; i < 200; i++) {
        cluster_pass_ms(&fixture, 1);
    }
    ck_assert_uint_eq(receive_all(&first).jobs, BATCH_JOBS);
    close_workers();
}
END_TEST

int main(void)
{
    const TTest *twice[] = {
        consumers_that_do_not_read_hold_a_window_and_leave_the_rest_to_others,
        consumers_that_stop_reading_share_the_budget,
        a_waiting_job_does_not_keep_the_block_that_it_was_read_in,
        a_consumer_gets_no_more_than_its_own_credit,
        unread_answers_to_takes_share_the_budget,
        takes_that_wait_long_return_their_share_of_the_budget,
        idle_workers_that_poll_do_not_shrink_the_batches_of_others,
        a_take_keeps_its_window_while_a_slow_disk_reads_its_jobs,
    };
    return run_worker_tests("slow_workers", prepare_numbered, twice, sizeof twice / sizeof *twice,
                            NULL, 0);
}
