#include "proto/base/random.h"
#include "server/frontend/mqtt/filter_set.h"
#include "tests/unit/check_main.h"

static size_t total_bytes;

struct stored {
    struct buffer room;
    struct session_record record;
};

static void store(struct filter_set *set, struct stored *stored)
{
    buffer_clear(&stored->room);
    ck_assert_int_eq(filter_set_encode(set, true, &stored->room, &stored->record), 0);
}

static void subscribe(struct filter_set *set, const char *text, uint16_t actor,
                      const struct version_vector *end)
{
    struct event_id dot;
    ck_assert_int_eq(filter_set_make_dot(set, actor, 1, &dot), 0);
    struct mqtt_filter *filter = filter_set_find(set, bytes_of_text(text));
    if (!filter) {
        ck_assert_int_ge(filter_set_reach(set, end), 0);
        filter = filter_set_add(set, bytes_of_text(text), end);
    }
    filter_set_change(set, filter, FILTER_QOS_1, 0, dot);
}

static void unsubscribe(struct filter_set *set, const char *text, uint16_t actor)
{
    struct event_id dot;
    ck_assert_int_eq(filter_set_make_dot(set, actor, 1, &dot), 0);
    struct mqtt_filter *filter = filter_set_find(set, bytes_of_text(text));
    if (filter) {
        filter_set_remove(set, filter);
    }
}

static bool needs(const struct filter_set *set, const char *text, struct event_id id)
{
    const struct mqtt_filter *filter = filter_set_find(set, bytes_of_text(text));
    return filter && (filter->is_suspended || !version_vector_covers(&set->cursor, id)) &&
           !version_vector_covers(&filter->start, id);
}

// Returns the packet id, or 0.
static uint16_t deliver_in(struct mqtt_window *window, uint64_t counter, uint16_t receive_max)
{
    const struct event_id id = {counter, 1};
    bool is_repeat;
    uint16_t packet_id = window_find_id(window, id, receive_max, &is_repeat);
    ck_assert(packet_id == 0 || window_add(window, id, packet_id) == 0);
    return packet_id;
}

#define AT(number) (&(struct version_vector){&(struct version_entry){number, 1}, .count = 1})

START_TEST(a_topic_matches_each_of_its_filters_once)
{
    struct filter_set set;
    filter_set_init(&set, &total_bytes, 1);
    static const char *const TEXTS[] = {"a/b", "a/+", "a/c", "#", "b/#"};
    for (size_t i = 0; i < sizeof TEXTS / sizeof *TEXTS; i++) {
        subscribe(&set, TEXTS[i], 1, AT(1));
    }
    const struct mqtt_filter *filter = NULL;
    static const char *const MATCHES[] = {"a/+", "#", "a/b"};
    for (size_t i = 0; i < sizeof MATCHES / sizeof *MATCHES; i++) {
        filter = filter_set_next_match(&set, filter, bytes_of_text("a/b"));
        ck_assert(filter && bytes_equal(mqtt_filter_text(filter), bytes_of_text(MATCHES[i])));
    }
    ck_assert_ptr_null(filter_set_next_match(&set, filter, bytes_of_text("a/b")));
    filter_set_deinit(&set);
    ck_assert_uint_eq(total_bytes, 0);
}
END_TEST

START_TEST(a_filter_that_is_added_at_a_node_behind_the_cursor_starts_at_that_node_s_end)
{
    struct filter_set set;
    filter_set_init(&set, &total_bytes, 1);
    subscribe(&set, "old", 1, AT(100));
    subscribe(&set, "new", 2, AT(50));
    ck_assert(needs(&set, "new", (struct event_id){70, 1}));
    ck_assert(!needs(&set, "new", (struct event_id){50, 1}));
    ck_assert(!needs(&set, "old", (struct event_id){100, 1}));
    ck_assert(needs(&set, "old", (struct event_id){101, 1}));
    filter_set_deinit(&set);
}
END_TEST

START_TEST(a_suspended_filter_does_not_hold_back_the_cursor_or_enlarge_the_other_filters)
{
    struct filter_set set;
    struct stored stored = {0};
    filter_set_init(&set, &total_bytes, 1);
    subscribe(&set, "held", 1, AT(1));
    subscribe(&set, "other", 1, AT(1));
    ck_assert_int_eq(filter_set_suspend(&set, filter_set_find(&set, bytes_of_text("held"))), 0);
    ck_assert_int_eq(version_vector_raise(&set.cursor, 1, 100), 0);
    store(&set, &stored);
    filter_set_deinit(&set);
    filter_set_init(&set, &total_bytes, 1);
    ck_assert_int_eq(filter_set_merge(&set, &stored.record, 1, 1), FILTER_SET_MERGED);
    ck_assert(version_vector_equal(&set.cursor, AT(100)));
    ck_assert_uint_eq(filter_set_find(&set, bytes_of_text("other"))->start.count, 0);
    ck_assert(version_vector_equal(&filter_set_find(&set, bytes_of_text("held"))->start, AT(1)));
    ck_assert_ptr_null(filter_set_next_match(&set, NULL, bytes_of_text("held")));
    filter_set_deinit(&set);
    buffer_deinit(&stored.room);
}
END_TEST

static bool wants_retained(const struct filter_set *set)
{
    return filter_set_find(set, bytes_of_text("a"))->options & FILTER_WANTS_RETAINED;
}

// The session's second record owes a retained value, and its third does not.
START_TEST(a_retained_value_is_owed_until_a_later_record_has_sent_it)
{
    struct filter_set set;
    struct stored stored[3] = {0};
    filter_set_init(&set, &total_bytes, 1);
    subscribe(&set, "a", 1, AT(1));
    for (size_t i = 0; i < 3; i++) {
        ck_assert_int_eq(version_vector_raise(&set.cursor, 1, i + 1), 0);
        filter_set_find(&set, bytes_of_text("a"))->may_lack_retained = i == 1;
        store(&set, &stored[i]);
    }
    for (size_t first = 0; first < 3; first += 2) {
        filter_set_deinit(&set);
        filter_set_init(&set, &total_bytes, 1);
        ck_assert_int_eq(filter_set_merge(&set, &stored[first].record, 1, 1), FILTER_SET_MERGED);
        int outcome = filter_set_merge(&set, &stored[1].record, 1, 1);
        ck_assert(wants_retained(&set) == (first == 0));
        ck_assert_int_eq(outcome, first == 0 ? FILTER_SET_MERGED : 0);
    }
    filter_set_deinit(&set);
    for (size_t i = 0; i < 3; i++) {
        buffer_deinit(&stored[i].room);
    }
}
END_TEST

START_TEST(a_filter_that_both_sides_have_subscribed_to_keeps_an_owed_retained_value)
{
    struct filter_set sets[2];
    struct stored stored = {0};
    for (uint16_t i = 0; i < 2; i++) {
        filter_set_init(&sets[i], &total_bytes, 1);
        subscribe(&sets[i], "a", i + 1, AT(1));
    }
    filter_set_find(&sets[1], bytes_of_text("a"))->may_lack_retained = true;
    store(&sets[1], &stored);
    ck_assert_int_eq(filter_set_merge(&sets[0], &stored.record, 1, 1), FILTER_SET_MERGED);
    ck_assert(wants_retained(&sets[0]));
    filter_set_deinit(&sets[0]);
    filter_set_deinit(&sets[1]);
    buffer_deinit(&stored.room);
}
END_TEST

START_TEST(a_record_stops_before_the_oldest_delivery_that_is_not_acknowledged)
{
    struct filter_set set;
    struct filter_set resumed;
    struct stored stored = {0};
    filter_set_init(&set, &total_bytes, 1);
    filter_set_init(&resumed, &total_bytes, 1);
    subscribe(&set, "a", 1, AT(1));
    for (uint64_t counter = 2; counter <= 4; counter++) {
        ck_assert_uint_eq(deliver_in(&set.window, counter, 9), counter - 1);
        ck_assert_int_eq(version_vector_raise(&set.cursor, 1, counter), 0);
    }
    ck_assert(window_finish(&set.window, 1) && window_finish(&set.window, 3));
    store(&set, &stored);
    ck_assert_int_eq(filter_set_merge(&resumed, &stored.record, 2, 1), FILTER_SET_MERGED);
    ck_assert(!needs(&resumed, "a", (struct event_id){2, 1}));
    ck_assert(needs(&resumed, "a", (struct event_id){3, 1}));
    ck_assert_int_eq(window_inherit(&resumed.window, &stored.record), 0);
    bool is_repeat;
    ck_assert_uint_eq(window_find_id(&resumed.window, (struct event_id){3, 1}, 1, &is_repeat), 2);
    ck_assert(is_repeat);
    ck_assert_uint_eq(deliver_in(&resumed.window, 5, 1), 4);
    ck_assert_uint_eq(deliver_in(&resumed.window, 3, 1), 0);
    filter_set_deinit(&set);
    filter_set_deinit(&resumed);
    buffer_deinit(&stored.room);
}
END_TEST

START_TEST(a_session_that_returns_to_a_node_keeps_the_progress_that_it_has_made_elsewhere)
{
    struct filter_set here;
    struct filter_set there;
    struct stored stored = {0};
    filter_set_init(&here, &total_bytes, 1);
    filter_set_init(&there, &total_bytes, 1);
    subscribe(&here, "a", 1, AT(1));
    store(&here, &stored);
    ck_assert_int_eq(filter_set_merge(&there, &stored.record, 2, 1), FILTER_SET_MERGED);
    ck_assert_int_eq(version_vector_raise(&there.cursor, 1, 50), 0);
    store(&there, &stored);
    ck_assert_int_eq(filter_set_merge(&here, &stored.record, 1, 1), 0);
    ck_assert_int_eq(filter_set_catch_up(&here), 0);
    ck_assert(version_vector_equal(&here.cursor, AT(50)));
    filter_set_deinit(&here);
    filter_set_deinit(&there);
    buffer_deinit(&stored.room);
}
END_TEST

START_TEST(packet_ids_wrap_around_without_zero_and_count_once)
{
    struct mqtt_window window = {.first_packet_id = UINT16_MAX - 2};
    static const uint16_t IDS[] = {UINT16_MAX - 1, UINT16_MAX, 1, 2};
    for (size_t i = 0; i < sizeof IDS / sizeof *IDS; i++) {
        ck_assert_uint_eq(deliver_in(&window, i + 1, 4), IDS[i]);
    }
    ck_assert(deliver_in(&window, 5, 4) == 0 && !window_finish(&window, 3));
    ck_assert(window_finish(&window, 1) && !window_finish(&window, 1));
    ck_assert(window_finish(&window, 2) && window_finish(&window, UINT16_MAX));
    ck_assert(window_finish(&window, UINT16_MAX - 1));
    ck_assert_ptr_null(window.places.data);
    ck_assert_uint_eq(deliver_in(&window, 5, 4), 3);
    window_deinit(&window);
}
END_TEST

START_TEST(a_removal_that_the_other_side_has_not_seen_wins_only_over_the_earlier_subscription)
{
    struct filter_set here;
    struct filter_set there;
    struct stored stored = {0};
    filter_set_init(&here, &total_bytes, 1);
    filter_set_init(&there, &total_bytes, 1);
    subscribe(&here, "removed", 1, AT(1));
    subscribe(&here, "renewed", 1, AT(1));
    store(&here, &stored);
    ck_assert_int_eq(filter_set_merge(&there, &stored.record, 2, 1), FILTER_SET_MERGED);
    unsubscribe(&here, "removed", 1);
    unsubscribe(&here, "renewed", 1);
    subscribe(&there, "renewed", 2, AT(1));
    store(&here, &stored);
    ck_assert_int_eq(filter_set_merge(&there, &stored.record, 2, 1), FILTER_SET_MERGED);
    ck_assert_ptr_null(filter_set_find(&there, bytes_of_text("removed")));
    ck_assert_ptr_nonnull(filter_set_find(&there, bytes_of_text("renewed")));
    ck_assert_int_eq(filter_set_merge(&there, &stored.record, 2, 1), 0);
    filter_set_deinit(&here);
    filter_set_deinit(&there);
    buffer_deinit(&stored.room);
}
END_TEST

// --- A session that moves between nodes which seldom meet --------------------------------------

enum { NODES = 3, TOPICS = 3, EVENTS_MAX = 60, STEPS = 80 };
static const char *const TOPIC_NAMES[TOPICS] = {"a", "b", "c"};

struct world {
    struct random random;
    struct version_vector ends[NODES];
    struct stored records[NODES]; // the last of each node
    struct filter_set set;
    unsigned node;
    bool is_subscribed[TOPICS];
    struct {
        struct event_id id;
        unsigned topic;
        bool is_owed;
    } events[EVENTS_MAX];
    unsigned events_count;
};

static unsigned draw(struct world *world, unsigned count)
{
    return (unsigned)random_below(&world->random, count);
}

static void merge_from(struct world *world, unsigned node)
{
    const struct stored *stored = &world->records[node];
    if (stored->room.length > 0) {
        ck_assert_int_ge(
            filter_set_merge(&world->set, &stored->record, (uint16_t)(world->node + 1), 1), 0);
    }
}

static void move(struct world *world, bool meets_all)
{
    filter_set_deinit(&world->set);
    filter_set_init(&world->set, &total_bytes, 1);
    world->node = draw(world, NODES);
    merge_from(world, world->node);
    unsigned first = draw(world, NODES);
    for (unsigned i = 0; i < NODES; i++) {
        unsigned node = (first + i) % NODES;
        if (meets_all || draw(world, 3) == 0) {
            merge_from(world, node);
        }
    }
    ck_assert_int_eq(filter_set_catch_up(&world->set), 0);
}

static void publish(struct world *world)
{
    unsigned node = draw(world, NODES);
    unsigned at = world->events_count++;
    world->events[at].id = (struct event_id){at + 1, (uint16_t)(node + 1)};
    world->events[at].topic = draw(world, TOPICS);
    world->events[at].is_owed = world->is_subscribed[world->events[at].topic];
    ck_assert_int_eq(version_vector_raise(&world->ends[node], (uint16_t)(node + 1), at + 1), 0);
}

static void deliver(struct world *world)
{
    const struct version_vector *end = &world->ends[world->node];
    for (unsigned i = 0; i < world->events_count; i++) {
        const struct event_id id = world->events[i].id;
        const char *topic = TOPIC_NAMES[world->events[i].topic];
        if (version_vector_covers(end, id) && needs(&world->set, topic, id) &&
            filter_set_next_match(&world->set, NULL, bytes_of_text(topic))) {
            world->events[i].is_owed = false;
        }
    }
    ck_assert_int_eq(version_vector_merge(&world->set.cursor, end), 0);
}

static void toggle_suspension(struct filter_set *set, const char *text)
{
    struct mqtt_filter *filter = filter_set_find(set, bytes_of_text(text));
    if (filter && filter->is_suspended) {
        ck_assert_int_ge(filter_set_reach(set, &filter->start), 0);
        filter_set_resume(set, filter);
    } else if (filter) {
        ck_assert_int_eq(filter_set_suspend(set, filter), 0);
    }
}

static void take_step(struct world *world)
{
    const uint16_t actor = (uint16_t)(world->node + 1);
    const unsigned topic = draw(world, TOPICS);
    const unsigned other = draw(world, NODES);
    const unsigned kind = draw(world, 13);
    if (kind < 2) {
        subscribe(&world->set, TOPIC_NAMES[topic], actor, &world->ends[world->node]);
        world->is_subscribed[topic] = true;
    } else if (kind == 2) {
        unsubscribe(&world->set, TOPIC_NAMES[topic], actor);
        world->is_subscribed[topic] = false;
        for (unsigned i = 0; i < world->events_count; i++) {
            world->events[i].is_owed &= world->events[i].topic != topic;
        }
    } else if (kind < 5) {
        move(world, false);
    } else if (kind == 5) {
        merge_from(world, other);
    } else if (kind == 6) {
        ck_assert_int_eq(
            version_vector_merge(&world->ends[other], &world->ends[draw(world, NODES)]), 0);
    } else if (kind == 7) {
        deliver(world);
    } else if (kind == 8) {
        toggle_suspension(&world->set, TOPIC_NAMES[topic]);
    } else if (world->events_count < EVENTS_MAX) {
        publish(world);
    }
    store(&world->set, &world->records[world->node]);
}

START_TEST(a_session_misses_nothing_however_it_moves)
{
    struct random random;
    random_init(&random, test_seed());
    unsigned owed_count = 0;
    for (unsigned round = 0; round < test_rounds(20000); round++) {
        struct world world = {.random = random};
        filter_set_init(&world.set, &total_bytes, 1);
        for (unsigned step = 0; step < STEPS; step++) {
            take_step(&world);
        }
        move(&world, true);
        for (unsigned i = 0; i < world.events_count; i++) {
            owed_count += world.events[i].is_owed;
            ck_assert_msg(
                !world.events[i].is_owed ||
                    needs(&world.set, TOPIC_NAMES[world.events[i].topic], world.events[i].id),
                "round %u loses event %u", round, i);
        }
        filter_set_deinit(&world.set);
        for (unsigned node = 0; node < NODES; node++) {
            version_vector_deinit(&world.ends[node]);
            buffer_deinit(&world.records[node].room);
        }
        random = world.random;
    }
    ck_assert_uint_gt(owed_count, 1000);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("server/mqtt_filter_set");
    suite_add(suite, a_topic_matches_each_of_its_filters_once);
    suite_add(suite, a_filter_that_is_added_at_a_node_behind_the_cursor_starts_at_that_node_s_end);
    suite_add(suite, a_suspended_filter_does_not_hold_back_the_cursor_or_enlarge_the_other_filters);
    suite_add(suite, a_retained_value_is_owed_until_a_later_record_has_sent_it);
    suite_add(suite, a_filter_that_both_sides_have_subscribed_to_keeps_an_owed_retained_value);
    suite_add(suite, a_record_stops_before_the_oldest_delivery_that_is_not_acknowledged);
    suite_add(suite,
              a_session_that_returns_to_a_node_keeps_the_progress_that_it_has_made_elsewhere);
    suite_add(suite, packet_ids_wrap_around_without_zero_and_count_once);
    suite_add(suite,
              a_removal_that_the_other_side_has_not_seen_wins_only_over_the_earlier_subscription);
    suite_add(suite, a_session_misses_nothing_however_it_moves);
    return check_main(suite);
}
