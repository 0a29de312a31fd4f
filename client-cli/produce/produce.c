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
#include "proto/model/removal/ttl.h"
#include "proto/text/calendar.h"
#include "proto/text/final.h"
#include "proto/text/moment.h"
#include "proto/text/parse.h"
#include "proto/text/timer_time.h"

enum {
    IN_FLIGHT_DEFAULT = 4096,
    SHOW_TIMEOUT_MS = 3000,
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
    bool is_final; // the last event also gets the entry after attributes.count
    bool skips_bad_lines;
    uint64_t in_flight_max;
    uint64_t connect_timeout_ms;
    bool has_connect_timeout;
    uint32_t timeout_ms; // 0: not given
    struct after_options after;
    struct producer_options produce;
};

static const struct option_group conditions_group = {"Conditions and duplicates"};
static const struct option_group lines_group = {"With --lines or --json"};
static const struct option_group waiting_group = {"Waiting"};

static void check_timer(const struct options *options, struct option_parser *parser)
{
    const struct producer_options *produce = &options->produce;
    const char *other = produce->producer                   ? "--producer"
                        : produce->replicas > 0             ? "--replicas"
                        : options->is_copy                  ? "--copy"
                        : produce->expect > WEIR_EXPECT_ANY ? "another --expect than any"
                                                            : NULL;
    if (produce->due_ms != 0 && produce->delay_ms != 0) {
        option_refuse(parser, "--delay and --at cannot be combined");
    }
    if (producer_sets_timers(produce) && other) {
        option_refuse(parser, "%s cannot be combined with %s",
                      produce->due_ms != 0 ? "--at" : "--delay", other);
    }
}

static void check_conditions(const struct options *options, struct option_parser *parser)
{
    const struct producer_options *produce = &options->produce;
    bool has_conditions = producer_has_conditions(produce);
    if (produce->is_local && (!produce->key || has_conditions)) {
        option_refuse(parser, produce->key ? "--local cannot be combined with --expect, --producer "
                                             "or a timer, which need a majority"
                                           : "--local needs --key");
    }
    if (produce->key && produce->producer) {
        option_refuse(parser, "--key and --producer cannot be combined");
    }
    if (produce->key && (options->lines || options->json)) {
        option_refuse(parser,
                      "--key names a single produce; with --lines or --json, use --producer");
    }
    if (has_conditions && produce->replicas > 0) {
        option_refuse(parser,
                      "--replicas cannot be combined with --expect, --key or --producer, which "
                      "always wait for a majority%s",
                      produce->key ? "; --key with --local does not" : "");
    }
    if (options->timeout_ms > 0 && produce->replicas == 0 && !has_conditions) {
        option_refuse(parser,
                      "--timeout needs --replicas, --expect, --key or --producer, or a timer");
    }
}

static void prepare_final(struct options *options, struct option_parser *parser)
{
    struct attribute_options *attributes = &options->attributes;
    if (!options->name) {
        option_refuse(parser, "--final needs -n NS, the namespace of the final event");
    }
    if (attributes->count == ATTRIBUTES_MAX) {
        option_refuse(parser, "--final adds an attribute: give at most %d --attr",
                      ATTRIBUTES_MAX - 1);
    }
    const struct attribute final = final_attribute();
    attributes->list[attributes->count] = attribute_to(&final);
}

enum { NEXT_NODE_TIMEOUT_MS = 5000 };

static void set_patience(struct options *options)
{
    struct producer_options *produce = &options->produce;
    produce->is_stream = options->lines || options->json;
    produce->awaits_repeats = !produce->is_stream && !options->has_connect_timeout;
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

static void check_together(void *input, struct option_parser *parser)
{
    struct options *options = input;
    options->has_connect_timeout = option_value(parser, "connect-timeout") != NULL;
    set_patience(options);
    parser->patience_ms = options->produce.start_timeout_ms;
    if (options->lines && options->json) {
        option_refuse(parser, "--lines and --json cannot be combined");
    }
    const char *stream = options->lines ? "--lines" : options->json ? "--json" : NULL;
    if (options->file && stream) {
        option_refuse(parser, "--file and %s cannot be combined", stream);
    }
    if (options->data_count > 0 && (stream || options->file)) {
        option_refuse(parser, "-d and %s cannot be combined", stream ? stream : "--file");
    }
    if (!stream && (options->encoding || options->skips_bad_lines)) {
        option_refuse(parser, "%s needs --lines or --json",
                      options->encoding ? "--encoding" : "--skip-bad-lines");
    }
    if (options->is_copy && !options->json) {
        option_refuse(parser, "--copy needs --json");
    }
    check_timer(options, parser);
    check_conditions(options, parser);
    if (!options->name && !options->json) {
        option_refuse(parser, "missing namespace: -n NS");
    }
    if (options->is_final) {
        prepare_final(options, parser);
    }
}

static void set_ttl(void *input, const char *text, struct option_parser *parser)
{
    struct options *options = input;
    if (!parse_duration_ms(text, &options->ttl_ms) || !ttl_is_valid(options->ttl_ms)) {
        option_refuse(parser, "--ttl: '%s' is not a duration " TTL_RANGE_TEXT " (90s, 1h, 7d)",
                      text);
    }
}

static void set_delay(void *input, const char *text, struct option_parser *parser)
{
    struct options *options = input;
    struct reason reason;
    if (timer_delay_parse(bytes_of_text(text), &options->produce.delay_ms, &reason) != 0) {
        option_refuse(parser, "--delay: '%s' is %s", text, reason.text);
    }
}

// A time in the past fires at once, so a text that may be meant for the future must not give one.
static void set_at(void *input, const char *text, struct option_parser *parser)
{
    struct options *options = input;
    uint64_t now_ms = moment_now_ms();
    uint64_t ms;
    uint64_t readings[2];
    if (options->produce.due_ms != 0) {
        option_refuse(parser, "--at is given twice");
    }
    if (parse_duration_ms(text, &ms)) {
        option_refuse(parser, "--at: '%s' is a duration: use --delay %s", text, text);
    }
    if (!moment_parse(text, now_ms, &ms)) {
        option_refuse(parser,
                      "--at: '%s' is not a time: use 10:00 (today), '2027-01-31 10:00' or "
                      "2027-01-31T10:00:00Z",
                      text);
    }
    if (moment_is_relative(text) && ms < now_ms) {
        option_refuse(parser, "--at: '%s' has passed: give a date, as in '2027-01-31 10:00'", text);
    }
    if (moment_is_ambiguous(text, now_ms, readings)) {
        option_refuse(parser,
                      "--at: the clocks change at '%s': give a zone, as in 2027-01-31T10:00+01:00",
                      text);
    }
    options->produce.due_ms = ms > 0 ? ms : 1;
}

static void set_expect(void *input, const char *text, struct option_parser *parser)
{
    struct options *options = input;
    struct producer_options *produce = &options->produce;
    produce->version = 0;
    produce->expect = WEIR_EXPECT_VERSION;
    if (strcmp(text, "any") == 0) {
        produce->expect = WEIR_EXPECT_ANY;
    } else if (strcmp(text, "exists") == 0) {
        produce->expect = WEIR_EXPECT_EXISTS;
    } else if (strcmp(text, "none") != 0 &&
               !parse_number(text, 0, WEIR_NUMBER_MAX, &produce->version)) {
        option_refuse(parser, "--expect: '%s' is not any, none, exists or a version", text);
    }
}

static void add_data(void *input, const char *text, struct option_parser *parser)
{
    struct options *options = input;
    options->data[options->data_count++] = text;
}

static void set_quiet(void *input, const char *text, struct option_parser *parser)
{
    parser->cli->connection.is_quiet = true;
}

static const struct option_choice expect_choices[] = {{"any"}, {"none"}, {"exists"}, {0}};

static const struct option_row rows[] = {
    {"namespace", 'n', "NS", NULL, "Namespace for the events; with --json, for those without one",
     AS_NAMESPACE(struct options, name), .label = "-n", .is_usual = true},
    {"data", 'd', "DATA", NULL,
     "The body of an event; repeatable: several are stored together or not at all (default: one "
     "event without a body, if nothing is piped in)",
     .set = add_data, .is_usual = true},
    {"file", 0, "FILE|-", NULL, "Make one event of a whole file; - is standard input",
     AS_TEXT(struct options, file), .is_once = true, .complete = COMPLETE_FILE, .is_usual = true},
    {"lines", 0, "FILE|-", NULL, "Make an event of each line, as soon as it arrives",
     AS_TEXT(struct options, lines), .is_once = true, .complete = COMPLETE_FILE, .is_usual = true},
    {"json", 0, "FILE|-", NULL,
     "Make an event of each line of JSON. The objects are as printed by `weir consume --output "
     "json': namespace, data or data_base64, parent, attributes, ttl_ms. A number or timestamp is "
     "ignored",
     AS_TEXT(struct options, json), .is_once = true, .complete = COMPLETE_FILE, .is_usual = true},
    {"parent", 'P', "ID", NULL, "The event that caused the new ones", AS_ID(struct options, parent),
     .label = "-P"},
    {"attr", 0, "KEY=VALUE", NULL, "Give the events an attribute; repeatable",
     AS_ATTRIBUTES(struct options, attributes), .is_usual = true},
    {"final", 0, NULL, NULL,
     "Give the last event the attribute final=true, for `weir consume --until-final'. With --lines "
     "or --json, that is an extra, empty event, once every line is stored",
     AS_FLAG(struct options, is_final)},
    {"ttl", 0, "DURATION", NULL,
     "Remove the events after this time, such as 7d. They may go a little later (with --json: "
     "those without ttl_ms). While access is on, the token needs the right --trim",
     .set = set_ttl, .is_usual = true},
    {"delay", 0, "DURATION", NULL,
     "Let the events appear after this time, such as 15m. Each becomes a timer, whose id is "
     "printed: see `weir timers'. --ttl counts from the firing",
     .set = set_delay, .is_once = true, .is_usual = true},
    {"at", 0, "TIME", NULL,
     "Like --delay, for a time such as '2027-01-31 10:00' (local) or 2027-01-31T10:00:00Z. A time "
     "in the past fires at once",
     .set = set_at},
    {"quiet", 'q', NULL, NULL, "Print nothing, not even ids, unless something goes wrong",
     .set = set_quiet},
    {"output", 'o', "FORMAT", NULL, "How to print the ids: human or json (default: human)",
     AS_FORMAT(struct options, produce.format, report_formats), .is_usual = true},
    {"expect", 0, "any|none|exists|N", &conditions_group,
     "Give the events the next numbers of their namespace, if its version (its last number) is as "
     "expected; none is version 0. Otherwise the exit status is 10. With --lines or --json, this "
     "is for the first event of each namespace; after none or N, nobody else may append in between",
     .set = set_expect, .choices = expect_choices},
    {"key", 0, "KEY", &conditions_group,
     "Store the events only once for this key. If the namespace has a produce with this key, print "
     "the ids of that produce. Not with --lines or --json",
     AS_TEXT(struct options, produce.key), .is_usual = true},
    {"local", 0, NULL, &conditions_group,
     "With --key: let the node alone decide, which needs no majority. It stores no key that it "
     "has, from any node. Two nodes that are cut off from each other can both store a key",
     AS_FLAG(struct options, produce.is_local)},
    {"producer", 0, "NAME", &conditions_group,
     "Store no event twice, even if a node dies. A new run with this name takes over the "
     "namespace: an older run then ends with exit status 11",
     AS_TEXT(struct options, produce.producer)},
    {"skip-bad-lines", 0, NULL, &lines_group,
     "Report lines that cannot be events, and continue. The exit status is then 8",
     AS_FLAG(struct options, skips_bad_lines)},
    {"encoding", 0, "NAME", &lines_group,
     "The encoding of the text, such as windows-1252 (see `iconv -l'); binary: change nothing, not "
     "even Windows line endings (default: UTF-8; UTF-16 is recognised)",
     AS_ENCODING(struct options, encoding)},
    {"copy", 0, NULL, &lines_group,
     "With --json: copy events from another cluster. They get new ids, also as parents of events "
     "copied in the same run. The attributes original-id, original-time and original-parent keep "
     "the old values",
     AS_FLAG(struct options, is_copy)},
    {"in-flight", 0, "N", &lines_group,
     "Send at most N events ahead of their acknowledgement (default: 4096). With --replicas, slow "
     "lines between the nodes lower this",
     AS_NUMBER(struct options, in_flight_max, 1, PRODUCER_EVENTS_MAX)},
    {"connect-timeout", 0, "DURATION", &waiting_group,
     "Give up, with exit status 3, if no node can be reached for this long. 0s: do not reconnect "
     "(default: 0s; with several nodes 5s once one has answered; with --lines or --json 1m at the "
     "start, and no limit later). By default, an unanswered produce is repeated for 10s",
     AS_DURATION(struct options, connect_timeout_ms, 0, UINT32_MAX)},
    {"replicas", 0, "N", &waiting_group,
     "Wait until N nodes, including this one, have stored the events, or until --timeout. If "
     "fewer have by then, the events are still stored, and the exit status is 4 (default: two "
     "nodes while a nearby member keeps up, otherwise one)",
     AS_NUMBER(struct options, produce.replicas, 1, REPLICAS_MAX)},
    {"timeout", 0, "DURATION", &waiting_group,
     "With --replicas: how long to wait (default: 5s). With --expect, --key, --producer or a "
     "timer: how "
     "long to try (default: 6s; with --lines or --json, see --connect-timeout)",
     AS_DURATION(struct options, timeout_ms, 1, UINT32_MAX)},
    {0},
};

static const struct syntax produce_syntax = {
    .options = {rows, check_together},
    .uses = {{&after_option_set, offsetof(struct options, after)}},
    .surplus = ": use -n for the namespace, -d for the data",
    .description = "Store events and print their ids, each as soon as it is durable.",
    .notes =
        "If the connection is lost, the events without an answer are repeated, and stored once. If "
        "their node stays out of reach for 10s, a single produce fails as unknown. --lines and "
        "--json then go on at another node, name the lines that may be stored twice, and end with "
        "exit status 14. With --expect or --producer, none are stored twice.\n\n"
        "--expect, --key without --local, --producer and timers need a majority of the nodes. Exit "
        "status 7 means that no leader got the events in time, so they are not stored. With "
        "--expect, each id is followed by the event's number and time.",
    .examples = {"weir produce -n /food/breakfast/eggs -d 'I made some eggs'",
                 "weir produce -n /photos --file egg.jpg",
                 "tail -F access.log | weir produce -n /web/access --lines - --quiet",
                 "weir produce -n /food/lunch/salad -P 1042.1 --attr type=green",
                 "weir produce -n /orders -d 'two eggs' --replicas 2 --timeout 2s",
                 "weir produce -n /logins/9 -d x --ttl 1h",
                 "weir produce -n /orders/7/timeout -d expired --delay 15m",
                 "weir produce -n /accounts/7 -d +100 -d -30 --expect 1",
                 "weir produce -n /mail -d hello --key order-42",
                 "weir produce -n /moves -d 5 --key scan-8812 --local",
                 "tail -F log | weir produce -n /web --lines - --producer web1",
                 "weir consume -o json | weir -H other.example produce --json - --copy"},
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
    drafts[count - 1].attributes_count += options->is_final;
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
        .is_local = options->produce.is_local,
        .producer = options->produce.producer,
        .due_ms = options->produce.due_ms,
        .delay_ms = options->produce.delay_ms,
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
    } else if (producer_sets_timers(producer->options)) {
        char due[TIMESTAMP_TEXT_LENGTH + 1];
        bool shows_due = producer->due_ms != 0 && !producer->options->is_stream;
        timestamp_format(producer->due_ms, due);
        fprintf(stderr, "Successfully set %" PRIu64 " timer%s%s%.*s%s%s\n", producer->acknowledged,
                producer->acknowledged == 1 ? "" : "s", to.length > 0 ? " for " : "",
                (int)to.length, (const char *)to.data, shows_due ? ", due " : "",
                shows_due ? due : "");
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

// The result of a repeat does not say why no timer waits under its id, so the node is asked.
static void warn_if_no_timer_waits(const struct producer *producer)
{
    char id[WEIR_ID_TEXT_SIZE];
    char cursor[WEIR_ID_TEXT_SIZE + sizeof "@."];
    weir_id_format(producer->first, id);
    snprintf(cursor, sizeof cursor, "@%" PRIu64 ".%u", producer->first.counter,
             producer->first.actor);
    const struct weir_request_options request = {.size = sizeof request, .after = cursor};
    const struct weir_result *result;
    const struct weir_timer *timer;
    uint64_t ticket;
    if (weir_timers_show(producer->weir, producer->first, &request, &ticket) != 0 ||
        weir_wait_result(producer->weir, ticket, SHOW_TIMEOUT_MS, &result) != 0) {
        return;
    }
    if (result->err == WEIR_ERR_NOT_FOUND) {
        cli_say("warning: %s is not a waiting timer: it has fired or was erased, or the key "
                "belongs to an ordinary event. A new timer needs a new key",
                id);
    } else if (result->err == 0 && weir_result_timer(result, &timer) == 0 && timer->is_cancelled) {
        cli_say("warning: timer %s " TEXT_TIMER_CANCELLED, id);
    }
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
    if (status == 0 && producer->is_repeat && producer->options->key &&
        producer_sets_timers(producer->options) && !producer->options->is_quiet) {
        warn_if_no_timer_waits(producer);
    }
    if (status == 0 && is_slip) {
        cli_say("%s", slip.text);
    }
    return status;
}

// Only one node keeps plain pieces in order. If another node gets the final event, it must hold
// all pieces first, or its readers would end without them.
static int produce_plain_final(struct producer *producer, const struct weir_draft *final)
{
    if (producer->has_moved || producer->doubled.events > 0) {
        cli_say("after the lost connection, pieces may be repeated or out of order, so the content "
                "has no final event, and its readers still wait; --expect any prevents this");
        return STATUS_FAILURE;
    }
    char cursor[WEIR_ID_TEXT_SIZE + sizeof "@."];
    snprintf(cursor, sizeof cursor, "@%" PRIu64 ".%u", producer->last.counter,
             producer->last.actor);
    const struct producer_options *given = producer->options;
    struct producer_options options = *given;
    options.after = cursor;
    producer->options = &options;
    int status = produce_drafts(producer, final, 1);
    producer->options = given;
    return status;
}

// Ends a stream whose lines gave `status`, and returns the exit status.
static int produce_final(struct producer *producer, const struct weir_draft *final, int status)
{
    // Ctrl-C also ends the writer of a pipe, which looks like the end of the input.
    if (status == 0 && *producer->cli->signal) {
        status = cli_status_of_signal(producer->cli);
    }
    if (status != 0) {
        cli_say(
            "the content is not complete, so it has no final event, and its readers still wait");
        return status;
    }
    bool follows_plain = producer->acknowledged > 0 && producer->version == 0 &&
                         !producer_has_conditions(producer->options);
    return follows_plain ? produce_plain_final(producer, final)
                         : produce_drafts(producer, final, 1);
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
        if (options->is_final) {
            status = produce_final(&producer, &drafts[0], status);
        }
    } else if (status == 0) {
        status = produce_and_warn(&producer, options->name, drafts, count);
    }
    producer_close(&producer);
    copies_deinit(&copies);
    if (status == 0 || (status == STATUS_SKIPPED && producer.acknowledged > 0)) {
        struct bytes given = options->name ? bytes_of_text(options->name) : buffer_bytes(&name);
        say_success(&producer, name.length > 0 ? buffer_bytes(&name) : given, names_several);
        int late = late_events_report(producer.late, options->produce.replicas);
        status = producer.doubled.events > 0 ? STATUS_DOUBLED : status != 0 ? status : late;
    } else if (producer.acknowledged > 0) {
        say_partial_success(&producer);
    }
    buffer_deinit(&name);
    return status;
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
    buffer_deinit(&data);
    return status;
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
    command_parse(&command_produce, cli, argc, argv, &options);
    options.produce.is_quiet = cli->connection.is_quiet;
    options.produce.after = options.after.cursor;
    options.produce.after_timeout_ms = options.after.timeout_ms;
    set_time_limit(&options);
    options.produce.batch_events_max =
        options.produce.is_stream ? produce_input_batch_max(options.in_flight_max) : 0;
    // Also for a stream, whose lines would fail on these options one by one, and only then.
    size_t count = options.data_count > 0 ? options.data_count : 1;
    fill_drafts(&options, drafts, count);
    int status = check_drafts(&options, drafts, count);
    if (status == 0 && options.data_count == 0 && !options.file && !options.produce.is_stream) {
        status = produce_file_refuse_unread(
            cli, "--file - for one event, --lines - for an event per line");
    }
    status = status != 0 ? status : produce_all(cli, &options, drafts, count);
    free(options.data);
    free(drafts);
    return status;
}

const struct command command_produce = {
    .name = "produce",
    .summary = "store events, from options, files, lines or JSON",
    .task = TASK_WRITE,
    .syntax = &produce_syntax,
    .run = run,
};
