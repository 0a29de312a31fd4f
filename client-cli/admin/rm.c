// Removes one event, or events of one namespace. A dry run gives the numbers for the question, and
// the removal is a second request, which also takes the events that have arrived in between. With
// --wait it removes nothing, and waits for the erasure of an earlier removal.

#include <stdio.h>
#include <string.h>

#include "client-cli/admin/removed_text.h"
#include "client-cli/common/administrator.h"
#include "client-cli/common/confirm.h"
#include "client-cli/common/option_values.h"
#include "client-cli/common/status_text.h"
#include "client-cli/common/views.h"
#include "proto/text/calendar.h"
#include "proto/text/moment.h"
#include "proto/text/removal_json.h"

enum {
    OPTION_BEFORE = 0x200,
    OPTION_NOW,
    OPTION_DRY_RUN,
    OPTION_JSON,
    OPTION_WAIT,
    OPTION_WAIT_TIMEOUT
};
enum { SUBJECT_SIZE = NAMESPACE_BYTES_MAX + 128, QUESTION_SIZE = SUBJECT_SIZE + 192 };

struct options {
    struct connection_options *connection;
    struct weir_removal removal;
    struct weir_id awaited; // the removal of --wait
    uint32_t wait_timeout_ms;
    enum format format;
    bool has_bound;
    bool is_sure;
};

static const struct argp_option option_table[] = {
    {"namespace", 'n', "NAME", 0,
     "Remove the events of exactly this namespace; it is not a pattern", 0},
    {"before", OPTION_BEFORE, "ID|TIME", 0,
     "With --namespace: only events with a lower ID, or older than a time such as 30d (ago) or "
     "2026-11-21",
     0},
    {"now", OPTION_NOW, NULL, 0, "Wait until the bytes have left the files of this node", 0},
    {"wait", OPTION_WAIT, "REMOVAL", 0,
     "Remove nothing, but wait until the bytes of an earlier removal have left the files of this "
     "node, the first of --host. REMOVAL is the id that rm has printed",
     0},
    {"wait-timeout", OPTION_WAIT_TIMEOUT, "DURATION", 0,
     "With --wait: fail if the removal has not reached this node after so long (default: 10s)", 0},
    {"dry-run", OPTION_DRY_RUN, NULL, 0, "Only count the events that would go", 0},
    {"yes", 'y', NULL, 0, "Do not ask; needed without a terminal", 0},
    {"output", OPTION_OUTPUT, "FORMAT", 0, "human or json (default: human)", 0},
    {"json", OPTION_JSON, NULL, OPTION_HIDDEN, NULL, 0}, // short for --output json
    {NULL, 0, NULL, 0, "Connection:", 90},
    {0},
};

static void set_id(struct options *options, const char *text, struct argp_state *state)
{
    struct weir_reason reason;
    if (state->arg_num > 0) {
        argp_error(state, "unexpected argument '%s': rm takes one id", text);
    }
    if (weir_id_parse(text, &options->removal.id, &reason) != 0) {
        argp_error(state, "'%s' is not an id: %s", text,
                   text[0] == '/' ? "to remove a namespace use --namespace" : reason.text);
    }
}

static void set_name(struct options *options, const char *text, struct argp_state *state)
{
    struct weir_reason reason;
    if (options->removal.name) {
        argp_error(state, "--namespace can be given only once");
    }
    if (weir_name_check(text, &reason) != 0) {
        argp_error(state, "--namespace: %s", reason.text);
    }
    options->removal.name = text;
}

static void set_bound(struct options *options, const char *text, struct argp_state *state)
{
    struct weir_removal *removal = &options->removal;
    struct weir_reason ignored;
    if (options->has_bound) {
        argp_error(state, "--before can be given only once");
    }
    options->has_bound = true;
    struct event_id id;
    if (moment_resembles_id(bytes_of_text(text), &id)) {
        char digits[EVENT_ID_TEXT_LENGTH + 1];
        event_id_format(id, digits);
        argp_error(state,
                   "--before: '%s' could be a time or an id. Write a time like 2026-11-21 or "
                   "@1600000000, or the id as %s",
                   text, digits);
    }
    uint64_t now_ms = moment_now_ms();
    removal->clock_ms = moment_is_relative(text) ? now_ms : 0;
    if (weir_id_parse(text, &removal->before_id, &ignored) != 0 &&
        !moment_parse(text, now_ms, &removal->before_time_ms)) {
        argp_error(state, "--before: '%s' is neither an id nor a time: use 900.1, " MOMENT_FORMS,
                   text);
    }
    if (id_is_none(removal->before_id) && removal->before_time_ms == 0) { // would mean no bound
        argp_error(state, "--before: no event can be older than '%s'", text);
    }
}

static void check_together(const struct options *options, struct argp_state *state)
{
    bool has_id = !id_is_none(options->removal.id);
    if (!id_is_none(options->awaited)) {
        if (has_id || options->removal.name || options->has_bound || options->removal.is_dry_run) {
            argp_error(state, "--wait removes nothing, so it cannot be combined with an id, "
                              "--namespace, --before or --dry-run; did you mean --now?");
        }
        return;
    }
    if (options->wait_timeout_ms != 0) {
        argp_error(state, "--wait-timeout needs --wait");
    }
    if (has_id && options->removal.name) {
        argp_error(state, "an id cannot be combined with --namespace; did you mean --before ID?");
    }
    if (!has_id && !options->removal.name) {
        argp_error(state, "missing id, or --namespace NAME");
    }
    if (has_id && options->has_bound) {
        argp_error(state, "--before needs --namespace");
    }
}

static error_t parse_option(int key, char *argument, struct argp_state *state)
{
    struct options *options = state->input;
    switch (key) {
    case ARGP_KEY_INIT:
        state->child_inputs[0] = options->connection;
        return 0;
    case 'n':
        set_name(options, argument, state);
        return 0;
    case OPTION_BEFORE:
        set_bound(options, argument, state);
        return 0;
    case OPTION_NOW:
        options->removal.is_now = true;
        return 0;
    case OPTION_WAIT:
        if (!id_is_none(options->awaited)) {
            argp_error(state, "--wait can be given only once");
        }
        options->awaited = option_id(argument, "--wait", state);
        return 0;
    case OPTION_WAIT_TIMEOUT:
        options->wait_timeout_ms =
            (uint32_t)option_duration_ms(argument, 1, "--wait-timeout", state);
        return 0;
    case OPTION_DRY_RUN:
        options->removal.is_dry_run = true;
        return 0;
    case OPTION_JSON:
        options->format = FORMAT_JSON;
        return 0;
    case 'y':
        options->is_sure = true;
        return 0;
    case ARGP_KEY_ARG:
        set_id(options, argument, state);
        return 0;
    case ARGP_KEY_END:
        check_together(options, state);
        return 0;
    default:
        return ARGP_ERR_UNKNOWN;
    }
}

static const struct argp rm_argp = {
    .options = option_table,
    .parser = parse_option,
    .args_doc = "ID\n--namespace NAME [--before ID|TIME]\n--wait REMOVAL",
    .doc = "Remove an event, or the events of a namespace, from all nodes. This cannot be undone.\v"
           "The events vanish at once, and their bytes leave the files within an hour. Backups and "
           "exports keep them. Exit status 9: the events are removed, but a member was not "
           "reached. It removes them when it is back; run the command again then, for events that "
           "only it holds.\n\n"
           "To be sure that the bytes have left all nodes, run --wait at each of "
           "them.\n\n" ADMINISTRATOR_HELP "\n\n"
           "Examples:\n"
           "  weir rm 900.1\n"
           "  weir rm --namespace /users/42 --now\n"
           "  weir -H db2 rm --wait 1043.1\n"
           "  weir rm --namespace /imports/7 --before 2026-11-21 --yes",
    .children = connection_children,
};

// Writes "with the id ..." or "of /users/42 before ...", so that people see how --before was read.
static void format_subject(const struct weir_removal *removal, char out[SUBJECT_SIZE])
{
    char id[WEIR_ID_TEXT_SIZE];
    char time[TIMESTAMP_TEXT_LENGTH + 1];
    if (!removal->name) {
        weir_id_format(removal->id, id);
        snprintf(out, SUBJECT_SIZE, "with the id %s", id);
    } else if (!id_is_none(removal->before_id)) {
        weir_id_format(removal->before_id, id);
        snprintf(out, SUBJECT_SIZE, "of %s before the id %s", removal->name, id);
    } else if (removal->before_time_ms != 0) {
        timestamp_format(removal->before_time_ms, time);
        snprintf(out, SUBJECT_SIZE, "of %s before %s", removal->name, time);
    } else {
        snprintf(out, SUBJECT_SIZE, "of %s", removal->name);
    }
}

static int request_removal(const struct cli *cli, struct weir *weir,
                           const struct weir_removal *removal,
                           const struct weir_result **result_out)
{
    uint64_t ticket = 0;
    int err = weir_remove(weir, removal, NULL, &ticket);
    return cli_result(cli, weir, err, ticket, result_out);
}

static int confirm_removal(const struct cli *cli, struct weir *weir, struct weir_removal removal)
{
    const struct weir_result *result;
    char subject[SUBJECT_SIZE];
    char question[QUESTION_SIZE];
    removal.is_dry_run = true;
    int status = request_removal(cli, weir, &removal, &result);
    if (status != 0) {
        return status;
    }
    format_subject(&removal, subject);
    snprintf(question, sizeof question, "remove %s %s from all nodes, for good?",
             removed_text(result->removed).text, subject);
    return confirm(cli, question, false);
}

static int print_human(struct output *output, const struct weir_removal *removal,
                       const struct weir_removed *removed)
{
    char subject[SUBJECT_SIZE];
    format_subject(removal, subject);
    if (!id_is_none(removed->id)) {
        char id[WEIR_ID_TEXT_SIZE];
        size_t length = strlen(subject);
        weir_id_format(removed->id, id);
        snprintf(subject + length, sizeof subject - length, " (removal %s)", id);
    }
    if (output_text(output, "%s %s ", removal->is_dry_run ? "would remove" : "removed",
                    removed_text(removed).text) != 0 ||
        status_append_lines(&output->buffer, weir_text(subject)) != 0) {
        return ERR_MEMORY;
    }
    return removed->text.length > 0 ? status_append_lines(&output->buffer, removed->text) : 0;
}

// Names the members that were not reached on standard error, and in `json` unless it is NULL.
// Returns whether there are any.
static bool say_unreached(const struct weir_result *result, const struct weir_removal *removal,
                          struct json_writer *json)
{
    const bool must_repeat = !removal->is_dry_run && id_is_none(removal->id);
    bool has_any = false;
    uint16_t actor;
    for (; weir_result_unreached(result, &actor) == 0; has_any = true) {
        cli_say("the member with actor %u was not reached%s%s", actor,
                removal->is_dry_run
                    ? ""
                    : ", its disk is full, or no other member could store its newest events "
                      "(see `weir cluster status'): it serves the events until it has applied "
                      "the removal",
                must_repeat ? ". Run this command again then, for events that only it holds" : "");
        if (json) {
            json_write_format(json, "%s%u", has_any ? "," : "", actor);
        }
    }
    return has_any;
}

static void end_json(struct json_writer *json, const struct weir_removal *removal,
                     const struct weir_removed *removed)
{
    const struct request_remove request = {
        .event = id_from(removal->id),
        .name = bytes_of_text(removal->name ? removal->name : ""),
        .before_id = id_from(removal->before_id),
        .before_time_ms = removal->before_time_ms,
        .is_now = removal->is_now,
    };
    removal_json_write(json, &request);
    removal_json_write_id(json, ",\"removal\":", id_from(removed->id));
    json_write(json, "}\n");
}

static int report_removal(const struct cli *cli, const struct options *options,
                          const struct weir_result *result)
{
    const struct weir_removal *removal = &options->removal;
    struct output output;
    output_init(&output, cli->signal);
    struct json_writer json = {.out = &output.buffer};
    bool is_json = options->format == FORMAT_JSON;
    if (is_json) {
        removed_open_json(&json, result->removed, removal->is_dry_run);
        json_write(&json, ",\"unreached\":[");
    }
    bool has_unreached = say_unreached(result, removal, is_json ? &json : NULL);
    if (is_json) {
        json_write(&json, "]");
        end_json(&json, removal, result->removed);
    }
    int status =
        output_end(&output, is_json ? json.err : print_human(&output, removal, result->removed));
    output_deinit(&output);
    bool was_empty = result->removed->events == 0 && removal->name && !options->has_bound;
    if (was_empty) {
        cli_say("this node had no events left in that namespace, which is normal if you repeat a "
                "removal. Otherwise check the name with `weir namespaces': --namespace is not a "
                "pattern, and does not include the namespaces below it");
    }
    if (removal->is_now && !id_is_none(result->removed->id)) {
        char id[WEIR_ID_TEXT_SIZE];
        weir_id_format(result->removed->id, id);
        cli_remark(cli, "%s. For any other node, run there: weir rm --wait %s",
                   was_empty ? "this node's files hold no events of exactly that name"
                             : "the bytes have left this node's files",
                   id);
    }
    return status == 0 && has_unreached && !removal->is_dry_run ? STATUS_NOT_CURRENT : status;
}

static int await_erasure(const struct cli *cli, struct weir *weir, const struct options *options)
{
    const struct weir_result *result;
    uint64_t ticket = 0;
    int err = weir_await_erasure(weir, options->awaited, options->wait_timeout_ms, NULL, &ticket);
    int status = cli_result(cli, weir, err, ticket, &result);
    if (status != 0) {
        return status;
    }
    char id[WEIR_ID_TEXT_SIZE];
    struct output output;
    weir_id_format(options->awaited, id);
    output_init(&output, cli->signal);
    err = options->format == FORMAT_JSON
              ? output_text(&output, "{\"removal\":\"%s\",\"erased\":true}\n", id)
              : output_text(&output, "the bytes of removal %s have left this node's files\n", id);
    status = output_end(&output, err);
    output_deinit(&output);
    return status;
}

static int run_rm(struct cli *cli, int argc, char **argv)
{
    struct options options = {.connection = &cli->connection,
                              .removal = {.size = sizeof options.removal}};
    command_parse(&command_rm, argc, argv, &options, &options.format);
    struct weir *weir = NULL;
    const struct weir_result *result;
    // --wait speaks of one node's files, so another node must not answer in its place.
    bool is_wait = !id_is_none(options.awaited);
    struct connection_addresses addresses;
    connection_options_addresses(&cli->connection, &addresses);
    int status = administrator_open_at(cli, is_wait ? addresses.list[0] : NULL, true, &weir);
    if (status == 0 && is_wait) {
        status = await_erasure(cli, weir, &options);
        weir_free(weir);
        return status;
    }
    if (status == 0 && !options.is_sure && !options.removal.is_dry_run) {
        status = confirm_removal(cli, weir, options.removal);
    }
    if (status == 0) {
        status = request_removal(cli, weir, &options.removal, &result);
    }
    if (status == 0) {
        status = report_removal(cli, &options, result);
    }
    weir_free(weir);
    return status;
}

const struct command command_rm = {
    .name = "rm",
    .summary = "remove an event, or the events of a namespace",
    .argp = &rm_argp,
    .run = run_rm,
};
