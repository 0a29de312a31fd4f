// The holdback alone: single cases, and random histories of four writers that arrive in any order.
#include "proto/base/random.h"
#include "storage/causal/held_strand.h"
#include "storage/causal/holdback.h"
#include "tests/unit/check_main.h"

struct node {
    struct holdback holdback;
    struct version_vector held;
    uint64_t arrivals;
};

static void node_open(struct node *node, size_t bytes_max)
{
    *node = (struct node){0};
    ck_assert_int_eq(holdback_open(&node->holdback, &node->held, 0, bytes_of(NULL, 0), bytes_max),
                     0);
    ck_assert_int_eq(holdback_begin(&node->holdback), 0);
}

static void node_close(struct node *node)
{
    holdback_deinit(&node->holdback);
    version_vector_deinit(&node->held);
}

static void node_restart(struct node *node)
{
    struct holdback old = node->holdback;
    node->holdback = (struct holdback){0};
    ck_assert_int_eq(holdback_open(&node->holdback, &node->held, node->arrivals,
                                   buffer_bytes(&old.record), old.bytes_max),
                     0);
    ck_assert(version_vector_equal(&node->holdback.view.shown, &old.view.shown));
    holdback_deinit(&old);
    ck_assert_int_eq(holdback_begin(&node->holdback), 0);
}

static void add_chunk(struct node *node, struct chunk_header header)
{
    ck_assert_int_eq(holdback_add(&node->holdback, &header, ++node->arrivals, 0), 0);
    ck_assert_int_eq(version_vector_set(&node->held, header.actor, chunk_last(&header)), 0);
}

// Adds one produce, with a chunk for each event.
static void add_produce(struct node *node, uint16_t actor, uint64_t first, uint64_t last,
                        const struct version_vector *causes)
{
    ck_assert_int_eq(holdback_set_causes(&node->holdback, actor, causes), 0);
    for (; first <= last; first++) {
        add_chunk(node, (struct chunk_header){.actor = actor,
                                              .first = first,
                                              .count = 1,
                                              .open = (uint32_t)(last - first)});
    }
}

static void commit(struct node *node)
{
    ck_assert_int_eq(holdback_plan(&node->holdback), 0);
    holdback_apply(&node->holdback);
    ck_assert_int_eq(holdback_begin(&node->holdback), 0);
}

static struct version_vector parse(const char *text)
{
    struct version_vector vector = {0};
    struct reason reason;
    ck_assert_int_eq(version_vector_parse(bytes_of_text(text), &vector, &reason), 0);
    return vector;
}

static void receive(struct node *node, uint16_t actor, uint64_t first, uint64_t last,
                    const char *causes)
{
    struct version_vector vector = parse(causes);
    add_produce(node, actor, first, last, &vector);
    version_vector_deinit(&vector);
    commit(node);
}

static void expect(const struct version_vector *vector, const char *expected)
{
    struct buffer text = {0};
    ck_assert_int_eq(version_vector_format(vector, &text), 0);
    ck_assert_msg(bytes_equal(buffer_bytes(&text), bytes_of_text(expected)), "%.*s is not %s",
                  (int)text.length, (const char *)text.data, expected);
    buffer_deinit(&text);
}

START_TEST(an_effect_waits_for_its_cause_and_other_strands_go_on)
{
    struct node node;
    node_open(&node, SIZE_MAX);
    receive(&node, 2, 6, 6, "@5.1");
    receive(&node, 3, 9, 9, "@");
    expect(&node.holdback.view.shown, "@9.3");
    expect(&node.holdback.view.missing, "@5.1");
    ck_assert_uint_eq(node.holdback.view.held_first, 6);
    node_restart(&node);
    receive(&node, 1, 5, 5, "@");
    expect(&node.holdback.view.shown, "@5.1,6.2,9.3");
    ck_assert_uint_eq(node.holdback.record.length, 0);
    node_close(&node);
}
END_TEST

START_TEST(a_produce_that_ends_above_an_event_is_not_its_cause)
{
    struct node node;
    node_open(&node, SIZE_MAX);
    receive(&node, 1, 10, 20, "@5.3");
    receive(&node, 2, 20, 20, "@20.1");
    receive(&node, 2, 21, 21, "@20.1");
    expect(&node.holdback.view.shown, "@20.2");
    node_close(&node);
}
END_TEST

START_TEST(an_empty_range_does_not_move_the_end_of_a_produce)
{
    struct node node;
    struct version_vector causes = parse("@5.3");
    node_open(&node, SIZE_MAX);
    ck_assert_int_eq(holdback_set_causes(&node.holdback, 1, &causes), 0);
    add_chunk(&node, (struct chunk_header){.actor = 1, .first = 10, .count = 1, .open = 1});
    add_chunk(&node,
              (struct chunk_header){.actor = 1, .first = 11, .count = 1, .gone = 1, .extent = 90});
    receive(&node, 2, 12, 12, "@11.1");
    expect(&node.holdback.view.shown, "@");
    version_vector_deinit(&causes);
    node_close(&node);
}
END_TEST

START_TEST(a_skipped_cause_is_awaited_again_when_its_strand_grows)
{
    struct node node;
    node_open(&node, SIZE_MAX);
    receive(&node, 2, 10, 10, "@9.1");
    ck_assert_int_eq(holdback_skip(&node.holdback, (struct event_id){9, 1}), 0);
    commit(&node);
    receive(&node, 2, 11, 11, "@9.1");
    expect(&node.holdback.view.shown, "@11.2");
    receive(&node, 1, 3, 3, "@");
    receive(&node, 2, 12, 12, "@9.1");
    expect(&node.holdback.view.shown, "@3.1,11.2");
    node_restart(&node);
    expect(&node.holdback.view.skipped, "@9.1");
    node_close(&node);
}
END_TEST

START_TEST(the_causes_of_an_accepted_slot_survive_a_restart)
{
    struct node node;
    struct version_vector causes = parse("@5.3");
    node_open(&node, SIZE_MAX);
    ck_assert_int_eq(holdback_set_slot_causes(&node.holdback, &causes), 0);
    commit(&node);
    node_restart(&node);
    expect(&node.holdback.view.known, "@5.3");
    expect(&node.holdback.view.missing, "@");
    receive(&node, 3, 5, 5, "@");
    node_restart(&node);
    expect(&node.holdback.view.known, "@");
    expect(&node.holdback.recorded.slots, "@5.3"); // another voter may still lack it
    version_vector_deinit(&causes);
    node_close(&node);
}
END_TEST

START_TEST(each_strand_keeps_its_own_causes_over_a_restart)
{
    struct node node;
    node_open(&node, SIZE_MAX);
    receive(&node, 2, 900, 900, "@800.1");
    receive(&node, 3, 901, 901, "@5.4");
    node_restart(&node);
    receive(&node, 4, 5, 5, "@");
    expect(&node.holdback.view.shown, "@901.3,5.4");
    expect(strand_causes_of(&node.holdback.recorded.held, 2), "@800.1");
    node_close(&node);
}
END_TEST

START_TEST(a_record_with_three_vectors_lets_each_strand_wait_for_all_causes)
{
    struct node node;
    node_open(&node, SIZE_MAX);
    receive(&node, 2, 900, 900, "@800.1");
    receive(&node, 3, 901, 901, "@5.4");
    struct bytes rest = buffer_bytes(&node.holdback.record);
    for (int i = 0; i < 3; i++) {
        ck_assert_int_eq(version_vector_skip(&rest), 0);
    }
    node.holdback.record.length -= rest.length;
    node_restart(&node);
    receive(&node, 4, 5, 5, "@");
    expect(&node.holdback.view.shown, "@5.4");
    receive(&node, 1, 800, 800, "@");
    expect(&node.holdback.view.shown, "@800.1,900.2,901.3,5.4");
    node_close(&node);
}
END_TEST

static int show(struct node *node, const char *events, const char *skipped)
{
    struct version_vector vectors[] = {parse(events), parse(skipped)};
    int result = holdback_show(&node->holdback, &vectors[0], &vectors[1]);
    version_vector_deinit(&vectors[0]);
    version_vector_deinit(&vectors[1]);
    commit(node);
    return result;
}

START_TEST(what_another_member_shows_is_shown_once_it_is_stored)
{
    struct node node;
    node_open(&node, SIZE_MAX);
    receive(&node, 2, 10, 12, "@8.1");
    receive(&node, 2, 900, 900, "@800.1");
    receive(&node, 3, 20, 20, "@12.2");
    ck_assert_int_eq(show(&node, "@3.1,12.2", "@"), HOLDBACK_MISFIT);
    ck_assert_int_eq(show(&node, "@11.2", "@"), HOLDBACK_MISFIT);
    expect(&node.holdback.view.shown, "@");
    if (_i == 1) {
        node_restart(&node); // merges the two produces
    }
    ck_assert_int_eq(show(&node, "@12.2", "@8.1"), 0);
    expect(&node.holdback.view.shown, "@12.2,20.3");
    expect(&node.holdback.view.skipped, "@8.1");
    expect(&node.holdback.view.missing, "@800.1");
    node_restart(&node);
    receive(&node, 1, 800, 800, "@");
    expect(&node.holdback.view.shown, "@800.1,900.2,20.3");
    node_close(&node);
}
END_TEST

START_TEST(a_long_backlog_takes_bounded_memory_and_is_shown_in_steps)
{
    enum { COUNT = 20000, BYTES_MAX = 16384 };
    struct node node;
    node_open(&node, BYTES_MAX);
    for (uint16_t actor = 1; actor <= 3; actor++) {
        for (uint64_t counter = 1; counter <= COUNT; counter++) {
            receive(&node, actor, counter, counter, "@20000.1,20000.2,20000.3");
            const struct held_strand *first = (void *)node.holdback.strands.data;
            ck_assert(node.holdback.strands.length == 0 || first->groups.length <= BYTES_MAX);
            ck_assert(actor < 3 ||
                      version_vector_get(&node.holdback.view.shown, 1) + COUNT / 10 >= counter);
        }
    }
    ck_assert(version_vector_equal(&node.holdback.view.shown, &node.held));
    node_close(&node);
}
END_TEST

// --- Random histories ----------------------------------------------------------------------------

enum { WRITERS = 4, PRODUCES = 150 };

struct produce {
    uint64_t first;
    uint64_t last;
    uint64_t arrival;
    struct version_vector causes; // all that its writer showed
};

struct history {
    struct random random;
    struct produce produces[WRITERS][PRODUCES];
    unsigned sent[WRITERS];
    unsigned shown[WRITERS];
};

static void write_history(struct history *history)
{
    struct version_vector seen[WRITERS] = {{0}};
    for (unsigned i = 0; i < WRITERS * PRODUCES; i++) {
        unsigned writer = i % WRITERS;
        struct version_vector *own = &seen[writer];
        const struct version_vector *other = &seen[random_below(&history->random, WRITERS)];
        ck_assert(other == own || version_vector_merge(own, other) == 0);
        struct produce *produce = &history->produces[writer][i / WRITERS];
        produce->first = version_vector_highest(own) + 1 + random_below(&history->random, 2);
        produce->last = produce->first + random_below(&history->random, 5);
        ck_assert_int_eq(version_vector_copy(&produce->causes, own), 0);
        ck_assert_int_eq(version_vector_set(own, (uint16_t)(writer + 1), produce->last), 0);
    }
    for (unsigned i = 0; i < WRITERS; i++) {
        version_vector_deinit(&seen[i]);
    }
}

// Like a real sender, it names the causes of a later moment.
static void send_some(struct history *history, struct node *node, unsigned *sent)
{
    unsigned writer = (unsigned)random_below(&history->random, WRITERS);
    unsigned end = sent[writer] + (unsigned)random_below(&history->random, 3 + 4 * writer);
    end = end < PRODUCES ? end : PRODUCES;
    const struct produce *later = &history->produces[writer][end < PRODUCES ? end : end - 1];
    for (; sent[writer] < end; sent[writer]++) {
        struct produce *produce = &history->produces[writer][sent[writer]];
        produce->arrival = node->arrivals + 1;
        add_produce(node, (uint16_t)(writer + 1), produce->first, produce->last, &later->causes);
    }
}

static void fail_a_commit(struct history *history, struct node *node)
{
    struct version_vector held = {0};
    unsigned sent[WRITERS];
    memcpy(sent, history->sent, sizeof sent);
    ck_assert_int_eq(version_vector_copy(&held, &node->held), 0);
    send_some(history, node, sent);
    ck_assert_int_eq(holdback_plan(&node->holdback), 0);
    holdback_undo(&node->holdback);
    ck_assert_int_eq(holdback_begin(&node->holdback), 0);
    version_vector_deinit(&node->held);
    node->held = held;
}

// Follows the runs as a feed does, up to the first merged group, and then jumps to the view.
static void check_delivery(struct history *history, const struct holdback *holdback,
                           struct version_vector *cursor)
{
    const struct delivery_run *runs = (void *)holdback->runs.data;
    for (size_t i = 0; i < holdback->runs.length / sizeof *runs && runs[i].arrival != 0; i++) {
        unsigned writer = 0;
        while (history->shown[writer] == history->sent[writer] ||
               history->produces[writer][history->shown[writer]].arrival != runs[i].arrival) {
            writer++;
            ck_assert_uint_lt(writer, WRITERS);
        }
        const struct produce *produce = &history->produces[writer][history->shown[writer]++];
        ck_assert(version_vector_includes(cursor, &produce->causes));
        ck_assert_uint_eq(runs[i].count, produce->last - produce->first + 1);
        ck_assert_int_eq(version_vector_set(cursor, (uint16_t)(writer + 1), produce->last), 0);
    }
    ck_assert(version_vector_includes(&holdback->view.shown, cursor));
    ck_assert_int_eq(version_vector_copy(cursor, &holdback->view.shown), 0);
    for (unsigned writer = 0; writer < WRITERS; writer++) {
        uint64_t last = version_vector_get(cursor, (uint16_t)(writer + 1));
        unsigned *next = &history->shown[writer];
        for (; *next < PRODUCES && history->produces[writer][*next].first <= last; ++*next) {
            ck_assert_uint_le(history->produces[writer][*next].last, last);
            ck_assert(version_vector_includes(cursor, &history->produces[writer][*next].causes));
        }
    }
}

static void run_history(uint64_t seed)
{
    struct history history = {0};
    struct version_vector cursor = {0};
    struct node node;
    random_init(&history.random, seed);
    write_history(&history);
    node_open(&node, seed % 2 ? SIZE_MAX : 1024);
    for (unsigned sent = 0; sent < WRITERS * PRODUCES;) {
        uint64_t fault = random_below(&history.random, 40);
        if (fault == 0) {
            node_restart(&node);
        } else if (fault < 4) {
            fail_a_commit(&history, &node);
        }
        send_some(&history, &node, history.sent);
        send_some(&history, &node, history.sent);
        commit(&node);
        check_delivery(&history, &node.holdback, &cursor);
        sent = history.sent[0] + history.sent[1] + history.sent[2] + history.sent[3];
    }
    ck_assert(version_vector_equal(&cursor, &node.held));
    for (unsigned i = 0; i < WRITERS * PRODUCES; i++) {
        version_vector_deinit(&history.produces[i % WRITERS][i / WRITERS].causes);
    }
    version_vector_deinit(&cursor);
    node_close(&node);
}

START_TEST(any_order_of_arrival_is_delivered_whole_and_in_causal_order)
{
    uint64_t seed = test_seed();
    for (uint64_t i = 0; i < 60; i++) {
        run_history(seed + i);
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("holdback");
    suite_add(suite, an_effect_waits_for_its_cause_and_other_strands_go_on);
    suite_add(suite, each_strand_keeps_its_own_causes_over_a_restart);
    suite_add(suite, a_record_with_three_vectors_lets_each_strand_wait_for_all_causes);
    suite_add_loop(suite, what_another_member_shows_is_shown_once_it_is_stored, 0, 2);
    suite_add(suite, a_produce_that_ends_above_an_event_is_not_its_cause);
    suite_add(suite, an_empty_range_does_not_move_the_end_of_a_produce);
    suite_add(suite, a_skipped_cause_is_awaited_again_when_its_strand_grows);
    suite_add(suite, the_causes_of_an_accepted_slot_survive_a_restart);
    suite_add(suite, a_long_backlog_takes_bounded_memory_and_is_shown_in_steps);
    suite_add(suite, any_order_of_arrival_is_delivered_whole_and_in_causal_order);
    return check_main(suite);
}
