// The text form of leases.

#include "proto/base/limits.h"
#include "proto/model/subscriptions/lease.h"
#include "tests/unit/check_main.h"

START_TEST(a_lease_survives_its_text_form)
{
    const struct lease lease = {{COUNTER_MAX, 65535}, UINT64_MAX - 1, {7, 3}};
    char text[LEASE_TEXT_LENGTH + 1];
    struct lease parsed;
    lease_format(&lease, text);
    ck_assert_uint_eq(strlen(text), LEASE_TEXT_LENGTH);
    ck_assert_ptr_null(strpbrk(text, "+/="));
    ck_assert_int_eq(lease_parse(bytes_of_text(text), &parsed), 0);
    ck_assert_int_eq(event_id_compare(parsed.generation, lease.generation), 0);
    ck_assert_uint_eq(parsed.holder, lease.holder);
    ck_assert_int_eq(event_id_compare(parsed.event, lease.event), 0);
}
END_TEST

START_TEST(other_texts_are_refused)
{
    char text[LEASE_TEXT_LENGTH + 1];
    struct lease parsed;
    lease_format(&(struct lease){{1, 1}, 0, {0, 1}}, text);
    ck_assert_int_eq(lease_parse(bytes_of_text(text), &parsed), ERR_INVALID);
    lease_format(&(struct lease){{1, 1}, 0, {1, 1}}, text);
    ck_assert_int_eq(lease_parse(bytes_of(text, LEASE_TEXT_LENGTH - 2), &parsed), ERR_INVALID);
    text[20] = '+';
    ck_assert_int_eq(lease_parse(bytes_of_text(text), &parsed), ERR_INVALID);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("lease");
    suite_add(suite, a_lease_survives_its_text_form);
    suite_add(suite, other_texts_are_refused);
    return check_main(suite);
}
