// Durable subscriptions as a whole: what there are, how far each is, and changing them.

#include <inttypes.h>
#include <string.h>

#include "client-cli/common/administrator.h"
#include "client-cli/common/after_options.h"
#include "client-cli/common/ambiguous_id.h"
#include "client-cli/common/cell.h"
#include "client-cli/common/command.h"
#include "client-cli/common/confirm.h"
#include "client-cli/common/option_values.h"
#include "client-cli/common/print_event.h"
#include "client-cli/subscriptions/change.h"
#include "client-cli/subscriptions/definition_found.h"
#include "client-cli/subscriptions/definition_options.h"
#include "client-cli/subscriptions/replay.h"
#include "client-cli/subscriptions/replay_count.h"
#include "client-cli/subscriptions/subscriptions_print.h"
#include "client-cli/subscriptions/unpark.h"
#include "proto/model/reading/opaque_cursor.h"
#include "proto/text/rate.h"

enum { QUESTION_LENGTH = 512, SHOWN_AT_ONCE = 64, STATUS_WAIT_MS = 2000 };

enum action_kind {
    ACTION_LIST,
    ACTION_SHOW,
    ACTION_CREATE,
    ACTION_SET,
    ACTION_RESET,
    ACTION_REPLAY,
    ACTION_DELETE,
    ACTION_RETRY,
    ACTION_DISCARD,
};

struct options {
    struct definition_options definition;
    struct after_options after;
    enum format format;
    enum action_kind action;
    const char *name;
    struct buffer ids; // of retry and discard: struct weir_id
    bool is_sure;
    struct replay_options replay;
    bool is_dry_run;
    struct weir_tuning pacing;
    struct cli_peer peer;
};

static const struct action actions[] = {
    [ACTION_LIST] = {"list", "", "list all subscriptions, and how far behind each one is"},
    [ACTION_SHOW] = {"show", "NAME", "show a subscription in detail",
                     .complete = COMPLETE_SUBSCRIPTION},
    [ACTION_CREATE] =
        {"create", "NAME", "create a subscription",
         "`consume --subscription' and `exec' create their subscription by themselves."},
    [ACTION_SET] = {"set", "NAME OPTION...",
                    "pause, resume, limit the rate, or change other options",
                    "set changes only the given options. The position, the consumers and the "
                    "attempts so far stay.",
                    .complete = COMPLETE_SUBSCRIPTION},
    [ACTION_RESET] = {"reset", "NAME --from WHERE|--since TIME",
                      "move a subscription and its consumers to another start",
                      "reset asks first if a policy would remove the jobs that it skips.",
                      .complete = COMPLETE_SUBSCRIPTION},
    [ACTION_REPLAY] =
        {"replay", "NAME [--dry-run] [--limit N]",
         "produce parked events again, as new events for EVERY reader",
         "replay stores the events in their old namespaces, with the attribute replay_of, "
         "even if a policy or Redis' DEL has removed the originals. Events that were "
         "replayed before are left out. With tokens, it is only for administrators.",
         .complete = COMPLETE_SUBSCRIPTION},
    [ACTION_DELETE] = {"delete", "NAME [--dry-run] [--yes]",
                       "delete a subscription and its position, and stop its consumers",
                       .complete = COMPLETE_SUBSCRIPTION},
    [ACTION_RETRY] =
        {"retry", "NAME [ID...]", "give parked events back to this subscription only",
         "retry gives the events fresh attempts and the attribute retry_of, even if a policy or "
         "Redis' "
         "DEL has removed the originals. An ID names a parked event or its original (exit status 5 "
         "if it is not parked); without IDs, all are retried. " ADMINISTRATOR_HELP,
         .complete = COMPLETE_SUBSCRIPTION},
    [ACTION_DISCARD] = {"discard", "NAME [ID...] [--yes]",
                        "drop parked events; without IDs, all of them",
                        "discard takes the same IDs as retry. " ADMINISTRATOR_HELP,
                        .complete = COMPLETE_SUBSCRIPTION},
    {0},
};

static bool is_about_parked(const struct options *options)
{
    return options->action == ACTION_RETRY || options->action == ACTION_DISCARD;
}

static bool is_change(const struct options *options)
{
    return options->action == ACTION_CREATE || options->action == ACTION_RESET ||
           options->action == ACTION_DELETE || options->action == ACTION_SET;
}

static void add_id(struct options *options, const char *text, struct option_parser *parser)
{
    struct weir_id id;
    struct weir_reason reason = {0};
    if (weir_id_parse(text, &id, &reason) != 0) {
        option_refuse(parser, "%s", reason.text);
    } else if (buffer_append(&options->ids, bytes_of(&id, sizeof id)) != 0) {
        argp_failure(parser->state, STATUS_FAILURE, 0, "out of memory");
    }
}

static void set_word(void *input, const char *text, struct option_parser *parser)
{
    struct options *options = input;
    if (parser->action != ACTION_LIST && !options->name) {
        options->name = text;
    } else if (parser->action == ACTION_RETRY || parser->action == ACTION_DISCARD) {
        add_id(options, text, parser);
    } else {
        option_refuse(parser, "unexpected argument '%s'", text);
    }
}

static void check_together(void *input, struct option_parser *parser)
{
    struct options *options = input;
    options->action = (enum action_kind)parser->action;
    const struct definition_options *definition = &options->definition;
    if (options->action != ACTION_LIST && !options->name) {
        option_refuse(parser, "%s: missing name of the subscription", parser->action_name);
    }
    if (options->action == ACTION_SET && !option_given(parser, &tuning_group) &&
        options->pacing.pause == 0 && options->pacing.rate_events == 0) {
        option_refuse(parser, "set: missing option: --attempts, --ack-wait, --concurrency, "
                              "--retry-delay, --retry-delay-max, --pause, --resume or --rate");
    }
    if (options->action == ACTION_RESET && !definition->start) {
        option_refuse(parser,
                      "reset: missing new start: --from, --from-number, --start-after or --since");
    }
}

static void choose_pause(struct options *options, enum weir_pause pause,
                         struct option_parser *parser)
{
    if (options->pacing.pause != 0 && options->pacing.pause != pause) {
        option_refuse(parser, "--pause and --resume cannot be combined");
    }
    options->pacing.pause = pause;
}

static void set_pause(void *input, const char *text, struct option_parser *parser)
{
    choose_pause(input, WEIR_PAUSE, parser);
}

static void set_resume(void *input, const char *text, struct option_parser *parser)
{
    choose_pause(input, WEIR_RESUME, parser);
}

static void set_rate(void *input, const char *text, struct option_parser *parser)
{
    struct options *options = input;
    struct rate rate = {0};
    if (!rate_parse(bytes_of_text(text), &rate)) {
        option_refuse(parser, "--rate: '%s': " RATE_FORM_TEXT, text);
    }
    options->pacing.rate_events = rate.events > 0 ? rate.events : WEIR_NO_RATE;
    options->pacing.rate_period_ms = rate.period_ms;
}

static const struct option_row rows[] = {
    {"yes", 0, NULL, NULL, "Do not ask for confirmation", AS_FLAG(struct options, is_sure),
     .actions = FOR(ACTION_CREATE) | FOR(ACTION_RESET) | FOR(ACTION_DELETE) | FOR(ACTION_DISCARD),
     .is_usual = true},
    {"dry-run", 0, NULL, NULL,
     "Only show the effect. That is the number of unfinished jobs that would be skipped, or the "
     "events that replay would put back",
     AS_FLAG(struct options, is_dry_run),
     .actions = FOR(ACTION_CREATE) | FOR(ACTION_RESET) | FOR(ACTION_REPLAY) | FOR(ACTION_DELETE),
     .is_usual = true},
    {"limit", 'l', "N", NULL, "Put back at most N events",
     AS_NUMBER(struct options, replay.limit, 1, INT64_MAX), .actions = FOR(ACTION_REPLAY),
     .is_usual = true},
    {"pause", 0, NULL, NULL,
     "Deliver no more events; workers stay, and finish the jobs that they have", .set = set_pause,
     .actions = FOR(ACTION_SET)},
    {"resume", 0, NULL, NULL, "Deliver events again", .set = set_resume,
     .actions = FOR(ACTION_SET)},
    {"rate", 0, "N/PERIOD", NULL,
     "Deliver at most N events in each period to all workers together: 100/1s, "
     "5/m; none removes the limit",
     .set = set_rate, .actions = FOR(ACTION_CREATE) | FOR(ACTION_SET)},
    {0},
};

static const struct syntax subscriptions_syntax = {
    .options = {rows, check_together},
    .uses = {{&report_option_set, offsetof(struct options, format)},
             {&start_option_set, offsetof(struct options, definition),
              .actions = FOR(ACTION_CREATE) | FOR(ACTION_RESET)},
             {&selection_option_set, offsetof(struct options, definition),
              .actions = FOR(ACTION_CREATE)},
             {&sharing_option_set, offsetof(struct options, definition),
              .actions = FOR(ACTION_CREATE)},
             {&tuning_option_set, offsetof(struct options, definition),
              .actions = FOR(ACTION_CREATE) | FOR(ACTION_SET)},
             {&backoff_option_set, offsetof(struct options, definition),
              .actions = FOR(ACTION_CREATE) | FOR(ACTION_SET)},
             {&after_option_set, offsetof(struct options, after)}},
    .actions = actions,
    .operand = set_word,
    .description = "Manage durable subscriptions, whose position the cluster keeps.",
    .examples = {"weir subscriptions list",
                 "weir subscriptions create mail -n '/orders/**' --group-key 2 --retry-delay 1s",
                 "weir subscriptions show mail -o json | jq .lag_events",
                 "weir subscriptions set mail --attempts 5 --retry-delay 10s",
                 "weir subscriptions set mail --rate 100/1s",
                 "weir subscriptions reset mail --since 1h", "weir subscriptions retry mail",
                 "weir subscriptions retry mail 1042.1", "weir subscriptions discard mail",
                 "weir subscriptions replay mail --dry-run", "weir subscriptions delete mail"},
};

// What flushing has said, as an exit status; -1: go on.
static int status_of_flush(const struct cli *cli, int outcome)
{
    return outcome == 0                    ? -1
           : outcome == OUTPUT_CLOSED      ? STATUS_OK
           : outcome == OUTPUT_INTERRUPTED ? cli_status_of_signal(cli)
                                           : STATUS_FAILURE;
}

// A position has passed the names that the subscription skips. So its cursor states that rule, or a
// subscription that starts there would count their jobs as done.
static int format_position(const struct weir_subscription_row *row, const char *cluster,
                           struct buffer *out)
{
    if (!row->skips_leading_dots) {
        return cursor_to_opaque(row->cursor, cluster, out);
    }
    struct version_vector vector = {0};
    struct buffer rule = {0};
    struct buffer text = {0};
    int err = cursor_parse_any(row->cursor, &vector, NULL, NULL);
    err = err != 0 ? err : accounted_set_dots(&rule, DOTS_SKIPPED);
    err = err != 0 ? err : cursor_format(0, &vector, buffer_bytes(&rule), &text);
    err = err != 0 ? err : buffer_append(&text, bytes_of("", 1));
    err = err != 0 ? err : cursor_to_opaque((const char *)text.data, cluster, out);
    buffer_deinit(&text);
    buffer_deinit(&rule);
    version_vector_deinit(&vector);
    return err;
}

static int print_row(struct output *output, const struct options *options,
                     const struct weir_subscription_row *row, const struct weir_result *result,
                     const char *parked)
{
    bool is_list = options->action == ACTION_LIST;
    if (is_list && options->format != FORMAT_JSON) {
        return subscriptions_print_line(output, row, parked);
    }
    struct buffer cursor = {0};
    struct buffer up_to = {0};
    struct weir_subscription_row shown = *row;
    struct weir_gone gone;
    int err = format_position(row, options->peer.cluster, &cursor);
    shown.cursor = (const char *)cursor.data;
    if (err == 0 && row->gone && options->format == FORMAT_JSON) {
        gone = *row->gone;
        err = cursor_to_opaque(gone.up_to, options->peer.cluster, &up_to);
        gone.up_to = (const char *)up_to.data;
        shown.gone = &gone;
    }
    if (err == 0) {
        err = options->format == FORMAT_JSON
                  ? subscriptions_print_json(output, &shown, is_list ? NULL : result)
                  : subscriptions_print_whole(output, &shown, result);
    }
    buffer_deinit(&up_to);
    buffer_deinit(&cursor);
    return err;
}

// Prints the rows of a result. `parked` is for a line of the list. 0 or ERR_*, after saying so.
static int print_rows(const struct options *options, struct output *output,
                      const struct weir_result *result, const char *parked)
{
    const struct weir_subscription_row *row;
    int outcome;
    while ((outcome = weir_result_subscription(result, &row)) == 0) {
        int err = print_row(output, options, row, result, parked);
        if (err != 0) {
            cli_say("%s", err_text(err));
            return err;
        }
    }
    if (outcome < 0) {
        cli_say("%s", weir_err_text(outcome));
    }
    return outcome < 0 ? outcome : 0;
}

// Names behind each other, each with its zero. 0 or ERR_*.
static int keep_names(const struct weir_result *result, struct buffer *names)
{
    const struct weir_subscription_row *row;
    int outcome;
    buffer_clear(names);
    while ((outcome = weir_result_subscription(result, &row)) == 0) {
        int err = buffer_append(names, bytes_of(row->name.data, row->name.length));
        err = err != 0 ? err : buffer_append(names, bytes_of("", 1));
        if (err != 0) {
            return err;
        }
    }
    return outcome < 0 ? outcome : 0;
}

struct row_tickets {
    uint64_t subscription;
    uint64_t follower; // 0 for JSON, whose `parked` is the coordinator's counter
};

// Asks for the first of them, up to SHOWN_AT_ONCE, and takes them off. Returns how many, or the
// library's error.
static int ask_for_some(struct weir *weir, enum format format, struct bytes *names,
                        struct row_tickets tickets[SHOWN_AT_ONCE])
{
    const struct weir_request_options how = {.size = sizeof how};
    int count = 0;
    while (names->length > 0 && count < SHOWN_AT_ONCE) {
        const char *name = (const char *)names->data;
        tickets[count] = (struct row_tickets){0};
        int err = weir_subscriptions_show(weir, name, &how, &tickets[count].subscription);
        if (err == 0 && format == FORMAT_HUMAN) {
            err = weir_followers_show(weir, name, &how, &tickets[count].follower);
        }
        if (err != 0) {
            return err;
        }
        size_t taken = strlen(name) + 1;
        *names = bytes_of(names->data + taken, names->length - taken);
        count++;
    }
    return count;
}

// The jobs that are parked now.
static struct cell wait_for_parked(struct weir *weir, uint64_t ticket)
{
    const struct weir_result *result;
    const struct weir_follower *row;
    if (ticket == 0 || weir_wait_result(weir, ticket, -1, &result) != 0 || result->err != 0 ||
        weir_result_follower(result, &row) != 0) {
        return cell_of_count(CELL_UNKNOWN, false);
    }
    return cell_of_count(row->parked, row->is_parked_partial);
}

// -1: go on.
static int list_one(const struct cli *cli, const struct options *options, struct weir *weir,
                    struct row_tickets tickets, struct output *output)
{
    const struct weir_result *result = NULL;
    const struct cell parked = wait_for_parked(weir, tickets.follower);
    int status = cli_answer(cli, weir, 0, tickets.subscription, &result);
    if (status != 0) {
        return status;
    }
    if (result->err == WEIR_ERR_NOT_FOUND) {
        return -1; // deleted meanwhile
    }
    if (result->err != 0) {
        return cli_fail(result->err, result->text);
    }
    int err = print_rows(options, output, result, parked.text);
    return err != 0 ? cli_status(err) : status_of_flush(cli, output_flush(output));
}

// Each is asked for, since its numbers are those of its coordinator. -1: go on.
static int list_names(const struct cli *cli, const struct options *options, struct weir *weir,
                      struct bytes names, struct output *output)
{
    struct row_tickets tickets[SHOWN_AT_ONCE];
    int status = -1;
    while (names.length > 0 && status < 0) {
        int count = ask_for_some(weir, options->format, &names, tickets);
        status = count < 0 ? cli_failed(weir, count) : -1;
        for (int i = 0; i < count && status < 0; i++) {
            status = list_one(cli, options, weir, tickets[i], output);
        }
    }
    return status;
}

static struct weir_bytes last_of(struct bytes names)
{
    if (names.length == 0) {
        return (struct weir_bytes){0};
    }
    size_t start = names.length - 1;
    while (start > 0 && names.data[start - 1] != 0) {
        start--;
    }
    return (struct weir_bytes){.data = names.data + start, .length = names.length - 1 - start};
}

// Says nothing if the token may not read the cluster's status.
static void warn_if_full(struct weir *weir)
{
    const struct weir_cluster_action action = {.size = sizeof action, .kind = WEIR_CLUSTER_STATUS};
    const struct weir_request_options how = {.size = sizeof how, .never_moves = true};
    const struct weir_result *result;
    uint64_t ticket;
    if (weir_cluster(weir, &action, &how, &ticket) != 0 ||
        weir_wait_result(weir, ticket, STATUS_WAIT_MS, &result) != 0 || result->err != 0) {
        return;
    }
    bool is_behind = false;
    const struct weir_member *member;
    while (weir_result_member(result, &member) == 0) {
        is_behind |= member->claimed > member->held;
    }
    const struct weir_alarm *alarm;
    while (is_behind && weir_result_alarm(result, &alarm) == 0) {
        if (bytes_equal(bytes_of(alarm->code.data, alarm->code.length),
                        bytes_of_text("disk_full"))) {
            cli_say("this list may be outdated: the node's disk is full, so it does not receive "
                    "changes from other nodes. Use another node, or free disk space");
            return;
        }
    }
}

static int list(const struct cli *cli, const struct options *options, struct weir *weir,
                struct output *output)
{
    struct weir_request_options how = after_options_request(&options->after);
    struct buffer names = {0};
    int status = -1;
    if (options->format == FORMAT_HUMAN && subscriptions_print_head(output) != 0) {
        return STATUS_FAILURE;
    }
    for (bool has_more = true; has_more && status < 0;) {
        const struct weir_result *result = NULL;
        uint64_t ticket = 0;
        struct weir_bytes after = last_of(buffer_bytes(&names));
        int err = weir_subscriptions_list(weir, after, &how, &ticket);
        status = cli_result(cli, weir, err, ticket, &result);
        if (status == STATUS_OK) {
            has_more = result->has_more;
            err = keep_names(result, &names);
            status = err != 0 ? cli_status(err)
                              : list_names(cli, options, weir, buffer_bytes(&names), output);
        }
    }
    buffer_deinit(&names);
    if (status >= 0) {
        return status;
    }
    status = output_end(output, 0);
    warn_if_full(weir);
    return status;
}

static int print_replay_count(struct output *output, struct replay_count count)
{
    if (count.kind == REPLAY_COUNT_NONE) {
        return 0;
    }
    if (count.kind == REPLAY_COUNT_UNKNOWN) {
        return output_text(output,
                           "  to retry     unknown: the parked events could not be counted\n");
    }
    const char *bound = count.kind == REPLAY_COUNT_AT_MOST    ? "at most "
                        : count.kind == REPLAY_COUNT_AT_LEAST ? "at least "
                                                              : "";
    return output_text(output, "  to retry     %s%" PRIu64 " parked event%s\n", bound, count.events,
                       count.events == 1 ? "" : "s");
}

// Adds to the object that ends the output. The count comes last because its requests end the
// life of the result that the object was printed from.
static int add_replay_count_json(struct output *output, struct replay_count count)
{
    const size_t end_length = strlen("}\n");
    if (output->buffer.length < end_length) {
        return 0;
    }
    output->buffer.length -= end_length;
    if (count.kind == REPLAY_COUNT_UNKNOWN) {
        return output_text(output, ",\"to_retry\":null,\"to_retry_bound\":null}\n");
    }
    const char *bound = count.kind == REPLAY_COUNT_AT_MOST    ? "at_most"
                        : count.kind == REPLAY_COUNT_AT_LEAST ? "at_least"
                                                              : "exact";
    return output_text(output, ",\"to_retry\":%" PRIu64 ",\"to_retry_bound\":\"%s\"}\n",
                       count.events, bound);
}

static int show_one(const struct cli *cli, const struct options *options, struct weir *weir,
                    struct output *output)
{
    const struct weir_request_options how = after_options_request(&options->after);
    const struct weir_result *result = NULL;
    uint64_t ticket = 0;
    int err = weir_subscriptions_show(weir, options->name, &how, &ticket);
    int status = cli_answer(cli, weir, err, ticket, &result);
    if (status != 0) {
        return status;
    }
    if (result->err != 0) {
        return change_report_refusal(options->name, result);
    }
    if (result->remark) {
        cli_say("%s", result->remark);
    }
    err = print_rows(options, output, result, NULL);
    if (err != 0) {
        return cli_status(err);
    }
    const struct replay_count count = replay_count_find(weir, options->name);
    return output_end(output, options->format == FORMAT_JSON ? add_replay_count_json(output, count)
                                                             : print_replay_count(output, count));
}

static int run_change(const struct cli *cli, const struct options *options)
{
    bool is_deletion = options->action == ACTION_DELETE;
    const struct change_options change = {
        .change = {.size = sizeof change.change,
                   .kind = is_deletion                       ? WEIR_CHANGE_DELETE
                           : options->action == ACTION_RESET ? WEIR_CHANGE_RESET
                                                             : WEIR_CHANGE_CREATE,
                   .name = options->name,
                   .definition = is_deletion ? NULL : &options->definition.definition,
                   .is_dry_run = options->is_dry_run},
        .request = after_options_request(&options->after),
        .format = options->format,
        .is_sure = options->is_sure,
        .pacing = options->pacing,
    };
    return options->action == ACTION_SET ? change_run_set(cli, &change) : change_run(cli, &change);
}

static int make_sure(const struct cli *cli, const struct options *options)
{
    char question[QUESTION_LENGTH];
    struct weir_reason reason = {0};
    if (options->name) {
        int err = definition_options_check(options->name, &options->definition.definition, &reason);
        if (err != 0) {
            cli_say("%s", reason.text);
            return err == WEIR_ERR_INVALID ? STATUS_USAGE : cli_status(err);
        }
    }
    if (options->action == ACTION_DISCARD && options->ids.length == 0) {
        snprintf(question, sizeof question,
                 "This drops all events that subscription \"%s\" has parked. Continue?",
                 options->name);
        return confirm(cli, question, options->is_sure);
    }
    return ambiguous_id_check(cli, options->definition.start, options->definition.start_id_text);
}

static int run(struct cli *cli, int argc, char **argv)
{
    struct options options = {0};
    definition_options_init(&options.definition);
    command_parse(&command_subscriptions, cli, argc, argv, &options);
    cli->only_administers = options.action != ACTION_REPLAY;
    struct weir *weir = NULL;
    int status = make_sure(cli, &options);
    if (is_about_parked(&options)) {
        const struct unpark_options unpark = {
            .name = options.name,
            .is_discard = options.action == ACTION_DISCARD,
            .ids = buffer_bytes(&options.ids),
            .format = options.format,
            .request = after_options_request(&options.after),
        };
        status = status != 0 ? status : unpark_run(cli, &unpark);
        buffer_deinit(&options.ids);
        return status;
    }
    if (status == 0 && options.action == ACTION_REPLAY) {
        options.replay.name = options.name;
        options.replay.format = options.format;
        options.replay.is_dry = options.is_dry_run;
        return replay_run(cli, &options.replay);
    }
    if (status == 0 && is_change(&options)) {
        return run_change(cli, &options);
    }
    struct weir_options client = {.reconnect = WEIR_RECONNECT_NEVER};
    status = status != 0 ? status
                         : definition_open_node(cli, &client, options.name, &weir, &options.peer);
    if (status != 0) {
        return status;
    }
    struct output output;
    output_init(&output, cli->signal);
    status = options.action == ACTION_LIST ? list(cli, &options, weir, &output)

                                           : show_one(cli, &options, weir, &output);
    output_deinit(&output);
    weir_free(weir);
    return status;
}

const struct command command_subscriptions = {
    .name = "subscriptions",
    .summary = "manage durable subscriptions; retry parked events",
    .task = TASK_WORK,
    .syntax = &subscriptions_syntax,
    .run = run,
};
