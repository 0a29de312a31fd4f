#include "tests/unit/server/router_fixture.h"

#include "server/turn.h"
#include "tests/unit/check_main.h"

struct routed routed;
static struct buffer events;
static bool is_second_woken;

// --- The scripted parts ------------------------------------------------------------------------

void __wrap_cluster_series(const struct cluster *cluster, struct series_status *status_out);
void __wrap_cluster_series_why_not(const struct cluster *cluster, struct reason *why_out);
void __wrap_cluster_want_series(struct cluster *cluster);
void __wrap_cluster_propose(struct cluster *cluster, struct block *slot);
void __wrap_leader_submit(struct leader *leader, struct leader_request *request);
int __real_store_refusal(struct store *store, struct reason *reason);
int __wrap_store_refusal(struct store *store, struct reason *reason);

void __wrap_cluster_series(const struct cluster *cluster, struct series_status *status_out)
{
    *status_out = routed.series;
}

void __wrap_cluster_series_why_not(const struct cluster *cluster, struct reason *why_out)
{
    reason_set(why_out, 0, "the scripted reason");
}

void __wrap_cluster_want_series(struct cluster *cluster)
{
    routed.series_wanted++;
}

void __wrap_cluster_propose(struct cluster *cluster, struct block *slot)
{
    ck_abort_msg("the real leader has no request to propose");
}

void __wrap_leader_submit(struct leader *leader, struct leader_request *request)
{
    ck_assert_uint_lt(routed.submitted_count, ROUTED_MAX);
    routed.submitted[routed.submitted_count++] = request;
}

int __wrap_store_refusal(struct store *store, struct reason *reason)
{
    return routed.is_full ? reason_set(reason, ERR_FULL, "the disk is full")
                          : __real_store_refusal(store, reason);
}

static void listen_to_node(const struct peer_message *message)
{
    if (message->kind == PEER_NUMBERED) {
        routed.forwarded[routed.forwarded_count++] = message->numbered;
    } else if (message->kind == PEER_JUDGED) {
        routed.judged[routed.judged_count++] = message->judged;
    }
}

void routed_lead(uint64_t round)
{
    routed.series = (struct series_status){.phase = SERIES_LEADING, .ballot = {round, 1}};
    hand.fixture.nodes[0].is_woken = true;
    routed_pass_ms(0);
}

void routed_follow(uint64_t round)
{
    routed.series = (struct series_status){
        .phase = SERIES_FOLLOWING, .link = peer_of_hand()->id, .ballot = {round, 2}};
    hand.fixture.nodes[0].is_woken = true;
    routed_pass_ms(0);
}

void routed_finish(unsigned index, enum wire_error error, uint64_t head)
{
    ck_assert_uint_lt(index, routed.submitted_count);
    struct leader_request *request = routed.submitted[index];
    routed.submitted[index] = NULL;
    request->error = error;
    reason_set(&request->reason, 0, "the leader's text");
    request->verdict = (struct produce_verdict){.number = index + 1};
    request->head = (struct event_id){.counter = head, .actor = 1};
    request->finished(request);
    hand.fixture.nodes[0].is_woken = true;
    routed_pass_ms(0);
}

void routed_judge(unsigned index, enum wire_error error, uint64_t head)
{
    ck_assert_uint_lt(index, routed.forwarded_count);
    const struct peer_message message = {
        .kind = PEER_JUDGED,
        .judged = {.token = routed.forwarded[index].token,
                   .error = error,
                   .text = bytes_of_text("the hand's text"),
                   .head = {.counter = head, .actor = 1},
                   .verdict = {.number = index + 1}},
    };
    ck_assert_int_eq(hand_say(&message), 0);
    routed_pass_ms(0);
}

// --- Clients -----------------------------------------------------------------------------------

static void note_answer(const struct reply *reply)
{
    struct routed_answer *answer = &routed.answers[reply->id];
    ck_assert_uint_eq(answer->kind, 0);
    answer->kind = reply->kind;
    struct version_vector cursor = {0};
    struct bytes rest = reply->cursor;
    ck_assert_int_eq(version_vector_decode(&rest, &cursor), 0);
    answer->own_head = version_vector_get(&cursor, 1);
    version_vector_deinit(&cursor);
    if (reply->kind == REPLY_NUMBERED) {
        answer->number = reply->numbered.verdict.number;
        answer->remarks = reply->numbered.remarks;
    } else if (reply->kind == REPLY_ERROR) {
        answer->code = reply->error.code;
        snprintf(answer->text, sizeof answer->text, "%.*s", (int)reply->error.text.length,
                 (const char *)reply->error.text.data);
    }
}

static void settle_loops(void)
{
    do {
        if (instant_reached(service_deadline(routed.second), hand.fixture.now)) {
            service_tick(routed.second, hand.fixture.now);
        }
        if (is_second_woken) {
            is_second_woken = false;
            service_turn(routed.second, hand.fixture.now);
        }
        hand_pass_ms(0);
    } while (is_second_woken || hand.fixture.nodes[0].is_woken);
    struct session_item item;
    for (unsigned i = 0; i < ROUTED_CLIENTS; i++) {
        while (routed.clients[i] && session_take(routed.clients[i], &item)) {
            note_answer(&item.head);
        }
    }
}

void routed_pass_ms(unsigned ms)
{
    settle_loops();
    if (ms > 0) {
        hand_pass_ms(ms);
        settle_loops();
    }
}

struct request routed_request(size_t data_length)
{
    uint8_t *data = calloc(1, data_length + 1);
    buffer_clear(&events);
    ck_assert_int_eq(event_append_plain(&events, bytes_of_text("/a"), bytes_of(data, data_length)),
                     0);
    free(data);
    return (struct request){
        .kind = REQUEST_NUMBERED,
        .numbered = {.events_count = 1,
                     .events = buffer_bytes(&events),
                     .conditions = {.expect = EXPECT_ANY}},
    };
}

uint64_t routed_submit(unsigned client, struct request request)
{
    request.id = ++routed.id_last;
    ck_assert_uint_lt(request.id, ROUTED_MAX);
    ck_assert_int_eq(session_submit(routed.clients[client], &request, hand.fixture.now), 0);
    *(client == 0 ? &hand.fixture.nodes[0].is_woken : &is_second_woken) = true;
    settle_loops();
    return request.id;
}

uint64_t routed_produce(unsigned client)
{
    return routed_submit(client, routed_request(1));
}

uint64_t routed_produce_plain(unsigned client)
{
    struct request request = {.kind = REQUEST_PRODUCE};
    request.produce.events = routed_request(1).numbered.events;
    request.produce.events_count = 1;
    return routed_submit(client, request);
}

uint64_t routed_barrier(unsigned client)
{
    return routed_submit(client, (struct request){.kind = REQUEST_BARRIER});
}

// --- Life --------------------------------------------------------------------------------------

static void wake_second(void *context)
{
    is_second_woken = true;
}

void routed_setup(void)
{
    memset(&routed, 0, sizeof routed);
    routed.series.phase = SERIES_LEADERLESS;
    hand_setup();
    hand.listener = listen_to_node;
    hand_link_up();
    struct cluster_node *node = &hand.fixture.nodes[0];
    struct node_env env = node->env;
    env.wake = wake_second;
    ck_assert_int_eq(service_new(node->node, &env, &routed.second), 0);
    for (unsigned i = 0; i < ROUTED_CLIENTS; i++) {
        struct service *service = i == 0 ? node->service : routed.second;
        ck_assert_int_eq(session_open(service, &routed, &routed.clients[i]), 0);
    }
    session_set_unpipelined(routed.clients[2]);
}

void routed_teardown(void)
{
    for (unsigned i = 0; i < ROUTED_CLIENTS; i++) {
        session_close(routed.clients[i]);
        routed.clients[i] = NULL;
    }
    for (unsigned i = 0; i < routed.submitted_count; i++) {
        if (routed.submitted[i]) {
            routed_finish(i, WIRE_NO_LEADER, 0);
        }
    }
    service_shut_down(hand.fixture.nodes[0].service);
    settle_loops();
    ck_assert_uint_eq(atomic_load(&hand.fixture.nodes[0].node->append_bytes[true]), 0);
    service_free(routed.second);
    hand_teardown();
    buffer_deinit(&events);
}
