// A password is a token, a JWT, or neither.

#include "proto/model/access/token.h"

#include "tests/unit/check_main.h"
#include "tests/unit/sample_bytes.h"

static int convert(const char *text, size_t length, struct reason *reason)
{
    uint8_t room[TOKEN_LENGTH];
    struct bytes token;
    struct bytes copy = exact_copy(bytes_of(text, length));
    int err = token_of_text(copy, room, &token, reason);
    exact_free(copy);
    return err;
}

START_TEST(only_the_exact_text_of_a_token_gives_its_bytes)
{
    const uint8_t secret[TOKEN_LENGTH] = {1, 2, [TOKEN_LENGTH - 1] = 3};
    char text[2 * TOKEN_TEXT_LENGTH] = "";
    token_format(secret, text);
    uint8_t room[TOKEN_LENGTH];
    struct bytes token;
    ck_assert_int_eq(token_of_text(bytes_of_text(text), room, &token, NULL), 0);
    ck_assert(token.data == room && bytes_equal(token, bytes_of(secret, sizeof secret)));
    for (int fill = 0; fill <= 'A'; fill += 'A') {
        memset(text + TOKEN_TEXT_LENGTH, fill, TOKEN_TEXT_LENGTH);
        for (size_t length = 0; length <= sizeof text; length++) {
            ck_assert_int_eq(convert(text, length, NULL),
                             length == TOKEN_TEXT_LENGTH ? 0 : ERR_INVALID);
        }
    }
}
END_TEST

START_TEST(a_jwt_is_passed_on_and_is_never_as_short_as_a_token)
{
    static char text[JWT_TEXT_LENGTH_MAX + 1] = "eyJ.";
    memset(text + 4, 'A', sizeof text - 4);
    uint8_t room[TOKEN_LENGTH];
    struct bytes token;
    ck_assert_int_eq(token_of_text(bytes_of(text, JWT_TEXT_LENGTH_MAX), room, &token, NULL), 0);
    ck_assert(token.data == (uint8_t *)text && token.length == JWT_TEXT_LENGTH_MAX);
    ck_assert_int_eq(convert(text, TOKEN_LENGTH + 1, NULL), 0);
    ck_assert_int_eq(convert(text, TOKEN_LENGTH, NULL), ERR_INVALID);
    struct reason reason = {0};
    ck_assert_int_eq(convert(text, sizeof text, &reason), ERR_INVALID);
    ck_assert(strstr(reason.text, "15000") && !strstr(reason.text, "eyJ"));
}
END_TEST

START_TEST(a_jwt_has_no_character_that_could_break_a_header)
{
    char text[] = "eyJhbGciOiJSUzI1NiJ9.eyJzdWIiOiJhIn0.c2l-_";
    const struct bytes bytes = bytes_of_text(text);
    ck_assert(token_is_jwt(bytes));
    static const char WRONG[] = "\r\n \"+/\xff"; // and NUL
    for (size_t i = 0; i < sizeof WRONG; i++) {
        text[bytes.length - 1] = WRONG[i];
        ck_assert(!token_is_jwt(bytes));
    }
    ck_assert(!token_is_jwt(bytes_of_text("eyJhbGciOiJSUzI1NiJ9eyJzdWIiOiJhIn0c2ln")));
    ck_assert(!token_is_jwt(bytes_of_text("weir_GciOiJSUzI1NiJ9.eyJzdWIiOiJhIn0.c2ln")));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("token");
    suite_add(suite, only_the_exact_text_of_a_token_gives_its_bytes);
    suite_add(suite, a_jwt_is_passed_on_and_is_never_as_short_as_a_token);
    suite_add(suite, a_jwt_has_no_character_that_could_break_a_header);
    return check_main(suite);
}
