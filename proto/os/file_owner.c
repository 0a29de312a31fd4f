// Only the ids for file access change. A chown after writing would miss the files of a process that
// is killed. Giving up root would lose low ports, root's keys, and the path through a directory
// such as /var/lib/private.
#include "proto/os/file_owner.h"

#include <assert.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <libgen.h>
#include <limits.h>
#include <linux/capability.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <sys/fsuid.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

enum { NOBODY = 65534 }; // owns the files that root writes over NFS

static const struct file_owner SELF = {0};

// Follows only root's links, because another user can point a link anywhere. False: no such file.
static bool find_owner(const char *path, struct file_owner *owner_out)
{
    char name[PATH_MAX];
    size_t length = strlen(path);
    while (length > 1 && path[length - 1] == '/') {
        length--; // lstat follows a link before a slash
    }
    snprintf(name, sizeof name, "%.*s", (int)length, path);
    struct stat status;
    if (lstat(name, &status) != 0 || (status.st_uid == 0 && stat(name, &status) != 0)) {
        return false;
    }
    *owner_out = (struct file_owner){.user = status.st_uid, .group = status.st_gid};
    return true;
}

static struct file_owner owner_of_parent(const char *path)
{
    char copy[PATH_MAX];
    snprintf(copy, sizeof copy, "%s", path);
    struct file_owner owner;
    return find_owner(dirname(copy), &owner) ? owner : SELF;
}

static bool is_roots_work(int directory, const char *name, uid_t user, const char *key_file)
{
    struct stat status;
    if (name[0] == '.' || strcmp(name, "lost+found") == 0 ||
        fstatat(directory, name, &status, AT_SYMLINK_NOFOLLOW) != 0) {
        return false;
    }
    if (status.st_uid != 0 && (status.st_uid != NOBODY || user == NOBODY)) {
        return false;
    }
    return S_ISDIR(status.st_mode) || (key_file != NULL && strcmp(name, key_file) == 0);
}

static bool is_used_by_root(const char *path, uid_t user, const char *key_file)
{
    DIR *directory = opendir(path);
    if (directory == NULL) {
        return false;
    }
    struct stat status;
    bool is_used = false;
    // The user's link to a directory of root does not count.
    if (fstat(dirfd(directory), &status) == 0 && status.st_uid == user) {
        for (const struct dirent *entry; !is_used && (entry = readdir(directory)) != NULL;) {
            is_used = is_roots_work(dirfd(directory), entry->d_name, user, key_file);
        }
    }
    closedir(directory);
    return is_used;
}

struct file_owner file_owner_of_directory(const char *path, const char *key_file)
{
    assert(path != NULL);
    if (geteuid() != 0) {
        return SELF;
    }
    struct file_owner owner;
    if (!find_owner(path, &owner)) {
        return owner_of_parent(path);
    }
    return owner.user == 0 || is_used_by_root(path, owner.user, key_file) ? SELF : owner;
}

struct file_owner file_owner_of_file(const char *path)
{
    assert(path != NULL);
    if (geteuid() != 0) {
        return SELF;
    }
    struct file_owner parent = owner_of_parent(path);
    struct file_owner file;
    return find_owner(path, &file) && file.user != parent.user ? SELF : parent;
}

struct capabilities {
    struct __user_cap_header_struct header;
    struct __user_cap_data_struct words[_LINUX_CAPABILITY_U32S_3];
};

// After a failure, the result has no capabilities.
static struct capabilities read_capabilities(void)
{
    struct capabilities own = {.header.version = _LINUX_CAPABILITY_VERSION_3};
    (void)syscall(SYS_capget, &own.header, own.words);
    return own;
}

static bool may_switch(void)
{
    const unsigned needed = CAP_TO_MASK(CAP_SETUID) | CAP_TO_MASK(CAP_SETGID);
    return geteuid() == 0 && (read_capabilities().words[0].effective & needed) == needed;
}

// setfsuid has turned root's rights to files off. Most containers lack the right to only read: with
// the wider right, files still get their owner, but links are followed as root follows them.
static void regain_right_to_read(void)
{
    struct capabilities own = read_capabilities();
    unsigned narrow = own.words[0].permitted & CAP_TO_MASK(CAP_DAC_READ_SEARCH);
    unsigned wide = own.words[0].permitted & CAP_TO_MASK(CAP_DAC_OVERRIDE);
    own.words[0].effective |= narrow != 0 ? narrow : wide;
    (void)syscall(SYS_capset, &own.header, own.words); // otherwise a read fails, and says so
}

struct file_owner file_owner_switch(struct file_owner owner)
{
    int error = errno;
    struct file_owner previous = SELF;
    if (may_switch()) {
        previous.group = (gid_t)setfsgid(owner.user == 0 ? getegid() : owner.group);
        previous.user = (uid_t)setfsuid(owner.user);
        if (owner.user != 0) {
            regain_right_to_read();
        }
        if (owner.user != 0 && getgroups(0, NULL) > 0) {
            (void)!setgroups(0, NULL); // such as `disk`; root does not need them back
        }
    }
    errno = error;
    return previous;
}
