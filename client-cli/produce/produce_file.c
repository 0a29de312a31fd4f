#include "client-cli/produce/produce_file.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "proto/base/limits.h"

enum { READ_BYTES = 256 * 1024, INPUT_END_TIMEOUT_MS = 1000 };

static int read_all(int fd, const char *name, const volatile sig_atomic_t *signal,
                    struct buffer *out, struct reason *reason)
{
    for (;;) {
        if (buffer_reserve(out, READ_BYTES) != 0) {
            return reason_set(reason, ERR_MEMORY, "%s", err_text(ERR_MEMORY));
        }
        ssize_t count = read(fd, out->data + out->length, READ_BYTES);
        if (count == 0) {
            return 0;
        }
        if (*signal) {
            return ERR_CLOSED;
        }
        if (count < 0 && errno == EAGAIN) { // somebody else has made it so
            struct pollfd polled = {.fd = fd, .events = POLLIN};
            (void)poll(&polled, 1, -1);
        } else if (count < 0 && errno != EINTR) {
            return reason_set(reason, ERR_IO, "cannot read %s: %s", name, strerror(errno));
        }
        out->length += count > 0 ? (size_t)count : 0;
        if (out->length > EVENT_DATA_BYTES_CEILING) {
            return reason_set(reason, ERR_LIMIT,
                              "%s has more than %d bytes, the maximum for one event; "
                              "--lines makes an event of each line",
                              name, (int)EVENT_DATA_BYTES_CEILING);
        }
    }
}

int produce_file_read(const char *path, const volatile sig_atomic_t *signal, struct buffer *out,
                      struct reason *reason)
{
    if (strcmp(path, "-") == 0) {
        return read_all(STDIN_FILENO, "standard input", signal, out, reason);
    }
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return reason_set(reason, ERR_IO, "cannot read %s: %s", path, strerror(errno));
    }
    int err = read_all(fd, path, signal, out, reason);
    close(fd);
    return err;
}

// The writer of a pipe may start after its reader, so only the pipe's end proves that it is empty.
// Terminals and /dev/null do not count.
static bool may_have_input(void)
{
    struct stat status;
    if (fstat(STDIN_FILENO, &status) != 0) {
        return false;
    }
    if (S_ISREG(status.st_mode)) {
        char byte;
        return pread(STDIN_FILENO, &byte, 1, lseek(STDIN_FILENO, 0, SEEK_CUR)) > 0;
    }
    if (!S_ISFIFO(status.st_mode) && !S_ISSOCK(status.st_mode)) {
        return false;
    }
    struct pollfd polled = {.fd = STDIN_FILENO, .events = POLLIN};
    int waiting = 0;
    return poll(&polled, 1, INPUT_END_TIMEOUT_MS) != 1 ||
           (ioctl(STDIN_FILENO, FIONREAD, &waiting) == 0 && waiting > 0);
}

int produce_file_refuse_unread(const struct cli *cli, const char *readers)
{
    if (!may_have_input()) {
        return 0;
    }
    if (*cli->signal) {
        return cli_status_of_signal(cli);
    }
    cli_say("standard input has data or is still open, but no option reads it, so nothing was "
            "stored: add %s, or -d '' for an event without a body",
            readers);
    return STATUS_USAGE;
}
