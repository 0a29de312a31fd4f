// A node applies the id at which a subscription starts only to the events that it has then. Every
// later arrival is delivered, so that no late event is missed. If the id is ahead of the node,
// those arrivals would include events before the id.

#include "client-cli/common/read_start.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "client-cli/common/gone_notices.h"
#include "client-cli/common/position_check.h"

enum { ID_WAIT_MS = 5000, REMARK_TIMEOUT_MS = 5000 };

int read_start_ask_held(const struct cli *cli, struct weir *weir, struct version_vector *held)
{
    const struct weir_result *result;
    uint64_t ticket = 0;
    int err = weir_ping(weir, NULL, &ticket);
    int status = cli_result(cli, weir, err, ticket, &result);
    if (status == 0 && (err = position_read_held(result, held)) != 0) {
        cli_say("cannot read the node's cursor: %s", err_text(err));
        return STATUS_FAILURE;
    }
    return status;
}

// Only the wait of this request matters: the event may be absent, or hidden from the token.
static int wait_for_id(const struct cli *cli, struct weir *weir, struct weir_id id,
                       uint32_t timeout_ms, bool offers_after)
{
    char cursor[sizeof "@18446744073709551615.65535"];
    snprintf(cursor, sizeof cursor, "@%" PRIu64 ".%u", id.counter, id.actor);
    const struct weir_request_options options = {
        .size = sizeof options, .after = cursor, .after_timeout_ms = timeout_ms};
    const struct weir_result *result;
    uint64_t ticket = 0;
    int err = weir_get(weir, id, &options, &ticket);
    int status = cli_answer(cli, weir, err, ticket, &result);
    if (status != 0) {
        return status;
    }
    if (result->err != WEIR_ERR_TIMEOUT) {
        return 0;
    }
    struct reason advice = {0};
    if (offers_after) {
        reason_set(&advice, 0, "to wait longer, add --after %s --after-timeout 1h; ", cursor);
    }
    cli_say("cannot start at %s: the node has not reached this id within %u s. Check the id; "
            "%sfor new events, use --from end",
            cursor + 1, timeout_ms / 1000, advice.text);
    return STATUS_TIMED_OUT;
}

int read_start_await_id(const struct cli *cli, struct weir *weir,
                        const struct weir_subscribe_options *subscribe, bool offers_after)
{
    bool is_included = subscribe->start == WEIR_START_AT_ID;
    if ((!is_included && subscribe->start != WEIR_START_AFTER_ID) ||
        subscribe->stop != WEIR_STOP_NEVER) {
        return 0;
    }
    struct version_vector held = {0};
    int status = read_start_ask_held(cli, weir, &held);
    uint64_t counter = version_vector_highest(&held);
    version_vector_deinit(&held);
    if (status != 0 || subscribe->start_id.counter <= counter + is_included) {
        return status;
    }
    uint32_t asked_ms = subscribe->after_timeout_ms;
    return wait_for_id(cli, weir, subscribe->start_id,
                       asked_ms > ID_WAIT_MS ? asked_ms : ID_WAIT_MS, offers_after);
}

bool read_start_remark_on_plain(const struct cli *cli, struct weir *weir, const char *pattern)
{
    const struct weir_result *result;
    const struct weir_namespace *row;
    uint64_t ticket = 0;
    if (cli->connection.is_quiet ||
        weir_namespaces(weir, pattern, weir_text(""), 1, NULL, &ticket) != 0 ||
        weir_wait_result(weir, ticket, REMARK_TIMEOUT_MS, &result) != 0 ||
        weir_result_namespace(result, &row) != 0 || row->version > 0 || row->events == 0) {
        return false;
    }
    cli_remark(cli,
               "'%s' has only plain events, which --from-number and --backwards skip: read them "
               "without these options, or the newest with `weir last'",
               pattern);
    return true;
}

// Reads and discards at most one event. Returns 0 or the exit status.
static int probe(const struct cli *cli, struct weir *weir, struct weir_subscribe_options options,
                 bool *is_uncertain_out)
{
    options.stop = WEIR_STOP_NOW;
    options.limit = 1;
    const struct weir_notice *notice = NULL;
    uint64_t subscription;
    int err = weir_subscribe(weir, &options, &subscription);
    while (err == 0 && (!notice || notice->kind != WEIR_NOTICE_END)) {
        err = weir_wait_next(weir, -1, &notice);
    }
    if (err == WEIR_WOKEN) {
        return cli_status_of_signal(cli);
    }
    if (options.number_min > 0 && (err != 0 ? err : notice->end->err) == WEIR_ERR_INVALID) {
        return 0; // it selects several namespaces
    }
    if (err != 0) {
        return cli_failed(weir, err);
    }
    const struct weir_end *end = notice->end;
    *is_uncertain_out = end->detail == WEIR_DETAIL_MAYBE_GONE;
    if (end->reason != WEIR_END_ERROR || *is_uncertain_out) {
        return 0;
    }
    gone_say_error(end->text);
    return cli_status(end->err);
}

int read_start_check_beginning(const struct cli *cli, struct weir *weir,
                               struct weir_subscribe_options *subscribe)
{
    if (subscribe->start != WEIR_START_BEGINNING || subscribe->number_min > 0) {
        return 0;
    }
    struct weir_subscribe_options at_cursor = *subscribe;
    at_cursor.start = WEIR_START_CURSOR;
    at_cursor.start_cursor = "@";
    bool is_uncertain = false;
    int status = probe(cli, weir, at_cursor, &is_uncertain);
    if (!is_uncertain) {
        *subscribe = at_cursor;
        return status;
    }
    struct weir_subscribe_options by_number = *subscribe;
    by_number.number_min = 1;
    return probe(cli, weir, by_number, &is_uncertain);
}
