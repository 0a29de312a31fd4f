// Copies know their parents by the ids that these got, however many there are.

#include "client-cli/produce/copies.h"

#include "client-cli/common/views.h"
#include "tests/unit/check_main.h"

#define THEN "2026-01-01T00:00:00.000Z"
#define NOW "2026-02-01T00:00:00.000Z"

static void store(struct copies *copies, struct weir_id first, uint32_t count, int err)
{
    struct weir_produced produced = {.first = first, .count = count, .err = err};
    ck_assert_int_eq(copies_stored(copies, &produced), 0);
}

static const char *value_of(const struct weir_draft *draft, const char *key)
{
    for (size_t i = 0; i < draft->attributes_count; i++) {
        if (bytes_equal(bytes_from(draft->attributes[i].key), bytes_of_text(key))) {
            return draft->attributes[i].value.data;
        }
    }
    return "";
}

static void expect_parent(struct copies *copies, struct weir_id old, struct weir_id new)
{
    struct weir_id child = {.counter = 1, .actor = 9};
    struct weir_draft draft = {.parent = old};
    ck_assert_int_eq(copies_prepare(copies, child, (struct weir_bytes){0}, &draft, NULL), 0);
    ck_assert_uint_eq(draft.parent.counter, new.counter);
    ck_assert_uint_eq(draft.parent.actor, new.actor);
    ck_assert_int_eq(value_of(&draft, ATTRIBUTE_ORIGINAL_PARENT)[0] == 0, new.counter > 0);
}

START_TEST(parents_get_their_new_ids)
{
    struct copies copies = {0};
    for (uint64_t i = 0; i < 1000; i++) { // two actors in turn, with a gap
        struct weir_id old = {.counter = i / 2 + (i < 500 ? 1 : 100), .actor = 1 + i % 2};
        ck_assert_int_eq(copies_sent(&copies, old, NULL), 0);
    }
    struct weir_id child = {.counter = 2000, .actor = 1};
    struct weir_draft draft = {.parent = {.counter = 1, .actor = 1}};
    ck_assert_int_eq(copies_prepare(&copies, child, (struct weir_bytes){0}, &draft, NULL),
                     COPIES_WAIT);
    for (uint64_t i = 0; i < 1000; i += 10) {
        store(&copies, (struct weir_id){.counter = 5000 + i, .actor = 7}, 10, 0);
    }
    for (uint64_t i = 0; i < 1000; i++) {
        struct weir_id old = {.counter = i / 2 + (i < 500 ? 1 : 100), .actor = 1 + i % 2};
        expect_parent(&copies, old, (struct weir_id){.counter = 5000 + i, .actor = 7});
    }
    expect_parent(&copies, (struct weir_id){.counter = 260, .actor = 1}, (struct weir_id){0});
    expect_parent(&copies, (struct weir_id){.counter = 1, .actor = 3}, (struct weir_id){0});
    copies_deinit(&copies);
}
END_TEST

START_TEST(who_was_not_stored_is_no_parent)
{
    struct copies copies = {0};
    struct weir_id old = {.counter = 5, .actor = 1};
    ck_assert_int_eq(copies_sent(&copies, old, NULL), 0);
    store(&copies, (struct weir_id){0}, 1, WEIR_ERR_FULL);
    expect_parent(&copies, old, (struct weir_id){0});
    copies_deinit(&copies);
}
END_TEST

START_TEST(a_copy_of_a_copy_keeps_its_origin)
{
    struct copies copies = {.cluster = "first"};
    struct weir_draft draft = {.name = "/a"};
    struct weir_id id = {.counter = 5, .actor = 1};
    char original[WEIR_ID_TEXT_SIZE];
    ck_assert_int_eq(copies_prepare(&copies, id, weir_text(THEN), &draft, NULL), 0);
    memcpy(original, value_of(&draft, ATTRIBUTE_ORIGINAL_ID), sizeof original);
    struct weir_attribute old[ATTRIBUTES_MAX];
    memcpy(old, draft.attributes, draft.attributes_count * sizeof old[0]);
    old[2].value = weir_text("first");
    for (const char *const *last = (const char *const[]){"second", "third", NULL}; *last; last++) {
        struct copies again = {.cluster = *last};
        id.counter++;
        old[0].value = weir_text(original);
        draft.attributes = old;
        ck_assert_int_eq(copies_prepare(&again, id, weir_text(NOW), &draft, NULL), 0);
        ck_assert_str_eq(value_of(&draft, ATTRIBUTE_ORIGINAL_CLUSTER), "first");
        ck_assert_str_eq(value_of(&draft, ATTRIBUTE_ORIGINAL_ID), original);
        ck_assert_str_eq(value_of(&draft, ATTRIBUTE_ORIGINAL_TIME), THEN);
        ck_assert_str_eq(value_of(&draft, ATTRIBUTE_COPIED_CLUSTER), *last);
        ck_assert_str_eq(value_of(&draft, ATTRIBUTE_COPIED_ID), again.id);
        ck_assert_uint_eq(draft.attributes_count, 5);
        memcpy(old, draft.attributes, draft.attributes_count * sizeof old[0]);
    }
    copies_deinit(&copies);
}
END_TEST

START_TEST(what_has_no_room_for_its_origin_is_counted)
{
    struct copies copies = {.cluster = "first"};
    struct weir_attribute old[ATTRIBUTES_MAX];
    for (size_t i = 0; i < ATTRIBUTES_MAX; i++) {
        old[i] = (struct weir_attribute){weir_text("k"), weir_text("v"), true};
    }
    for (size_t room = 0; room < 4; room++) {
        struct weir_draft draft = {
            .name = "/a", .attributes = old, .attributes_count = ATTRIBUTES_MAX - room};
        struct weir_id id = {.counter = 5 + room, .actor = 1};
        ck_assert_int_eq(copies_prepare(&copies, id, weir_text(NOW), &draft, NULL), 0);
        ck_assert_uint_eq(draft.attributes_count, ATTRIBUTES_MAX);
        ck_assert_int_eq(copies_sent(&copies, id, NULL), 0);
    }
    ck_assert_uint_eq(copies.incomplete, 3);
    ck_assert_uint_eq(copies.unmarked, 1);
    copies_deinit(&copies);
}
END_TEST

// So many that the table of identities moves into a file.
START_TEST(events_of_a_large_target_are_found)
{
    enum { COUNT = 800000 };
    struct copies copies = {.cluster = "first"};
    struct weir_event event = {.name = weir_text("/a"), .id.actor = 1};
    bool is_from_source;
    int err = 0;
    while (err == 0 && ++event.id.counter <= COUNT) {
        err = copies_note_stored(&copies, &event, &is_from_source, NULL);
    }
    ck_assert_int_eq(err, 0);
    for (uint64_t counter = 1; counter < 2 * COUNT; counter += 1009) {
        struct weir_draft draft = {.name = "/a"};
        struct weir_id id = {.counter = counter, .actor = 1};
        ck_assert_int_eq(copies_prepare(&copies, id, weir_text(NOW), &draft, NULL),
                         counter <= COUNT ? COPIES_SKIP : 0);
    }
    copies_deinit(&copies);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("client-cli/copies");
    suite_add(suite, parents_get_their_new_ids);
    suite_add(suite, who_was_not_stored_is_no_parent);
    suite_add(suite, a_copy_of_a_copy_keeps_its_origin);
    suite_add(suite, what_has_no_room_for_its_origin_is_counted);
    suite_add(suite, events_of_a_large_target_are_found);
    return check_main(suite);
}
