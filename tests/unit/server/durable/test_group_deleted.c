// The names of deleted subscriptions, and the limit of subscriptions.

#include "server/durable/groups_state.h"
#include "tests/unit/server/durable/groups_fixture.h"

enum { OTHER_ACTOR = 9, ENOUGH_TO_FORGET = 2 * DELETED_NAMES_KEPT + 1 };

static struct cluster_fixture fixture;

// Gives the groups one event for each of these numbered names, as if from another member.
static void fold_many(enum subscription_event_kind kind, unsigned first, unsigned count,
                      bool is_replayed)
{
    const struct version_vector nothing = {0};
    struct buffer start = {0};
    struct buffer data = {0};
    ck_assert_int_eq(version_vector_encode(&nothing, &start), 0);
    struct subscription_event event = {.kind = kind, .start = buffer_bytes(&start)};
    definition_begin(&event.definition);
    ck_assert_int_eq(subscription_event_encode(&event, &data), 0);
    const struct event_id id = {kind == SUBSCRIPTION_CREATED ? 1 : 2, OTHER_ACTOR};
    int err = 0;
    for (unsigned i = first; err == 0 && i < first + count; i++) {
        char space[64];
        snprintf(space, sizeof space, SUBSCRIPTIONS_NAMESPACE "n%06u", i);
        err = groups_fold_event(groups_of(&fixture), bytes_of_text(space), id, buffer_bytes(&data),
                                is_replayed);
    }
    ck_assert_int_eq(err, 0);
    buffer_deinit(&start);
    buffer_deinit(&data);
}

static void take_many(enum subscription_event_kind kind, unsigned first, unsigned count)
{
    fold_many(kind, first, count, false);
}

static struct told ask_change(enum subscription_event_kind kind, const char *name)
{
    const struct request_start start = {.kind = START_BEGINNING};
    struct subscription_definition definition;
    struct told told = {0};
    definition_begin(&definition);
    groups_change(groups_of(&fixture), kind, bytes_of_text(name), &definition, &start, told_done,
                  &told);
    cluster_settle(&fixture);
    ck_assert(told.is_told);
    return told;
}

static struct event_id generation_of(const char *name)
{
    const struct durable *durable = durable_find(groups_of(&fixture), bytes_of_text(name));
    return durable ? subscription_fold_generation(durable->fold) : (struct event_id){0};
}

START_TEST(deleted_names_do_not_count_and_take_bounded_memory)
{
    groups_open(&fixture);
    ck_assert_int_eq(ask_change(SUBSCRIPTION_CREATED, "old").err, 0);
    for (unsigned first = 0; first < SUBSCRIPTIONS_MAX + 1000; first += 1000) {
        take_many(SUBSCRIPTION_CREATED, first, 1000);
        take_many(SUBSCRIPTION_DELETED, first, 1000);
        ck_assert_uint_le(groups_of(&fixture)->durables_count, 1 + 2 * DELETED_NAMES_KEPT);
    }
    ck_assert_int_eq(ask_change(SUBSCRIPTION_CREATED, "new").err, 0);
    cluster_pass_ms(&fixture, 2000);
    ck_assert(!event_id_is_none(generation_of("old")));
    ck_assert(!event_id_is_none(generation_of("new")));
    groups_close(&fixture);
}
END_TEST

START_TEST(a_deletion_makes_room_at_the_limit)
{
    groups_open(&fixture);
    ck_assert_int_eq(ask_change(SUBSCRIPTION_CREATED, "a").err, 0);
    take_many(SUBSCRIPTION_CREATED, 0, SUBSCRIPTIONS_MAX - 1);
    ck_assert_int_eq(ask_change(SUBSCRIPTION_CREATED, "b").err, ERR_LIMIT);
    ck_assert_int_eq(ask_change(SUBSCRIPTION_RESET, "a").err, 0);
    ck_assert_int_eq(ask_change(SUBSCRIPTION_DELETED, "a").err, 0);
    ck_assert_int_eq(ask_change(SUBSCRIPTION_CREATED, "b").err, 0);
    ck_assert_int_eq(ask_change(SUBSCRIPTION_CREATED, "a").err, ERR_LIMIT);
    groups_close(&fixture);
}
END_TEST

// Returns the id of a creation that its deletion voids.
static struct event_id delete_and_forget(void)
{
    groups_open(&fixture);
    ck_assert_int_eq(ask_change(SUBSCRIPTION_CREATED, GROUP_NAME).err, 0);
    const struct event_id late = {generation_of(GROUP_NAME).counter - 1, OTHER_ACTOR};
    ck_assert_int_eq(ask_change(SUBSCRIPTION_DELETED, GROUP_NAME).err, 0);
    take_many(SUBSCRIPTION_DELETED, 0, ENOUGH_TO_FORGET);
    ck_assert_ptr_null(durable_find(groups_of(&fixture), bytes_of_text(GROUP_NAME)));
    return late;
}

START_TEST(a_forgotten_deletion_still_voids_a_late_creation)
{
    take_change(&fixture, SUBSCRIPTION_CREATED, delete_and_forget());
    cluster_pass_ms(&fixture, 100);
    ck_assert(event_id_is_none(generation_of(GROUP_NAME)));
    ck_assert(!groups_wants_deletions(groups_of(&fixture)));
    groups_close(&fixture);
}
END_TEST

START_TEST(a_late_creation_does_not_replace_the_next_one_of_a_forgotten_name)
{
    const struct event_id late = delete_and_forget();
    ck_assert_int_eq(ask_change(SUBSCRIPTION_CREATED, GROUP_NAME).err, 0);
    const struct event_id next = generation_of(GROUP_NAME);
    take_change(&fixture, SUBSCRIPTION_CREATED, late);
    cluster_pass_ms(&fixture, 100);
    ck_assert_int_eq(event_id_compare(generation_of(GROUP_NAME), next), 0);
    groups_close(&fixture);
}
END_TEST

// The table is full when the creation arrives from the log.
START_TEST(a_creation_that_found_no_room_counts_after_deletions)
{
    const struct request_start start = {.kind = START_BEGINNING};
    struct subscription_definition definition;
    struct told told = {0};
    groups_open(&fixture);
    definition_begin(&definition);
    groups_change(groups_of(&fixture), SUBSCRIPTION_CREATED, bytes_of_text("late"), &definition,
                  &start, told_done, &told);
    take_many(SUBSCRIPTION_CREATED, 0, SUBSCRIPTIONS_MAX);
    cluster_pass_ms(&fixture, 100);
    ck_assert(event_id_is_none(generation_of("late")));
    take_many(SUBSCRIPTION_DELETED, 0, SUBSCRIPTIONS_MAX);
    cluster_pass_ms(&fixture, 2000);
    ck_assert(!event_id_is_none(generation_of("late")));
    ck_assert(!groups_wants_refold(groups_of(&fixture)));
    groups_close(&fixture);
}
END_TEST

START_TEST(a_refold_does_not_disturb_the_next_group_of_a_forgotten_name)
{
    struct taker taker;
    (void)delete_and_forget();
    ck_assert_int_eq(ask_change(SUBSCRIPTION_CREATED, GROUP_NAME).err, 0);
    taker_attach(&fixture, &taker, 10);
    (void)produce(&fixture, 3);
    cluster_pass_ms(&fixture, 100);
    ck_assert_uint_eq(taker.count, 3);
    fixture.nodes[0].service->cluster->refold.is_wanted = true;
    cluster_pass_ms(&fixture, 2000);
    ck_assert(!fixture.nodes[0].service->cluster->refold.is_wanted);
    ck_assert(!taker.is_ended && taker.renewed == 0);
    ck_assert_uint_eq(taker.count, 3);
    taker_deinit(&taker);
    groups_close(&fixture);
}
END_TEST

START_TEST(replayed_names_take_no_room_until_the_refold_ends)
{
    groups_open(&fixture);
    struct groups *groups = groups_of(&fixture);
    ck_assert_int_eq(groups_begin_refold(groups), 0);
    fold_many(SUBSCRIPTION_CREATED, 0, SUBSCRIPTIONS_MAX + 1, true);
    fold_many(SUBSCRIPTION_DELETED, 0, 1, true);
    ck_assert(groups_has_room(groups, NULL));
    groups_end_refold(groups);
    ck_assert(!groups_has_room(groups, NULL));
    groups_close(&fixture);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("group_deleted");
    suite_add(suite, deleted_names_do_not_count_and_take_bounded_memory);
    suite_add(suite, a_deletion_makes_room_at_the_limit);
    suite_add(suite, a_forgotten_deletion_still_voids_a_late_creation);
    suite_add(suite, a_late_creation_does_not_replace_the_next_one_of_a_forgotten_name);
    suite_add(suite, a_creation_that_found_no_room_counts_after_deletions);
    suite_add(suite, a_refold_does_not_disturb_the_next_group_of_a_forgotten_name);
    suite_add(suite, replayed_names_take_no_room_until_the_refold_ends);
    return check_main(suite);
}
