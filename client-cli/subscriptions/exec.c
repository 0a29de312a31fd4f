// A command per event. Everything is waited for in one place: the node, the commands, the signals.
//
// An event stays in flight while its command runs, however long, for the node is told so; what has
// no free place yet waits here, in flight too. Where events have keys, each is handed to an
// attachment of its own that has nothing else in flight: so the group sees to it that events of one
// key are here one at a time, in order, and that one that failed is repeated before the next. The
// first signal goes to the commands, which may end in peace, and starts none anew; the second kills
// them. What did not succeed then goes to others.
//
// With --reply, a job keeps its slot after its command has ended, until the reply is stored.

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/signalfd.h>
#include <sys/wait.h>
#include <unistd.h>

#include "client-cli/common/ambiguous_id.h"
#include "client-cli/common/clock.h"
#include "client-cli/common/pattern_hint.h"
#include "client-cli/subscriptions/backlog.h"
#include "client-cli/subscriptions/command_environment.h"
#include "client-cli/subscriptions/definition_found.h"
#include "client-cli/subscriptions/exec_options.h"
#include "client-cli/subscriptions/group_member.h"
#include "client-cli/subscriptions/job.h"
#include "client-cli/subscriptions/program.h"
#include "proto/base/utf8.h"

enum {
    ASK_AGAIN_MS = 10000,
    ATTEMPTS_DEFAULT = 10,
    TAGS_MAX = 64,
    EXTENSIONS_PER_ACK_WAIT = 3,
    EXTEND_PAUSE_MS_MAX = 20000, // a group waits at most a minute for a consumer that has moved
    START_AGAIN_MS = 1000,
};

struct exec {
    const struct cli *cli;
    const struct exec_options *options;
    struct group_member member;
    struct backlog backlog;
    struct replier replier;
    struct command_environment inherited; // by every command
    int signal_fd;
    int signal_number; // that asked us to end; 0: none
    bool is_killed;    // by a second signal
    struct job *running[EXEC_JOBS_MAX];
    uint64_t running_count;
    struct list_node waiting; // struct job
    uint64_t started;
    bool is_over; // nothing is taken any more
    int status;
    bool has_said_twice;
    enum trial trial;
    struct weir_attach_options attach;
    enum weir_key key;   // of the subscription
    bool is_key_assumed; // it was not there yet: what the options say
    bool has_attached;
    uint32_t ack_wait_ms;         // of the subscription
    uint32_t attempts;            // the same
    struct retry_backoff backoff; // the same
    struct instant ask_at; // from then on, a failure makes exec ask whether these have changed
    struct instant extend_at;
    struct instant start_at; // not before: commands could not be started
};

static void finish(struct exec *exec, int status)
{
    if (!exec->is_over) {
        exec->is_over = true;
        exec->status = status;
    }
}

// --- What becomes of an event ------------------------------------------------------------------

static void acknowledge(struct exec *exec, const struct acknowledgement *what)
{
    if (exec->member.has_ended) {
        return;
    }
    int outcome = group_member_acknowledge(&exec->member, what);
    if (outcome < 0 && outcome != WEIR_ERR_NOT_FOUND) {
        finish(exec, cli_failed(exec->member.weir, outcome));
    }
}

static void extend(struct exec *exec, const struct job *job)
{
    if (!exec->member.has_ended && weir_extend(exec->member.weir, job->place, job->id) < 0) {
        finish(exec, cli_failed(exec->member.weir, WEIR_ERR_MEMORY));
    }
}

static void fail(struct exec *exec, const struct job *job, const char *reason)
{
    char id[WEIR_ID_TEXT_SIZE];
    weir_id_format(job->id, id);
    if (exec->signal_number != 0 || job->is_abandoned) {
        cli_say("event %s, attempt %" PRIu32 ": %s; it is left to other consumers", id,
                job->attempt, reason);
        group_member_unread(&exec->member, job->place, job->id); // for we have told it to end
        return; // at once, when this consumer leaves
    }
    struct acknowledgement what = {
        .kind = job->is_hopeless ? ACK_PARK : ACK_NOT,
        .place = job->place,
        .id = job->id,
        .delay_ms = exec_retry_delay_ms(exec->options, exec->backoff, job->attempt),
        .reason = reason,
    };
    job_say_failed(job, exec->options->subscription, exec->attempts, reason);
    acknowledge(exec, &what);
    if (instant_reached(exec->ask_at, clock_now())) {
        exec->ask_at = instant_add(clock_now(), duration_ms(ASK_AGAIN_MS));
        generation_ask(&exec->member.generation, exec->member.weir, exec->member.name);
    }
}

static bool is_limit_reached(const struct exec *exec)
{
    return exec->options->limit > 0 && exec->started == exec->options->limit;
}

static void check_limit(struct exec *exec)
{
    if (is_limit_reached(exec) && exec->running_count == 0) {
        finish(exec, STATUS_OK);
    }
}

static void free_slot(struct exec *exec, struct job **place)
{
    job_free(*place);
    *place = NULL;
    exec->running_count--;
    check_limit(exec);
}

// Acknowledges the event or, unless `failure` is NULL, refuses it. Frees the job's slot.
static void settle_job(struct exec *exec, struct job **place, const char *failure)
{
    struct job *job = *place;
    struct acknowledgement what = {.kind = ACK_ONE, .place = job->place, .id = job->id};
    if (failure) {
        fail(exec, job, failure);
    } else {
        acknowledge(exec, &what);
    }
    free_slot(exec, place);
}

// A missing right or a full disk would fail every event, so exec ends instead of parking them.
static void on_replied(struct exec *exec, struct job **place, int err, const char *text)
{
    char reason[JOB_REASON_LENGTH + 1] = "";
    if (err != 0) {
        snprintf(reason, sizeof reason, "cannot store the reply: %s", text);
        utf8_clean(reason);
    }
    if (err != 0 && err != WEIR_ERR_INVALID && err != WEIR_ERR_LIMIT) {
        (*place)->is_abandoned = true;
        finish(exec, STATUS_FAILURE);
    }
    settle_job(exec, place, err != 0 ? reason : NULL);
}

static void pass_trial(struct exec *exec)
{
    exec->trial = TRIAL_NONE;
    (void)kill(getppid(), TRIAL_SIGNAL_PASSED);
}

static void judge_trial(struct exec *exec, struct job *job, bool has_failed)
{
    if (exec->trial != TRIAL_NONE && !has_failed) {
        pass_trial(exec);
    } else if (exec->trial == TRIAL_EXIT || trial_returns_event(exec->trial)) {
        job->is_abandoned |= trial_returns_event(exec->trial);
        finish(exec, TRIAL_STATUS_FAILED);
    }
}

// The command has ended; `failure` is NULL if it succeeded.
static void conclude_job(struct exec *exec, struct job **place, const char *failure)
{
    const struct reply_options *reply = &exec->options->reply;
    judge_trial(exec, *place, failure != NULL);
    bool is_returned = exec->signal_number != 0 || trial_returns_event(exec->trial);
    if (!reply->is_on || (failure && (!reply->has_errors || is_returned))) {
        settle_job(exec, place, failure);
        return;
    }
    int err = replier_send(&exec->replier, exec->member.weir, *place, failure, place);
    if (err != 0) {
        on_replied(exec, place, err, exec->replier.reason.text);
    }
}

// Shells, env and the dynamic loader exit with 126 or 127 if they cannot run a program.
static bool has_run(int wait_status)
{
    return wait_status != W_EXITCODE(126, 0) && wait_status != W_EXITCODE(127, 0);
}

static void on_ended(struct exec *exec, struct job **place)
{
    char reason[JOB_REASON_LENGTH + 1];
    int wait_status = job_take_status(*place, &exec->member.wakes);
    job_reason(*place, wait_status, exec->options->timeout_ms, reason);
    (*place)->is_hopeless = WIFEXITED(wait_status) && !(*place)->is_timed_out &&
                            exec->options->parks_at[WEXITSTATUS(wait_status)];
    if (exec->trial == TRIAL_RUNNABLE && exec->signal_number == 0 && has_run(wait_status)) {
        pass_trial(exec);
    }
    conclude_job(exec, place, job_has_succeeded(*place, wait_status) ? NULL : reason);
}

// Stops waiting for replies to be stored.
static void abandon_replies(struct exec *exec)
{
    for (uint64_t i = 0; i < exec->options->jobs; i++) {
        if (exec->running[i] && exec->running[i]->pid == 0) {
            exec->running[i]->is_abandoned = true;
            settle_job(exec, &exec->running[i], "the reply may not be stored");
        }
    }
}

// --- Starting ----------------------------------------------------------------------------------

// The event's job, if it runs or waits here already.
static struct job *find_job(const struct exec *exec, struct weir_id id)
{
    for (uint64_t i = 0; i < exec->options->jobs; i++) {
        if (exec->running[i] && weir_id_compare(exec->running[i]->id, id) == 0) {
            return exec->running[i];
        }
    }
    LIST_FOR_EACH((struct list_node *)&exec->waiting, link)
    {
        struct job *job = container_of(link, struct job, node);
        if (weir_id_compare(job->id, id) == 0) {
            return job;
        }
    }
    return NULL;
}

// Its command acknowledges it, where it is in flight now.
static void on_event_again(struct exec *exec, struct job *job, uint64_t place)
{
    job->place = place;
    extend(exec, job);
    if (!exec->has_said_twice) {
        char id[WEIR_ID_TEXT_SIZE];
        weir_id_format(job->id, id);
        cli_say("event %s was delivered again before its command had ended: the connection was "
                "lost, or commands take longer than the subscription's --ack-wait",
                id);
    }
    exec->has_said_twice = true;
}

static void on_event(struct exec *exec, uint64_t place, const struct weir_event *event)
{
    if (exec->is_over || is_limit_reached(exec)) {
        group_member_unread(&exec->member, place, event->id);
        return; // goes to others
    }
    if (!group_member_accepts(&exec->member, place, event)) {
        finish(exec, STATUS_FAILURE);
        return;
    }
    struct job *there = find_job(exec, event->id);
    if (there) {
        on_event_again(exec, there, place);
        return;
    }
    struct job *job = job_new(event, JOB_TAGS);
    struct command_environment environment = {0};
    struct weir_id id = event->id;
    int err = job ? command_environment_make(&environment, exec->inherited.variables,
                                             exec->options->subscription, event,
                                             command_environment_say_left_out, &id)
                  : WEIR_ERR_MEMORY;
    const char *text = weir_err_text(err);
    if (err == 0 && exec->options->reply.is_on) {
        err = replier_prepare(&exec->replier, event, job);
        text = exec->replier.reason.text;
    }
    if (err != 0) {
        command_environment_deinit(&environment);
        job_free(job);
        cli_say("%s", text);
        group_member_unread(&exec->member, place, event->id);
        finish(exec, cli_status(err));
        return;
    }
    job->place = place;
    extend(exec, job); // so the job stays ours if a node restarts
    job->environment = environment.variables;
    list_append(&exec->waiting, &job->node);
}

// What waits here goes to others, and what comes: nobody has worked on it.
static void drop_waiting(struct exec *exec)
{
    struct list_node *link;
    while ((link = list_first(&exec->waiting)) != NULL) {
        struct job *job = container_of(link, struct job, node);
        list_remove(link);
        group_member_unread(&exec->member, job->place, job->id);
        job_free(job);
    }
}

static void take_no_more(struct exec *exec)
{
    drop_waiting(exec);
    group_member_finish(&exec->member);
}

static void start_later(struct exec *exec, struct job *job, int error)
{
    if (exec->start_at.ns == 0) { // said once, until it works
        cli_say("cannot run %.100s: %s; trying again every second", exec->options->command[0],
                strerror(error));
    }
    exec->start_at = instant_add(clock_now(), duration_ms(START_AGAIN_MS));
    list_prepend(&exec->waiting, &job->node);
}

static void start(struct exec *exec, uint64_t index, struct job *job)
{
    job->tag = JOB_TAGS * (index + 1);
    job->output_max = weir_data_bytes_max(exec->member.weir);
    int error =
        job_start(job, &exec->member.wakes, exec->options->command, exec->options->timeout_ms);
    if (program_may_start_later(error)) {
        start_later(exec, job, error);
        return;
    }
    exec->start_at.ns = 0;
    exec->started++;
    if (is_limit_reached(exec)) {
        take_no_more(exec);
    }
    exec->running[index] = job;
    exec->running_count++;
    if (error == 0) {
        return;
    }
    char reason[JOB_REASON_LENGTH + 1];
    snprintf(reason, sizeof reason, "cannot run %.100s: %s%s", exec->options->command[0],
             strerror(error),
             error == ENOEXEC ? " (a script begins with a line such as #!/bin/sh)" : "");
    if (!program_is_unusable(error)) {
        utf8_clean(reason);
        conclude_job(exec, &exec->running[index], reason);
        return;
    }
    struct weir_reason better;
    cli_say("%s", program_check(exec->options->command[0], &better) ? reason : better.text);
    group_member_unread(&exec->member, job->place, job->id);
    finish(exec, trial_returns_event(exec->trial) ? TRIAL_STATUS_FAILED : STATUS_FAILURE);
    free_slot(exec, &exec->running[index]);
}

static void start_waiting(struct exec *exec)
{
    for (uint64_t i = 0; i < exec->options->jobs; i++) {
        struct list_node *link = list_first(&exec->waiting);
        if (!link || exec->is_over || is_limit_reached(exec) ||
            !instant_reached(exec->start_at, clock_now())) {
            return;
        }
        if (!exec->running[i]) {
            list_remove(link);
            start(exec, i, container_of(link, struct job, node));
        }
    }
}

// --- Places in the group -----------------------------------------------------------------------

// So many events at most are here, running or waiting.
static uint32_t events_max(const struct exec_options *options)
{
    return (uint32_t)(options->in_flight > 0 ? options->in_flight : options->jobs);
}

static void on_tuning(struct exec *exec, const struct weir_definition *definition)
{
    exec->ack_wait_ms = definition->ack_wait_ms;
    exec->attempts = definition->attempts;
    exec->backoff = definition_backoff(definition);
    exec->extend_at = clock_now();
}

// The key of the subscription, or the one that it will have. 0 or the exit status.
static int ask_key(struct exec *exec)
{
    struct weir *weir = exec->member.weir;
    exec->key = exec->options->definition.definition.key;
    exec->is_key_assumed = true;
    if (!exec->options->is_existing) {
        replier_check(&exec->replier, &exec->options->definition.definition, dots_of_client(weir));
    }
    const struct weir_subscription_row *row;
    int status = definition_find_row(exec->cli, weir, exec->options->subscription, &row);
    if (row) {
        on_tuning(exec, row->definition);
        exec->key = row->definition->key;
        exec->is_key_assumed = false;
        replier_check(&exec->replier, row->definition, dots_of_row(row));
    }
    if (status == 0 && exec->replier.err != 0) {
        cli_say("%s", exec->replier.reason.text);
        return exec->replier.err == WEIR_ERR_INVALID ? STATUS_USAGE : STATUS_FAILURE;
    }
    return status;
}

static int take_places(struct exec *exec, bool is_created)
{
    enum weir_key assumed = exec->key;
    int status = exec->is_key_assumed && !is_created ? ask_key(exec) : 0;
    if (status == 0 && (assumed == WEIR_KEY_NONE) != (exec->key == WEIR_KEY_NONE)) {
        cli_say("another consumer has just created subscription \"%s\" with a different "
                "--group-key: start this one again",
                exec->options->subscription);
        return STATUS_FAILURE;
    }
    uint32_t places = exec->key == WEIR_KEY_NONE ? 1 : events_max(exec->options);
    exec->attach.definition = NULL;
    for (uint32_t i = 1; i < places && i < GROUP_MEMBER_PLACES_MAX && status == 0; i++) {
        status = group_member_attach(&exec->member, &exec->attach);
    }
    return status;
}

static void on_attached(struct exec *exec, bool is_created)
{
    exec->extend_at = clock_now(); // what runs was in flight before
    if (!exec->has_attached && !is_created && !exec->backlog.name) { // a backlog says it itself
        generation_tell_pause(&exec->member.generation, exec->member.weir, exec->member.name);
    }
    int status = exec->has_attached ? 0 : take_places(exec, is_created);
    exec->has_attached = true;
    if (status != 0) {
        finish(exec, status);
    }
}

// --- Waiting -----------------------------------------------------------------------------------

static void signal_all(const struct exec *exec, int number)
{
    for (uint64_t i = 0; i < exec->options->jobs; i++) {
        if (exec->running[i]) {
            job_signal(exec->running[i], number);
        }
    }
}

static struct job **find_process(struct exec *exec, pid_t pid)
{
    for (uint64_t i = 0; i < exec->options->jobs; i++) {
        if (exec->running[i] && exec->running[i]->pid == pid) {
            return &exec->running[i];
        }
    }
    return NULL;
}

// Takes the status of every process that has ended. Not only commands: what they leave behind is
// handed to process 1, which we are in a container.
static void reap(struct exec *exec)
{
    siginfo_t ended = {0};
    while (waitid(P_ALL, 0, &ended, WEXITED | WNOHANG | WNOWAIT) == 0 && ended.si_pid > 0) {
        struct job **place = find_process(exec, ended.si_pid);
        if (place) {
            on_ended(exec, place);
        } else {
            (void)waitpid(ended.si_pid, NULL, 0);
        }
        ended.si_pid = 0;
    }
}

static void on_signal(struct exec *exec)
{
    struct signalfd_siginfo info;
    if (read(exec->signal_fd, &info, sizeof info) != (ssize_t)sizeof info) {
        return;
    }
    if (info.ssi_signo == SIGCHLD) {
        reap(exec);
        return;
    }
    bool is_second = exec->signal_number != 0;
    if (!is_second) {
        exec->signal_number = (int)info.ssi_signo;
        finish(exec, STATUS_SIGNAL + exec->signal_number);
        if (exec->running_count > 0) {
            cli_remark(exec->cli, "waiting for %" PRIu64 " command%s; another signal kills %s",
                       exec->running_count, exec->running_count > 1 ? "s" : "",
                       exec->running_count > 1 ? "them" : "it");
        }
    }
    exec->is_killed = is_second;
    signal_all(exec, is_second ? SIGKILL : exec->signal_number);
}

static void on_woken(struct exec *exec)
{
    uint64_t tags[TAGS_MAX];
    size_t count = wakes_take(&exec->member.wakes, tags, TAGS_MAX);
    for (size_t i = 0; i < count; i++) {
        if (tags[i] == GROUP_MEMBER_SIGNAL) {
            on_signal(exec);
            continue;
        }
        struct job **place = &exec->running[tags[i] / JOB_TAGS - 1];
        if (!*place || (*place)->pid == 0) {
            continue; // it has ended in this very round
        }
        if (tags[i] % JOB_TAGS == JOB_TAG_SAID) {
            job_listen(*place, &exec->member.wakes);
        } else {
            on_ended(exec, place);
        }
    }
}

// Says that we are still at it, when it is time. Returns when it is again.
static struct instant extend_all(struct exec *exec, struct instant at)
{
    if (exec->running_count == 0 && list_is_empty(&exec->waiting)) {
        return INSTANT_NEVER;
    }
    if (!instant_reached(exec->extend_at, at)) {
        return exec->extend_at;
    }
    for (uint64_t i = 0; i < exec->options->jobs; i++) {
        if (exec->running[i]) {
            extend(exec, exec->running[i]);
        }
    }
    LIST_FOR_EACH(&exec->waiting, link)
    {
        extend(exec, container_of(link, struct job, node));
    }
    int64_t pause_ms = exec->ack_wait_ms / EXTENSIONS_PER_ACK_WAIT;
    pause_ms = pause_ms < EXTEND_PAUSE_MS_MAX ? pause_ms : EXTEND_PAUSE_MS_MAX;
    exec->extend_at = instant_add(at, duration_ms(pause_ms > 0 ? pause_ms : 1));
    return exec->extend_at;
}

// Those whose time is over; returns how long until the next, -1: for ever.
static int64_t time_out(struct exec *exec)
{
    struct instant at = clock_now();
    struct instant next = extend_all(exec, at);
    if (!list_is_empty(&exec->waiting) && !instant_reached(exec->start_at, at)) {
        next = instant_earlier(next, exec->start_at);
    }
    for (uint64_t i = 0; i < exec->options->jobs; i++) {
        if (!exec->running[i]) {
            continue;
        }
        if (instant_reached(exec->running[i]->deadline, at)) {
            job_time_out(exec->running[i]);
        }
        next = instant_earlier(next, exec->running[i]->deadline);
    }
    return clock_timeout_ms(next);
}

// Whether all that was there is done is asked while nothing is to do.
static int64_t ask_backlog(struct exec *exec, int64_t timeout_ms)
{
    int err = 0;
    if (exec->running_count > 0 || !list_is_empty(&exec->waiting) || exec->member.has_ended ||
        !exec->member.is_attached) {
        return timeout_ms;
    }
    int64_t until_ms = clock_timeout_ms(backlog_ask(&exec->backlog, exec->member.weir, &err));
    if (err != 0) {
        finish(exec, cli_failed(exec->member.weir, err));
    }
    return timeout_ms < 0 || (until_ms >= 0 && until_ms < timeout_ms) ? until_ms : timeout_ms;
}

static void turn(struct exec *exec)
{
    const struct weir_notice *notice;
    int64_t timeout_ms = ask_backlog(exec, time_out(exec));
    if (exec->member.has_ended) {
        struct pollfd polled = {.fd = exec->member.wakes.fd, .events = POLLIN};
        (void)poll(&polled, 1, (int)timeout_ms);
        on_woken(exec);
        return;
    }
    int outcome = weir_wait_next(exec->member.weir, timeout_ms, &notice);
    if (outcome == WEIR_WOKEN) {
        on_woken(exec);
    } else if (outcome < 0) {
        finish(exec, cli_failed(exec->member.weir, outcome));
        exec->member.has_ended = true; // there is nobody to tell any more
    }
    if (outcome != 0) {
        return;
    }
    backlog_notice(&exec->backlog, notice);
    if (exec->backlog.is_done) {
        finish(exec, STATUS_OK);
    }
    if (notice->kind == WEIR_NOTICE_EVENT) {
        on_event(exec, notice->subscription, notice->event);
    } else if (notice->kind == WEIR_NOTICE_PRODUCED) {
        const struct weir_produced *produced = notice->produced;
        if (!exec->is_killed) { // otherwise its job was abandoned
            on_replied(exec, produced->context, produced->err, produced->text);
        }
    } else {
        if (notice->kind == WEIR_NOTICE_MARK && notice->mark->kind == WEIR_MARK_MOVED) {
            exec->extend_at = clock_now(); // the next coordinator does not know what runs
        }
        if (notice->kind == WEIR_NOTICE_MARK && notice->mark->kind == WEIR_MARK_CAUGHT_UP &&
            exec->member.has_created && exec->started == 0 && list_is_empty(&exec->waiting)) {
            const struct weir_definition *created = &exec->options->definition.definition;
            pattern_hint(exec->cli, created->patterns, created->patterns_count);
            exec->member.has_created = false; // it is said once
        }
        bool is_attached = notice->kind == WEIR_NOTICE_ATTACHED;
        bool is_created = is_attached && notice->attached->is_created;
        int status;
        if (group_member_notice(&exec->member, notice, &status)) {
            finish(exec, status);
        } else if (exec->member.generation.has_tuning) {
            on_tuning(exec, &exec->member.generation.tuning);
        } else if (is_attached) {
            on_attached(exec, is_created);
        } else if (exec->member.is_standing_by) {
            drop_waiting(exec); // another consumer has these events by now
            exec->has_attached = false;
        }
    }
}

static int follow(struct exec *exec)
{
    while (!exec->is_over || exec->running_count > 0) {
        start_waiting(exec);
        if (exec->is_over) {
            take_no_more(exec);
        }
        if (!exec->is_over || exec->running_count > 0) {
            turn(exec);
        }
        if (exec->is_killed || exec->member.has_ended) {
            abandon_replies(exec);
        }
    }
    take_no_more(exec);
    group_member_leave(&exec->member);
    backlog_report_end(&exec->backlog, exec->member.weir);
    return exec->status;
}

// Signals are taken from a descriptor from now on: a new one, or this one, which then tells of
// processes too. Not those that we were started to ignore (nohup). -1: see errno.
static int open_signals(int fd)
{
    static const int numbers[] = {SIGINT, SIGTERM, SIGHUP};
    sigset_t signals;
    sigemptyset(&signals);
    if (fd >= 0) {
        sigaddset(&signals, SIGCHLD);
    }
    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++) {
        struct sigaction now;
        if (sigaction(numbers[i], NULL, &now) == 0 && now.sa_handler != SIG_IGN) {
            sigaddset(&signals, numbers[i]);
        }
    }
    return sigprocmask(SIG_BLOCK, &signals, NULL) < 0
               ? -1
               : signalfd(fd, &signals, SFD_CLOEXEC | SFD_NONBLOCK);
}

// For a signal that came before there was anything to follow.
static int status_of_waiting_signal(const struct exec *exec)
{
    struct signalfd_siginfo info;
    bool is_read = read(exec->signal_fd, &info, sizeof info) == (ssize_t)sizeof info;
    return is_read ? STATUS_SIGNAL + (int)info.ssi_signo : cli_status_of_signal(exec->cli);
}

static int attach_and_follow(struct exec *exec)
{
    const struct exec_options *options = exec->options;
    const struct weir_definition definition = exec_definition(options);
    exec->ack_wait_ms = definition.ack_wait_ms;
    exec->attempts = definition.attempts > 0 ? definition.attempts : ATTEMPTS_DEFAULT;
    exec->attach = (struct weir_attach_options){
        .size = sizeof exec->attach,
        .name = options->subscription,
        .definition = options->is_existing ? NULL : &definition,
    };
    if (command_environment_inherit(&exec->inherited, environ, &exec->cli->connection) != 0) {
        cli_say("%s", weir_err_text(WEIR_ERR_MEMORY));
        return STATUS_FAILURE;
    }
    int status = group_member_open(&exec->member, exec->cli, exec->signal_fd, true, &exec->attach);
    status = status != 0 ? status : ask_key(exec);
    if (status == 0) {
        exec->attach.in_flight = exec->key == WEIR_KEY_NONE ? events_max(options) : 1;
        status = group_member_attach(&exec->member, &exec->attach);
    }
    exec->member.follows_tuning = true;
    exec->member.is_standby = options->is_standby;
    exec->member.asked = &options->definition.definition;
    if (status == 0 && open_signals(exec->signal_fd) < 0) {
        cli_say("cannot set up signals: %s", strerror(errno));
        status = STATUS_FAILURE;
    } else if (status == 0) {
        reap(exec);
        status = follow(exec);
    } else if (status > STATUS_SIGNAL) {
        status = status_of_waiting_signal(exec);
    }
    group_member_close(&exec->member);
    return status;
}

static int run(struct cli *cli, int argc, char **argv)
{
    struct exec_options options = {.jobs = 1, .retry_delay_ms = UINT64_MAX};
    struct weir_reason reason = {0};
    definition_options_init(&options.definition);
    command_parse(&command_exec, cli, argc, argv, &options);
    int err =
        definition_options_check(options.subscription, &options.definition.definition, &reason);
    if (err != 0) {
        cli_say("%s", reason.text);
        return err == WEIR_ERR_INVALID ? STATUS_USAGE : cli_status(err);
    }
    if (!program_check(options.command[0], &reason)) {
        cli_say("%s", reason.text);
        return trial_returns_event(options.trial) ? TRIAL_STATUS_FAILED : STATUS_FAILURE;
    }
    int refusal =
        ambiguous_id_check(cli, options.definition.start, options.definition.start_id_text);
    if (refusal != 0) {
        return refusal;
    }
    struct exec *exec = calloc(1, sizeof *exec);
    if (!exec) {
        cli_say("%s", weir_err_text(WEIR_ERR_MEMORY));
        return STATUS_FAILURE;
    }
    exec->cli = cli;
    exec->options = &options;
    exec->trial = options.trial;
    exec->replier.options = &options.reply;
    list_init(&exec->waiting);
    backlog_init(&exec->backlog, options.stops_when_empty ? options.subscription : NULL);
    exec->signal_fd = open_signals(-1);
    int status = STATUS_FAILURE;
    if (exec->signal_fd < 0) {
        cli_say("cannot set up signals: %s", strerror(errno));
    } else {
        status = *cli->signal ? cli_status_of_signal(cli) : attach_and_follow(exec);
        close(exec->signal_fd);
    }
    command_environment_deinit(&exec->inherited);
    backlog_deinit(&exec->backlog);
    replier_deinit(&exec->replier);
    free(exec);
    return status;
}

const struct command command_exec = {
    .name = "exec",
    .summary = "run a command for each event of a durable subscription",
    .task = TASK_WORK,
    .syntax = &exec_syntax,
    .run = run,
};
