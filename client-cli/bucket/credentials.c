#include "client-cli/bucket/credentials.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "client-cli/bucket/s3_answer.h"
#include "client-cli/common/clock.h"
#include "client-cli/common/environment.h"
#include "proto/text/json_members.h"
#include "proto/text/moment.h"

enum { COMMAND_TIMEOUT_MS = 60000, OUTPUT_BYTES_MAX = 32768, RECOGNISED_LENGTH = 12 };

// Keys go into headers, where a line break would begin another header.
static bool copy_word(char *out, size_t size, struct bytes word)
{
    if (word.length >= size) {
        return false;
    }
    for (size_t i = 0; i < word.length; i++) {
        if (word.data[i] <= ' ' || word.data[i] > '~') {
            return false;
        }
        out[i] = (char)word.data[i];
    }
    out[word.length] = '\0';
    return true;
}

static int copy_variable(char *out, size_t size, const char *name, struct reason *reason)
{
    const char *value = getenv(name);
    if (value && !copy_word(out, size, bytes_of_text(value))) {
        return reason_set(reason, ERR_INVALID,
                          "%s is too long, or has a space, a line break or another character that "
                          "no key has: set it again",
                          name);
    }
    return 0;
}

int credentials_from_environment(struct credentials *out, struct reason *reason)
{
    struct credentials keys = {0};
    if (copy_variable(keys.access_key, sizeof keys.access_key, "AWS_ACCESS_KEY_ID", reason) ||
        copy_variable(keys.secret_key, sizeof keys.secret_key, "AWS_SECRET_ACCESS_KEY", reason) ||
        copy_variable(keys.token, sizeof keys.token, "AWS_SESSION_TOKEN", reason)) {
        return ERR_INVALID;
    }
    if (!keys.access_key[0] || !keys.secret_key[0]) {
        return reason_set(reason, ERR_INVALID,
                          "s3:// needs keys: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or "
                          "use --credentials-command 'aws configure export-credentials'");
    }
    *out = keys;
    return 0;
}

static int take_member(void *context, struct bytes name, struct bytes value)
{
    struct credentials *keys = context;
    bool is_valid = true;
    if (bytes_equal(name, bytes_of_text("AccessKeyId"))) {
        is_valid = copy_word(keys->access_key, sizeof keys->access_key, value);
    } else if (bytes_equal(name, bytes_of_text("SecretAccessKey"))) {
        is_valid = copy_word(keys->secret_key, sizeof keys->secret_key, value);
    } else if (bytes_equal(name, bytes_of_text("SessionToken")) ||
               (bytes_equal(name, bytes_of_text("Token")) && !keys->token[0])) {
        is_valid = copy_word(keys->token, sizeof keys->token, value);
    } else if (bytes_equal(name, bytes_of_text("Expiration")) && value.length > 0) {
        char time[64];
        is_valid = copy_word(time, sizeof time, value) && !moment_is_relative(time) &&
                   moment_parse(time, 0, &keys->expires_ms);
    }
    return is_valid ? 0 : ERR_INVALID;
}

int credentials_parse(struct bytes json, struct credentials *out, struct reason *reason)
{
    struct credentials keys = {0};
    struct reason unsaid; // it may quote the text
    if (json_members_read(json, take_member, &keys, &unsaid) != 0 || !keys.access_key[0] ||
        !keys.secret_key[0]) {
        return reason_set(
            reason, ERR_INVALID,
            "--credentials-command printed no valid keys: it must print a JSON object "
            "with AccessKeyId and SecretAccessKey, and may add SessionToken and "
            "Expiration (RFC 3339)");
    }
    *out = keys;
    return 0;
}

int credentials_parse_xml(struct bytes xml, struct credentials *out)
{
    static const char *const names[] = {"AccessKeyId", "SecretAccessKey", "SessionToken",
                                        "Expiration"};
    struct credentials keys = {0};
    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        char value[sizeof keys.token];
        if (!s3_element_copy(xml, names[i], value, sizeof value) || !value[0] ||
            take_member(&keys, bytes_of_text(names[i]), bytes_of_text(value)) != 0) {
            return ERR_INVALID;
        }
    }
    *out = keys;
    return 0;
}

// Returns 0 or an errno.
static int spawn_shell(const char *command, int output_fd, bool has_group, pid_t *pid_out)
{
    posix_spawn_file_actions_t actions;
    posix_spawnattr_t attributes;
    int error = posix_spawn_file_actions_init(&actions);
    if (error) {
        return error;
    }
    sigset_t defaults;
    sigemptyset(&defaults);
    sigaddset(&defaults, SIGPIPE);
    (void)posix_spawnattr_init(&attributes);
    (void)posix_spawnattr_setsigdefault(&attributes, &defaults);
    (void)posix_spawnattr_setflags(&attributes, has_group
                                                    ? POSIX_SPAWN_SETSIGDEF | POSIX_SPAWN_SETPGROUP
                                                    : POSIX_SPAWN_SETSIGDEF);
    const char *const argv[] = {"sh", "-c", command, NULL};
    char **variables =
        environment_without((const char *[]){"WEIR_TOKEN=", "WEIR_ADMIN_TOKEN=", NULL});
    error = variables ? 0 : ENOMEM;
    if (!error && !(error = posix_spawn_file_actions_adddup2(&actions, output_fd, STDOUT_FILENO)) &&
        !(error = posix_spawn_file_actions_addopen(&actions, 0, "/dev/null", O_RDONLY, 0))) {
        error = posix_spawn(pid_out, "/bin/sh", &actions, &attributes, (char **)argv, variables);
    }
    free(variables);
    posix_spawnattr_destroy(&attributes);
    posix_spawn_file_actions_destroy(&actions);
    return error;
}

// Reads until the process has ended; an agent that it started may keep the pipe open for longer.
// ERR_TIMEOUT, ERR_LIMIT, ERR_CLOSED.
static int read_output(int fd, int pid_fd, int wake_fd, uint8_t out[OUTPUT_BYTES_MAX],
                       size_t *length_io)
{
    struct instant deadline = instant_add(clock_now(), duration_ms(COMMAND_TIMEOUT_MS));
    struct pollfd fds[] = {{fd, POLLIN, 0}, {pid_fd, POLLIN, 0}, {wake_fd, POLLIN, 0}};
    while (fds[0].fd >= 0 || pid_fd >= 0) {
        int ready = poll(fds, 3, (int)clock_timeout_ms(deadline));
        if (ready < 0) {
            continue;
        }
        if (ready == 0 || fds[2].revents) {
            return ready == 0 ? ERR_TIMEOUT : ERR_CLOSED;
        }
        if (!fds[0].revents) {
            break;
        }
        ssize_t count = read(fd, out + *length_io, OUTPUT_BYTES_MAX - *length_io);
        *length_io += count > 0 ? (size_t)count : 0;
        fds[0].fd = count == 0 ? -1 : fd;
        if (*length_io == OUTPUT_BYTES_MAX) {
            return ERR_LIMIT;
        }
    }
    return 0;
}

int credentials_from_command(const char *command, int wake_fd, struct credentials *out,
                             struct reason *reason)
{
    // A group of its own can be ended as a whole, but could not ask for a password on a terminal.
    bool has_group = !isatty(STDERR_FILENO);
    int ends[2] = {-1, -1};
    pid_t pid = 0;
    int error = pipe2(ends, O_CLOEXEC) < 0 ? errno : spawn_shell(command, ends[1], has_group, &pid);
    close(ends[1]);
    if (error) {
        close(ends[0]);
        return reason_set(reason, ERR_IO, "cannot run --credentials-command: %s", strerror(error));
    }
    uint8_t output[OUTPUT_BYTES_MAX];
    size_t length = 0;
    int pid_fd = (int)syscall(SYS_pidfd_open, pid, 0); // without it, the end of the pipe counts
    int err = read_output(ends[0], pid_fd, wake_fd, output, &length);
    close(pid_fd);
    close(ends[0]);
    if (err) {
        (void)kill(has_group ? -pid : pid, SIGKILL);
    }
    int status = 0;
    while (waitpid(pid, &status, 0) < 0 && errno == EINTR) {
    }
    if (err == ERR_CLOSED) {
        return err;
    }
    if (err == ERR_TIMEOUT) {
        return reason_set(
            reason, ERR_IO,
            "--credentials-command did not end within %d s: run it by hand to see why",
            COMMAND_TIMEOUT_MS / 1000);
    }
    if (!err && status != 0) {
        return reason_set(reason, ERR_IO,
                          "--credentials-command failed with %s %d: run it by hand to see why",
                          WIFEXITED(status) ? "exit status" : "signal",
                          WIFEXITED(status) ? WEXITSTATUS(status) : WTERMSIG(status));
    }
    return credentials_parse(bytes_of(output, err ? 0 : length), out, reason);
}

bool credentials_secret_appears_in(const char *secret, const char *text)
{
    return secret[0] && memmem(text, strlen(text), secret, strnlen(secret, RECOGNISED_LENGTH));
}

bool credentials_appear_in(const struct credentials *credentials, const char *text)
{
    return credentials_secret_appears_in(credentials->access_key, text) ||
           credentials_secret_appears_in(credentials->secret_key, text) ||
           credentials_secret_appears_in(credentials->token, text);
}
