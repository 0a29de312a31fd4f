// The node says what it holds, as a cursor; then the subscription's position is asked for until it
// covers that. There is no notice for it: so we ask, soon after an event and seldom when nothing
// happens.

#include "client-cli/subscriptions/backlog.h"

#include "client-cli/common/clock.h"

enum { PAUSE_MS_FIRST = 5, PAUSE_MS_MAX = 1000, REPORT_TIMEOUT_MS = 2000 };

void backlog_init(struct backlog *backlog, const char *name)
{
    *backlog = (struct backlog){.name = name, .ask_at = clock_now(), .pause_ms = PAUSE_MS_FIRST};
}

void backlog_deinit(struct backlog *backlog)
{
    buffer_deinit(&backlog->end);
}

struct instant backlog_ask(struct backlog *backlog, struct weir *weir, int *err_out)
{
    *err_out = 0;
    if (!backlog->name || backlog->ticket != 0) {
        return INSTANT_NEVER;
    }
    if (!instant_reached(backlog->ask_at, clock_now())) {
        return backlog->ask_at;
    }
    *err_out = backlog->end.length == 0
                   ? weir_status(weir, NULL, &backlog->ticket)
                   : weir_subscriptions_show(weir, backlog->name, NULL, &backlog->ticket);
    return INSTANT_NEVER;
}

// The next of a cursor's ids: "@1042.1,998.2". False: no more ids.
static bool next_id(const char **rest, struct weir_id *id_out)
{
    char text[WEIR_ID_TEXT_SIZE + 1];
    const char *begin = *rest + strspn(*rest, "@,");
    size_t length = strcspn(begin, ",");
    *rest = begin + length;
    if (length == 0 || length >= sizeof text) {
        return false;
    }
    memcpy(text, begin, length);
    text[length] = '\0';
    return weir_id_parse(text, id_out, NULL) == 0;
}

static bool covers(const char *cursor, const char *other)
{
    struct weir_id wanted;
    while (next_id(&other, &wanted)) {
        const char *rest = cursor;
        struct weir_id held = {0};
        while (held.actor != wanted.actor && next_id(&rest, &held)) {
        }
        if (held.actor != wanted.actor || held.counter < wanted.counter) {
            return false;
        }
    }
    return true;
}

static void take_row(struct backlog *backlog, const struct weir_subscription_row *row)
{
    backlog->is_done = covers(row->cursor, (const char *)backlog->end.data);
    bool is_paused = row->is_paused && !backlog->is_done && row->lag_events > 0;
    if (is_paused && !backlog->is_paused) {
        cli_say("subscription \"%s\" is paused: this run waits for `weir subscriptions set %s "
                "--resume'",
                backlog->name, backlog->name);
    }
    backlog->is_paused = is_paused;
}

static void take(struct backlog *backlog, const struct weir_result *result)
{
    const struct weir_subscription_row *row;
    const char *cursor;
    if (result->err != 0) {
        return; // asked again
    }
    if (backlog->end.length > 0) {
        if (weir_result_subscription(result, &row) == 0) {
            take_row(backlog, row);
        }
    } else if (weir_result_cursor(result, &cursor) == 0 &&
               buffer_append(&backlog->end, bytes_of(cursor, strlen(cursor) + 1)) == 0) {
        backlog->pause_ms = 0;
    }
}

static bool is_move(const struct weir_notice *notice)
{
    return notice->kind == WEIR_NOTICE_DISCONNECTED &&
           notice->connection->detail == WEIR_DETAIL_CUT_OFF;
}

void backlog_notice(struct backlog *backlog, const struct weir_notice *notice)
{
    if (is_move(notice) && !backlog->is_done) {
        // The end may include events that the next node cannot get, so that node names a new one.
        backlog_deinit(backlog);
        backlog_init(backlog, backlog->name);
    }
    if (notice->kind == WEIR_NOTICE_EVENT) {
        backlog->pause_ms = PAUSE_MS_FIRST;
    }
    if (notice->kind != WEIR_NOTICE_RESULT || backlog->ticket == 0 ||
        notice->result->ticket != backlog->ticket) {
        return;
    }
    backlog->ticket = 0;
    take(backlog, notice->result);
    backlog->ask_at = instant_add(clock_now(), duration_ms(backlog->pause_ms));
    backlog->pause_ms = backlog->pause_ms == 0                 ? PAUSE_MS_FIRST
                        : 2 * backlog->pause_ms < PAUSE_MS_MAX ? 2 * backlog->pause_ms
                                                               : PAUSE_MS_MAX;
}

static void warn_of_lack(const char *why)
{
    cli_say("the node may lack events of other members: %s. See `weir cluster status'", why);
}

// The client may not have asked its node yet. If it then moves, the run was at a cut-off node too.
static void warn_if_cut_off(struct weir *weir)
{
    struct weir_reason why;
    const struct weir_notice *notice;
    if (!weir_is_cut_off(weir, NULL)) {
        (void)!weir_wait_best_node(weir, REPORT_TIMEOUT_MS);
        while (weir_next(weir, &notice) == 0) {
            if (is_move(notice)) {
                warn_of_lack(notice->connection->text);
                return;
            }
        }
    }
    if (weir_is_cut_off(weir, &why)) {
        warn_of_lack(why.text);
    }
}

// A refusal of the report changes nothing for the jobs.
void backlog_report_end(const struct backlog *backlog, struct weir *weir)
{
    const struct weir_result *result;
    uint64_t ticket;
    if (backlog->is_done &&
        weir_followers_report(weir, backlog->name, NULL, true, 0, NULL, &ticket) == 0) {
        (void)!weir_wait_result(weir, ticket, REPORT_TIMEOUT_MS, &result);
    }
    if (backlog->is_done) {
        warn_if_cut_off(weir);
    }
}
