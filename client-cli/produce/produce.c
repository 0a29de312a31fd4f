// Turns options into events: those of -d as one atomic produce, those of lines and JSON as a
// stream.

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "client-cli/common/after_options.h"
#include "client-cli/common/command.h"
#include "client-cli/common/option_values.h"
#include "client-cli/common/status_text.h"
#include "client-cli/common/views.h"
#include "client-cli/produce/name_slips.h"
#include "client-cli/produce/produce_file.h"
#include "client-cli/produce/produce_input.h"
#include "proto/base/limits.h"
#include "proto/model/ttl.h"
#include "proto/text/parse.h"

enum {
    OPTION_ATTRIBUTE = 0x200,
    OPTION_FILE,
    OPTION_LINES,
    OPTION_JSON,
    OPTION_ENCODING,
    OPTION_SKIP_BAD_LINES,
    OPTION_COPY,
    OPTION_IN_FLIGHT,
    OPTION_CONNECT_TIMEOUT,
    OPTION_REPLICAS,
    OPTION_TIMEOUT,
    OPTION_EXPECT,
    OPTION_KEY,
    OPTION_PRODUCER,
    OPTION_TTL,
    IN_FLIGHT_DEFAULT = 4096,
    START_TIMEOUT_MS = 60000, // of streams
    LEADER_TIMEOUT_MS = 6000, // lets a single produce hear "no leader" from two nodes
};

struct options {
    struct connection_options *connection;
    const char *name;
    const char **data; // argc of them at most
    size_t data_count;
    struct attribute_options attributes;
    struct weir_id parent;
    uint64_t ttl_ms; // 0: not given
    const char *file;
    const char *lines;
    const char *json;
    const char *encoding;
    bool is_copy;
    bool skips_bad_lines;
    uint64_t in_flight_max;
    uint64_t connect_timeout_ms;
    bool has_connect_timeout;
    uint32_t timeout_ms; // 0: not given
    struct after_options after;
    struct producer_options produce;
};

static const struct argp_option option_table[] = {
    {"namespace", 'n', "NS", 0, "Namespace for the events (with --json: for those without one)", 0},
    {"data", 'd', "DATA", 0,
     "The body of an event; repeatable: several are stored together or not at all (default: one "
     "event without a body)",
     1},
    {"file", OPTION_FILE, "FILE|-", 0, "Make one event of a whole file; - is standard input", 1},
    {"lines", OPTION_LINES, "FILE|-", 0, "Make an event of each line, as soon as it arrives", 1},
    {"json", OPTION_JSON, "FILE|-", 0,
     "Make an event of each line, a JSON object as printed by `weir consume --output json': "
     "namespace, data or data_base64, parent, attributes, ttl_ms. A number or timestamp is ignored",
     1},
    {"parent", 'P', "ID", 0, "The event that caused the new ones", 2},
    {"attr", OPTION_ATTRIBUTE, "KEY=VALUE", 0, "An attribute; repeatable", 2},
    {"ttl", OPTION_TTL, "DURATION", 0,
     "Remove the events after this time, such as 90s or 7d, or a little later (with --json: those "
     "without ttl_ms). While access is on, the token needs the right --trim",
     2},
    {"expect", OPTION_EXPECT, "any|none|exists|N", 0,
     "Give the events the next numbers of their namespace, if its version (its last number) is as "
     "expected; none is version 0. Otherwise the exit status is 10. With --lines or --json, this "
     "is for the first event of each namespace; after none or N, nobody else may append in between",
     2},
    {"key", OPTION_KEY, "KEY", 0,
     "Store the events only if the namespace has no produce with this key; otherwise print the ids "
     "of that produce. Not with --lines or --json",
     2},
    {"producer", OPTION_PRODUCER, "NAME", 0,
     "Store no event twice when a connection is lost. A new run with this name takes over the "
     "namespace: an older run then ends with exit status 11",
     2},
    {"quiet", 'q', NULL, 0, "Print nothing, not even ids, unless something goes wrong", 3},
    {"output", OPTION_OUTPUT, "FORMAT", 0, "How to print the ids: human or json (default: human)",
     3},
    {"skip-bad-lines", OPTION_SKIP_BAD_LINES, NULL, 0,
     "With --lines or --json: report lines that cannot be events, and continue. The exit status "
     "is then 8",
     4},
    {"encoding", OPTION_ENCODING, "NAME", 0,
     "With --lines or --json: the encoding of the text, such as windows-1252 (see `iconv -l'); "
     "binary: change nothing, not even Windows line endings (default: UTF-8; UTF-16 is recognised)",
     4},
    {"e", OPTION_ENCODING, "NAME", OPTION_HIDDEN, NULL, 4}, // short for it in 0.2.0
    {"copy", OPTION_COPY, NULL, 0,
     "With --json: copy events from another cluster. They get new ids, also as parents of events "
     "copied in the same run. The attributes original-id, original-time and original-parent keep "
     "the old values",
     4},
    {"connect-timeout", OPTION_CONNECT_TIMEOUT, "DURATION", 0,
     "Give up, with exit status 3, if no node can be reached for this long. 0s: do not reconnect "
     "(default: 0s; with several nodes 5s once one has answered; with --lines or --json 1m at the "
     "start, and no limit later)",
     4},
    {"in-flight", OPTION_IN_FLIGHT, "N", 0,
     "With --lines or --json: send at most N events ahead of their acknowledgement (default: 4096)",
     4},
    {"i", OPTION_IN_FLIGHT, "N", OPTION_HIDDEN, NULL, 4}, // short for it in 0.1.0
    {"in", OPTION_IN_FLIGHT, "N", OPTION_HIDDEN, NULL, 4},
    {"replicas", OPTION_REPLICAS, "N", 0,
     "Wait until N nodes, including this one, have stored the events (default: 1), or until "
     "--timeout. If fewer have by then, the events are still stored, and the exit status is 4",
     4},
    {"timeout", OPTION_TIMEOUT, "DURATION", 0,
     "With --replicas: how long to wait (default: 5s). With --expect, --key or --producer: how "
     "long to try (default: 6s; with --lines or --json, see --connect-timeout)",
     4},
    {"t", OPTION_TIMEOUT, "DURATION", OPTION_HIDDEN, NULL, 4}, // short for it in 0.1.0
    {0},
};

static void check_conditions(const struct options *options, struct argp_state *state)
{
    const struct producer_options *produce = &options->produce;
    bool has_conditions = producer_has_conditions(produce);
    if (produce->key && produce->producer) {
        argp_error(state, "--key and --producer cannot be combined");
    }
    if (produce->key && (options->lines || options->json)) {
        argp_error(state, "--key names a single produce; with --lines or --json, use --producer");
    }
    if (has_conditions && produce->replicas > 0) {
        argp_error(state, "--replicas cannot be combined with --expect, --key or --producer, which "
                          "always wait for a majority");
    }
    if (options->timeout_ms > 0 && produce->replicas == 0 && !has_conditions) {
        argp_error(state, "--timeout needs --replicas, --expect, --key or --producer");
    }
}

static void check_together(const struct options *options, struct argp_state *state)
{
    if (options->lines && options->json) {
        argp_error(state, "--lines and --json cannot be combined");
    }
    const char *input = options->lines ? "--lines" : options->json ? "--json" : NULL;
    if (options->file && input) {
        argp_error(state, "--file and %s cannot be combined", input);
    }
    if (options->data_count > 0 && (input || options->file)) {
        argp_error(state, "-d and %s cannot be combined", input ? input : "--file");
    }
    if (!input && (options->encoding || options->skips_bad_lines)) {
        argp_error(state, "%s needs --lines or --json",
                   options->encoding ? "--encoding" : "--skip-bad-lines");
    }
    if (options->is_copy && !options->json) {
        argp_error(state, "--copy needs --json");
    }
    check_conditions(options, state);
    if (!options->name && !options->json) {
        argp_error(state, "missing namespace: -n NS");
    }
}

static void set_replicas(struct options *options, const char *text, struct argp_state *state)
{
    uint64_t replicas = 0;
    if (!parse_number(text, 1, REPLICAS_MAX, &replicas)) {
        argp_error(state, "--replicas: '%s' is not a number from 1 to %d", text, REPLICAS_MAX);
    }
    options->produce.replicas = (uint32_t)replicas;
}

static void set_timeout(struct options *options, const char *text, struct argp_state *state)
{
    uint64_t ms = 0;
    if (!parse_duration_ms(text, &ms) || ms == 0 || ms > UINT32_MAX) {
        argp_error(state, "--timeout: '%s' is not a duration (500ms, 5s, 1m)", text);
    }
    options->timeout_ms = (uint32_t)ms;
}

static void set_ttl(struct options *options, const char *text, struct argp_state *state)
{
    if (!parse_duration_ms(text, &options->ttl_ms) || !ttl_is_valid(options->ttl_ms)) {
        argp_error(state, "--ttl: '%s' is not a duration " TTL_RANGE_TEXT " (90s, 1h, 7d)", text);
    }
}

static void set_in_flight(struct options *options, const char *text, struct argp_state *state)
{
    if (!parse_number(text, 1, PRODUCER_EVENTS_MAX, &options->in_flight_max)) {
        argp_error(state, "--in-flight: '%s' is not a number from 1 to %d", text,
                   PRODUCER_EVENTS_MAX);
    }
}

static void set_connect_timeout(struct options *options, const char *text, struct argp_state *state)
{
    if (!parse_duration_ms(text, &options->connect_timeout_ms) ||
        options->connect_timeout_ms > UINT32_MAX) {
        argp_error(state, "--connect-timeout: '%s' is not a duration (30s, 10m, 24h)", text);
    }
    options->has_connect_timeout = true;
}

static void set_file(const char **file, const char *option, const char *text,
                     struct argp_state *state)
{
    if (*file) {
        argp_error(state, "%s is given twice; use one file at a time", option);
    }
    *file = text;
}

static void set_expect(struct producer_options *produce, const char *text, struct argp_state *state)
{
    produce->version = 0;
    produce->expect = WEIR_EXPECT_VERSION;
    if (strcmp(text, "any") == 0) {
        produce->expect = WEIR_EXPECT_ANY;
    } else if (strcmp(text, "exists") == 0) {
        produce->expect = WEIR_EXPECT_EXISTS;
    } else if (strcmp(text, "none") != 0 &&
               !parse_number(text, 0, WEIR_NUMBER_MAX, &produce->version)) {
        argp_error(state, "--expect: '%s' is not any, none, exists or a version", text);
    }
}

// The options that say how the events are stored.
static error_t parse_storing(int key, const char *argument, struct argp_state *state)
{
    struct options *options = state->input;
    switch (key) {
    case OPTION_CONNECT_TIMEOUT:
        set_connect_timeout(options, argument, state);
        return 0;
    case OPTION_IN_FLIGHT:
        set_in_flight(options, argument, state);
        return 0;
    case OPTION_REPLICAS:
        set_replicas(options, argument, state);
        return 0;
    case OPTION_TIMEOUT:
        set_timeout(options, argument, state);
        return 0;
    case OPTION_TTL:
        set_ttl(options, argument, state);
        return 0;
    case OPTION_EXPECT:
        set_expect(&options->produce, argument, state);
        return 0;
    case OPTION_KEY:
        options->produce.key = argument;
        return 0;
    case OPTION_PRODUCER:
        options->produce.producer = argument;
        return 0;
    default:
        return ARGP_ERR_UNKNOWN;
    }
}

static error_t parse(int key, char *argument, struct argp_state *state)
{
    struct options *options = state->input;
    switch (key) {
    case ARGP_KEY_INIT:
        state->child_inputs[0] = options->connection;
        state->child_inputs[1] = &options->after;
        return 0;
    case 'n':
        options->name = option_namespace(argument, "-n", state);
        return 0;
    case 'd':
        options->data[options->data_count++] = argument;
        return 0;
    case 'P':
        options->parent = option_id(argument, "-P", state);
        return 0;
    case OPTION_ATTRIBUTE:
        attribute_options_add(&options->attributes, argument, state);
        return 0;
    case OPTION_FILE:
        set_file(&options->file, "--file", argument, state);
        return 0;
    case OPTION_LINES:
        set_file(&options->lines, "--lines", argument, state);
        return 0;
    case OPTION_JSON:
        set_file(&options->json, "--json", argument, state);
        return 0;
    case OPTION_ENCODING:
        options->encoding = option_encoding(argument, state);
        return 0;
    case OPTION_SKIP_BAD_LINES:
        options->skips_bad_lines = true;
        return 0;
    case OPTION_COPY:
        options->is_copy = true;
        return 0;
    case 'q':
        options->connection->is_quiet = true;
        return 0;
    case ARGP_KEY_ARG:
        argp_error(state, "unexpected argument '%s'; for data use -d", argument);
        return 0;
    case ARGP_KEY_END:
        check_together(options, state);
        return 0;
    default:
        return parse_storing(key, argument, state);
    }
}

static const struct argp produce_argp = {
    .options = option_table,
    .parser = parse,
    .doc = "Store events and print their ids, each as soon as it is durable.\v"
           "Examples:\n"
           "  weir produce -n /food/breakfast/eggs -d 'I made some eggs'\n"
           "  weir produce -n /food/lunch/salad -P 1.1 --attr type=green\n"
           "  weir produce -n /orders -d 'two eggs' --replicas 2 --timeout 2s\n"
           "  weir produce -n /logins/9 -d x --ttl 1h\n"
           "  weir produce -n /photos --file egg.jpg\n"
           "  tail -F access.log | weir produce -n /web/access --lines - --quiet\n"
           "  weir produce -n /accounts/7 -d +100 -d -30 --expect 1\n"
           "  weir produce -n /mail -d hello --key order-42\n"
           "  tail -F log | weir produce -n /web --lines - --producer web1\n"
           "  weir consume --output json | weir -H other.example produce --json - --copy\n"
           "\n"
           "If the connection is lost, --lines and --json reconnect and continue. Events that were "
           "not acknowledged are sent again: a few may be stored twice, but none are lost. With "
           "--expect or --producer, none are stored twice.\n"
           "\n"
           "--expect, --key and --producer need a majority of the nodes. Exit status 7 means that "
           "no leader got the events in time, so they are not stored. With --expect, each id is "
           "followed by the event's number and time.",
    .children = after_children,
};

static void fill_drafts(const struct options *options, struct weir_draft *drafts, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        drafts[i] = (struct weir_draft){
            .size = sizeof *drafts,
            .name = options->name ? options->name : "/",
            .data = weir_text(options->data_count > 0 ? options->data[i] : ""),
            .parent = options->parent,
            .attributes = options->attributes.list,
            .attributes_count = options->attributes.count,
            .ttl_ms = options->ttl_ms,
        };
    }
}

// Whether libweir takes them, before anything is connected. 0, or the exit status after saying what
// is wrong.
static int check_drafts(const struct options *options, const struct weir_draft *drafts,
                        size_t count)
{
    struct weir *weir;
    int err = weir_new(NULL, 0, &weir, NULL);
    if (err != 0) {
        cli_say("%s", err_text(err));
        return STATUS_FAILURE;
    }
    const uint8_t seed[WEIR_KEY_SEED_SIZE] = {0}; // nothing is sent
    const struct weir_produce_options how = {
        .size = sizeof how,
        .expect = options->produce.expect,
        .key = options->produce.key,
        .producer = options->produce.producer,
    };
    weir_seed_keys(weir, seed);
    err = weir_produce(weir, drafts, count, &how, NULL);
    if (err == WEIR_ERR_LIMIT && count > 1) {
        cli_say("too much for one produce: %s; use --lines", weir_reason_text(weir));
    } else if (err != 0) {
        cli_say("%s", weir_reason_text(weir));
    }
    weir_free(weir);
    return err == 0 ? 0 : err == WEIR_ERR_MEMORY ? STATUS_FAILURE : STATUS_USAGE;
}

static void say_success(const struct producer *producer, struct bytes name, bool names_several)
{
    struct buffer to = {0};
    if (producer->options->is_quiet) {
        return;
    }
    (void)!status_append_shown(&to, names_several ? bytes_of_text("several namespaces") : name, "");
    char version[sizeof ", now at version 18446744073709551615"] = "";
    if (producer->version > 0 && !names_several) {
        snprintf(version, sizeof version, ", now at version %" PRIu64, producer->version);
    }
    if (producer->is_repeat && producer->options->key) {
        fprintf(stderr, "Already produced to %.*s with this key: nothing was stored again\n",
                (int)to.length, (const char *)to.data);
    } else {
        fprintf(stderr, "Successfully produced %" PRIu64 " event%s%s%.*s%s\n",
                producer->acknowledged, producer->acknowledged == 1 ? "" : "s",
                to.length > 0 ? " to " : "", (int)to.length, (const char *)to.data, version);
    }
    buffer_deinit(&to);
}

// Lines that were under way when a line was refused may be stored all the same.
static void say_partial_success(const struct producer *producer)
{
    uint64_t before = producer->acknowledged - producer->acknowledged_later;
    char later[sizeof ", and 18446744073709551615 from later lines"] = "";
    if (producer->acknowledged_later > 0) {
        snprintf(later, sizeof later, ", and %" PRIu64 " from later lines",
                 producer->acknowledged_later);
    }
    cli_say("%" PRIu64 " event%s produced before that%s", before, before == 1 ? " was" : "s were",
            later);
}

// What was asked of --replicas. The exit status.
static int say_late(const struct producer *producer)
{
    if (producer->late == 0) {
        return STATUS_OK;
    }
    cli_say("%" PRIu64
            " event%s stored, but on only %u of the %u nodes asked for so far. The others "
            "get them as soon as they can be reached: do not produce them again",
            producer->late, producer->late == 1 ? " is" : "s are", producer->late_nodes,
            producer->options->replicas);
    return STATUS_FEWER_REPLICAS;
}

static int produce_drafts(struct producer *producer, const struct weir_draft *drafts, size_t count)
{
    uint64_t max = weir_data_bytes_max(producer->weir);
    if (drafts[0].data.length > max) { // of a file: arguments are shorter
        cli_say("the file has %zu bytes, but this node accepts at most %" PRIu64
                " in one event (max_event_bytes); --lines makes an event of each line",
                drafts[0].data.length, max);
        return STATUS_FAILURE;
    }
    struct reason reason = {0};
    int err = producer_add(producer, drafts, count, 0, &reason);
    if (err != 0) {
        cli_say("%s", reason.text);
        return producer->status ? producer->status : cli_status(err);
    }
    return producer_finish(producer);
}

static int produce_and_warn(struct producer *producer, const char *name,
                            const struct weir_draft *drafts, size_t count)
{
    struct name_slips slips = {0};
    struct reason slip;
    bool is_slip =
        !producer->options->is_quiet && name_slips_find(&slips, producer->weir, name, &slip);
    name_slips_deinit(&slips);
    if (!producer->options->is_quiet && producer->options->expect == WEIR_EXPECT_NO_NUMBER) {
        producer_ask_version(producer, name);
    }
    int status = produce_drafts(producer, drafts, count);
    uint64_t version = status == 0 && !producer->is_repeat ? producer_take_version(producer) : 0;
    if (version > 0) {
        cli_say(
            "this namespace has numbered events, but without --expect the new %s no number, and "
            "the version stays %" PRIu64 "; --expect any gives the next number",
            count == 1 ? "event has" : "events have", version);
    }
    if (status == 0 && is_slip) {
        cli_say("%s", slip.text);
    }
    return status;
}

static int produce(const struct cli *cli, const struct options *options,
                   const struct weir_draft *drafts, size_t count)
{
    struct buffer name = {0};
    struct copies copies = {0};
    bool names_several = false;
    bool is_stream = options->produce.is_stream;
    struct producer producer = {0};
    int status = producer_open(&producer, cli, &options->produce);
    if (status == 0 && is_stream) {
        struct produce_input input = {
            .path = options->json ? options->json : options->lines,
            .is_json = options->json,
            .encoding = options->encoding,
            .copies = options->is_copy ? &copies : NULL,
            .skips_bad_lines = options->skips_bad_lines,
            .name = options->name,
            .parent = options->parent,
            .attributes = options->attributes.list,
            .attributes_count = options->attributes.count,
            .ttl_ms = options->ttl_ms,
            .in_flight_max = options->in_flight_max,
        };
        status = produce_input_run(&input, &producer, &name, &names_several);
    } else if (status == 0) {
        status = produce_and_warn(&producer, options->name, drafts, count);
    }
    producer_close(&producer);
    copies_deinit(&copies);
    if (status == 0 || (status == STATUS_SKIPPED && producer.acknowledged > 0)) {
        struct bytes given = options->name ? bytes_of_text(options->name) : buffer_bytes(&name);
        say_success(&producer, name.length > 0 ? buffer_bytes(&name) : given, names_several);
        int late = say_late(&producer);
        status = status != 0 ? status : late;
    } else if (producer.acknowledged > 0) {
        say_partial_success(&producer);
    }
    buffer_deinit(&name);
    return status;
}

static void warn_of_unread_input(const struct options *options)
{
    if (options->data_count == 0 && !options->file && produce_file_is_waiting()) {
        cli_say("the event is empty: standard input was not read. To store it, use --file - (one "
                "event) or --lines - (one event per line). If it should be empty, use -d ''");
    }
}

// One event of a file, or those of -d.
static int produce_all(const struct cli *cli, const struct options *options,
                       struct weir_draft *drafts, size_t count)
{
    struct buffer data = {0};
    struct reason reason = {0};
    int err = options->file ? produce_file_read(options->file, cli->signal, &data, &reason) : 0;
    int status = err == ERR_CLOSED ? cli_status_of_signal(cli) : cli_status(err);
    if (err == 0) {
        drafts[0].data = options->file ? bytes_to(buffer_bytes(&data)) : drafts[0].data;
        status = produce(cli, options, drafts, count);
    } else if (err != ERR_CLOSED) {
        cli_say("%s", reason.text);
    }
    if (status == 0 && !options->produce.is_quiet && !options->produce.is_stream) {
        warn_of_unread_input(options);
    }
    buffer_deinit(&data);
    return status;
}

enum { NEXT_NODE_TIMEOUT_MS = 5000 };

static void set_patience(struct options *options)
{
    struct producer_options *produce = &options->produce;
    produce->is_stream = options->lines || options->json;
    produce->start_timeout_ms = options->connect_timeout_ms;
    produce->lost_timeout_ms = options->connect_timeout_ms;
    if (!options->has_connect_timeout && produce->is_stream) {
        produce->start_timeout_ms = START_TIMEOUT_MS;
        produce->lost_timeout_ms = UINT64_MAX;
        return;
    }
    // With several nodes, events that one has refused go to the next.
    struct connection_addresses addresses;
    connection_options_addresses(options->connection, &addresses);
    if (!options->has_connect_timeout && addresses.count > 1) {
        produce->lost_timeout_ms = NEXT_NODE_TIMEOUT_MS;
    }
}

static void set_time_limit(struct options *options)
{
    struct producer_options *produce = &options->produce;
    if (!producer_has_conditions(produce)) {
        produce->replicas_timeout_ms = options->timeout_ms;
        return;
    }
    produce->timeout_ms = options->timeout_ms;
    if (options->timeout_ms == 0 && !produce->is_stream) {
        uint64_t ms = LEADER_TIMEOUT_MS + options->connect_timeout_ms + options->after.timeout_ms;
        produce->timeout_ms = ms < UINT32_MAX ? (uint32_t)ms : 0;
    }
}

static int run(struct cli *cli, int argc, char **argv)
{
    struct options options = {
        .connection = &cli->connection,
        .data = calloc((size_t)argc, sizeof *options.data),
        .in_flight_max = IN_FLIGHT_DEFAULT,
    };
    struct weir_draft *drafts = calloc((size_t)argc, sizeof *drafts);
    if (!options.data || !drafts) {
        cli_say("%s", err_text(ERR_MEMORY));
        free(options.data);
        free(drafts);
        return STATUS_FAILURE;
    }
    command_parse(&command_produce, argc, argv, &options, &options.produce.format);
    options.produce.is_quiet = cli->connection.is_quiet;
    options.produce.after = options.after.cursor;
    options.produce.after_timeout_ms = options.after.timeout_ms;
    set_patience(&options);
    set_time_limit(&options);
    options.produce.batch_events_max =
        options.produce.is_stream ? produce_input_batch_max(options.in_flight_max) : 0;
    // Also for a stream, whose lines would fail on these options one by one, and only then.
    size_t count = options.data_count > 0 ? options.data_count : 1;
    fill_drafts(&options, drafts, count);
    int status = check_drafts(&options, drafts, count);
    status = status != 0 ? status : produce_all(cli, &options, drafts, count);
    free(options.data);
    free(drafts);
    return status;
}

const struct command command_produce = {
    .name = "produce",
    .summary = "store events, from options, files, lines or JSON",
    .argp = &produce_argp,
    .run = run,
};
