// Loads random streams through libweir, one after the other: stream_loader ADDRESS STREAMS EVENTS
// SECONDS. Prints the loads per second. A load reads the first EVENTS numbered events of one of the
// namespaces /numbered/0 to /numbered/STREAMS-1.
#define _GNU_SOURCE
#include <weir.h>

#include "tests/bench/sockets.h"

static void load_stream(struct weir *weir, long stream, uint64_t events)
{
    char name[32];
    snprintf(name, sizeof name, "/numbered/%ld", stream);
    const struct weir_subscribe_options options = {
        .size = sizeof options,
        .names = (const char *[]){name},
        .names_count = 1,
        .number_min = 1,
        .limit = events,
        .stop = WEIR_STOP_NOW,
    };
    uint64_t subscription;
    require(weir_subscribe(weir, &options, &subscription) == 0, "cannot subscribe");
    const struct weir_notice *notice;
    uint64_t count = 0;
    do {
        require(weir_wait_next(weir, WAIT_MS, &notice) == 0, "the node does not answer");
        count += notice->kind == WEIR_NOTICE_EVENT;
    } while (notice->kind != WEIR_NOTICE_END);
    require(count == events, "a stream is too short");
}

int main(int argc, char **argv)
{
    require(argc == 5, "usage: stream_loader ADDRESS STREAMS EVENTS SECONDS");
    const struct weir_options options = {
        .size = sizeof options,
        .addresses = (const char *[]){argv[1]},
        .addresses_count = 1,
    };
    struct weir *weir;
    struct weir_reason reason;
    require(weir_open(&options, WAIT_MS, &weir, &reason) == 0, reason.text);
    const double begin_us = now_us();
    long loads = 0;
    for (; now_us() < begin_us + strtod(argv[4], NULL) * 1e6; loads++) {
        const long stream = scatter((long)begin_us + loads) % strtol(argv[2], NULL, 10);
        load_stream(weir, stream, strtoull(argv[3], NULL, 10));
    }
    printf("%.0f\n", (double)loads / (now_us() - begin_us) * 1e6);
    weir_free(weir);
    return 0;
}
