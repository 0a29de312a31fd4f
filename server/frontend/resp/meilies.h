// The names of MeiliES's streams (docs/details.md).
#pragma once

#include "proto/base/bytes.h"

// Errors that MeiliES has too keep its text, which begins with this.
#define MEILIES_INVALID "invalid request message; "

// Returns the error for the client, or NULL if MeiliES accepts the name. Its library fails on a
// message with any other name, so such namespaces are never shown.
static inline const char *meilies_name_error(struct bytes name)
{
    if (name.length == 0) {
        return MEILIES_INVALID "stream name is empty";
    }
    return memchr(name.data, ':', name.length) ? MEILIES_INVALID "stream name contains a colon (:)"
                                               : NULL;
}
