// Lists, sets and deletes retention policies. Setting a policy removes events, so a dry run first
// gives the numbers for a question.

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "client-cli/admin/policy_effects.h"
#include "client-cli/admin/removed_text.h"
#include "client-cli/common/administrator.h"
#include "client-cli/common/confirm.h"
#include "client-cli/common/option_values.h"
#include "client-cli/common/status_text.h"
#include "client-cli/common/views.h"
#include "proto/text/parse.h"
#include "proto/text/subscription_json.h"

enum {
    OPTION_AGE = 0x200,
    OPTION_EVENTS,
    OPTION_BYTES,
    OPTION_LAST,
    OPTION_DONE_BY,
    OPTION_KEEP,
    OPTION_KEEP_AFTER_DONE,
    OPTION_DRY_RUN,
    OPTION_JSON
};
enum { LIMIT_TEXT_SIZE = 32, QUESTION_SIZE = PATTERN_BYTES_MAX + 512 };
enum { COUNT_WAIT_MS = 3000 }; // with --yes
enum { LAST_MAX = 65536 };     // the limit of libweir

#define DETAIL_INDENT "            " // of the lines below a policy in the list

struct options {
    struct connection_options *connection;
    struct weir_retention_action action;
    enum format format;
    const char *word; // the action's; NULL: not given
    bool is_sure;
    const char *done_by[POLICY_DONE_BY_MAX];
    struct buffer names; // the same, as in struct policy
};

static const struct argp_option option_table[] = {
    {"output", OPTION_OUTPUT, "FORMAT", 0, "human or json (one object per line) (default: human)",
     0},
    {"json", OPTION_JSON, NULL, OPTION_HIDDEN, NULL, 0}, // short for --output json

    {NULL, 0, NULL, 0, "For set:", 1},
    {"age", OPTION_AGE, "DURATION", 0, "Keep events for this long, such as 12h or 7d", 1},
    {"events", OPTION_EVENTS, "N", 0, "Keep the newest N events of all these namespaces together",
     1},
    {"bytes", OPTION_BYTES, "SIZE", 0,
     "Keep the newest events up to this uncompressed size, such as 500M or 10G (K, M, G and T are "
     "powers of 1024)",
     1},
    {"last", OPTION_LAST, "N", 0, "Keep the last N events of each namespace (at most 65536)", 1},
    {"done-by", OPTION_DONE_BY, "NAME[,NAME]", 0,
     "Keep events until all these durable subscriptions have finished them", 1},
    {"keep-after-done", OPTION_KEEP_AFTER_DONE, "DURATION", 0,
     "With --done-by: keep events at least this long after they were finished", 1},
    {"keep", OPTION_KEEP, "DURATION", 0,
     "With --done-by: keep finished events until their timestamp is this old", 1},
    {"k", OPTION_KEEP, "DURATION", OPTION_HIDDEN, NULL, 1}, // released abbreviations
    {"ke", OPTION_KEEP, "DURATION", OPTION_HIDDEN, NULL, 1},
    {"kee", OPTION_KEEP, "DURATION", OPTION_HIDDEN, NULL, 1},
    {"dry-run", OPTION_DRY_RUN, NULL, 0, "Only count the events that would go now", 1},
    {"d", OPTION_DRY_RUN, NULL, OPTION_HIDDEN, NULL, 1}, // a released abbreviation
    {"yes", 'y', NULL, 0, "Do not ask; needed without a terminal", 1},

    {NULL, 0, NULL, 0, "Connection:", 90},
    {0},
};

static const struct action actions[] = {
    [WEIR_RETENTION_LIST] = {"list"},
    [WEIR_RETENTION_SET] = {"set"},
    [WEIR_RETENTION_DELETE] = {"delete"},
    {0},
};

static void set_word(struct options *options, const char *text, struct argp_state *state)
{
    struct weir_retention_action *action = &options->action;
    struct weir_reason reason;
    if (!options->word) {
        action->kind = (enum weir_retention_kind)actions_parse(actions, text, state);
        options->word = text;
        return;
    }
    if (action->kind == WEIR_RETENTION_LIST || action->pattern) {
        argp_error(state, "unexpected argument '%s'%s", text,
                   action->pattern ? ": quote the pattern, or the shell expands it" : "");
    }
    if (weir_pattern_check(text, &reason) != 0) {
        argp_error(state, "'%s' is not a pattern: %s", text, reason.text);
    }
    action->pattern = text;
}

static void check_together(const struct options *options, struct argp_state *state)
{
    const struct weir_retention_action *action = &options->action;
    bool has_limit =
        action->age_ms || action->events || action->bytes || action->last || action->done_by_count;
    if (action->kind != WEIR_RETENTION_LIST && !action->pattern) {
        argp_error(state, "%s: missing pattern", options->word);
    }
    if ((action->keep_ms != 0 || action->keep_after_done_ms != 0) && action->done_by_count == 0) {
        argp_error(state, "%s needs --done-by; to remove by age alone, use --age",
                   action->keep_ms != 0 ? "--keep" : "--keep-after-done");
    }
    if (action->kind == WEIR_RETENTION_SET && !has_limit) {
        argp_error(state, "set: missing limit: --age, --events, --bytes, --last or --done-by");
    }
    if (action->kind != WEIR_RETENTION_SET && (has_limit || action->is_dry_run)) {
        argp_error(state, "limits and --dry-run cannot be used with %s", options->word);
    }
}

static void refuse_second(uint64_t limit, const char *option, struct argp_state *state)
{
    if (limit != 0) {
        argp_error(state, "%s can be given only once", option);
    }
}

// Ends the first name of the list in place, and returns the rest or NULL. "\," is a comma in a
// name.
static char *split_name(char *list)
{
    char *to = list;
    for (; *list != '\0' && *list != ','; list++) {
        list += list[0] == '\\' && list[1] == ',';
        *to++ = *list;
    }
    char *rest = *list == ',' ? list + 1 : NULL;
    *to = '\0';
    return rest;
}

static void add_done_by(struct options *options, char *list, struct argp_state *state)
{
    struct weir_retention_action *action = &options->action;
    action->done_by = options->done_by;
    while (list) {
        const char *name = list;
        struct reason reason;
        list = split_name(list);
        if (action->done_by_count == POLICY_DONE_BY_MAX) {
            argp_error(state, "--done-by takes at most %d subscriptions", POLICY_DONE_BY_MAX);
            return;
        }
        int err = policy_append_name(&options->names, bytes_of_text(name), &reason);
        if (err != 0) {
            argp_error(state, "--done-by: %s", err == ERR_MEMORY ? err_text(err) : reason.text);
        }
        options->done_by[action->done_by_count++] = name;
    }
}

static void set_duration(uint64_t *ms, const char *text, const char *option,
                         struct argp_state *state)
{
    refuse_second(*ms, option, state);
    if (!parse_duration_ms(text, ms) || *ms == 0) {
        argp_error(state, "%s: '%s' is not a duration above 0 in ms, s, m, h or d (12h, 365d)",
                   option, text);
    }
}

static error_t parse_option(int key, char *argument, struct argp_state *state)
{
    struct options *options = state->input;
    struct weir_retention_action *action = &options->action;
    switch (key) {
    case ARGP_KEY_INIT:
        state->child_inputs[0] = options->connection;
        return 0;
    case OPTION_AGE:
        set_duration(&action->age_ms, argument, "--age", state);
        return 0;
    case OPTION_DONE_BY:
        add_done_by(options, argument, state);
        return 0;
    case OPTION_KEEP:
        set_duration(&action->keep_ms, argument, "--keep", state);
        return 0;
    case OPTION_KEEP_AFTER_DONE:
        set_duration(&action->keep_after_done_ms, argument, "--keep-after-done", state);
        return 0;
    case OPTION_EVENTS:
        refuse_second(action->events, "--events", state);
        action->events = option_number(argument, 1, INT64_MAX, "--events", state);
        return 0;
    case OPTION_BYTES:
        refuse_second(action->bytes, "--bytes", state);
        if (!parse_size(argument, &action->bytes) || action->bytes == 0) {
            argp_error(state, "--bytes: '%s' is not a size above 0 (4096, 500M, 10G)", argument);
        }
        return 0;
    case OPTION_LAST:
        refuse_second(action->last, "--last", state);
        action->last = option_number(argument, 1, LAST_MAX, "--last", state);
        return 0;
    case OPTION_DRY_RUN:
        action->is_dry_run = true;
        return 0;
    case OPTION_JSON:
        options->format = FORMAT_JSON;
        return 0;
    case 'y':
        options->is_sure = true;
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

static const struct argp retention_argp = {
    .options = option_table,
    .parser = parse_option,
    .args_doc = "list\n"
                "set PATTERN LIMITS [--dry-run]\n"
                "delete PATTERN",
    .doc = "Say how long events are kept. All nodes then remove older events, for good.\v"
           "list    list the policies\n"
           "set     limit the namespaces that match; replaces this pattern's policy\n"
           "delete  delete this pattern's policy; removed events do not come back\n\n"
           "An event goes as soon as any limit of any matching policy says so. Limits are "
           "approximate: events go somewhat late, never early.\n\n" PATTERNS_HELP
           "\n\n" ADMINISTRATOR_HELP "\n\n"
           "Copies that a subscription has parked outlive the policy of their old namespace, and "
           "`weir subscriptions replay' brings them back: give '/$weir/parked/*' a policy too. "
           "When the newest event of a namespace expires, `consume --latest' shows the older "
           "value again, unless --last 1 has removed that.\n\n"
           "Examples:\n"
           "  weir retention set '/metrics/**' --age 7d\n"
           "  weir retention set '/state/*' --last 1 --yes\n"
           "  weir retention set '/jobs/**' --done-by mail,audit --keep-after-done 1d\n"
           "  weir retention set '**' --bytes 50G --dry-run",
    .children = connection_children,
};

// --- The list ----------------------------------------------------------------------------------

struct unit {
    const char *name;
    uint64_t size;
};

// Each list ends with a unit of size 1.
static const struct unit TIME_UNITS[] = {
    {"d", 86400000}, {"h", 3600000}, {"m", 60000}, {"s", 1000}, {"ms", 1}};
static const struct unit SIZE_UNITS[] = {
    {"T", UINT64_C(1) << 40}, {"G", UINT64_C(1) << 30}, {"M", MIB}, {"K", KIB}, {"", 1}};
static const struct unit NO_UNIT[] = {{"", 1}};

// Prints the exact limit in its largest unit, so that `set` takes the text as it is.
static int print_limit(struct output *output, uint64_t limit, const struct unit *unit)
{
    char text[LIMIT_TEXT_SIZE] = "-";
    while (limit % unit->size != 0) {
        unit++;
    }
    if (limit != 0) {
        snprintf(text, sizeof text, "%" PRIu64 "%s", limit / unit->size, unit->name);
    }
    return output_text(output, "%10s  ", text);
}

// Names of subscriptions have no control characters.
static int print_done_by(struct output *output, const struct policy *policy)
{
    const struct policy part = {.done_by = policy->done_by,
                                .keep_ms = policy->keep_ms,
                                .keep_after_done_ms = policy->keep_after_done_ms};
    struct json_writer to = {.out = &output->buffer};
    json_write(&to, DETAIL_INDENT "keep ");
    json_write(&to, policy_words(&part).text);
    json_write(&to, "\n");
    if (policy->obstacle.length == 0) {
        return to.err;
    }
    const struct weir_bytes obstacle = {policy->obstacle.data, policy->obstacle.length};
    json_write(&to, DETAIL_INDENT "--done-by removes nothing now: ");
    return to.err != 0 ? to.err : status_append_lines(&output->buffer, obstacle);
}

static int print_policy(struct output *output, enum format format, const struct weir_policy *listed,
                        struct buffer *names)
{
    struct policy policy;
    int err = policy_from_listed(listed, names, &policy);
    if (err != 0) {
        return err;
    }
    if (format == FORMAT_JSON) {
        struct json_writer to = {.out = &output->buffer};
        policy_json_write(&to, &policy);
        json_write(&to, "\n");
        return to.err;
    }
    if (print_limit(output, policy.age_ms, TIME_UNITS) != 0 ||
        print_limit(output, policy.events, NO_UNIT) != 0 ||
        print_limit(output, policy.bytes, SIZE_UNITS) != 0 ||
        print_limit(output, policy.last, NO_UNIT) != 0 ||
        status_append_lines(&output->buffer, listed->pattern) != 0) {
        return ERR_MEMORY;
    }
    return policy.done_by.length > 0 ? print_done_by(output, &policy) : 0;
}

static int print_list(struct output *output, enum format format, const struct weir_result *result)
{
    const struct weir_policy *policy;
    struct buffer names = {0};
    int err = 0;
    if (format != FORMAT_JSON) {
        err = output_text(output, "%10s  %10s  %10s  %10s  PATTERN\n", "AGE", "EVENTS", "BYTES",
                          "LAST");
    }
    while (err == 0 && (err = weir_result_policy(result, &policy)) == 0) {
        err = print_policy(output, format, policy, &names);
    }
    buffer_deinit(&names);
    return err == WEIR_NOTHING ? 0 : err;
}

// --- Changes -----------------------------------------------------------------------------------

static struct policy policy_of(const struct options *options)
{
    const struct weir_retention_action *action = &options->action;
    return (struct policy){.glob = bytes_of_text(action->pattern),
                           .age_ms = action->age_ms,
                           .events = action->events,
                           .bytes = action->bytes,
                           .last = action->last,
                           .done_by = buffer_bytes(&options->names),
                           .keep_ms = action->keep_ms,
                           .keep_after_done_ms = action->keep_after_done_ms};
}

static int print_change_json(struct output *output, const struct weir_retention_action *action,
                             const struct weir_removed *removed,
                             const struct policy_effects *effects)
{
    struct json_writer to = {.out = &output->buffer};
    removed_open_json(&to, removed, action->is_dry_run);
    json_write_field(&to, ",\"pattern\":", bytes_of_text(action->pattern));
    if (to.err == 0) {
        to.err = buffer_append(to.out, buffer_bytes(&effects->json));
    }
    json_write(&to, "}\n");
    return to.err;
}

// Patterns have no control characters, so they are printed as they are.
static int print_change(struct output *output, const struct options *options,
                        const struct weir_removed *removed, const struct policy_effects *effects)
{
    const struct weir_retention_action *action = &options->action;
    const struct policy policy = policy_of(options);
    struct json_writer to = {.out = &output->buffer};
    if (action->is_dry_run) {
        json_write_format(&to, "would remove %s of ", removed_text(removed).text);
    } else {
        json_write(&to, action->kind == WEIR_RETENTION_SET ? "set the policy of "
                                                           : "deleted the policy of ");
    }
    json_write(&to, action->pattern);
    if (action->kind == WEIR_RETENTION_SET) {
        json_write(&to, action->is_dry_run ? "\nthe policy would keep " : ": keep ");
        json_write(&to, policy_words(&policy).text);
    }
    json_write(&to, "\n");
    if (to.err != 0 || buffer_append(to.out, buffer_bytes(&effects->text)) != 0) {
        return ERR_MEMORY;
    }
    return removed->text.length > 0 ? status_append_lines(&output->buffer, removed->text) : 0;
}

static int request_action(const struct cli *cli, struct weir *weir,
                          const struct weir_retention_action *action,
                          const struct weir_result **result_out)
{
    uint64_t ticket = 0;
    int err = weir_retention(weir, action, NULL, &ticket);
    *result_out = NULL;
    int status = cli_result(cli, weir, err, ticket, result_out);
    if (action->done_by_count > 0 && *result_out && (*result_out)->err == WEIR_ERR_UNSUPPORTED) {
        cli_say("no policy was set: %s, and format 3",
                action->keep_after_done_ms != 0 ? "--keep-after-done needs nodes newer than 1.0.0"
                                                : "--done-by needs nodes newer than 0.3.0");
    }
    return status;
}

static int confirm_policy(const struct cli *cli, struct weir *weir, const struct options *options,
                          struct policy_effects *effects, struct weir_removed *count_out)
{
    struct weir_retention_action action = options->action;
    const struct policy policy = policy_of(options);
    const struct weir_result *result;
    char question[QUESTION_SIZE];
    int status = policy_effects_find(effects, cli, weir, &policy);
    if (status != 0) {
        return status;
    }
    action.is_dry_run = true;
    status = request_action(cli, weir, &action, &result);
    if (status != 0) {
        return status;
    }
    *count_out = *result->removed;
    cli_say("the new policy of %s keeps %s", action.pattern, policy_words(&policy).text);
    for (struct bytes rest = buffer_bytes(&effects->text); rest.length > 0;) {
        size_t length = (size_t)((const uint8_t *)memchr(rest.data, '\n', rest.length) - rest.data);
        cli_say("%.*s", (int)length, (const char *)rest.data);
        rest = bytes_of(rest.data + length + 1, rest.length - length - 1);
    }
    snprintf(question, sizeof question,
             "remove %s of %s now, and more as they pass the limits, from all nodes, for good?",
             removed_text(result->removed).text, action.pattern);
    return confirm(cli, question, false);
}

// With --yes, a slow or failed count must not hold up the policy: the node may be short of space.
static int announce_policy(const struct cli *cli, struct weir *weir, const struct options *options,
                           struct weir_removed *count_out)
{
    struct weir_retention_action action = options->action;
    const struct weir_result *result;
    uint64_t ticket = 0;
    action.is_dry_run = true;
    int outcome = weir_retention(weir, &action, NULL, &ticket);
    outcome = outcome != 0 ? outcome : weir_wait_result(weir, ticket, COUNT_WAIT_MS, &result);
    if (outcome == WEIR_WOKEN) {
        return cli_status_of_signal(cli);
    }
    bool is_late = outcome == WEIR_LATE || (outcome == 0 && result->err == WEIR_ERR_BUSY);
    bool is_counted = outcome == 0 && result->err == 0;
    *count_out = is_counted ? *result->removed : (struct weir_removed){.is_at_least = true};
    if (count_out->events > 0) {
        cli_say("the new policy of %s removes %s now, and more as they pass the limits, from all "
                "nodes, for good",
                action.pattern, removed_text(count_out).text);
    } else if (is_late || (is_counted && count_out->is_at_least)) {
        cli_say("the node has not finished counting: the new policy of %s removes all "
                "events beyond its limits, from all nodes, for good",
                action.pattern);
    }
    return 0; // setting the policy reports any other error
}

// The effects are found again after the question, which may have been open for a long time. Only
// the numbers of *count_out stay valid.
static int prepare_policy(const struct cli *cli, struct weir *weir, const struct options *options,
                          struct policy_effects *effects, struct weir_removed *count_out)
{
    const struct policy policy = policy_of(options);
    int status = 0;
    if (!options->action.is_dry_run) {
        status = options->is_sure ? announce_policy(cli, weir, options, count_out)
                                  : confirm_policy(cli, weir, options, effects, count_out);
    }
    return status != 0 ? status : policy_effects_find(effects, cli, weir, &policy);
}

// The node's answer to a change has no numbers, so they come from `count`.
static int print_result(struct output *output, const struct options *options,
                        const struct weir_result *result, const struct policy_effects *effects,
                        struct weir_removed count)
{
    if (options->action.kind == WEIR_RETENTION_LIST) {
        return print_list(output, options->format, result);
    }
    count.text = result->removed->text;
    const struct weir_removed *removed = options->action.is_dry_run ? result->removed : &count;
    return options->format == FORMAT_JSON
               ? print_change_json(output, &options->action, removed, effects)
               : print_change(output, options, removed, effects);
}

static int report_unreached(const struct weir_result *result)
{
    int status = 0;
    uint16_t actor;
    while (weir_result_unreached(result, &actor) == 0) {
        cli_say("the member with actor %u was not reached, and may remove events by the earlier "
                "policy until it has the change: see `weir cluster status'",
                actor);
        status = STATUS_NOT_CURRENT;
    }
    return status;
}

static int run_retention(struct cli *cli, int argc, char **argv)
{
    struct options options = {.connection = &cli->connection,
                              .action = {.size = sizeof options.action}};
    command_parse(&command_retention, argc, argv, &options, &options.format);
    const struct weir_retention_action *action = &options.action;
    struct policy_effects effects = {0};
    struct weir_removed count = {0};
    struct weir *weir = NULL;
    const struct weir_result *result;
    const char *access;
    if (action->kind == WEIR_RETENTION_SET && !strchr("/*", action->pattern[0])) {
        cli_say("the pattern does not begin with '/', so it matches no namespace that does");
    }
    int status = administrator_open(cli, true, &access, &weir);
    if (status == 0 && action->kind == WEIR_RETENTION_SET) {
        status = prepare_policy(cli, weir, &options, &effects, &count);
    }
    if (status == 0) {
        status = request_action(cli, weir, action, &result);
    }
    if (status == 0) {
        struct output output;
        output_init(&output, cli->signal);
        status = output_end(&output, print_result(&output, &options, result, &effects, count));
        output_deinit(&output);
    }
    if (status == 0) {
        status = report_unreached(result);
    }
    policy_effects_deinit(&effects);
    buffer_deinit(&options.names);
    weir_free(weir);
    return status;
}

const struct command command_retention = {
    .name = "retention",
    .summary = "say how long events are kept",
    .argp = &retention_argp,
    .actions = actions,
    .run = run_retention,
};
