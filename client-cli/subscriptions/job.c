// The process is watched by a descriptor, so that no signal handler is needed and none is missed.
// It leads a group, so that a signal reaches all that it has started, and none comes twice from a
// terminal. Its input is a file in memory, which is complete before it starts: whoever runs it may
// die at any moment, and no command takes a part of an event, or none, for the whole.

#include "client-cli/subscriptions/job.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <pthread.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "client-cli/common/clock.h"
#include "client-cli/common/command.h"
#include "client-cli/common/whole_file.h"
#include "proto/base/utf8.h"

enum { READ_BYTES = 4096, GRACE_MS = 5000 };

struct job *job_new(const struct weir_event *event, uint64_t tag)
{
    struct job *job = calloc(1, sizeof *job);
    if (!job) {
        return NULL;
    }
    list_init(&job->node);
    job->tag = tag;
    job->id = event->id;
    job->attempt = event->attempt > 0 ? event->attempt : 1;
    job->pid_fd = -1;
    job->said_fd = -1;
    job->output_fd = -1;
    job->deadline = INSTANT_NEVER;
    if (buffer_append(&job->data, bytes_of(event->data.data, event->data.length)) != 0) {
        free(job);
        return NULL;
    }
    return job;
}

void job_free(struct job *job)
{
    if (!job) {
        return;
    }
    for (size_t i = 0; job->environment && job->environment[i]; i++) {
        free(job->environment[i]);
    }
    free(job->environment);
    free(job->reply_name);
    buffer_deinit(&job->correlation);
    buffer_deinit(&job->output);
    buffer_deinit(&job->data);
    free(job);
}

static void close_watched(struct wakes *wakes, int *fd)
{
    if (*fd >= 0) {
        wakes_remove(wakes, *fd);
        close(*fd);
        *fd = -1;
    }
}

// What the command has of us.
struct ends {
    int input;
    int said[2];   // it writes to the second
    int output[2]; // the same; both are -1 without a reply
};

static void close_end(int *fd)
{
    if (*fd >= 0) {
        close(*fd);
    }
    *fd = -1;
}

static void close_ends(struct ends *ends)
{
    close_end(&ends->input);
    close_end(&ends->said[0]);
    close_end(&ends->said[1]);
    close_end(&ends->output[0]);
    close_end(&ends->output[1]);
}

// Only the read end is non-blocking. Returns false and sets errno on failure.
static bool open_pipe(int ends_out[2])
{
    return pipe2(ends_out, O_CLOEXEC) == 0 && fcntl(ends_out[0], F_SETFL, O_NONBLOCK) == 0;
}

// Read from its beginning, and changed by nobody. Negative: see errno.
static int open_input(struct bytes data)
{
    int fd = memfd_create("event", MFD_CLOEXEC | MFD_ALLOW_SEALING);
    if (fd < 0) {
        return -1;
    }
    int error = write_whole(fd, data) ? 0 : errno;
    if (error == 0 && lseek(fd, 0, SEEK_SET) == 0 &&
        fcntl(fd, F_ADD_SEALS, F_SEAL_SHRINK | F_SEAL_GROW | F_SEAL_WRITE) == 0) {
        return fd;
    }
    error = error ? error : errno;
    close(fd);
    errno = error;
    return -1;
}

static int open_ends(const struct job *job, struct ends *ends)
{
    *ends = (struct ends){.input = -1, .said = {-1, -1}, .output = {-1, -1}};
    ends->input = open_input(buffer_bytes(&job->data));
    if (ends->input < 0 || !open_pipe(ends->said) ||
        (job->reply_name && !open_pipe(ends->output))) {
        int error = errno;
        close_ends(ends);
        return error;
    }
    return 0;
}

// In a group of its own, with the signals as a program expects them.
static int spawn(struct job *job, const struct ends *ends, char *const *argv)
{
    posix_spawn_file_actions_t actions;
    posix_spawnattr_t attributes;
    sigset_t none;
    sigset_t defaults;
    sigemptyset(&none);
    sigemptyset(&defaults);
    sigaddset(&defaults, SIGPIPE);
    sigaddset(&defaults, SIGXFSZ);
    int error = posix_spawn_file_actions_init(&actions);
    if (error != 0) {
        return error;
    }
    error = posix_spawnattr_init(&attributes);
    if (error != 0) {
        posix_spawn_file_actions_destroy(&actions);
        return error;
    }
    error = posix_spawn_file_actions_adddup2(&actions, ends->input, STDIN_FILENO);
    error =
        error ? error : posix_spawn_file_actions_adddup2(&actions, ends->said[1], STDERR_FILENO);
    if (error == 0 && job->reply_name) {
        error = posix_spawn_file_actions_adddup2(&actions, ends->output[1], STDOUT_FILENO);
    }
    (void)posix_spawnattr_setsigmask(&attributes, &none);
    (void)posix_spawnattr_setsigdefault(&attributes, &defaults);
    (void)posix_spawnattr_setpgroup(&attributes, 0);
    (void)posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF |
                                                    POSIX_SPAWN_SETPGROUP);
    error = error ? error
                  : posix_spawnp(&job->pid, argv[0], &actions, &attributes, argv, job->environment);
    posix_spawnattr_destroy(&attributes);
    posix_spawn_file_actions_destroy(&actions);
    return error;
}

struct watcher {
    pid_t pid;
    int fd;
};

static void *close_at_exit(void *context)
{
    struct watcher watcher = *(struct watcher *)context;
    siginfo_t info;
    free(context);
    while (waitid(P_PID, (id_t)watcher.pid, &info, WEXITED | WNOWAIT) < 0 && errno == EINTR) {
    }
    close(watcher.fd);
    return NULL;
}

// Starts a thread that closes `fd` when the process ends. Returns 0 or an errno.
static int start_watcher(pid_t pid, int fd)
{
    struct watcher *watcher = malloc(sizeof *watcher);
    if (!watcher) {
        return ENOMEM;
    }
    *watcher = (struct watcher){.pid = pid, .fd = fd};
    pthread_t thread;
    sigset_t all;
    sigset_t before;
    sigfillset(&all); // signals must interrupt the main thread
    pthread_sigmask(SIG_SETMASK, &all, &before);
    int error = pthread_create(&thread, NULL, close_at_exit, watcher);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    if (error != 0) {
        free(watcher);
        return error;
    }
    pthread_detach(thread);
    return 0;
}

// Returns a descriptor that becomes ready when the process ends, or -1 with errno. pidfd_open needs
// Linux 5.3, and old seccomp filters refuse it with EPERM.
static int watch_process(pid_t pid)
{
    int fd = (int)syscall(SYS_pidfd_open, pid, 0);
    if (fd >= 0 || (errno != ENOSYS && errno != EPERM)) {
        return fd;
    }
    int ends[2];
    if (pipe2(ends, O_CLOEXEC) < 0) {
        return -1;
    }
    int error = start_watcher(pid, ends[1]);
    if (error != 0) {
        close(ends[0]);
        close(ends[1]);
        errno = error;
        return -1;
    }
    return ends[0];
}

// Without a way to hear of its end there is no process.
static int give_up(struct job *job, struct wakes *wakes, int error)
{
    (void)kill(-job->pid, SIGKILL);
    (void)waitpid(job->pid, NULL, 0);
    job->pid = 0;
    close_watched(wakes, &job->pid_fd);
    close_watched(wakes, &job->said_fd);
    close_watched(wakes, &job->output_fd);
    return error ? error : EIO;
}

int job_start(struct job *job, struct wakes *wakes, char *const *argv, uint64_t timeout_ms)
{
    struct ends ends;
    int error = open_ends(job, &ends);
    if (error != 0) {
        return error;
    }
    error = spawn(job, &ends, argv);
    if (error != 0) {
        job->pid = 0;
        close_ends(&ends);
        return error;
    }
    close(ends.input);
    close(ends.said[1]);
    close_end(&ends.output[1]);
    job->said_fd = ends.said[0];
    job->output_fd = ends.output[0];
    job->pid_fd = watch_process(job->pid);
    if (job->pid_fd < 0 || wakes_add(wakes, job->pid_fd, false, job->tag + JOB_TAG_PROCESS) != 0 ||
        wakes_add(wakes, job->said_fd, false, job->tag + JOB_TAG_SAID) != 0 ||
        (job->reply_name &&
         wakes_add(wakes, job->output_fd, false, job->tag + JOB_TAG_SAID) != 0)) {
        return give_up(job, wakes, errno);
    }
    buffer_deinit(&job->data);
    if (timeout_ms > 0) {
        job->deadline = instant_add(clock_now(), duration_ms((int64_t)timeout_ms));
    }
    return 0;
}

// Keeps the last line that is not empty.
static void note(struct job *job, const char *bytes, size_t length)
{
    for (size_t i = 0; i < length; i++) {
        if (bytes[i] == '\n') {
            job->is_line_over = true;
            continue;
        }
        if (job->is_line_over) {
            job->line_length = 0;
            job->is_line_over = false;
        }
        if (job->line_length < sizeof job->line) {
            job->line[job->line_length++] = bytes[i] ? bytes[i] : '?';
        }
    }
}

// Output that cannot be kept closes the pipe, so that a command that never stops writing ends.
static void read_output(struct job *job, struct wakes *wakes)
{
    char bytes[READ_BYTES];
    while (job->output_fd >= 0) {
        ssize_t count = read(job->output_fd, bytes, sizeof bytes);
        if (count < 0 && (errno == EAGAIN || errno == EINTR)) {
            return; // the pipe does not block, so it is empty
        }
        if (count < 0) {
            job->output_error = errno;
        } else if (job->output.length + (size_t)count > job->output_max) {
            job->output_error = EFBIG;
        } else if (buffer_append(&job->output, bytes_of(bytes, (size_t)count)) != 0) {
            job->output_error = ENOMEM;
        }
        if (count == 0 || job->output_error != 0) {
            close_watched(wakes, &job->output_fd);
        }
    }
}

void job_listen(struct job *job, struct wakes *wakes)
{
    char bytes[READ_BYTES];
    read_output(job, wakes);
    while (job->said_fd >= 0) {
        ssize_t count = read(job->said_fd, bytes, sizeof bytes);
        if (count > 0) {
            note(job, bytes, (size_t)count);
            (void)fwrite(bytes, 1, (size_t)count, stderr);
        } else if (count == 0 || (errno != EINTR && errno != EAGAIN)) {
            close_watched(wakes, &job->said_fd);
        } else if (errno == EAGAIN) {
            return;
        }
    }
}

void job_signal(const struct job *job, int number)
{
    if (job->pid > 0) {
        (void)kill(-job->pid, number);
    }
}

void job_time_out(struct job *job)
{
    job_signal(job, job->is_timed_out ? SIGKILL : SIGTERM);
    job->deadline =
        job->is_timed_out ? INSTANT_NEVER : instant_add(clock_now(), duration_ms(GRACE_MS));
    job->is_timed_out = true;
}

int job_take_status(struct job *job, struct wakes *wakes)
{
    int status = 0;
    while (waitpid(job->pid, &status, 0) < 0 && errno == EINTR) {
    }
    job_listen(job, wakes); // what it said last; what it has left running may say no more
    job->pid = 0;
    job->deadline = INSTANT_NEVER;
    close_watched(wakes, &job->pid_fd);
    close_watched(wakes, &job->said_fd);
    close_watched(wakes, &job->output_fd);
    return status;
}

bool job_has_succeeded(const struct job *job, int wait_status)
{
    return wait_status == 0 && job->output_error == 0 && !(job->reply_name && job->is_timed_out);
}

void job_reason(const struct job *job, int wait_status, uint64_t timeout_ms,
                char out[JOB_REASON_LENGTH + 1])
{
    if (job->output_error == EFBIG) {
        snprintf(out, JOB_REASON_LENGTH + 1,
                 "the output has more than %llu bytes, the maximum for one event",
                 (unsigned long long)job->output_max);
    } else if (job->output_error != 0) {
        snprintf(out, JOB_REASON_LENGTH + 1, "cannot read the output: %s",
                 strerror(job->output_error));
    } else if (job->is_timed_out) {
        snprintf(out, JOB_REASON_LENGTH + 1, "took longer than %llu ms",
                 (unsigned long long)timeout_ms);
    } else if (WIFSIGNALED(wait_status)) {
        const char *name = sigabbrev_np(WTERMSIG(wait_status));
        snprintf(out, JOB_REASON_LENGTH + 1, "signal %d (%s%s)", WTERMSIG(wait_status),
                 name ? "SIG" : "unknown", name ? name : "");
    } else {
        snprintf(out, JOB_REASON_LENGTH + 1, "exit status %d", WEXITSTATUS(wait_status));
    }
    if (job->line_length > 0) {
        size_t length = strlen(out);
        snprintf(out + length, JOB_REASON_LENGTH + 1 - length, ": %.*s", (int)job->line_length,
                 job->line);
        utf8_clean(out);
    }
}

// Not every time that an event was handed out counts as a failure. Only the node knows whether this
// was the last, so we say after how many it parks the event.
void job_say_failed(const struct job *job, const char *subscription, uint32_t attempts,
                    const char *reason)
{
    enum { PARKED_TEXT_SIZE = 300 }; // with the longest name
    char id[WEIR_ID_TEXT_SIZE];
    char limit[32] = "";
    char parked[PARKED_TEXT_SIZE] = "";
    weir_id_format(job->id, id);
    if (attempts != WEIR_ATTEMPTS_FOR_EVER && job->attempt <= attempts) {
        snprintf(limit, sizeof limit, " of %" PRIu32, attempts);
    }
    if (job->is_hopeless) {
        snprintf(parked, sizeof parked, "; parking it in /$weir/parked/%s", subscription);
    } else if (job->attempt >= attempts) {
        snprintf(parked, sizeof parked,
                 "; after %" PRIu32 " failed attempt%s it is parked in /$weir/parked/%s", attempts,
                 attempts > 1 ? "s" : "", subscription);
    }
    cli_say("event %s, attempt %" PRIu32 "%s: %s%s", id, job->attempt, limit, reason, parked);
}
