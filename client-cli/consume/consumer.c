// What counts is what has left this process: the cursor is noted each time standard output took
// everything, and the cursor file follows it. So nothing is missed, and what was printed but not
// noted (at most 100 ms of it, after a kill -9) is repeated. Over lost connections libweir hands
// out each event once.

#include "client-cli/consume/consumer.h"

#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <poll.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "client-cli/common/ancestry.h"
#include "client-cli/common/clock.h"
#include "client-cli/common/export_marks.h"
#include "client-cli/common/gone_notices.h"
#include "client-cli/common/link_name.h"
#include "client-cli/common/losses.h"
#include "client-cli/common/pattern_hint.h"
#include "client-cli/common/progress.h"
#include "client-cli/common/read_start.h"
#include "client-cli/common/views.h"
#include "client-cli/common/wakes.h"
#include "client-cli/consume/cursor_file.h"
#include "client-cli/consume/mark_line.h"
#include "client-cli/subscriptions/group_member.h"
#include "proto/model/numbered/numbered.h"
#include "proto/model/reading/opaque_cursor.h"
#include "proto/text/final.h"

enum {
    TAG_SIGNAL,
    TAG_READER, // of standard output, who has gone: perhaps on a day when nothing comes
};

enum {
    CURSOR_FILE_PERIOD_MS = 100,
    PIPE_SMALL_BYTES = PIPE_BUF * 3 / 4, // leaves room for the event that exceeds it
    PIPE_LARGE_BYTES = 44 * 1024,        // the same, of the usual capacity of 64 KiB
    EXPORT_MARK_PERIOD_MS = 1000,
    CLUSTER_TIMEOUT_MS = 1000,
    START_TIMEOUT_MS = 1000,
    WAIT_REMARK_PERIOD_MS = 60000,
    REST_MS = 20000, // a member that is started again may have the rest
};

struct consumer {
    const struct cli *cli;
    const struct consumer_options *options;
    struct weir *weir;
    struct ancestry start; // its `cluster` is zero until the node has joined one
    uint64_t subscription;
    uint64_t printed; // events
    struct output output;
    struct wakes wakes;
    struct progress progress;
    struct cursor_file file;
    struct instant file_due; // when the cursor is to be written; INSTANT_NEVER: it is
    uint64_t marked;         // events in front of the last cursor of an export
    struct instant mark_due; // when the next one is to be written
    struct buffer cursor;    // as text, ended by a NUL that does not count; with a file alone
    bool tracks_pipe;        // there is a cursor file, and standard output is a pipe
    size_t pipe_room;        // bytes that a write may have; 0: not measured since the last flush
    bool has_caught_up;
    bool has_written_end; // of an export, or the final event
    bool has_said_reads;
    bool is_leaving;       // at a notice that the subscription's cursor has passed, but we have not
    struct losses losses;  // since then
    uint64_t start_ticket; // asks whether the node holds the cursor that we start from; 0: no more
    uint64_t match_ticket; // asks whether anything matches that is there already; 0: no more
    struct instant rest_due; // when to ask whether anybody has what is missing; INSTANT_NEVER: not
    uint64_t rest_ticket;    // asks that; 0: it does not
    uint16_t waits_for;      // the member that stable order was last said to wait for; 0: none
    uint64_t waited_printed; // `printed` at that time
    struct instant wait_remark_due; // before this time, that member is not named again
    uint64_t gone_said;             // see gone_say
    int status;                     // the exit status, once a step returns DONE
};

// What a step says: go on, or the end, with consumer->status.
enum step {
    STEP_ON,
    STEP_DONE,
};

static enum step done(struct consumer *consumer, int status)
{
    consumer->status = status;
    return STEP_DONE;
}

static enum step out_of_memory(struct consumer *consumer)
{
    cli_say("%s", err_text(ERR_MEMORY));
    return done(consumer, STATUS_FAILURE);
}

// The node may have said hello before it had a cluster. Where it does not answer now, the next
// cursor asks again.
static const char *find_cluster(struct consumer *consumer)
{
    char *cluster = consumer->start.cluster;
    const struct weir_result *result;
    uint64_t ticket = 0;
    if (strspn(cluster, "0-") == strlen(cluster) &&
        weir_status(consumer->weir, NULL, &ticket) == 0 &&
        weir_wait_result(consumer->weir, ticket, CLUSTER_TIMEOUT_MS, &result) == 0 &&
        result->err == 0) {
        memcpy(cluster, result->status->cluster, sizeof consumer->start.cluster);
    }
    return cluster;
}

static enum step write_cursor(struct consumer *consumer)
{
    struct reason reason = {0};
    consumer->file_due = INSTANT_NEVER;
    if (consumer->cursor.length == 0) {
        return STEP_ON;
    }
    int err = cursor_file_write(&consumer->file, find_cluster(consumer),
                                (const char *)consumer->cursor.data, clock_now(), &reason);
    if (err != 0) {
        progress_clear(&consumer->progress);
        cli_say("%s", reason.text);
        buffer_clear(&consumer->cursor); // not tried again at the end
        return done(consumer, STATUS_FAILURE);
    }
    return STEP_ON;
}

// Notes that everything taken so far is printed.
static enum step note_cursor(struct consumer *consumer)
{
    const char *text;
    if (!consumer->file.path || consumer->is_leaving) {
        return STEP_ON;
    }
    int outcome = weir_resume_cursor(consumer->weir, consumer->subscription, &text);
    struct bytes cursor = outcome == 0 ? bytes_of_text(text) : (struct bytes){0};
    if (outcome < 0) {
        return out_of_memory(consumer);
    }
    if (outcome == 0 && !bytes_equal(cursor, buffer_bytes(&consumer->cursor))) {
        buffer_clear(&consumer->cursor);
        if (buffer_append(&consumer->cursor, bytes_of(text, cursor.length + 1)) != 0) {
            return out_of_memory(consumer);
        }
        consumer->cursor.length--;
        consumer->file_due =
            instant_add(consumer->file.changed, duration_ms(CURSOR_FILE_PERIOD_MS));
    }
    return instant_reached(consumer->file_due, clock_now()) ? write_cursor(consumer) : STEP_ON;
}

// Everything that was handed out is in the output, or has left it.
static enum step mark_export(struct consumer *consumer, enum export_mark_kind kind)
{
    const char *cursor;
    int outcome = weir_cursor(consumer->weir, consumer->subscription, &cursor);
    outcome = outcome != 0 ? outcome : export_mark_append(&consumer->output.buffer, kind, cursor);
    consumer->marked = consumer->printed;
    consumer->mark_due = instant_add(clock_now(), duration_ms(EXPORT_MARK_PERIOD_MS));
    return outcome < 0 ? out_of_memory(consumer) : STEP_ON;
}

// A slow reader may block the next write for minutes. The cursor file must not wait for that.
static enum step write_cursor_before_blocking(struct consumer *consumer)
{
    struct pollfd output = {.fd = STDOUT_FILENO, .events = POLLOUT};
    int64_t timeout_ms = clock_timeout_ms(consumer->file_due);
    if (!consumer->tracks_pipe || timeout_ms < 0 || consumer->output.buffer.length == 0 ||
        consumer->pipe_room > PIPE_LARGE_BYTES / 2) {
        return STEP_ON;
    }
    return poll(&output, 1, (int)timeout_ms) > 0 ? STEP_ON : write_cursor(consumer);
}

static enum step flush(struct consumer *consumer)
{
    if (write_cursor_before_blocking(consumer) != STEP_ON) {
        return STEP_DONE;
    }
    if (consumer->options->is_export && consumer->marked < consumer->printed &&
        instant_reached(consumer->mark_due, clock_now()) &&
        mark_export(consumer, EXPORT_MARK_CURSOR) != STEP_ON) {
        return STEP_DONE;
    }
    consumer->pipe_room = 0;
    int outcome = output_flush(&consumer->output);
    if (outcome == OUTPUT_CLOSED) {
        return done(consumer, STATUS_OK);
    }
    if (outcome == OUTPUT_INTERRUPTED) {
        return done(consumer, cli_status_of_signal(consumer->cli));
    }
    if (outcome != 0) {
        return done(consumer, STATUS_FAILURE);
    }
    progress_update(&consumer->progress, consumer->printed, clock_now());
    return note_cursor(consumer);
}

// With a cursor file, a write should not block halfway: the cursor could not follow what was
// printed. A pipe takes a small write all at once, and a larger one if it has room.
static bool is_time_to_flush(struct consumer *consumer)
{
    if (!consumer->tracks_pipe) {
        return output_is_full(&consumer->output);
    }
    size_t length = consumer->output.buffer.length;
    if (length >= PIPE_SMALL_BYTES && consumer->pipe_room == 0) {
        int unread;
        bool has_room = ioctl(STDOUT_FILENO, FIONREAD, &unread) == 0 && unread < PIPE_LARGE_BYTES;
        consumer->pipe_room = has_room ? (size_t)(PIPE_LARGE_BYTES - unread) : 0;
    }
    return length >= PIPE_SMALL_BYTES && length >= consumer->pipe_room;
}

static bool is_left_out(const struct consumer *consumer, struct weir_bytes names)
{
    return consumer->options->skips_links && link_folder_has(names.data, names.length);
}

static enum step print(struct consumer *consumer, const struct weir_event *event)
{
    if (is_left_out(consumer, event->name)) {
        return STEP_ON;
    }
    enum format format = consumer->options->format;
    bool is_final =
        consumer->options->ends_at_final && final_is_among(bytes_from(event->attributes));
    bool is_blank_end = is_final && format == FORMAT_RAW && event->data.length == 0;
    int err = is_blank_end ? 0 : print_event(&consumer->output, format, event);
    if (err != 0) {
        char id[WEIR_ID_TEXT_SIZE];
        weir_id_format(event->id, id);
        cli_say("event %s: %s", id, err_text(err));
        return done(consumer, STATUS_FAILURE);
    }
    consumer->printed++;
    if (is_final) {
        consumer->has_written_end = flush(consumer) == STEP_ON;
        return consumer->has_written_end ? done(consumer, STATUS_OK) : STEP_DONE;
    }
    return is_time_to_flush(consumer) ? flush(consumer) : STEP_ON;
}

static void say_cursor(struct consumer *consumer, const char *what)
{
    const char *cluster = find_cluster(consumer);
    const char *cursor;
    struct buffer text = {0};
    if (weir_resume_cursor(consumer->weir, consumer->subscription, &cursor) == 0 &&
        cursor_to_opaque(cursor, cluster, &text) == 0) {
        progress_clear(&consumer->progress);
        cli_remark(consumer->cli, "%s %s", what, (const char *)text.data);
    }
    buffer_deinit(&text);
}

// The node tells of a wait that has lasted a second. A slow member is not named at each event.
static void say_waiting(struct consumer *consumer, uint16_t actor)
{
    bool is_new_wait = consumer->printed > consumer->waited_printed &&
                       instant_reached(consumer->wait_remark_due, clock_now());
    if (actor == 0 || (actor == consumer->waits_for && !is_new_wait)) {
        return;
    }
    consumer->waits_for = actor;
    consumer->waited_printed = consumer->printed;
    consumer->wait_remark_due = instant_add(clock_now(), duration_ms(WAIT_REMARK_PERIOD_MS));
    progress_clear(&consumer->progress);
    if (actor >= SERIES_ACTOR_MIN) {
        cli_remark(consumer->cli, "stable order is waiting for the leader of numbered events; "
                                  "`weir cluster status' shows why");
        return;
    }
    cli_remark(consumer->cli,
               "stable order is waiting for actor %u; `weir cluster status' shows why. If that "
               "member is linked, its events are on their way. Otherwise start or reconnect it, or "
               "if it is gone for good, run `weir cluster retire %u'",
               actor, actor);
}

// In JSON a line between the events.
static enum step print_frontier(struct consumer *consumer, struct weir_id at)
{
    char id[WEIR_ID_TEXT_SIZE];
    weir_id_format(at, id);
    if (!format_is_json(consumer->options->format)) {
        progress_clear(&consumer->progress);
        cli_remark(consumer->cli, "frontier %s", id);
        return STEP_ON;
    }
    int err = output_text(&consumer->output, "{\"mark\":\"frontier\",\"at\":\"%s\"}\n", id);
    return err != 0 ? out_of_memory(consumer) : STEP_ON;
}

// A tail that waits for its first event looks dead, all the more where the pattern is a slip.
static void say_nothing_matches(struct consumer *consumer)
{
    const struct weir_subscribe_options *subscribe = &consumer->options->subscribe;
    progress_clear(&consumer->progress);
    if (subscribe->number_min > 0) {
        cli_remark(consumer->cli,
                   "no event of '%s' with a number from %" PRIu64 " on yet; waiting for new events",
                   subscribe->patterns[0], subscribe->number_min);
    } else if (subscribe->patterns_count == 1) {
        cli_remark(consumer->cli, "nothing matches '%s' yet; waiting for new events",
                   subscribe->patterns[0]);
    } else {
        cli_remark(consumer->cli, "nothing matches yet; waiting for new events");
    }
    pattern_hint(consumer->cli, subscribe->patterns, subscribe->patterns_count);
}

// Returns whether a read by number has found nothing because the events are plain, and says so.
static bool remark_on_plain(const struct consumer *consumer)
{
    const struct weir_subscribe_options *subscribe = &consumer->options->subscribe;
    return subscribe->number_min > 0 &&
           read_start_remark_on_plain(consumer->cli, consumer->weir, subscribe->patterns[0]);
}

// From the beginning on we have seen it; from elsewhere the node is asked.
static enum step on_nothing_there(struct consumer *consumer)
{
    const struct weir_subscribe_options *subscribe = &consumer->options->subscribe;
    const struct weir_request_options options = {
        .size = sizeof options,
        .patterns = subscribe->patterns,
        .patterns_count = subscribe->patterns_count,
    };
    if (remark_on_plain(consumer)) {
        return STEP_ON;
    }
    if (subscribe->start == WEIR_START_BEGINNING && consumer->cursor.length == 0) {
        say_nothing_matches(consumer);
    } else if (consumer->options->ends_at_final) {
        progress_clear(&consumer->progress);
        cli_remark(consumer->cli, "waiting for new events; earlier final events do not count");
    } else if (weir_last(consumer->weir, 1, &options, &consumer->match_ticket) != 0) {
        return out_of_memory(consumer);
    }
    return STEP_ON;
}

static enum step on_mark(struct consumer *consumer, const struct weir_mark *mark)
{
    // With a stop, "caught up" only comes from a node that lacks some of the events.
    bool is_printed =
        consumer->options->prints_all_marks &&
        (mark->kind != WEIR_MARK_CAUGHT_UP || consumer->options->subscribe.stop == WEIR_STOP_NEVER);
    if (is_printed && mark_line_append(&consumer->output.buffer, consumer->weir,
                                       consumer->subscription, find_cluster(consumer), mark) != 0) {
        return out_of_memory(consumer);
    }
    if (mark->kind == WEIR_MARK_HEARTBEAT && consumer->options->says_heartbeats && !is_printed) {
        say_cursor(consumer, "heartbeat, cursor");
    } else if (mark->kind == WEIR_MARK_CAUGHT_UP &&
               consumer->options->subscribe.stop == WEIR_STOP_NOW) {
        // Only of a node that took over, and holds less than the first did: otherwise this is the
        // end.
        progress_clear(&consumer->progress);
        cli_remark(consumer->cli,
                   "this node is behind the previous one: waiting for the missing events (`weir "
                   "cluster status' shows who has them)");
        consumer->rest_due = instant_add(clock_now(), duration_ms(REST_MS));
    } else if (mark->kind == WEIR_MARK_CAUGHT_UP) {
        bool is_first = !consumer->has_caught_up && !consumer->options->has_printed;
        consumer->has_caught_up = true;
        if (consumer->cli->connection.is_verbose) {
            say_cursor(consumer, "caught up, cursor");
        }
        return is_first && consumer->printed == 0 ? on_nothing_there(consumer) : STEP_ON;
    } else if (mark->kind == WEIR_MARK_FRONTIER) {
        return print_frontier(consumer, mark->at);
    } else if (mark->kind == WEIR_MARK_WAITING) {
        say_waiting(consumer, mark->at.actor);
    } else if (mark->kind == WEIR_MARK_GONE &&
               (mark->gone->has_others || !is_left_out(consumer, mark->gone->names))) {
        progress_clear(&consumer->progress);
        gone_say(mark->gone, &consumer->gone_said);
    }
    return STEP_ON;
}

static bool is_complete(const struct consumer *consumer)
{
    uint64_t limit = consumer->options->subscribe.limit;
    return limit > 0 && consumer->printed >= limit;
}

static enum step on_disconnected(struct consumer *consumer,
                                 const struct weir_connection *connection)
{
    enum step step = flush(consumer);
    if (step != STEP_ON) {
        return step;
    }
    if (is_complete(consumer)) {
        return done(consumer, STATUS_OK);
    }
    if (consumer->options->reconnects) {
        progress_clear(&consumer->progress);
        losses_say(&consumer->losses, consumer->cli, connection);
    }
    return STEP_ON;
}

// Who names nothing gets what his token may read. `reads` has one entry per line.
static void say_what_is_read(const struct consumer *consumer, const char *reads)
{
    char text[512];
    size_t length = 0;
    for (; *reads && length + 3 < sizeof text; reads++) {
        text[length++] = *reads == '\n' ? ',' : *reads;
        if (*reads == '\n') {
            text[length++] = ' ';
        }
    }
    cli_remark(consumer->cli, "without -n, these are the events that your token may read: %.*s%s",
               (int)length, text, *reads ? "..." : "");
}

static enum step on_subscribed(struct consumer *consumer, const char *reads)
{
    const struct consumer_options *options = consumer->options;
    if (options->check_reads) {
        progress_clear(&consumer->progress);
        int status = options->check_reads(options->context, reads, &consumer->output.buffer);
        if (status != 0) {
            return done(consumer, status);
        }
    }
    // After a new connection, the token in the file may be another one, with other rights.
    if (reads && (!consumer->has_said_reads || consumer->cli->connection.token_file)) {
        say_what_is_read(consumer, reads);
        consumer->has_said_reads = true;
    }
    consumer->rest_due = INSTANT_NEVER; // this node says whether it has the rest
    consumer->rest_ticket = 0;
    if (consumer->losses.is_lost) {
        say_cursor(consumer, "connected again, continuing after");
        consumer->losses.is_lost = false;
    } else if (consumer->cli->connection.is_verbose) {
        say_cursor(consumer, "subscribed, starting after");
    }
    return STEP_ON;
}

// A node that does not hold all of the cursor sends nothing that it has already, and so perhaps
// nothing at all. Any question can wait for a cursor: this one asks for an event.
static int ask_for_start(struct consumer *consumer, const struct weir_subscribe_options *subscribe)
{
    const struct weir_request_options options = {.size = sizeof options,
                                                 .after = subscribe->start_cursor,
                                                 .after_timeout_ms = START_TIMEOUT_MS};
    const struct weir_id any = {.counter = 1, .actor = 1};
    return subscribe->start == WEIR_START_CURSOR
               ? weir_get(consumer->weir, any, &options, &consumer->start_ticket)
               : 0;
}

static enum step ask_for_rest(struct consumer *consumer)
{
    const struct weir_cluster_action action = {.size = sizeof action, .kind = WEIR_CLUSTER_STATUS};
    consumer->rest_due = INSTANT_NEVER;
    int err = weir_cluster(consumer->weir, &action, NULL, &consumer->rest_ticket);
    return err == 0 ? STEP_ON : done(consumer, cli_failed(consumer->weir, err));
}

// Nothing but what a member has that the node can reach will ever come.
static enum step on_rest(struct consumer *consumer, const struct weir_result *result)
{
    const struct weir_member *row;
    bool is_coming = result->err != 0 && result->err != WEIR_ERR_UNSUPPORTED; // it cannot say now
    consumer->rest_ticket = 0;
    while (weir_result_member(result, &row) == 0) {
        is_coming |= row->claimed > row->held;
    }
    if (is_coming) {
        consumer->rest_due = instant_add(clock_now(), duration_ms(REST_MS));
        return STEP_ON;
    }
    enum step step = flush(consumer);
    if (step == STEP_ON) {
        progress_clear(&consumer->progress);
        cli_say("events are missing: the node that is gone held more, and no member that can be "
                "reached has the rest. Start the missing member again (`weir cluster status' names "
                "it), or consume again to end with what is left");
        step = done(consumer, STATUS_TIMED_OUT);
    }
    return step;
}

static void on_result(struct consumer *consumer, const struct weir_result *result)
{
    const struct weir_event *event;
    if (result->ticket == consumer->match_ticket) {
        consumer->match_ticket = 0;
        if (result->err == 0 && weir_result_event(result, &event) == WEIR_NOTHING) {
            say_nothing_matches(consumer);
        }
    }
    if (result->ticket != consumer->start_ticket) {
        return;
    }
    consumer->start_ticket = 0;
    if (result->err == WEIR_ERR_TIMEOUT && consumer->printed == 0) {
        progress_clear(&consumer->progress);
        cli_say("no events yet: the cursor is ahead of this node, which has to catch up first. If "
                "it never does, the cursor belongs to another cluster, or this one was restored "
                "from a backup");
    }
}

// A slip in a pattern looks like a day without events. Scripts know what they ask for.
static void say_nothing_printed(const struct consumer *consumer)
{
    const struct weir_subscribe_options *subscribe = &consumer->options->subscribe;
    bool is_whole = subscribe->start == WEIR_START_LAST ||
                    (subscribe->start == WEIR_START_BEGINNING && consumer->cursor.length == 0 &&
                     subscribe->number_min == 0);
    if (!consumer->options->has_printed) {
        pattern_hint(consumer->cli, subscribe->patterns, subscribe->patterns_count);
    }
    if (format_is_json(consumer->options->format) || consumer->options->has_printed ||
        !isatty(STDERR_FILENO)) {
        return;
    }
    if (subscribe->before_id.counter > 0 || subscribe->before_time_ms > 0) {
        cli_remark(consumer->cli, "no events in this range%s",
                   subscribe->patterns_count > 0 ? " match" : "");
    } else if (subscribe->patterns_count == 1) {
        cli_remark(consumer->cli, "no events%s in namespaces that match '%s'%s",
                   is_whole ? "" : " from there on", subscribe->patterns[0],
                   pattern_hint_suffix(subscribe->patterns[0], is_whole));
    } else {
        cli_remark(consumer->cli, "no events%s%s", is_whole ? "" : " from there on",
                   subscribe->patterns_count > 0 ? " match" : "");
    }
}

static enum step on_end(struct consumer *consumer, const struct weir_end *end)
{
    bool is_whole = consumer->options->is_export && end->reason == WEIR_END_REACHED;
    enum step step = is_whole ? mark_export(consumer, EXPORT_MARK_END) : STEP_ON;
    step = step == STEP_ON ? flush(consumer) : step;
    consumer->has_written_end = is_whole && step == STEP_ON;
    const struct weir_result *result;
    if (step == STEP_ON && consumer->printed == 0 && consumer->start_ticket != 0 &&
        weir_wait_result(consumer->weir, consumer->start_ticket, 2 * START_TIMEOUT_MS, &result) ==
            0) {
        on_result(consumer, result);
    }
    if (step == STEP_ON && end->reason == WEIR_END_ERROR) {
        progress_clear(&consumer->progress);
        gone_say_error(end->text);
        if (end->err == WEIR_ERR_UNSUPPORTED && consumer->options->subscribe.before_time_ms > 0) {
            cli_say("to end a read at a time, upgrade the node; or give --until an ID");
        }
        return done(consumer, cli_status(end->err));
    }
    if (step == STEP_ON && consumer->printed == 0 && !remark_on_plain(consumer)) {
        say_nothing_printed(consumer);
    }
    if (step == STEP_ON && consumer->printed > 0 && end->has_skipped_plain) {
        progress_clear(&consumer->progress);
        cli_remark(consumer->cli,
                   "the namespace has plain events, which a read by number skips: they were stored "
                   "without --expect. To see them, read without --from-number");
    }
    return step == STEP_ON ? done(consumer, STATUS_OK) : step;
}

static enum step on_notice(struct consumer *consumer, const struct weir_notice *notice)
{
    const struct consumer_options *options = consumer->options;
    if (options->observe && !options->observe(options->context, consumer->weir, notice)) {
        consumer->is_leaving = true;
        return flush(consumer) == STEP_ON ? done(consumer, CONSUMER_LEFT) : STEP_DONE;
    }
    if (notice->kind == WEIR_NOTICE_EVENT) {
        return print(consumer, notice->event);
    }
    if (notice->kind == WEIR_NOTICE_MARK) {
        return on_mark(consumer, notice->mark);
    }
    if (notice->kind == WEIR_NOTICE_END) {
        return on_end(consumer, notice->end);
    }
    if (notice->kind == WEIR_NOTICE_DISCONNECTED) {
        return on_disconnected(consumer, notice->connection);
    }
    if (notice->kind == WEIR_NOTICE_SUBSCRIBED) {
        return on_subscribed(consumer, notice->reads);
    }
    if (notice->kind == WEIR_NOTICE_RESULT) {
        if (consumer->rest_ticket != 0 && notice->result->ticket == consumer->rest_ticket) {
            return on_rest(consumer, notice->result);
        }
        on_result(consumer, notice->result);
    }
    return STEP_ON;
}

static enum step on_error(struct consumer *consumer, int err)
{
    enum step step = flush(consumer);
    if (step == STEP_ON) {
        progress_clear(&consumer->progress);
        step = done(consumer, cli_failed(consumer->weir, err));
        if (err == WEIR_ERR_FOREIGN && cursor_file_line(&consumer->file)) {
            cli_say("the cursor in %s belongs to cluster %s, and stays valid after a restore; to "
                    "start over in an unrelated cluster, delete the file",
                    consumer->file.path, consumer->start.cluster);
        }
    }
    return step;
}

static enum step on_woken(struct consumer *consumer)
{
    uint64_t tag;
    if (*consumer->cli->signal) {
        return done(consumer, cli_status_of_signal(consumer->cli));
    }
    bool has_tag = wakes_take(&consumer->wakes, &tag, 1) == 1;
    return has_tag && tag == TAG_READER ? done(consumer, STATUS_OK) : STEP_ON;
}

static void follow(struct consumer *consumer)
{
    enum step step = STEP_ON;
    while (step == STEP_ON) {
        const struct weir_notice *notice;
        int outcome = weir_next(consumer->weir, &notice);
        if (outcome == WEIR_NOTHING) {
            step = flush(consumer);
            if (step != STEP_ON) {
                return;
            }
            struct instant due = instant_earlier(consumer->file_due, consumer->rest_due);
            outcome = weir_wait_next(consumer->weir, clock_timeout_ms(due), &notice);
        }
        if (outcome == 0) {
            step = on_notice(consumer, notice);
        } else if (outcome < 0) {
            step = on_error(consumer, outcome);
        }
        if (step == STEP_ON && instant_reached(consumer->rest_due, clock_now())) {
            step = ask_for_rest(consumer);
        }
        if (step == STEP_ON && (outcome == WEIR_WOKEN || *consumer->cli->signal)) {
            step = on_woken(consumer);
        }
    }
}

// A wait also ends when the reader of standard output has gone, which is not a failure.
static int unless_reader_left(const struct consumer *consumer, int status)
{
    return status < STATUS_SIGNAL || *consumer->cli->signal ? status : STATUS_OK;
}

static int consume(struct consumer *consumer)
{
    struct weir_subscribe_options options = consumer->options->subscribe;
    options.size = sizeof options;
    weir_set_dots(consumer->weir, consumer->options->dots);
    struct read_options *read = consumer->options->read;
    if (read) {
        int status = read_options_await(read, consumer->cli, consumer->weir);
        if (status != 0) {
            return unless_reader_left(consumer, status);
        }
        options.after = read->after.cursor;
        options.after_timeout_ms = read->after.timeout_ms;
    }
    if (consumer->options->subscribe.start == WEIR_START_CURSOR || consumer->cursor.length > 0) {
        options.start = WEIR_START_CURSOR;
        options.start_cursor = (const char *)consumer->start.next.data;
    }
    int start_status = read_start_await_id(consumer->cli, consumer->weir, &options, true);
    if (start_status == 0 && consumer->options->ends_at_final) {
        start_status = read_start_check_beginning(consumer->cli, consumer->weir, &options);
    }
    if (start_status != 0) {
        return unless_reader_left(consumer, start_status);
    }
    int err = weir_subscribe(consumer->weir, &options, &consumer->subscription);
    if (err != 0 || (err = ask_for_start(consumer, &options)) != 0) {
        return cli_failed(consumer->weir, err);
    }
    follow(consumer);
    // A signal may have come with events not written yet. A second one does not wait for a reader.
    int status = consumer->status;
    progress_clear(&consumer->progress);
    if (status > STATUS_SIGNAL && consumer->output.buffer.length > 0) {
        (void)!flush(consumer);
    }
    return write_cursor(consumer) == STEP_ON ? status : consumer->status;
}

static int open_wakes(struct consumer *consumer)
{
    if (wakes_open(&consumer->wakes) != 0 ||
        wakes_add(&consumer->wakes, consumer->cli->wake_fd, false, TAG_SIGNAL) != 0 ||
        wakes_add_reader(&consumer->wakes, TAG_READER) != 0) {
        cli_say("cannot watch standard output: %s", strerror(errno));
        return STATUS_FAILURE;
    }
    return 0;
}

void consumer_warn_if_bare(const char *path, const char *line)
{
    if (line[0] == '@' && line[1] != '\0') {
        cli_say("warning: %s names no cluster, so it is taken to be of this one; going on after %s",
                path, line);
    }
}

// Only the first connection can lead into a restored cluster: libweir then stays in its cluster.
static int open_weir(struct consumer *consumer)
{
    struct cli woken = *consumer->cli;
    woken.wake_fd = consumer->wakes.fd;
    const struct weir_options options = {
        .reconnect = consumer->options->reconnects ? WEIR_RECONNECT_LATER : WEIR_RECONNECT_NEVER,
        .silence_ms = group_member_silence_ms(consumer->options->subscribe.heartbeat_ms),
        .cluster = consumer->options->cluster,
    };
    const struct consumer_options *given = consumer->options;
    const char *line = cursor_file_line(&consumer->file);
    const char *start = given->subscribe.start_cursor ? given->subscribe.start_cursor : "@";
    const struct saved_position saved = {line ? line : start};
    int status = ancestry_open(&woken, &options, -1, saved, &consumer->weir, &consumer->start);
    if (status == 0) {
        status = ancestry_accept(&woken, &consumer->start,
                                 line ? given->cursor_file : given->start_label, saved.cursor,
                                 consumer_on_loss(given));
    }
    if (status != 0 || !line) {
        return unless_reader_left(consumer, status);
    }
    consumer_warn_if_bare(given->cursor_file, line);
    const struct buffer *next = &consumer->start.next;
    if (buffer_append(&consumer->cursor, bytes_of(next->data, next->length + 1)) != 0) {
        return cli_fail(ERR_MEMORY, NULL);
    }
    consumer->cursor.length--;
    return write_cursor(consumer) == STEP_ON ? 0 : consumer->status;
}

int consumer_run(const struct cli *cli, const struct consumer_options *options)
{
    struct consumer consumer = {
        .cli = cli, .options = options, .file_due = INSTANT_NEVER, .rest_due = INSTANT_NEVER};
    struct reason reason = {0};
    struct stat output;
    consumer.tracks_pipe =
        options->cursor_file && fstat(STDOUT_FILENO, &output) == 0 && S_ISFIFO(output.st_mode);
    output_init(&consumer.output, cli->signal);
    progress_init(&consumer.progress, cli->connection.is_quiet || consumer.output.is_terminal,
                  clock_now());
    consumer.progress.expected = options->expected;
    int status = open_wakes(&consumer);
    int outcome = cursor_file_open(&consumer.file, options->cursor_file, &reason);
    if (outcome < 0) {
        cli_say("%s", reason.text);
        status = outcome == ERR_INVALID ? STATUS_USAGE : STATUS_FAILURE;
    }
    status = status != 0 ? status : open_weir(&consumer);
    if (status == 0 && consumer.weir) {
        status = consume(&consumer);
    }
    if (status == 0 && (options->is_export || options->ends_at_final) &&
        !consumer.has_written_end) {
        cli_say("the %s is not complete: the reader of standard output has gone",
                options->is_export ? "export" : "content");
        status = STATUS_FAILURE;
    }
    if (options->printed_out) {
        *options->printed_out = consumer.printed;
    }
    weir_free(consumer.weir);
    ancestry_deinit(&consumer.start);
    wakes_close(&consumer.wakes);
    cursor_file_close(&consumer.file);
    buffer_deinit(&consumer.cursor);
    output_deinit(&consumer.output);
    return status;
}
