#include "proto/model/mqtt/session_row.h"

#include "tests/unit/check_main.h"
#include "tests/unit/sample_bytes.h"

static struct buffer encode_sample(void)
{
    const struct session_row row = {
        bytes_of_text("door 7"), {0}, bytes_of_text("10.0.0.5:80"), true, 2, 3, UINT64_MAX, 5};
    struct buffer out = {0};
    ck_assert_int_eq(session_row_append(&out, &row), 0);
    return out;
}

START_TEST(a_row_is_decoded_even_with_a_later_addition)
{
    struct buffer out = encode_sample();
    ck_assert_int_eq(buffer_append(&out, bytes_of_text("new")), 0);
    store_be32(out.data, load_be32(out.data) + 3);
    struct bytes rest = buffer_bytes(&out);
    struct session_row row;
    ck_assert(session_row_next(&rest, &row) == 0 && rest.length == 0);
    ck_assert(bytes_equal(row.client_id, bytes_of_text("door 7")) && row.token.length == 0);
    ck_assert(bytes_equal(row.address, bytes_of_text("10.0.0.5:80")) && row.is_connected);
    ck_assert(row.actor == 2 && row.since_ms == 3 && row.expires_ms == UINT64_MAX);
    ck_assert_uint_eq(row.filters_count, 5);
    buffer_deinit(&out);
}
END_TEST

START_TEST(a_cut_row_is_refused_even_if_its_length_agrees)
{
    struct buffer out = encode_sample();
    for (size_t length = 0; length < 2 * out.length; length++) {
        if (length >= out.length + 4) {
            store_be32(out.data, (uint32_t)(length - out.length - 4));
        }
        struct bytes copy = exact_copy(bytes_of(out.data, length % out.length));
        struct bytes rest = copy;
        struct session_row row;
        ck_assert_int_eq(session_row_next(&rest, &row), ERR_INVALID);
        exact_free(copy);
    }
    buffer_deinit(&out);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("session_row");
    suite_add(suite, a_row_is_decoded_even_with_a_later_addition);
    suite_add(suite, a_cut_row_is_refused_even_if_its_length_agrees);
    return check_main(suite);
}
