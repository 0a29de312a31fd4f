// Strings of JSON and base64, byte by byte.

#include "proto/base/random.h"
#include "proto/text/json_writer.h"
#include "tests/unit/check_main.h"

// As the documentation of JSON has it, with the short forms.
static void append_escaped(struct buffer *out, uint8_t byte)
{
    static const char letters[] = "\bb\tt\nn\ff\rr\"\"\\\\";
    char text[8] = {(char)byte};
    for (size_t i = 0; i + 1 < sizeof letters; i += 2) {
        if (byte == (uint8_t)letters[i]) {
            snprintf(text, sizeof text, "\\%c", letters[i + 1]);
        }
    }
    if ((byte < 0x20 || byte == 0x7f) && text[0] != '\\') {
        snprintf(text, sizeof text, "\\u%04x", byte);
    }
    ck_assert_int_eq(buffer_append(out, bytes_of_text(text)), 0);
}

START_TEST(what_must_be_escaped_is_escaped_wherever_it_is)
{
    struct random random;
    random_init(&random, test_seed());
    struct buffer text = {0};
    struct buffer expected = {0};
    uint8_t bytes[70];
    for (unsigned round = 0; round < test_rounds(100000); round++) {
        size_t length = random_below(&random, sizeof bytes + 1);
        size_t one_in = 1 + random_below(&random, 40);
        buffer_clear(&text);
        buffer_clear(&expected);
        for (size_t i = 0; i < length; i++) {
            bytes[i] = (uint8_t)(random_below(&random, one_in) ? 'a' : random_below(&random, 256));
            bytes[i] = bytes[i] == 0x85 || bytes[i] == 0x80 ? 0x81 : bytes[i]; // no line breaks
            append_escaped(&expected, bytes[i]);
        }
        ck_assert_int_eq(json_append_text(&text, bytes_of(bytes, length)), 0);
        ck_assert_msg(bytes_equal(buffer_bytes(&text), buffer_bytes(&expected)), "%.*s, not %.*s",
                      (int)text.length, text.data, (int)expected.length, expected.data);
    }
    buffer_deinit(&text);
    buffer_deinit(&expected);
}
END_TEST

START_TEST(an_empty_text_can_be_appended_to_an_empty_buffer)
{
    struct buffer out = {0};
    ck_assert_int_eq(json_append(&out, ""), 0);
    ck_assert_uint_eq(out.length, 0);
}
END_TEST

START_TEST(base64_of_every_length_comes_back)
{
    uint8_t data[100];
    for (size_t i = 0; i < sizeof data; i++) {
        data[i] = (uint8_t)(i * 37);
    }
    for (size_t length = 0; length <= sizeof data; length++) {
        struct buffer text = {0};
        struct buffer back = {0};
        ck_assert_int_eq(json_append_base64(&text, bytes_of(data, length)), 0);
        struct bytes inner = bytes_of(text.data + 1, text.length - 2);
        ck_assert_int_eq(base64_decode(BASE64_STANDARD, inner, &back), 0);
        ck_assert(bytes_equal(buffer_bytes(&back), bytes_of(data, length)));
        buffer_deinit(&text);
        buffer_deinit(&back);
    }
}
END_TEST

START_TEST(a_writer_cuts_nothing_and_stops_at_its_first_error)
{
    struct buffer out = {0};
    struct json_writer to = {.out = &out};
    json_write_format(&to, "[%5000d", 7);
    json_write_field(&to, ",", bytes_of_text("\""));
    ck_assert_int_eq(to.err, 0);
    json_write_string(&to, bytes_of_text("\xff"));
    json_write(&to, ",");
    json_write_format(&to, "%d]", 8);
    ck_assert_int_eq(to.err, ERR_INVALID);
    ck_assert_uint_eq(out.length, 5006);
    ck_assert_mem_eq(out.data + 5000, "7,\"\\\"\"", 6);
    buffer_deinit(&out);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("proto/text/json");
    suite_add(suite, what_must_be_escaped_is_escaped_wherever_it_is);
    suite_add(suite, an_empty_text_can_be_appended_to_an_empty_buffer);
    suite_add(suite, base64_of_every_length_comes_back);
    suite_add(suite, a_writer_cuts_nothing_and_stops_at_its_first_error);
    return check_main(suite);
}
