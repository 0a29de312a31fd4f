// Strings are checked and decoded as jansson does it, wherever the ends of the blocks fall.

#include <jansson.h>

#include "proto/base/random.h"
#include "proto/text/json_embed.h"
#include "proto/text/json_scan.h"
#include "tests/unit/check_main.h"
#include "tests/unit/sample_bytes.h"

static const char *const pieces[] = {
    "a", "1234567", "0123456789abcdef", " ", "é", "€", "\xe2\x80\xa8", "\xc2\x85", "\x7f", "\\n",
    "\\\"", "\\\\", "\\/", "\\u0000", "\\u007f", "\\u0080", "\\u00E9", "\\u07ff", "\\u0800",
    "\\ud7ff", "\\ue000", "\\uffff", "\\ud800\\udc00", "\\uDBFF\\uDFFF",
    // These are wrong, at least if they stand alone.
    "\\ud83d", "\\ude00", "\\u12", "\\u12g4", "\\u", "\\x", "\\", "\"", "\n", "\x1f"};

enum { WRONG_COUNT = 10, PIECES_COUNT = sizeof pieces / sizeof *pieces };

static void append_text(struct buffer *out, const char *text)
{
    ck_assert_int_eq(buffer_append(out, bytes_of_text(text)), 0);
}

static void append_string(struct random *random, struct buffer *out)
{
    append_text(out, "\"");
    for (uint64_t left = random_below(random, 60); left > 0; left--) {
        uint64_t kinds = random_below(random, 16) ? PIECES_COUNT - WRONG_COUNT : PIECES_COUNT;
        append_text(out, pieces[random_below(random, kinds)]);
    }
    append_text(out, "\"");
}

static json_t *load(struct bytes text)
{
    return json_loadb((const char *)text.data, text.length, JSON_ALLOW_NUL | JSON_DECODE_ANY, NULL);
}

START_TEST(strings_mean_what_jansson_says)
{
    struct random random;
    struct buffer text = {0};
    random_init(&random, test_seed());
    for (unsigned round = 0; round < test_rounds(30000); round++) {
        buffer_clear(&text);
        append_string(&random, &text);
        struct bytes copy = exact_copy(buffer_bytes(&text));
        struct bytes rest = copy;
        struct bytes value;
        struct json_traits traits;
        struct buffer decoded = {0};
        json_t *expected = load(copy);
        bool is_json = json_take_value_with_traits(&rest, &value, &traits) && rest.length == 0;
        bool is_text = is_json && json_append_unescaped(&decoded, value) == 0;
        ck_assert_msg(is_text == (expected != NULL), "%.*s", (int)copy.length, copy.data);
        ck_assert(!is_json || traits.has_lone_surrogate == !is_text);
        ck_assert(!is_text ||
                  bytes_equal(buffer_bytes(&decoded),
                              bytes_of(json_string_value(expected), json_string_length(expected))));
        json_decref(expected);
        buffer_deinit(&decoded);
        exact_free(copy);
    }
    buffer_deinit(&text);
}
END_TEST

static bool embed(struct bytes json, struct buffer *out)
{
    struct json_embed state;
    buffer_clear(out);
    return json_embed_begin(&state, json) && json_embed_append(&state, json, out) == 0;
}

// A blank at the end makes the writer look at every byte.
START_TEST(compact_json_is_embedded_like_any_other)
{
    struct random random;
    struct buffer text = {0};
    struct buffer quick = {0};
    struct buffer slow = {0};
    random_init(&random, test_seed());
    for (unsigned round = 0; round < test_rounds(20000); round++) {
        buffer_clear(&text);
        append_text(&text, "[");
        append_string(&random, &text);
        append_text(&text, ",");
        append_string(&random, &text);
        append_text(&text, "] ");
        struct bytes compact = exact_copy(bytes_of(text.data, text.length - 1));
        json_t *expected = load(compact);
        ck_assert(embed(compact, &quick) == (expected != NULL));
        ck_assert(embed(buffer_bytes(&text), &slow) == (expected != NULL));
        ck_assert(bytes_equal(buffer_bytes(&quick), buffer_bytes(&slow)));
        json_decref(expected);
        exact_free(compact);
    }
    buffer_deinit(&text);
    buffer_deinit(&quick);
    buffer_deinit(&slow);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("json_string");
    suite_add(suite, strings_mean_what_jansson_says);
    suite_add(suite, compact_json_is_embedded_like_any_other);
    return check_main(suite);
}
