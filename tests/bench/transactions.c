// Writers that each wait for a result before the next request, through libweir: transactions KIND
// ADDRESS WRITERS EVENTS SECONDS. Prints the requests per second. All writers share one thread. A
// request has EVENTS events of 100 bytes, for namespaces that are taken in turn from 1,000.
//
//   numbered    a produce that expects any version; its events share a namespace
//   parts       a transaction with a numbered part for each event
//   replicated  a plain produce that waits for two replicas
//   single      a plain produce that asks for one replica
//   default     a plain produce that names no replicas
//   plain       a transaction with one plain part
#define _GNU_SOURCE
#include <poll.h>
#include <string.h>
#include <weir.h>

#include "tests/bench/sockets.h"

enum { STREAMS = 1000, DATA_BYTES = 100, WRITERS_MAX = 256, NAME_BYTES = 32 };
enum kind { NUMBERED, PARTS, REPLICATED, SINGLE, DEFAULT, PLAIN, KINDS_COUNT };

struct load {
    enum kind kind;
    size_t count; // of a request's events
    struct weir_draft *drafts;
    struct weir_part *parts;
    long streams_used;
    char names[STREAMS][NAME_BYTES];
};

static void load_init(struct load *load, const char *kind, size_t count)
{
    static const char *const KINDS[] = {"numbered", "parts",   "replicated",
                                        "single",   "default", "plain"};
    for (load->kind = 0; strcmp(KINDS[load->kind], kind) != 0;) {
        require(++load->kind < KINDS_COUNT, "the kind is unknown");
    }
    load->count = count;
    load->drafts = calloc(count, sizeof *load->drafts);
    load->parts = calloc(count, sizeof *load->parts);
    char *data = malloc(count * DATA_BYTES);
    require(load->drafts && load->parts && data, "out of memory");
    for (size_t i = 0; i < count * DATA_BYTES; i++) {
        data[i] = (char)('a' + scatter((long)i) % 26);
    }
    for (size_t i = 0; i < count; i++) {
        load->drafts[i].size = sizeof *load->drafts;
        load->drafts[i].data = (struct weir_bytes){data + i * DATA_BYTES, DATA_BYTES};
        load->parts[i] = (struct weir_part){
            .size = sizeof *load->parts,
            .expect = load->kind == PARTS ? WEIR_EXPECT_ANY : WEIR_EXPECT_NO_NUMBER,
            .drafts = &load->drafts[i],
            .drafts_count = load->kind == PARTS ? 1 : count,
        };
    }
    for (int i = 0; i < STREAMS; i++) {
        snprintf(load->names[i], NAME_BYTES, "/%s/%d", load->kind <= PARTS ? "numbered" : "plain",
                 i);
    }
}

static void send_request(struct load *load, struct weir *weir)
{
    for (size_t i = 0; i < load->count; i++) {
        load->streams_used += i == 0 || load->kind != NUMBERED;
        load->drafts[i].name = load->names[load->streams_used % STREAMS];
    }
    const struct weir_produce_options options = {
        .size = sizeof options,
        .expect = load->kind == NUMBERED ? WEIR_EXPECT_ANY : WEIR_EXPECT_NO_NUMBER,
        .replicas = load->kind == REPLICATED ? 2 : load->kind == SINGLE,
    };
    int err = load->kind != PARTS && load->kind != PLAIN
                  ? weir_produce(weir, load->drafts, load->count, &options, NULL)
                  : weir_transact(weir, load->parts, load->kind == PARTS ? load->count : 1,
                                  &options, NULL);
    require(err == 0, weir_reason_text(weir));
    weir_flush(weir);
    weir_push(weir);
}

// Returns whether the writer's request is finished.
static bool take_result(struct weir *weir)
{
    const struct weir_notice *notice;
    bool is_finished = false;
    weir_turn(weir);
    while (weir_next(weir, &notice) == 0) {
        require(notice->kind != WEIR_NOTICE_DISCONNECTED, "a connection was lost");
        if (notice->kind == WEIR_NOTICE_PRODUCED) {
            require(notice->produced->err == 0, notice->produced->text);
            require(!notice->produced->is_replicas_late, "the second replica was late");
            is_finished = true;
        }
    }
    return is_finished;
}

int main(int argc, char **argv)
{
    static struct load load;
    require(argc == 6, "usage: transactions KIND ADDRESS WRITERS EVENTS SECONDS");
    const size_t count = strtoul(argv[3], NULL, 10);
    require(count >= 1 && count <= WRITERS_MAX, "there must be 1 to 256 writers");
    load_init(&load, argv[1], strtoul(argv[4], NULL, 10));
    const struct weir_options options = {
        .size = sizeof options,
        .addresses = (const char *[]){argv[2]},
        .addresses_count = 1,
    };
    struct weir *writers[WRITERS_MAX];
    struct pollfd fds[WRITERS_MAX];
    for (size_t i = 0; i < count; i++) {
        struct weir_reason reason;
        require(weir_open(&options, WAIT_MS, &writers[i], &reason) == 0, reason.text);
    }
    const double begin_us = now_us();
    const double end_us = begin_us + strtod(argv[5], NULL) * 1e6;
    for (size_t i = 0; i < count; i++) {
        send_request(&load, writers[i]);
    }
    long finished = 0;
    for (size_t busy = count; busy > 0;) {
        for (size_t i = 0; i < count; i++) {
            bool wants_output;
            fds[i].fd = weir_descriptor(writers[i], &wants_output);
            fds[i].events = POLLIN | (wants_output ? POLLOUT : 0);
        }
        require(poll(fds, count, WAIT_MS) > 0, "the node does not answer");
        for (size_t i = 0; i < count; i++) {
            if (fds[i].revents == 0 || !take_result(writers[i])) {
                continue;
            }
            finished++;
            if (now_us() < end_us) {
                send_request(&load, writers[i]);
            } else {
                busy--;
            }
        }
    }
    printf("%.1f\n", (double)finished / (now_us() - begin_us) * 1e6);
    return 0;
}
