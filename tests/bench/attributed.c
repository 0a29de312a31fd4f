// Writes events with attributes through libweir: attributed ADDRESS EVENTS BATCH [KEY=VALUES]...
// The events have the payloads of `weir bench`, and go to its 1,000 namespaces in turn. A batch of
// 1 is stored before the next one is sent, so each event gets a chunk. Larger batches are
// pipelined.
//
// The value of KEY in event number N is scatter(N % VALUES), as eight hexadecimal digits.
#define _GNU_SOURCE
#include <string.h>
#include <weir.h>

#include "tests/bench/payloads.h"
#include "tests/bench/sockets.h"

enum { STREAMS = 1000, BATCH_MAX = 1000, BATCHES_IN_FLIGHT = 16, KEYS_MAX = 3, DIGITS = 8 };

struct load {
    struct bench_events *events;
    size_t keys_count;
    struct weir_bytes keys[KEYS_MAX];
    long values_counts[KEYS_MAX];
    struct weir_draft drafts[BATCH_MAX];
    struct weir_attribute attributes[BATCH_MAX][KEYS_MAX];
    char values[BATCH_MAX][KEYS_MAX][DIGITS];
};

static void add_key(struct load *load, const char *argument)
{
    const char *sign = strchr(argument, '=');
    require(sign && load->keys_count < KEYS_MAX, "give up to three attributes, as KEY=VALUES");
    load->keys[load->keys_count] = (struct weir_bytes){argument, (size_t)(sign - argument)};
    load->values_counts[load->keys_count] = strtol(sign + 1, NULL, 10);
    require(load->values_counts[load->keys_count++] > 0, "an attribute needs at least one value");
}

// With snprintf, this program would limit the server.
static struct weir_bytes write_value(char out[DIGITS], unsigned value)
{
    for (int i = DIGITS - 1; i >= 0; i--, value >>= 4) {
        out[i] = "0123456789abcdef"[value & 15];
    }
    return (struct weir_bytes){out, DIGITS};
}

// Returns the ticket.
static uint64_t send_batch(struct load *load, struct weir *weir, long first, long count)
{
    for (long i = 0; i < count; i++) {
        for (size_t key = 0; key < load->keys_count; key++) {
            const unsigned value = scatter((first + i) % load->values_counts[key]);
            load->attributes[i][key] = (struct weir_attribute){
                .key = load->keys[key],
                .value = write_value(load->values[i][key], value),
                .is_text = true,
            };
        }
        load->drafts[i] = (struct weir_draft){
            .size = sizeof *load->drafts,
            .name = bench_events_name(load->events),
            .data = bench_events_payload(load->events),
            .attributes = load->attributes[i],
            .attributes_count = load->keys_count,
        };
    }
    uint64_t ticket;
    const int err = weir_produce(weir, load->drafts, (size_t)count, NULL, &ticket);
    require(err == 0, weir_reason_text(weir));
    weir_flush(weir);
    weir_push(weir);
    return ticket;
}

static void wait_for_batch(struct weir *weir, uint64_t ticket)
{
    struct weir_produced produced;
    require(weir_wait_produced(weir, ticket, 6 * WAIT_MS, &produced) == 0, "no answer to a batch");
    require(produced.err == 0, produced.text);
}

int main(int argc, char **argv)
{
    static struct load load;
    require(argc >= 4, "usage: attributed ADDRESS EVENTS BATCH [KEY=VALUES]...");
    const long events = strtol(argv[2], NULL, 10);
    const long batch = strtol(argv[3], NULL, 10);
    require(batch >= 1 && batch <= BATCH_MAX && events % batch == 0,
            "a batch has 1 to 1,000 events, and all batches must be full");
    for (int i = 4; i < argc; i++) {
        add_key(&load, argv[i]);
    }
    load.events = bench_events_new(
        &(struct bench_options){.payload_bytes = PAYLOAD_BYTES, .namespaces = STREAMS});
    require(load.events != NULL, "out of memory");
    const struct weir_options options = {
        .size = sizeof options,
        .addresses = (const char *[]){argv[1]},
        .addresses_count = 1,
    };
    struct weir *weir;
    struct weir_reason reason;
    require(weir_open(&options, WAIT_MS, &weir, &reason) == 0, reason.text);
    const long window = batch == 1 ? 1 : BATCHES_IN_FLIGHT;
    uint64_t tickets[BATCHES_IN_FLIGHT];
    for (long sent = 0, stored = 0; stored < events / batch;) {
        if (sent < events / batch && sent - stored < window) {
            tickets[sent % window] = send_batch(&load, weir, sent * batch, batch);
            sent++;
        } else {
            wait_for_batch(weir, tickets[stored++ % window]);
        }
    }
    weir_free(weir);
    return 0;
}
