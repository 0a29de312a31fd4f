#include "client-cli/admin/access_options.h"

#include <stdio.h>
#include <string.h>

#include "client-cli/common/administrator.h"
#include "proto/text/moment.h"
#include "proto/text/parse.h"

// The actions up to WEIR_ACCESS_OFF have the numbers of their requests.
enum { ACTION_DERIVE = WEIR_ACCESS_OFF + 1, ACTION_TRUST, ACTION_BLOCK, ACTION_UNBLOCK };

static const struct option_group rights_group = {
    "RIGHTS and expiry", FOR(WEIR_ACCESS_ADD) | FOR(WEIR_ACCESS_CHANGE) | FOR(ACTION_DERIVE)};
static const struct option_group rule_group = {"Rules for logins",
                                               FOR(WEIR_ACCESS_ADD) | FOR(WEIR_ACCESS_CHANGE)};
static const struct option_group source_group = {"Sources of logins",
                                                 FOR(ACTION_TRUST) | FOR(WEIR_ACCESS_CHANGE)};

static const struct action actions[] = {
    [WEIR_ACCESS_LIST] = {"list", "[--all]",
                          "list the tokens, sources, rules and blocks that have not expired"},
    [WEIR_ACCESS_ADD] = {"add", "NAME [--from SOURCE] RIGHTS [--expires WHEN]",
                         "make a token and print it, this once; or make a rule for logins"},
    [WEIR_ACCESS_CHANGE] = {"change", "NAME [RIGHTS] [--expires WHEN]",
                            "change a token, a rule or a source, for all who use it"},
    [WEIR_ACCESS_REMOVE] = {"remove", "NAME",
                            "end a token, a rule, or a source with its rules, for good"},
    [WEIR_ACCESS_ON] = {"on", "", "require a token from the clients of all nodes"},
    [WEIR_ACCESS_OFF] = {"off", "", "let clients do without a token"},
    [ACTION_DERIVE] = {"derive", "RIGHTS [--expires WHEN]",
                       "print a short-lived token for HTTP, with some of your rights"},
    [ACTION_TRUST] = {"trust", "NAME (--issuer URL | --authority FILE)",
                      "accept the JWTs of a provider, or an authority's certificates"},
    [ACTION_BLOCK] = {"block", "SOURCE LOGIN [--expires WHEN]",
                      "refuse one login, and end its connections",
                      "LOGIN is a JWT's sub, or a certificate's common name."},
    [ACTION_UNBLOCK] = {"unblock", "SOURCE LOGIN", "accept a blocked login again"},
    {0},
};

static enum weir_access_kind kind_of(int action)
{
    switch (action) {
    case ACTION_DERIVE:
        return WEIR_ACCESS_LIST;
    case ACTION_TRUST:
        return WEIR_ACCESS_TRUST;
    case ACTION_BLOCK:
        return WEIR_ACCESS_BLOCK;
    case ACTION_UNBLOCK:
        return WEIR_ACCESS_UNBLOCK;
    default:
        return (enum weir_access_kind)action;
    }
}

static bool has_login(int action)
{
    return action == ACTION_BLOCK || action == ACTION_UNBLOCK;
}

static bool has_name(int action)
{
    return action == WEIR_ACCESS_ADD || action == WEIR_ACCESS_CHANGE ||
           action == WEIR_ACCESS_REMOVE || action == ACTION_TRUST || has_login(action);
}

static void set_word(void *input, const char *text, struct option_parser *parser)
{
    struct weir_access_action *action = &((struct access_options *)input)->action;
    if (has_name(parser->action) && !action->name) {
        action->name = text;
    } else if (has_login(parser->action) && !action->login) {
        action->login = text;
    } else if (parser->action == WEIR_ACCESS_REMOVE) {
        option_refuse(parser,
                      "unexpected argument '%s': remove takes one name. To end the block of a "
                      "login, use `weir access unblock SOURCE LOGIN'",
                      text);
    } else {
        option_refuse(parser, "unexpected argument '%s'%s", text,
                      strchr(text, '/') ? ": quote patterns, or the shell expands them" : "");
    }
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

static void refuse_mistakes(const struct weir_access_action *action, const char *const *rights,
                            size_t count, struct option_parser *parser)
{
    for (size_t i = 0; i < count && !action->is_literal; i++) {
        const char *last = strrchr(rights[i], '/');
        if (action->kind == WEIR_ACCESS_ADD && !action->source && strstr(rights[i], "{name}")) {
            option_refuse(parser,
                          "'%s' has {name}, which is for a rule: name its source with --from, or "
                          "add --literal if this is one name",
                          rights[i]);
        }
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
    add_subtree(&((struct access_options *)input)->subtrees.produce, text, parser);
}

static void add_read_subtree(void *input, const char *text, struct option_parser *parser)
{
    add_subtree(&((struct access_options *)input)->subtrees.read, text, parser);
}

static void add_trim_subtree(void *input, const char *text, struct option_parser *parser)
{
    add_subtree(&((struct access_options *)input)->subtrees.trim, text, parser);
}

static void add_position(struct access_options *options, const char *folder, const char *name,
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

static void check_logins(const struct weir_access_action *action, struct option_parser *parser)
{
    const char *of_rule = option_given(parser, &rule_group);
    if (has_login(parser->action) && !action->login) {
        option_refuse(
            parser, "%s: missing %s, as in `weir access %s fleet s7'", parser->action_name,
            action->name ? "login after the source" : "source and login", parser->action_name);
    }
    if (action->kind == WEIR_ACCESS_TRUST && !option_given(parser, &source_group)) {
        option_refuse(parser, "trust: missing --issuer and --audience, or --authority");
    }
    if (action->kind == WEIR_ACCESS_ADD && of_rule && !action->source) {
        option_refuse(parser, "%s is for a rule: name its source with --from", of_rule);
    }
}

static void check_together(void *input, struct option_parser *parser)
{
    struct access_options *options = input;
    options->is_derive = parser->action == ACTION_DERIVE;
    options->action.kind = kind_of(parser->action);
    const struct weir_access_action *action = &options->action;
    refuse_mistakes(action, options->produce, action->produce_count, parser);
    refuse_mistakes(action, options->read, action->read_count, parser);
    refuse_mistakes(action, options->consume, action->consume_count, parser);
    if (action->is_literal && !names_anything(action)) {
        option_refuse(parser, "--literal needs a name in --produce, --read, --consume or --trim");
    }
    const struct derive_subtrees *subtrees = &options->subtrees;
    size_t subtrees_count = subtrees->produce.count + subtrees->read.count + subtrees->trim.count;
    if (options->is_derive && !names_anything(action) && subtrees_count == 0) {
        option_refuse(parser, "derive: missing rights: --produce or --read");
    }
    check_logins(action, parser);
    if (has_name(parser->action) && !action->name) {
        option_refuse(parser, "%s: missing name of the %s", parser->action_name,
                      parser->action == ACTION_TRUST ? "source"
                      : action->source               ? "rule"
                                                     : "token");
    }
    if (action->kind == WEIR_ACCESS_CHANGE && !option_given(parser, &rights_group) &&
        !option_given(parser, &rule_group) && !option_given(parser, &source_group)) {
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
    struct access_options *options = input;
    add_right(options->produce, &options->action.produce_count, text, parser->label, parser);
}

static void add_read(void *input, const char *text, struct option_parser *parser)
{
    struct access_options *options = input;
    add_right(options->read, &options->action.read_count, text, parser->label, parser);
}

static void add_consume(void *input, const char *text, struct option_parser *parser)
{
    struct access_options *options = input;
    add_right(options->consume, &options->action.consume_count, text, parser->label, parser);
}

static void add_trim(void *input, const char *text, struct option_parser *parser)
{
    struct access_options *options = input;
    add_right(options->trim, &options->action.trim_count, text, parser->label, parser);
}

static void add_claim(void *input, const char *text, struct option_parser *parser)
{
    struct access_options *options = input;
    if (options->action.claims_count == CLAIMS_MAX) {
        option_refuse(parser, "--claim: too many with '%s', at most %d", text, CLAIMS_MAX);
    }
    options->claims[options->action.claims_count++] = text;
}

static void set_expiry(void *input, const char *text, struct option_parser *parser)
{
    struct access_options *options = input;
    options->action.expires_ms = expiry(text, parser);
}

static void set_limit(void *input, const char *text, struct option_parser *parser)
{
    struct access_options *options = input;
    options->action.connections_max = strcmp(text, "unlimited") == 0
                                          ? WEIR_UNLIMITED
                                          : option_number(text, 1, UINT32_MAX, parser);
}

static const struct option_row rows[] = {
    {"all", 0, NULL, NULL, "Show expired rows too, as JSON always does",
     AS_FLAG(struct access_options, shows_expired), .actions = FOR(WEIR_ACCESS_LIST),
     .is_usual = true},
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
     AS_FLAG(struct access_options, action.is_literal)},
    {"monitor", 0, NULL, &rights_group, "Allow reading metrics and status, but no events",
     AS_FLAG(struct access_options, action.may_monitor),
     .actions = FOR(WEIR_ACCESS_ADD) | FOR(WEIR_ACCESS_CHANGE), .is_usual = true},
    {"delegate", 0, NULL, &rights_group,
     "Allow deriving tokens. Only a token that was added with this right can have it",
     AS_FLAG(struct access_options, action.may_delegate),
     .actions = FOR(WEIR_ACCESS_ADD) | FOR(WEIR_ACCESS_CHANGE)},
    {"admin", 0, NULL, &rights_group,
     "Allow everything; this includes changing the cluster and tokens",
     AS_FLAG(struct access_options, action.is_admin),
     .actions = FOR(WEIR_ACCESS_ADD) | FOR(WEIR_ACCESS_CHANGE), .is_usual = true},
    {"expires", 0, "WHEN", &rights_group,
     "When it expires: 12h, 90d or 2027-01-31; or never (default: never; for derive 10m)",
     .set = set_expiry,
     .actions =
         FOR(WEIR_ACCESS_ADD) | FOR(WEIR_ACCESS_CHANGE) | FOR(ACTION_DERIVE) | FOR(ACTION_BLOCK),
     .is_usual = true},
    {"connections", 0, "N", &rights_group,
     "Refuse more than N connections with this token at each node; or unlimited (the default)",
     .set = set_limit, .actions = FOR(WEIR_ACCESS_ADD) | FOR(WEIR_ACCESS_CHANGE)},
    {"url", 0, NULL, &rights_group,
     "Pages and webhooks may send the token in a URL (?token=). It must expire, and it either "
     "produces or reads. Every derived token works in URLs",
     AS_FLAG(struct access_options, action.is_for_url),
     .actions = FOR(WEIR_ACCESS_ADD) | FOR(WEIR_ACCESS_CHANGE)},
    {"from", 0, "SOURCE", &rule_group,
     "Make a rule for this source's logins, not a token. {name} in NAMES stands for a "
     "JWT's sub, or a certificate's common name",
     AS_TEXT(struct access_options, action.source), .actions = FOR(WEIR_ACCESS_ADD),
     .is_once = true, .is_usual = true},
    {"claim", 0, "NAME=VALUE", &rule_group,
     "Only JWTs with this claim match the rule; repeatable, and all must match", .set = add_claim,
     .is_usual = true},
    {"anyone", 0, NULL, &rule_group,
     "Every JWT of the source matches. A public provider signs for strangers too",
     AS_FLAG(struct access_options, action.is_for_anyone)},
    {"issuer", 0, "URL", &source_group,
     "Accept the JWTs of this provider. The nodes fetch its keys, also after a rotation",
     AS_TEXT(struct access_options, action.issuer), .is_once = true, .is_usual = true},
    {"audience", 0, "TEXT", &source_group,
     "The JWTs must be meant for this audience. Do not use the id of a client",
     AS_TEXT(struct access_options, action.audience), .is_once = true, .is_usual = true},
    {"issuer-ca", 0, "FILE", &source_group,
     "Trust these authorities (PEM) when fetching the keys, instead of the system's. A change with "
     "--issuer alone removes them",
     AS_TEXT(struct access_options, issuer_ca_file), .complete = COMPLETE_FILE, .is_once = true},
    {"keys", 0, "FILE", &source_group,
     "Use these public keys (JWKS) for a provider that no node can reach",
     AS_TEXT(struct access_options, keys_file), .complete = COMPLETE_FILE, .is_once = true},
    {"authority", 0, "FILE", &source_group, "Accept certificates from these authorities (PEM)",
     AS_TEXT(struct access_options, authority_file), .complete = COMPLETE_FILE, .is_once = true,
     .is_usual = true},
    {0},
};

const struct syntax access_syntax = {
    .options = {rows, check_together},
    .uses = {{&report_option_set, offsetof(struct access_options, format)}},
    .actions = actions,
    .operand = set_word,
    .description = "Say who may do what: make tokens, trust logins, and require them.",
    .notes = ADMINISTRATOR_HELP " Only derive needs no node, but a token with --delegate.",
    .examples = {"weir access add shop --produce '/orders/**' --expires 90d", "weir access list",
                 "weir access on",
                 "WEIR_TOKEN=weir_... weir access derive --read \"/sessions/$id\"",
                 "WEIR_TOKEN=weir_... weir produce -n /orders/7 -d paid",
                 "weir access add web --read '/sessions/**' --delegate",
                 "weir access change shop --expires 30d", "weir access remove shop",
                 "weir access off",
                 "weir access trust company --issuer https://login.example --audience weir",
                 "weir access add staff --from company --claim groups=staff --read '/**'",
                 "weir access trust fleet --authority devices-ca.pem",
                 "weir access add sensors --from fleet --produce '/readings/{name}/**'",
                 "weir access block fleet s7", "weir access unblock fleet s7"},
};
