// Options and the report; each benchmark has its own file.

#include "client-cli/bench/bench.h"

#include <inttypes.h>
#include <stdlib.h>

#include "client-cli/common/clock.h"
#include "client-cli/common/command.h"
#include "client-cli/common/option_values.h"
#include "client-cli/common/parse_address.h"
#include "client-cli/common/print_event.h"
#include "proto/base/limits.h"

enum { DURATION_DEFAULT = 10 };

struct options {
    struct bench_options bench;
    enum format format;
    bool has_duration;
    char to[CONNECTION_ADDRESS_SIZE];
};

enum {
    ACTION_PRODUCE,
    ACTION_REPLAY,
    ACTION_LATENCY,
    ACTION_FANOUT,
    ACTION_REPLICATE,
    ACTION_SUBSCRIPTION,
    ACTION_SUBSCRIPTIONS,
    ACTION_FAILOVER
};

static const struct action actions[] = {
    [ACTION_PRODUCE] = {"produce", "", "measure how many events a second are stored"},
    [ACTION_REPLAY] = {"replay", "", "measure how many events a second are read"},
    [ACTION_LATENCY] = {"latency", "",
                        "time events from when they are due until a consumer has them"},
    [ACTION_FANOUT] = {"fanout", "", "measure the latency with many consumers"},
    [ACTION_REPLICATE] = {"replicate", "--to HOST:PORT",
                          "time events from their acknowledgement to another node's reader"},
    [ACTION_SUBSCRIPTION] = {"subscription", "",
                             "compare the speed of a durable subscription with a replay"},
    [ACTION_SUBSCRIPTIONS] = {"subscriptions", "",
                              "measure the latency with a durable subscription per consumer"},
    [ACTION_FAILOVER] = {"failover", "--to HOST:PORT",
                         "time a durable consumer's pause when you kill its node"},
    {0},
};

static void set_to(void *input, const char *text, struct option_parser *parser)
{
    struct options *options = input;
    struct parse_address to;
    if (!parse_address(text, &to)) {
        option_refuse(parser, "--to: '%s' is not HOST:PORT", text);
    }
    connection_address_format(to.host, to.port, options->to);
    options->bench.to = options->to;
}

// What the lag of replication is remembered for: 8 bytes each.
enum { REPLICATE_EVENTS_MAX = 100000000 };

static void check_together(void *input, struct option_parser *parser)
{
    struct options *options = input;
    options->bench.kind = parser->action_name;
    options->bench.is_replicate = parser->action == ACTION_REPLICATE;
    options->bench.is_failover = parser->action == ACTION_FAILOVER;
    options->bench.is_durable = parser->action == ACTION_SUBSCRIPTIONS;
    options->has_duration = option_value(parser, "duration") != NULL;
    const struct bench_options *bench = &options->bench;
    uint64_t duration_s = options->has_duration ? bench->duration_s : DURATION_DEFAULT;
    if (bench->is_numbered && bench->replicas > 0) {
        option_refuse(parser, "--expect can only be used with produce, and without --replicas");
    }
    bool has_other = bench->is_replicate || bench->is_failover;
    if (has_other && !bench->to) {
        option_refuse(parser, "%s: missing --to HOST:PORT", bench->kind);
    }
    if (has_other && bench->rate * duration_s > REPLICATE_EVENTS_MAX) {
        option_refuse(parser, "%s: at most %d events, rate times duration", bench->kind,
                      REPLICATE_EVENTS_MAX);
    }
}

static const struct option_choice expect_choices[] = {{"any", true}, {0}};

static const struct option_row rows[] = {
    {"payload", 0, "BYTES", NULL, "Size of each event's data (default: 100)",
     AS_NUMBER(struct options, bench.payload_bytes, 0, 64 << 20), .is_usual = true},
    {"random", 0, NULL, NULL,
     "Payloads of random letters, which do not compress, instead of records of text",
     AS_FLAG(struct options, bench.is_random)},
    {"namespaces", 0, "N", NULL, "Spread events over N namespaces (default: 1000)",
     AS_NUMBER(struct options, bench.namespaces, 1, 100000000)},
    {"connections", 0, "N", NULL,
     "The number of producers or readers. Each reader reads everything (default: 4 producers, 1 "
     "reader)",
     AS_NUMBER(struct options, bench.connections, 1, 100000),
     .actions = FOR(ACTION_PRODUCE) | FOR(ACTION_REPLAY), .is_usual = true},
    {"in-flight", 0, "EVENTS", NULL,
     "Events sent and not acknowledged, per connection (default: 4096)",
     AS_NUMBER(struct options, bench.in_flight, 1, 10000000), .actions = FOR(ACTION_PRODUCE),
     .is_usual = true},
    {"batch", 0, "EVENTS", NULL,
     "Events per request (default: 64, or what is in flight if that is less)",
     AS_NUMBER(struct options, bench.batch, 1, 65536), .actions = FOR(ACTION_PRODUCE)},
    {"replicas", 0, "N", NULL, "An event counts when N nodes have stored it (default: 1)",
     AS_NUMBER(struct options, bench.replicas, 1, REPLICAS_MAX), .actions = FOR(ACTION_PRODUCE)},
    {"expect", 0, "any", NULL,
     "Produce numbered events, in the namespaces /numbered/N. The events of a request share a "
     "namespace",
     AS_CHOICE(struct options, bench.is_numbered, expect_choices), .actions = FOR(ACTION_PRODUCE)},
    {"consumers", 0, "N", NULL,
     "The number of consumers, each with a connection (default: 1; 100 for fanout and "
     "subscriptions)",
     AS_NUMBER(struct options, bench.consumers, 1, 100000),
     .actions = FOR(ACTION_LATENCY) | FOR(ACTION_FANOUT) | FOR(ACTION_REPLICATE) |
                FOR(ACTION_SUBSCRIPTIONS),
     .is_usual = true},
    {"to", 0, "HOST:PORT", NULL,
     "The second node. With replicate it has the consumers. With failover it has the producer, and "
     "the consumer continues there when its own node is gone",
     .set = set_to, .actions = FOR(ACTION_REPLICATE) | FOR(ACTION_FAILOVER), .is_usual = true},
    {"rate", 0, "N", NULL, "Events per second (default: 1000)",
     AS_NUMBER(struct options, bench.rate, 1, 10000000),
     .actions = FOR(ACTION_LATENCY) | FOR(ACTION_FANOUT) | FOR(ACTION_REPLICATE) |
                FOR(ACTION_SUBSCRIPTIONS) | FOR(ACTION_FAILOVER),
     .is_usual = true},
    {"duration", 0, "S", NULL,
     "Run for S seconds (default: 10; replay, and each half of subscription: to the end)",
     AS_NUMBER(struct options, bench.duration_s, 1, 1000000), .is_usual = true},
    {"namespace", 'n', "PATTERN", NULL, "Subscribe to this pattern; repeatable",
     AS_PATTERNS(struct options, bench.patterns),
     .actions = FOR(ACTION_REPLAY) | FOR(ACTION_LATENCY) | FOR(ACTION_FANOUT) |
                FOR(ACTION_REPLICATE) | FOR(ACTION_SUBSCRIPTION) | FOR(ACTION_SUBSCRIPTIONS) |
                FOR(ACTION_FAILOVER)},
    {"output", 'o', "FORMAT", NULL, "json or human (default: json)",
     AS_FORMAT(struct options, format, report_formats), .is_usual = true},
    {0},
};

static const struct syntax bench_syntax = {
    .options = {rows, check_together},
    .actions = actions,
    .missing = "benchmark",
    .usage = "produce|replay|latency|fanout|replicate|subscription|subscriptions|failover",
    .notes = "The events are stored, so use a node without real data.",
    .examples = {"weir bench produce --connections 4 --in-flight 4096",
                 "weir bench produce --expect any --connections 50 --in-flight 1",
                 "weir bench replay", "weir bench latency --rate 1000 --duration 30",
                 "weir bench fanout --consumers 1000", "weir bench subscription",
                 "weir bench subscriptions --consumers 1000",
                 "weir -p 3000 bench replicate --to localhost:3001",
                 "weir -p 3000 bench failover --to localhost:3001   # then kill the first node"},
};

static void set_defaults(struct options *options)
{
    struct bench_options *bench = &options->bench;
    bool is_replay = strcmp(bench->kind, "replay") == 0 || strcmp(bench->kind, "subscription") == 0;
    if (bench->connections == 0) {
        bench->connections = is_replay ? 1 : 4;
    }
    if (bench->consumers == 0) {
        bench->consumers = strcmp(bench->kind, "fanout") == 0 || bench->is_durable ? 100 : 1;
    }
    if (bench->batch > bench->in_flight) {
        bench->batch = bench->in_flight;
    }
    if (!options->has_duration) {
        bench->duration_s = is_replay ? 0 : DURATION_DEFAULT;
    }
}

static int print_latency(struct output *output, const struct bench_result *result, bool is_json)
{
    static const struct {
        const char *name;
        double fraction;
    } quantiles[] = {{"p50", 0.5}, {"p99", 0.99}, {"p999", 0.999}, {"max", 1}};
    int err = 0;
    for (size_t i = 0; err == 0 && i < sizeof quantiles / sizeof quantiles[0]; i++) {
        double us = (double)histogram_quantile(&result->latency, quantiles[i].fraction) / 1000;
        if (!is_json) {
            err = output_text(output, "  %s %.1f us", quantiles[i].name, us);
        } else if (result->has_latency) {
            err = output_text(output, "%s\"%s\":%.1f", i > 0 ? "," : "", quantiles[i].name, us);
        } else {
            err = output_text(output, "%s\"%s\":null", i > 0 ? "," : "", quantiles[i].name);
        }
    }
    return err;
}

static int print_json(struct output *output, const struct options *options,
                      const struct bench_result *result)
{
    double rate = result->seconds > 0 ? (double)result->events / result->seconds : 0;
    int err = output_text(output,
                          "{\"bench\":\"%s\",\"events\":%" PRIu64
                          ",\"seconds\":%.6f,\"events_per_second\":%.1f,\"latency_us\":{",
                          options->bench.kind, result->events, result->seconds, rate);
    err = err != 0 ? err : print_latency(output, result, true);
    err = err != 0 ? err : output_text(output, "}");
    if (err == 0 && options->bench.is_replicate) {
        err = output_text(output, ",\"p50_ms\":%.3f,\"p99_ms\":%.3f",
                          (double)histogram_quantile(&result->latency, 0.5) / 1e6,
                          (double)histogram_quantile(&result->latency, 0.99) / 1e6);
    }
    if (err == 0 && result->has_deliveries) {
        err = output_text(output,
                          ",\"consumers\":%" PRIu64 ",\"deliveries\":%" PRIu64
                          ",\"missing\":%" PRIu64 ",\"repeated\":%" PRIu64,
                          options->bench.consumers, result->deliveries, result->missing,
                          result->repeated);
    }
    if (err == 0 && result->has_gap) {
        err = output_text(output, ",\"longest_gap_ms\":%.3f,\"switches\":%" PRIu64,
                          (double)result->longest_gap_ns / 1e6, result->switches);
    }
    if (err == 0 && result->has_replay) {
        err = output_text(output,
                          ",\"replay_events\":%" PRIu64 ",\"replay_seconds\":%.6f"
                          ",\"ratio\":%.3f",
                          result->replay_events, result->replay_seconds, result->ratio);
    }
    return err != 0 ? err : output_text(output, "}\n");
}

static int print_human(struct output *output, const struct options *options,
                       const struct bench_result *result)
{
    double rate = result->seconds > 0 ? (double)result->events / result->seconds : 0;
    int err = output_text(output, "%s: %" PRIu64 " events in %.2f s, %.0f per second\n",
                          options->bench.kind, result->events, result->seconds, rate);
    if (err == 0 && result->has_latency) {
        err = output_text(output, "latency:");
        err = err != 0 ? err : print_latency(output, result, false);
        err = err != 0 ? err : output_text(output, "\n");
    }
    if (err == 0 && result->has_deliveries) {
        err = output_text(output,
                          "%" PRIu64 " deliveries to %" PRIu64 " consumers, %" PRIu64
                          " missing, %" PRIu64 " repeated\n",
                          result->deliveries, options->bench.consumers, result->missing,
                          result->repeated);
    }
    if (err == 0 && result->has_gap) {
        err = output_text(
            output, "longest time without a delivery: %.1f ms; changes of node: %" PRIu64 "\n",
            (double)result->longest_gap_ns / 1e6, result->switches);
    }
    if (err == 0 && result->has_replay) {
        err = output_text(output,
                          "a replay: %" PRIu64 " events in %.2f s; the subscription has %.2f of "
                          "its rate\n",
                          result->replay_events, result->replay_seconds, result->ratio);
    }
    return err;
}

static int measure(const struct cli *cli, const struct options *options,
                   struct bench_result *result)
{
    struct progress progress;
    progress_init(&progress, cli->connection.is_quiet, clock_now());
    if (!progress.is_wanted) {
        progress.next = INSTANT_NEVER; // and nobody need be woken for it
    }
    const struct bench_options *bench = &options->bench;
    int status = strcmp(bench->kind, "produce") == 0  ? bench_produce(cli, bench, &progress, result)
                 : strcmp(bench->kind, "replay") == 0 ? bench_replay(cli, bench, &progress, result)
                 : strcmp(bench->kind, "subscription") == 0
                     ? bench_subscription(cli, bench, &progress, result)
                 : bench->is_failover ? bench_failover(cli, bench, &progress, result)
                                      : bench_latency(cli, bench, &progress, result);
    progress_clear(&progress);
    return status;
}

static int run(struct cli *cli, int argc, char **argv)
{
    struct options options = {
        .bench = {.payload_bytes = 100,
                  .in_flight = 4096,
                  .batch = 64,
                  .namespaces = 1000,
                  .rate = 1000},
        .format = FORMAT_JSON,
    };
    command_parse(&command_bench, cli, argc, argv, &options);
    set_defaults(&options);
    struct bench_result *result = calloc(1, sizeof *result);
    if (!result) {
        return cli_fail(ERR_MEMORY, NULL);
    }
    int status = measure(cli, &options, result);
    // Also what an incomplete fan-out has counted is worth its line.
    if (status == 0 || result->missing > 0 || result->repeated > 0) {
        struct output output;
        output_init(&output, cli->signal);
        int err = options.format == FORMAT_JSON ? print_json(&output, &options, result)
                                                : print_human(&output, &options, result);
        int ended = output_end(&output, err);
        status = status != 0 ? status : ended;
        output_deinit(&output);
    }
    free(result);
    return status;
}

const struct command command_bench = {
    .name = "bench",
    .summary = "measure the speed of a node or cluster",
    .task = TASK_OTHER,
    .syntax = &bench_syntax,
    .run = run,
};
