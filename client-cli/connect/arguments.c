// The URL decides which kind of connector runs. An option that this kind would ignore is refused.

#include "client-cli/connect/arguments.h"

#include <assert.h>

#include "proto/base/link_folder.h"
#include "proto/text/parse.h"

enum { TABLE_BYTES_MAX = 48 }; // leaves room for the suffixes of indexes in PostgreSQL's 63
enum { JOBS_DEFAULT = 8, JOBS_MAX = 16, TIMEOUT_DEFAULT_MS = 30000 };

#define DAY_MS (UINT64_C(24) * 60 * 60 * 1000)
#define DEFINITION_OFFSET offsetof(struct connect_arguments, options.webhook.definition)

void connect_arguments_init(struct connect_arguments *arguments)
{
    *arguments = (struct connect_arguments){
        .options = {.url = arguments->url.text,
                    .shown_url = arguments->url.shown,
                    .keep_sent_ms = DAY_MS,
                    .into = "",
                    .webhook = {.jobs = JOBS_DEFAULT, .timeout_ms = TIMEOUT_DEFAULT_MS}},
    };
    struct definition_options *webhook = &arguments->options.webhook.definition;
    definition_options_init(webhook);
    webhook->definition.key = WEIR_KEY_NAMESPACE;
}

// --- Both commands -----------------------------------------------------------------------------

static void set_url(void *input, const char *text, struct option_parser *parser)
{
    struct connect_arguments *arguments = input;
    connect_url_parse(text, parser, &arguments->url);
}

static void set_name(void *input, const char *text, struct option_parser *parser)
{
    struct connect_arguments *arguments = input;
    if (!link_name_is_valid(text)) {
        option_refuse(parser, "invalid NAME: " LINK_NAME_RULE); // it may be a misplaced URL
    }
    arguments->options.name = text;
}

static void refuse_positions(void *input, const char *text, struct option_parser *parser)
{
    if (strcmp(text, LINK_FOLDER) == 0 || link_folder_has(text, strlen(text))) {
        option_refuse(parser, "%s: " LINK_FOLDER " is reserved for positions", parser->label);
    }
}

static void check_table(void *input, const char *text, struct option_parser *parser)
{
    size_t length = strspn(text, "abcdefghijklmnopqrstuvwxyz_0123456789");
    if (length == 0 || length > TABLE_BYTES_MAX || text[length] != '\0' ||
        strspn(text, "0123456789") > 0) {
        option_refuse(parser,
                      "--table: use 1 to %d small letters, digits and _, not beginning with a "
                      "digit. PostgreSQL's search_path selects the schema",
                      TABLE_BYTES_MAX);
    }
    if (strcmp(text, "weir_positions") == 0 || strcmp(text, "weir_progress") == 0 ||
        strcmp(text, "weir_tables") == 0 || strcmp(text, "weir_outboxes") == 0 ||
        strcmp(text, "weir_definitions") == 0) {
        option_refuse(parser, "--table: %s is one of weir's own tables", text);
    }
}

static const struct option_group trouble_group = {"When events cannot be copied"};
static const struct option_choice wait_or_skip[] = {{"wait", false}, {"skip", true}, {0}};
static const struct option_choice fail_or_continue[] = {{"fail", false}, {"continue", true}, {0}};

static const struct option_row shared_rows[] = {
    {"namespace", 'n', "PATTERN", NULL, "Copy the events whose namespace matches; repeatable",
     AS_PATTERNS(struct connect_arguments, options.patterns), .set = refuse_positions,
     .label = "-n", .is_usual = true},
    {"once", 0, NULL, NULL, "Stop after catching up, instead of following",
     AS_FLAG(struct connect_arguments, options.is_once), .is_usual = true},
    {"order", 0, "ORDER", NULL,
     "arrival, or stable: the same sequence on every node (default: arrival)",
     AS_CHOICE(struct connect_arguments, options.order, order_choices)},
    {"accept-changes", 0, NULL, NULL,
     "Go on from the stored position although the patterns, the order or a projection's file have "
     "changed. The changes apply only to later events, unless a projection also has --rebuild",
     AS_FLAG(struct connect_arguments, options.accepts_changes)},
    {"on-misfit", 0, "ACTION", &trouble_group,
     "If an event is refused: wait, or skip (after a line on standard error) (default: wait)",
     AS_CHOICE(struct connect_arguments, options.skips_misfits, wait_or_skip)},
    {"on-gone", 0, "ACTION", &trouble_group,
     "If events were removed before they were copied: fail (with exit status 12), or continue "
     "without them (default: fail)",
     AS_CHOICE(struct connect_arguments, options.continues_after_gone, fail_or_continue)},
    {"on-restore", 0, "ACTION", &trouble_group,
     "If the two sides disagree after a restore: fail, or continue, which may repeat events or "
     "keep copies of lost ones (default: fail)",
     AS_CHOICE(struct connect_arguments, options.continues_after_restore, fail_or_continue)},
    {0},
};

static const struct option_set shared_set = {shared_rows};

// --- weir project ------------------------------------------------------------------------------

static void set_file(void *input, const char *text, struct option_parser *parser)
{
    struct connect_arguments *arguments = input;
    arguments->options.file = text;
}

static void set_default_name(struct connect_arguments *arguments, struct option_parser *parser)
{
    struct connect_options *options = &arguments->options;
    const char *name = options->file ? basename(options->file) : options->table;
    const char *dot = strrchr(name, '.');
    size_t length = dot ? (size_t)(dot - name) : strlen(name);
    if (length < sizeof arguments->default_name) {
        memcpy(arguments->default_name, name, length);
    }
    if (!link_name_is_valid(arguments->default_name)) {
        option_refuse(parser, "'%.*s' cannot name a projection. Add --name: " LINK_NAME_RULE,
                      (int)length, name);
    }
    options->name = arguments->default_name;
}

static void check_project(void *input, struct option_parser *parser)
{
    struct connect_arguments *arguments = input;
    struct connect_options *options = &arguments->options;
    if (arguments->url.system != URL_SQLITE && arguments->url.system != URL_POSTGRES) {
        option_refuse(parser, "give --to sqlite:PATH or --to postgresql://HOST/DATABASE; for "
                              "brokers and webhooks, use `weir connect'");
    }
    if (options->file && (options->patterns.count > 0 || options->table)) {
        option_refuse(parser, "-n and --table cannot be combined with a file, which names its own "
                              "namespaces and tables");
    }
    if (!options->file && options->patterns.count == 0) {
        option_refuse(parser, "missing FILE, or -n PATTERN for the ready-made table");
    }
    if (options->drops_tables && !options->starts_over) {
        option_refuse(parser, "--drop needs --rebuild, which fills the new tables");
    }
    if (!options->file && !options->table) {
        options->table = "weir_events";
    }
    if (!options->name) {
        set_default_name(arguments, parser);
    }
    arguments->kind = CONNECTOR_PROJECTION;
}

static const struct option_row project_rows[] = {
    {"to", 0, "URL", NULL,
     "sqlite:PATH or postgresql://HOST/DATABASE. @FILE reads the URL, which may then have a "
     "password, from a file",
     .set = set_url, .is_once = true, .is_usual = true},
    {"name", 0, "NAME", NULL,
     "Name the projection, and its bookmark process.NAME (default: FILE without its extension, or "
     "the table)",
     .set = set_name, .is_usual = true},
    {"table", 0, "TABLE", NULL, "The ready-made table, without FILE (default: weir_events)",
     AS_TEXT(struct connect_arguments, options.table), .set = check_table, .is_usual = true},
    {"rebuild", 0, NULL, NULL,
     "Empty and refill the tables, in one transaction. Nothing changes if it fails, or if a policy "
     "has removed events, unless --on-gone says continue",
     AS_FLAG(struct connect_arguments, options.starts_over), .is_usual = true},
    {"drop", 0, NULL, NULL,
     "With --rebuild: drop the tables that the projection created, and run `setup' again. The "
     "grants, indexes and triggers that others have added are lost",
     AS_FLAG(struct connect_arguments, options.drops_tables)},
    {"yes", 'y', NULL, NULL,
     "Do not ask before a rebuild empties a table that the projection did not create, or may "
     "leave old rows in place, at a replica or under row security",
     AS_FLAG(struct connect_arguments, options.is_sure)},
    {0},
};

const struct syntax project_syntax = {
    .options = {project_rows, check_project},
    .uses = {{&shared_set}},
    .operand = set_file,
    .surplus = ": give one file, and quote patterns",
    .complete = COMPLETE_FILE,
    .usage = "FILE --to URL\n-n PATTERN --to URL",
    .description = "Keep tables in SQLite or PostgreSQL up to date, applying each event exactly "
                   "once. FILE has SQL for each event type. Without it, each event becomes a row.",
    .notes =
        "FILE is YAML with four keys. `namespaces' lists patterns. `tables' lists the tables that "
        "--rebuild clears, last first. `setup' is the SQL that creates them; leave it out if they "
        "exist. `events' maps values "
        "of the attribute `type' to a statement or a list of statements; '*' takes all other "
        "events, and [] ignores a type.\n\n"
        "A statement's parameters are :id and :parent (25 digits), :time (RFC 3339), :time_ms, "
        ":number, :type, :namespace, :namespace.N (its parts, from 1), :data (text), :bytes, "
        ":data.items.0.\"unit price\" (a value in JSON data), :attributes (JSON) and "
        ":attribute.KEY. Quote a key with a hyphen too. An absent value is NULL, and so is empty "
        "data that is read as JSON. Objects and arrays are JSON text. SQLite gets a number as text "
        "if neither an integer nor floating point can hold it, except where the SQL compares its "
        "size. In a text column SQLite shortens other fractions to 15 digits; :data -> '$.KEY' "
        "keeps their spelling.\n\n"
        "The ready-made table has the columns id, namespace, number, time, type, parent, "
        "attributes and data. Data that is not UTF-8, or has a NUL, is in the column bytes "
        "instead. weir keeps its state in weir_positions, weir_progress, weir_tables and "
        "weir_definitions.",
    .examples = {"weir project balances.yaml --to postgresql:///shop",
                 "weir project -n '/orders/**' --to sqlite:shop.db --once",
                 "weir project balances.yaml --to sqlite:shop.db --rebuild"},
};

// --- weir connect ------------------------------------------------------------------------------

enum {
    FOR_WEBHOOK = FOR(CONNECTOR_WEBHOOK),
    FOR_KAFKA = FOR(CONNECTOR_TO_KAFKA) | FOR(CONNECTOR_FROM_KAFKA),
    FOR_INBOUND = FOR(CONNECTOR_FROM_KAFKA) | FOR(CONNECTOR_OUTBOX),
    FOR_OUTBOUND = FOR(CONNECTOR_TO_KAFKA) | FOR(CONNECTOR_TO_AMQP) | FOR_WEBHOOK,
    FOR_POSITION = (FOR_INBOUND | FOR_OUTBOUND) & ~FOR_WEBHOOK,
};

static const struct route {
    const char *option;
    enum url_system system;
    enum connector_kind kind;
    const char *title;
} routes[] = {
    {"to", URL_KAFKA, CONNECTOR_TO_KAFKA, "--to kafka://"},
    {"to", URL_AMQP, CONNECTOR_TO_AMQP, "--to amqp://"},
    {"to", URL_HTTP, CONNECTOR_WEBHOOK, "a webhook"},
    {"from", URL_KAFKA, CONNECTOR_FROM_KAFKA, "--from kafka://"},
    {"from", URL_POSTGRES, CONNECTOR_OUTBOX, "an outbox"},
    {0},
};

// The kinds of connector that take an option, and those that need it.
static const struct scope {
    const char *option;
    uint32_t allowed, required;
} scopes[] = {
    {"namespace", FOR_OUTBOUND, FOR_OUTBOUND},
    {"order", FOR_OUTBOUND},
    {"accept-changes", FOR_OUTBOUND},
    {"start", FOR_OUTBOUND | FOR_KAFKA},
    {"into", FOR_INBOUND, FOR(CONNECTOR_FROM_KAFKA)},
    {"reset", FOR_POSITION},
    {"on-misfit", FOR_POSITION},
    {"on-restore", FOR_POSITION},
    {"remote-ca", FOR(CONNECTOR_TO_AMQP) | FOR_WEBHOOK},
    {"routing-key", FOR(CONNECTOR_TO_AMQP)},
    {"kafka-config", FOR_KAFKA},
    {"key-in-namespace", FOR(CONNECTOR_FROM_KAFKA)},
    {"table", FOR(CONNECTOR_OUTBOX)},
    {"keep-sent", FOR(CONNECTOR_OUTBOX)},
    {"secret-file", FOR_WEBHOOK, FOR_WEBHOOK},
    {"message-ids", FOR_OUTBOUND},
    {"extra-headers", FOR_WEBHOOK},
    {"body", FOR_WEBHOOK},
    {"jobs", FOR_WEBHOOK},
    {"timeout", FOR_WEBHOOK},
    {"group-key", FOR_WEBHOOK},
    {"attempts", FOR_WEBHOOK},
    {"park-status", FOR_WEBHOOK},
    {"ack-wait", FOR_WEBHOOK},
    {"concurrency", FOR_WEBHOOK},
    {"retry-delay", FOR_WEBHOOK},
    {"retry-delay-max", FOR_WEBHOOK},
    {0},
};

static const struct route *find_route(enum url_system system, struct option_parser *parser)
{
    if (!option_value(parser, "to") == !option_value(parser, "from")) {
        option_refuse(parser, "give either --to URL or --from URL");
    }
    for (const struct route *route = routes; route->option; route++) {
        if (route->system == system && option_value(parser, route->option)) {
            return route;
        }
    }
    if (option_value(parser, "from")) {
        option_refuse(parser, "--from: the URL must begin with kafka:// or postgresql://");
    }
    option_refuse(parser, "--to: the URL must begin with kafka://, amqp://, amqps://, http:// or "
                          "https://; for a database, use `weir project'");
}

static void check_scopes(const struct route *route, struct option_parser *parser)
{
    for (const struct scope *scope = scopes; scope->option; scope++) {
        bool is_given = option_value(parser, scope->option) != NULL;
        if (is_given && !(scope->allowed & FOR(route->kind))) {
            option_refuse(parser, "--%s cannot be used with %s", scope->option, route->title);
        }
        if (!is_given && (scope->required & FOR(route->kind))) {
            option_refuse(parser, "%s needs --%s", route->title, scope->option);
        }
    }
}

static void complete_definition(struct connect_options *options, struct option_parser *parser)
{
    struct weir_definition *definition = &options->webhook.definition.definition;
    definition->patterns = options->patterns.texts;
    definition->patterns_count = options->patterns.count;
    definition->order = options->order;
    definition->start = options->starts_at_end ? WEIR_START_END : WEIR_START_BEGINNING;
    struct weir_reason reason = {0};
    if (definition_options_check(options->name, definition, &reason) != 0) {
        option_refuse(parser, "%s", reason.text);
    }
}

static void check_connect(void *input, struct option_parser *parser)
{
    struct connect_arguments *arguments = input;
    struct connect_options *options = &arguments->options;
    assert(options->name);
    const struct route *route = find_route(arguments->url.system, parser);
    check_scopes(route, parser);
    if (options->remote_ca && options->url[strcspn(options->url, ":") - 1] != 's') {
        option_refuse(parser, "--remote-ca needs a URL with TLS: amqps:// or https://");
    }
    arguments->kind = route->kind;
    if (route->kind == CONNECTOR_OUTBOX && !options->table) {
        options->table = "weir_outbox";
    } else if (route->kind == CONNECTOR_WEBHOOK) {
        complete_definition(options, parser);
    }
}

static void check_into(void *input, const char *text, struct option_parser *parser)
{
    if (text[0] != '/' || text[strlen(text) - 1] == '/' || strchr(text, '*')) {
        option_refuse(parser, "--into: '%s' is not a prefix such as /clicks", text);
    }
    refuse_positions(input, text, parser);
}

static void add_park_status(void *input, const char *text, struct option_parser *parser)
{
    struct connect_arguments *arguments = input;
    uint64_t status = 400;
    if (!parse_number(text, 400, 499, &status) || status == 429) {
        option_refuse(parser, "--park-status: '%s' is not a status from 400 to 499, other than 429",
                      text);
    }
    arguments->options.webhook.parks_at[status - 400] = true;
}

static void set_group_key(void *input, const char *text, struct option_parser *parser)
{
    struct connect_arguments *arguments = input;
    definition_options_set_key(&arguments->options.webhook.definition, text, parser);
}

static const struct option_group kafka_group = {"Kafka"};
static const struct option_group rabbitmq_group = {"RabbitMQ"};
static const struct option_group outbox_group = {"An outbox in PostgreSQL"};
static const struct option_group webhook_group = {"A webhook, which uses the subscription NAME"};
static const struct option_choice beginning_or_end[] = {{"beginning", false}, {"end", true}, {0}};
static const struct option_choice key_forms[] = {{"namespace", false}, {"dotted", true}, {0}};
static const struct option_choice json_or_raw[] = {{"json", false}, {"raw", true}, {0}};
static const struct option_choice unique_or_plain[] = {
    {"unique", CONNECT_IDS_UNIQUE}, {"plain", CONNECT_IDS_PLAIN}, {0}};

static const struct option_row connect_rows[] = {
    {"to", 0, "URL", NULL,
     "Send to Kafka, RabbitMQ or a webhook. URL is kafka://HOST[:PORT][,...]/TOPIC, "
     "amqp[s]://HOST[:PORT]/EXCHANGE[?vhost=NAME] or http[s]://... @FILE reads the URL, which may "
     "then have a password, from a file",
     .set = set_url, .is_once = true, .is_usual = true},
    {"from", 0, "URL", NULL,
     "Read from Kafka or an outbox. URL is kafka://HOST[:PORT][,...]/TOPIC, "
     "postgresql://HOST/DATABASE or @FILE",
     .set = set_url, .is_once = true, .is_usual = true},
    {"into", 0, "PREFIX", NULL, "Store events in this namespace or below; for --from",
     AS_NAMESPACE(struct connect_arguments, options.into), .set = check_into, .is_usual = true},
    {"start", 0, "WHERE", NULL,
     "Where a first run or a reset starts: beginning or end (default: beginning)",
     AS_CHOICE(struct connect_arguments, options.starts_at_end, beginning_or_end)},
    {"reset", 0, NULL, NULL,
     "Replace the position, and accept changed options. Events may be copied again, or with "
     "--start end be left out",
     AS_FLAG(struct connect_arguments, options.starts_over)},
    {"message-ids", 0, "FORM", NULL,
     "unique: the ids of messages differ between clusters. plain: they are the events' ids "
     "(default: unique, but an existing position or subscription keeps the form that it began "
     "with)",
     AS_CHOICE(struct connect_arguments, options.message_ids, unique_or_plain)},
    {"remote-ca", 0, "FILE", NULL, "Trust these authorities for amqps:// or https://",
     AS_TEXT(struct connect_arguments, options.remote_ca), .complete = COMPLETE_FILE},
    {"kafka-config", 0, "FILE", &kafka_group,
     "Properties of librdkafka, such as those for TLS and SASL: one NAME=VALUE in each line",
     AS_TEXT(struct connect_arguments, options.kafka_config), .complete = COMPLETE_FILE},
    {"key-in-namespace", 0, NULL, &kafka_group,
     "Store each record in PREFIX/KEY, with %XX for all but letters, digits, - and _",
     AS_FLAG(struct connect_arguments, options.appends_key)},
    {"routing-key", 0, "FORM", &rabbitmq_group,
     "namespace, as in /mail/7, or dotted, as in mail.7, which a binding such as mail.* selects. "
     "A dotted key has %2E for a dot of the namespace, and %25 for % (default: namespace)",
     AS_CHOICE(struct connect_arguments, options.has_dotted_keys, key_forms)},
    {"table", 0, "TABLE", &outbox_group, "The table; created if absent (default: weir_outbox)",
     AS_TEXT(struct connect_arguments, options.table), .set = check_table},
    {"keep-sent", 0, "DURATION", &outbox_group,
     "Keep sent rows this long, to send them again after weir is restored (default: 1d)",
     AS_DURATION(struct connect_arguments, options.keep_sent_ms, 0, 3650 * DAY_MS)},
    {"secret-file", 0, "FILE", &webhook_group,
     "Sign a webhook's requests with this key; whsec_BASE64",
     AS_TEXT(struct connect_arguments, options.webhook.secret_file), .complete = COMPLETE_FILE,
     .is_usual = true},
    {"extra-headers", 0, "FILE", &webhook_group,
     "Add these headers, such as Authorization: one NAME: VALUE in each line. The file is read "
     "again for each request",
     AS_TEXT(struct connect_arguments, options.webhook.headers_file), .complete = COMPLETE_FILE},
    {"park-status", 0, "STATUS", &webhook_group,
     "Park an event at once if the receiver answers with this status, such as 422; repeatable",
     .set = add_park_status},
    {"body", 0, "FORM", &webhook_group,
     "json: the whole event. raw: only its data, with the headers weir-event-id and "
     "weir-namespace (default: json)",
     AS_CHOICE(struct connect_arguments, options.webhook.has_raw_body, json_or_raw)},
    {"jobs", 'j', "N", &webhook_group, "Send up to N requests at a time; at most 16 (default: 8)",
     AS_NUMBER(struct connect_arguments, options.webhook.jobs, 1, JOBS_MAX)},
    {"timeout", 0, "DURATION", &webhook_group, "A request fails after this time (default: 30s)",
     AS_DURATION(struct connect_arguments, options.webhook.timeout_ms, 1, INT32_MAX)},
    {"group-key", 0, "KEY", &webhook_group,
     "Send events with the same key one at a time, in order. KEY is namespace, N (the first N "
     "components of the namespace), attribute:NAME, or none (default: namespace)",
     .set = set_group_key, .choices = group_key_choices},
    {0},
};

const struct syntax connect_syntax = {
    .options = {connect_rows, check_connect},
    .uses = {{&shared_set},
             {&tuning_option_set, DEFINITION_OFFSET},
             {&backoff_option_set, DEFINITION_OFFSET}},
    .operand = set_name,
    .missing = "name of the connector",
    .surplus = ": give one name, and quote patterns",
    .usage = "NAME -n PATTERN --to URL\nNAME --from URL [--into PREFIX]",
    .description = "Copy events to another system at least once, or from it exactly once.",
    .notes =
        "A message to a broker has the data as its body, and the namespace as its key. Its headers "
        "are weir-id, weir-cluster, weir-namespace, weir-time, weir-number, weir-parent, and the "
        "attributes except weir-*. Kafka also gets weir-topic, but no attributes kafka-*; with "
        "kafka-null the value is null. RabbitMQ does not get CC and BCC, which would route.\n\n"
        "An event from Kafka has the attributes kafka-source, kafka-partition, kafka-offset, "
        "kafka-time, kafka-key, kafka-null for a null value, and the headers. Header names that "
        "are reserved or not text are escaped with %XX. Null headers are empty, and listed in "
        "kafka-null-headers.\n\n"
        "Applications fill an outbox's columns namespace and data, and optionally type and "
        "attributes (a JSON object). The row's id becomes the attribute outbox-id.\n\n"
        "Except for a webhook, the position is in /.links/connect/NAME, and the bookmark is "
        "process.NAME.",
    .examples = {"weir connect orders -n '/orders/**' --to kafka://broker/orders",
                 "weir connect clicks --from kafka://broker/clicks --into /clicks",
                 "weir connect outbox --from postgresql:///shop --keep-sent 7d",
                 "weir connect mail -n '/mail/**' --to amqp://rabbit/mail",
                 "weir connect crm -n '/crm/**' --to https://crm.example --secret-file key"},
};
