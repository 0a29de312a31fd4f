// The benchmarks: what they are given, what they find, and their events.
#pragma once

#include "client-cli/bench/histogram.h"
#include "client-cli/common/command.h"
#include "client-cli/common/option_values.h"
#include "client-cli/common/progress.h"

struct bench_options {
    const char *kind;
    uint64_t payload_bytes;
    uint64_t connections;
    uint64_t in_flight; // events per connection
    uint64_t batch;     // events per request
    uint64_t replicas;  // nodes that must have an event; 0: not given
    uint64_t namespaces;
    uint64_t consumers;
    uint64_t rate;       // events per second
    uint64_t duration_s; // 0: to the end
    bool is_random;      // payloads
    bool is_numbered;    // produce: events get numbers, in namespaces of their own
    bool is_durable;     // consumers have durable subscriptions, one each
    bool is_replicate;   // consumers are at `to`, latency counts from the acknowledgement
    bool is_failover;    // of a consumer, to the node at `to`
    const char *to;      // address; NULL: not given
    struct patterns patterns;
};

struct bench_result {
    uint64_t events;
    double seconds;
    bool has_latency;
    struct histogram latency; // ns
    bool has_deliveries;
    uint64_t deliveries;
    uint64_t missing;
    uint64_t repeated;
    bool has_gap; // of a failover
    uint64_t longest_gap_ns;
    uint64_t switches; // to another node
    bool has_replay;   // of the same events, to compare with
    uint64_t replay_events;
    double replay_seconds;
    double ratio; // of the rates
};

// Each returns 0 or the exit status, after saying why.
int bench_produce(const struct cli *cli, const struct bench_options *options,
                  struct progress *progress, struct bench_result *result);
int bench_replay(const struct cli *cli, const struct bench_options *options,
                 struct progress *progress, struct bench_result *result);
int bench_subscription(const struct cli *cli, const struct bench_options *options,
                       struct progress *progress, struct bench_result *result);
int bench_failover(const struct cli *cli, const struct bench_options *options,
                   struct progress *progress, struct bench_result *result);
// latency, fanout, replicate and subscriptions.
int bench_latency(const struct cli *cli, const struct bench_options *options,
                  struct progress *progress, struct bench_result *result);

// --- Events ------------------------------------------------------------------------------------

struct bench_events; // namespaces and payloads, made once

struct bench_events *bench_events_new(const struct bench_options *options); // NULL: no memory
void bench_events_free(struct bench_events *events);

// The next namespace in turn, and the next payload.
const char *bench_events_name(struct bench_events *events);
struct weir_bytes bench_events_payload(struct bench_events *events);

// When the event with this number is due, at the rate of the options.
struct instant bench_due(const struct bench_options *options, struct instant start,
                         uint64_t number);

// Produces the next event with a stamp at its start: run, number and due time, of 8 bytes each. The
// number is also the context of its notice. Has the results of weir_produce.
enum { STAMP_LENGTH = 24 };
int bench_events_send_stamped(struct bench_events *events, struct weir *weir, uint64_t run,
                              uint64_t number, struct instant due) MUST_CHECK;

// An attachment creates its subscription only if it has a filter.
static inline void bench_default_to_all(struct weir_definition *definition)
{
    static const char *const ALL[] = {"**"};
    if (definition->patterns_count == 0) {
        definition->patterns = ALL;
        definition->patterns_count = 1;
    }
}
