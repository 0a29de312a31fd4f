// What the events of access amount to, in whatever order they come: which tokens there are, and
// whether a client needs one. Two folds that were given the same events are equal.
#pragma once

#include "proto/model/access_event.h"

// Zero-initialised is empty.
struct access_fold {
    struct access_entry *entries; // sorted by id
    uint32_t count;
    uint32_t gathered; // entries after these, which do not count before access_fold_sort
    uint32_t capacity;
};

// A token, or an ON. What has ended it stays, so that no event which comes late brings it back.
struct access_entry {
    struct uuid id;
    struct event_id latest; // of the event that says what it is, or that it has ended
    bool is_over;
    struct buffer data; // of that event
    // Fields of that event, so that a search need not decode it.
    enum access_event_kind kind;
    uint64_t expires_ms;
    uint64_t name_hash;
};

void access_fold_deinit(struct access_fold *fold);

// Takes one event that was decoded, copied; one that was taken before changes nothing. ERR_MEMORY
// leaves it as it was.
int access_fold_add(struct access_fold *fold, const struct access_event *event) MUST_CHECK;

// The same for many events: access_fold_add moves half of the entries for each new token. An event
// may have no effect until access_fold_sort is called, and access_fold_add must wait for that call.
int access_fold_gather(struct access_fold *fold, const struct access_event *event) MUST_CHECK;
void access_fold_sort(struct access_fold *fold);

// Whether an event about this token or ON has come; true of zeros.
bool access_fold_knows(const struct access_fold *fold, const struct uuid *id);

// The next event of that kind that holds: of a token as it is now, or an ON that is not ended.
// *next is 0 at first. Views into the fold until the next add. False: that was the last.
bool access_fold_next(const struct access_fold *fold, enum access_event_kind kind, uint32_t *next,
                      struct access_event *event_out);

// The same for the tokens with this name.
bool access_fold_next_named(const struct access_fold *fold, struct bytes name, uint32_t *next,
                            struct access_event *event_out);
