#include "server/frontend/http/media.h"
#include "tests/unit/check_main.h"

START_TEST(tells_types_apart)
{
    static const struct {
        const char *value;
        bool is_json;
    } samples[] = {
        {"application/json", true},
        {"Application/JSON ; charset=utf-8", true},
        {"application/json;", true},
        {"application/json-seq", false},
        {"application/jso", false},
        {"*/*", false},
        {"", false},
        {";", false},
    };
    for (size_t i = 0; i < sizeof samples / sizeof *samples; i++) {
        struct http_head head = {.headers_count = 1};
        struct bytes value = bytes_of_text(samples[i].value);
        char text[80];
        ck_assert_int_eq(http_type_is(value, "application/json"), samples[i].is_json);
        snprintf(text, sizeof text, "text/html,%s, \t%s", samples[i].value, samples[i].value);
        head.headers[0] =
            (struct http_header){.name = bytes_of_text("Accept"), .value = bytes_of_text(text)};
        ck_assert_int_eq(http_accepts(&head, "application/json"), samples[i].is_json);
        ck_assert(http_accepts(&head, "text/html"));
        ck_assert(!http_accepts(&head, "text/plain"));
    }
    ck_assert(!http_accepts(&(struct http_head){0}, "text/html"));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("media");
    suite_add(suite, tells_types_apart);
    return check_main(suite);
}
