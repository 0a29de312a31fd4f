// A process group cannot hold a program's processes: `weir exec` makes a group for each command,
// and daemons leave theirs. The keeper is a child subreaper instead, so every orphan among its
// descendants becomes its child, and it kills children until it has none. The kernel tells it when
// its parent dies, even by SIGKILL. It has its own session, so a terminal signals only the parent.
//
// A stop goes from front to back, so that no line is lost: the input stage ends, the program reads
// the end of its input, and the output stage stores the program's last lines.

#include "client-cli/run/keeper.h"

#include <assert.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "client-cli/common/clock.h"
#include "client-cli/common/command.h"
#include "client-cli/subscriptions/program.h"
#include "proto/text/parse.h"

enum { SIGNAL_PARENT_DIED = SIGUSR1, REPORT_FD = 3, STATUS_CANNOT_RUN = 127 };

// The bytes on REPORT_FD: at most one proof, then the end, which a struct keeper_report follows.
enum { MESSAGE_PROOF = 1, MESSAGE_END };

// Returns the parent of the process, or 0 if the process is gone.
static pid_t read_parent(pid_t pid)
{
    char text[256];
    snprintf(text, sizeof text, "/proc/%d/stat", (int)pid);
    int fd = open(text, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return 0;
    }
    ssize_t length = read(fd, text, sizeof text - 1);
    close(fd);
    text[length > 0 ? length : 0] = '\0';
    const char *end = strrchr(text, ')'); // "PID (NAME) S PARENT ..."
    return end && strlen(end) > 4 ? (pid_t)strtol(end + 4, NULL, 10) : 0;
}

// Returns whether it killed any. The pid of a child is not reused before the child is reaped.
static bool kill_children(const pid_t *spared, size_t spared_count)
{
    DIR *processes = opendir("/proc");
    if (!processes) {
        cli_say("cannot look for leftover processes in /proc: %s", strerror(errno));
        return false;
    }
    bool has_killed = false;
    const struct dirent *entry;
    while ((entry = readdir(processes)) != NULL) {
        uint64_t number;
        if (!parse_number(entry->d_name, 1, INT32_MAX, &number)) {
            continue;
        }
        pid_t pid = (pid_t)number;
        bool is_spared = read_parent(pid) != getpid();
        for (size_t i = 0; i < spared_count; i++) {
            is_spared |= spared[i] == pid;
        }
        if (!is_spared && kill(pid, SIGKILL) == 0) {
            (void)waitpid(pid, NULL, 0);
            has_killed = true;
        }
    }
    closedir(processes);
    return has_killed;
}

void kill_descendants(const pid_t *spared, size_t spared_count)
{
    while (kill_children(spared, spared_count)) {
    }
}

// --- In the keeper -----------------------------------------------------------------------------

struct running_pipeline {
    pid_t pids[STAGES_COUNT]; // 0: not running
    // The read end of the program's input, or -1. It is held until the program's end is noted, so
    // that the input stage does not fail first and seem to be the cause.
    int input_fd;
    // Its write end, or -1. It is held until the input stage's end is noted, for the same reason.
    int feed_fd;
    uint64_t stop_timeout_ms;
    bool is_stopping;
    bool awaits_signal; // from `weir exec`, as the proof of a handler
    struct instant good_at;
    struct instant terminate_at; // for the main stage
    struct instant kill_at;
    struct keeper_report report;
};

static _Noreturn void exit_with_errno(const char *action)
{
    cli_say("cannot %s: %s", action, strerror(errno));
    _exit(STATUS_CANNOT_RUN);
}

static _Noreturn void execute_stage(const struct stage *stage, char *const *environment)
{
    static const int numbers[] = {SIGINT, SIGTERM, SIGHUP, SIGPIPE, SIGXFSZ};
    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++) {
        (void)signal(numbers[i], SIG_DFL);
    }
    sigset_t none;
    sigemptyset(&none);
    (void)sigprocmask(SIG_SETMASK, &none, NULL);
    execve(stage->path, (char *const *)stage->arguments, environment);
    int error = errno;
    struct weir_reason reason;
    if (program_check(stage->path, &reason)) {
        cli_say("cannot run %s: %s", stage->path, strerror(error));
    } else {
        cli_say("%s", reason.text);
    }
    _exit(STATUS_CANNOT_RUN);
}

// Returns -1 if it cannot fork. A descriptor of -1 keeps the keeper's own.
static pid_t start_stage(const struct stage *stage, char *const *environment, int input, int output)
{
    pid_t pid = fork();
    if (pid != 0) {
        return pid;
    }
    // With its own group, a script's `kill 0` does not reach the other stages.
    if (setpgid(0, 0) < 0 || prctl(PR_SET_PDEATHSIG, SIGTERM) < 0 ||
        (input >= 0 && dup2(input, STDIN_FILENO) < 0) ||
        (output >= 0 && dup2(output, STDOUT_FILENO) < 0)) {
        exit_with_errno("set up a process");
    }
    execute_stage(stage, environment);
}

// Returns false and sets errno if a stage cannot be started.
static bool start_stages(struct running_pipeline *running, const struct pipeline *pipeline,
                         char *const *environment)
{
    int input = -1;
    for (int role = 0; role < STAGES_COUNT; role++) {
        if (!pipeline->stages[role].path) {
            continue;
        }
        int ends[2] = {-1, -1};
        bool has_next = role + 1 < STAGES_COUNT && pipeline->stages[role + 1].path;
        if (has_next && pipe2(ends, O_CLOEXEC) < 0) {
            return false;
        }
        pid_t pid = start_stage(&pipeline->stages[role], environment, input, ends[1]);
        if (pid < 0) {
            return false;
        }
        running->pids[role] = pid;
        if (role == STAGE_MAIN) {
            running->input_fd = input;
        } else if (input >= 0) {
            close(input);
        }
        if (role == STAGE_INPUT) {
            running->feed_fd = ends[1];
        } else if (has_next) {
            close(ends[1]);
        }
        input = ends[0];
    }
    return true;
}

static void begin_stop(struct running_pipeline *running)
{
    if (running->is_stopping) {
        return;
    }
    running->is_stopping = true;
    running->good_at = INSTANT_NEVER;
    int64_t timeout_ms = (int64_t)running->stop_timeout_ms;
    running->kill_at = instant_add(clock_now(), duration_ms(timeout_ms));
    running->terminate_at = clock_now();
    if (running->pids[STAGE_INPUT] > 0) {
        (void)kill(running->pids[STAGE_INPUT], SIGTERM);
    }
    if (running->input_fd >= 0) {
        running->terminate_at = instant_add(clock_now(), duration_ms(timeout_ms / 2));
    }
}

static void close_input(struct running_pipeline *running)
{
    if (running->input_fd >= 0) {
        (void)ioctl(running->input_fd, FIONREAD, &running->report.unread_bytes);
        close(running->input_fd);
        running->input_fd = -1;
    }
}

// The report is about the program, unless another stage failed before the stop began.
static void reap_stages(struct running_pipeline *running)
{
    bool has_ended = false;
    int status;
    pid_t pid;
    while ((pid = waitpid(-1, &status, WNOHANG)) > 0) {
        for (int role = 0; role < STAGES_COUNT; role++) {
            if (running->pids[role] != pid) {
                continue;
            }
            running->pids[role] = 0;
            has_ended = true;
            bool is_cause = role == STAGE_MAIN || (status != 0 && !running->is_stopping);
            if (is_cause && running->report.stage == STAGE_MAIN) {
                running->report.stage = role;
                running->report.wait_status = status;
            }
        }
    }
    if (running->pids[STAGE_INPUT] == 0 && running->feed_fd >= 0) {
        close(running->feed_fd);
        running->feed_fd = -1;
    }
    if (has_ended) {
        begin_stop(running);
    }
    if (has_ended && running->pids[STAGE_MAIN] == 0) {
        close_input(running);
        kill_descendants(running->pids, STAGES_COUNT); // they may hold the output pipe open
    }
}

static void send_message(uint8_t message)
{
    (void)!write(REPORT_FD, &message, 1);
}

// `number` is the signal that was just taken. Another one may have overtaken that of the proof.
static void check_proof(struct running_pipeline *running, int number)
{
    sigset_t pending;
    bool has_signal = number == TRIAL_SIGNAL_PASSED ||
                      (sigpending(&pending) == 0 && sigismember(&pending, TRIAL_SIGNAL_PASSED));
    if (running->awaits_signal ? has_signal : instant_reached(running->good_at, clock_now())) {
        running->awaits_signal = false;
        running->good_at = INSTANT_NEVER;
        send_message(MESSAGE_PROOF);
    }
}

// Returns when all stages have ended, or must be killed.
static void watch_stages(struct running_pipeline *running, const sigset_t *signals)
{
    const pid_t *pids = running->pids;
    while (pids[STAGE_INPUT] > 0 || pids[STAGE_MAIN] > 0 || pids[STAGE_OUTPUT] > 0) {
        if (instant_reached(running->kill_at, clock_now())) {
            return;
        }
        if (instant_reached(running->terminate_at, clock_now())) {
            running->terminate_at = INSTANT_NEVER;
            if (pids[STAGE_MAIN] > 0 && kill(-pids[STAGE_MAIN], SIGTERM) < 0) {
                (void)kill(pids[STAGE_MAIN], SIGTERM); // it has not made its group yet
            }
        }
        struct instant next = instant_earlier(running->terminate_at, running->kill_at);
        int64_t ms = clock_timeout_ms(instant_earlier(next, running->good_at));
        struct timespec timeout = {.tv_sec = ms / 1000, .tv_nsec = ms % 1000 * 1000000};
        int number = sigtimedwait(signals, NULL, ms < 0 ? NULL : &timeout);
        if (number == SIGNAL_PARENT_DIED) {
            return;
        }
        reap_stages(running);
        check_proof(running, number);
        if (number == SIGTERM) {
            begin_stop(running);
        }
    }
}

// Closes the parent's connection, locks and pipes, and detaches from its terminal and its input.
static void become_keeper(pid_t parent, int report_fd)
{
    if (setsid() < 0 || prctl(PR_SET_CHILD_SUBREAPER, 1) < 0 ||
        prctl(PR_SET_PDEATHSIG, SIGNAL_PARENT_DIED) < 0 || dup2(report_fd, REPORT_FD) < 0 ||
        fcntl(REPORT_FD, F_SETFD, FD_CLOEXEC) < 0) {
        exit_with_errno("set up a process");
    }
    if (getppid() != parent) {
        _exit(STATUS_FAILURE);
    }
    closefrom(REPORT_FD + 1);
    close(STDIN_FILENO);
    if (open("/dev/null", O_RDONLY) != STDIN_FILENO) {
        exit_with_errno("open /dev/null");
    }
}

static _Noreturn void run_keeper(const struct pipeline *pipeline, char *const *environment,
                                 struct keeper_times times, const sigset_t *signals)
{
    struct running_pipeline running = {
        .input_fd = -1,
        .feed_fd = -1,
        .stop_timeout_ms = times.stop_timeout_ms,
        .awaits_signal = pipeline->is_handler,
        .good_at = pipeline->is_handler
                       ? INSTANT_NEVER
                       : instant_add(clock_now(), duration_ms((int64_t)times.warm_up_ms)),
        .terminate_at = INSTANT_NEVER,
        .kill_at = INSTANT_NEVER,
        .report = {.stage = STAGE_MAIN, .wait_status = W_EXITCODE(0, SIGKILL)},
    };
    if (start_stages(&running, pipeline, environment)) {
        watch_stages(&running, signals);
    } else {
        cli_say("cannot start a process: %s", strerror(errno));
        running.report.stage = STAGES_COUNT;
        running.report.wait_status = W_EXITCODE(STATUS_CANNOT_RUN, 0);
    }
    bool loses_lines = running.pids[STAGE_OUTPUT] > 0 && running.report.stage == STAGE_MAIN &&
                       running.pids[STAGE_MAIN] == 0;
    if (loses_lines) {
        running.report.stage = STAGE_OUTPUT;
        running.report.wait_status = W_EXITCODE(0, SIGKILL);
    }
    kill_descendants(NULL, 0);
    close_input(&running);
    send_message(MESSAGE_END);
    (void)!write(REPORT_FD, &running.report, sizeof running.report);
    _exit(STATUS_OK);
}

// --- In the parent -----------------------------------------------------------------------------

int keeper_start(struct keeper *keeper, const struct pipeline *pipeline, char *const *environment,
                 struct keeper_times times, struct reason *reason)
{
    assert(keeper->pid == 0 && pipeline->stages[STAGE_MAIN].path);
    static const int numbers[] = {
        SIGCHLD, SIGTERM, SIGINT, SIGHUP, SIGNAL_PARENT_DIED, TRIAL_SIGNAL_PASSED};
    sigset_t signals;
    sigset_t before;
    sigemptyset(&signals);
    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++) {
        sigaddset(&signals, numbers[i]);
    }
    int ends[2];
    if (pipe2(ends, O_CLOEXEC) < 0) {
        return reason_set(reason, ERR_IO, "cannot make a pipe: %s", strerror(errno));
    }
    pid_t parent = getpid();
    (void)sigprocmask(SIG_BLOCK, &signals, &before);
    pid_t pid = fork();
    if (pid == 0) {
        become_keeper(parent, ends[1]);
        run_keeper(pipeline, environment, times, &signals);
    }
    int error = errno;
    (void)sigprocmask(SIG_SETMASK, &before, NULL);
    close(ends[1]);
    if (pid < 0) {
        close(ends[0]);
        return reason_set(reason, ERR_IO, "cannot start a process: %s", strerror(error));
    }
    *keeper = (struct keeper){.pid = pid, .fd = ends[0]};
    return 0;
}

void keeper_stop(const struct keeper *keeper)
{
    assert(keeper->pid > 0);
    (void)kill(keeper->pid, SIGTERM);
}

bool keeper_take_proof(const struct keeper *keeper)
{
    assert(keeper->pid > 0);
    uint8_t message;
    return read(keeper->fd, &message, 1) == 1 && message == MESSAGE_PROOF;
}

struct keeper_report keeper_finish(struct keeper *keeper)
{
    assert(keeper->pid > 0);
    int status = 0;
    while (waitpid(keeper->pid, &status, 0) < 0 && errno == EINTR) {
    }
    struct keeper_report report;
    if (status != 0 || read(keeper->fd, &report, sizeof report) != (ssize_t)sizeof report) {
        report = (struct keeper_report){.stage = STAGES_COUNT, .wait_status = status};
    }
    close(keeper->fd);
    *keeper = (struct keeper){0};
    return report;
}
