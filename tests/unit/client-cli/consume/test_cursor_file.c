// The cursor file: absent, read, replaced as a whole, refused when it is none.

#include "client-cli/consume/cursor_file.h"

#include <sys/stat.h>
#include <unistd.h>

#include "proto/model/reading/opaque_cursor.h"
#include "tests/unit/check_main.h"

#define CLUSTER "11111111-1111-4111-8111-111111111111"
#define OTHER "22222222-2222-4222-8222-222222222222"
#define ACCOUNTED "~7NPwkwAAAACBAQ4"
#define ONLY_OLD_RULE "~AAAAAAAAAACA"

static char folder[64];
static char path[96];

static void set_up(void)
{
    snprintf(folder, sizeof folder, "/tmp/weir-cursor-XXXXXX");
    ck_assert_ptr_nonnull(mkdtemp(folder));
    snprintf(path, sizeof path, "%s/cursor", folder);
}

static void tear_down(void)
{
    unlink(path);
    ck_assert_int_eq(rmdir(folder), 0); // nothing else is left behind
}

static const char *path_with(const char *suffix)
{
    static char name[128];
    snprintf(name, sizeof name, "%s%s", path, suffix);
    return name;
}

static void write_file(const char *suffix, const char *text)
{
    FILE *file = fopen(path_with(suffix), "w");
    ck_assert_ptr_nonnull(file);
    fputs(text, file);
    fclose(file);
}

static void save(const char *cluster, const char *cursor)
{
    struct cursor_file file;
    ck_assert_int_eq(cursor_file_open(&file, path, NULL), 0);
    ck_assert_int_eq(cursor_file_write(&file, cluster, cursor, (struct instant){0}, NULL), 0);
    cursor_file_close(&file);
}

// An empty `cluster`: the line is bare.
static void expect_line(const char *cluster, const char *cursor)
{
    struct cursor_file file;
    struct buffer expected = {0};
    ck_assert_int_eq(cursor_to_opaque(cursor, cluster, &expected), 0);
    ck_assert_int_eq(cursor_file_open(&file, path, NULL), 0);
    ck_assert_pstr_eq(cursor_file_line(&file), (const char *)expected.data);
    cursor_file_close(&file);
    buffer_deinit(&expected);
}

START_TEST(is_new_then_holds_the_last_cursor)
{
    struct cursor_file file;
    ck_assert_int_eq(cursor_file_open(&file, path, NULL), 0);
    ck_assert_ptr_null(cursor_file_line(&file));
    ck_assert_int_ne(access(path, F_OK), 0);
    cursor_file_close(&file);
    save(CLUSTER, "@1.7");
    save(CLUSTER, "@3.7" ACCOUNTED);
    expect_line(CLUSTER, "@3.7" ACCOUNTED);
}
END_TEST

START_TEST(is_not_written_again_for_the_same_cursor)
{
    struct cursor_file file;
    save(CLUSTER, "@1.1");
    ck_assert_int_eq(cursor_file_open(&file, path, NULL), 0);
    unlink(path);
    ck_assert_int_eq(cursor_file_write(&file, CLUSTER, "@1.1", (struct instant){0}, NULL), 0);
    ck_assert_int_ne(access(path, F_OK), 0);
    cursor_file_close(&file);
}
END_TEST

START_TEST(side_files_count_until_the_first_write_deletes_them)
{
    write_file("", "@20.1\n");
    expect_line("", "@20.1");
    write_file(".cluster", CLUSTER "\n");
    write_file(".resume", "@21.1" ACCOUNTED); // FILE was set back
    expect_line(CLUSTER, "@20.1" ONLY_OLD_RULE);
    write_file(".resume", "@15.1" ACCOUNTED);
    expect_line(CLUSTER, "@20.1" ACCOUNTED);
    expect_line(CLUSTER, "@20.1" ACCOUNTED);
    save(CLUSTER, "@20.1" ACCOUNTED);
    ck_assert_int_ne(access(path_with(".cluster"), F_OK), 0);
    ck_assert_int_ne(access(path_with(".resume"), F_OK), 0);
    expect_line(CLUSTER, "@20.1" ACCOUNTED);
}
END_TEST

// As after a kill that follows the rename, or after the user has deleted only FILE.
START_TEST(side_files_without_a_bare_cursor_are_ignored_and_deleted)
{
    for (int left = 1; left <= 3; left++) {
        save(CLUSTER, "@20.1");
        if (left & 1) {
            write_file(".cluster", OTHER "\n");
        }
        if (left & 2) {
            write_file(".resume", "@15.1" ACCOUNTED);
        }
        expect_line(CLUSTER, "@20.1");
    }
    unlink(path);
    write_file(".cluster", OTHER "\n");
    save("", "@1.1");
    expect_line("", "@1.1");
}
END_TEST

START_TEST(other_files_with_the_names_of_side_files_stay)
{
    write_file(".cluster", "production\n");
    write_file(".resume", "@15.1\n");
    save(CLUSTER, "@20.1");
    expect_line(CLUSTER, "@20.1");
    write_file("", "@20.1\n");
    struct cursor_file file;
    ck_assert_int_eq(cursor_file_open(&file, path, NULL), ERR_INVALID);
    cursor_file_close(&file);
    ck_assert_int_eq(unlink(path_with(".cluster")), 0);
    ck_assert_int_eq(unlink(path_with(".resume")), 0);
}
END_TEST

START_TEST(what_is_no_cursor_is_refused)
{
    static const char *const wrong[] = {"",         "\n",           "1.1\n", "@1\n", "@1.1\n@2.1\n",
                                        "@1.1,2.1", "cAAAAAAAAAAAA"};
    for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++) {
        struct cursor_file file;
        struct reason reason = {0};
        write_file("", wrong[i]);
        ck_assert_int_eq(cursor_file_open(&file, path, &reason), ERR_INVALID);
        ck_assert_ptr_nonnull(strstr(reason.text, path));
        cursor_file_close(&file);
    }
}
END_TEST

START_TEST(a_folder_that_is_missing_is_said_at_once)
{
    struct cursor_file file;
    struct reason reason = {0};
    ck_assert_int_eq(cursor_file_open(&file, "/nonexistent/cursor", &reason), ERR_IO);
    ck_assert_ptr_nonnull(strstr(reason.text, "/nonexistent/cursor"));
    cursor_file_close(&file);
}
END_TEST

START_TEST(without_a_path_nothing_happens)
{
    struct cursor_file file;
    ck_assert_int_eq(cursor_file_open(&file, NULL, NULL), 0);
    ck_assert_int_eq(cursor_file_write(&file, CLUSTER, "@1.1", (struct instant){0}, NULL), 0);
    ck_assert_ptr_null(cursor_file_line(&file));
    cursor_file_close(&file);
}
END_TEST

static void add(Suite *suite, const TTest *test)
{
    TCase *test_case = tcase_create(test->name);
    tcase_add_checked_fixture(test_case, set_up, tear_down);
    tcase_add_test(test_case, test);
    suite_add_tcase(suite, test_case);
}

int main(void)
{
    Suite *suite = suite_create("client-cli/cursor_file");
    add(suite, is_new_then_holds_the_last_cursor);
    add(suite, is_not_written_again_for_the_same_cursor);
    add(suite, side_files_count_until_the_first_write_deletes_them);
    add(suite, side_files_without_a_bare_cursor_are_ignored_and_deleted);
    add(suite, other_files_with_the_names_of_side_files_stay);
    add(suite, what_is_no_cursor_is_refused);
    add(suite, a_folder_that_is_missing_is_said_at_once);
    add(suite, without_a_path_nothing_happens);
    return check_main(suite);
}
