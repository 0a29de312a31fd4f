// A backup fetches from a pretended node, whose cluster is upgraded after the first status.

#include "client-cli/backup/backup_fetch.h"

#include "proto/model/format.h"
#include "proto/model/thin_chunk.h"
#include "tests/unit/check_main.h"

#define SOME_UUID "01234567-89ab-4def-8123-456789abcdef"

enum { STATUS_TICKET = 1, STRAND_TICKET };

static struct weir_node_status node_status = {.cluster = SOME_UUID, .node = SOME_UUID};
static struct buffer hole;
static uint32_t saved_format;

// Linked with --wrap.
int __wrap_weir_status(struct weir *weir, const struct weir_request_options *options,
                       uint64_t *ticket_out);
int __wrap_weir_strand(struct weir *weir, uint16_t actor, uint64_t after,
                       const struct weir_request_options *options, uint64_t *ticket_out);
void __wrap_weir_push(struct weir *weir);
int __wrap_weir_wait_result(struct weir *weir, uint64_t ticket, int64_t timeout_ms,
                            const struct weir_result **result_out);
int __wrap_weir_result_cursor(const struct weir_result *result, const char **cursor_out);

int __wrap_weir_status(struct weir *weir, const struct weir_request_options *options,
                       uint64_t *ticket_out)
{
    *ticket_out = STATUS_TICKET;
    return 0;
}

int __wrap_weir_strand(struct weir *weir, uint16_t actor, uint64_t after,
                       const struct weir_request_options *options, uint64_t *ticket_out)
{
    *ticket_out = STRAND_TICKET;
    return 0;
}

void __wrap_weir_push(struct weir *weir)
{
}

int __wrap_weir_wait_result(struct weir *weir, uint64_t ticket, int64_t timeout_ms,
                            const struct weir_result **result_out)
{
    static struct weir_result result;
    result = ticket == STATUS_TICKET ? (struct weir_result){.status = &node_status}
                                     : (struct weir_result){.chunks = {hole.data, hole.length}};
    *result_out = &result;
    return 0;
}

int __wrap_weir_result_cursor(const struct weir_result *result, const char **cursor_out)
{
    *cursor_out = "@3.1";
    return 0;
}

static int note_format(struct backup_fetch *fetch)
{
    saved_format = fetch->list->format;
    return 0;
}

static int save_at_once(struct backup_fetch *fetch, struct bytes chunks, uint64_t events)
{
    return backup_fetch_save(fetch, note_format);
}

// _i is the format in the node's later statuses. Holes prove format 2, even if the status lags.
START_TEST(a_list_that_is_saved_on_the_way_has_the_format_of_its_holes)
{
    const struct empty_range range = {.actor = 1, .first = 1, .last = 3, .timestamp_ms = 1};
    const struct cli cli = {0};
    struct backup_list list = {0};
    struct backup_fetch fetch = {.cli = &cli, .list = &list, .append = save_at_once};
    struct backup_source source;
    bool is_partial;
    ck_assert_int_eq(empty_range_append(&hole, &range), 0);
    node_status.cluster_name = (struct weir_bytes){"c", 1};
    node_status.format = FORMAT_FIRST;
    ck_assert_int_eq(backup_source_ask(&source, &cli, NULL), 0);
    node_status.format = (uint32_t)_i;
    ck_assert_int_eq(backup_fetch_all(&fetch, &source, &is_partial), 0);
    ck_assert_uint_eq(saved_format, _i == FORMAT_FIRST ? FORMAT_NUMBERED : (uint32_t)_i);
    ck_assert_uint_eq(list.format, saved_format);
    backup_source_deinit(&source);
    backup_list_deinit(&list);
    buffer_deinit(&hole);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("client-cli/backup_fetch");
    TCase *test_case = tcase_create("formats");
    tcase_add_loop_test(test_case, a_list_that_is_saved_on_the_way_has_the_format_of_its_holes,
                        FORMAT_FIRST, FORMAT_NEWEST + 1);
    suite_add_tcase(suite, test_case);
    return check_main(suite);
}
