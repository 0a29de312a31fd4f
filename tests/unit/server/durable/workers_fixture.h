// Two nodes with one subscription, and a worker with a session at each of them.
#pragma once

#include "proto/model/events/slice.h"
#include "server/durable/attachments_state.h"
#include "tests/unit/server/durable/groups_fixture.h"
#include "tests/unit/server/given_access.h"

enum { NODES = 2, EVENTS_MAX = 128, ACK_WAIT_MS = 3000 };

struct worker {
    unsigned node;
    struct session *session;
    uint32_t count;
    struct lease leases[EVENTS_MAX];
    char
        text[8 * EVENTS_MAX]; // "1 2#2 ": events, with attempts after the first; or "001": outcomes
    uint32_t ack_wait_ms;
    bool has_notice;
};

static struct cluster_fixture fixture;
static struct subscription_definition definition;
static unsigned coordinator;
static struct worker first;  // at the node that the test's loop chooses
static struct worker second; // at the other node
static uint64_t base;        // event n has the counter base + n

static inline void worker_open(struct worker *worker, unsigned node)
{
    *worker = (struct worker){.node = node};
    ck_assert_int_eq(
        session_open(fixture.nodes[node].service, &fixture.nodes[node], &worker->session), 0);
}

static inline void worker_close(struct worker *worker)
{
    session_close(worker->session);
    worker->session = NULL;
}

static inline struct attachments *attachments_at(unsigned node)
{
    return fixture.nodes[node].service->cluster->attachments;
}

static inline void prepare(void)
{
    definition_begin(&definition);
    definition.ack_wait_ms = ACK_WAIT_MS;
}

static inline void begin(bool is_forwarded)
{
    cluster_fixture_init(&fixture, NODES, test_seed());
    for (unsigned i = 0; i < NODES; i++) {
        fixture.nodes[i].reserve_bytes = 1; // so that a disk can be full
        cluster_node_open(&fixture, i, 0, "a secret that all members know");
    }
    for (unsigned i = 0; i < NODES; i++) {
        for (unsigned waited = 0; !atomic_load(&fixture.nodes[i].node->view.may_produce);
             waited++) {
            ck_assert_uint_lt(waited, 200);
            cluster_pass_ms(&fixture, 100);
        }
        session_set_administrator(fixture.nodes[i].session);
    }
    create(&fixture, &definition);
    cluster_pass_ms(&fixture, 1000);
    coordinator = attachments_coordinator(attachments_at(0), bytes_of_text(GROUP_NAME)) ? 1 : 0;
    ck_assert_ptr_nonnull(
        attachments_coordinator(attachments_at(1 - coordinator), bytes_of_text(GROUP_NAME)));
    worker_open(&first, is_forwarded ? 1 - coordinator : coordinator);
    worker_open(&second, 1 - first.node);
}

static inline void begin_with_events(bool is_forwarded, uint32_t count)
{
    begin(is_forwarded);
    produce(&fixture, count);
    base = held(&fixture) - count;
}

static inline void end(void)
{
    worker_close(&first);
    worker_close(&second);
    cluster_settle(&fixture);
    cluster_fixture_deinit(&fixture);
}

static inline void note_events(struct worker *worker, const struct session_item *item)
{
    const struct reply_taken *taken = &item->head.taken;
    struct bytes rest =
        item->block ? bytes_of(item->block->data + item->offset, item->length) : bytes_of(NULL, 0);
    size_t slices = 0;
    worker->count = 0;
    worker->ack_wait_ms = taken->ack_wait_ms;
    worker->has_notice = taken->gone.names.length > 0;
    for (; rest.length > 0; slices++) {
        struct slice slice;
        ck_assert_int_eq(slice_next(&rest, &slice), 0);
        uint32_t attempt = load_be32(taken->attempts.data + 4 * slices);
        for (uint64_t counter = slice.first; counter < slice.first + slice.count; counter++) {
            ck_assert_uint_lt(worker->count, EVENTS_MAX);
            worker->leases[worker->count++] =
                (struct lease){taken->generation, taken->holder, {counter, slice.actor}};
            size_t length = strlen(worker->text);
            snprintf(worker->text + length, sizeof worker->text - length,
                     attempt > 1 ? "%u#%u " : "%u ", (unsigned)(counter - base), attempt);
        }
    }
    ck_assert_uint_eq(taken->attempts.length, 4 * slices);
}

// Returns the answer as text, the name of its error, or "open".
static inline const char *answer(struct worker *worker)
{
    struct session_item item;
    cluster_settle(&fixture);
    if (!session_take(worker->session, &item)) {
        return "open";
    }
    memset(worker->text, 0, sizeof worker->text);
    if (item.head.kind == REPLY_ERROR) {
        return wire_error_name(item.head.error.code);
    }
    if (item.head.kind == REPLY_TAKEN) {
        note_events(worker, &item);
    }
    for (size_t i = 0; item.head.kind == REPLY_SETTLED && i < item.head.settled.outcomes.length;
         i++) {
        worker->text[i] = (char)('0' + item.head.settled.outcomes.data[i]);
    }
    block_unref(item.block);
    return worker->text;
}

static inline void submit(struct worker *worker, struct request *request)
{
    request->id = 1;
    ck_assert_int_eq(session_submit(worker->session, request, fixture.now), 0);
    fixture.nodes[worker->node].is_woken = true;
}

static inline void ask(struct worker *worker, const char *holder, uint32_t events_max,
                       uint32_t wait_ms)
{
    submit(worker, &(struct request){REQUEST_TAKE, .take = {.name = bytes_of_text(GROUP_NAME),
                                                            .holder = bytes_of_text(holder),
                                                            .events_max = events_max,
                                                            .wait_ms = wait_ms}});
}

static inline const char *take(struct worker *worker, const char *holder, uint32_t events_max)
{
    ask(worker, holder, events_max, 0);
    return answer(worker);
}

static inline const char *settle(struct worker *worker, enum settle_kind which,
                                 const struct lease *leases, uint32_t count)
{
    uint8_t encoded[EVENTS_MAX * LEASE_LENGTH];
    for (size_t i = 0; i < count; i++) {
        lease_encode(&leases[i], encoded + i * LEASE_LENGTH);
    }
    submit(worker, &(struct request){
                       REQUEST_SETTLE,
                       .settle = {.name = bytes_of_text(GROUP_NAME),
                                  .which = which,
                                  .leases = bytes_of(encoded, (size_t)count * LEASE_LENGTH)}});
    return answer(worker);
}

static inline const char *settle_all(struct worker *worker, enum settle_kind which)
{
    return settle(worker, which, worker->leases, worker->count);
}

static inline struct group_row coordinated(void)
{
    struct group_row row = {0};
    ck_assert_int_eq(
        groups_look(attachments_at(coordinator)->groups, bytes_of_text(GROUP_NAME), false, &row),
        0);
    version_vector_deinit(&row.cursor);
    return row;
}

static inline void change(struct worker *worker, enum subscriptions_request_kind which)
{
    submit(worker,
           &(struct request){REQUEST_SUBSCRIPTIONS,
                             .subscriptions = {.which = which, .name = bytes_of_text(GROUP_NAME)}});
    ck_assert_str_eq(answer(worker), "");
}

static inline void grant(const char *consume)
{
    static const uint8_t TOKEN[TOKEN_LENGTH] = {1};
    struct given_token token = {.rights.consume = {{rights_entry(bytes_of_text(consume))}, 1}};
    ck_assert_int_eq(sha256(bytes_of(TOKEN, sizeof TOKEN), token.hash), 0);
    for (unsigned i = 0; i < NODES; i++) {
        give_access(fixture.nodes[i].node, true, false, &token, 1);
        fixture.nodes[i].is_woken = true;
    }
    cluster_settle(&fixture);
    ck_assert_int_eq(session_set_token(first.session, bytes_of(TOKEN, sizeof TOKEN)), 0);
}

#define EXPECT ck_assert_str_eq

// The tests of `twice` run with _i = 0 and _i = 1.
static inline int run_worker_tests(const char *name, SFun setup, const TTest **twice,
                                   size_t twice_count, const TTest **once, size_t once_count)
{
    Suite *suite = suite_create(name);
    TCase *test_case = tcase_create(name);
    tcase_add_checked_fixture(test_case, setup, end);
    tcase_set_timeout(test_case, 60);
    for (size_t i = 0; i < twice_count; i++) {
        tcase_add_loop_test(test_case, twice[i], 0, 2);
    }
    for (size_t i = 0; i < once_count; i++) {
        tcase_add_test(test_case, once[i]);
    }
    suite_add_tcase(suite, test_case);
    return check_main(suite);
}
