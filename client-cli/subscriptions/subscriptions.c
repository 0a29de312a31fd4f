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
#include "client-cli/subscriptions/definition_options.h"
#include "client-cli/subscriptions/replay.h"
#include "client-cli/subscriptions/replay_count.h"
#include "client-cli/subscriptions/subscriptions_print.h"
#include "client-cli/subscriptions/unpark.h"

enum { OPTION_YES = 0x200, OPTION_DRY_RUN };
enum { QUESTION_LENGTH = 512, SHOWN_AT_ONCE = 64, STATUS_WAIT_MS = 2000 };

enum action_kind {
    ACTION_LIST,
    ACTION_SHOW,
    ACTION_CREATE,
    ACTION_RESET,
    ACTION_REPLAY,
    ACTION_DELETE,
    ACTION_RETRY,
    ACTION_DISCARD,
};

struct options {
    struct connection_options *connection;
    struct definition_options definition;
    struct after_options after;
    enum format format;
    const char *word; // the action's; NULL: not given
    enum action_kind action;
    const char *name;
    struct buffer ids; // of retry and discard: struct weir_id
    bool is_sure;
    struct replay_options replay;
    bool is_dry_run;
};

static const struct argp_option option_table[] = {
    {"output", OPTION_OUTPUT, "FORMAT", 0, "human or json (one object per line) (default: human)",
     0},
    {"yes", OPTION_YES, NULL, 0, "create, reset, delete, discard: do not ask for confirmation", 0},
    {"dry-run", OPTION_DRY_RUN, NULL, 0,
     "create, reset, delete: only count the unfinished jobs that it would skip; replay: only list "
     "what it would put back",
     0},
    {"limit", 'l', "N", 0, "replay: put back at most N events", 0},

    {NULL, 0, NULL, 0, "START, for create and reset:", 10},
    {NULL, 0, NULL, 0, "WHAT, for create:", 11},
    {NULL, 0, NULL, 0, "HOW, for create:", 12},
    {NULL, 0, NULL, 0, "To read what was written on another node:", 80},
    {NULL, 0, NULL, 0, "Connection:", 90},
    {0},
};

static const struct action actions[] = {
    [ACTION_LIST] = {"list"},
    [ACTION_SHOW] = {"show", OPERAND_SUBSCRIPTION},
    [ACTION_CREATE] = {"create"},
    [ACTION_RESET] = {"reset", OPERAND_SUBSCRIPTION},
    [ACTION_REPLAY] = {"replay", OPERAND_SUBSCRIPTION},
    [ACTION_DELETE] = {"delete", OPERAND_SUBSCRIPTION},
    [ACTION_RETRY] = {"retry", OPERAND_SUBSCRIPTION},
    [ACTION_DISCARD] = {"discard", OPERAND_SUBSCRIPTION},
    {0},
};

static bool is_about_parked(const struct options *options)
{
    return options->action == ACTION_RETRY || options->action == ACTION_DISCARD;
}

static bool is_change(const struct options *options)
{
    return options->action == ACTION_CREATE || options->action == ACTION_RESET ||
           options->action == ACTION_DELETE;
}

static void add_id(struct options *options, const char *text, struct argp_state *state)
{
    struct weir_id id;
    struct weir_reason reason = {0};
    if (weir_id_parse(text, &id, &reason) != 0) {
        argp_error(state, "%s", reason.text);
    } else if (buffer_append(&options->ids, bytes_of(&id, sizeof id)) != 0) {
        argp_failure(state, STATUS_FAILURE, 0, "out of memory");
    }
}

static void set_word(struct options *options, const char *text, struct argp_state *state)
{
    if (!options->word) {
        options->action = (enum action_kind)actions_parse(actions, text, state);
        options->word = text;
    } else if (options->action != ACTION_LIST && !options->name) {
        options->name = text;
    } else if (is_about_parked(options)) {
        add_id(options, text, state);
    } else {
        argp_error(state, "unexpected argument '%s'", text);
    }
}

static void check_together(const struct options *options, struct argp_state *state)
{
    const struct definition_options *definition = &options->definition;
    const char *given = definition->start    ? definition->start
                        : definition->wanted ? definition->wanted
                                             : definition->shared;
    if (!options->word) {
        return;
    }
    if (options->action != ACTION_LIST && !options->name) {
        argp_error(state, "%s: missing name of the subscription", options->word);
    }
    if (options->action == ACTION_RESET && (definition->wanted || definition->shared)) {
        argp_error(state, "%s cannot be used with reset, which only changes where it starts",
                   definition->wanted ? definition->wanted : definition->shared);
    }
    if (options->action == ACTION_RESET && !definition->start) {
        argp_error(state,
                   "reset: missing new start: --from, --from-number, --start-after or --since");
    }
    if (options->action != ACTION_RESET && options->action != ACTION_CREATE && given) {
        argp_error(state, "%s cannot be used with %s", given, options->word);
    }
    if (options->is_sure && !is_change(options) && options->action != ACTION_DISCARD) {
        argp_error(state, "--yes cannot be used with %s, which needs no confirmation",
                   options->word);
    }
    if (options->replay.limit != 0 && options->action != ACTION_REPLAY) {
        argp_error(state, "--limit cannot be used with %s", options->word);
    }
    if (options->is_dry_run && !is_change(options) && options->action != ACTION_REPLAY) {
        argp_error(state, "--dry-run cannot be used with %s", options->word);
    }
}

static error_t parse(int key, char *argument, struct argp_state *state)
{
    struct options *options = state->input;
    switch (key) {
    case ARGP_KEY_INIT:
        state->child_inputs[0] = options->connection;
        state->child_inputs[4] = &options->after;
        for (int i = 1; i <= 3; i++) {
            state->child_inputs[i] = &options->definition;
        }
        return 0;
    case OPTION_YES:
        options->is_sure = true;
        return 0;
    case OPTION_DRY_RUN:
        options->is_dry_run = true;
        return 0;
    case 'l':
        options->replay.limit = option_number(argument, 1, INT64_MAX, "--limit", state);
        return 0;
    case ARGP_KEY_ARG:
        set_word(options, argument, state);
        return 0;
    case ARGP_KEY_NO_ARGS:
        argp_error(state, "missing action: %s", actions_names(actions).text);
        return 0;
    case ARGP_KEY_END:
        check_together(options, state);
        return 0;
    default:
        return ARGP_ERR_UNKNOWN;
    }
}

static const struct argp_child children[] = {
    {&connection_options_argp, 0, NULL, 0}, {&start_options_argp, 0, NULL, 0},
    {&selection_options_argp, 0, NULL, 0},  {&sharing_options_argp, 0, NULL, 0},
    {&after_options_argp, 0, NULL, 0},      {0}};

static const struct argp subscriptions_argp = {
    .options = option_table,
    .parser = parse,
    .args_doc = "list\n"
                "show NAME\n"
                "create NAME [START] [WHAT] [HOW]\n"
                "reset NAME START [--dry-run] [--yes]\n"
                "retry NAME [ID...]\n"
                "discard NAME [ID...] [--yes]\n"
                "replay NAME [--dry-run] [--limit N]\n"
                "delete NAME [--dry-run] [--yes]",
    .doc = "Manage durable subscriptions, whose position the cluster keeps.\v"
           "list    list them all, and how far behind each one is\n"
           "show    show one in detail\n"
           "create  create one; `consume --subscription' and `exec' do so by themselves\n"
           "reset   move it to another start; its consumers continue from there. It\n"
           "        asks first if a policy would remove the jobs that it skips\n"
           "retry   give parked events back to this subscription only, with fresh\n"
           "        attempts and the attribute retry_of. An ID names a parked event or its\n"
           "        original (exit status 5 if it is not parked); default: all\n"
           "discard drop parked events; without IDs, all of them\n"
           "replay  produce parked events again, as new events for EVERY reader of their\n"
           "        namespaces, with the attribute replay_of. Events that were replayed\n"
           "        before are left out. With tokens, only for administrators\n"
           "delete  delete it with its position, and stop its consumers\n\n"
           "Parked copies outlive a policy on their old namespace and Redis' DEL, so retry and "
           "replay also bring back events that those have removed.\n\n"
           "retry and discard: " ADMINISTRATOR_HELP "\n\n"
           "Examples:\n"
           "  weir subscriptions list\n"
           "  weir subscriptions create mail -n '/orders/**' --group-key 2 --attempts 5\n"
           "  weir subscriptions show mail --output json | jq .lag_events\n"
           "  weir subscriptions reset mail --since 1h\n"
           "  weir subscriptions retry mail",
    .children = children,
};

// What flushing has said, as an exit status; -1: go on.
static int status_of_flush(const struct cli *cli, int outcome)
{
    return outcome == 0                    ? -1
           : outcome == OUTPUT_CLOSED      ? STATUS_OK
           : outcome == OUTPUT_INTERRUPTED ? cli_status_of_signal(cli)
                                           : STATUS_FAILURE;
}

static int print_row(struct output *output, const struct options *options,
                     const struct weir_subscription_row *row, const struct weir_result *result,
                     const char *parked)
{
    bool is_list = options->action == ACTION_LIST;
    if (options->format == FORMAT_JSON) {
        return subscriptions_print_json(output, row, is_list ? NULL : result);
    }
    return is_list ? subscriptions_print_line(output, row, parked)
                   : subscriptions_print_whole(output, row, result);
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

static struct weir_request_options request_options(const struct options *options)
{
    return (struct weir_request_options){
        .size = sizeof(struct weir_request_options),
        .after = options->after.cursor,
        .after_timeout_ms = options->after.timeout_ms,
    };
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

// The jobs that are parked now. A node of version 1.0.0 cannot tell.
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
    int outcome = weir_wait_result(weir, tickets.subscription, -1, &result);
    if (outcome == WEIR_WOKEN) {
        return cli_status_of_signal(cli);
    }
    if (outcome < 0) {
        return cli_failed(weir, outcome);
    }
    if (result->err == WEIR_ERR_NOT_FOUND) {
        return -1; // deleted meanwhile
    }
    if (result->err != 0) {
        cli_say("%s", result->text);
        return cli_status(result->err);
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
    struct weir_request_options how = request_options(options);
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
    const struct weir_request_options how = request_options(options);
    const struct weir_result *result = NULL;
    uint64_t ticket = 0;
    int err = weir_subscriptions_show(weir, options->name, &how, &ticket);
    int outcome = err != 0 ? err : weir_wait_result(weir, ticket, -1, &result);
    if (outcome == WEIR_WOKEN) {
        return cli_status_of_signal(cli);
    }
    if (outcome < 0) {
        return cli_failed(weir, outcome);
    }
    if (result->err != 0) {
        bool is_named = result->err == WEIR_ERR_NOT_FOUND; // by the text
        cli_say("%s%s%s", is_named ? "" : options->name, is_named ? "" : ": ", result->text);
        return cli_status(result->err);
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
        .request = request_options(options),
        .format = options->format,
        .is_sure = options->is_sure,
    };
    return change_run(cli, &change);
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
    struct options options = {.connection = &cli->connection};
    definition_options_init(&options.definition);
    command_parse(&command_subscriptions, argc, argv, &options, &options.format);
    struct weir *weir = NULL;
    int status = make_sure(cli, &options);
    if (is_about_parked(&options)) {
        const struct unpark_options unpark = {
            .name = options.name,
            .is_discard = options.action == ACTION_DISCARD,
            .ids = buffer_bytes(&options.ids),
            .format = options.format,
            .request = request_options(&options),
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
    status = status != 0 ? status : cli_open(cli, WEIR_RECONNECT_NEVER, 0, &weir);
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
    .argp = &subscriptions_argp,
    .actions = actions,
    .run = run,
};
