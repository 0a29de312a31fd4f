// `weir top`. A thread asks the cluster and publishes each page, and the main thread draws it. So
// keys work, and an old page is marked as such, even while a node hangs.

#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "client-cli/admin/screen.h"
#include "client-cli/admin/top_sampler.h"
#include "client-cli/common/cell.h"
#include "client-cli/common/clock.h"
#include "client-cli/common/option_values.h"
#include "client-cli/common/wakes.h"

enum { EVERY_MS_DEFAULT = 2000, EVERY_MS_MIN = 100, OVERDUE_MS = 5000, REDRAW_MS = 1000 };

struct options {
    int every_ms;
    bool is_once;
};

struct top {
    struct cli cli;     // its wake_fd is that of `wakes`
    struct wakes wakes; // a signal, or stop_fd
    int stop_fd;
    int published_fd;
    int every_ms;
    struct top_sampler *sampler;

    pthread_mutex_t lock; // guards the rest
    struct output page;
    struct instant page_time;
    struct reason problem; // why there is no newer page, or empty
};

static const struct option_row rows[] = {
    {"every", 0, "DURATION", NULL, "The pause between two samples (default: 2s)",
     AS_DURATION(struct options, every_ms, EVERY_MS_MIN, INT32_MAX), .is_usual = true},
    {"once", 0, NULL, NULL, "Print one page and exit; the default without a terminal",
     AS_FLAG(struct options, is_once), .is_usual = true},
    {0},
};

static const struct syntax top_syntax = {
    .options = {rows},
    .description =
        "Show the nodes, their rates and alarms, and the followers, live. Press q to quit.",
    .notes = "IN/S and OUT/S are the events that a node receives and sends per second, with those "
             "of replication. Each member is asked at its own address. `weir help followers' "
             "explains the second table. A token needs the right --monitor.",
    .examples = {"weir top", "weir top -H node1,node2,node3 --every 5s", "weir top --once"},
};

// Returns false if the program is to end.
static bool pause_sampling(const struct top *top)
{
    struct pollfd wake = {.fd = top->wakes.fd, .events = POLLIN};
    return poll(&wake, 1, top->every_ms) == 0;
}

static void *keep_sampling(void *context)
{
    struct top *top = context;
    struct output next;
    output_init(&next, top->cli.signal);
    while (pause_sampling(top)) {
        struct reason problem = {0};
        int outcome = top_sampler_take(top->sampler, &next, &problem);
        pthread_mutex_lock(&top->lock);
        if (outcome == 0) {
            const struct output former = top->page;
            top->page = next;
            top->page_time = clock_now();
            next = former;
        }
        top->problem = outcome < 0 ? problem : (struct reason){0};
        pthread_mutex_unlock(&top->lock);
        (void)eventfd_write(top->published_fd, 1);
    }
    output_deinit(&next);
    return NULL;
}

// The caller holds the lock.
static int compose_page(const struct top *top, struct output *shown)
{
    const int64_t age_ms = (clock_now().ns - top->page_time.ns) / duration_ms(1).ns;
    if (top->problem.text[0] || age_ms - top->every_ms > OVERDUE_MS) {
        if (output_text(shown, "%sOUT OF DATE: this page is %s old. Still trying.%s\n",
                        output_paint(shown, PAINT_ALARM), cell_of_duration((uint64_t)age_ms).text,
                        output_paint(shown, PAINT_NONE)) != 0 ||
            screen_print_note(shown, bytes_of_text(top->problem.text)) != 0 ||
            output_text(shown, "\n") != 0) {
            return ERR_MEMORY;
        }
    }
    return buffer_append(&shown->buffer, buffer_bytes(&top->page.buffer));
}

static void draw_page(struct top *top)
{
    struct output shown;
    eventfd_t ignored;
    (void)eventfd_read(top->published_fd, &ignored);
    output_init(&shown, top->cli.signal);
    pthread_mutex_lock(&top->lock);
    int err = compose_page(top, &shown);
    pthread_mutex_unlock(&top->lock);
    screen_draw(buffer_bytes(&shown.buffer), err == 0 ? "q: quit" : err_text(err));
    output_deinit(&shown);
}

static int show_live(struct top *top)
{
    struct screen screen;
    pthread_t thread;
    if (screen_open(&screen) != 0) {
        cli_say("cannot use the terminal: %s. Try --once", strerror(errno));
        return STATUS_FAILURE;
    }
    int error = pthread_create(&thread, NULL, keep_sampling, top);
    if (error != 0) {
        screen_close(&screen);
        cli_say("cannot start a thread: %s. Try --once", strerror(error));
        return STATUS_FAILURE;
    }
    do {
        draw_page(top);
    } while (!*top->cli.signal && screen_wait(&screen, top->published_fd, REDRAW_MS));
    screen_close(&screen);
    (void)eventfd_write(top->stop_fd, 1);
    pthread_join(thread, NULL);
    return *top->cli.signal ? cli_status_of_signal(&top->cli) : STATUS_OK;
}

// The first sample has no rates yet. If it fails, the command does.
static int sample_and_show(struct top *top, bool is_live)
{
    struct reason reason;
    int outcome = top_sampler_take(top->sampler, &top->page, &reason);
    if (outcome == 0 && !is_live) {
        outcome =
            pause_sampling(top) ? top_sampler_take(top->sampler, &top->page, &reason) : WEIR_WOKEN;
    }
    if (outcome != 0) {
        return cli_end_wait(&top->cli, outcome, reason.text);
    }
    top->page_time = clock_now();
    return is_live ? show_live(top) : output_end(&top->page, 0);
}

static int connect_and_show(struct top *top, bool is_live)
{
    if (top->stop_fd < 0 || top->published_fd < 0 || wakes_open(&top->wakes) != 0 ||
        wakes_add(&top->wakes, top->cli.wake_fd, false, 0) != 0 ||
        wakes_add(&top->wakes, top->stop_fd, false, 0) != 0) {
        cli_say("cannot open a descriptor: %s", strerror(errno));
        return STATUS_FAILURE;
    }
    top->cli.wake_fd = top->wakes.fd;
    int status = top_sampler_open(&top->cli, &top->sampler);
    if (status == 0) {
        status = sample_and_show(top, is_live);
        top_sampler_close(top->sampler);
    }
    return status;
}

static int run_top(struct cli *cli, int argc, char **argv)
{
    struct options options = {.every_ms = EVERY_MS_DEFAULT};
    command_parse(&command_top, cli, argc, argv, &options);
    struct top top = {
        .cli = *cli,
        .wakes.fd = -1,
        .stop_fd = eventfd(0, EFD_CLOEXEC),
        .published_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK),
        .every_ms = options.every_ms,
        .lock = PTHREAD_MUTEX_INITIALIZER,
    };
    output_init(&top.page, cli->signal);
    int status = connect_and_show(&top, !options.is_once && screen_is_available());
    output_deinit(&top.page);
    wakes_close(&top.wakes);
    close(top.published_fd);
    close(top.stop_fd);
    return status;
}

const struct command command_top = {
    .name = "top",
    .summary = "watch the nodes, their rates and the followers",
    .task = TASK_OPERATE,
    .syntax = &top_syntax,
    .run = run_top,
};
