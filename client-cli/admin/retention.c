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
#include "client-cli/common/pattern_hint.h"
#include "client-cli/common/status_text.h"
#include "client-cli/common/views.h"
#include "proto/text/parse.h"
#include "proto/text/subscription_json.h"

enum { LIMIT_TEXT_SIZE = 32, QUESTION_SIZE = PATTERN_BYTES_MAX + 512 };
enum { COUNT_WAIT_MS = 3000 }; // with --yes
enum { LAST_MAX = 65536 };     // the limit of libweir

#define DETAIL_INDENT "            " // of the lines below a policy in the list

struct options {
    struct weir_retention_action action;
    enum format format;
    bool is_sure;
    const char *done_by[POLICY_DONE_BY_MAX];
    struct buffer names; // the same, as in struct policy
};

static const struct option_group limits_group = {"LIMITS", FOR(WEIR_RETENTION_SET)};

static const struct action actions[] = {
    [WEIR_RETENTION_LIST] = {"list", "", "list the policies"},
    [WEIR_RETENTION_SET] = {"set", "PATTERN LIMITS [--dry-run]",
                            "set or replace a policy; events beyond its limits go for good"},
    [WEIR_RETENTION_DELETE] = {"delete", "PATTERN",
                               "delete this pattern's policy; removed events do not come back"},
    {0},
};

static void set_word(void *input, const char *text, struct option_parser *parser)
{
    struct options *options = input;
    if (parser->action == WEIR_RETENTION_LIST || options->action.pattern) {
        option_refuse(parser, "unexpected argument '%s'%s", text,
                      options->action.pattern ? ": quote the pattern, or the shell expands it"
                                              : "");
    }
    options->action.pattern = option_pattern(text, parser);
}

static void check_together(void *input, struct option_parser *parser)
{
    struct options *options = input;
    options->action.kind = (enum weir_retention_kind)parser->action;
    const struct weir_retention_action *action = &options->action;
    bool has_limit =
        action->age_ms || action->events || action->bytes || action->last || action->done_by_count;
    if (action->kind != WEIR_RETENTION_LIST && !action->pattern) {
        option_refuse(parser, "%s: missing pattern", parser->action_name);
    }
    if ((action->keep_ms != 0 || action->keep_after_done_ms != 0) && action->done_by_count == 0) {
        option_refuse(parser, "%s needs --done-by; to remove by age alone, use --age",
                      action->keep_ms != 0 ? "--keep" : "--keep-after-done");
    }
    if (action->kind == WEIR_RETENTION_SET && !has_limit) {
        option_refuse(parser, "set: missing limit: --age, --events, --bytes, --last or --done-by");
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

static void add_done_by(void *input, const char *text, struct option_parser *parser)
{
    struct options *options = input;
    char *list = (char *)text; // a part of argv, which is split in place
    struct weir_retention_action *action = &options->action;
    action->done_by = options->done_by;
    while (list) {
        const char *name = list;
        struct reason reason;
        list = split_name(list);
        if (action->done_by_count == POLICY_DONE_BY_MAX) {
            option_refuse(parser, "--done-by takes at most %d subscriptions", POLICY_DONE_BY_MAX);
        }
        int err = policy_append_name(&options->names, bytes_of_text(name), &reason);
        if (err != 0) {
            option_refuse(parser, "--done-by: %s", err == ERR_MEMORY ? err_text(err) : reason.text);
        }
        options->done_by[action->done_by_count++] = name;
    }
}

static void set_bytes(void *input, const char *text, struct option_parser *parser)
{
    struct options *options = input;
    if (!parse_size(text, &options->action.bytes) || options->action.bytes == 0) {
        option_refuse(parser, "--bytes: '%s' is not a size above 0 (4096, 500M, 10G)", text);
    }
}

static void set_json(void *input, const char *text, struct option_parser *parser)
{
    struct options *options = input;
    options->format = FORMAT_JSON;
}

static const struct option_row rows[] = {
    {"json", 0, NULL, NULL, NULL, .set = set_json},
    {"dry-run", 0, NULL, NULL, "Only count the events that would go now",
     AS_FLAG(struct options, action.is_dry_run), .actions = FOR(WEIR_RETENTION_SET),
     .is_usual = true},
    {"yes", 'y', NULL, NULL, "Do not ask; needed without a terminal",
     AS_FLAG(struct options, is_sure), .actions = FOR(WEIR_RETENTION_SET), .is_usual = true},
    {"age", 0, "DURATION", &limits_group, "Keep events for this long, such as 12h or 7d",
     AS_DURATION(struct options, action.age_ms, 1, UINT64_MAX), .is_once = true, .is_usual = true},
    {"events", 0, "N", &limits_group,
     "Keep the newest N events in total; all namespaces of the pattern count together",
     AS_NUMBER(struct options, action.events, 1, INT64_MAX), .is_once = true, .is_usual = true},
    {"bytes", 0, "SIZE", &limits_group,
     "Keep the newest events up to this uncompressed size. Examples: 500M or 10G (K, M, G and T "
     "are powers of 1024)",
     .set = set_bytes, .is_once = true, .is_usual = true},
    {"last", 0, "N", &limits_group, "Keep the last N events of each namespace; at most 65536",
     AS_NUMBER(struct options, action.last, 1, LAST_MAX), .is_once = true, .is_usual = true},
    {"done-by", 0, "NAME[,NAME]", &limits_group,
     "Keep events until these subscriptions finish them. All of them must have finished an event",
     .set = add_done_by, .complete = COMPLETE_SUBSCRIPTION, .is_usual = true},
    {"keep-after-done", 0, "DURATION", &limits_group,
     "With --done-by: keep events at least this long after they were finished",
     AS_DURATION(struct options, action.keep_after_done_ms, 1, UINT64_MAX), .is_once = true},
    {"keep", 0, "DURATION", &limits_group,
     "With --done-by: keep finished events until their timestamp is this old",
     AS_DURATION(struct options, action.keep_ms, 1, UINT64_MAX), .is_once = true},
    {0},
};

static const struct syntax retention_syntax = {
    .options = {rows, check_together},
    .uses = {{&report_option_set, offsetof(struct options, format)}},
    .actions = actions,
    .operand = set_word,
    .description = "Say how long events are kept. All nodes then remove older events, for good.",
    .notes = "An event goes as soon as any limit of any matching policy says so. Limits are "
             "approximate: events go somewhat late, never early.\n\n" PATTERNS_HELP
             "\n\n" ADMINISTRATOR_HELP "\n\n"
             "Copies that a subscription has parked outlive the policy of their old namespace, and "
             "`weir subscriptions retry' brings them back: give '/$weir/parked/*' a policy too. "
             "When the newest event of a namespace expires, `consume --latest' shows the older "
             "value again, unless --last 1 has removed that.",
    .examples = {"weir retention list", "weir retention set '/metrics/**' --age 7d",
                 "weir retention set '/state/*' --last 1 --yes",
                 "weir retention set '/jobs/**' --done-by mail,audit --keep-after-done 1d",
                 "weir retention set '**' --bytes 50G --dry-run",
                 "weir retention delete '/metrics/**'"},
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
        status_append_plain(&output->buffer, listed->pattern) != 0 ||
        output_text(output, "%s\n", listed->skips_leading_dots ? " (skips leading dots)" : "") !=
            0) {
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

// Adds the rule for dots from the node's answer to SET, which can be taken only once.
static struct policy take_policy(const struct options *options, const struct weir_result *result)
{
    struct policy policy = policy_of(options);
    const struct weir_policy *row;
    bool is_new = weir_result_policy(result, &row) == 0 && row->spares_links;
    policy.dots = is_new ? DOTS_MATCHED_BUT_LINKS : DOTS_SKIPPED;
    return policy;
}

// Returns NULL unless the policy skips leading dots.
static const char *describe_dots(const struct policy *policy)
{
    if (!policy_has_limit(policy) || !glob_pattern_skips_dots(policy->glob, policy->dots)) {
        return NULL;
    }
    return policy->done_by.length > 0
               ? "it skips leading dots, as in /files/.env. To match them, delete it, and set it "
                 "again once the cluster has format 5 and its subscriptions match them"
               : "it skips leading dots, as in /files/.env. To match them, delete it, and set it "
                 "again once the cluster has format 5";
}

static int print_change_json(struct output *output, const struct weir_retention_action *action,
                             const struct policy *policy, const struct weir_removed *removed,
                             const struct policy_effects *effects)
{
    struct json_writer to = {.out = &output->buffer};
    removed_open_json(&to, removed, action->is_dry_run);
    json_write_field(&to, ",\"pattern\":", bytes_of_text(action->pattern));
    if (action->kind == WEIR_RETENTION_SET) {
        json_write(&to, ",\"policy\":");
        policy_json_write(&to, policy);
        to.err = to.err != 0 ? to.err : buffer_append(to.out, buffer_bytes(&effects->json));
        json_write_format(&to, ",\"skips_leading_dots\":%s",
                          describe_dots(policy) ? "true" : "false");
    }
    json_write(&to, "}\n");
    return to.err;
}

// Patterns have no control characters, so they are printed as they are.
static int print_change(struct output *output, const struct weir_retention_action *action,
                        const struct policy *policy, const struct weir_removed *removed,
                        const struct policy_effects *effects)
{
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
        json_write(&to, policy_words(policy).text);
    }
    json_write(&to, "\n");
    if (to.err != 0 || buffer_append(to.out, buffer_bytes(&effects->text)) != 0 ||
        (describe_dots(policy) && output_text(output, "%s\n", describe_dots(policy)) != 0)) {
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
    return cli_result(cli, weir, err, ticket, result_out);
}

static int confirm_policy(const struct cli *cli, struct weir *weir, const struct options *options,
                          struct policy_effects *effects, struct weir_removed *count_out)
{
    struct weir_retention_action action = options->action;
    struct policy policy = policy_of(options);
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
    policy = take_policy(options, result);
    cli_say("the new policy of %s keeps %s", action.pattern, policy_words(&policy).text);
    for (struct bytes rest = buffer_bytes(&effects->text); rest.length > 0;) {
        size_t length = (size_t)((const uint8_t *)memchr(rest.data, '\n', rest.length) - rest.data);
        cli_say("%.*s", (int)length, (const char *)rest.data);
        rest = bytes_of(rest.data + length + 1, rest.length - length - 1);
    }
    if (describe_dots(&policy)) {
        cli_say("%s", describe_dots(&policy));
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
    const struct policy policy = take_policy(options, result);
    count.text = result->removed->text;
    const struct weir_removed *removed = options->action.is_dry_run ? result->removed : &count;
    return options->format == FORMAT_JSON
               ? print_change_json(output, &options->action, &policy, removed, effects)
               : print_change(output, &options->action, &policy, removed, effects);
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
    struct options options = {.action = {.size = sizeof options.action}};
    command_parse(&command_retention, cli, argc, argv, &options);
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
        pattern_hint(cli, &action->pattern, 1);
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
    .task = TASK_OPERATE,
    .syntax = &retention_syntax,
    .run = run_retention,
};
