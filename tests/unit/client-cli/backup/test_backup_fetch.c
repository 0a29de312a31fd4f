// A backup fetches from a pretended node, whose cluster is upgraded, or which is catching up.

#include "client-cli/backup/backup_fetch.h"

#include <stdio.h>

#include "proto/model/cluster/format.h"
#include "proto/model/events/thin_chunk.h"
#include "proto/model/numbered/numbered.h"
#include "tests/unit/check_main.h"

#define SOME_UUID "01234567-89ab-4def-8123-456789abcdef"

enum { STATUS_TICKET = 1, STRAND_TICKET, BARRIER_TICKET };

static struct weir_node_status node_status = {.cluster = SOME_UUID, .node = SOME_UUID};
static struct buffer hole;
static uint32_t saved_format;

// A node that is catching up has one more chunk after each barrier that fails, and after the first
// that passes. Only the first chunk of its series is a hole.
static struct {
    uint64_t held; // 0: the node has no series
    uint64_t end;
    unsigned failing_barriers;
} series;
static struct backup_list *fetched;

// Linked with --wrap.
int __wrap_weir_status(struct weir *weir, const struct weir_request_options *options,
                       uint64_t *ticket_out);
int __wrap_weir_strand(struct weir *weir, uint16_t actor, uint64_t after,
                       const struct weir_request_options *options, uint64_t *ticket_out);
int __wrap_weir_barrier(struct weir *weir, const struct weir_request_options *options,
                        uint64_t *ticket_out);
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
    if (after == 0) {
        return 0;
    }
    struct buffer body = {0};
    struct chunk_header header = {.actor = actor,
                                  .count = 1,
                                  .first = after + 1,
                                  .prev = after,
                                  .timestamp_ms = 1,
                                  .prev_hash = backup_list_find(fetched, actor)->hash};
    ck_assert_int_eq(event_append_plain(&body, bytes_of_text("/a"), bytes_of_text("x")), 0);
    buffer_clear(&hole);
    ck_assert_int_eq(chunk_append(&hole, &header, buffer_bytes(&body), NULL), 0);
    buffer_deinit(&body);
    return 0;
}

int __wrap_weir_barrier(struct weir *weir, const struct weir_request_options *options,
                        uint64_t *ticket_out)
{
    *ticket_out = BARRIER_TICKET;
    series.held += series.held < series.end;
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
    if (ticket == BARRIER_TICKET && series.failing_barriers > 0) {
        series.failing_barriers--;
        result.err = series.failing_barriers % 2 ? WEIR_ERR_BUSY : WEIR_ERR_CORRUPT;
    }
    *result_out = &result;
    return 0;
}

int __wrap_weir_result_cursor(const struct weir_result *result, const char **cursor_out)
{
    static char cursor[32];
    snprintf(cursor, sizeof cursor, "@%u.%u", (unsigned)series.held, SERIES_ACTOR_MIN);
    *cursor_out = series.held > 0 ? cursor : "@3.1";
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
    ck_assert_uint_eq(saved_format, _i == FORMAT_FIRST ? 2 : (uint32_t)_i);
    ck_assert_uint_eq(list.format, saved_format);
    backup_source_deinit(&source);
    backup_list_deinit(&list);
    buffer_deinit(&hole);
}
END_TEST

static int ignore_chunks(struct backup_fetch *fetch, struct bytes chunks, uint64_t events)
{
    return 0;
}

static const struct {
    uint64_t end;
    unsigned failing_barriers;
    int status;
} LAGS[] = {
    {4, 0, 0},                  // the barrier waits for the rest
    {7, 3, 0},                  // that takes several attempts
    {3, 100, 0},                // the node is the last one left
    {100, 100, STATUS_FAILURE}, // it is far behind
};

START_TEST(a_backup_does_not_end_between_the_hole_of_a_timer_and_its_firing)
{
    const struct empty_range range = {
        .actor = SERIES_ACTOR_MIN, .first = 1, .last = 3, .timestamp_ms = 1};
    const struct cli cli = {0};
    struct backup_list list = {0};
    struct backup_fetch fetch = {.cli = &cli, .list = &list, .append = ignore_chunks};
    struct backup_source source;
    bool is_partial;
    ck_assert_int_eq(empty_range_append(&hole, &range), 0);
    node_status.cluster_name = (struct weir_bytes){"c", 1};
    node_status.format = FORMAT_NEWEST;
    fetched = &list;
    series.held = range.last;
    series.end = LAGS[_i].end;
    series.failing_barriers = LAGS[_i].failing_barriers;
    ck_assert_int_eq(backup_source_ask(&source, &cli, NULL), 0);
    ck_assert_int_eq(backup_fetch_all(&fetch, &source, &is_partial), LAGS[_i].status);
    ck_assert((backup_list_find(&list, range.actor)->last == series.end) == (LAGS[_i].status == 0));
    series.held = 0;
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
    tcase_add_loop_test(test_case, a_backup_does_not_end_between_the_hole_of_a_timer_and_its_firing,
                        0, sizeof LAGS / sizeof *LAGS);
    suite_add_tcase(suite, test_case);
    return check_main(suite);
}
