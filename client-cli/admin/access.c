// Tokens and their rights.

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

enum {
    OPTION_PRODUCE = 0x200,
    OPTION_READ,
    OPTION_CONSUME,
    OPTION_LITERAL,
    OPTION_TRIM,
    OPTION_MONITOR,
    OPTION_ADMIN,
    OPTION_EXPIRES,
    OPTION_URL,
    OPTION_LINK,
    OPTION_DELEGATE,
    OPTION_ALL,
};
enum { RIGHTS_MAX = 32 };                     // what libweir takes
enum { ACTION_DERIVE = WEIR_ACCESS_OFF + 1 }; // not a request

struct options {
    struct connection_options *connection;
    struct weir_access_action action;
    const char *produce[RIGHTS_MAX];
    const char *read[RIGHTS_MAX];
    const char *consume[RIGHTS_MAX];
    const char *trim[RIGHTS_MAX];
    char positions[RIGHTS_MAX][sizeof LINK_FOLDER "/" + LINK_NAME_BYTES_MAX]; // of --link
    size_t positions_count;
    enum format format;
    bool is_derive; // then action.kind means nothing
    bool shows_expired;
    const char *word;  // the action's; NULL: not given
    const char *given; // an option that only add, change and derive take; NULL: none
};

static const struct argp_option option_table[] = {
    {"output", OPTION_OUTPUT, "FORMAT", 0, "human or json (one object per line) (default: human)",
     0},

    {"all", OPTION_ALL, NULL, 0, "For list: show expired tokens too, as JSON always does", 0},

    {NULL, 0, NULL, 0, "For add, change and derive:", 1},
    {"produce", OPTION_PRODUCE, "NAMES", 0,
     "It may produce there: one namespace (/orders/7), a whole subtree ('/orders/**') or '**'; "
     "repeatable",
     1},
    {"read", OPTION_READ, "NAMES", 0,
     "It may read the events there, as pages and dashboards do; repeatable", 1},
    {"consume", OPTION_CONSUME, "NAMES", 0,
     "As --read, and it may use, reset and delete durable subscriptions to them; repeatable", 1},
    {"trim", OPTION_TRIM, "NAMES", 0,
     "The events that it produces there may have a time to live (--ttl); repeatable", 1},
    {"link", OPTION_LINK, "LINK", 0,
     "The link of this name may keep its position here: it may produce, consume and "
     "trim " LINK_FOLDER "/LINK; repeatable",
     1},
    {"l", OPTION_LINK, "LINK", OPTION_HIDDEN, NULL, 1}, // released abbreviations
    {"li", OPTION_LINK, "LINK", OPTION_HIDDEN, NULL, 1},
    {"literal", OPTION_LITERAL, NULL, 0,
     "Each NAMES is one namespace, even if it has '*' in it. Use it when a name contains an id "
     "from outside",
     1},
    {"monitor", OPTION_MONITOR, NULL, 0, "It may read metrics and status, but no events", 1},
    {"delegate", OPTION_DELEGATE, NULL, 0,
     "It may derive tokens. Only a token that was added with this right can have it", 1},
    {"admin", OPTION_ADMIN, NULL, 0, "It may do everything, also change the cluster and tokens", 1},
    {"a", OPTION_ADMIN, NULL, OPTION_HIDDEN, NULL, 1},
    {"expires", OPTION_EXPIRES, "WHEN", 0,
     "After a time, such as 90d or 12h; on a day, such as 2027-01-31; or never (default: never; "
     "for derive 10m)",
     1},

    {"url", OPTION_URL, NULL, 0,
     "Pages and webhooks may send it in a URL (?token=). It must expire, and it either produces or "
     "reads",
     1},

    {NULL, 0, NULL, 0, "Connection:", 90},
    {0},
};

static const struct action actions[] = {
    [WEIR_ACCESS_LIST] = {"list"},     [WEIR_ACCESS_ADD] = {"add"},
    [WEIR_ACCESS_CHANGE] = {"change"}, [WEIR_ACCESS_REMOVE] = {"remove"},
    [WEIR_ACCESS_ON] = {"on"},         [WEIR_ACCESS_OFF] = {"off"},
    [ACTION_DERIVE] = {"derive"},      {0},
};

static bool has_name(const struct options *options)
{
    return options->action.kind == WEIR_ACCESS_ADD || options->action.kind == WEIR_ACCESS_CHANGE ||
           options->action.kind == WEIR_ACCESS_REMOVE;
}

static void set_word(struct options *options, const char *text, struct argp_state *state)
{
    if (!options->word) {
        int index = actions_parse(actions, text, state);
        options->is_derive = index == ACTION_DERIVE;
        options->action.kind = options->is_derive ? WEIR_ACCESS_LIST : (enum weir_access_kind)index;
        options->word = text;
    } else if (has_name(options) && !options->action.name) {
        options->action.name = text;
    } else {
        argp_error(state, "unexpected argument '%s'%s", text,
                   strchr(text, '/') ? ": quote patterns, or the shell expands them" : "");
    }
}

static void add_right(const char **rights, size_t *count, const char *text, const char *option,
                      struct argp_state *state)
{
    if (*count == RIGHTS_MAX) {
        argp_error(state, "%s: too many with '%s', at most %d", option, text, RIGHTS_MAX);
    } else {
        rights[(*count)++] = text;
    }
}

static void add_link(struct options *options, const char *name, struct argp_state *state)
{
    struct weir_access_action *action = &options->action;
    if (!link_name_is_valid(name)) {
        argp_error(state, "--link: '%s' is not the name of a link: " LINK_NAME_RULE, name);
    } else if (options->positions_count == RIGHTS_MAX) {
        argp_error(state, "--link: too many with '%s', at most %d", name, RIGHTS_MAX);
    } else {
        char *position = options->positions[options->positions_count++];
        (void)snprintf(position, sizeof options->positions[0], LINK_FOLDER "/%s", name);
        add_right(options->produce, &action->produce_count, position, "--produce", state);
        add_right(options->consume, &action->consume_count, position, "--consume", state);
        add_right(options->trim, &action->trim_count, position, "--trim", state);
    }
}

static uint64_t expiry(const char *text, struct argp_state *state)
{
    uint64_t now_ms = moment_now_ms();
    uint64_t ms = 0;
    if (strcmp(text, "never") == 0) {
        return 0;
    }
    if (parse_duration_ms(text, &ms) && ms < UINT64_MAX / 2) {
        ms += now_ms;
    } else if (!moment_parse(text, now_ms, &ms)) {
        argp_error(state, "--expires: '%s' is not a time: use 90d, 12h, 2027-01-31 or never", text);
    }
    if (ms <= now_ms) {
        argp_error(state, "--expires: '%s' is over already", text);
    }
    return ms;
}

static bool names_anything(const struct weir_access_action *action)
{
    return action->produce_count + action->read_count + action->consume_count + action->trim_count >
           0;
}

static void check_derive(const struct options *options, struct argp_state *state)
{
    const struct weir_access_action *action = &options->action;
    if (action->is_for_url) {
        argp_error(state, "derive needs no --url: every derived token works in URLs");
    }
    if (action->is_admin || action->may_monitor || action->may_delegate ||
        options->positions_count > 0) {
        argp_error(state, "derive takes only the rights --produce, --read, --consume and --trim");
    }
    if (!names_anything(action)) {
        argp_error(state, "derive: missing rights: --produce or --read");
    }
}

static void check_together(const struct options *options, struct argp_state *state)
{
    const struct weir_access_action *action = &options->action;
    bool takes_rights = action->kind == WEIR_ACCESS_ADD || action->kind == WEIR_ACCESS_CHANGE;
    if (!options->word) {
        return;
    }
    if (options->shows_expired && (options->is_derive || action->kind != WEIR_ACCESS_LIST)) {
        argp_error(state, "--all cannot be used with %s", options->word);
    }
    if (action->is_literal && !names_anything(action)) {
        argp_error(state, "--literal needs a name in --produce, --read, --consume or --trim");
    }
    if (options->is_derive) {
        check_derive(options, state);
        return;
    }
    if (has_name(options) && !action->name) {
        argp_error(state, "%s: missing name of the token", options->word);
    }
    if (!takes_rights && options->given) {
        argp_error(state, "%s cannot be used with %s", options->given, options->word);
    }
    if (action->kind == WEIR_ACCESS_CHANGE && !options->given) {
        argp_error(state, "change: missing new rights or a new expiry");
    }
    if (action->kind == WEIR_ACCESS_ADD && !action->is_admin && !action->may_monitor &&
        !names_anything(action)) {
        argp_error(state,
                   "add: missing rights: --produce, --read, --consume, --monitor or --admin");
    }
}

static error_t parse(int key, char *argument, struct argp_state *state)
{
    struct options *options = state->input;
    struct weir_access_action *action = &options->action;
    switch (key) {
    case ARGP_KEY_INIT:
        state->child_inputs[0] = options->connection;
        return 0;
    case OPTION_PRODUCE:
        options->given = "--produce";
        add_right(options->produce, &action->produce_count, argument, options->given, state);
        return 0;
    case OPTION_READ:
        options->given = "--read";
        add_right(options->read, &action->read_count, argument, options->given, state);
        return 0;
    case OPTION_LITERAL:
        action->is_literal = true;
        return 0;
    case OPTION_CONSUME:
        options->given = "--consume";
        add_right(options->consume, &action->consume_count, argument, options->given, state);
        return 0;
    case OPTION_TRIM:
        options->given = "--trim";
        add_right(options->trim, &action->trim_count, argument, options->given, state);
        return 0;
    case OPTION_LINK:
        options->given = "--link";
        add_link(options, argument, state);
        return 0;
    case OPTION_MONITOR:
        options->given = "--monitor";
        action->may_monitor = true;
        return 0;
    case OPTION_DELEGATE:
        options->given = "--delegate";
        action->may_delegate = true;
        return 0;
    case OPTION_ALL:
        options->shows_expired = true;
        return 0;
    case OPTION_ADMIN:
        options->given = "--admin";
        action->is_admin = true;
        return 0;
    case OPTION_EXPIRES:
        options->given = "--expires";
        action->expires_ms = expiry(argument, state);
        return 0;
    case OPTION_URL:
        options->given = "--url";
        action->is_for_url = true;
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

static const struct argp access_argp = {
    .options = option_table,
    .parser = parse,
    .args_doc = "list [--all]\n"
                "add NAME RIGHTS [--expires WHEN]\n"
                "change NAME [RIGHTS] [--expires WHEN]\n"
                "remove NAME\n"
                "derive RIGHTS [--expires WHEN]\n"
                "on|off",
    .doc = "Say who may do what: make tokens for clients, and require them.\v"
           "list    list the tokens that have not expired, and their rights\n"
           "add     make a token, and print it, this once\n"
           "change  replace its rights with those given, or its expiry, for all who use it\n"
           "remove  no node accepts it any more; this cannot be undone\n"
           "derive  print a short-lived token for HTTP, with some of your token's rights\n"
           "on      from now on, clients of all nodes need a token\n"
           "off     from now on, everyone who can reach a node may do "
           "everything\n\n" ADMINISTRATOR_HELP
           " Only derive needs no node, but a token with --delegate.\n\n"
           "Examples:\n"
           "  weir access add shop --produce '/orders/**' --expires 90d\n"
           "  weir access on\n"
           "  WEIR_TOKEN=weir_... weir access derive --literal --read \"/sessions/$id\"\n"
           "  WEIR_TOKEN=weir_... weir produce -n /orders/7 -d paid",
    .children = connection_children,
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
                            : "access is off: everyone who can reach a node may do everything; to "
                              "require tokens, use `weir access on'");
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
        .connection = &cli->connection,
        .action = {.size = sizeof options.action, .expires_ms = WEIR_SAME_EXPIRY}};
    command_parse(&command_access, argc, argv, &options, &options.format);
    struct weir_access_action *action = &options.action;
    action->produce = options.produce;
    action->read = options.read;
    action->consume = options.consume;
    action->trim = options.trim;
    if (options.is_derive) {
        return access_derive(cli, action, options.format);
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
    .argp = &access_argp,
    .actions = actions,
    .run = run,
};
