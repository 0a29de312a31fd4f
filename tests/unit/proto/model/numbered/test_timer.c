// The records and rows of timers.

#include "proto/model/numbered/timer.h"
#include "proto/model/removal/ttl.h"
#include "tests/unit/check_main.h"

static const struct timer_place PLACE = {1800000000000, {1042, 60001}};

static struct event only_event(const struct buffer *encoded)
{
    struct bytes rest = buffer_bytes(encoded);
    struct event event;
    ck_assert_int_eq(event_next(&rest, &event), 0);
    ck_assert_uint_eq(rest.length, 0);
    return event;
}

// Takes the next attribute, which must have this key, and returns its value.
static struct bytes take_value(struct bytes *rest, const char *key)
{
    struct attribute attribute;
    ck_assert_int_eq(attributes_next(rest, &attribute), 0);
    ck_assert_msg(bytes_equal(attribute.key, bytes_of_text(key)), "the next key is not %s", key);
    return attribute.value;
}

// A numbered timer with a key, a time to live, and an attribute "timer" from an earlier firing.
static void append_set(struct buffer *out)
{
    const struct attribute own[] = {{bytes_of_text("timer"), bytes_of_text("old"), true},
                                    {bytes_of_text("type"), bytes_of_text("late"), true}};
    const struct event_origin origin = {
        .kind = PRODUCER_KEY, .producer = bytes_of_text("0123456789abcdef"), .count = 3};
    struct buffer attributes = {0};
    ck_assert_int_eq(attributes_append_ttl(&attributes, own, 2, (struct event_id){0}, 5000), 0);
    const struct event event = {.name = bytes_of_text("/orders/7"),
                                .data = bytes_of_text("expired"),
                                .attributes = buffer_bytes(&attributes)};
    ck_assert_int_eq(timer_set_append(out, &event, PLACE.due_ms, true, &origin), 0);
    buffer_deinit(&attributes);
}

static void assert_fired(const struct event *fired)
{
    struct event_origin origin;
    struct bytes rest = fired->attributes;
    size_t count;
    ck_assert_int_eq(event_validate_numbered(fired, 100, NULL), 0);
    ck_assert(bytes_equal(fired->name, bytes_of_text("/orders/7")));
    ck_assert(bytes_equal(fired->data, bytes_of_text("expired")));
    ck_assert(event_origin_of(fired, &origin) && origin.count == 1);
    ck_assert_uint_eq(event_ttl_ms(fired), 5000);
    ck_assert(attributes_begin(&rest, &count) == 0 && count == 4);
    take_value(&rest, "$by");
    ck_assert(bytes_equal(take_value(&rest, "type"), bytes_of_text("late")));
    ck_assert(bytes_equal(take_value(&rest, "timer"), bytes_of_text("0000000000000000104260001")));
}

START_TEST(a_set_is_hidden_never_expires_and_fires_its_event_through_a_row)
{
    struct buffer set = {0};
    struct buffer rows = {0};
    struct buffer fired = {0};
    struct timer_row row;
    append_set(&set);
    const struct event record = only_event(&set);
    ck_assert(namespace_is_hidden(record.name) && event_ttl_ms(&record) == 0);
    ck_assert(timer_set_decode(&record, PLACE.id, &row));
    ck_assert_int_eq(timer_row_append(&rows, &row), 0);
    for (size_t length = 0; length < rows.length; length++) {
        ck_assert_int_eq(timer_row_next(&(struct bytes){rows.data, length}, &row), ERR_INVALID);
    }
    struct bytes rest = buffer_bytes(&rows);
    ck_assert(timer_row_next(&rest, &row) == 0 && rest.length == 0);
    ck_assert(timer_place_compare(row.place, PLACE) == 0 && row.is_numbered);
    ck_assert_int_eq(timer_fired_append(&fired, &row), 0);
    const struct event event = only_event(&fired);
    assert_fired(&event);
    ck_assert(!timer_set_decode(&event, PLACE.id, &row));
    ck_assert(!timer_set_decode(&(struct event){.name = record.name}, PLACE.id, &row));
    buffer_deinit(&fired);
    buffer_deinit(&rows);
    buffer_deinit(&set);
}
END_TEST

START_TEST(notes_come_back_as_they_were_and_cut_ones_are_refused)
{
    static const uint8_t LONGEST[TIMER_TARGET_BYTES_MAX];
    const struct timer_note notes[] = {{TIMER_FIRED, PLACE},
                                       {TIMER_CANCEL, PLACE, {LONGEST, sizeof LONGEST}}};
    for (size_t i = 0; i < 2; i++) {
        struct buffer encoded = {0};
        struct timer_note note;
        ck_assert_int_eq(timer_note_append(&encoded, &notes[i]), 0);
        ck_assert_uint_le(encoded.length, TIMER_NOTE_BYTES_MAX);
        struct event record = only_event(&encoded);
        ck_assert(namespace_is_hidden(record.name) && !namespace_is_timer(record.name));
        ck_assert(timer_note_decode(&record, &note) && note.kind == notes[i].kind);
        ck_assert(timer_place_compare(note.place, PLACE) == 0);
        ck_assert(bytes_equal(note.target, notes[i].target));
        record.data.length -= i == 0 ? 1 : sizeof LONGEST;
        ck_assert(!timer_note_decode(&record, &note));
        buffer_deinit(&encoded);
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("timer");
    TCase *test_case = tcase_create("records");
    tcase_add_test(test_case, a_set_is_hidden_never_expires_and_fires_its_event_through_a_row);
    tcase_add_test(test_case, notes_come_back_as_they_were_and_cut_ones_are_refused);
    suite_add_tcase(suite, test_case);
    return check_main(suite);
}
