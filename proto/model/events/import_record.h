// An import record lists events of another cluster that `weir import` has stored, so that it does
// not store them again after their removal. It is the only system event that clients may produce.
//
// Its data is decimal numbers with a space after each: the hash64 of the source cluster's uuid as
// text, an actor, and for each run of counters its distance from the end of the previous run, and
// its length. The node adds the attribute "writer": the name of the token, or "**" for a client
// without limits. After a token's record, unless it is a claim, the node stores a copy for each of
// the token's rights to produce. A copy's only attribute is that right, as "name" or as "subtree"
// with its "**". Other tokens read only the copies whose right overlaps what they may read. An
// import obeys the records of "**" and of its own token, and each copy within its right.
#pragma once

#include "proto/base/bytes.h"

#define IMPORTS_NAMESPACE "/$weir/imports"
#define IMPORT_RECORD_WRITER "writer"
#define IMPORT_RECORD_NAME "name"
#define IMPORT_RECORD_SUBTREE "subtree"
#define IMPORT_WRITER_UNLIMITED "**"
#define IMPORT_WRITER_OWN "*" // in a read, the node replaces it with the name of the reader's token

enum { IMPORT_RECORD_BYTES_MAX = 16384 };

static inline bool namespace_is_imports(struct bytes name)
{
    return bytes_equal(name, bytes_of_text(IMPORTS_NAMESPACE));
}
