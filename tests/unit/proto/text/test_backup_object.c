// The objects of a backup: no change to a head or a list, and no cut, goes unnoticed.

#include "proto/text/backup_object.h"

#include "tests/unit/check_main.h"

#define CHUNKS "the chunks"

static struct buffer object;
static struct backup_head written;

static void write_object(void)
{
    struct backup_list list = {.cluster_name = "c", .time_ms = 7};
    written = (struct backup_head){.generation = BACKUP_GENERATIONS_MAX,
                                   .number = BACKUP_OBJECTS_MAX,
                                   .time_ms = 7,
                                   .events = UINT64_C(1) << 62,
                                   .bytes = UINT64_C(1) << 61,
                                   .point = 5,
                                   .point_ms = 6,
                                   .is_partial = 1,
                                   .current_ms = 4,
                                   .first_ms = 2,
                                   .first_bytes = 3,
                                   .first_log_bytes = UINT64_MAX};
    ck_assert_int_eq(backup_list_hold(&list, &(struct backup_held){.actor = 3, .last = 9}), 0);
    ck_assert_int_eq(buffer_append(&object, bytes_of_text(CHUNKS)), 0);
    ck_assert_int_eq(backup_object_wrap(&object, &written, &list), 0);
    backup_list_deinit(&list);
}

static void free_object(void)
{
    buffer_deinit(&object);
}

static int parse_first(size_t length)
{
    struct backup_head head;
    struct backup_list list = {0};
    struct bytes chunks;
    int err = backup_object_parse(bytes_of(object.data, length), &head, &list, &chunks, NULL);
    if (err == 0) {
        ck_assert_mem_eq(&head, &written, sizeof head);
        ck_assert_uint_eq(backup_list_find(&list, 3)->last, 9);
        ck_assert(bytes_equal(chunks, bytes_of_text(CHUNKS)));
    }
    backup_list_deinit(&list);
    return err;
}

START_TEST(only_the_whole_object_is_read)
{
    ck_assert_int_eq(parse_first(object.length), 0);
    for (size_t length = 0; length < object.length; length++) {
        ck_assert_int_eq(parse_first(length), ERR_CORRUPT);
    }
}
END_TEST

START_TEST(every_changed_bit_before_the_chunks_is_noticed)
{
    for (size_t bit = 0; bit < (object.length - strlen(CHUNKS)) * 8; bit++) {
        object.data[bit / 8] ^= (uint8_t)(1 << bit % 8);
        ck_assert_int_lt(parse_first(object.length), 0);
        object.data[bit / 8] ^= (uint8_t)(1 << bit % 8);
    }
}
END_TEST

START_TEST(a_newer_version_is_not_damage)
{
    object.data[strlen("weir backup object ")] = '2';
    ck_assert_int_eq(parse_first(object.length), ERR_VERSION);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("proto/backup_object");
    TCase *tests = tcase_create("object");
    tcase_add_checked_fixture(tests, write_object, free_object);
    tcase_add_test(tests, only_the_whole_object_is_read);
    tcase_add_test(tests, every_changed_bit_before_the_chunks_is_noticed);
    tcase_add_test(tests, a_newer_version_is_not_damage);
    suite_add_tcase(suite, tests);
    return check_main(suite);
}
