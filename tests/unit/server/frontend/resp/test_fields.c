#include "proto/base/random.h"
#include "server/frontend/resp/fields.h"
#include "tests/unit/check_main.h"

#define LITERAL(text) bytes_of(text, sizeof(text) - 1)

static void check_bytes(struct bytes actual, struct bytes expected)
{
    ck_assert_msg(bytes_equal(actual, expected), "got %.*s, expected %.*s", (int)actual.length,
                  (const char *)actual.data, (int)expected.length, (const char *)expected.data);
}

// Stores the words in `out`, and checks that an event with fields gives them back.
static struct event store_words(struct buffer *out, const struct bytes *words, size_t count)
{
    struct buffer scratch = {0};
    buffer_clear(out);
    ck_assert_int_eq(fields_append_event(out, LITERAL("/k"), words, count, &scratch), 0);
    buffer_deinit(&scratch);
    struct bytes rest = buffer_bytes(out);
    struct event event;
    struct reason reason;
    ck_assert_int_eq(event_next(&rest, &event), 0);
    ck_assert_int_eq(event_validate(&event, MIB, false, &reason), 0);
    if (!fields_are_in(&event)) {
        return event;
    }
    struct resp_reply expected = {.protocol = 2};
    struct resp_reply actual = {.protocol = 2};
    resp_write_ok(&expected);
    resp_write_ok(&actual);
    resp_write_array(&expected, count);
    for (size_t i = 0; i < count; i++) {
        resp_write_bulk(&expected, words[i]);
    }
    ck_assert(fields_write(&actual, event.data));
    check_bytes(buffer_bytes(&actual.buffer), buffer_bytes(&expected.buffer));
    buffer_deinit(&expected.buffer);
    buffer_deinit(&actual.buffer);
    return event;
}

START_TEST(keeps_order_repeats_and_binary_values)
{
    const struct bytes words[] = {
        LITERAL("b"),    LITERAL("1"),       LITERAL("a"),   LITERAL("\xff\x01"),
        LITERAL("b"),    LITERAL("\"ä\"\n"), LITERAL(""),    LITERAL(""),
        LITERAL("data"), LITERAL("a\0b"),    LITERAL("n\0"), LITERAL("{\"base64\":\"AA==\"}"),
    };
    struct buffer out = {0};
    struct event event = store_words(&out, words, sizeof words / sizeof *words);
    ck_assert(fields_are_in(&event));
    check_bytes(event.data, LITERAL("{\"b\":\"1\",\"a\":{\"base64\":\"/wE=\"},"
                                    "\"b\":\"\\\"ä\\\"\\n\",\"\":\"\","
                                    "\"data\":{\"base64\":\"YQBi\"},"
                                    "\"n\\u0000\":\"{\\\"base64\\\":\\\"AA==\\\"}\"}"));
    buffer_deinit(&out);
}
END_TEST

START_TEST(returns_every_byte_at_every_position)
{
    struct buffer out = {0};
    for (unsigned byte = 0; byte < 256; byte++) {
        for (size_t at = 0; at < 20; at++) {
            uint8_t value[20];
            memset(value, 'x', sizeof value);
            value[at] = (uint8_t)byte;
            const struct bytes words[] = {LITERAL("f"), bytes_of(value, sizeof value)};
            struct event event = store_words(&out, words, 2);
            ck_assert(fields_are_in(&event));
        }
    }
    buffer_deinit(&out);
}
END_TEST

START_TEST(stores_a_lone_data_field_as_it_is)
{
    struct buffer out = {0};
    const struct bytes words[] = {LITERAL("data"), LITERAL("\xff{")};
    struct event event = store_words(&out, words, 2);
    check_bytes(event.data, words[1]);
    ck_assert_uint_eq(event.attributes.length, 0);
    buffer_deinit(&out);
}
END_TEST

START_TEST(refuses_a_binary_name)
{
    const struct bytes words[] = {LITERAL("ä"), LITERAL("\xff"), LITERAL("\xff"), LITERAL("2")};
    ck_assert(fields_have_valid_names(words, 2));
    ck_assert(!fields_have_valid_names(words, 4));
}
END_TEST

START_TEST(reads_the_json_of_other_producers)
{
    struct bytes json = LITERAL(" {\n\"\\u00E4\\u20ac\" : \"\\ud83d\\ude00\\/\" ,"
                                "\"b\":{ \"base64\" : \"\\/wE=\" } }\r\n");
    struct resp_reply reply = {.protocol = 2};
    ck_assert(fields_write(&reply, json));
    check_bytes(buffer_bytes(&reply.buffer),
                LITERAL("*4\r\n$5\r\nä€\r\n$5\r\n\xf0\x9f\x98\x80/\r\n$1\r\nb\r\n"
                        "$2\r\n\xff\x01\r\n"));
    buffer_clear(&reply.buffer);
    for (size_t length = 0; length < json.length - 2; length++) {
        ck_assert(!fields_write(&reply, bytes_of(json.data, length)));
        ck_assert_uint_eq(reply.buffer.length, 0);
    }
    buffer_deinit(&reply.buffer);
}
END_TEST

START_TEST(leaves_the_reply_alone_for_other_data)
{
    static const char *const samples[] = {
        "{}",
        "[]",
        "{\"a\":1}",
        "{\"a\":\"1\",}",
        "{\"a\":\"1\"}x",
        "{\"a\":\"\\x\"}",
        "{\"a\":\"\\u12\"}",
        "{\"a\":\"\\u12g4\"}",
        "{\"a\":\"\\ud83d\"}",
        "{\"a\":\"\\ud83d\\u0041\"}",
        "{\"a\":\"\\ude00\\ude00\"}",
        "{\"a\":{\"base64\":\"?\"}}",
        "{\"a\":{\"other\":\"AA==\"}}",
    };
    struct resp_reply reply = {.protocol = 2};
    resp_write_ok(&reply);
    for (size_t i = 0; i < sizeof samples / sizeof *samples; i++) {
        ck_assert_msg(!fields_write(&reply, bytes_of_text(samples[i])), "%s", samples[i]);
        check_bytes(buffer_bytes(&reply.buffer), LITERAL("+OK\r\n"));
    }
    buffer_deinit(&reply.buffer);
}
END_TEST

START_TEST(returns_any_mix_of_escapes_and_text)
{
    static const char *const pieces[] = {"a", "0123456789abcdef", "\"",  "\\", "\n", "\x01",
                                         "é", "\xe2\x80\xa8",     "\xff"};
    enum { WORDS = 6, PIECES_COUNT = sizeof pieces / sizeof *pieces };
    struct random random;
    struct buffer out = {0};
    random_init(&random, test_seed());
    for (unsigned round = 0; round < test_rounds(3000); round++) {
        char texts[WORDS][200];
        struct bytes words[WORDS];
        for (size_t i = 0; i < WORDS; i++) {
            size_t length = 0;
            for (uint64_t left = random_below(&random, 12); left > 0; left--) {
                const char *piece = pieces[random_below(&random, PIECES_COUNT - (i % 2 == 0))];
                length +=
                    (size_t)snprintf(texts[i] + length, sizeof texts[i] - length, "%s", piece);
            }
            words[i] = bytes_of(texts[i], length);
        }
        struct event event = store_words(&out, words, WORDS);
        ck_assert(fields_are_in(&event));
    }
    buffer_deinit(&out);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("fields");
    suite_add(suite, keeps_order_repeats_and_binary_values);
    suite_add(suite, returns_every_byte_at_every_position);
    suite_add(suite, stores_a_lone_data_field_as_it_is);
    suite_add(suite, refuses_a_binary_name);
    suite_add(suite, reads_the_json_of_other_producers);
    suite_add(suite, leaves_the_reply_alone_for_other_data);
    suite_add(suite, returns_any_mix_of_escapes_and_text);
    return check_main(suite);
}
