// The folder in which links between clusters keep their positions.
#pragma once

#include <stdbool.h>
#include <string.h>

#define LINK_FOLDER "/.links" // a link's position is in LINK_FOLDER/NAME at its target

enum { LINK_NAME_BYTES_MAX = 64 };
enum { LINK_HEARTBEAT_MS_DEFAULT = 5 * 60 * 1000 }; // between two positions of an idle link

// Whether the namespace or pattern, which need not end with a NUL, lies in LINK_FOLDER.
static inline bool link_folder_has(const void *name, size_t length)
{
    return length >= sizeof LINK_FOLDER && memcmp(name, LINK_FOLDER "/", sizeof LINK_FOLDER) == 0;
}
