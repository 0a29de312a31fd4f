// Three nodes make events of access, each from what it knows by then, and get those of the others
// in any order: all come to the same table, which is what the rules say.

#include "proto/model/access/access_fold.h"

#include "proto/base/random.h"
#include "tests/unit/check_main.h"

enum { NODES = 3, EVENTS_MAX = 24, NAMES_COUNT = 3 };

static const char *const NAMES[NAMES_COUNT] = {"shop", "web", "billing"};

struct world {
    struct access_event events[EVENTS_MAX]; // in the order in which they were made
    uint32_t count;
    struct access_fold folds[NODES];
    bool has[NODES][EVENTS_MAX];
};

static void give(struct world *world, uint32_t node, uint32_t i)
{
    ck_assert_int_eq(access_fold_add(&world->folds[node], &world->events[i]), 0);
    world->has[node][i] = true;
}

// What the node knows, and of that one; false: it knows nothing.
static bool choose(struct random *random, const struct world *world, uint32_t node,
                   struct access_event *event_out)
{
    enum access_event_kind kind =
        random_below(random, 2) == 0 ? ACCESS_GRANTED : ACCESS_SWITCHED_ON;
    uint32_t next = 0;
    bool is_found = false;
    for (uint64_t skip = random_below(random, 4) + 1; skip > 0; skip--) {
        is_found |= access_fold_next(&world->folds[node], kind, &next, event_out);
    }
    return is_found;
}

static void make_event(struct random *random, struct world *world)
{
    static const char *const RIGHTS[] = {"r1", "r2", "r3", "r4"};
    uint32_t node = (uint32_t)random_below(random, NODES);
    struct access_event known;
    struct access_event event = {
        .kind = ACCESS_GRANTED,
        .id = {.counter = 1 + world->count / 2, .actor = (uint16_t)(node + 1)}, // often concurrent
        .about = {{(uint8_t)(1 + random_below(random, 255)), (uint8_t)(1 + world->count)}},
        .name = bytes_of_text(NAMES[random_below(random, NAMES_COUNT)]),
        .rights = bytes_of_text(RIGHTS[random_below(random, 4)]),
    };
    if (world->count > 0 && event_id_compare(world->events[world->count - 1].id, event.id) == 0) {
        return;
    }
    if (random_below(random, 4) == 0) {
        event.kind = ACCESS_SWITCHED_ON;
        event.cursor = bytes_of_text("\x80");
        event.rights = bytes_of(NULL, 0);
    } else if (choose(random, world, node, &known)) {
        event.about = known.about;
        if (known.kind == ACCESS_SWITCHED_ON || random_below(random, 2) == 0) {
            event.kind = ACCESS_ENDED;
        }
    }
    world->events[world->count] = event;
    give(world, node, world->count++);
}

// Also what it has already: a log is read twice now and then.
static void give_all(struct random *random, struct world *world, uint32_t node)
{
    uint32_t missing = world->count;
    while (missing > 0) {
        give(world, node, (uint32_t)random_below(random, world->count));
        missing = 0;
        for (uint32_t i = 0; i < world->count; i++) {
            missing += !world->has[node][i];
        }
    }
}

// --- The rules, read aloud ---------------------------------------------------------------------

// What holds of that token or ON; NULL: it has ended.
static const struct access_event *holds(const struct world *world, const struct uuid *about)
{
    const struct access_event *latest = NULL;
    for (uint32_t i = 0; i < world->count; i++) {
        const struct access_event *event = &world->events[i];
        bool is_it = uuid_equal(&event->about, about);
        if (is_it && event->kind == ACCESS_ENDED) {
            return NULL;
        }
        if (is_it && (!latest || event_id_compare(event->id, latest->id) > 0)) {
            latest = event;
        }
    }
    return latest;
}

static void assert_equal(const struct access_fold *a, const struct access_fold *b)
{
    ck_assert_uint_eq(a->count, b->count);
    for (uint32_t i = 0; i < a->count; i++) {
        ck_assert(uuid_equal(&a->entries[i].id, &b->entries[i].id));
        ck_assert_int_eq(event_id_compare(a->entries[i].latest, b->entries[i].latest), 0);
    }
    ck_assert_uint_eq(a->ended_count, b->ended_count);
}

static bool is_last_end(const struct world *world, const struct access_event *event)
{
    bool is_last = event->kind == ACCESS_ENDED;
    for (uint32_t i = 0; i < world->count && is_last; i++) {
        const struct access_event *other = &world->events[i];
        is_last = other->kind != ACCESS_ENDED || !uuid_equal(&other->about, &event->about) ||
                  event_id_compare(other->id, event->id) <= 0;
    }
    return is_last;
}

static void assert_held_is_right(const struct world *world, const struct access_fold *fold)
{
    struct buffer encoded = {0};
    struct version_vector held = {0};
    struct version_vector right = {0};
    ck_assert_int_eq(access_fold_append_held(fold, &encoded), 0);
    struct bytes rest = buffer_bytes(&encoded);
    ck_assert_int_eq(version_vector_decode(&rest, &held), 0);
    for (uint32_t i = 0; i < world->count; i++) {
        const struct access_event *event = &world->events[i];
        if (is_last_end(world, event) || holds(world, &event->about) == event) {
            ck_assert_int_eq(version_vector_raise(&right, event->id.actor, event->id.counter), 0);
        }
    }
    ck_assert(version_vector_includes(&held, &right) && version_vector_includes(&right, &held));
    version_vector_deinit(&right);
    version_vector_deinit(&held);
    buffer_deinit(&encoded);
}

// A search by name gives the same tokens as a walk through all of them, in the same order.
static void assert_name_is_found(const struct access_fold *fold, struct bytes name)
{
    struct access_event token;
    struct access_event named;
    uint32_t next_named = 0;
    for (uint32_t next = 0; access_fold_next(fold, ACCESS_GRANTED, &next, &token);) {
        if (bytes_equal(token.name, name)) {
            ck_assert(access_fold_next_named(fold, name, &next_named, &named));
            ck_assert(uuid_equal(&named.about, &token.about));
        }
    }
    ck_assert(!access_fold_next_named(fold, name, &next_named, &named));
}

static void assert_fold_is_right(const struct world *world, const struct access_fold *fold)
{
    static const enum access_event_kind KINDS[] = {ACCESS_GRANTED, ACCESS_SWITCHED_ON};
    uint32_t expected = 0;
    struct access_event event;
    for (uint32_t i = 0; i < world->count; i++) {
        const struct uuid *about = &world->events[i].about;
        ck_assert(access_fold_knows(fold, about));
        expected += holds(world, about) == &world->events[i];
    }
    ck_assert_uint_eq(fold->count, expected); // so no search visits an ended token
    assert_held_is_right(world, fold);
    for (size_t i = 0; i < NAMES_COUNT; i++) {
        assert_name_is_found(fold, bytes_of_text(NAMES[i]));
    }
    for (size_t i = 0; i < 2; i++) {
        for (uint32_t next = 0; access_fold_next(fold, KINDS[i], &next, &event); expected--) {
            const struct access_event *right = holds(world, &event.about);
            ck_assert_ptr_nonnull(right);
            ck_assert_int_eq(event_id_compare(event.id, right->id), 0);
            ck_assert_int_eq(event.kind, right->kind);
            ck_assert(bytes_equal(event.rights, right->rights));
        }
    }
    ck_assert_uint_eq(expected, 0);
}

// Gathers each event twice, in two orders, on top of an event that was added.
static void assert_gathering_is_right(const struct world *world)
{
    struct access_fold fold = {0};
    ck_assert_int_eq(access_fold_add(&fold, &world->events[world->count / 2]), 0);
    for (uint32_t i = 0; i < world->count; i++) {
        ck_assert_int_eq(access_fold_gather(&fold, &world->events[world->count - 1 - i]), 0);
        ck_assert_int_eq(access_fold_gather(&fold, &world->events[i]), 0);
    }
    access_fold_sort(&fold);
    assert_fold_is_right(world, &fold);
    assert_equal(&world->folds[0], &fold);
    ck_assert_uint_le(fold.capacity, 4 * (fold.count + fold.ended_count));
    access_fold_deinit(&fold);
}

START_TEST(all_nodes_come_to_the_same_table)
{
    struct random random;
    random_init(&random, test_seed());
    for (unsigned round = 0; round < test_rounds(3000); round++) {
        struct world world = {0};
        uint64_t count = 1 + random_below(&random, EVENTS_MAX);
        for (uint64_t i = 0; i < count; i++) {
            make_event(&random, &world);
            if (world.count > 0 && random_below(&random, 2) == 0) {
                give(&world, (uint32_t)random_below(&random, NODES),
                     (uint32_t)random_below(&random, world.count));
            }
        }
        for (uint32_t node = 0; node < NODES; node++) {
            give_all(&random, &world, node);
            assert_fold_is_right(&world, &world.folds[node]);
            assert_equal(&world.folds[0], &world.folds[node]);
        }
        assert_gathering_is_right(&world);
        for (uint32_t node = 0; node < NODES; node++) {
            access_fold_deinit(&world.folds[node]);
        }
    }
}
END_TEST

// Returns whether the fold says that logins may have changed.
static bool add_named(struct access_fold *fold, enum access_event_kind kind, uint8_t about,
                      uint64_t counter)
{
    const struct access_event event = {
        .kind = kind,
        .id = {.counter = counter, .actor = 1},
        .about = {{about}},
        .name = bytes_of_text("shop"),
        .rights = bytes_of_text("l"),
    };
    uint64_t before = fold->logins_version;
    ck_assert_int_eq(access_fold_add(fold, &event), 0);
    return fold->logins_version > before;
}

START_TEST(blocks_and_keys_are_not_found_by_name)
{
    struct access_fold fold = {0};
    for (enum access_event_kind kind = ACCESS_TRUSTED; kind <= ACCESS_KEYS; kind++) {
        add_named(&fold, kind, (uint8_t)kind, kind);
    }
    struct access_event event;
    uint32_t next = 0;
    for (enum access_event_kind kind = ACCESS_TRUSTED; kind <= ACCESS_RULED; kind++) {
        ck_assert(access_fold_next_named(&fold, bytes_of_text("shop"), &next, &event));
        ck_assert_int_eq(event.kind, kind);
    }
    ck_assert(!access_fold_next_named(&fold, bytes_of_text("shop"), &next, &event));
    ck_assert(!access_fold_next(&fold, ACCESS_GRANTED, &(uint32_t){0}, &event));
    ck_assert(!access_fold_next(&fold, ACCESS_SWITCHED_ON, &(uint32_t){0}, &event));
    access_fold_deinit(&fold);
}
END_TEST

START_TEST(the_latest_event_of_logins_holds_until_an_end)
{
    const enum access_event_kind kind = _i;
    struct access_fold fold = {0};
    ck_assert(!add_named(&fold, ACCESS_GRANTED, 1, 1) && !add_named(&fold, ACCESS_ENDED, 1, 2));
    ck_assert(add_named(&fold, kind, 2, 3) && add_named(&fold, kind, 2, 6));
    add_named(&fold, kind, 2, 4);
    struct access_event event;
    uint32_t next = 0;
    ck_assert(access_fold_next(&fold, kind, &next, &event));
    ck_assert(event.id.counter == 6 && bytes_equal(event.rights, bytes_of_text("l")));
    ck_assert(!access_fold_next(&fold, kind, &next, &event));
    ck_assert(add_named(&fold, ACCESS_ENDED, 2, 5));
    add_named(&fold, kind, 2, 7);
    ck_assert_uint_eq(fold.count, 0);
    access_fold_deinit(&fold);
}
END_TEST

START_TEST(members_need_not_hold_the_keys)
{
    struct access_fold fold = {0};
    struct buffer encoded = {0};
    struct version_vector held = {0};
    add_named(&fold, ACCESS_TRUSTED, 1, 3);
    add_named(&fold, ACCESS_KEYS, 2, 9);
    ck_assert_int_eq(access_fold_append_held(&fold, &encoded), 0);
    struct bytes rest = buffer_bytes(&encoded);
    ck_assert_int_eq(version_vector_decode(&rest, &held), 0);
    ck_assert_uint_eq(version_vector_get(&held, 1), 3);
    version_vector_deinit(&held);
    buffer_deinit(&encoded);
    access_fold_deinit(&fold);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("access_fold");
    suite_add(suite, all_nodes_come_to_the_same_table);
    suite_add(suite, members_need_not_hold_the_keys);
    suite_add(suite, blocks_and_keys_are_not_found_by_name);
    suite_add_loop(suite, the_latest_event_of_logins_holds_until_an_end, ACCESS_TRUSTED,
                   ACCESS_KEYS + 1);
    return check_main(suite);
}
