// Events as JSON: what is printed is JSON that jansson reads back to the same event; lines that are
// no event are refused with a reason.

#include "proto/base/random.h"
#include "proto/model/events/event.h"
#include "proto/text/event_json.h"
#include "proto/text/event_text.h"
#include "tests/unit/check_main.h"

static struct event encode(struct buffer *out, struct bytes name, struct bytes data,
                           struct bytes attributes)
{
    struct event event;
    ck_assert_int_eq(event_append(out, name, data, attributes), 0);
    struct bytes rest = buffer_bytes(out);
    ck_assert_int_eq(event_next(&rest, &event), 0);
    return event;
}

// The printed line, without its newline.
static struct bytes print(struct buffer *out, const struct event *event)
{
    struct event_text text = {0};
    buffer_clear(out);
    int outcome = event_text_begin(&text, (struct event_id){7, 3}, 1795226199123, 0, event, out);
    while (outcome == EVENT_TEXT_MORE) {
        outcome = event_text_continue(&text, event->data, SIZE_MAX, out);
    }
    ck_assert_int_eq(outcome, 0);
    ck_assert_uint_eq(out->data[out->length - 1], '\n');
    return bytes_of(out->data, out->length - 1);
}

static void encode_attributes(const struct event_json *read, struct buffer *out)
{
    struct attribute pairs[ATTRIBUTES_MAX];
    for (size_t i = 0; i < read->attributes_count; i++) {
        pairs[i] = read->attributes[i];
    }
    ck_assert_int_eq(attributes_append(out, pairs, read->attributes_count, read->parent), 0);
}

START_TEST(a_number_is_a_positive_integer)
{
    static const struct {
        const char *line;
        int result;
        uint64_t number;
    } cases[] = {
        {"{\"data\":\"x\",\"number\":70}", 0, 70},
        {"{\"data\":\"x\"}", 0, 0},
        {"{\"number\":9007199254740991,\"data\":\"x\"}", 0, 9007199254740991},
        {"{\"number\":null,\"data\":\"x\"}", 0, 0},
        {"{\"number\":3,\"data_base64\":\"ww==\"}", 0, 3},
        {"{\"number\":9007199254740992,\"data\":\"x\"}", ERR_INVALID},
        {"{\"number\":0,\"data\":\"x\"}", ERR_INVALID},
        {"{\"number\":07,\"data\":\"x\"}", ERR_INVALID},
        {"{\"number\":-1,\"data\":\"x\"}", ERR_INVALID},
        {"{\"number\":1.5,\"data\":\"x\"}", ERR_INVALID},
        {"{\"number\":\"1\",\"data\":\"x\"}", ERR_INVALID},
        {"{\"number\":1}", ERR_INVALID}, // more likely data than an empty event
    };
    struct event_json read = {0};
    struct reason reason;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        int result = event_json_read(&read, bytes_of_text(cases[i].line), (struct event_id){0},
                                     NULL, 0, &reason);
        ck_assert_msg(result == cases[i].result, "%s", cases[i].line);
        ck_assert_msg(result != 0 || read.number == cases[i].number, "%s", cases[i].line);
    }
    event_json_deinit(&read);
}
END_TEST

START_TEST(what_is_printed_is_read_back)
{
    struct random random;
    random_init(&random, test_seed());
    struct buffer output = {0};
    struct event_json read = {0};
    for (unsigned round = 0; round < test_rounds(20000); round++) {
        struct buffer encoded = {0};
        struct buffer attributes = {0};
        uint8_t data[64];
        uint8_t value[16];
        size_t length = random_below(&random, sizeof data + 1);
        random_bytes(&random, data, length);
        random_bytes(&random, value, sizeof value);
        for (size_t i = 0; i < length && random_below(&random, 2); i++) {
            data[i] &= 0x7f; // often text
        }
        struct attribute pairs[] = {
            {bytes_of_text("k"), bytes_of_text("v\t\x7f"), true},
            {bytes_of_text("raw"), bytes_of(value, 1 + random_below(&random, 15)), false},
        };
        pairs[1].value_is_text = false;
        struct event_id parent = {random_below(&random, 2), 1};
        parent.actor = parent.counter ? 1 : 0;
        if (parent.counter || random_below(&random, 2)) {
            ck_assert_int_eq(
                attributes_append(&attributes, pairs, random_below(&random, 2), parent), 0);
        }
        struct event event = encode(&encoded, bytes_of_text("/a\"\\"), bytes_of(data, length),
                                    buffer_bytes(&attributes));
        struct reason reason = {0};
        ck_assert_msg(event_json_read(&read, print(&output, &event), (struct event_id){0}, NULL, 0,
                                      &reason) == 0,
                      "%s: %.*s", reason.text, (int)output.length, output.data);
        ck_assert(bytes_equal(read.name, event.name));
        ck_assert(bytes_equal(read.data, event.data));
        struct buffer again = {0};
        encode_attributes(&read, &again);
        ck_assert(again.length == 0 || bytes_equal(buffer_bytes(&again), event.attributes));
        buffer_deinit(&again);
        buffer_deinit(&encoded);
        buffer_deinit(&attributes);
    }
    event_json_deinit(&read);
    buffer_deinit(&output);
}
END_TEST

START_TEST(lines_that_are_no_event_are_refused)
{
    static const char *const wrong[] = {
        "{\"Data\":\"a\",\"data\":\"b\"}",
        "{not json",
        "[]",
        "7",
        "{\"namespace\":7}",
        "{\"namespace\":\"/a\\u0000b\"}",
        "{\"data\":07}",
        "{\"data\":[1,]}",
        "{\"data\":[\"\xff\"]}",
        "{\"data\":1,\"data\":2}",
        "{\"data\":1,\"data_base64\":\"\"}",
        "{\"namespace\":\"/a\",\"data\":\"a\",\"data\":\"b\"}",
        "{\"namespace\":\"/a\",\"data\":\"a\",\"data_base64\":\"\"}",
        "{\"namespace\":\"/a\",\"data_base64\":\"%%%%\"}",
        "{\"namespace\":\"/a\",\"data_base64\":\"YQ\"}",
        "{\"namespace\":\"/a\",\"data_base64\":\"YQ==YQ==\"}",
        "{\"namespace\":\"/a\",\"dta\":\"x\"}",
        "{\"namespace\":\"/a\",\"parent\":\"x\"}",
        "{\"namespace\":\"/a\",\"parent\":5}",
        "{\"namespace\":\"/a\",\"attributes\":[]}",
        "{\"attributes\":{\"k\":{\"base64\":\"%%\"}}}",
        "{\"attributes\":{\"k\":1,\"k\":2}}",
        "{\"namespace\":\"/a\",\"attributes\":{\"p\":\"x\"}}",
        "{\"namespace\":\"/a\"} x",
    };
    struct event_json read = {0};
    for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++) {
        struct reason reason = {0};
        int err =
            event_json_read(&read, bytes_of_text(wrong[i]), (struct event_id){0}, NULL, 0, &reason);
        ck_assert_msg(err == ERR_INVALID && reason.text[0], "%s: %d", wrong[i], err);
    }
    event_json_deinit(&read);
}
END_TEST

START_TEST(marks_between_events_are_no_events)
{
    static const char *const marks[] = {
        "",
        " \t\r",
        "{\"mark\":\"frontier\",\"at\":\"1.1\"}",
        "{\"mark\":\"end\",\"cursor\":\"x\"}",
        "{\"type\":\"gone\",\"detail\":\"why\",\"mark\":\"later\"}",
    };
    static const char *const wrong[] = {
        "{\"mark\":\"end\",\"namespace\":\"/a\"}",
        "{\"namespace\":\"/a\",\"type\":\"x\"}",
        "{\"cursor\":\"x\"}",
        "{\"mark\":\"error\",\"type\":\"gone\",\"detail\":\"why\"}",
    };
    struct event_json read = {0};
    struct reason reason = {0};
    for (size_t i = 0; i < sizeof marks / sizeof marks[0]; i++) {
        int outcome =
            event_json_read(&read, bytes_of_text(marks[i]), (struct event_id){0}, NULL, 0, &reason);
        ck_assert_msg(outcome == EVENT_JSON_NONE, "%s: %d %s", marks[i], outcome, reason.text);
    }
    for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++) {
        int outcome =
            event_json_read(&read, bytes_of_text(wrong[i]), (struct event_id){0}, NULL, 0, &reason);
        ck_assert_msg(outcome == ERR_INVALID, "%s: %d", wrong[i], outcome);
    }
    event_json_deinit(&read);
}
END_TEST

static int read_long(const char *head, const char *repeated, const char *tail,
                     struct reason *reason)
{
    struct event_json read = {0};
    struct buffer line = {0};
    ck_assert_int_eq(buffer_append(&line, bytes_of_text(head)), 0);
    while (line.length < 200000) {
        ck_assert_int_eq(buffer_append(&line, bytes_of_text(repeated)), 0);
    }
    ck_assert_int_eq(buffer_append(&line, bytes_of_text(tail)), 0);
    int err = event_json_read(&read, buffer_bytes(&line), (struct event_id){0}, NULL, 0, reason);
    event_json_deinit(&read);
    buffer_deinit(&line);
    return err;
}

START_TEST(a_line_of_very_many_values_is_not_even_parsed)
{
    struct reason reason = {0};
    ck_assert_int_eq(read_long("{\"Data\":[", "{},", "{}]}", &reason), 0);
    ck_assert_int_eq(read_long("{\"data\":[", "{},", "{}]", &reason), ERR_INVALID);
    ck_assert_int_eq(read_long("{\"attributes\":{\"k\":[", "1,", "1]}}", &reason), ERR_INVALID);
    ck_assert_ptr_nonnull(strstr(reason.text, "attributes"));
    ck_assert_int_eq(read_long("{\"id\":[", "{},", "{}]}", &reason), ERR_INVALID);
    ck_assert_ptr_nonnull(strstr(reason.text, "too many values"));
    ck_assert_int_eq(read_long("[", "{},", "{}]", &reason), ERR_INVALID);
    ck_assert_ptr_nonnull(strstr(reason.text, "JSON array"));
    ck_assert_int_eq(read_long("\"{\"\"id\"\":[", "{},", "{}]}\"", &reason), ERR_INVALID);
    ck_assert_int_eq(read_long("{\"data\":\"", ",[\\\",", "\"}", &reason), 0);
}
END_TEST

static void read_good(struct event_json *read, const char *line)
{
    struct reason reason = {0};
    int err = event_json_read(read, bytes_of_text(line), (struct event_id){0}, NULL, 0, &reason);
    ck_assert_msg(err == 0, "%s: %s", line, reason.text);
}

START_TEST(json_data_is_read_compactly_with_its_digits)
{
    static const char *const cases[][2] = {
        {"{ \"b\" : 1.10, \"a\": [ 1e999, -0 ], \"b\": \" \\\" \"}",
         "{\"b\":1.10,\"a\":[1e999,-0],\"b\":\" \\\" \"}"},
        {"123456789012345678901234567890", "123456789012345678901234567890"},
        {"false", "false"},
        {"[ ]", "[]"},
        {"null", ""},
        {"\r\"text\"", "text"},
    };
    static const char *const heads[] = {"{\"data\":", "{\"attributes\":{\"k\":5},\"D\\u0061ta\": "};
    struct event_json read = {0};
    for (size_t i = 0; i < 2 * (sizeof cases / sizeof cases[0]); i++) {
        char line[200];
        snprintf(line, sizeof line, "%s%s }", heads[i % 2], cases[i / 2][0]);
        read_good(&read, line);
        ck_assert_msg(bytes_equal(read.data, bytes_of_text(cases[i / 2][1])), "%s", line);
    }
    read_good(&read, "\"{\"\"data\"\":{\"\"n\"\": 1}}\""); // a cell of a spreadsheet
    ck_assert(bytes_equal(read.data, bytes_of_text("{\"n\":1}")));
    event_json_deinit(&read);
}
END_TEST

START_TEST(json_values_of_attributes_are_read_compactly)
{
    static const char *const expected[] = {
        "2.50",         "1", "a", "[2,3]", "a", "{}", "{\"base64\":5}", "{\"base64\":\"\",\"x\":1}",
        "{\"x\":\"y\"}"};
    struct event_json read = {0};
    read_good(&read, "{\"attributes\":{\"a\":2.50,\"b\":null,"
                     "\"list\":[1,null,\"a\",[2, 3],{ \"base64\" : \"YQ==\" }],\"c\":{ },"
                     "\"d\":{\"base64\":5},\"e\":{\"base64\":\"\",\"x\":1},\"f\":{\"x\":\"y\"}}}");
    ck_assert_uint_eq(read.attributes_count, sizeof expected / sizeof expected[0]);
    for (size_t i = 0; i < read.attributes_count; i++) {
        ck_assert_msg(bytes_equal(read.attributes[i].value, bytes_of_text(expected[i])), "%zu", i);
        ck_assert(read.attributes[i].value_is_text == (i != 4));
    }
    event_json_deinit(&read);
}
END_TEST

START_TEST(a_line_that_is_nested_too_deeply_is_refused)
{
    enum { DEPTH = 1500 }; // jansson would still parse it
    char line[2 * DEPTH + 16] = "{\"data\":";
    memset(line + strlen(line), '[', DEPTH);
    memset(line + strlen(line), ']', DEPTH);
    line[strlen(line)] = '}';
    struct event_json read = {0};
    struct reason reason = {0};
    int err = event_json_read(&read, bytes_of_text(line), (struct event_id){0}, NULL, 0, &reason);
    ck_assert_int_eq(err, ERR_INVALID);
    ck_assert_ptr_nonnull(strstr(reason.text, "1024 levels"));
    event_json_deinit(&read);
}
END_TEST

START_TEST(reasons_are_plain_text)
{
    struct event_json read = {0};
    struct reason reason = {0};
    struct bytes line = bytes_of_text("{\"\\u001b[2J\":1}");
    ck_assert_int_eq(event_json_read(&read, line, (struct event_id){0}, NULL, 0, &reason),
                     ERR_INVALID);
    ck_assert_ptr_nonnull(strstr(reason.text, "'?[2J'"));
    event_json_deinit(&read);
}
END_TEST

START_TEST(what_a_line_does_not_say_is_taken_from_the_options)
{
    struct event_json read = {0};
    struct attribute pair = {bytes_of_text("k"), bytes_of_text("v"), true};
    struct event_id parent = {1, 1};
    ck_assert_int_eq(
        event_json_read(&read, bytes_of_text("{\"parent\":null}"), parent, &pair, 1, NULL), 0);
    ck_assert_ptr_null(read.name.data);
    ck_assert_uint_eq(read.data.length, 0);
    ck_assert_uint_eq(read.parent.counter, 1);
    ck_assert_uint_eq(read.attributes_count, 1);
    ck_assert_ptr_eq(read.attributes, &pair);
    ck_assert_int_eq(event_json_read(&read, bytes_of_text("{\"parent\":\"2-1\",\"attributes\":{}}"),
                                     parent, &pair, 1, NULL),
                     0);
    ck_assert_uint_eq(read.parent.counter, 2);
    ck_assert_uint_eq(read.attributes_count, 0);
    event_json_deinit(&read);
}
END_TEST

START_TEST(keys_of_attributes_may_contain_nul)
{
    struct event_json read = {0};
    struct bytes line = bytes_of_text("{\"attributes\":{\"p\\u0000\" :\"\\u0000\\u0001\","
                                      "\"\\u00010\\\\u0000\":\"\"},\"data\":\"\\u0001\"}");
    ck_assert_int_eq(event_json_read(&read, line, (struct event_id){0}, NULL, 0, NULL), 0);
    ck_assert_uint_eq(read.attributes_count, 2);
    ck_assert(bytes_equal(read.attributes[0].key, bytes_of("p\0", 2)));
    ck_assert(bytes_equal(read.attributes[0].value, bytes_of("\0\1", 2)));
    ck_assert(bytes_equal(read.attributes[1].key, bytes_of_text("\0010\\u0000")));
    ck_assert(bytes_equal(read.data, bytes_of_text("\1")));
    event_json_deinit(&read);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("proto/text/event_json");
    suite_add(suite, what_is_printed_is_read_back);
    suite_add(suite, a_number_is_a_positive_integer);
    suite_add(suite, lines_that_are_no_event_are_refused);
    suite_add(suite, marks_between_events_are_no_events);
    suite_add(suite, a_line_of_very_many_values_is_not_even_parsed);
    suite_add(suite, json_data_is_read_compactly_with_its_digits);
    suite_add(suite, json_values_of_attributes_are_read_compactly);
    suite_add(suite, a_line_that_is_nested_too_deeply_is_refused);
    suite_add(suite, reasons_are_plain_text);
    suite_add(suite, what_a_line_does_not_say_is_taken_from_the_options);
    suite_add(suite, keys_of_attributes_may_contain_nul);
    return check_main(suite);
}
