// The list of a backup: what is written is read again, and nothing else is.

#include "proto/text/backup_list.h"
#include "tests/unit/check_main.h"

static const char TEXT[] = "weir backup 1\n"
                           "cluster 2f6c1e0a-8d3b-4c57-9a41-0b7e5d2c9f13\n"
                           "name our events\n"
                           "node 81b0f7c2-5e1d-4f0a-b6c8-3a9d7e4f2b60\n"
                           "time 2026-11-21T01:56:39.123Z\n"
                           "file 1 1073741824\n"
                           "file 3 80\n"
                           "held 3 81210 8f14e45fceea167a5a36dedd4bea2543\n"
                           "held 65535 9223372036854775807 00000000000000000000000000000001\n"
                           "lost 3 1 64 c9f0f895fb98ab9159f51fd0297e236d\n"
                           "lost 3 4001 4064 00000000000000000000000000000000\n";

// The text with the right last line.
static struct buffer checked(const char *text)
{
    struct buffer out = {0};
    char line[32];
    snprintf(line, sizeof line, "check %016" PRIx64 "\n", hash64(bytes_of_text(text)));
    ck_assert_int_eq(buffer_append(&out, bytes_of_text(text)), 0);
    ck_assert_int_eq(buffer_append(&out, bytes_of_text(line)), 0);
    return out;
}

static int parse(struct bytes text, struct backup_list *list)
{
    struct reason reason = {0};
    int err = backup_list_parse(text, list, &reason);
    ck_assert_msg((err == 0) == (reason.text[0] == '\0'), "%d: %s", err, reason.text);
    return err;
}

static void refuses(const char *text, int expected)
{
    struct backup_list list;
    struct buffer all = checked(text);
    int err = parse(buffer_bytes(&all), &list);
    ck_assert_msg(err == expected, "%d for %s", err, text);
    ck_assert(!list.files && !list.held && !list.lost);
    buffer_deinit(&all);
}

START_TEST(reads_what_it_writes)
{
    struct buffer text = checked(TEXT);
    struct buffer again = {0};
    struct backup_list list;
    ck_assert_int_eq(parse(buffer_bytes(&text), &list), 0);
    ck_assert_str_eq(list.cluster_name, "our events");
    ck_assert_uint_eq(list.time_ms, 1795226199123);
    ck_assert_uint_eq(list.files_count, 2);
    ck_assert_uint_eq(list.files[1].number, 3);
    ck_assert_uint_eq(list.files[0].length, 1073741824);
    ck_assert_uint_eq(list.held_count, 2);
    ck_assert_uint_eq(list.held[0].hash.bytes[1], 0x14);
    ck_assert_ptr_eq(backup_list_find(&list, 65535), &list.held[1]);
    ck_assert_ptr_null(backup_list_find(&list, 4));
    ck_assert_uint_eq(list.lost_count, 2);
    ck_assert_uint_eq(list.lost[1].first, 4001);
    ck_assert_uint_eq(list.lost[1].last, 4064);
    ck_assert_int_eq(backup_list_format(&list, &again), 0);
    ck_assert(bytes_equal(buffer_bytes(&again), buffer_bytes(&text)));
    backup_list_deinit(&list);
    buffer_deinit(&again);
    buffer_deinit(&text);
}
END_TEST

START_TEST(sorts_what_it_is_told)
{
    struct backup_list list = {.cluster_name = "c"};
    for (uint16_t i = 0; i < 100; i++) {
        struct backup_held held = {.actor = (uint16_t)(1 + i * 37 % 100), .last = 1000};
        struct backup_lost lost = {.actor = held.actor, .first = 500, .last = 501};
        ck_assert_int_eq(backup_list_hold(&list, &held), 0);
        ck_assert_int_eq(backup_list_lose(&list, &lost), 0);
        lost.first = lost.last = 1 + i;
        ck_assert_int_eq(backup_list_lose(&list, &lost), 0);
    }
    ck_assert_int_eq(backup_list_hold(&list, &(struct backup_held){.actor = 7, .last = 2000}), 0);
    ck_assert_int_eq(backup_list_add_file(&list, 1, 80), 0);
    ck_assert_uint_eq(list.held_count, 100);
    ck_assert_uint_eq(backup_list_find(&list, 7)->last, 2000);
    struct buffer text = {0};
    struct backup_list again;
    ck_assert_int_eq(backup_list_format(&list, &text), 0);
    ck_assert_int_eq(parse(buffer_bytes(&text), &again), 0);
    ck_assert_uint_eq(again.lost_count, 200);
    backup_list_deinit(&again);
    backup_list_deinit(&list);
    buffer_deinit(&text);
}
END_TEST

START_TEST(notices_every_changed_or_missing_byte)
{
    struct buffer text = checked(TEXT);
    struct backup_list list;
    for (size_t i = 0; i < text.length; i++) {
        ck_assert_msg(parse(bytes_of(text.data, i), &list) != 0, "cut at %zu", i);
        text.data[i] ^= 1;
        ck_assert_msg(parse(buffer_bytes(&text), &list) != 0, "byte %zu", i);
        text.data[i] ^= 1;
    }
    buffer_deinit(&text);
}
END_TEST

#define HEAD                                                                                       \
    "weir backup 1\ncluster 2f6c1e0a-8d3b-4c57-9a41-0b7e5d2c9f13\nname c\n"                        \
    "node 81b0f7c2-5e1d-4f0a-b6c8-3a9d7e4f2b60\ntime 2026-11-21T01:56:39.123Z\n"
#define HASH " 8f14e45fceea167a5a36dedd4bea2543\n"

START_TEST(refuses_what_contradicts_itself)
{
    refuses("", ERR_FOREIGN);
    refuses("something else\n", ERR_FOREIGN);
    refuses("weir backup x\n", ERR_FOREIGN);
    refuses("weir backup 6\nwhatever\n", ERR_VERSION);
    refuses("weir backup 1\n", ERR_CORRUPT);
    refuses("weir backup 1\r\n", ERR_CORRUPT);
    static const char *const wrong[] = {
        HEAD "file 0 1\n",
        HEAD "file 1000000 1\n",
        HEAD "file 2 1\nfile 1 1\n",
        HEAD "file 1 1\nfile 1 1\n",
        HEAD "file 1 01\n",
        HEAD "file 1  1\n",
        HEAD "held 0 1" HASH,
        HEAD "held 1 0" HASH,
        HEAD "held 2 1" HASH "held 1 1" HASH,
        HEAD "held 1 1" HASH "held 1 2" HASH,
        HEAD "held 1 1" HASH "file 1 1\n",
        HEAD "held 1 1 8F14e45fceea167a5a36dedd4bea2543\n",
        HEAD "held 1 1 8f14\n",
        HEAD "lost 1 1 1" HASH,
        HEAD "held 1 5" HASH "lost 1 5 6" HASH,
        HEAD "held 1 5" HASH "lost 1 3 2" HASH,
        HEAD "held 1 5" HASH "lost 1 1 3" HASH "lost 1 3 4" HASH,
        HEAD "more 1\n",
        HEAD "\n",
        HEAD HEAD,
    };
    for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++) {
        refuses(wrong[i], ERR_CORRUPT);
    }
}
END_TEST

START_TEST(names_files_by_number)
{
    char name[BACKUP_FILE_NAME_LENGTH + 1];
    backup_file_name(12, name);
    ck_assert_str_eq(name, "000012.chunks");
    backup_file_name(BACKUP_FILES_MAX, name);
    ck_assert_str_eq(name, "999999.chunks");
}
END_TEST

START_TEST(names_a_missing_removal_until_it_has_it)
{
    struct buffer text = checked(TEXT);
    struct backup_list list;
    struct backup_list copy = {0};
    struct version_vector lacking = {0};
    ck_assert_int_eq(parse(buffer_bytes(&text), &list), 0);
    ck_assert_int_eq(version_vector_parse(bytes_of_text("@9.2,4010.3,5.65535"), &lacking, NULL), 0);
    ck_assert_int_eq(backup_list_update_missing(&list, &lacking), 0);
    ck_assert_int_eq(backup_list_copy(&list, &copy), 0);
    backup_list_deinit(&list);
    buffer_clear(&text);
    ck_assert_int_eq(backup_list_format(&copy, &text), 0);
    ck_assert_int_eq(parse(buffer_bytes(&text), &list), 0);
    ck_assert_uint_eq(list.missing.count, 2);
    version_vector_clear(&lacking);
    for (uint64_t last = 8; last <= 9; last++) {
        const struct backup_held held = {.actor = 2, .last = last};
        ck_assert_int_eq(backup_list_hold(&list, &held), 0);
        ck_assert_int_eq(backup_list_update_missing(&list, &lacking), 0);
        ck_assert_uint_eq(version_vector_get(&list.missing, 2), last == 8 ? 9 : 0);
        ck_assert_uint_eq(version_vector_get(&list.missing, 3), 4010); // in a lost range
    }
    version_vector_deinit(&lacking);
    backup_list_deinit(&copy);
    backup_list_deinit(&list);
    buffer_deinit(&text);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("backup_list");
    TCase *tests = tcase_create("backup_list");
    tcase_add_test(tests, reads_what_it_writes);
    tcase_add_test(tests, sorts_what_it_is_told);
    tcase_add_test(tests, notices_every_changed_or_missing_byte);
    tcase_add_test(tests, refuses_what_contradicts_itself);
    tcase_add_test(tests, names_files_by_number);
    tcase_add_test(tests, names_a_missing_removal_until_it_has_it);
    suite_add_tcase(suite, tests);
    return check_main(suite);
}
