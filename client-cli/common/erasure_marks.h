// The marks with which an export records what `weir rm` has taken at its source:
//   {"mark":"erased","pattern":"/users/42","at":"1.1-950.1"}
// names a namespace, and the first and last id of one actor. With "detail", a timestamp, it takes
// only older events. It stands after the events that it takes, perhaps in a later file.
//   {"mark":"erasures","cursor":"@990.1"}
// says how far the export has read the removals. In an archive, "at" names the newest earlier file
// with an `erased` mark. "type":"none" promises that no `erased` mark follows in this stream.
#pragma once

#include "proto/base/bytes.h"
#include "proto/base/limits.h"
#include "proto/model/subscriptions/position.h"

// The promise, and what replaces it in place when the stream is continued as a file.
#define ERASURES_PROMISE "\"type\":\"none\""
#define ERASURES_PROMISE_REVOKED "\"type\":\"some\""

struct erased_mark {
    char name[NAMESPACE_BYTES_MAX + 1];
    struct done_range ids;
    uint64_t before_ms; // 0: events of any time
};

// ERR_MEMORY.
int erased_mark_append(struct buffer *out, struct bytes name, struct done_range ids,
                       uint64_t before_ms) MUST_CHECK;

// Whether the line begins like an `erased` mark.
bool line_is_erased_mark(struct bytes line);

// Reads such a line. ERR_INVALID with a reason.
int erased_mark_read(struct bytes line, struct erased_mark *mark_out,
                     struct reason *reason) MUST_CHECK;

// The texts are empty if the mark lacks them, or if they are too long.
struct erasures_mark {
    char cursor[8192];
    char earlier_file[64];
    bool is_promise;
};

// `cursor` and `earlier_file` may be NULL or empty. ERR_MEMORY.
int erasures_mark_append(struct buffer *out, const char *cursor, const char *earlier_file,
                         bool is_promise) MUST_CHECK;

// Returns false if the line is not an `erasures` mark.
bool erasures_mark_read(struct bytes line, struct erasures_mark *mark_out);

// Reads the last such mark in the text, and returns its line. That is empty if there is none.
struct bytes erasures_mark_find(struct bytes text, struct erasures_mark *mark_out);
