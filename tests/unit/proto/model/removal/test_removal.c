// A removal takes the matching events inside its position, and no others.

#include "proto/model/removal/removal.h"

#include "tests/unit/check_main.h"

// Covers the counters 1 to 10 and 20 to 22 of actor 1.
static struct removal sample(const char *names, bool is_exact)
{
    struct removal removal = {.names = {.text = bytes_of_text(names), .is_exact = is_exact}};
    ck_assert_int_eq(position_add(&removal.position, 1, 1, 10), 0);
    ck_assert_int_eq(position_add(&removal.position, 1, 20, 22), 0);
    return removal;
}

START_TEST(it_is_decoded_as_encoded_and_every_prefix_is_refused)
{
    struct removal removal = sample("/a/**", false);
    struct removal decoded;
    struct buffer data = {0};
    removal.due_ms = 77;
    removal.is_erasure = true;
    ck_assert_int_eq(removal_encode(&removal, &data), 0);
    for (size_t i = 0; i < data.length; i++) {
        ck_assert_int_eq(removal_decode(bytes_of(data.data, i), &decoded), ERR_INVALID);
    }
    ck_assert_int_eq(removal_decode(buffer_bytes(&data), &decoded), 0);
    ck_assert(bytes_equal(decoded.names.text, removal.names.text) && !decoded.names.is_exact);
    ck_assert(decoded.due_ms == 77 && decoded.is_erasure);
    ck_assert(position_equal(&decoded.position, &removal.position));
    removal_deinit(&decoded);
    removal_deinit(&removal);
    buffer_deinit(&data);
}
END_TEST

START_TEST(a_removal_keeps_its_rule_and_covers_none_of_another_rule)
{
    struct removal old = sample("/a/**", false);
    struct removal new = sample("/a/**", false);
    struct removal decoded;
    struct buffer data = {0};
    new.names.dots = DOTS_MATCHED_BUT_LINKS;
    ck_assert_int_eq(removal_encode(&new, &data), 0);
    ck_assert_int_eq(removal_decode(buffer_bytes(&data), &decoded), 0);
    ck_assert_int_eq(decoded.names.dots, DOTS_MATCHED_BUT_LINKS);
    ck_assert(removal_covers(&new, &decoded));
    ck_assert(!removal_covers(&old, &decoded) && !removal_covers(&decoded, &old));
    removal_deinit(&decoded);
    data.data[1] |= 1; // an exact name has no rule
    ck_assert_int_eq(removal_decode(buffer_bytes(&data), &decoded), ERR_INVALID);
    removal_deinit(&old);
    removal_deinit(&new);
    buffer_deinit(&data);
}
END_TEST

// The commit encodes every removal that it has decoded, and would fail as a whole.
START_TEST(a_position_that_cannot_be_encoded_is_not_decoded)
{
    struct removal removal = {.names = {.text = bytes_of_text("/a"), .is_exact = true}};
    struct removal decoded;
    struct buffer data = {0};
    ck_assert_int_eq(removal_encode(&removal, &data), 0);
    data.length = 12 + removal.names.text.length; // the position follows
    for (uint64_t i = 1; i <= 30000; i++) {
        ck_assert_int_eq(position_add(&removal.position, 1, 2 * i, 2 * i), 0);
    }
    ck_assert_int_eq(removal_encode(&removal, &data), ERR_LIMIT);
    ck_assert_int_eq(position_encode(&removal.position, &data), 0);
    ck_assert_int_eq(removal_decode(buffer_bytes(&data), &decoded), ERR_INVALID);
    removal_deinit(&removal);
    buffer_deinit(&data);
}
END_TEST

START_TEST(positions_follow_the_vector_and_the_ranges)
{
    struct removal removal = sample("/a", true);
    ck_assert_uint_eq(removal_positions(&removal, (struct event_id){9, 1}, 64), 0x3803);
    ck_assert_uint_eq(removal_positions(&removal, (struct event_id){9, 2}, 64), 0);
    ck_assert_int_eq(position_add(&removal.position, 1, 1, 64), 0);
    ck_assert_uint_eq(removal_positions(&removal, (struct event_id){1, 1}, 64), UINT64_MAX);
    removal_deinit(&removal);
}
END_TEST

START_TEST(of_the_system_only_parked_events_can_be_removed)
{
    struct reason reason;
    struct filter_entry names = {.text = bytes_of_text("/$weir/**")};
    ck_assert_int_eq(removal_names_check(&names, &reason), ERR_INVALID);
    names.text = bytes_of_text("/$weir/parked/*");
    ck_assert_int_eq(removal_names_check(&names, &reason), 0);
}
END_TEST

START_TEST(a_due_time_takes_only_events_whose_time_to_live_has_ended)
{
    struct removal removal = sample("/a", true);
    struct buffer attributes = {0};
    uint8_t ttl[8];
    store_be64(ttl, 100);
    const struct attribute attribute = {bytes_of_text(ATTRIBUTE_TTL), bytes_of(ttl, sizeof ttl)};
    ck_assert_int_eq(attributes_append(&attributes, &attribute, 1, (struct event_id){0}), 0);
    const struct event plain = {.name = bytes_of_text("/a")};
    const struct event brief = {.name = plain.name, .attributes = buffer_bytes(&attributes)};
    ck_assert(removal_matches(&removal, NULL, &plain, 1000));
    removal.due_ms = 1100;
    ck_assert(!removal_matches(&removal, NULL, &plain, 1000));
    ck_assert(removal_matches(&removal, NULL, &brief, 1000));
    ck_assert(!removal_matches(&removal, NULL, &brief, 1001));
    buffer_deinit(&attributes);
    removal_deinit(&removal);
}
END_TEST

START_TEST(a_removal_covers_another_only_if_it_takes_all_its_events)
{
    struct removal earlier = sample("/a", true);
    struct removal later = {.names = earlier.names};
    ck_assert_int_eq(position_add(&later.position, 1, 1, 21), 0);
    ck_assert(!removal_covers(&later, &earlier));
    ck_assert_int_eq(position_add(&later.position, 1, 1, 22), 0);
    ck_assert(removal_covers(&later, &earlier));
    later.due_ms = 5;
    ck_assert(!removal_covers(&later, &earlier));
    earlier.due_ms = 5;
    ck_assert(removal_covers(&later, &earlier));
    earlier.is_erasure = true;
    ck_assert(!removal_covers(&later, &earlier));
    removal_deinit(&earlier);
    removal_deinit(&later);
}
END_TEST

static int validate(const struct attribute *attributes, size_t count)
{
    struct buffer encoded = {0};
    struct reason reason;
    ck_assert_int_eq(attributes_append(&encoded, attributes, count, (struct event_id){0}), 0);
    const struct event event = {.name = bytes_of_text("/a"), .attributes = buffer_bytes(&encoded)};
    int err = event_validate(&event, 0, false, &reason);
    buffer_deinit(&encoded);
    return err;
}

START_TEST(an_event_has_at_most_one_time_to_live_of_eight_bytes)
{
    uint8_t room[TTL_LENGTH];
    struct attribute ttls[] = {ttl_encode(1, room), ttl_encode(1, room)};
    ck_assert_int_eq(validate(ttls, 1), 0);
    ck_assert_int_eq(validate(ttls, 2), ERR_INVALID);
    ttls[0].value.length--;
    ck_assert_int_eq(validate(&ttls[0], 1), ERR_INVALID);
    ttls[1].value_is_text = true;
    ck_assert_int_eq(validate(&ttls[1], 1), ERR_INVALID);
    ttls[0] = ttl_encode(0, room);
    ck_assert_int_eq(validate(ttls, 1), ERR_INVALID);
}
END_TEST

START_TEST(a_copy_gets_the_time_that_is_left)
{
    ck_assert_uint_eq(ttl_left_ms(100, 1000, 1030), 70);
    ck_assert_uint_eq(ttl_left_ms(100, 1000, 900), 100);
    ck_assert_uint_eq(ttl_left_ms(100, 1000, 1100), 1);
    ck_assert_uint_eq(ttl_left_ms(0, 1000, 1100), 0);
}
END_TEST

// Version 0.3.0 ignores these bytes, so they must never decide whether a removal counts.
START_TEST(details_that_are_cut_or_changed_leave_the_removal_valid)
{
    struct removal removal = {.names.text = bytes_of_text("/s/**"), .due_ms = 5};
    const struct detail detail = {DETAIL_TAKEN, {1, 3, 9}, bytes_of_text("/s/b")};
    struct buffer details = {0};
    struct buffer data = {0};
    ck_assert_int_eq(position_add(&removal.position, 1, 3, 9), 0);
    ck_assert_int_eq(details_begin(&details, DETAILS_COMPLETE | DETAILS_NAMED), 0);
    ck_assert_int_eq(details_add(&details, &detail), 0);
    removal.details = buffer_bytes(&details);
    ck_assert_int_eq(removal_encode(&removal, &data), 0);
    for (size_t missing = 0; missing <= details.length; missing++) {
        struct removal back;
        ck_assert_int_eq(removal_decode(bytes_of(data.data, data.length - missing), &back), 0);
        bool has_no_entry = missing == details.length - DETAILS_HEAD_LENGTH;
        ck_assert_int_eq(removal_has_list(&back), missing == 0 || has_no_entry);
        removal_deinit(&back);
    }
    for (size_t at = data.length - details.length; at < data.length; at++) {
        struct removal back;
        data.data[at] ^= 0xff;
        ck_assert_int_eq(removal_decode(buffer_bytes(&data), &back), 0);
        ck_assert(position_equal(&back.position, &removal.position));
        data.data[at] ^= 0xff;
        removal_deinit(&back);
    }
    removal_deinit(&removal);
    buffer_deinit(&details);
    buffer_deinit(&data);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("removal");
    suite_add(suite, an_event_has_at_most_one_time_to_live_of_eight_bytes);
    suite_add(suite, a_copy_gets_the_time_that_is_left);
    suite_add(suite, it_is_decoded_as_encoded_and_every_prefix_is_refused);
    suite_add(suite, a_removal_keeps_its_rule_and_covers_none_of_another_rule);
    suite_add(suite, a_position_that_cannot_be_encoded_is_not_decoded);
    suite_add(suite, positions_follow_the_vector_and_the_ranges);
    suite_add(suite, of_the_system_only_parked_events_can_be_removed);
    suite_add(suite, a_due_time_takes_only_events_whose_time_to_live_has_ended);
    suite_add(suite, a_removal_covers_another_only_if_it_takes_all_its_events);
    suite_add(suite, details_that_are_cut_or_changed_leave_the_removal_valid);
    return check_main(suite);
}
