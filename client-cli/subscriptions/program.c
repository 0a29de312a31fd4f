// A script names its interpreter in its first line. One that was edited on Windows ends that line
// with a carriage return, which becomes part of a name that does not exist.

#include "client-cli/subscriptions/program.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

enum { FIRST_LINE_MAX = 255 }; // what the kernel reads of it

// 0, or the errno with which it would not start.
static int check_file(const char *path)
{
    struct stat file;
    if (stat(path, &file) < 0) {
        return errno;
    }
    if (S_ISDIR(file.st_mode)) {
        return EISDIR;
    }
    return faccessat(AT_FDCWD, path, X_OK, AT_EACCESS) < 0 ? errno : 0;
}

// The first in PATH that can be started, or the last that is there and cannot. 0 or the errno.
static int find(const char *name, char found[PATH_MAX])
{
    char usual[PATH_MAX] = "";
    const char *path = getenv("PATH");
    int error = ENOENT;
    if (!path) {
        (void)confstr(_CS_PATH, usual, sizeof usual);
        path = usual;
    }
    for (bool is_last = false; !is_last && error != 0;) {
        size_t length = strcspn(path, ":");
        char candidate[PATH_MAX];
        int written = snprintf(candidate, sizeof candidate, "%.*s%s%s", (int)length, path,
                               length > 0 ? "/" : "", name);
        int outcome = written < PATH_MAX ? check_file(candidate) : ENOENT;
        if (outcome == 0 || outcome == EACCES) {
            memcpy(found, candidate, sizeof candidate);
            error = outcome;
        }
        is_last = path[length] == '\0';
        path += length + 1;
    }
    return error;
}

static void read_first_line(const char *path, char line[FIRST_LINE_MAX + 1])
{
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    ssize_t length = fd >= 0 ? read(fd, line, FIRST_LINE_MAX) : 0;
    line[length > 0 ? length : 0] = '\0';
    line[strcspn(line, "\n")] = '\0';
    if (fd >= 0) {
        close(fd);
    }
}

// Of a script; other files have none. `env' looks for the real one, under the name it is given.
static bool check_interpreter(const char *path, struct weir_reason *reason)
{
    char line[FIRST_LINE_MAX + 1];
    read_first_line(path, line);
    char *interpreter = line + 2 + strspn(line + (line[0] ? 2 : 0), " \t");
    if (strncmp(line, "#!", 2) != 0 || !*interpreter) {
        return true;
    }
    bool is_of_windows = line[strlen(line) - 1] == '\r';
    char *rest = interpreter + strcspn(interpreter, " \t");
    bool is_env =
        *rest && rest - interpreter >= 4 && strncmp(rest - 4, "/env", 4) == 0 && !strchr(rest, '-');
    *rest = '\0';
    if (check_file(interpreter) == 0 && !(is_env && is_of_windows)) {
        return true;
    }
    if (is_of_windows) {
        snprintf(reason->text, sizeof reason->text,
                 "cannot run %.100s: its lines end as on Windows, so its interpreter is not found; "
                 "remove the carriage returns (dos2unix)",
                 path);
    } else {
        snprintf(reason->text, sizeof reason->text,
                 "cannot run %.100s: its interpreter %.100s cannot be run", path, interpreter);
    }
    return false;
}

bool program_check(const char *name, struct weir_reason *reason)
{
    char path[PATH_MAX] = "";
    bool has_folder = strchr(name, '/');
    if (has_folder) {
        snprintf(path, sizeof path, "%s", name);
    }
    int error = has_folder ? check_file(name) : find(name, path);
    if (error == 0) {
        return check_interpreter(path, reason);
    }
    if (error == EACCES && path[0]) {
        snprintf(reason->text, sizeof reason->text,
                 "cannot run %.100s: it is not executable (chmod +x)", path);
    } else {
        snprintf(reason->text, sizeof reason->text, "cannot run %.100s: %s", name,
                 has_folder ? strerror(error) : "there is no such command in PATH");
    }
    return false;
}

bool program_is_unusable(int error)
{
    return error == ENOENT || error == EACCES || error == ENOEXEC || error == ENOTDIR ||
           error == ELOOP || error == ENAMETOOLONG || error == EPERM || error == EINVAL;
}

bool program_may_start_later(int error)
{
    return error == ETXTBSY || error == EAGAIN || error == ENOMEM || error == EMFILE ||
           error == ENFILE || error == ENOSPC;
}
