// `weir timers`: lists, shows and cancels timers. A list is printed page by page, as it comes.
//
// A cancel must name the timer's namespace, so the timer is looked up first. A barrier comes before
// all lookups: "not waiting" must not be the answer of a node that merely lags.

#include <stdlib.h>

#include "client-cli/common/command.h"
#include "client-cli/common/option_values.h"
#include "client-cli/common/pattern_hint.h"
#include "client-cli/common/read_options.h"
#include "client-cli/common/status_text.h"
#include "client-cli/common/views.h"
#include "proto/model/requests/error_text.h"
#include "proto/text/calendar.h"

enum { LEADER_TIMEOUT_MS = 6000 }; // lets it hear "no leader" from two nodes

enum { ACTION_LIST, ACTION_SHOW, ACTION_CANCEL };

struct options {
    int action;
    enum format format;
    const char *pattern;
    struct weir_id *ids; // has room for all arguments
    size_t ids_count;
    struct read_options read;
};

static const struct action actions[] = {
    [ACTION_LIST] = {"list", "[-n PATTERN]", "list the waiting timers, by due time"},
    [ACTION_SHOW] = {"show", "ID", "print a waiting timer with its event"},
    [ACTION_CANCEL] = {"cancel", "ID...", "cancel timers, so that their events never appear"},
    {0},
};

static void add_id(void *input, const char *text, struct option_parser *parser)
{
    struct options *options = input;
    if (parser->action == ACTION_LIST) {
        option_refuse(parser, "unexpected argument '%s': give a pattern with -n", text);
    }
    if (parser->action == ACTION_SHOW && options->ids_count > 0) {
        option_refuse(parser, "unexpected argument '%s': show takes one id", text);
    }
    options->ids[options->ids_count++] = option_id(text, parser);
}

static void set_pattern(void *input, const char *text, struct option_parser *parser)
{
    struct options *options = input;
    options->pattern = option_pattern(text, parser);
}

static void check_together(void *input, struct option_parser *parser)
{
    struct options *options = input;
    options->action = parser->action;
    if (options->action != ACTION_LIST && options->ids_count == 0) {
        option_refuse(parser, "%s: missing id", parser->action_name);
    }
}

static const struct option_row rows[] = {
    {"namespace", 'n', "PATTERN", NULL, "Only the timers of namespaces that match",
     .set = set_pattern, .complete = COMPLETE_NAMESPACE, .actions = FOR(ACTION_LIST),
     .is_once = true, .is_usual = true},
    {0},
};

static const struct syntax timers_syntax = {
    .options = {rows, check_together},
    .uses = {{&report_option_set, offsetof(struct options, format)},
             {&after_option_set, offsetof(struct options, read.after),
              FOR(ACTION_LIST) | FOR(ACTION_SHOW)},
             {&read_option_set, offsetof(struct options, read),
              FOR(ACTION_LIST) | FOR(ACTION_SHOW)}},
    .actions = actions,
    .operand = add_id,
    .description = "List, show and cancel the timers that `weir produce --delay' or --at has set.",
    .notes = "Cancelling needs a majority of the nodes, and the right to produce to the timer's "
             "namespace. Exit status 10 means that a timer was not waiting: it has fired, was "
             "erased, or is unknown. A list in JSON has at most 1 KiB of each event's data.",
    .examples = {"weir timers list -n '/orders/**'", "weir timers show 1042.2",
                 "weir timers cancel 1042.2", "weir timers list -o json | jq -r .due"},
};

// --- Listing and showing -----------------------------------------------------------------------

static int print_row(struct output *output, const struct weir_timer *timer)
{
    char id[WEIR_ID_TEXT_SIZE];
    char due[TIMESTAMP_TEXT_LENGTH + 1];
    weir_id_format(timer->event->id, id);
    timestamp_format(timer->due_ms, due);
    if (output_text(output, "%s  %s  ", id, due) != 0 ||
        status_append_plain(&output->buffer, timer->event->name) != 0) {
        return ERR_MEMORY;
    }
    return output_text(output, "\n");
}

// Sets `from` for the next page, or empties it. Returns an error, or the outcome of flushing.
static int print_page(const struct options *options, struct output *output,
                      const struct weir_result *page, struct buffer *from, uint64_t *count)
{
    const struct weir_timer *timer;
    int outcome;
    while ((outcome = weir_result_timer(page, &timer)) == 0) {
        outcome = options->format == FORMAT_JSON ? print_timer(output, FORMAT_JSON, timer)
                                                 : print_row(output, timer);
        if (outcome != 0) {
            break;
        }
        ++*count;
    }
    struct weir_bytes next;
    buffer_clear(from);
    if (outcome == WEIR_NOTHING && weir_result_timers_next(page, &next) == 0) {
        outcome = buffer_append(from, bytes_from(next));
    }
    if (outcome < 0) {
        cli_say("%s", err_text(outcome));
        return outcome;
    }
    return output_flush(output);
}

static int list_timers(const struct cli *cli, const struct options *options, struct weir *weir,
                       struct output *output)
{
    const struct weir_request_options request = after_options_request(&options->read.after);
    if (options->format == FORMAT_HUMAN &&
        output_text(output, "%-*s  %-*s  NAMESPACE\n", WEIR_ID_TEXT_SIZE - 1, "ID",
                    TIMESTAMP_TEXT_LENGTH, "DUE") != 0) {
        return cli_fail(ERR_MEMORY, NULL);
    }
    struct buffer from = {0};
    uint64_t count = 0;
    int outcome = 0;
    int status;
    do {
        const struct weir_result *page;
        uint64_t ticket = 0;
        int err = weir_timers_list(weir, options->pattern, bytes_to(buffer_bytes(&from)), &request,
                                   &ticket);
        status = cli_result(cli, weir, err, ticket, &page);
        if (status == 0) {
            outcome = print_page(options, output, page, &from, &count);
        }
    } while (status == 0 && outcome == 0 && from.length > 0);
    buffer_deinit(&from);
    if (status == 0 && outcome == 0 && count == 0 && options->pattern) {
        pattern_hint(cli, &options->pattern, 1);
    }
    return outcome == OUTPUT_INTERRUPTED ? cli_status_of_signal(cli)
           : outcome < 0                 ? STATUS_FAILURE
                                         : status;
}

static int show_timer(const struct cli *cli, const struct options *options, struct weir *weir,
                      struct output *output)
{
    const struct weir_request_options request = after_options_request(&options->read.after);
    const struct weir_result *result;
    const struct weir_timer *timer;
    uint64_t ticket = 0;
    int err = weir_timers_show(weir, options->ids[0], &request, &ticket);
    int status = cli_result(cli, weir, err, ticket, &result);
    if (status != 0) {
        return status;
    }
    if (weir_result_timer(result, &timer) != 0) {
        return cli_fail(ERR_CORRUPT, NULL);
    }
    if (timer->is_cancelled) {
        cli_say("that timer was cancelled");
        return STATUS_NOT_FOUND;
    }
    if (timer->is_cut) {
        cli_remark(cli, "this token may not read that namespace, so the event is not shown");
    }
    return output_end(output, print_timer(output, options->format, timer));
}

// --- Cancelling --------------------------------------------------------------------------------

static int submit_cancel(const struct cli *cli, struct weir *weir, const struct weir_event *timer,
                         bool *is_cancelled_out)
{
    char name[NAMESPACE_BYTES_MAX + 1] = "";
    if (timer->name.length > NAMESPACE_BYTES_MAX) {
        return cli_fail(ERR_CORRUPT, NULL);
    }
    memcpy(name, timer->name.data, timer->name.length);
    const struct weir_produce_options how = {.size = sizeof how, .timeout_ms = LEADER_TIMEOUT_MS};
    struct weir_produced produced;
    uint64_t ticket;
    int outcome = weir_timers_cancel(weir, name, timer->id, &how, &ticket);
    if (outcome != 0) {
        return cli_failed(weir, outcome);
    }
    outcome = weir_wait_produced(weir, ticket, -1, &produced);
    if (outcome != 0 || produced.err == WEIR_ERR_UNKNOWN) {
        int status = outcome != 0 ? cli_waited(cli, weir, outcome) : STATUS_FAILURE;
        cli_say("no answer came, so the timer may or may not be cancelled: repeat the command");
        return status;
    }
    if (produced.err != 0) {
        cli_say("this cancel has failed, so a waiting timer will still fire unless an earlier "
                "cancel takes effect: %s",
                error_text_without_outcome(produced.text));
        return produced.err == WEIR_ERR_BUSY ? STATUS_TIMED_OUT : cli_status(produced.err);
    }
    *is_cancelled_out = produced.parts[0].removed > 0;
    return 0;
}

// Returns 0 also if the timer was not waiting.
static int cancel_timer(const struct cli *cli, const struct options *options, struct weir *weir,
                        struct weir_id id, bool *is_cancelled_out)
{
    const struct weir_request_options request = after_options_request(&options->read.after);
    const struct weir_result *result;
    const struct weir_timer *timer;
    uint64_t ticket = 0;
    int err = weir_timers_show(weir, id, &request, &ticket);
    int status = cli_answer(cli, weir, err, ticket, &result);
    *is_cancelled_out = false;
    if (status != 0 || result->err == WEIR_ERR_NOT_FOUND) {
        return status;
    }
    if (result->err != 0) {
        return cli_fail(result->err, result->text);
    }
    if (weir_result_timer(result, &timer) != 0) {
        return cli_fail(ERR_CORRUPT, NULL);
    }
    return submit_cancel(cli, weir, timer->event, is_cancelled_out);
}

static int cancel_timers(const struct cli *cli, const struct options *options, struct weir *weir,
                         struct output *output)
{
    bool are_all_cancelled = true;
    for (size_t i = 0; i < options->ids_count; i++) {
        bool is_cancelled;
        int status = cancel_timer(cli, options, weir, options->ids[i], &is_cancelled);
        if (status != 0) {
            return status;
        }
        char id[WEIR_ID_TEXT_SIZE];
        int err = 0;
        weir_id_format(options->ids[i], id);
        if (options->format == FORMAT_JSON) {
            err = output_text(output, "{\"id\":\"%s\",\"cancelled\":%s}\n", id,
                              is_cancelled ? "true" : "false");
        } else if (!is_cancelled) {
            cli_say("timer %s is not waiting: it has fired, was erased, or is unknown", id);
        } else if (!cli->connection.is_quiet) {
            err = output_text(output, "cancelled timer %s\n", id);
        }
        status = output_end(output, err);
        if (status != 0) {
            return status;
        }
        are_all_cancelled &= is_cancelled;
    }
    return are_all_cancelled ? STATUS_OK : STATUS_CONFLICT;
}

// --- The command -------------------------------------------------------------------------------

static int run_action(const struct cli *cli, struct options *options)
{
    bool is_cancel = options->action == ACTION_CANCEL;
    struct weir *weir;
    int status = cli_open(cli, is_cancel ? WEIR_RECONNECT_LATER : WEIR_RECONNECT_NEVER, 0, &weir);
    if (status != 0) {
        return status;
    }
    struct output output;
    output_init(&output, cli->signal);
    options->read.is_linearizable |= is_cancel;
    status = read_options_await(&options->read, cli, weir);
    if (status == 0) {
        status = is_cancel                        ? cancel_timers(cli, options, weir, &output)
                 : options->action == ACTION_SHOW ? show_timer(cli, options, weir, &output)
                                                  : list_timers(cli, options, weir, &output);
    } else if (is_cancel) {
        cli_say("nothing was cancelled, so the timers may still fire: repeat the command");
    }
    output_deinit(&output);
    weir_free(weir);
    return status;
}

static int run_timers(struct cli *cli, int argc, char **argv)
{
    struct options options = {.ids = calloc((size_t)argc, sizeof *options.ids)};
    if (!options.ids) {
        return cli_fail(ERR_MEMORY, NULL);
    }
    command_parse(&command_timers, cli, argc, argv, &options);
    int status = run_action(cli, &options);
    read_options_deinit(&options.read);
    free(options.ids);
    return status;
}

const struct command command_timers = {
    .name = "timers",
    .summary = "list and cancel events that wait to appear",
    .task = TASK_WRITE,
    .syntax = &timers_syntax,
    .run = run_timers,
};
