// Tests often end their server with SIGKILL, so a second process removes the directory. It waits
// for the end of a pipe that only the server can write to.
#include "server/temporary_directory.h"

#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

enum { DIRECTORIES_OPEN_MAX = 8 };

static int remove_entry(const char *path, const struct stat *status, int kind, struct FTW *walk)
{
    return remove(path);
}

static _Noreturn void remove_after_server(const char *path, int fd)
{
    // A reader of the server's output must not have to wait for this process.
    (void)dup2(fd, STDIN_FILENO);
    closefrom(STDIN_FILENO + 1);
    char byte;
    while (read(STDIN_FILENO, &byte, 1) < 0 && errno == EINTR) {
    }
    _exit(nftw(path, remove_entry, DIRECTORIES_OPEN_MAX, FTW_DEPTH | FTW_PHYS) != 0);
}

// The remover has all signals blocked from its start, and a process group of its own, so that it
// outlives what is sent to the server's group.
static int start_remover(struct temporary_directory *directory, const char *path)
{
    int fds[2];
    if (pipe2(fds, O_CLOEXEC) != 0) {
        return errno;
    }
    sigset_t all;
    sigset_t before;
    sigfillset(&all);
    sigprocmask(SIG_BLOCK, &all, &before);
    directory->remover = fork();
    if (directory->remover == 0) {
        remove_after_server(path, fds[0]);
    }
    int cause = directory->remover < 0 ? errno : 0;
    sigprocmask(SIG_SETMASK, &before, NULL);
    close(fds[0]);
    if (cause != 0) {
        close(fds[1]);
        return cause;
    }
    (void)setpgid(directory->remover, directory->remover);
    directory->fd = fds[1];
    return 0;
}

int temporary_directory_make(struct temporary_directory *directory, struct config *config,
                             struct reason *reason)
{
    const char *parent = getenv("TMPDIR");
    parent = parent != NULL && parent[0] != '\0' ? parent : "/tmp";
    char *path = config->data_dir;
    int length = snprintf(path, sizeof config->data_dir, "%s/weir-XXXXXX", parent);
    int cause = length >= (int)sizeof config->data_dir ? ENAMETOOLONG : mkdtemp(path) ? 0 : errno;
    if (cause != 0) {
        return reason_set(reason, ERR_IO,
                          "--temporary: cannot make a directory in %.100s: %s; set TMPDIR to "
                          "another directory",
                          parent, strerror(cause));
    }
    cause = start_remover(directory, path);
    if (cause != 0) {
        (void)rmdir(path);
        return reason_set(reason, ERR_IO,
                          "--temporary: cannot start the process that removes the data: %s",
                          strerror(cause));
    }
    return 0;
}

bool temporary_directory_remove(struct temporary_directory *directory)
{
    int status = 0; // stays so if SIGCHLD is ignored: waitpid then waits, and fails
    close(directory->fd);
    while (waitpid(directory->remover, &status, 0) < 0 && errno == EINTR) {
    }
    return status == 0;
}
