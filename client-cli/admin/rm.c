// Removes one event, or events of a namespace or tree. A dry run gives the numbers for the
// question, and the removal is a second request, which also takes the events that have arrived in
// between. With --wait it removes nothing, and waits for the erasure of an earlier removal.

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

enum { SUBJECT_SIZE = NAMESPACE_BYTES_MAX + 128, QUESTION_SIZE = SUBJECT_SIZE + 192 };

struct options {
    struct weir_removal removal;
    struct weir_id awaited; // the removal of --wait
    uint32_t wait_timeout_ms;
    enum format format;
    bool has_bound;
    bool is_sure;
};

static void set_id(void *input, const char *text, struct option_parser *parser)
{
    struct options *options = input;
    struct weir_reason reason;
    if (weir_id_parse(text, &options->removal.id, &reason) != 0) {
        option_refuse(parser, "'%s' is not an id: %s", text,
                      text[0] == '/' ? "to remove a namespace use --namespace" : reason.text);
    }
}

static void set_name(void *input, const char *text, struct option_parser *parser)
{
    struct options *options = input;
    struct weir_reason reason;
    if (weir_name_check(text, &reason) != 0) {
        option_refuse(parser, "%s: %s", parser->label, reason.text);
    }
    if (options->removal.name) {
        option_refuse(parser, "use either --namespace or --tree");
    }
    options->removal.name = text;
}

static void set_root(void *input, const char *text, struct option_parser *parser)
{
    struct options *options = input;
    set_name(input, text, parser);
    options->removal.is_tree = true;
}

static void set_bound(void *input, const char *text, struct option_parser *parser)
{
    struct options *options = input;
    struct weir_removal *removal = &options->removal;
    struct weir_reason ignored;
    options->has_bound = true;
    struct event_id id;
    if (moment_resembles_id(bytes_of_text(text), &id)) {
        char digits[EVENT_ID_TEXT_LENGTH + 1];
        event_id_format(id, digits);
        option_refuse(parser,
                      "--before: '%s' could be a time or an id. Write a time like 2026-11-21 or "
                      "@1600000000, or the id as %s",
                      text, digits);
    }
    uint64_t now_ms = moment_now_ms();
    removal->clock_ms = moment_is_relative(text) ? now_ms : 0;
    if (weir_id_parse(text, &removal->before_id, &ignored) != 0 &&
        !moment_parse(text, now_ms, &removal->before_time_ms)) {
        option_refuse(parser,
                      "--before: '%s' is neither an id nor a time: use 900.1, " MOMENT_FORMS, text);
    }
    if (id_is_none(removal->before_id) && removal->before_time_ms == 0) { // would mean no bound
        option_refuse(parser, "--before: no event can be older than '%s'", text);
    }
}

static void check_together(void *input, struct option_parser *parser)
{
    const struct options *options = input;
    bool has_id = !id_is_none(options->removal.id);
    if (!id_is_none(options->awaited)) {
        if (has_id || options->removal.name || options->has_bound || options->removal.is_dry_run) {
            option_refuse(parser, "--wait removes nothing, so it cannot be combined with an id, "
                                  "--namespace, --tree, --before or --dry-run; did you mean "
                                  "--now?");
        }
        return;
    }
    if (options->wait_timeout_ms != 0) {
        option_refuse(parser, "--wait-timeout needs --wait");
    }
    if (options->removal.is_tree && (has_id || options->has_bound)) {
        option_refuse(parser, "--tree takes all events, so leave out the id or --before. For "
                              "older events only, use `weir retention set'");
    }
    if (has_id && options->removal.name) {
        option_refuse(parser,
                      "an id cannot be combined with --namespace; did you mean --before ID?");
    }
    if (!has_id && !options->removal.name) {
        option_refuse(parser, "missing id, or --namespace NAME, or --tree NAME");
    }
    if (has_id && options->has_bound) {
        option_refuse(parser, "--before needs --namespace");
    }
}

static void set_json(void *input, const char *text, struct option_parser *parser)
{
    struct options *options = input;
    options->format = FORMAT_JSON;
}

static const struct option_row rows[] = {
    {"namespace", 'n', "NAME", NULL,
     "Remove the events of exactly this namespace; it is not a pattern. Without --before, its "
     "timers go too",
     .set = set_name, .is_once = true, .complete = COMPLETE_NAMESPACE, .is_usual = true},
    {"tree", 0, "NAME", NULL,
     "Remove this namespace and all below it. Their timers go too; it is not a pattern",
     .set = set_root, .is_once = true, .complete = COMPLETE_NAMESPACE, .is_usual = true},
    {"before", 0, "ID|TIME", NULL,
     "With --namespace: only older events. Give an ID, or a time such as 30d (ago) or 2026-11-21",
     .set = set_bound, .is_once = true, .is_usual = true},
    {"now", 0, NULL, NULL, "Wait until the bytes have left this node's files",
     AS_FLAG(struct options, removal.is_now), .is_usual = true},
    {"wait", 0, "REMOVAL", NULL,
     "Remove nothing, but wait until the bytes of an earlier removal have left the files of this "
     "node, the first of --host. REMOVAL is the id that rm has printed",
     AS_ID(struct options, awaited), .is_once = true},
    {"wait-timeout", 0, "DURATION", NULL,
     "With --wait: fail if the removal has not reached this node after so long (default: 10s)",
     AS_DURATION(struct options, wait_timeout_ms, 1, INT32_MAX)},
    {"dry-run", 0, NULL, NULL, "Only count the events that would go",
     AS_FLAG(struct options, removal.is_dry_run), .is_usual = true},
    {"yes", 'y', NULL, NULL, "Do not ask; needed without a terminal",
     AS_FLAG(struct options, is_sure), .is_usual = true},
    {"json", 0, NULL, NULL, NULL, .set = set_json},
    {0},
};

static const struct syntax rm_syntax = {
    .options = {rows, check_together},
    .uses = {{&report_option_set, offsetof(struct options, format)}},
    .operand = set_id,
    .surplus = ": rm takes one id",
    .usage = "ID\n--namespace NAME [--before ID|TIME]\n--tree NAME\n--wait REMOVAL",
    .description = "Remove an event, a namespace or a tree from all nodes. This cannot be undone.",
    .notes = "The events vanish at once, and their bytes leave the files within an hour. Backups "
             "and exports keep them. Exit status 9: the events are removed, but a member was not "
             "reached. It removes them when it is back; run the command again then, for events "
             "that only it holds.\n\n"
             "To be sure that the bytes have left all nodes, run --wait at each of "
             "them.\n\n" ADMINISTRATOR_HELP,
    .examples = {"weir rm 900.1", "weir rm --tree /customers/42 --now",
                 "weir -H db2 rm --wait 1043.1",
                 "weir rm --namespace /imports/7 --before 2026-11-21 --yes"},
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
        snprintf(out, SUBJECT_SIZE, "of %s%s", removal->name,
                 removal->is_tree ? " and all namespaces below it" : "");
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
        .is_tree = removal->is_tree,
    };
    removal_json_write(json, &request);
    json_write_format(json, ",\"timers\":%llu", (unsigned long long)removed->timers);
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
    bool was_empty = result->removed->events + result->removed->timers == 0 && removal->name &&
                     !options->has_bound;
    if (was_empty) {
        cli_say("this node had no events left in that %s, which is normal if you repeat a "
                "removal, or if it had only cancelled timers, which are erased but not counted. "
                "Otherwise check the name with `weir namespaces' and `weir timers list': %s",
                removal->is_tree ? "tree" : "namespace",
                removal->is_tree ? "--tree is not a pattern"
                                 : "--namespace is not a pattern, and does not include the "
                                   "namespaces below it, as --tree does");
    }
    if (removal->is_now && !id_is_none(result->removed->id)) {
        char id[WEIR_ID_TEXT_SIZE];
        weir_id_format(result->removed->id, id);
        cli_remark(cli, "%s. For any other node, run there: weir rm --wait %s",
                   was_empty && !removal->is_tree
                       ? "this node's files hold no events of exactly that name"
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
    struct options options = {.removal = {.size = sizeof options.removal}};
    command_parse(&command_rm, cli, argc, argv, &options);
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
    .summary = "remove an event, or the events of a namespace, for good",
    .task = TASK_OPERATE,
    .syntax = &rm_syntax,
    .run = run_rm,
};
