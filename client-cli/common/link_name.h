// The name of a link between two clusters, and the names that are made from it.
#pragma once

#include <stdbool.h>
#include <string.h>

#include "proto/base/bookmark_name.h"
#include "proto/base/link_folder.h"

// The positions of connectors. Links never copy it, and `weir link list` does not look into it.
#define POSITION_FOLDER LINK_FOLDER "/connect"

#define LINK_NAME_RULE "use 1 to 64 letters, digits, - and _, beginning with a letter or digit"

// Whether the name follows LINK_NAME_RULE. Letters and digits are those of ASCII.
static inline bool link_name_is_valid(const char *name)
{
    size_t length =
        strspn(name, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_");
    return length > 0 && length <= LINK_NAME_BYTES_MAX && name[length] == '\0' && name[0] != '-' &&
           name[0] != '_';
}
