// One loop waits for the node, the keepers and signals. Versions are chosen only when the
// subscription has caught up, so that the history of a program is not run on the way. Programs keep
// running while no node answers.

#include "client-cli/run/serve.h"

#include <assert.h>
#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <unistd.h>

#include "client-cli/common/clock.h"
#include "client-cli/common/losses.h"
#include "client-cli/common/views.h"
#include "client-cli/run/served_program.h"
#include "client-cli/subscriptions/command_environment.h"

// The tag of a program is its index.
enum {
    TAG_SIGNAL = SERVE_PROGRAMS_MAX,
    LAST_RECORDS_TIMEOUT_MS = 2000,
    RECORDS_PENDING_MAX = 4096
};

struct serve {
    struct program_host host;
    struct command_environment environment;
    struct served_program programs[SERVE_PROGRAMS_MAX];
    size_t programs_count;
    bool is_caught_up;
    struct losses losses;
};

static int say_failure(const struct reason *reason)
{
    cli_say("%s", reason->text);
    return STATUS_FAILURE;
}

// Returns whether any keeper is left.
static bool list_keepers(const struct serve *serve, pid_t pids_out[SERVE_PROGRAMS_MAX])
{
    bool has_any = false;
    for (size_t i = 0; i < serve->programs_count; i++) {
        pids_out[i] = serve->programs[i].keeper.pid;
        has_any |= pids_out[i] > 0;
    }
    return has_any;
}

static void reap_keepers(struct serve *serve)
{
    uint64_t tags[SERVE_PROGRAMS_MAX + 1];
    size_t count = wakes_take(&serve->host.wakes, tags, SERVE_PROGRAMS_MAX + 1);
    for (size_t i = 0; i < count; i++) {
        if (tags[i] == TAG_SIGNAL) {
            continue;
        }
        struct served_program *program = &serve->programs[tags[i]];
        if (keeper_take_proof(&program->keeper)) {
            served_program_on_proof(program);
            continue;
        }
        wakes_remove(&serve->host.wakes, program->keeper.fd);
        struct keeper_report report = keeper_finish(&program->keeper);
        if (report.stage == STAGES_COUNT) { // we have inherited its processes
            pid_t keepers[SERVE_PROGRAMS_MAX];
            (void)list_keepers(serve, keepers);
            kill_descendants(keepers, serve->programs_count);
        }
        served_program_on_exit(program, report);
    }
}

static int offer_event(struct serve *serve, const struct weir_event *event)
{
    for (size_t i = 0; i < serve->programs_count; i++) {
        struct served_program *program = &serve->programs[i];
        struct reason reason;
        if (bytes_equal(bytes_from(event->name), bytes_of_text(program->namespace)) &&
            served_program_offer(program, event, &reason) != 0) {
            return say_failure(&reason);
        }
    }
    return 0;
}

// Returns 0 to go on, or the exit status.
static int handle_notice(struct serve *serve, const struct weir_notice *notice)
{
    if (notice->kind == WEIR_NOTICE_EVENT) {
        return offer_event(serve, notice->event);
    }
    if (notice->kind == WEIR_NOTICE_END) {
        cli_say("cannot read the versions of the programs: %s",
                notice->end->text ? notice->end->text : "the subscription has ended");
        return STATUS_FAILURE;
    }
    if (notice->kind == WEIR_NOTICE_SUBSCRIBED) {
        serve->is_caught_up = false;
    } else if (notice->kind == WEIR_NOTICE_MARK && notice->mark->kind == WEIR_MARK_CAUGHT_UP) {
        serve->is_caught_up = true;
    } else if (notice->kind == WEIR_NOTICE_PRODUCED && notice->produced->err != 0) {
        cli_say("cannot record the state of a program: %s", notice->produced->text);
    } else if (notice->kind == WEIR_NOTICE_DISCONNECTED &&
               losses_is_news(&serve->losses, notice->connection)) {
        cli_remark(serve->host.cli, "%s; connecting again", notice->connection->text);
        serve->host.is_disconnected = true;
    } else if (notice->kind == WEIR_NOTICE_CONNECTED && serve->host.is_disconnected) {
        cli_remark(serve->host.cli, "connected again");
        serve->host.is_disconnected = false;
        serve->losses = (struct losses){0};
    }
    return 0;
}

// Returns 0 to go on, or the exit status.
static int serve_turn(struct serve *serve)
{
    reap_keepers(serve);
    if (*serve->host.cli->signal) {
        return cli_status_of_signal(serve->host.cli);
    }
    struct instant next = INSTANT_NEVER;
    for (size_t i = 0; i < serve->programs_count; i++) {
        struct reason reason;
        if (serve->is_caught_up && served_program_decide(&serve->programs[i], &reason) != 0) {
            return say_failure(&reason);
        }
        next = instant_earlier(next, served_program_start_if_due(&serve->programs[i]));
    }
    const struct weir_notice *notice;
    int outcome = weir_wait_next(serve->host.weir, clock_timeout_ms(next), &notice);
    if (outcome < 0) {
        return cli_failed(serve->host.weir, outcome);
    }
    return outcome == 0 ? handle_notice(serve, notice) : 0;
}

// A second signal ends this process, and the keepers then kill their programs.
static void stop_programs(struct serve *serve)
{
    struct program_host *host = &serve->host;
    wakes_remove(&host->wakes, host->cli->wake_fd);
    for (size_t i = 0; i < serve->programs_count; i++) {
        served_program_stop(&serve->programs[i]);
    }
    pid_t keepers[SERVE_PROGRAMS_MAX];
    while (list_keepers(serve, keepers)) {
        struct pollfd polled = {.fd = host->wakes.fd, .events = POLLIN};
        (void)poll(&polled, 1, -1);
        reap_keepers(serve);
    }
    if (weir_pending(host->weir) > 0 &&
        weir_wait_settled(host->weir, 0, LAST_RECORDS_TIMEOUT_MS) != 0) {
        cli_say("the last states of the programs could not be recorded");
    }
}

static int follow_versions(struct serve *serve)
{
    const char *names[SERVE_PROGRAMS_MAX];
    for (size_t i = 0; i < serve->programs_count; i++) {
        names[i] = serve->programs[i].namespace;
    }
    const struct weir_subscribe_options options = {
        .size = sizeof options, .names = names, .names_count = serve->programs_count};
    uint64_t subscription;
    int err = weir_subscribe(serve->host.weir, &options, &subscription);
    if (err != 0) {
        return cli_failed(serve->host.weir, err);
    }
    int status;
    while ((status = serve_turn(serve)) == 0) {
    }
    stop_programs(serve);
    return status;
}

static int connect_and_serve(struct serve *serve)
{
    struct program_host *host = &serve->host;
    struct cli woken = *host->cli;
    woken.wake_fd = host->wakes.fd;
    struct weir_options options = {.reconnect = WEIR_RECONNECT_LATER,
                                   .pending_events_max = RECORDS_PENDING_MAX};
    int status = cli_open_cluster(&woken, &options, &host->weir, host->cluster);
    if (status != 0) {
        return status;
    }
    struct reason reason;
    if (state_dir_pin_cluster(&host->dir, host->cluster, &reason) != 0) {
        return say_failure(&reason);
    }
    for (size_t i = 0; i < serve->programs_count; i++) {
        served_program_load_good(&serve->programs[i]);
    }
    return follow_versions(serve);
}

static int prepare_serve(struct serve *serve, const struct serve_options *options,
                         struct reason *reason)
{
    struct program_host *host = &serve->host;
    for (size_t i = 0; i < options->trust_paths_count; i++) {
        int err = trusted_keys_read(&host->trusted, options->trust_paths[i], reason);
        if (err != 0) {
            return err;
        }
    }
    int err = state_dir_init(&host->dir, options->state_dir, reason);
    for (size_t i = 0; err == 0 && i < options->names_count; i++) {
        serve->programs_count++;
        err = served_program_open(&serve->programs[i], host, options->names[i], i, reason);
    }
    if (err != 0) {
        return err;
    }
    if (command_environment_inherit(&serve->environment, environ, &host->cli->connection) != 0) {
        return reason_set(reason, ERR_MEMORY, "%s", err_text(ERR_MEMORY));
    }
    host->environment = serve->environment.variables;
    if (access("/proc/self/exe", X_OK) < 0) {
        return reason_set(reason, ERR_IO, "cannot supervise programs without /proc: mount it");
    }
    if (prctl(PR_SET_CHILD_SUBREAPER, 1) < 0 || wakes_open(&host->wakes) != 0 ||
        wakes_add(&host->wakes, host->cli->wake_fd, false, TAG_SIGNAL) != 0) {
        return reason_set(reason, ERR_IO, "cannot set up: %s", strerror(errno));
    }
    return 0;
}

int serve_programs(const struct cli *cli, const struct serve_options *options)
{
    assert(options->names_count > 0 && options->trust_paths_count > 0);
    if ((geteuid() == 0 || getuid() == 0) && !options->allows_root) {
        cli_say("refusing to run programs as root: use another user, or add --as-root");
        return STATUS_FAILURE;
    }
    struct serve *serve = calloc(1, sizeof *serve);
    if (!serve) {
        return cli_fail(ERR_MEMORY, NULL);
    }
    serve->host.cli = cli;
    serve->host.wakes.fd = -1;
    serve->host.times = (struct keeper_times){options->warm_up_ms, options->stop_timeout_ms};
    struct reason reason;
    int status = prepare_serve(serve, options, &reason) != 0 ? say_failure(&reason)
                                                             : connect_and_serve(serve);
    for (size_t i = 0; i < serve->programs_count; i++) {
        served_program_close(&serve->programs[i]);
    }
    weir_free(serve->host.weir);
    wakes_close(&serve->host.wakes);
    command_environment_deinit(&serve->environment);
    free(serve);
    return status;
}
