// Turns options into one subscription; consumer.c follows it.

#include <stdio.h>
#include <string.h>

#include "client-cli/common/ambiguous_id.h"
#include "client-cli/common/command.h"
#include "client-cli/common/gone_notices.h"
#include "client-cli/common/option_values.h"
#include "client-cli/common/views.h"
#include "client-cli/consume/archive_replay.h"
#include "client-cli/consume/backwards.h"
#include "client-cli/consume/consumer.h"
#include "client-cli/consume/read_options.h"
#include "client-cli/subscriptions/group_consumer.h"
#include "client-cli/subscriptions/subscription_options.h"
#include "proto/base/limits.h"
#include "proto/model/event_id.h"
#include "proto/model/glob.h"

enum {
    OPTION_FROM = 0x200,
    OPTION_SINCE,
    OPTION_LAST,
    OPTION_HEARTBEAT,
    OPTION_CURSOR_FILE,
    OPTION_NO_RECONNECT,
    OPTION_ORDER,
    OPTION_MARKS,
    OPTION_ATTRIBUTE,
    OPTION_NOT_BEFORE,
    OPTION_TO,
    OPTION_FROM_NUMBER,
    OPTION_BACKWARDS,
    OPTION_LATEST,
    OPTION_UNTIL,
    OPTION_ALL_MARKS,
    OPTION_SHORT_USAGE,
    OPTION_ARCHIVE,
    OPTION_ARCHIVE_ONLY,
    OPTION_ON_RESTORE,
};

enum { ATTRIBUTES_MATCHED_MAX = 16 };    // what libweir takes
enum { ALL_MARKS_HEARTBEAT_MS = 15000 }; // as over HTTP

struct options {
    struct connection_options *connection;
    struct consumer_options consumer;
    struct patterns patterns;
    struct weir_attribute attributes[ATTRIBUTES_MATCHED_MAX];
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

static const struct argp_option option_table[] = {
    {"namespace", 'n', "PATTERN", 0, "Only events whose namespace matches; repeatable", 0},
    {"tail", 't', NULL, 0, "Keep waiting for new events instead of stopping at the end", 0},
    {"last", OPTION_LAST, "N", 0, "Start with the last N matching events (at most 65536)", 0},
    {"la", OPTION_LAST, "N", OPTION_HIDDEN, NULL, 0}, // short for it in 0.2.0
    {"latest", OPTION_LATEST, NULL, 0,
     "Only the event with the highest ID of each namespace; with --tail, then each event with a "
     "higher ID",
     0},
    {"since", OPTION_SINCE, "TIME", 0,
     "Start at a time: 10m or 1h30m (ago), yesterday, 2026-11-21, '2026-11-21 10:00' (local time) "
     "or 2026-11-21T10:00:00Z",
     0},
    {"to", OPTION_TO, "WHERE", OPTION_HIDDEN, NULL, 0}, // refused, or it would mean --token-file
    {"limit", 'l', "N", 0, "Stop after N events", 0},
    {"li", 'l', "N", OPTION_HIDDEN, NULL, 0}, // short for it in 0.2.0
    {"until", OPTION_UNTIL, "ID", 0, "Stop after this event; the ID need not exist", 0},
    {"u", OPTION_SHORT_USAGE, NULL, OPTION_HIDDEN, NULL, 0}, // short for --usage in 0.2.0
    {"attr", OPTION_ATTRIBUTE, "KEY=VALUE", 0,
     "Only events with this attribute; repeatable, then they must have all", 0},
    {"parent", 'P', "ID", 0, "Only the children of this event, such as its replies", 0},
    {"output", OPTION_OUTPUT, "FORMAT", 0,
     "human, json (one object per line), raw (data and a newline) or data (byte for byte) "
     "(default: human)",
     0},
    DATA_FORM_OPTION,

    {NULL, 0, NULL, 0, "Where to start and continue:", 1},
    {"from", OPTION_FROM, "WHERE", 0,
     "Start at the beginning (the default), the end, an event ID, or after a CURSOR", 1},
    {"f", OPTION_FROM, "WHERE", OPTION_HIDDEN, NULL, 1}, // short for it in 0.2.0
    {"fr", OPTION_FROM, "WHERE", OPTION_HIDDEN, NULL, 1},
    {"fro", OPTION_FROM, "WHERE", OPTION_HIDDEN, NULL, 1},
    {"from-number", OPTION_FROM_NUMBER, "N", 0,
     "Print the numbered events of one namespace from number N on; with --tail, N need not exist "
     "yet. With --subscription: start it there",
     1},
    {"backwards", OPTION_BACKWARDS, NULL, 0,
     "Print the numbered events of one namespace from the last, or from --from-number, down to "
     "number 1",
     1},
    {"start-after", 's', "ID|CURSOR", 0,
     "Start after this event or cursor. To continue later use a cursor or --cursor-file: events "
     "that arrive late from another node can have lower IDs",
     1},
    {"sta", 's', "ID|CURSOR", OPTION_HIDDEN, NULL, 1}, // short for it in 0.2.0
    {"st", 's', "ID|CURSOR", OPTION_HIDDEN, NULL, 1},  // short for it in 0.1.0
    {"cursor-file", OPTION_CURSOR_FILE, "FILE", 0,
     "Remember the position in FILE, and continue from there next time. After a crash the last "
     "100 ms may be printed again",
     1},
    {"on-restore", OPTION_ON_RESTORE, "ACTION", 0,
     "If the cluster was restored from a backup that ends before the cursor file's position: "
     "continue (after a line on standard error) or fail (default: fail)",
     1},
    {"not-before", OPTION_NOT_BEFORE, "TIME", 0,
     "Skip events older than this, wherever it starts; same forms as --since", 1},

    {NULL, 0, NULL, 0, "Order and delivery:", 2},
    {"order", OPTION_ORDER, "ORDER", 0,
     "arrival: what the node has, then events as they arrive. stable: the same sequence on every "
     "node, which may have to wait for other members; -v shows for which (default: arrival)",
     2},
    {"marks", OPTION_MARKS, NULL, 0,
     "With --order arrival: report up to which ID the sequence is final, on standard error, or in "
     "JSON between the events: {\"mark\":\"frontier\",\"at\":ID}",
     2},
    {"all-marks", OPTION_ALL_MARKS, NULL, 0,
     "With --output json: print the marks caught-up, heartbeat and gone between the events, each "
     "with the cursor",
     2},
    {"batch", 'b', "N", 0, "Receive up to N KiB ahead of what is printed (default: 4096)", 2},
    {"b", 'b', "N", OPTION_HIDDEN, NULL, 2}, // short for it in 0.2.0
    {"ba", 'b', "N", OPTION_HIDDEN, NULL, 2},
    {"heartbeat", OPTION_HEARTBEAT, "DURATION", 0,
     "Report on standard error, with the cursor, when nothing has arrived for this long (a bare "
     "number is milliseconds); also detects a dead node sooner",
     2},
    {"no-reconnect", OPTION_NO_RECONNECT, NULL, 0,
     "Fail when the connection is lost instead of reconnecting", 2},

    {NULL, 0, NULL, 0, "Durable subscriptions, whose position the cluster keeps:", 5},
    {NULL, 0, NULL, 0, "For the consumer that creates the subscription:", 12},
    {NULL, 0, NULL, 0, "History that `weir export' has archived:", 70},
    {"archive", OPTION_ARCHIVE, "LOCATION", 0,
     "First print the events of the archive in s3://BUCKET/PREFIX or a directory, and then "
     "continue at the cluster. Without -n: the archive's namespaces",
     70},
    {"archive-only", OPTION_ARCHIVE_ONLY, NULL, 0,
     "With --archive: stop after its last file, and do not connect to a node", 70},
    {NULL, 0, NULL, 0, "To read what was written on another node:", 80},
    {NULL, 0, NULL, 0, "Connection:", 90},
    {0},
};

static void set_start(struct options *options, enum weir_start start, const char *option,
                      struct argp_state *state)
{
    if (options->start) {
        argp_error(state, "%s and %s cannot be combined: both say where to start", options->start,
                   option);
    }
    options->start = option;
    options->consumer.subscribe.start = start;
}

static void set_start_id(struct options *options, enum weir_start start, const char *text,
                         const char *option, struct argp_state *state)
{
    struct weir_subscribe_options *subscribe = &options->consumer.subscribe;
    struct weir_reason reason;
    if (text[0] == '@') {
        if (weir_cursor_check(text, &reason) != 0) {
            argp_error(state, "%s: '%s' is not a cursor: %s", option, text, reason.text);
        }
        subscribe->start_cursor = text;
        set_start(options, WEIR_START_CURSOR, option, state);
        return;
    }
    subscribe->start_id = definition_options_start_id(text, option, state);
    options->start_id_option = option;
    options->start_id_text = text;
    set_start(options, start, option, state);
}

static void set_from(struct options *options, const char *text, struct argp_state *state)
{
    if (strcmp(text, "beginning") == 0) {
        set_start(options, WEIR_START_BEGINNING, "--from", state);
    } else if (strcmp(text, "end") == 0) {
        set_start(options, WEIR_START_END, "--from", state);
    } else {
        set_start_id(options, WEIR_START_AT_ID, text, "--from", state);
    }
}

static void set_since(struct options *options, const char *text, struct argp_state *state)
{
    options->consumer.subscribe.start_time_ms = moment_of_option(text, "--since", state);
    set_start(options, WEIR_START_TIME, "--since", state);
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

static void add_attribute(struct options *options, const char *text, struct argp_state *state)
{
    struct weir_subscribe_options *subscribe = &options->consumer.subscribe;
    const char *equals = strchr(text, '=');
    struct weir_reason reason;
    if (!equals) {
        argp_error(state, "--attr: '%s' is not KEY=VALUE", text);
        return;
    }
    if (subscribe->attributes_count == ATTRIBUTES_MATCHED_MAX) {
        argp_error(state, "--attr: too many with '%s', at most %d", text, ATTRIBUTES_MATCHED_MAX);
        return;
    }
    struct weir_attribute *attribute = &options->attributes[subscribe->attributes_count++];
    *attribute = (struct weir_attribute){
        .key = {.data = text, .length = (size_t)(equals - text)},
        .value = weir_text(equals + 1),
        .is_text = true,
    };
    if (check_attribute(attribute, &reason) != 0) {
        argp_error(state, "--attr: '%s': %s", text, reason.text);
    }
}

static void set_parent(struct options *options, const char *text, struct argp_state *state)
{
    size_t *count = &options->consumer.subscribe.attributes_count;
    if (options->has_parent || *count == ATTRIBUTES_MATCHED_MAX) {
        argp_error(state, "--parent: give it once, with at most %d --attr",
                   ATTRIBUTES_MATCHED_MAX - 1);
        return;
    }
    options->has_parent = true;
    options->attributes[(*count)++] =
        attribute_of_parent(option_id(text, "--parent", state), options->parent);
}

static void set_order(struct weir_subscribe_options *subscribe, const char *text,
                      struct argp_state *state)
{
    bool is_stable = strcmp(text, "stable") == 0;
    subscribe->order = is_stable ? WEIR_ORDER_STABLE : WEIR_ORDER_ARRIVAL;
    if (!is_stable && strcmp(text, "arrival") != 0) {
        argp_error(state, "--order: '%s' is not one of arrival, stable", text);
    }
}

static void set_until(struct options *options, struct argp_state *state)
{
    struct weir_id until = read_options_end_id(options->until_text, "--until", state);
    struct event_id before =
        event_id_successor((struct event_id){.counter = until.counter, .actor = until.actor});
    options->consumer.subscribe.before_id =
        (struct weir_id){.counter = before.counter, .actor = before.actor};
}

// Options that say how events come, not which.
static error_t parse_delivery(int key, char *argument, struct options *options,
                              struct argp_state *state)
{
    struct weir_subscribe_options *subscribe = &options->consumer.subscribe;
    switch (key) {
    case 'b':
        subscribe->credit_bytes =
            KIB * option_number(argument, 1, SUBSCRIPTION_CREDIT_BYTES_MAX / KIB, "-b", state);
        return 0;
    case OPTION_HEARTBEAT:
        subscribe->heartbeat_ms =
            (uint32_t)(argument[strspn(argument, "0123456789")] == '\0'
                           ? option_number(argument, 1, INT32_MAX, "--heartbeat", state)
                           : option_duration_ms(argument, 1, "--heartbeat", state));
        options->consumer.says_heartbeats = true;
        return 0;
    case OPTION_CURSOR_FILE:
        options->consumer.cursor_file = argument;
        return 0;
    case OPTION_ON_RESTORE:
        options->consumer.continues_after_restore = strcmp(argument, "continue") == 0;
        if (!options->consumer.continues_after_restore && strcmp(argument, "fail") != 0) {
            argp_error(state, "--on-restore: '%s' is not one of continue, fail", argument);
        }
        return 0;
    case OPTION_BACKWARDS:
        options->is_backwards = true;
        return 0;
    case OPTION_ORDER:
        set_order(subscribe, argument, state);
        return 0;
    case OPTION_MARKS:
        subscribe->has_marks = true;
        return 0;
    case 'P':
        set_parent(options, argument, state);
        return 0;
    case OPTION_ALL_MARKS:
        options->consumer.prints_all_marks = true;
        return 0;
    case OPTION_LATEST:
        subscribe->is_latest = true;
        return 0;
    case OPTION_UNTIL:
        options->has_until = true;
        options->until_text = argument;
        return 0;
    case OPTION_SHORT_USAGE:
        argp_state_help(state, state->out_stream, ARGP_HELP_USAGE | ARGP_HELP_EXIT_OK);
        return 0;
    case OPTION_ARCHIVE:
        options->archive.location = argument;
        return 0;
    case OPTION_ARCHIVE_ONLY:
        options->archive.is_alone = true;
        return 0;
    case OPTION_NO_RECONNECT:
        options->consumer.reconnects = false;
        return 0;
    default:
        return ARGP_ERR_UNKNOWN;
    }
}

// Numbers count within one namespace, so the only pattern must be a name.
static void find_name(struct options *options, struct argp_state *state)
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
        argp_error(state,
                   "%s needs exactly one -n NAMESPACE without wildcards: each namespace has its "
                   "own numbers",
                   options->is_backwards ? "--backwards" : "--from-number");
    }
}

static void check_backwards(const struct options *options, struct argp_state *state)
{
    const struct weir_subscribe_options *subscribe = &options->consumer.subscribe;
    const char *unfit = subscribe->stop == WEIR_STOP_NEVER ? "--tail"
                        : options->durable.name            ? "--subscription"
                        : options->consumer.cursor_file    ? "--cursor-file"
                        : options->has_parent              ? "--parent"
                        : subscribe->attributes_count > 0  ? "--attr"
                        : subscribe->time_min_ms > 0       ? "--not-before"
                        : subscribe->has_marks             ? "--marks"
                        : subscribe->number_min == 0       ? options->start
                                                           : NULL;
    if (unfit) {
        argp_error(state, "%s cannot be combined with --backwards", unfit);
    }
}

// Checks --latest, --until and --all-marks, which only an ordinary subscription has.
static void check_range(const struct options *options, struct argp_state *state)
{
    const struct weir_subscribe_options *subscribe = &options->consumer.subscribe;
    const char *used = subscribe->is_latest                 ? "--latest"
                       : options->has_until                 ? "--until"
                       : options->consumer.prints_all_marks ? "--all-marks"
                                                            : NULL;
    if (used && (options->is_backwards || options->durable.name)) {
        argp_error(state, "%s cannot be combined with %s", used,
                   options->is_backwards ? "--backwards" : "--subscription");
    }
    if (options->has_until && subscribe->stop == WEIR_STOP_NEVER) {
        argp_error(state, "--until cannot be combined with --tail, which never stops");
    }
    if (subscribe->is_latest &&
        (subscribe->start == WEIR_START_LAST || subscribe->order == WEIR_ORDER_STABLE)) {
        argp_error(state, "--latest cannot be combined with --last or --order stable");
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

static void check_archive(const struct options *options, struct argp_state *state)
{
    const struct archive_replay_options *archive = &options->archive;
    if (!archive->location) {
        if (archive->is_alone || archive->bucket.credentials_command) {
            argp_error(state, "%s needs --archive LOCATION",
                       archive->is_alone ? "--archive-only" : "--credentials-command");
        }
        return;
    }
    const char *unfit = find_unfit_for_archive(options);
    if (unfit) {
        argp_error(state,
                   "%s cannot be combined with --archive, which is read in the order of its files, "
                   "from the beginning, a time or a cursor",
                   unfit);
    }
    if (archive->is_alone && (options->consumer.subscribe.stop == WEIR_STOP_NEVER ||
                              options->read.is_linearizable || options->read.after.cursor)) {
        argp_error(state,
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

static void check_together(const struct options *options, struct argp_state *state)
{
    if (options->consumer.continues_after_restore && !options->consumer.cursor_file &&
        !options->archive.location) {
        argp_error(state, "--on-restore needs --cursor-file: only that file names the cluster");
    }
    const struct weir_subscribe_options *subscribe = &options->consumer.subscribe;
    if (subscribe->has_marks && subscribe->order == WEIR_ORDER_STABLE) {
        argp_error(state,
                   "--marks cannot be combined with --order stable, where every event is final");
    }
    if (!options->durable.name) {
        return;
    }
    if (options->has_parent) {
        argp_error(state, "--parent cannot be combined with --subscription: use --tail");
    }
    if (options->read.is_linearizable) {
        argp_error(state, "--linearizable cannot be combined with --subscription, which waits for "
                          "every event anyway");
    }
    const char *unfit = options->consumer.cursor_file         ? "--cursor-file"
                        : subscribe->has_marks                ? "--marks"
                        : subscribe->start == WEIR_START_LAST ? "--last"
                                                              : NULL;
    if (unfit) {
        argp_error(state,
                   "%s cannot be combined with --subscription, whose position the cluster keeps",
                   unfit);
    }
}

static void set_child_inputs(struct options *options, struct argp_state *state)
{
    state->child_inputs[0] = options->connection;
    state->child_inputs[1] = &options->read;
    state->child_inputs[2] = &options->durable;
    state->child_inputs[3] = &options->durable.definition;
    state->child_inputs[4] = options->connection;
    state->child_inputs[5] = &options->archive.bucket;
}

static error_t parse(int key, char *argument, struct argp_state *state)
{
    struct options *options = state->input;
    struct weir_subscribe_options *subscribe = &options->consumer.subscribe;
    switch (key) {
    case ARGP_KEY_INIT:
        set_child_inputs(options, state);
        return 0;
    case 'n':
        patterns_add(&options->patterns, argument, state);
        return 0;
    case 's':
        set_start_id(options, WEIR_START_AFTER_ID, argument, "-s", state);
        return 0;
    case OPTION_FROM:
        set_from(options, argument, state);
        return 0;
    case OPTION_SINCE:
        set_since(options, argument, state);
        return 0;
    case OPTION_ATTRIBUTE:
        add_attribute(options, argument, state);
        return 0;
    case OPTION_NOT_BEFORE:
        subscribe->time_min_ms = moment_of_option(argument, "--not-before", state);
        return 0;
    case OPTION_LAST:
        set_start(options, WEIR_START_LAST, "--last", state);
        subscribe->start_last = option_number(argument, 1, LAST_EVENTS_MAX, "--last", state);
        return 0;
    case 'l':
        subscribe->limit = option_number(argument, 1, INT64_MAX, "-l", state);
        return 0;
    case 't':
        subscribe->stop = WEIR_STOP_NEVER;
        return 0;
    case OPTION_FROM_NUMBER:
        set_start(options, WEIR_START_BEGINNING, "--from-number", state);
        subscribe->number_min = definition_options_start_number(argument, state);
        return 0;
    case OPTION_TO:
        argp_error(
            state,
            "there is no option --to: use --limit N or --until ID to stop early, or --token-file "
            "to give a token");
        return 0;
    case ARGP_KEY_ARG:
        argp_error(state, "unexpected argument '%s'; to choose namespaces use -n '%s'", argument,
                   argument);
        return 0;
    case ARGP_KEY_END:
        check_archive(options, state);
        if (options->has_until) {
            set_until(options, state);
        }
        if (options->is_backwards) {
            check_backwards(options, state);
        }
        if (options->is_backwards || subscribe->number_min > 0) {
            find_name(options, state);
        }
        check_range(options, state);
        check_together(options, state);
        options->connection->fails_on_gone |=
            !options->connection->has_on_gone && is_single_listing(options);
        return 0;
    default:
        return parse_delivery(key, argument, options, state);
    }
}

static const struct argp_child children[] = {{&connection_options_argp, 0, NULL, 0},
                                             {&read_options_argp, 0, NULL, 0},
                                             {&subscription_options_argp, 0, NULL, 0},
                                             {&sharing_options_argp, 0, NULL, 0},
                                             {&gone_options_argp, 0, NULL, 0},
                                             {&bucket_reader_argp, 0, NULL, 0},
                                             {0}};

static const struct argp consume_argp = {
    .options = option_table,
    .parser = parse,
    .doc = "Print events: all of them, or from any point on, until the end or forever.\v"
           "Patterns (quote them, or the shell expands them):\n"
           "  /food/bacon   this namespace only\n"
           "  /food/*       one level below /food; also /food/b*, /food/?, /food/[a-c]\n"
           "  /food/**      everything below /food, at any depth\n"
           "  /**/bacon     bacon, wherever it is\n"
           "  /$weir/**     weir's own events, which no other pattern matches\n\n"
           "Examples:\n"
           "  weir consume -n '/food/**' --since yesterday\n"
           "  weir consume --tail --from end --output json | jq .data\n"
           "  weir consume --tail --cursor-file ~/food.cursor -n '/food/*/bacon'\n"
           "  weir consume --latest --tail -n '/config/**'\n"
           "  weir consume --from 1000.1 --until 1042.1\n"
           "  weir consume -n /accounts/7 --from-number 2 --linearizable\n"
           "  weir consume -n /accounts/7 --backwards --limit 10\n"
           "  weir consume --archive s3://acme/clicks --since 90d --tail\n"
           "  weir consume --subscription mail -n '/orders/**'\n"
           "  weir consume --subscription mail --stop-when-empty",
    .children = children,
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
        .connection = &cli->connection,
        .consumer = {.subscribe = {.stop = WEIR_STOP_NOW}, .reconnects = true},
    };
    definition_options_init(&options.durable.definition);
    command_parse(&command_consume, argc, argv, &options, &options.consumer.format);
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
    .argp = &consume_argp,
    .prints_events = true,
    .run = run,
};
