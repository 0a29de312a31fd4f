#include "server/frontend/resp/write_batch.h"
#include "tests/unit/check_main.h"

static struct resp connection;

static const struct {
    enum wire_error code;
    int outcome;
    const char *reply;
} FAILURES[] = {
    {WIRE_UNKNOWN_OUTCOME, RESP_CLOSE, ""},
    {WIRE_NO_LEADER, RESP_CLOSE, "-TRYAGAIN why\r\n"},
    {WIRE_BUSY, RESP_CLOSE, "-TRYAGAIN why\r\n"},
    {WIRE_DISK_FULL, RESP_CLOSE, "-OOM why\r\n"},
    {WIRE_NEEDS_UPGRADE, RESP_CLOSE, "-ERR why\r\n"},
    {WIRE_DENIED, RESP_DONE, "-NOPERM why\r\n"},
    {WIRE_TOO_LARGE, RESP_DONE, "-ERR why\r\n"},
    {WIRE_REFUSED, RESP_DONE, "-ERR why\r\n"},
};

START_TEST(answers_an_error_only_if_nothing_was_stored)
{
    for (size_t i = 0; i < sizeof FAILURES / sizeof *FAILURES; i++) {
        struct resp_call call = {.resp = &connection, .reply.protocol = 2};
        const struct session_item error = {
            .head = {
                .kind = REPLY_ERROR,
                .error = {.code = FAILURES[i].code, .text = bytes_of_text("why")},
            }};
        ck_assert_int_eq(write_fail_with(&call, &error), FAILURES[i].outcome);
        ck_assert_msg(
            bytes_equal(buffer_bytes(&call.reply.buffer), bytes_of_text(FAILURES[i].reply)),
            "the reply to error %d differs", FAILURES[i].code);
        buffer_deinit(&call.reply.buffer);
    }
}
END_TEST

START_TEST(wrongtype_does_not_depend_on_the_text)
{
    struct resp_call call = {.resp = &connection, .reply.protocol = 2};
    const struct session_item error = {.head = {.kind = REPLY_ERROR, .error.code = WIRE_REFUSED},
                                       .is_plain_only = true};
    ck_assert_int_eq(write_fail_with(&call, &error), RESP_DONE);
    ck_assert_mem_eq(call.reply.buffer.data, "-WRONGTYPE ", strlen("-WRONGTYPE "));
    buffer_deinit(&call.reply.buffer);
}
END_TEST

START_TEST(closes_if_a_stored_write_cannot_be_answered)
{
    struct resp_call call = {.resp = &connection, .reply.protocol = 2};
    resp_write_integer(&call.reply, 1);
    ck_assert_int_eq(write_finish(&call), RESP_DONE);
    call.reply.failure = ERR_MEMORY;
    ck_assert_int_eq(write_finish(&call), RESP_CLOSE);
    ck_assert_uint_eq(call.reply.buffer.length, 0);
    ck_assert_int_eq(call.reply.failure, 0);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("write_batch");
    suite_add(suite, answers_an_error_only_if_nothing_was_stored);
    suite_add(suite, wrongtype_does_not_depend_on_the_text);
    suite_add(suite, closes_if_a_stored_write_cannot_be_answered);
    return check_main(suite);
}
