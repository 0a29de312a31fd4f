// The attributes of numbered events and the conditions of a produce.
#include "proto/model/events/chunk.h"
#include "proto/model/numbered/numbered.h"
#include "tests/unit/check_main.h"

#define TEXT(literal) bytes_of(literal, sizeof(literal) - 1)
#define NUMBER_7 "\0\0\0\0\0\0\0\7\0\0\0\0\0\0\1\0"
#define BY_KEY                                                                                     \
    "\1\0\0\0\2"                                                                                   \
    "0123456789abcdef"
#define BY_NAME                                                                                    \
    "\2\0\0\0\2"                                                                                   \
    "\0\0\0\0\0\0\0\3"                                                                             \
    "\0\0\0\0\0\0\0\4"                                                                             \
    "me"

static const struct event_number NUMBER = {.number = 7, .time_ms = 256};

static struct event event_in(const struct buffer *buffer)
{
    struct bytes rest = buffer_bytes(buffer);
    struct event event;
    ck_assert_int_eq(event_next(&rest, &event), 0);
    ck_assert_uint_eq(rest.length, 0);
    return event;
}

static struct event event_with(struct buffer *out, const char *name,
                               const struct attribute *attributes, size_t count)
{
    struct buffer encoded = {0};
    buffer_clear(out);
    ck_assert_int_eq(attributes_append(&encoded, attributes, count, (struct event_id){0}), 0);
    ck_assert_int_eq(event_append(out, bytes_of_text(name), TEXT("x"), buffer_bytes(&encoded)), 0);
    buffer_deinit(&encoded);
    return event_in(out);
}

static int validate_in_chunk(struct bytes event, uint16_t actor)
{
    struct chunk_header header = {.actor = actor, .count = 1, .first = 1};
    struct buffer chunk = {0};
    struct buffer scratch = {0};
    struct reason reason;
    ck_assert_int_eq(chunk_append(&chunk, &header, event, NULL), 0);
    int err = chunk_validate(buffer_bytes(&chunk), 100, &scratch, &reason);
    buffer_deinit(&chunk);
    return err;
}

START_TEST(attributes_have_the_documented_layout)
{
    const struct event plain = {.name = TEXT("/a"), .data = TEXT("x")};
    struct event_origin origin = {PRODUCER_NAMED, TEXT("me"), 3, 4, 2};
    struct buffer out = {0};
    ck_assert_int_eq(event_append_numbered(&out, &plain, &NUMBER, &origin), 0);
    ck_assert(bytes_equal(buffer_bytes(&out), TEXT("\x93\xa2/a\xc4\1x\x94\xa2$n\xc4\x10" NUMBER_7
                                                   "\xa3$by\xc4\x17" BY_NAME)));
    struct event event = event_in(&out);
    struct event_number number;
    struct event_origin found;
    ck_assert(event_number_of(&event, &number) && number.number == 7 && number.time_ms == 256);
    ck_assert(event_origin_of(&event, &found) && bytes_equal(found.producer, TEXT("me")));
    ck_assert(found.kind == PRODUCER_NAMED && found.epoch == 3 && found.sequence == 4);

    origin = (struct event_origin){PRODUCER_KEY, TEXT("0123456789abcdef"), 0, 0, 2};
    buffer_clear(&out);
    ck_assert_int_eq(event_append_numbered(&out, &plain, NULL, &origin), 0);
    ck_assert(bytes_equal(buffer_bytes(&out), TEXT("\x93\xa2/a\xc4\1x\x92\xa3$by\xc4\x15" BY_KEY)));
    event = event_in(&out);
    ck_assert(!event_number_of(&event, &number));
    ck_assert(event_origin_of(&event, &found) && found.kind == PRODUCER_KEY && found.count == 2);
    buffer_deinit(&out);

    uint8_t hash[KEY_HASH_LENGTH]; // the example of FIPS 180
    key_hash(TEXT("abc"), hash);
    ck_assert_mem_eq(hash, "\xba\x78\x16\xbf\x8f\x01\xcf\xea\x41\x41\x40\xde\x5d\xae\x22\x23", 16);
}
END_TEST

// Returns whether the event has room. If so, it is valid with the longest attributes of a leader,
// in a series only, and stripping them gives it back.
static bool survives_numbering(const struct event *event)
{
    static const uint8_t longest[PRODUCER_BYTES_MAX];
    const struct event_origin origin = {PRODUCER_NAMED, bytes_of(longest, sizeof longest), 0, 0, 1};
    struct buffer numbered = {0};
    struct buffer stripped = {0};
    struct reason reason;
    if (event_check_room(event, &reason) == ERR_LIMIT) {
        return false;
    }
    ck_assert_int_eq(event_append_numbered(&numbered, event, &NUMBER, &origin), 0);
    struct event stored = event_in(&numbered);
    ck_assert_int_eq(validate_in_chunk(stored.encoded, SERIES_ACTOR_MIN), 0);
    ck_assert_int_eq(validate_in_chunk(stored.encoded, SERIES_ACTOR_MIN - 1), ERR_INVALID);
    ck_assert_int_eq(event_validate(&stored, 100, false, &reason), ERR_INVALID);
    ck_assert_int_eq(event_append_stripped(&stripped, &stored), 0);
    ck_assert(bytes_equal(buffer_bytes(&stripped), event->encoded));
    buffer_deinit(&numbered);
    buffer_deinit(&stripped);
    return true;
}

START_TEST(an_event_with_room_stays_within_the_limits)
{
    static const uint8_t large[ATTRIBUTES_BYTES_MAX];
    struct attribute attributes[ATTRIBUTES_MAX];
    struct buffer out = {0};
    for (size_t count = 0; count < ATTRIBUTES_MAX; count++) {
        struct event event = event_with(&out, "/a", attributes, count);
        ck_assert_int_eq(survives_numbering(&event), count <= 62);
        attributes[count] = (struct attribute){.key = TEXT("k"), .value = TEXT("v")};
    }
    for (size_t length = sizeof large - 330; length < sizeof large - 320; length++) {
        attributes[0].value = bytes_of(large, length);
        struct event event = event_with(&out, "/a", attributes, 1);
        ck_assert_int_eq(survives_numbering(&event), event.attributes.length <= sizeof large - 320);
    }
    buffer_deinit(&out);
}
END_TEST

START_TEST(a_series_holds_no_malformed_or_misplaced_attribute)
{
    const struct attribute number = {TEXT("$n"), TEXT(NUMBER_7), false};
    const struct attribute by = {TEXT("$by"), TEXT(BY_KEY), false};
    const struct attribute own = {TEXT("k"), TEXT("v"), false};
    const struct attribute refused[][2] = {
        {by, number},
        {own, number},
        {number, number},
        {number, {TEXT("$x"), TEXT("v"), false}},
        {{TEXT("$n"), TEXT(NUMBER_7), true}, own},
        {{TEXT("$n"), TEXT(NUMBER_7 "x"), false}, own},
        {{TEXT("$n"), TEXT("\0\0\0\0\0\0\0\0timetime"), false}, own},
        {{TEXT("$n"), TEXT("\0\x20\0\0\0\0\0\0timetime"), false}, own},
        {number, {TEXT("$by"), TEXT(""), false}},
        {number, {TEXT("$by"), TEXT(BY_KEY "x"), false}},
        {number, {TEXT("$by"), TEXT("\1\0\0\0\0ghijklmnopqrstuv"), false}},
        {number, {TEXT("$by"), bytes_of(BY_NAME, sizeof BY_NAME - 3), false}},
    };
    struct buffer out = {0};
    for (size_t i = 0; i < sizeof refused / sizeof refused[0]; i++) {
        struct event event = event_with(&out, "/a", refused[i], 2);
        ck_assert_msg(validate_in_chunk(event.encoded, SERIES_ACTOR_MIN) == ERR_INVALID, "%zu", i);
    }
    struct event event = event_with(&out, "/$weir/a", &number, 1);
    ck_assert_int_eq(validate_in_chunk(event.encoded, SERIES_ACTOR_MIN), ERR_INVALID);
    buffer_deinit(&out);
}
END_TEST

START_TEST(conditions_are_checked)
{
    static const uint8_t name[PRODUCER_BYTES_MAX + 1];
    const struct bytes longest = bytes_of(name, PRODUCER_BYTES_MAX);
    const struct {
        struct produce_conditions conditions;
        int result;
    } cases[] = {
        {{.expect = EXPECT_ANY}, 0},
        {{.producer_kind = PRODUCER_KEY, .producer = longest}, 0},
        {{EXPECT_VERSION, SEQUENCE_MAX, PRODUCER_NAMED, longest, SEQUENCE_MAX, SEQUENCE_MAX}, 0},
        {{.expect = EXPECT_NO_NUMBER}, ERR_INVALID},
        {{.expect = EXPECT_VERSION + 1}, ERR_INVALID},
        {{.expect = EXPECT_VERSION, .version = SEQUENCE_MAX + 1}, ERR_INVALID},
        {{.producer_kind = PRODUCER_NAMED + 1, .producer = longest}, ERR_INVALID},
        {{.producer_kind = PRODUCER_KEY}, ERR_INVALID},
        {{.producer_kind = PRODUCER_KEY, .producer = bytes_of(name, sizeof name)}, ERR_INVALID},
        {{.producer_kind = PRODUCER_KEY, .producer = longest, .sequence = 1}, ERR_INVALID},
        {{EXPECT_ANY, 0, PRODUCER_NAMED, longest, SEQUENCE_MAX + 1, 0}, ERR_INVALID},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct reason reason;
        int result = produce_conditions_check(&cases[i].conditions, &reason);
        ck_assert_msg(result == cases[i].result, "case %zu", i);
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("proto/model/numbered");
    suite_add(suite, attributes_have_the_documented_layout);
    suite_add(suite, an_event_with_room_stays_within_the_limits);
    suite_add(suite, a_series_holds_no_malformed_or_misplaced_attribute);
    suite_add(suite, conditions_are_checked);
    return check_main(suite);
}
