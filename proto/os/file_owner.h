// Lets root write into another user's directory as that user. New files then belong to the user,
// and a symbolic link there cannot make root write where the user may not.
#pragma once

#include <sys/types.h>

// A zero `user` stands for the process itself.
struct file_owner {
    uid_t user;
    gid_t group;
};

// Returns the owner of the directory, or of its parent if it does not exist yet. Returns zero if
// the process is not root, or if root already uses the directory: it owns a subdirectory, or the
// file `key_file` (which may be NULL). The owner could not replace those.
struct file_owner file_owner_of_directory(const char *path, const char *key_file);

// Returns the owner of the file's directory. Returns zero if the process is not root, or if the
// file exists and has another owner.
struct file_owner file_owner_of_file(const char *path);

// Makes this thread, and the threads that it starts later, write as `owner`. They can still read
// everything. Returns the previous owner, and keeps errno. It does nothing in a process that may
// not change its user.
struct file_owner file_owner_switch(struct file_owner owner);

static inline void file_owner_switch_back(const struct file_owner *previous)
{
    file_owner_switch(*previous);
}

// Switches until the end of the enclosing block.
#define WRITE_AS(owner)                                                                            \
    __attribute__((cleanup(file_owner_switch_back), unused))                                       \
    const struct file_owner previous_owner = file_owner_switch(owner)
