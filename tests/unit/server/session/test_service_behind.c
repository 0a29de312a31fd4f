// Tails of both orders follow a feed that is behind: bursts overflow the feed and the store's
// cache, while removals, the sweep and the frontier move at moments that a seed decides.

#include <stdlib.h>

#include "server/session/node.h"
#include "server/session/service_state.h"
#include "server/session/session.h"
#include "server/turn.h"
#include "tests/unit/check_main.h"
#include "tests/unit/server/node_fixture.h"

enum { TAILS = 24, EARLY_TAILS = 16, MOVES = 500 };

static const char *const PATTERNS[] = {NULL, "/kind1/**", "/kind2/*", "/*/name[1-5]", "/*/name7"};

// Each tail has a session of its own, so that it can stop reading.
struct tail {
    struct client client;
    const struct stream *stream;
    const char *pattern;
    bool is_stable;
    size_t removed_count; // of its matches
};

static struct node_fixture fixture;
static struct log_fixture *const model = &fixture.log;
static struct random dice;
static struct tail tails[TAILS];
static unsigned tails_count;
static bool is_removal_new; // the service has had no turn since a removal

static unsigned below(unsigned count)
{
    return (unsigned)random_below(&dice, count);
}

static void add_tail(void)
{
    struct tail *tail = &tails[tails_count++];
    *tail = (struct tail){.pattern = PATTERNS[below(sizeof PATTERNS / sizeof *PATTERNS)],
                          .is_stable = below(2)};
    client_open(&tail->client, &fixture);
    session_set_features(tail->client.session, tail->client.session->features | FEATURE_GONE);
    struct request request = subscribe_request(1, tail->pattern);
    request.subscribe.is_stable_order = tail->is_stable;
    request.subscribe.wants_marks = below(3) == 0;
    tail->stream = client_subscribe(&tail->client, &request);
}

// Counts the events of the model that match, up to this counter.
static size_t count_matches(const struct tail *tail, uint64_t counter_max)
{
    size_t count = 0;
    for (size_t i = 0; i < model->events_count; i++) {
        const struct model_event *event = &model->events[i];
        count += event->id.counter <= counter_max && pattern_matches(tail->pattern, event->name);
    }
    return count;
}

static bool is_removed(const struct stream_event *event)
{
    struct model_event key = {.id = event->id, .timestamp_ms = event->timestamp_ms};
    memcpy(key.name, event->name, sizeof key.name);
    return fixture_is_removed(model, &key);
}

// --- Moves -------------------------------------------------------------------------------------

static void commit_burst(void)
{
    for (unsigned left = below(8) == 0 ? 30 : 2; left > 0; left--) {
        if (below(2) == 0) {
            fixture_replicate(model, below(FIXTURE_PEERS), 1 + below(2));
        } else {
            (void)fixture_produce(model, 1 + below(below(8) == 0 ? 100 : 10));
        }
    }
}

// No tail wants the events of removals.
static void forget_system_events(void)
{
    size_t count = 0;
    for (size_t i = 0; i < model->events_count; i++) {
        model->events[count] = model->events[i];
        count += model->events[i].number > 0;
    }
    model->events_count = count;
}

static void remove_name(void)
{
    if (model->events_count == 0) {
        return;
    }
    const struct model_event chosen = model->events[below((unsigned)model->events_count)];
    size_t count = model->removed_count;
    (void)fixture_remove_held(model, chosen.name);
    forget_system_events();
    for (unsigned i = 0; i < EARLY_TAILS; i++) {
        bool is_match = pattern_matches(tails[i].pattern, chosen.name);
        tails[i].removed_count += is_match ? model->removed_count - count : 0;
    }
    is_removal_new = true;
}

static void take_turn(void)
{
    node_turn(&fixture);
    (void)service_take_ready(fixture.service, false);
    is_removal_new = false;
}

// No later event of any actor has a counter up to the lowest of the actors' last counters.
static void raise_frontier(void)
{
    uint64_t lowest = COUNTER_MAX;
    for (uint16_t actor = 1; actor <= 1 + FIXTURE_PEERS; actor++) {
        uint64_t last = version_vector_get(store_port_vector(model->port), actor);
        lowest = last < lowest ? last : lowest;
    }
    atomic_store(&fixture.node->view.frontier, lowest);
    take_turn();
}

static void check_frontier_mark(const struct tail *tail)
{
    const struct stream *stream = tail->stream;
    size_t count = 0;
    for (size_t i = 0; i < stream->count; i++) {
        const struct stream_event *event = &stream->events[i];
        count += event->id.counter <= stream->frontier && !is_removed(event);
    }
    ck_assert_uint_eq(count, count_matches(tail, stream->frontier));
}

static void receive(struct tail *tail)
{
    const struct stream *stream = tail->stream;
    const uint64_t frontier = atomic_load(&fixture.node->view.frontier);
    size_t at = stream->count;
    (void)client_receive(&tail->client, 1 + below(4));
    for (; at < stream->count; at++) {
        if (!is_removal_new && is_removed(&stream->events[at])) {
            ck_abort_msg("an event is delivered after its removal");
        }
        if (tail->is_stable && stream->events[at].id.counter > frontier) {
            ck_abort_msg("stable order has passed the frontier");
        }
    }
}

static void pass_time(void)
{
    unsigned ms = below(1500);
    model->now_ms += ms;
    fixture.now = instant_add(fixture.now, duration_ms(ms));
    if (instant_reached(service_deadline(fixture.service), fixture.now)) {
        service_tick(fixture.service, fixture.now);
    }
}

static void move(bool has_removals)
{
    unsigned kind = below(100);
    if (kind < 8) {
        commit_burst();
    } else if (kind < 10 && has_removals) {
        remove_name();
    } else if (kind < 12 && tails_count < TAILS) {
        add_tail();
    } else if (kind < 16) {
        pass_time();
    } else if (kind < 22) {
        raise_frontier();
    } else if (kind < 28) {
        fixture_index(model);
        (void)store_step_sweep(model->store, model->now_ms);
    } else if (kind < 55) {
        for (unsigned left = 1 + below(6); left > 0; left--) {
            (void)store_step_read(model->store);
        }
    } else if (kind < 80) {
        if (below(2) == 0) {
            service_note_unsent(fixture.service);
        }
        take_turn();
    } else {
        for (unsigned i = below(3); i < tails_count; i += 1 + below(2)) {
            receive(&tails[i]);
        }
    }
}

// --- Checks ------------------------------------------------------------------------------------

static void check_tail(const struct tail *tail)
{
    const struct stream *stream = tail->stream;
    ck_assert(stream->is_caught_up && !stream->is_over);
    struct stream kept = *stream; // without the events that were removed after their delivery
    kept.events = calloc(stream->count + 1, sizeof *kept.events);
    kept.count = kept.caught_up_at = 0;
    for (size_t i = 0; i < stream->count; i++) {
        const struct stream_event *event = &stream->events[i];
        if (tail->is_stable && i > 0 && event_id_compare(event[-1].id, event->id) >= 0) {
            ck_abort_msg("stable order is not the order of ids");
        }
        if (!is_removed(event)) {
            kept.events[kept.count++] = *event;
            kept.caught_up_at += i < stream->caught_up_at;
        }
    }
    stream_check(&kept, model, tail->pattern, NULL, 0);
    stream_check_cursor(&kept, model, tail->pattern);
    bool has_missed = stream->count - kept.count < tail->removed_count;
    ck_assert_msg(!has_missed || stream->gone_count > 0, "a tail is not told of its loss");
    free(kept.events);
}

static void run_all(void)
{
    for (unsigned i = 0; i < 2 * tails_count; i++) {
        client_run(&tails[i % tails_count].client);
    }
}

static void follow_bursts(uint64_t seed)
{
    random_init(&dice, seed);
    node_fixture_begin(&fixture, seed);
    model->config.recent_bytes_max = below(2) ? 1024 : 64 * KIB;
    fixture.reader_bytes_max = below(2) ? 32 * KIB : 256 * KIB;
    node_fixture_open(&fixture);
    atomic_store(&fixture.node->view.has_cluster, true);
    atomic_store(&fixture.node->view.frontier, 0);
    for (tails_count = 0; tails_count < EARLY_TAILS;) {
        add_tail();
    }
    run_all();
    const bool has_removals = below(4) > 0;
    for (unsigned i = 0; i < MOVES; i++) {
        move(has_removals);
        if (i % 50 == 0) {
            check_frontier_mark(&tails[below(tails_count)]);
        }
    }
    atomic_store(&fixture.node->view.frontier,
                 version_vector_highest(store_port_vector(model->port)));
    take_turn();
    run_all();
    ck_assert(!fixture.service->holds_sweep);
    for (unsigned i = 0; i < tails_count; i++) {
        check_tail(&tails[i]);
        client_close(&tails[i].client);
    }
    node_fixture_deinit(&fixture);
}

START_TEST(tails_get_each_event_once_and_in_order_whatever_is_removed)
{
    uint64_t seed = test_seed();
    for (unsigned round = 0; round < test_rounds(10); round++) {
        follow_bursts(seed + round);
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("server/service_behind");
    suite_add(suite, tails_get_each_event_once_and_in_order_whatever_is_removed);
    return check_main(suite);
}
