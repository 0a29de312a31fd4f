#include "proto/os/systemd_copy.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

bool systemd_is_copy(const char *path)
{
    assert(path != NULL);
    const char *directory = getenv("CREDENTIALS_DIRECTORY");
    size_t length = directory != NULL ? strlen(directory) : 0;
    return length > 0 && strncmp(path, directory, length) == 0 && path[length] == '/';
}
