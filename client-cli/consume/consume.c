// Turns options into one subscription; consumer.c follows it.

#include <stdio.h>
#include <string.h>

#include "client-cli/common/ambiguous_id.h"
#include "client-cli/common/command.h"
#include "client-cli/common/gone_notices.h"
#include "client-cli/common/matches.h"
#include "client-cli/common/option_values.h"
#include "client-cli/common/read_options.h"
#include "client-cli/common/views.h"
#include "client-cli/consume/archive_replay.h"
#include "client-cli/consume/backwards.h"
#include "client-cli/consume/consumer.h"
#include "client-cli/subscriptions/group_consumer.h"
#include "client-cli/subscriptions/subscription_options.h"
#include "proto/base/limits.h"
#include "proto/model/events/event_id.h"
#include "proto/model/reading/glob.h"
#include "proto/model/reading/opaque_cursor.h"
#include "proto/text/moment.h"
#include "proto/text/parse.h"

enum { ATTRIBUTES_MATCHED_MAX = 16 };    // what libweir takes
enum { ALL_MARKS_HEARTBEAT_MS = 15000 }; // as over HTTP

struct options {
    struct consumer_options consumer;
    struct patterns patterns;
    struct weir_attribute attributes[ATTRIBUTES_MATCHED_MAX];
    struct weir_attribute any_attributes[ATTRIBUTES_MATCHED_MAX];
    bool has_parent;
    uint8_t parent[EVENT_ID_KEY_LENGTH]; // the value of one of the attributes
    struct read_options read;
    struct subscription_options durable;
    struct archive_replay_options archive;
    const char *start; // the option that said where to start
    bool is_backwards;
    const char *start_id_option; // --from or -s, if it has an id
    const char *start_id_text;
    const char *until_text;
    bool has_until;
    char name[NAMESPACE_BYTES_MAX + 1]; // with --from-number or --backwards
};

static const struct option_group start_group = {"Where to start and continue"};
static const struct option_group delivery_group = {"Order and delivery"};
static const struct option_group archive_group = {"History that `weir export' has archived"};

static void set_start(struct options *options, enum weir_start start, const char *option,
                      struct option_parser *parser)
{
    if (options->start) {
        option_refuse(parser, "%s and %s cannot be combined: both say where to start",
                      options->start, option);
    }
    options->start = option;
    options->consumer.subscribe.start = start;
}

static void set_start_id(struct options *options, enum weir_start start, const char *text,
                         const char *option, struct option_parser *parser)
{
    struct weir_subscribe_options *subscribe = &options->consumer.subscribe;
    if (option_is_cursor(text)) {
        option_cursor(&subscribe->start_cursor, CURSOR_START, text, parser);
        set_start(options, WEIR_START_CURSOR, option, parser);
        return;
    }
    subscribe->start_id = definition_options_start_id(text, option, parser);
    options->start_id_option = option;
    options->start_id_text = text;
    set_start(options, start, option, parser);
}

static void set_from(void *input, const char *text, struct option_parser *parser)
{
    struct options *options = input;
    if (strcmp(text, "beginning") == 0) {
        set_start(options, WEIR_START_BEGINNING, "--from", parser);
    } else if (strcmp(text, "end") == 0) {
        set_start(options, WEIR_START_END, "--from", parser);
    } else {
        set_start_id(options, WEIR_START_AT_ID, text, "--from", parser);
    }
}

static void set_since(void *input, const char *text, struct option_parser *parser)
{
    struct options *options = input;
    options->consumer.subscribe.start_time_ms = moment_of_option(text, parser);
    set_start(options, WEIR_START_TIME, "--since", parser);
}

// As libweir finds it, before anything is connected.
static int check_attribute(const struct weir_attribute *attribute, struct weir_reason *reason)
{
    struct weir_subscribe_options options = {
        .size = sizeof options, .attributes = attribute, .attributes_count = 1};
    struct weir *weir;
    uint64_t subscription;
    int err = weir_new(NULL, 0, &weir, reason);
    if (err != 0) {
        return err;
    }
    err = weir_subscribe(weir, &options, &subscription);
    snprintf(reason->text, sizeof reason->text, "%s", weir_reason_text(weir));
    weir_free(weir);
    return err;
}

static bool has_all_attributes(const struct options *options)
{
    const struct weir_subscribe_options *subscribe = &options->consumer.subscribe;
    return subscribe->attributes_count + subscribe->any_attributes_count == ATTRIBUTES_MATCHED_MAX;
}

static struct weir_attribute read_attribute(const struct options *options, const char *option,
                                            const char *text, struct option_parser *parser)
{
    const char *equals = strchr(text, '=');
    struct weir_reason reason;
    if (!equals) {
        option_refuse(parser, "%s: '%s' is not KEY=VALUE", option, text);
    }
    if (has_all_attributes(options)) {
        option_refuse(parser, "%s: too many with '%s', at most %d", option, text,
                      ATTRIBUTES_MATCHED_MAX);
    }
    const struct weir_attribute attribute = {
        .key = {.data = text, .length = (size_t)(equals - text)},
        .value = weir_text(equals + 1),
        .is_text = true,
    };
    if (check_attribute(&attribute, &reason) != 0) {
        option_refuse(parser, "%s: '%s': %s", option, text, reason.text);
    }
    return attribute;
}

static void add_attribute(void *input, const char *text, struct option_parser *parser)
{
    struct options *options = input;
    const struct weir_attribute attribute = read_attribute(options, "--attr", text, parser);
    options->attributes[options->consumer.subscribe.attributes_count++] = attribute;
}

static void add_any_attribute(void *input, const char *text, struct option_parser *parser)
{
    struct options *options = input;
    const struct weir_attribute attribute = read_attribute(options, "--attr-any", text, parser);
    options->any_attributes[options->consumer.subscribe.any_attributes_count++] = attribute;
}

static void set_parent(void *input, const char *text, struct option_parser *parser)
{
    struct options *options = input;
    size_t *count = &options->consumer.subscribe.attributes_count;
    if (options->has_parent || has_all_attributes(options)) {
        option_refuse(parser, "--parent: give it once, with at most %d --attr",
                      ATTRIBUTES_MATCHED_MAX - 1);
    }
    options->has_parent = true;
    options->attributes[(*count)++] = attribute_of_parent(option_id(text, parser), options->parent);
}

static void set_until(struct options *options, struct option_parser *parser)
{
    struct weir_subscribe_options *subscribe = &options->consumer.subscribe;
    const char *text = options->until_text;
    struct event_id until;
    if (event_id_parse(bytes_of_text(text), &until, NULL) == 0) {
        struct event_id before = event_id_successor(until);
        subscribe->before_id = (struct weir_id){.counter = before.counter, .actor = before.actor};
    } else if (moment_parse(text, moment_now_ms(), &subscribe->before_time_ms)) {
        subscribe->before_time_ms += subscribe->before_time_ms == 0; // 0 would mean no bound
    } else {
        option_refuse(
            parser, "--until: '%s' is not an event ID or a time: use 1042.1, " MOMENT_FORMS, text);
    }
}

// Numbers count within one namespace, so the only pattern must be a name.
static void find_name(struct options *options, struct option_parser *parser)
{
    struct glob *glob = NULL;
    struct reason reason;
    bool is_exact = false;
    if (options->patterns.count == 1 &&
        glob_compile(bytes_of_text(options->patterns.texts[0]), &glob, &reason) == 0) {
        struct bytes name = glob_prefix(glob, &is_exact);
        snprintf(options->name, sizeof options->name, "%.*s", (int)name.length,
                 (const char *)name.data);
        glob_free(glob);
    }
    if (!is_exact) {
        option_refuse(parser,
                      "%s needs exactly one -n NAMESPACE without wildcards: each namespace has its "
                      "own numbers",
                      options->is_backwards ? "--backwards" : "--from-number");
    }
}

static void check_backwards(const struct options *options, struct option_parser *parser)
{
    const struct weir_subscribe_options *subscribe = &options->consumer.subscribe;
    const char *unfit = subscribe->stop == WEIR_STOP_NEVER    ? "--tail"
                        : options->durable.name               ? "--subscription"
                        : options->consumer.cursor_file       ? "--cursor-file"
                        : options->has_parent                 ? "--parent"
                        : subscribe->attributes_count > 0     ? "--attr"
                        : subscribe->any_attributes_count > 0 ? "--attr-any"
                        : subscribe->time_min_ms > 0          ? "--not-before"
                        : subscribe->has_marks                ? "--marks"
                        : subscribe->number_min == 0          ? options->start
                                                              : NULL;
    if (unfit) {
        option_refuse(parser, "%s cannot be combined with --backwards", unfit);
    }
}

// Checks --latest, --until and --all-marks, which only an ordinary subscription has.
static void check_range(const struct options *options, struct option_parser *parser)
{
    const struct weir_subscribe_options *subscribe = &options->consumer.subscribe;
    const char *used = subscribe->is_latest                 ? "--latest"
                       : options->has_until                 ? "--until"
                       : options->consumer.prints_all_marks ? "--all-marks"
                                                            : NULL;
    if (used && (options->is_backwards || options->durable.name)) {
        option_refuse(parser, "%s cannot be combined with %s", used,
                      options->is_backwards ? "--backwards" : "--subscription");
    }
    if (options->has_until && subscribe->stop == WEIR_STOP_NEVER) {
        option_refuse(parser, "--until cannot be combined with --tail, which never stops");
    }
    if (subscribe->is_latest &&
        (subscribe->start == WEIR_START_LAST || subscribe->order == WEIR_ORDER_STABLE)) {
        option_refuse(parser, "--latest cannot be combined with --last or --order stable");
    }
}

// Refuses the options that could end the read earlier, or leave out or reorder pieces.
static void check_until_final(const struct options *options, struct option_parser *parser)
{
    const struct weir_subscribe_options *subscribe = &options->consumer.subscribe;
    const char *unfit = subscribe->limit > 0        ? "--limit"
                        : options->has_until        ? "--until"
                        : subscribe->is_latest      ? "--latest"
                        : options->is_backwards     ? "--backwards"
                        : options->durable.name     ? "--subscription"
                        : options->archive.location ? "--archive"
                                                    : NULL;
    if (unfit) {
        option_refuse(parser, "%s cannot be combined with --until-final", unfit);
    }
}

// Returns the first option that needs a node's index or order, or NULL.
static const char *find_unfit_for_archive(const struct options *options)
{
    const struct weir_subscribe_options *subscribe = &options->consumer.subscribe;
    return options->durable.name                   ? "--subscription"
           : options->is_backwards                 ? "--backwards"
           : subscribe->number_min > 0             ? "--from-number"
           : subscribe->start == WEIR_START_LAST   ? "--last"
           : subscribe->start == WEIR_START_END    ? "--from end"
           : options->start_id_option              ? "a start at an ID"
           : subscribe->is_latest                  ? "--latest"
           : options->has_until                    ? "--until"
           : subscribe->order == WEIR_ORDER_STABLE ? "--order stable"
           : subscribe->has_marks                  ? "--marks"
           : options->consumer.prints_all_marks    ? "--all-marks"
                                                   : NULL;
}

static void check_archive(const struct options *options, struct option_parser *parser)
{
    const struct archive_replay_options *archive = &options->archive;
    if (!archive->location) {
        if (archive->is_alone || archive->includes_erased || archive->bucket.credentials_command) {
            option_refuse(parser, "%s needs --archive LOCATION",
                          archive->is_alone          ? "--archive-only"
                          : archive->includes_erased ? "--with-removed"
                                                     : "--credentials-command");
        }
        return;
    }
    const char *unfit = find_unfit_for_archive(options);
    if (unfit) {
        option_refuse(
            parser,
            "%s cannot be combined with --archive, which is read in the order of its files, "
            "from the beginning, a time or a cursor",
            unfit);
    }
    if (archive->is_alone && (options->consumer.subscribe.stop == WEIR_STOP_NEVER ||
                              options->read.is_linearizable || options->read.after.cursor)) {
        option_refuse(parser,
                      "--tail, --after and --linearizable need a node: leave out --archive-only");
    }
}

// A listing lacks a key whose value is removed during the read. A tail, or the next run from a
// cursor, gets the key's new value.
static bool is_single_listing(const struct options *options)
{
    const struct weir_subscribe_options *subscribe = &options->consumer.subscribe;
    return subscribe->is_latest && subscribe->stop != WEIR_STOP_NEVER && !options->start &&
           !options->consumer.cursor_file;
}

static bool has_opaque_start(const struct options *options)
{
    const char *cursor = options->consumer.subscribe.start_cursor;
    return cursor && cursor_is_opaque(cursor) && !options->durable.name;
}

static void check_together(const struct options *options, struct option_parser *parser)
{
    if (options->consumer.continues_after_restore && !options->consumer.cursor_file &&
        !options->archive.location && !has_opaque_start(options)) {
        option_refuse(parser, "--on-restore needs --cursor-file, or a start at a cursor that weir "
                              "gave out, and no --subscription");
    }
    const struct weir_subscribe_options *subscribe = &options->consumer.subscribe;
    if (subscribe->has_marks && subscribe->order == WEIR_ORDER_STABLE) {
        option_refuse(parser,
                      "--marks cannot be combined with --order stable, where every event is final");
    }
    if (!options->durable.name) {
        return;
    }
    if (options->has_parent) {
        option_refuse(parser, "--parent cannot be combined with --subscription: use --tail");
    }
    if (options->read.is_linearizable) {
        option_refuse(parser,
                      "--linearizable cannot be combined with --subscription, which waits for "
                      "every event anyway");
    }
    const char *unfit = options->consumer.cursor_file         ? "--cursor-file"
                        : subscribe->has_marks                ? "--marks"
                        : subscribe->start == WEIR_START_LAST ? "--last"
                                                              : NULL;
    if (unfit) {
        option_refuse(parser,
                      "%s cannot be combined with --subscription, whose position the cluster keeps",
                      unfit);
    }
}

static void set_start_after(void *input, const char *text, struct option_parser *parser)
{
    set_start_id(input, WEIR_START_AFTER_ID, text, "-s", parser);
}

static void start_at_last(void *input, const char *text, struct option_parser *parser)
{
    set_start(input, WEIR_START_LAST, "--last", parser);
}

static void start_at_number(void *input, const char *text, struct option_parser *parser)
{
    set_start(input, WEIR_START_BEGINNING, "--from-number", parser);
}

static void set_tail(void *input, const char *text, struct option_parser *parser)
{
    struct options *options = input;
    options->consumer.subscribe.stop = WEIR_STOP_NEVER;
}

static void set_batch(void *input, const char *text, struct option_parser *parser)
{
    struct options *options = input;
    options->consumer.subscribe.credit_bytes =
        KIB * option_number(text, 1, SUBSCRIPTION_CREDIT_BYTES_MAX / KIB, parser);
}

static void set_heartbeat(void *input, const char *text, struct option_parser *parser)
{
    struct options *options = input;
    bool is_bare = text[strspn(text, "0123456789")] == '\0';
    options->consumer.subscribe.heartbeat_ms =
        (uint32_t)(is_bare ? option_number(text, 1, INT32_MAX, parser)
                           : option_duration_ms(text, 1, parser));
    options->consumer.says_heartbeats = true;
}

static void set_no_reconnect(void *input, const char *text, struct option_parser *parser)
{
    struct options *options = input;
    options->consumer.reconnects = false;
}

// Without its hidden row, --to would be short for --token-file.
static void refuse_to(void *input, const char *text, struct option_parser *parser)
{
    option_refuse(parser, "there is no option --to: use --limit N or --until ID to stop early, or "
                          "--token-file to give a token");
}

static void refuse_operand(void *input, const char *text, struct option_parser *parser)
{
    uint64_t count;
    if (parse_number(text, 1, INT64_MAX, &count)) {
        option_refuse(parser, "unexpected argument '%s'; for the last events use --last %s", text,
                      text);
    }
    option_refuse(parser, "unexpected argument '%s'; to choose namespaces use -n '%s'", text, text);
}

static void check_options(void *input, struct option_parser *parser)
{
    struct options *options = input;
    struct connection_options *connection = &parser->cli->connection;
    options->has_until = options->until_text != NULL;
    if (options->consumer.ends_at_final) {
        check_until_final(options, parser);
    }
    check_archive(options, parser);
    if (!options->durable.name) {
        options->consumer.start_label = options->start;
        parser->cursors[CURSOR_START].label = NULL; // a cursor file may replace it
    }
    if (options->has_until) {
        set_until(options, parser);
    }
    if (options->is_backwards) {
        check_backwards(options, parser);
    }
    if (options->is_backwards || options->consumer.subscribe.number_min > 0) {
        find_name(options, parser);
    }
    check_range(options, parser);
    check_together(options, parser);
    connection->fails_on_gone |=
        !connection->has_on_gone && (is_single_listing(options) || options->consumer.ends_at_final);
}

static const struct option_choice restore_choices[] = {{"continue", true}, {"fail", false}, {0}};

static const struct option_row rows[] = {
    {"namespace", 'n', "PATTERN", NULL, "Only events whose namespace matches; repeatable",
     AS_PATTERNS(struct options, patterns), .is_usual = true},
    {"tail", 't', NULL, NULL, "The same as --follow", .set = set_tail},
    {"follow", 'f', NULL, NULL, "Keep waiting for new events; do not stop at the end",
     .set = set_tail, .is_usual = true},
    {"latest", 0, NULL, NULL,
     "Only the newest event of each namespace. That is the one with the highest ID; with --tail, "
     "each event with a higher ID follows",
     AS_FLAG(struct options, consumer.subscribe.is_latest), .is_usual = true},
    {"to", 0, "WHERE", NULL, NULL, .set = refuse_to},
    {"limit", 'l', "N", NULL, "Stop after N events",
     AS_NUMBER(struct options, consumer.subscribe.limit, 1, INT64_MAX), .label = "-l",
     .is_usual = true},
    {"until", 0, "TIME|ID", NULL,
     "Stop before this time, written as for --since, or after this event; the ID need not exist",
     AS_TEXT(struct options, until_text)},
    {"until-final", 0, NULL, NULL,
     "Follow, and stop after the first event with the attribute final=true. Any other end is a "
     "failure, and --on-gone defaults to fail",
     AS_FLAG(struct options, consumer.ends_at_final), .set = set_tail},
    {"attr", 0, "KEY=VALUE", NULL, ATTR_HELP, .set = add_attribute},
    {"attr-any", 0, "KEY=VALUE", NULL, ATTR_ANY_HELP, .set = add_any_attribute},
    {"parent", 'P', "ID", NULL, "Only the children of this event, such as its replies",
     .set = set_parent},
    {"last", 0, "N", &start_group, "Start with the last N matching events; at most 65536",
     AS_NUMBER(struct options, consumer.subscribe.start_last, 1, LAST_EVENTS_MAX),
     .set = start_at_last, .is_usual = true},
    {"since", 0, "TIME", &start_group,
     "Start at a time: 10m (ago), yesterday, 2026-11-21. Also 1h30m, '2026-11-21 10:00' (local "
     "time), '2026-11-21 10:00 +01:00' or 2026-11-21T10:00:00Z",
     .set = set_since, .is_usual = true},
    {"from", 0, "WHERE", &start_group,
     "Start at: beginning, end, an event ID or a cursor (default: beginning)", .set = set_from,
     .choices = start_choices, .is_usual = true},
    {"from-number", 0, "N", &start_group,
     "Print the numbered events of one namespace from number N on; with --tail, N need not exist "
     "yet. With --subscription: start it there",
     AS_NUMBER(struct options, consumer.subscribe.number_min, 1, INT64_MAX),
     .set = start_at_number},
    {"backwards", 0, NULL, &start_group,
     "Print the numbered events of one namespace from the last, or from --from-number, down to "
     "number 1",
     AS_FLAG(struct options, is_backwards)},
    {"start-after", 's', "ID|CURSOR", &start_group,
     "Start after this event or cursor. To continue later use a cursor or --cursor-file: events "
     "that arrive late from another node can have lower IDs",
     .set = set_start_after, .label = "-s"},
    {"cursor-file", 0, "FILE", &start_group,
     "Save the position, and continue there next time. After a crash the last 100 ms may be "
     "printed again",
     AS_TEXT(struct options, consumer.cursor_file), .complete = COMPLETE_FILE, .is_usual = true},
    {"on-restore", 0, "ACTION", &start_group,
     "If the cluster was restored from a backup that ends before the cursor: "
     "continue (after a line on standard error) or fail (default: fail)",
     AS_CHOICE(struct options, consumer.continues_after_restore, restore_choices)},
    {"not-before", 0, "TIME", &start_group,
     "Skip events older than this, wherever it starts; same forms as --since",
     AS_MOMENT(struct options, consumer.subscribe.time_min_ms)},
    {"order", 0, "ORDER", &delivery_group,
     "arrival: what the node has, then events as they arrive. stable: the same sequence on every "
     "node, which may have to wait for other members; -v shows for which (default: arrival)",
     AS_CHOICE(struct options, consumer.subscribe.order, order_choices)},
    {"marks", 0, NULL, &delivery_group,
     "With --order arrival: report up to which ID the sequence is final, on standard error, or in "
     "JSON between the events: {\"mark\":\"frontier\",\"at\":ID}",
     AS_FLAG(struct options, consumer.subscribe.has_marks)},
    {"all-marks", 0, NULL, &delivery_group,
     "With --output json: print the marks caught-up, heartbeat and gone between the events, each "
     "with the cursor",
     AS_FLAG(struct options, consumer.prints_all_marks)},
    {"batch", 'b', "N", &delivery_group,
     "Receive up to N KiB ahead of what is printed (default: 4096)", .set = set_batch,
     .label = "-b"},
    {"heartbeat", 0, "DURATION", &delivery_group,
     "Report on standard error, with the cursor, when nothing has arrived for this long (a bare "
     "number is milliseconds); also detects a dead node sooner",
     .set = set_heartbeat},
    {"no-reconnect", 0, NULL, &delivery_group,
     "Fail when the connection is lost instead of reconnecting", .set = set_no_reconnect},
    {"archive", 0, "LOCATION", &archive_group,
     "First print the events of the archive in s3://BUCKET/PREFIX or a directory, and then "
     "continue at the cluster. Without -n: the archive's namespaces",
     AS_TEXT(struct options, archive.location), .complete = COMPLETE_DIRECTORY},
    {"archive-only", 0, NULL, &archive_group,
     "With --archive: stop after its last file, and do not connect to a node",
     AS_FLAG(struct options, archive.is_alone)},
    {"with-removed", 0, NULL, &archive_group,
     "With --archive: also print the events that `weir rm' has erased since they were archived",
     AS_FLAG(struct options, archive.includes_erased)},
    {0},
};

static const struct syntax consume_syntax = {
    .options = {rows, check_options},
    .uses = {{&event_option_set, offsetof(struct options, consumer.format)},
             {&gone_option_set},
             {&bucket_reader_option_set, offsetof(struct options, archive.bucket)},
             {&subscription_option_set, offsetof(struct options, durable)},
             {&sharing_option_set, offsetof(struct options, durable.definition)},
             {&tuning_option_set, offsetof(struct options, durable.definition)},
             {&backoff_option_set, offsetof(struct options, durable.definition)},
             {&after_option_set, offsetof(struct options, read.after)},
             {&read_option_set, offsetof(struct options, read)}},
    .operand = refuse_operand,
    .description = "Print events: all of them, or from any point on, until the end or forever.",
    .notes = "Patterns (quote them, or the shell expands them):\n"
             "  /food/bacon   this namespace only\n"
             "  /food/*       one level below /food; also /food/b*, /food/?, /food/[a-c]\n"
             "  /food/**      everything below /food, at any depth\n"
             "  /**/bacon     bacon, wherever it is\n"
             "  /$weir/**     weir's own events, which no other pattern matches",
    .examples = {"weir consume -n '/food/**' --since yesterday",
                 "weir consume --follow --from end -o json | jq .data",
                 "weir consume --follow --cursor-file ~/food.cursor -n '/food/*/bacon'",
                 "weir consume --latest --tail -n '/config/**'",
                 "weir consume --since yesterday --until today",
                 "weir consume --from 1000.1 --until 1042.1",
                 "weir consume -n /accounts/7 --from-number 2 --linearizable",
                 "weir consume -n /accounts/7 --backwards --limit 10",
                 "weir consume --archive s3://acme/clicks --since 90d --tail",
                 "weir consume --subscription mail -n '/orders/**'",
                 "weir consume --subscription mail --stop-when-empty"},
};

// Of a durable subscription.
static int run_group(const struct cli *cli, struct options *options)
{
    const struct weir_subscribe_options *subscribe = &options->consumer.subscribe;
    struct subscription_options *durable = &options->durable;
    struct weir_definition *definition = &durable->definition.definition;
    struct weir_reason reason = {0};
    definition->patterns = subscribe->patterns;
    definition->patterns_count = subscribe->patterns_count;
    definition->attributes = subscribe->attributes;
    definition->attributes_count = subscribe->attributes_count;
    definition->any_attributes = subscribe->any_attributes;
    definition->any_attributes_count = subscribe->any_attributes_count;
    definition->time_min_ms = subscribe->time_min_ms;
    definition->order = subscribe->order;
    definition->start = subscribe->number_min > 0 ? WEIR_START_NUMBER : subscribe->start;
    definition->start_number = subscribe->number_min;
    definition->start_id = subscribe->start_id;
    definition->start_cursor = subscribe->start_cursor;
    definition->start_time_ms = subscribe->start_time_ms;
    int err = definition_options_check(durable->name, definition, &reason);
    if (err != 0) {
        cli_say("%s", reason.text);
        return err == WEIR_ERR_INVALID ? STATUS_USAGE : cli_status(err);
    }
    struct group_consumer_options group = {
        .attach = {.size = sizeof group.attach,
                   .name = durable->name,
                   .definition = durable->is_existing ? NULL : definition,
                   .in_flight = durable->in_flight,
                   .credit_bytes = subscribe->credit_bytes,
                   .heartbeat_ms = subscribe->heartbeat_ms,
                   .after = options->read.after.cursor,
                   .after_timeout_ms = options->read.after.timeout_ms},
        .format = options->consumer.format,
        .limit = subscribe->limit,
        .is_manual = durable->is_manual,
        .reconnects = options->consumer.reconnects,
        .says_heartbeats = options->consumer.says_heartbeats,
        .asked = definition,
        .is_standby = durable->is_standby,
        .dots = durable->skips_dots ? WEIR_DOTS_SKIP : WEIR_DOTS_AUTO,
        .stops_when_empty = durable->stops_when_empty,
    };
    return group_consumer_run(cli, &group);
}

static int run_backwards(const struct cli *cli, struct options *options)
{
    const struct backwards_options backwards = {
        .name = options->name,
        .pattern = options->patterns.texts[0],
        .from = options->consumer.subscribe.number_min,
        .limit = options->consumer.subscribe.limit,
        .format = options->consumer.format,
        .reconnects = options->consumer.reconnects,
        .read = &options->read,
    };
    return backwards_run(cli, &backwards);
}

static int run(struct cli *cli, int argc, char **argv)
{
    struct options options = {
        .consumer = {.subscribe = {.stop = WEIR_STOP_NOW}, .reconnects = true},
    };
    definition_options_init(&options.durable.definition);
    command_parse(&command_consume, cli, argc, argv, &options);
    struct weir_subscribe_options *subscribe = &options.consumer.subscribe;
    if (options.consumer.prints_all_marks && !format_is_json(options.consumer.format)) {
        cli_say("--all-marks needs --output json");
        return STATUS_USAGE;
    }
    if (options.consumer.prints_all_marks && subscribe->heartbeat_ms == 0) {
        subscribe->heartbeat_ms = ALL_MARKS_HEARTBEAT_MS;
    }
    subscribe->patterns = options.patterns.texts;
    subscribe->patterns_count = options.patterns.count;
    subscribe->attributes = options.attributes;
    subscribe->any_attributes = options.any_attributes;
    matches_warn(subscribe->attributes, subscribe->attributes_count, subscribe->any_attributes,
                 subscribe->any_attributes_count);
    options.consumer.read = &options.read;
    int status = ambiguous_id_check(cli, options.start_id_option, options.start_id_text);
    if (status == 0) {
        status = ambiguous_id_check(cli, "--until", options.until_text);
    }
    if (status != 0) {
        return status;
    }
    status = options.durable.name ? run_group(cli, &options)
             : options.archive.location
                 ? archive_replay_run(cli, &options.archive, &options.consumer)
             : options.is_backwards ? run_backwards(cli, &options)
                                    : consumer_run(cli, &options.consumer);
    read_options_deinit(&options.read);
    return status;
}

const struct command command_consume = {
    .name = "consume",
    .summary = "print events, by pattern, time or position",
    .task = TASK_READ,
    .syntax = &consume_syntax,
    .run = run,
};
