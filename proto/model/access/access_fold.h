// What the events of access amount to, in whatever order they come: which tokens there are, and
// whether a client needs one. Two folds that were given the same events are equal.
#pragma once

#include "proto/model/access/access_event.h"
#include "proto/model/events/version_vector.h"

// Zero-initialised is empty.
struct access_fold {
    struct access_entry *entries; // sorted by id
    struct access_name *names;    // of the `count` entries, sorted by hash and then by id
    uint32_t count;
    uint32_t gathered; // entries after these, which do not count before access_fold_sort
    uint32_t capacity;
    // Ended tokens and ONs stay, so that no late event brings them back. This is a hash
    // table, whose free slots are zero.
    struct access_end *ended;
    size_t ended_count;
    size_t ended_slots;         // 0, or a power of two
    struct version_vector ends; // the lowest vector that covers their `latest`
    // The `about` of each event since access_fold_forget_changes, if `knows_changes`.
    // Otherwise any entry may have changed.
    struct buffer changed_ids;
    bool knows_changes;
    uint64_t logins_version; // rises whenever a source, a rule, a block or keys may have changed
};

struct access_name {
    uint64_t hash;
    struct uuid id;
};

struct access_end {
    struct uuid id;
    struct event_id latest; // the highest id of the events that have ended it
};

// A token or an ON that has not ended.
struct access_entry {
    struct uuid id;
    struct event_id latest; // of the event that says what it is
    struct buffer data;     // of that event
    // Fields of that event, so that a search need not decode it.
    enum access_event_kind kind;
    uint64_t expires_ms;
    uint64_t name_hash; // 0 for an ON; odd for a token, a source or a rule
};

void access_fold_deinit(struct access_fold *fold);

// Takes one event that was decoded, copied; one that was taken before changes nothing. ERR_MEMORY
// leaves it as it was.
int access_fold_add(struct access_fold *fold, const struct access_event *event) MUST_CHECK;

// The same for many events: access_fold_add moves half of the entries for each new token. An event
// may have no effect until access_fold_sort is called, and access_fold_add must wait for that call.
int access_fold_gather(struct access_fold *fold, const struct access_event *event) MUST_CHECK;
void access_fold_sort(struct access_fold *fold);

// Empties `changed_ids`, and sets `knows_changes`.
void access_fold_forget_changes(struct access_fold *fold);

// Returns the token or ON with this id, until the next add. NULL if it is unknown or has ended.
const struct access_entry *access_fold_find(const struct access_fold *fold, const struct uuid *id);

// Whether an event about this token or ON has come; true of zeros.
bool access_fold_knows(const struct access_fold *fold, const struct uuid *id);

// Returns the id of the event that decides about this token or ON, also if that has ended it.
// Returns the none id if it is unknown.
struct event_id access_fold_latest(const struct access_fold *fold, const struct uuid *id);

// Appends the encoding of a version vector that covers all events that count, except for keys. A
// node that lacks such an event accepts no token, which a provider's rotation must not cause.
// ERR_MEMORY.
int access_fold_append_held(const struct access_fold *fold, struct buffer *out) MUST_CHECK;

// The next event of that kind that holds: of a token as it is now, or an ON that is not ended.
// *next is 0 at first. Views into the fold until the next add. False: that was the last.
bool access_fold_next(const struct access_fold *fold, enum access_event_kind kind, uint32_t *next,
                      struct access_event *event_out);

// The same for the tokens, sources and rules with this name.
bool access_fold_next_named(const struct access_fold *fold, struct bytes name, uint32_t *next,
                            struct access_event *event_out);
