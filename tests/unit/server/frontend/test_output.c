// The memory that the output of a connection holds.

#include "proto/base/limits.h"
#include "server/frontend/output.h"
#include "tests/unit/check_main.h"

static struct block *full_block(size_t length)
{
    struct block *block = block_new(BLOCK_SLICES, length);
    ck_assert_ptr_nonnull(block);
    memset(block->data, 'x', length);
    block->length = length;
    return block;
}

START_TEST(a_large_block_is_held_by_reference_until_it_is_sent)
{
    struct output output = {0};
    struct iovec piece;
    struct block *block = full_block(MIB);
    ck_assert_int_eq(output_add_block(&output, block_ref(block), 0, MIB), 0);
    ck_assert_uint_eq(output_peek(&output, &piece, 1), 1);
    ck_assert_ptr_eq(piece.iov_base, block->data);
    output_sent(&output, MIB - 1);
    ck_assert_uint_eq(block->references, 2);
    output_sent(&output, 1);
    ck_assert_uint_eq(block->references, 1);
    output_deinit(&output);
    block_unref(block);
}
END_TEST

START_TEST(a_small_part_does_not_hold_a_large_block)
{
    struct output output = {0};
    struct block *block = full_block(BLOCK_BYTES_MAX);
    ck_assert_int_eq(output_add_block(&output, block_ref(block), KIB, 5 * KIB), 0);
    ck_assert_uint_eq(output.bytes, 5 * KIB);
    ck_assert_uint_eq(block->references, 1);
    output_deinit(&output);
    block_unref(block);
}
END_TEST

START_TEST(an_output_that_has_sent_everything_owns_no_memory)
{
    struct output output = {0};
    ck_assert_int_eq(output_add_block(&output, full_block(100), 0, 100), 0);
    output_sent(&output, 100);
    ck_assert_ptr_null(output.page);
    ck_assert_ptr_null(output.pieces);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("server/output");
    suite_add(suite, a_large_block_is_held_by_reference_until_it_is_sent);
    suite_add(suite, a_small_part_does_not_hold_a_large_block);
    suite_add(suite, an_output_that_has_sent_everything_owns_no_memory);
    return check_main(suite);
}
