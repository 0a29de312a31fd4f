// Tokens and their rights.

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "client-cli/admin/access_derive.h"
#include "client-cli/common/administrator.h"
#include "client-cli/common/command.h"
#include "client-cli/common/link_name.h"
#include "client-cli/common/option_values.h"
#include "client-cli/common/status_text.h"
#include "client-cli/common/views.h"
#include "proto/text/calendar.h"
#include "proto/text/json.h"
#include "proto/text/moment.h"
#include "proto/text/parse.h"

enum { RIGHTS_MAX = 32 };                     // what libweir takes
enum { ACTION_DERIVE = WEIR_ACCESS_OFF + 1 }; // not a request

struct options {
    struct weir_access_action action;
    const char *produce[RIGHTS_MAX];
    const char *read[RIGHTS_MAX];
    const char *consume[RIGHTS_MAX];
    const char *trim[RIGHTS_MAX];
    struct derive_subtrees subtrees;
    char positions[RIGHTS_MAX][sizeof POSITION_FOLDER "/" + LINK_NAME_BYTES_MAX];
    size_t positions_count;
    enum format format;
    bool is_derive; // then action.kind means nothing
    bool shows_expired;
};

static const struct option_group rights_group = {
    "RIGHTS and expiry", FOR(WEIR_ACCESS_ADD) | FOR(WEIR_ACCESS_CHANGE) | FOR(ACTION_DERIVE)};

static const struct action actions[] = {
    [WEIR_ACCESS_LIST] = {"list", "[--all]",
                          "list the tokens that have not expired, and their rights"},
    [WEIR_ACCESS_ADD] = {"add", "NAME RIGHTS [--expires WHEN]",
                         "make a token, and print it, this once"},
    [WEIR_ACCESS_CHANGE] = {"change", "NAME [RIGHTS] [--expires WHEN]",
                            "replace a token's rights, expiry or limit, for all who use it"},
    [WEIR_ACCESS_REMOVE] = {"remove", "NAME",
                            "make all nodes refuse a token; this cannot be undone"},
    [WEIR_ACCESS_ON] = {"on", "", "require a token from the clients of all nodes"},
    [WEIR_ACCESS_OFF] = {"off", "", "let clients do without a token"},
    [ACTION_DERIVE] = {"derive", "RIGHTS [--expires WHEN]",
                       "print a short-lived token for HTTP, with some of your rights"},
    {0},
};

static bool has_name(int action)
{
    return action == WEIR_ACCESS_ADD || action == WEIR_ACCESS_CHANGE ||
           action == WEIR_ACCESS_REMOVE;
}

static void set_word(void *input, const char *text, struct option_parser *parser)
{
    struct options *options = input;
    if (!has_name(parser->action) || options->action.name) {
        option_refuse(parser, "unexpected argument '%s'%s", text,
                      strchr(text, '/') ? ": quote patterns, or the shell expands them" : "");
    }
    options->action.name = text;
}

static void add_right(const char **rights, size_t *count, const char *text, const char *option,
                      struct option_parser *parser)
{
    if (*count == RIGHTS_MAX) {
        option_refuse(parser, "%s: too many with '%s', at most %d", option, text, RIGHTS_MAX);
    } else {
        rights[(*count)++] = text;
    }
}

static void refuse_topic_filters(const struct weir_access_action *action, const char *const *rights,
                                 size_t count, struct option_parser *parser)
{
    for (size_t i = 0; i < count && !action->is_literal; i++) {
        const char *last = strrchr(rights[i], '/');
        if (strstr(rights[i], "/+/") ||
            (last && (strcmp(last, "/#") == 0 || strcmp(last, "/+") == 0))) {
            option_refuse(parser,
                          "'%s' has a wildcard of MQTT: name a folder, as in '/a/**', or add "
                          "--literal if this is one name",
                          rights[i]);
        }
    }
}

static void add_subtree(struct subtree_list *list, const char *text, struct option_parser *parser)
{
    add_right(list->texts, &list->count, text, parser->label, parser);
}

static void add_produce_subtree(void *input, const char *text, struct option_parser *parser)
{
    add_subtree(&((struct options *)input)->subtrees.produce, text, parser);
}

static void add_read_subtree(void *input, const char *text, struct option_parser *parser)
{
    add_subtree(&((struct options *)input)->subtrees.read, text, parser);
}

static void add_trim_subtree(void *input, const char *text, struct option_parser *parser)
{
    add_subtree(&((struct options *)input)->subtrees.trim, text, parser);
}

static void add_position(struct options *options, const char *folder, const char *name,
                         struct option_parser *parser)
{
    struct weir_access_action *action = &options->action;
    if (!link_name_is_valid(name)) {
        option_refuse(parser, "%s: '%s' is not the name of a %s: " LINK_NAME_RULE, parser->label,
                      name, parser->label + strlen("--"));
    }
    if (options->positions_count == RIGHTS_MAX) {
        option_refuse(parser, "%s: too many with '%s', at most %d", parser->label, name,
                      RIGHTS_MAX);
    }
    char *position = options->positions[options->positions_count++];
    (void)snprintf(position, sizeof options->positions[0], "%s/%s", folder, name);
    add_right(options->produce, &action->produce_count, position, "--produce", parser);
    add_right(options->consume, &action->consume_count, position, "--consume", parser);
    add_right(options->trim, &action->trim_count, position, "--trim", parser);
}

static void add_link(void *input, const char *name, struct option_parser *parser)
{
    add_position(input, LINK_FOLDER, name, parser);
}

static void add_connector(void *input, const char *name, struct option_parser *parser)
{
    add_position(input, POSITION_FOLDER, name, parser);
}

static uint64_t expiry(const char *text, struct option_parser *parser)
{
    uint64_t now_ms = moment_now_ms();
    uint64_t ms = 0;
    if (strcmp(text, "never") == 0) {
        return 0;
    }
    if (parse_duration_ms(text, &ms) && ms < UINT64_MAX / 2) {
        ms += now_ms;
    } else if (!moment_parse(text, now_ms, &ms)) {
        option_refuse(parser, "--expires: '%s' is not a time: use 90d, 12h, 2027-01-31 or never",
                      text);
    }
    if (ms <= now_ms) {
        option_refuse(parser, "--expires: '%s' is over already", text);
    }
    return ms;
}

static bool names_anything(const struct weir_access_action *action)
{
    return action->produce_count + action->read_count + action->consume_count + action->trim_count >
           0;
}

static void check_together(void *input, struct option_parser *parser)
{
    struct options *options = input;
    options->is_derive = parser->action == ACTION_DERIVE;
    options->action.kind =
        options->is_derive ? WEIR_ACCESS_LIST : (enum weir_access_kind)parser->action;
    const struct weir_access_action *action = &options->action;
    refuse_topic_filters(action, options->produce, action->produce_count, parser);
    refuse_topic_filters(action, options->read, action->read_count, parser);
    refuse_topic_filters(action, options->consume, action->consume_count, parser);
    if (action->is_literal && !names_anything(action)) {
        option_refuse(parser, "--literal needs a name in --produce, --read, --consume or --trim");
    }
    const struct derive_subtrees *subtrees = &options->subtrees;
    size_t subtrees_count = subtrees->produce.count + subtrees->read.count + subtrees->trim.count;
    if (options->is_derive && !names_anything(action) && subtrees_count == 0) {
        option_refuse(parser, "derive: missing rights: --produce or --read");
    }
    if (has_name(parser->action) && !action->name) {
        option_refuse(parser, "%s: missing name of the token", parser->action_name);
    }
    if (action->kind == WEIR_ACCESS_CHANGE && !option_given(parser, &rights_group)) {
        option_refuse(parser, "change: missing new rights or a new expiry");
    }
    if (action->kind == WEIR_ACCESS_ADD && !action->is_admin && !action->may_monitor &&
        !names_anything(action)) {
        option_refuse(parser,
                      "add: missing rights: --produce, --read, --consume, --monitor or --admin");
    }
}

static void add_produce(void *input, const char *text, struct option_parser *parser)
{
    struct options *options = input;
    add_right(options->produce, &options->action.produce_count, text, parser->label, parser);
}

static void add_read(void *input, const char *text, struct option_parser *parser)
{
    struct options *options = input;
    add_right(options->read, &options->action.read_count, text, parser->label, parser);
}

static void add_consume(void *input, const char *text, struct option_parser *parser)
{
    struct options *options = input;
    add_right(options->consume, &options->action.consume_count, text, parser->label, parser);
}

static void add_trim(void *input, const char *text, struct option_parser *parser)
{
    struct options *options = input;
    add_right(options->trim, &options->action.trim_count, text, parser->label, parser);
}

static void set_expiry(void *input, const char *text, struct option_parser *parser)
{
    struct options *options = input;
    options->action.expires_ms = expiry(text, parser);
}

static void set_limit(void *input, const char *text, struct option_parser *parser)
{
    struct options *options = input;
    options->action.connections_max = strcmp(text, "unlimited") == 0
                                          ? WEIR_UNLIMITED
                                          : option_number(text, 1, UINT32_MAX, parser);
}

static const struct option_row rows[] = {
    {"all", 0, NULL, NULL, "Show expired tokens too, as JSON always does",
     AS_FLAG(struct options, shows_expired), .actions = FOR(WEIR_ACCESS_LIST), .is_usual = true},
    {"produce", 0, "NAMES", &rights_group,
     "Allow producing to these namespaces. NAMES is one namespace (/orders/7), a whole subtree "
     "('/orders/**') or '**'; for derive only one namespace; repeatable",
     .set = add_produce, .complete = COMPLETE_NAMESPACE, .is_usual = true},
    {"read", 0, "NAMES", &rights_group, "Allow reading their events, as dashboards do; repeatable",
     .set = add_read, .complete = COMPLETE_NAMESPACE, .is_usual = true},
    {"consume", 0, "NAMES", &rights_group,
     "Allow reading, also with durable subscriptions. The token may use, reset and delete those; "
     "repeatable",
     .set = add_consume, .complete = COMPLETE_NAMESPACE, .is_usual = true},
    {"trim", 0, "NAMES", &rights_group,
     "Allow a time to live (--ttl) on the events that the token produces there; repeatable",
     .set = add_trim, .complete = COMPLETE_NAMESPACE},
    {"produce-subtree", 0, "SUBTREE", &rights_group,
     "Allow producing to a whole subtree ('/orders/**'); repeatable", .set = add_produce_subtree,
     .actions = FOR(ACTION_DERIVE)},
    {"read-subtree", 0, "SUBTREE", &rights_group, "Allow reading a whole subtree; repeatable",
     .set = add_read_subtree, .actions = FOR(ACTION_DERIVE)},
    {"trim-subtree", 0, "SUBTREE", &rights_group,
     "Allow a time to live in a whole subtree; repeatable", .set = add_trim_subtree,
     .actions = FOR(ACTION_DERIVE)},
    {"link", 0, "LINK", &rights_group,
     "The link of this name may keep its position here: it may produce, consume and "
     "trim " LINK_FOLDER "/LINK; repeatable",
     .set = add_link, .actions = FOR(WEIR_ACCESS_ADD) | FOR(WEIR_ACCESS_CHANGE)},
    {"connector", 0, "NAME", &rights_group,
     "The same for `weir connect NAME', in " POSITION_FOLDER "/NAME; repeatable",
     .set = add_connector, .actions = FOR(WEIR_ACCESS_ADD) | FOR(WEIR_ACCESS_CHANGE)},
    {"literal", 0, NULL, &rights_group,
     "Each NAMES is one namespace, even if it has '*' in it. Use it when a name contains an id "
     "from outside",
     AS_FLAG(struct options, action.is_literal)},
    {"monitor", 0, NULL, &rights_group, "Allow reading metrics and status, but no events",
     AS_FLAG(struct options, action.may_monitor),
     .actions = FOR(WEIR_ACCESS_ADD) | FOR(WEIR_ACCESS_CHANGE), .is_usual = true},
    {"delegate", 0, NULL, &rights_group,
     "Allow deriving tokens. Only a token that was added with this right can have it",
     AS_FLAG(struct options, action.may_delegate),
     .actions = FOR(WEIR_ACCESS_ADD) | FOR(WEIR_ACCESS_CHANGE)},
    {"admin", 0, NULL, &rights_group,
     "Allow everything; this includes changing the cluster and tokens",
     AS_FLAG(struct options, action.is_admin),
     .actions = FOR(WEIR_ACCESS_ADD) | FOR(WEIR_ACCESS_CHANGE), .is_usual = true},
    {"expires", 0, "WHEN", &rights_group,
     "When the token expires: 12h, 90d or 2027-01-31; or never (default: never; for derive 10m)",
     .set = set_expiry, .is_usual = true},
    {"connections", 0, "N", &rights_group,
     "Refuse more than N connections with this token at each node; or unlimited (the default)",
     .set = set_limit, .actions = FOR(WEIR_ACCESS_ADD) | FOR(WEIR_ACCESS_CHANGE)},
    {"url", 0, NULL, &rights_group,
     "Pages and webhooks may send the token in a URL (?token=). It must expire, and it either "
     "produces or reads. Every derived token works in URLs",
     AS_FLAG(struct options, action.is_for_url),
     .actions = FOR(WEIR_ACCESS_ADD) | FOR(WEIR_ACCESS_CHANGE)},
    {0},
};

static const struct syntax access_syntax = {
    .options = {rows, check_together},
    .uses = {{&report_option_set, offsetof(struct options, format)}},
    .actions = actions,
    .operand = set_word,
    .description = "Say who may do what: make tokens for clients, and require them.",
    .notes = ADMINISTRATOR_HELP " Only derive needs no node, but a token with --delegate.",
    .examples = {"weir access add shop --produce '/orders/**' --expires 90d", "weir access list",
                 "weir access on",
                 "WEIR_TOKEN=weir_... weir access derive --read \"/sessions/$id\"",
                 "WEIR_TOKEN=weir_... weir produce -n /orders/7 -d paid",
                 "weir access add web --read '/sessions/**' --delegate",
                 "weir access change shop --expires 30d", "weir access remove shop",
                 "weir access off"},
};

// --- Output ------------------------------------------------------------------------------------

static int print_rights(struct output *output, const char *head, const struct weir_bytes *names,
                        size_t count)
{
    int err = count > 0 ? output_text(output, "  %s", head) : 0;
    for (size_t i = 0; err == 0 && i < count; i++) {
        err = output_text(output, " ");
        err = err != 0 ? err : status_append_plain(&output->buffer, names[i]);
    }
    return err;
}

static bool has_expired(const struct weir_token *token)
{
    return token->expires_ms > 0 && token->expires_ms <= moment_now_ms();
}

static int print_token(struct output *output, const struct weir_token *token)
{
    char expires[TIMESTAMP_TEXT_LENGTH + 1] = "never";
    if (token->expires_ms > 0) {
        timestamp_format(token->expires_ms, expires);
    }
    size_t start = output->buffer.length;
    int err = status_append_plain(&output->buffer, token->name);
    size_t length = output->buffer.length - start;
    err = err != 0 ? err
                   : output_text(output, "%*s  %-*s", length < 16 ? (int)(16 - length) : 0, "",
                                 TIMESTAMP_TEXT_LENGTH, expires);
    if (err == 0 && has_expired(token)) {
        err = output_text(output, "  expired");
    }
    err = err != 0 || !token->is_admin ? err : output_text(output, "  everything");
    err = err != 0 ? err : print_rights(output, "produce", token->produce, token->produce_count);
    err = err != 0 ? err : print_rights(output, "read", token->read, token->read_count);
    err = err != 0 ? err : print_rights(output, "consume", token->consume, token->consume_count);
    err = err != 0 ? err : print_rights(output, "trim", token->trim, token->trim_count);
    err = err != 0 || !token->may_monitor ? err : output_text(output, "  monitor");
    err = err != 0 || !token->may_delegate ? err : output_text(output, "  delegate");
    err = err != 0 || !token->is_for_url ? err : output_text(output, "  in URLs");
    if (err == 0 && token->connections_max > 0) {
        err = output_text(output, "  connections %" PRIu64, token->connections_max);
    }
    return err != 0 ? err : output_text(output, "\n");
}

static void write_names(struct json_writer *to, const char *key, const struct weir_bytes *names,
                        size_t count)
{
    json_write(to, key);
    for (size_t i = 0; i < count; i++) {
        json_write_field(to, i > 0 ? "," : "", bytes_from(names[i]));
    }
    json_write(to, "]");
}

static int print_token_json(struct output *output, const struct weir_token *token)
{
    struct json_writer to = {.out = &output->buffer};
    json_write_field(&to, "{\"name\":", bytes_from(token->name));
    write_names(&to, ",\"produce\":[", token->produce, token->produce_count);
    write_names(&to, ",\"consume\":[", token->consume, token->consume_count);
    if (token->read_count > 0) {
        write_names(&to, ",\"read\":[", token->read, token->read_count);
    }
    if (token->trim_count > 0) {
        write_names(&to, ",\"trim\":[", token->trim, token->trim_count);
    }
    json_write(&to, token->may_monitor ? ",\"monitor\":true" : "");
    json_write(&to, token->may_delegate ? ",\"delegate\":true" : "");
    if (token->connections_max > 0) {
        json_write_format(&to, ",\"connections_max\":%" PRIu64, token->connections_max);
    }
    json_write_format(&to,
                      ",\"admin\":%s,\"url\":%s,\"expires\":", token->is_admin ? "true" : "false",
                      token->is_for_url ? "true" : "false");
    if (token->expires_ms > 0) {
        char expires[TIMESTAMP_TEXT_LENGTH + 1];
        timestamp_format(token->expires_ms, expires);
        json_write_string(&to, bytes_of_text(expires));
    } else {
        json_write(&to, "null");
    }
    json_write(&to, "}\n");
    return to.err;
}

static int print_list(const struct cli *cli, struct output *output, const struct options *options,
                      const struct weir_result *result)
{
    enum format format = options->format;
    size_t hidden_count = 0;
    const struct weir_token *token;
    int outcome;
    int err = format == FORMAT_JSON ? 0
                                    : output_text(output, "%-16s  %-*s  %s\n", "NAME",
                                                  TIMESTAMP_TEXT_LENGTH, "EXPIRES", "RIGHTS");
    while (err == 0 && (outcome = weir_result_token(result, &token)) != WEIR_NOTHING) {
        if (outcome != 0) {
            err = outcome;
        } else if (format == FORMAT_JSON) {
            err = print_token_json(output, token);
        } else if (options->shows_expired || !has_expired(token)) {
            err = print_token(output, token);
        } else {
            hidden_count++;
        }
    }
    if (err == 0 && hidden_count > 0) {
        cli_remark(cli, "%zu expired %s not shown: use --all", hidden_count,
                   hidden_count == 1 ? "token is" : "tokens are");
    }
    if (err == 0 && format != FORMAT_JSON) {
        cli_remark(cli, result->access->is_on
                            ? "access is on: clients need a token"
                            : "access is off: clients need no token; to require tokens, use `weir "
                              "access on'");
    }
    return err;
}

// What was done. The token is alone on standard output, so that a script can take it.
static int print_done(const struct cli *cli, struct output *output, const struct options *options,
                      const struct weir_result *result)
{
    const struct weir_access_answer *answer = result->access;
    int length = (int)answer->text.length;
    const char *text = answer->text.data;
    if (options->format == FORMAT_JSON) {
        struct json_writer to = {.out = &output->buffer};
        json_write_field(&to, "{\"text\":", bytes_from(answer->text));
        if (answer->token) {
            json_write_field(&to, ",\"token\":", bytes_of_text(answer->token));
        }
        json_write(&to, "}\n");
        return to.err;
    }
    if (!answer->token) {
        return status_append_lines(&output->buffer, answer->text);
    }
    if (length > 0) {
        cli_remark(cli, "%.*s", length, text);
    }
    return output_text(output, "%s\n", answer->token);
}

static int run(struct cli *cli, int argc, char **argv)
{
    struct options options = {
        .action = {.size = sizeof options.action, .expires_ms = WEIR_SAME_EXPIRY}};
    command_parse(&command_access, cli, argc, argv, &options);
    struct weir_access_action *action = &options.action;
    action->produce = options.produce;
    action->read = options.read;
    action->consume = options.consume;
    action->trim = options.trim;
    if (options.is_derive) {
        return access_derive(cli, action, &options.subtrees, options.format);
    }
    if (action->kind != WEIR_ACCESS_CHANGE && action->expires_ms == WEIR_SAME_EXPIRY) {
        action->expires_ms = 0;
    }
    struct weir *weir = NULL;
    const struct weir_result *result;
    uint64_t ticket = 0;
    const char *access;
    int status = administrator_open(cli, true, &access, &weir);
    if (status == 0) {
        int err = weir_access(weir, action, NULL, &ticket);
        status = cli_result(cli, weir, err, ticket, &result);
    }
    if (status == 0) {
        struct output output;
        output_init(&output, cli->signal);
        int err = action->kind == WEIR_ACCESS_LIST ? print_list(cli, &output, &options, result)
                                                   : print_done(cli, &output, &options, result);
        bool has_token = result->access->token != NULL;
        status = has_token ? output_end_strictly(&output, err) : output_end(&output, err);
        if (status != 0 && has_token) {
            cli_say("the token was made, but cannot be shown again: run `weir access remove %s', "
                    "then add it again",
                    action->name);
        }
        output_deinit(&output);
    }
    weir_free(weir);
    return status;
}

const struct command command_access = {
    .name = "access",
    .summary = "say who may do what: tokens and their rights",
    .task = TASK_OPERATE,
    .syntax = &access_syntax,
    .run = run,
};
