// The directory has the file `cluster`, and NAME.lock, NAME.version, NAME.good and NAME.program for
// each program. A file that cannot be read is an error: taking it for missing would allow old
// versions.

#include "client-cli/run/state_dir.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "client-cli/common/whole_file.h"
#include "proto/text/parse.h"

enum { LINE_SIZE = 128, FILE_MISSING = 1 };

static int fail_on_file(struct reason *reason, const char *verb, const char *path)
{
    return reason_set(reason, ERR_IO, "cannot %s %s: %s", verb, path, strerror(errno));
}

static void format_path(const struct state_dir *dir, const char *name, const char *ending,
                        char out[STATE_PATH_SIZE])
{
    assert(program_name_is_valid(name));
    snprintf(out, STATE_PATH_SIZE, "%s/%.64s%.16s", dir->path, name, ending);
}

// Also makes the parent directories. Returns false and sets errno on failure.
static bool make_directories(char *path)
{
    for (char *end = path; *end;) {
        end = strchrnul(end + 1, '/');
        char kept = *end;
        *end = '\0';
        bool is_there = mkdir(path, 0700) == 0 ? sync_parent(path) : errno == EEXIST;
        *end = kept;
        if (!is_there) {
            return false;
        }
    }
    return true;
}

int state_dir_init(struct state_dir *dir, const char *path, struct reason *reason)
{
    const char *state_home = getenv("XDG_STATE_HOME");
    const char *home = getenv("HOME");
    char wanted[PATH_MAX];
    if (path) {
        snprintf(wanted, sizeof wanted, "%s", path);
    } else if (state_home && state_home[0] == '/') {
        snprintf(wanted, sizeof wanted, "%s/weir/run", state_home);
    } else if (home && home[0] == '/') {
        snprintf(wanted, sizeof wanted, "%s/.local/state/weir/run", home);
    } else {
        return reason_set(reason, ERR_IO, "HOME is not set: name a directory with --state-dir");
    }
    struct stat status;
    if (!make_directories(wanted) || !realpath(wanted, dir->path) || stat(dir->path, &status) < 0) {
        return fail_on_file(reason, "create the state directory", wanted);
    }
    if (!S_ISDIR(status.st_mode) || status.st_uid != geteuid() ||
        (status.st_mode & (S_IWGRP | S_IWOTH))) {
        return reason_set(reason, ERR_DENIED,
                          "%s must be a directory that belongs to this user and that nobody else "
                          "can write to (chmod 700), because programs are run from it",
                          dir->path);
    }
    return 0;
}

// Reads the first line, without its end. FILE_MISSING, or ERR_IO with a reason.
static int read_line(const char *path, char line_out[LINE_SIZE], struct reason *reason)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return errno == ENOENT ? FILE_MISSING : fail_on_file(reason, "read", path);
    }
    ssize_t length = read(fd, line_out, LINE_SIZE - 1);
    int err = length < 0 ? fail_on_file(reason, "read", path) : 0;
    close(fd);
    line_out[length > 0 ? length : 0] = '\0';
    line_out[strcspn(line_out, "\n")] = '\0';
    return err;
}

static int replace_file(const char *path, struct bytes content, mode_t mode, struct reason *reason)
{
    char temporary[STATE_PATH_SIZE + 8];
    snprintf(temporary, sizeof temporary, "%s.XXXXXX", path);
    int fd = mkostemp(temporary, O_CLOEXEC);
    if (fd < 0) {
        return fail_on_file(reason, "write", path);
    }
    bool is_replaced = write_whole(fd, content) && fchmod(fd, mode) == 0 && sync_if_supported(fd) &&
                       rename(temporary, path) == 0 && sync_parent(path);
    int err = is_replaced ? 0 : fail_on_file(reason, "write", path);
    close(fd);
    if (!is_replaced) {
        (void)unlink(temporary);
    }
    return err;
}

int state_dir_pin_cluster(const struct state_dir *dir, const char *cluster, struct reason *reason)
{
    char path[STATE_PATH_SIZE];
    char line[LINE_SIZE];
    format_path(dir, "cluster", "", path);
    int outcome = read_line(path, line, reason);
    if (outcome == FILE_MISSING) {
        snprintf(line, sizeof line, "%s\n", cluster);
        return replace_file(path, bytes_of_text(line), 0600, reason);
    }
    if (outcome == 0 && strcmp(line, cluster) != 0) {
        return reason_set(
            reason, ERR_FOREIGN,
            "the node is in cluster %s, but %s names another: use a separate "
            "--state-dir for each cluster. After a restore, also publish the programs again",
            cluster, path);
    }
    return outcome;
}

int state_dir_lock(const struct state_dir *dir, const char *name, int *fd_out,
                   struct reason *reason)
{
    char path[STATE_PATH_SIZE];
    format_path(dir, name, ".lock", path);
    int fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    if (fd < 0) {
        return fail_on_file(reason, "open", path);
    }
    if (flock(fd, LOCK_EX | LOCK_NB) == 0) {
        *fd_out = fd;
        return 0;
    }
    int err = errno != EWOULDBLOCK
                  ? fail_on_file(reason, "lock", path)
                  : reason_set(reason, ERR_LOCKED,
                               "another `weir run serve' runs %s from %s: a second copy needs its "
                               "own --state-dir",
                               name, dir->path);
    close(fd);
    return err;
}

int state_dir_read_version(const struct state_dir *dir, const char *name,
                           struct program_version *version_out, struct reason *reason)
{
    char path[STATE_PATH_SIZE];
    char line[LINE_SIZE];
    format_path(dir, name, ".version", path);
    int outcome = read_line(path, line, reason);
    if (outcome == FILE_MISSING) {
        *version_out = (struct program_version){0};
        return 0;
    }
    if (outcome != 0) {
        return outcome;
    }
    char *digest = line;
    const char *number = strsep(&digest, " ");
    if (!digest || strlen(digest) != DIGEST_TEXT_SIZE - 1 ||
        !parse_number(number, 1, WEIR_NUMBER_MAX, &version_out->number)) {
        return reason_set(reason, ERR_CORRUPT,
                          "%s is damaged: add the program again, and then delete this file", path);
    }
    memcpy(version_out->digest, digest, DIGEST_TEXT_SIZE);
    return 0;
}

int state_dir_write_version(const struct state_dir *dir, const char *name,
                            const struct program_version *version, struct reason *reason)
{
    char path[STATE_PATH_SIZE];
    char line[LINE_SIZE];
    format_path(dir, name, ".version", path);
    snprintf(line, sizeof line, "%" PRIu64 " %s\n", version->number, version->digest);
    return replace_file(path, bytes_of_text(line), 0600, reason);
}

int state_dir_write_program(const struct state_dir *dir, const char *name, struct bytes program,
                            char path_out[STATE_PATH_SIZE], struct reason *reason)
{
    format_path(dir, name, ".program", path_out);
    return replace_file(path_out, program, 0700, reason);
}

void state_dir_delete_program(const struct state_dir *dir, const char *name)
{
    char path[STATE_PATH_SIZE];
    format_path(dir, name, ".program", path);
    (void)unlink(path);
}

int state_dir_read_good(const struct state_dir *dir, const char *name, struct buffer *out,
                        struct reason *reason)
{
    char path[STATE_PATH_SIZE];
    format_path(dir, name, ".good", path);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return errno == ENOENT ? 0 : fail_on_file(reason, "read", path);
    }
    size_t bytes_max = EVENT_DATA_BYTES_CEILING + 2 * sizeof(struct manifest);
    int err = read_whole(fd, bytes_max, out) ? 0 : fail_on_file(reason, "read", path);
    close(fd);
    return err;
}

int state_dir_write_good(const struct state_dir *dir, const char *name, struct bytes record,
                         struct reason *reason)
{
    char path[STATE_PATH_SIZE];
    format_path(dir, name, ".good", path);
    return replace_file(path, record, 0600, reason);
}

int state_dir_delete_good(const struct state_dir *dir, const char *name, struct reason *reason)
{
    char path[STATE_PATH_SIZE];
    format_path(dir, name, ".good", path);
    bool is_gone = unlink(path) == 0 ? sync_parent(path) : errno == ENOENT;
    return is_gone ? 0 : fail_on_file(reason, "delete", path);
}
