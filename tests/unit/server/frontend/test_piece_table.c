// The pieces of requests: who finds them again, and who may take their room.

#include "server/frontend/piece_table.h"
#include "tests/unit/check_main.h"

enum { NO_ROOM = -1 };

static const struct piece_key FIRST = {.message = {{1}}, .length = 6};

static struct instant at_ms(int64_t ms)
{
    return (struct instant){duration_ms(ms).ns};
}

static int64_t resume(struct piece_table *table, struct piece_key key, int64_t ms)
{
    uint32_t held;
    return piece_table_resume(table, &key, at_ms(ms), &held) == 0 ? (int64_t)held : NO_ROOM;
}

static int add(struct piece_table *table, uint32_t offset, const char *text, struct buffer *whole)
{
    return piece_table_add(table, &FIRST, offset, bytes_of_text(text), at_ms(1), whole);
}

START_TEST(the_pieces_of_two_connections_make_one_request)
{
    struct piece_table *table = piece_table_new(100);
    struct buffer whole = {0};
    ck_assert_int_eq(resume(table, FIRST, 0), 0);
    ck_assert_int_eq(add(table, 0, "ab", &whole), 0);
    ck_assert_int_eq(add(table, 3, "d", &whole), ERR_NOT_FOUND);
    ck_assert_int_eq(add(table, 1, "bcd", &whole), 0);
    ck_assert_int_eq(add(table, 2, "c", &whole), 0);
    ck_assert_int_eq(resume(table, FIRST, 1), 4);
    struct piece_key of_another_token = FIRST;
    of_another_token.token.bytes[0] = 1;
    ck_assert_int_eq(resume(table, of_another_token, 1), 0);
    ck_assert_ptr_null(whole.data);
    ck_assert_int_eq(add(table, 4, "ef", &whole), 0);
    ck_assert(bytes_equal(buffer_bytes(&whole), bytes_of_text("abcdef")));
    buffer_deinit(&whole);
    ck_assert_int_eq(add(table, 4, "ef", &whole), ERR_NOT_FOUND);
    piece_table_free(table);
}
END_TEST

START_TEST(only_an_idle_request_gives_way_to_its_own_token)
{
    struct piece_table *table = piece_table_new(5);
    const struct piece_key second = {.length = 1};
    struct buffer whole = {0};
    ck_assert_int_eq(resume(table, FIRST, 0), 0); // alone, it may exceed the table
    ck_assert_int_eq(add(table, 0, "ab", &whole), 0);
    ck_assert_int_eq(resume(table, FIRST, PIECE_TABLE_IDLE_MS), 2); // only new bytes renew it
    ck_assert_int_eq(resume(table, second, PIECE_TABLE_IDLE_MS), NO_ROOM);
    ck_assert_int_eq(resume(table, second, PIECE_TABLE_IDLE_MS + 1), 0);
    ck_assert_int_eq(add(table, 2, "c", &whole), ERR_NOT_FOUND);
    piece_table_free(table);
}
END_TEST

START_TEST(the_number_of_requests_is_bounded)
{
    struct piece_table *table = piece_table_new(SIZE_MAX / 2);
    for (uint32_t length = 1; length <= PIECE_TABLE_REQUESTS_MAX; length++) {
        ck_assert_int_eq(resume(table, (struct piece_key){.length = length}, 0), 0);
    }
    ck_assert_int_eq(resume(table, FIRST, 0), NO_ROOM);
    piece_table_free(table);
}
END_TEST

static struct piece_key key_of(uint8_t token, uint32_t message, uint32_t length)
{
    struct piece_key key = {.token = {{token}}, .length = length};
    store_be32(key.message.bytes, message);
    return key;
}

// The first token takes all room: with one request, with a few, or with as many as there may be.
START_TEST(a_token_gets_its_share_of_a_table_that_another_has_filled)
{
    enum { TABLE_BYTES = 8 * PIECE_TABLE_REQUESTS_MAX, HALF = TABLE_BYTES / 2 };
    const uint32_t length = (const uint32_t[]){2 * TABLE_BYTES, TABLE_BYTES / 8, 1}[_i];
    const struct piece_key honest = key_of(2, 0, HALF);
    struct piece_table *table = piece_table_new(TABLE_BYTES);
    struct buffer whole = {0};
    uint32_t message = 0;
    while (resume(table, key_of(1, message++, length), 0) == 0) {
    }
    ck_assert_int_eq(resume(table, honest, 0), 0);
    ck_assert_int_eq(piece_table_add(table, &honest, 0, bytes_of_text("a"), at_ms(0), &whole), 0);
    for (uint32_t i = 0; i < PIECE_TABLE_REQUESTS_MAX; i++) {
        (void)resume(table, key_of(1, message++, i % 2 ? length : i + 1), 0);
    }
    ck_assert_int_eq(resume(table, honest, 0), 1);
    piece_table_free(table);
}
END_TEST

START_TEST(the_largest_holder_loses_its_emptiest_request_and_none_in_vain)
{
    struct piece_table *table = piece_table_new(14);
    struct buffer whole = {0};
    ck_assert_int_eq(resume(table, key_of(1, 0, 2), 0), 0);
    ck_assert_int_eq(resume(table, FIRST, 0), 0);
    ck_assert_int_eq(resume(table, key_of(0, 2, 6), 0), 0);
    ck_assert_int_eq(add(table, 0, "ab", &whole), 0);
    ck_assert_int_eq(resume(table, key_of(2, 0, 7), 0), NO_ROOM);
    ck_assert_int_eq(resume(table, key_of(2, 0, 6), 0), 0);
    ck_assert_int_eq(resume(table, FIRST, 0), 2);
    ck_assert_int_eq(resume(table, key_of(1, 0, 2), 0), 0);
    ck_assert_int_eq(resume(table, key_of(0, 2, 6), 0), NO_ROOM);
    piece_table_free(table);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("server/piece_table");
    suite_add(suite, the_pieces_of_two_connections_make_one_request);
    suite_add(suite, only_an_idle_request_gives_way_to_its_own_token);
    suite_add_loop(suite, a_token_gets_its_share_of_a_table_that_another_has_filled, 0, 3);
    suite_add(suite, the_largest_holder_loses_its_emptiest_request_and_none_in_vain);
    suite_add(suite, the_number_of_requests_is_bounded);
    return check_main(suite);
}
