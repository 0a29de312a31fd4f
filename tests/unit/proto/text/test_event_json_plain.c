// The two ways to read a line agree: `attempt` is a key that only the slow one knows, and that
// means nothing.

#include "proto/base/random.h"
#include "proto/text/event_json_plain.h"
#include "tests/unit/check_main.h"
#include "tests/unit/sample_bytes.h"

// Pieces of lines that are usual, unusual or wrong.
static const char *const pieces[] = {
    "\"namespace\"",
    "\"data\"",
    "\"parent\"",
    "\"id\"",
    "\"timestamp\"",
    "\"attributes\"",
    "\"Data\"",
    "\"x\"",
    "\"p\"",
    "\"1.1\"",
    "\"/a b\"",
    "\"\\n\\\"\\\\\\/\"",
    "\"\\u0041\"",
    "\"\\u0000\"",
    "\"a\\u001f\\u0001\"",
    "\"\\u001\"",
    "\"caf\\u00E9 0123456789abcdef \\u20ac\"",
    "\"\\ud83d\\ude00\"",
    "\"\\ud83d\"",
    "\"\\ude00\\ud83d\"",
    "\"\\ud83d\\u0041\"",
    "\"\\u00g9\"",
    "\"\\u006b\"",
    "\"\\u0070\"",
    "\"\\u00c3\xa9\"",
    "\"$ttl\"",
    "{}",
    "{ }",
    "[]",
    "[ \"a\" , 2,false ]",
    "[\"a\",]",
    "[null,1]",
    "[[1]]",
    "true",
    "-1.50e3",
    "01",
    "\"/wAB\"",
    "\"/w==\"",
    "\"\\/w==\"",
    "3153600000001",
    "\"\\x\"",
    "\"€\"",
    "\"\xff\"",
    "\"\x01\"",
    "\"\"",
    "null",
    "[1.0, {\"a\": null}]",
    "\rnull",
    "1",
    ":",
    ",",
    "{",
    "}",
    "[",
    "]",
    " ",
    "\t",
    "\"",
    "\\",
};

static const char *any_piece(struct random *random)
{
    return pieces[random_below(random, sizeof pieces / sizeof *pieces)];
}

// Most are right but for a piece here and there.
static void make_line(struct random *random, char *out, size_t size)
{
    static const char *const keys[] = {
        "\"namespace\":", "\"data\":",       "\"parent\":",      "\"id\":",
        "\"timestamp\":", "\"attributes\":", "\"data_base64\":", "\"ttl_ms\":"};
    size_t count = 1 + (size_t)random_below(random, 4);
    size_t first = (size_t)random_below(random, 8);
    out[0] = '\0';
    for (size_t i = 0; i < count; i++) {
        size_t key = (first + i) % 8;
        const char *usual = key == 6 ? "\"/wAB\"" : key == 7 ? "1000" : "\"1.1\"";
        const char *value = random_below(random, 3) > 0 ? usual : any_piece(random);
        const char *wrong = random_below(random, 8) == 0 ? any_piece(random) : "";
        size_t length = strlen(out);
        const char *comma = i > 0 ? "," : "";
        if (key == 5 && random_below(random, 4) > 0) {
            const char *second = random_below(random, 2) > 0 ? "\"l\"" : any_piece(random);
            snprintf(out + length, size - length, "%s%s{\"k\":%s, %s :\"\"}%s", comma, keys[key],
                     value, second, wrong);
        } else {
            snprintf(out + length, size - length, "%s%s%s%s", comma, keys[key], value, wrong);
        }
    }
}

static bool are_same(const struct event_json *a, const struct event_json *b)
{
    bool same = bytes_equal(a->name, b->name) && (a->name.data == NULL) == (b->name.data == NULL) &&
                bytes_equal(a->data, b->data) && event_id_compare(a->parent, b->parent) == 0 &&
                event_id_compare(a->id, b->id) == 0 && bytes_equal(a->timestamp, b->timestamp) &&
                a->ttl_ms == b->ttl_ms && a->attributes_count == b->attributes_count;
    for (size_t i = 0; same && i < a->attributes_count; i++) {
        same = bytes_equal(a->attributes[i].key, b->attributes[i].key) &&
               bytes_equal(a->attributes[i].value, b->attributes[i].value) &&
               a->attributes[i].value_is_text == b->attributes[i].value_is_text;
    }
    return same;
}

START_TEST(both_ways_agree)
{
    static const struct attribute defaults[] = {{.key = {(const uint8_t *)"d", 1}}};
    const struct event_id parent = {7, 7};
    struct event_json plain = {0};
    struct event_json slow = {0};
    struct random random;
    unsigned taken = 0;
    random_init(&random, test_seed());
    for (unsigned round = 0; round < test_rounds(200000); round++) {
        char rest[600];
        char text[640];
        struct reason reason;
        make_line(&random, rest, sizeof rest);
        snprintf(text, sizeof text, "{%s}", rest);
        struct bytes line = exact_copy(bytes_of_text(text));
        int err = event_json_read(&plain, line, parent, defaults, 1, &reason);
        snprintf(text, sizeof text, "{\"attempt\":1,%s}", rest);
        int expected = event_json_read(&slow, bytes_of_text(text), parent, defaults, 1, &reason);
        ck_assert_msg(err == expected && (err != 0 || are_same(&plain, &slow)), "%s", text);
        ck_assert(err != 0 || plain.name.data == NULL || plain.name.data[plain.name.length] == 0);
        taken += err == 0;
        exact_free(line);
    }
    ck_assert_uint_gt(taken, test_rounds(200000) / 10);
    event_json_deinit(&plain);
    event_json_deinit(&slow);
}
END_TEST

START_TEST(usual_lines_are_plain)
{
    static const char line[] =
        "{\"id\":\"0000000000000000000100001\",\"namespace\":\"/a\",\"timestamp\":\"2026-12-24T"
        "03:29:36.123Z\",\"parent\":null,\"attributes\":{\"content-type\":\"text/plain\"},"
        "\"data\":\"{\\\"eggs\\\": 2}\\n\"}";
    struct event_json event = {0};
    ck_assert_int_eq(buffer_reserve(&event.text, sizeof line), 0);
    ck_assert(event_json_read_plain(&event, bytes_of_text(line)));
    ck_assert(bytes_equal(event.data, bytes_of_text("{\"eggs\": 2}\n")));
    buffer_clear(&event.text);
    ck_assert(event_json_read_plain(&event, bytes_of_text("{\"data\":\"\\u0000\\u001f\"}")));
    ck_assert(bytes_equal(event.data, bytes_of("\0\x1f", 2)));
    buffer_clear(&event.text);
    ck_assert(
        event_json_read_plain(&event, bytes_of_text("{\"ttl_ms\":5,\"data_base64\":\"/w==\"}")));
    ck_assert(bytes_equal(event.data, bytes_of_text("\xff")) && event.ttl_ms == 5);
    buffer_clear(&event.text);
    ck_assert(event_json_read_plain(
        &event, bytes_of_text("{\"attributes\": {}, \"data\": \"\\u00e9\\ud83d\\ude00\"}")));
    ck_assert(bytes_equal(event.data, bytes_of_text("é\xf0\x9f\x98\x80")));
    buffer_clear(&event.text);
    ck_assert(event_json_read_plain(&event, bytes_of_text("{\"attributes\":{\"a\":[1,true]}}")));
    ck_assert(bytes_equal(event.attributes[1].value, bytes_of_text("true")));
    event_json_deinit(&event);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("event_json_plain");
    suite_add(suite, both_ways_agree);
    suite_add(suite, usual_lines_are_plain);
    return check_main(suite);
}
