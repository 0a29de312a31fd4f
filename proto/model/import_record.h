// An import record lists events of another cluster that `weir import` has stored, so that it does
// not store them again after their removal. It is the only system event that clients may produce.
//
// Its data is decimal numbers with a space after each: the hash64 of the source cluster's uuid as
// text, an actor, and for each run of counters its distance from the end of the previous run, and
// its length. The node adds the attribute "scope": the hash64 of each of the token's rights to
// produce, 8 bytes each, big-endian. A record counts only for the namespaces of these rights.
#pragma once

#include "proto/base/bytes.h"

#define IMPORTS_NAMESPACE "/$weir/imports"
#define IMPORT_RECORD_SCOPE "scope"
#define IMPORT_SCOPE_ALL "**"

enum { IMPORT_RECORD_BYTES_MAX = 16384, IMPORT_SCOPE_LENGTH = 8 };

static inline bool namespace_is_imports(struct bytes name)
{
    return bytes_equal(name, bytes_of_text(IMPORTS_NAMESPACE));
}
