#include "proto/model/access/client_row.h"

#include "tests/unit/check_main.h"
#include "tests/unit/sample_bytes.h"

static struct buffer encode_sample(void)
{
    const struct client_row row = {bytes_of_text("shop"), 1, 2, 3, 4, UINT64_MAX, 5};
    struct buffer out = {0};
    ck_assert_int_eq(client_rows_encode(&row, 1, 7, &out), 0);
    return out;
}

START_TEST(a_row_is_decoded_even_with_a_later_addition)
{
    struct buffer out = encode_sample();
    ck_assert_int_eq(buffer_append(&out, bytes_of_text("new")), 0);
    store_be32(out.data + 8, load_be32(out.data + 8) + 3);
    struct bytes rest = buffer_bytes(&out);
    struct client_row row;
    uint64_t omitted = 0;
    ck_assert(client_rows_begin(&rest, &omitted) == 0 && client_row_next(&rest, &row) == 0);
    ck_assert(omitted == 7 && rest.length == 0 && bytes_equal(row.token, bytes_of_text("shop")));
    ck_assert(row.connections == 1 && row.connections_max == 2 && row.received_bytes == 3);
    ck_assert(row.sent_bytes == 4 && row.refused == UINT64_MAX && row.devices == 5);
    buffer_deinit(&out);
}
END_TEST

START_TEST(a_row_that_ends_with_its_name_has_no_devices)
{
    struct buffer out = encode_sample();
    store_be32(out.data + 8, load_be32(out.data + 8) - 8);
    struct bytes rest = bytes_of(out.data + 8, out.length - 16);
    struct client_row row;
    ck_assert_int_eq(client_row_next(&rest, &row), 0);
    ck_assert(rest.length == 0 && row.connections == 1 && row.devices == 0);
    buffer_deinit(&out);
}
END_TEST

START_TEST(cut_rows_are_refused)
{
    struct buffer out = encode_sample();
    for (size_t length = 0; length < out.length; length++) {
        struct bytes copy = exact_copy(bytes_of(out.data, length));
        struct bytes rest = copy;
        struct client_row row;
        uint64_t omitted;
        ck_assert(client_rows_begin(&rest, &omitted) != 0 || client_row_next(&rest, &row) != 0);
        exact_free(copy);
    }
    buffer_deinit(&out);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("client_row");
    suite_add(suite, a_row_is_decoded_even_with_a_later_addition);
    suite_add(suite, a_row_that_ends_with_its_name_has_no_devices);
    suite_add(suite, cut_rows_are_refused);
    return check_main(suite);
}
