// Times events on their way through links, for tests/bench/links. Each event carries the time at
// which it was produced at the site, and a tail at the hub reads it. Prints milliseconds.
//
//   link_load delay SITE HUB COUNT
//     Takes turns between an event for /delay, which a running link must copy, and a numbered
//     produce at the hub. Prints the two medians.
//   link_load fleet SITE HUB[,...] LINKS SECONDS
//     Runs the links as threads, and produces one event a second for each. Prints "ready" when each
//     link has copied a first event, and at the end the median, the 99th percentile and the
//     maximum.
#define _GNU_SOURCE
#include <pthread.h>
#include <string.h>
#include <sys/eventfd.h>

#include "client-cli/link/direction.h"
#include "tests/bench/sockets.h"

enum { NAME_SIZE = 32, STACK_BYTES = 512 * 1024, ARRIVAL_MS = 120000, PAUSE_US = 2000 };

struct site_link {
    char name[NAME_SIZE];
    char stream[NAME_SIZE];
    const char *patterns[1];
    struct direction_config config;
};

struct fleet {
    struct cli cli; // has the site's address
    struct connection_options hub;
    struct weir *site;
    struct site_link *links;
    size_t links_count;
    size_t seconds;
};

static struct weir *open_node(const char *address)
{
    const struct weir_options options = {
        .size = sizeof options,
        .addresses = &address,
        .addresses_count = 1,
    };
    struct weir *weir;
    struct weir_reason reason;
    require(weir_open(&options, WAIT_MS, &weir, &reason) == 0, reason.text);
    return weir;
}

static const struct weir_notice *wait_for_notice(struct weir *weir, enum weir_notice_kind kind)
{
    const struct weir_notice *notice;
    do {
        require(weir_wait_next(weir, ARRIVAL_MS, &notice) == 0, "an event or an answer is missing");
        require(notice->kind != WEIR_NOTICE_END, "the tail has ended");
        require(notice->kind != WEIR_NOTICE_PRODUCED || notice->produced->err == 0,
                "a produce has failed");
    } while (notice->kind != kind);
    return notice;
}

static struct weir *open_tail(const char *address, const char *pattern)
{
    const struct weir_subscribe_options options = {
        .size = sizeof options,
        .patterns = &pattern,
        .patterns_count = 1,
        .start = WEIR_START_END,
    };
    struct weir *weir = open_node(address);
    uint64_t subscription;
    require(weir_subscribe(weir, &options, &subscription) == 0, "cannot subscribe");
    wait_for_notice(weir, WEIR_NOTICE_SUBSCRIBED);
    return weir;
}

static void produce_time(struct weir *weir, const char *name, enum weir_expect expect, double us)
{
    char data[PAYLOAD_BYTES];
    for (size_t i = 0; i < sizeof data; i++) {
        data[i] = (char)('a' + scatter((long)us + (long)i) % 26);
    }
    memcpy(data, &us, sizeof us);
    const struct weir_draft draft = {
        .size = sizeof draft, .name = name, .data = {data, sizeof data}};
    const struct weir_produce_options options = {.size = sizeof options, .expect = expect};
    require(weir_produce(weir, &draft, 1, &options, NULL) == 0, weir_reason_text(weir));
    weir_flush(weir);
    weir_push(weir);
}

// Waits for the next event, and returns its age.
static double take_delay_ms(struct weir *tail)
{
    double us;
    memcpy(&us, wait_for_notice(tail, WEIR_NOTICE_EVENT)->event->data.data, sizeof us);
    return (now_us() - us) / 1e3;
}

// Takes the answers to produces until that time. An event would be a surplus copy.
static void take_answers_until(struct weir *weir, double until_us)
{
    const struct weir_notice *notice;
    for (;;) {
        const double left_us = until_us - now_us();
        const int outcome =
            weir_wait_next(weir, left_us > 0 ? (int)(left_us / 1e3) + 1 : 0, &notice);
        if (outcome == WEIR_LATE) {
            return;
        }
        require(outcome == 0, weir_reason_text(weir));
        require(notice->kind != WEIR_NOTICE_EVENT, "an event was copied twice");
        require(notice->kind != WEIR_NOTICE_PRODUCED || notice->produced->err == 0,
                "a produce has failed");
    }
}

static int compare_values(const void *a, const void *b)
{
    return (*(const double *)a > *(const double *)b) - (*(const double *)a < *(const double *)b);
}

static double percentile(double *values, size_t count, size_t percent)
{
    qsort(values, count, sizeof *values, compare_values);
    return values[(count - 1) * percent / 100];
}

static void measure_delay(const char *site_address, const char *hub_address, size_t count)
{
    struct weir *site = open_node(site_address);
    struct weir *hub = open_node(hub_address);
    struct weir *tail = open_tail(hub_address, "/delay");
    double *linked = calloc(count, sizeof *linked);
    double *numbered = calloc(count, sizeof *numbered);
    require(linked && numbered, "out of memory");
    for (size_t i = 0; i < count; i++) {
        // The pauses keep each measurement from waiting for the rest of the other.
        take_answers_until(tail, now_us() + PAUSE_US);
        produce_time(site, "/delay", WEIR_EXPECT_NO_NUMBER, now_us());
        linked[i] = take_delay_ms(tail);
        wait_for_notice(site, WEIR_NOTICE_PRODUCED);
        take_answers_until(tail, now_us() + PAUSE_US);
        const double begin_us = now_us();
        produce_time(hub, "/numbered", WEIR_EXPECT_ANY, begin_us);
        wait_for_notice(hub, WEIR_NOTICE_PRODUCED);
        numbered[i] = (now_us() - begin_us) / 1e3;
    }
    printf("%f %f\n", percentile(linked, count, 50), percentile(numbered, count, 50));
    free(linked);
    free(numbered);
}

static void *run_link(void *config)
{
    direction_run(config);
    require(false, "a link has stopped");
    return NULL;
}

// The link has the defaults of `weir link run siteN --send /sites/N`.
static void start_link(struct fleet *fleet, size_t number)
{
    struct site_link *link = &fleet->links[number];
    snprintf(link->name, NAME_SIZE, "site%zu", number);
    snprintf(link->stream, NAME_SIZE, "/sites/%zu", number);
    link->patterns[0] = link->stream;
    link->config = (struct direction_config){
        .cli = &fleet->cli,
        .word = "send",
        .copier = {.rules = {.name = link->name, .into = ""},
                   .patterns = link->patterns,
                   .patterns_count = 1,
                   .start = "the beginning",
                   .heartbeat = duration_ms(5 * 60 * 1000)},
        .source = &fleet->cli.connection,
        .target = &fleet->hub,
        .wake_fd = fleet->cli.wake_fd,
    };
    pthread_attr_t attributes;
    pthread_t thread;
    pthread_attr_init(&attributes);
    pthread_attr_setstacksize(&attributes, STACK_BYTES);
    require(pthread_create(&thread, &attributes, run_link, &link->config) == 0, "no more threads");
    pthread_attr_destroy(&attributes);
}

// Spreads the events evenly over each second. An event carries the time at which it was due, so a
// producer that is held up does not hide a delay.
static void *produce_evenly(void *context)
{
    struct fleet *fleet = context;
    const double begin_us = now_us();
    for (size_t i = 0; i < fleet->links_count * fleet->seconds; i++) {
        const double due_us = begin_us + (double)i * 1e6 / (double)fleet->links_count;
        take_answers_until(fleet->site, due_us);
        const char *stream = fleet->links[i % fleet->links_count].stream;
        produce_time(fleet->site, stream, WEIR_EXPECT_NO_NUMBER, due_us);
    }
    return NULL;
}

static void measure_fleet(const char *site, char *hub, size_t links_count, size_t seconds)
{
    static struct fleet fleet; // the links run until the process ends
    fleet = (struct fleet){
        .cli = {.connection = {.hosts = {site}, .hosts_count = 1, .is_quiet = true},
                .wake_fd = eventfd(0, 0)},
        .hub = {.is_remote = true},
        .site = open_node(site),
        .links = calloc(links_count, sizeof *fleet.links),
        .links_count = links_count,
        .seconds = seconds,
    };
    for (const char *host; (host = strsep(&hub, ",")) != NULL;) {
        require(fleet.hub.hosts_count < CONNECTION_ADDRESSES_MAX, "the hub has too many nodes");
        fleet.hub.hosts[fleet.hub.hosts_count++] = host;
    }
    const size_t count = links_count * seconds;
    double *delays = calloc(count, sizeof *delays);
    require(fleet.links && delays, "out of memory");
    struct weir *tail = open_tail(fleet.hub.hosts[0], "/sites/**");
    for (size_t i = 0; i < links_count; i++) {
        start_link(&fleet, i);
        produce_time(fleet.site, fleet.links[i].stream, WEIR_EXPECT_NO_NUMBER, now_us());
    }
    for (size_t i = 0; i < links_count; i++) {
        take_delay_ms(tail);
    }
    puts("ready");
    fflush(stdout);
    pthread_t producer;
    require(pthread_create(&producer, NULL, produce_evenly, &fleet) == 0, "no more threads");
    for (size_t i = 0; i < count; i++) {
        delays[i] = take_delay_ms(tail);
    }
    pthread_join(producer, NULL);
    printf("%f %f %f\n", percentile(delays, count, 50), percentile(delays, count, 99),
           percentile(delays, count, 100));
    free(delays);
}

static size_t parse_count(const char *text)
{
    const size_t count = strtoul(text, NULL, 10);
    require(count > 0, "a count must be at least 1");
    return count;
}

int main(int argc, char **argv)
{
    if (argc == 5 && strcmp(argv[1], "delay") == 0) {
        measure_delay(argv[2], argv[3], parse_count(argv[4]));
    } else {
        require(argc == 6 && strcmp(argv[1], "fleet") == 0, "usage: see the top of link_load.c");
        measure_fleet(argv[2], argv[3], parse_count(argv[4]), parse_count(argv[5]));
    }
    fflush(stdout);
    _exit(0); // exit handlers would run beside the links' threads
}
