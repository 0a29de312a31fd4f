// Events as lines of JSON: their form, and that pieces of any length make the same line.

#include "proto/base/random.h"
#include "proto/model/numbered/numbered.h"
#include "proto/text/event_text.h"
#include "tests/unit/check_main.h"

#define NOW_MS 1795226199123 // 2026-11-21T01:56:39.123Z

static struct event encode(struct buffer *out, struct bytes name, struct bytes data,
                           struct bytes attributes)
{
    struct event event;
    buffer_clear(out);
    ck_assert_int_eq(event_append(out, name, data, attributes), 0);
    struct bytes rest = buffer_bytes(out);
    ck_assert_int_eq(event_next(&rest, &event), 0);
    return event;
}

static void append_whole(struct event_text *text, struct event_id id, uint64_t timestamp_ms,
                         uint32_t attempt, const struct event *event, struct buffer *out)
{
    int outcome = event_text_begin(text, id, timestamp_ms, attempt, event, out);
    ck_assert_int_eq(outcome, EVENT_TEXT_MORE);
    ck_assert_int_eq(event_text_continue(text, event->data, SIZE_MAX, out), 0);
}

static void expect_line(const struct event *event, uint32_t attempt, const char *expected)
{
    struct event_text text = {0};
    struct buffer out = {0};
    append_whole(&text, (struct event_id){7, 3}, NOW_MS, attempt, event, &out);
    ck_assert_msg(bytes_equal(buffer_bytes(&out), bytes_of_text(expected)), "%.*s", (int)out.length,
                  out.data);
    buffer_deinit(&out);
}

START_TEST(a_numbered_event_shows_its_number_and_no_system_attribute)
{
    struct buffer plain = {0};
    struct buffer numbered = {0};
    struct buffer out = {0};
    struct event_text text = {0};
    struct event event = encode(&plain, bytes_of_text("/a"), bytes_of_text("x"), (struct bytes){0});
    const struct event_number number = {.number = SEQUENCE_MAX, .time_ms = 5};
    const struct event_origin origin = {PRODUCER_NAMED, bytes_of_text("web"), 1, 2, 1};
    ck_assert_int_eq(event_append_numbered(&numbered, &event, &number, &origin), 0);
    struct bytes rest = buffer_bytes(&numbered);
    ck_assert_int_eq(event_next(&rest, &event), 0);
    append_whole(&text, (struct event_id){7, SERIES_ACTOR_MIN}, NOW_MS, 2, &event, &out);
    ck_assert_int_eq(buffer_append(&out, bytes_of("", 1)), 0);
    ck_assert_str_eq((const char *)out.data,
                     "{\"id\":\"0000000000000000000760001\",\"namespace\":\"/a\","
                     "\"timestamp\":\"2026-11-21T01:56:39.123Z\",\"number\":9007199254740991,"
                     "\"attempt\":2,\"parent\":null,\"attributes\":null,\"data\":\"x\"}\n");
    buffer_deinit(&plain);
    buffer_deinit(&numbered);
    buffer_deinit(&out);
}
END_TEST

START_TEST(keys_come_in_their_order)
{
    struct buffer encoded = {0};
    struct buffer attributes = {0};
    struct attribute pairs[] = {
        {bytes_of_text("k"), bytes_of_text("1"), true},
        {bytes_of_text("b"), bytes_of("\xff\x00", 2), false},
        {bytes_of_text("k"), bytes_of_text("\"2\""), true},
    };
    ck_assert_int_eq(attributes_append(&attributes, pairs, 3, (struct event_id){5, 2}), 0);
    struct event event =
        encode(&encoded, bytes_of_text("/a"), bytes_of("x\0y\n", 4), buffer_bytes(&attributes));
    expect_line(&event, 4294967295,
                "{\"id\":\"0000000000000000000700003\",\"namespace\":\"/a\","
                "\"timestamp\":\"2026-11-21T01:56:39.123Z\",\"attempt\":4294967295,"
                "\"parent\":\"0000000000000000000500002\","
                "\"attributes\":{\"k\":[\"1\",\"\\\"2\\\"\"],\"b\":{\"base64\":\"/wA=\"}},"
                "\"data\":\"x\\u0000y\\n\"}\n");
    event = encode(&encoded, bytes_of_text("/\xc3\xa4"), bytes_of("\xc3", 1), (struct bytes){0});
    expect_line(&event, 0,
                "{\"id\":\"0000000000000000000700003\",\"namespace\":\"/\xc3\xa4\","
                "\"timestamp\":\"2026-11-21T01:56:39.123Z\",\"parent\":null,"
                "\"attributes\":null,\"data_base64\":\"ww==\"}\n");
    buffer_deinit(&encoded);
    buffer_deinit(&attributes);
}
END_TEST

START_TEST(a_parked_event_says_which_it_was)
{
    struct buffer encoded = {0};
    struct buffer attributes = {0};
    struct attribute was = {bytes_of_text("was"), bytes_of("\0\0\0\0\0\0\0\x05\0\x02", 10), false};
    ck_assert_int_eq(attributes_append(&attributes, &was, 1, (struct event_id){0}), 0);
    struct event event = encode(&encoded, bytes_of_text("/$weir/parked/jobs"), bytes_of_text(""),
                                buffer_bytes(&attributes));
    expect_line(&event, 0,
                "{\"id\":\"0000000000000000000700003\",\"namespace\":\"/$weir/parked/jobs\","
                "\"timestamp\":\"2026-11-21T01:56:39.123Z\",\"parent\":null,"
                "\"attributes\":{\"was\":\"0000000000000000000500002\"},\"data\":\"\"}\n");
    buffer_deinit(&encoded);
    buffer_deinit(&attributes);
}
END_TEST

START_TEST(what_cannot_be_read_leaves_no_trace)
{
    struct event_text text = {0};
    struct buffer out = {0};
    struct event event = {.name = bytes_of_text("/a\xff")};
    ck_assert_int_eq(buffer_append(&out, bytes_of_text("before")), 0);
    ck_assert_int_eq(event_text_begin(&text, (struct event_id){1, 1}, 0, 0, &event, &out),
                     ERR_CORRUPT);
    event = (struct event){.name = bytes_of_text("/a"), .attributes = bytes_of_text("x")};
    ck_assert_int_eq(event_text_begin(&text, (struct event_id){1, 1}, 0, 0, &event, &out),
                     ERR_CORRUPT);
    ck_assert(bytes_equal(buffer_bytes(&out), bytes_of_text("before")));
    buffer_deinit(&out);
}
END_TEST

// The texts of the last event are used for the next.
START_TEST(ids_and_times_are_those_of_the_event)
{
    struct random random;
    random_init(&random, test_seed());
    struct event_text text = {0};
    struct buffer encoded = {0};
    struct buffer out = {0};
    struct event event =
        encode(&encoded, bytes_of_text("/a"), (struct bytes){0}, (struct bytes){0});
    struct event_id id = {1, 1};
    uint64_t timestamp_ms = 0;
    for (unsigned round = 0; round < test_rounds(100000); round++) {
        char id_text[EVENT_ID_TEXT_LENGTH + 1];
        char timestamp_text[TIMESTAMP_TEXT_LENGTH + 1];
        char expected[256];
        buffer_clear(&out);
        append_whole(&text, id, timestamp_ms, 0, &event, &out);
        event_id_format(id, id_text);
        timestamp_format(timestamp_ms, timestamp_text);
        int length = snprintf(expected, sizeof expected,
                              "{\"id\":\"%s\",\"namespace\":\"/a\",\"timestamp\":\"%s\",", id_text,
                              timestamp_text);
        ck_assert_msg(memcmp(out.data, expected, (size_t)length) == 0, "%.*s, not %s",
                      (int)out.length, out.data, expected);
        uint64_t more = random_below(&random, UINT64_C(1) << random_below(&random, 63));
        id.counter = id.counter + more <= COUNTER_MAX ? id.counter + more : 1 + more;
        id.actor = random_below(&random, 8) ? id.actor : (uint16_t)(1 + random_below(&random, 9));
        timestamp_ms = random_below(&random, 2) ? timestamp_ms : random_below(&random, 2 * NOW_MS);
    }
    buffer_deinit(&encoded);
    buffer_deinit(&out);
}
END_TEST

// Text with what is escaped and characters of every length, or any bytes.
static size_t random_data(struct random *random, uint8_t *data, size_t length_max)
{
    static const char *const characters[] = {"a",
                                             "plain text of some length",
                                             "\"",
                                             "\\",
                                             "\n",
                                             "\x01",
                                             "\x7f",
                                             "\xc3\xa4",
                                             "\xe2\x82\xac",
                                             "\xf0\x9f\xa5\x9a"};
    size_t wanted = random_below(random, length_max);
    size_t length = 0;
    if (random_below(random, 3) == 0) {
        random_bytes(random, data, wanted);
        return wanted;
    }
    while (length < wanted) {
        const char *one = characters[random_below(random, sizeof characters / sizeof *characters)];
        if (length + strlen(one) > length_max) {
            break;
        }
        memcpy(data + length, one, strlen(one));
        length += strlen(one);
    }
    return length;
}

// A piece takes no more than it may, and ends between characters or groups of base64.
static void check_piece(const struct event_text *text, size_t taken, size_t bytes_max,
                        struct bytes piece)
{
    ck_assert_uint_ge(taken, 1);
    ck_assert_uint_le(taken, bytes_max > 4 ? bytes_max : 4);
    ck_assert_uint_le(piece.length, taken * 6);
    ck_assert(text->is_base64 ? piece.length % 4 == 0 : utf8_is_valid(piece));
}

START_TEST(pieces_of_any_length_make_the_same_line)
{
    static uint8_t data[20000];
    struct random random;
    random_init(&random, test_seed());
    struct buffer encoded = {0};
    struct buffer whole = {0};
    struct buffer pieces = {0};
    struct event_text text = {0};
    for (unsigned round = 0; round < test_rounds(5000); round++) {
        size_t length = random_data(&random, data, round % 16 ? 200 : sizeof data);
        size_t piece_max = 1 + random_below(&random, length + 10);
        struct event event =
            encode(&encoded, bytes_of_text("/a"), bytes_of(data, length), (struct bytes){0});
        struct event_id id = {1 + round, 1};
        buffer_clear(&whole);
        buffer_clear(&pieces);
        append_whole(&text, id, NOW_MS, 0, &event, &whole);
        int outcome = event_text_begin(&text, id, NOW_MS, 0, &event, &pieces);
        while (outcome == EVENT_TEXT_MORE) {
            size_t offset = text.offset;
            size_t before = pieces.length;
            size_t bytes_max = random_below(&random, piece_max);
            outcome = event_text_continue(&text, event.data, bytes_max, &pieces);
            if (outcome == EVENT_TEXT_MORE) {
                check_piece(&text, text.offset - offset, bytes_max,
                            bytes_of(pieces.data + before, pieces.length - before));
            }
        }
        ck_assert_int_eq(outcome, 0);
        ck_assert(bytes_equal(buffer_bytes(&pieces), buffer_bytes(&whole)));
    }
    buffer_deinit(&encoded);
    buffer_deinit(&whole);
    buffer_deinit(&pieces);
}
END_TEST

// Checks the end of the line, after "data", for pieces of several lengths.
static void expect_data(bool embeds_json, const char *data, const char *expected)
{
    static const size_t piece_lengths[] = {4, 5, 6, 7, SIZE_MAX};
    struct buffer encoded = {0};
    struct buffer out = {0};
    struct event_text text = {.embeds_json = embeds_json};
    struct event event =
        encode(&encoded, bytes_of_text("/a"), bytes_of_text(data), (struct bytes){0});
    for (size_t i = 0; i < sizeof piece_lengths / sizeof piece_lengths[0]; i++) {
        buffer_clear(&out);
        int outcome = event_text_begin(&text, (struct event_id){1, 1}, NOW_MS, 0, &event, &out);
        while (outcome == EVENT_TEXT_MORE) {
            outcome = event_text_continue(&text, event.data, piece_lengths[i], &out);
        }
        ck_assert_int_eq(outcome, 0);
        ck_assert(memcmp(out.data + out.length - 2, "}\n", 2) == 0);
        out.data[out.length - 2] = '\0';
        const char *found = strstr((const char *)out.data, "\"data\":") + strlen("\"data\":");
        ck_assert_msg(strcmp(found, expected) == 0, "%.200s, not %.200s", found, expected);
    }
    buffer_deinit(&encoded);
    buffer_deinit(&out);
}

START_TEST(json_data_is_embedded_on_request)
{
    expect_data(false, "[1]", "\"[1]\"");
    expect_data(true, " {\n\"a b\\\\\" : [1.10, 1e999],\t\"\\\" ]\": \"\xe2\x80\xa8\xc2\x85\"}\r\n",
                "{\"a b\\\\\":[1.10,1e999],\"\\\" ]\":\"\\u2028\\u0085\"}");
    expect_data(true, "12345678901234567890123", "12345678901234567890123");
    expect_data(true, "false", "false");
    expect_data(true, "[\"\\uD83E\\udd5a\\ud7ff\\\\ud800\"]",
                "[\"\\uD83E\\udd5a\\ud7ff\\\\ud800\"]");
}
END_TEST

START_TEST(data_that_would_mislead_a_reader_stays_a_string)
{
    expect_data(true, "", "\"\"");
    expect_data(true, "null", "\"null\"");
    expect_data(true, "\"a\"", "\"\\\"a\\\"\"");
    expect_data(true, "007", "\"007\"");
    expect_data(true, "1,\"id\":2", "\"1,\\\"id\\\":2\"");
    expect_data(true, "[\"\\ud83e\"]", "\"[\\\"\\\\ud83e\\\"]\"");
    expect_data(true, "[\"\\udd5a\"]", "\"[\\\"\\\\udd5a\\\"]\"");
    for (size_t depth = JSON_EMBED_DEPTH_MAX; depth <= JSON_EMBED_DEPTH_MAX + 1; depth++) {
        char nested[2 * JSON_EMBED_DEPTH_MAX + 3] = "";
        memset(nested, '[', depth);
        memset(nested + depth, ']', depth);
        ck_assert(json_can_embed(bytes_of_text(nested)) == (depth == JSON_EMBED_DEPTH_MAX));
    }
}
END_TEST

START_TEST(unicode_line_breaks_are_escaped_wherever_they_are)
{
    static const char breaks[] = "\xc2\x85\xe2\x80\xa8\xe2\x80\xa9\xc2\xa9\xe2\x80\xa6";
    static const char escaped[] = "\\u0085\\u2028\\u2029\xc2\xa9\xe2\x80\xa6";
    static char data[5000];
    static char expected[5000];
    for (int i = 0; i < 80; i++) {
        int blanks = i < 40 ? i : 4030 + i; // around the end of a block of 4,096 bytes
        snprintf(data, sizeof data, "%*s%s%*s", blanks, "", breaks, i % 20, "");
        snprintf(expected, sizeof expected, "\"%*s%s%*s\"", blanks, "", escaped, i % 20, "");
        expect_data(false, data, expected);
    }
}
END_TEST

// Compares all pairs of keys. Attribute `i` has the key `keys[i]` and the value `i`.
static void print_attributes(FILE *out, const unsigned *keys, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        size_t before = 0;
        size_t all = 0;
        for (size_t k = 0; k < count; k++) {
            before += k < i && keys[k] == keys[i];
            all += keys[k] == keys[i];
        }
        if (before > 0) {
            continue;
        }
        fprintf(out, "%s\"%u\":%s\"%zu\"", i > 0 ? "," : "{", keys[i], all > 1 ? "[" : "", i);
        for (size_t k = i + 1; k < count; k++) {
            if (keys[k] == keys[i]) {
                fprintf(out, ",\"%zu\"", k);
            }
        }
        fputs(all > 1 ? "]" : "", out);
    }
}

START_TEST(repeated_keys_are_joined_at_their_first_place)
{
    struct random random;
    struct buffer encoded = {0};
    struct buffer attributes = {0};
    random_init(&random, test_seed());
    for (unsigned round = 0; round < test_rounds(2000); round++) {
        char texts[ATTRIBUTES_MAX][2][8];
        unsigned keys[ATTRIBUTES_MAX];
        struct attribute list[ATTRIBUTES_MAX];
        size_t count = 1 + random_below(&random, ATTRIBUTES_MAX);
        for (size_t i = 0; i < count; i++) {
            keys[i] = (unsigned)random_below(&random, 1 + round % 1000);
            snprintf(texts[i][0], sizeof texts[i][0], "%u", keys[i]);
            snprintf(texts[i][1], sizeof texts[i][1], "%u", (unsigned)(uint8_t)i);
            list[i] =
                (struct attribute){bytes_of_text(texts[i][0]), bytes_of_text(texts[i][1]), true};
        }
        buffer_clear(&attributes);
        ck_assert_int_eq(attributes_append(&attributes, list, count, (struct event_id){0}), 0);
        const struct event event =
            encode(&encoded, bytes_of_text("/a"), bytes_of_text("x"), buffer_bytes(&attributes));
        char line[2000];
        FILE *out = fmemopen(line, sizeof line, "w");
        fputs("{\"id\":\"0000000000000000000700003\",\"namespace\":\"/a\","
              "\"timestamp\":\"2026-11-21T01:56:39.123Z\",\"parent\":null,\"attributes\":",
              out);
        print_attributes(out, keys, count);
        fputs("},\"data\":\"x\"}\n", out);
        fclose(out);
        expect_line(&event, 0, line);
    }
    buffer_deinit(&encoded);
    buffer_deinit(&attributes);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("proto/text/event_text");
    suite_add(suite, keys_come_in_their_order);
    suite_add(suite, a_numbered_event_shows_its_number_and_no_system_attribute);
    suite_add(suite, a_parked_event_says_which_it_was);
    suite_add(suite, what_cannot_be_read_leaves_no_trace);
    suite_add(suite, ids_and_times_are_those_of_the_event);
    suite_add(suite, pieces_of_any_length_make_the_same_line);
    suite_add(suite, json_data_is_embedded_on_request);
    suite_add(suite, data_that_would_mislead_a_reader_stays_a_string);
    suite_add(suite, unicode_line_breaks_are_escaped_wherever_they_are);
    suite_add(suite, repeated_keys_are_joined_at_their_first_place);
    return check_main(suite);
}
