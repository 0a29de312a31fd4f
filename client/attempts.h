// The tags of a client's plain produces (proto/model/requests/produce_tag.h).
#pragma once

#include "proto/base/instant.h"
#include "proto/model/requests/produce_tag.h"

// The lanes of the current connection. Zero-initialised, it has none.
struct lanes {
    bool are_known; // the node knows tags
    struct hash128 seed;
    struct uuid node;
    uint64_t connection; // counts them, and the renewals
    uint64_t last_attempt;
    struct buffer idle; // struct hash128, back to back
    int64_t slept_ms;   // grows when the wall clock moves without the client's clock
};

// The attempts of one produce. Zero-initialised, it has had none.
struct attempts {
    struct produce_tag tag;
    uint64_t connection; // whose lane it has
    struct instant first_at;
    int64_t slept_ms; // at that time
    bool is_in_doubt; // an attempt has had no answer, so the next attempts are repeats
    bool has_many_nodes;
};

// `seed` is that of the node's hello, and may be empty.
void lanes_connected(struct lanes *lanes, struct bytes seed, const struct uuid *node);
// No new produce will use a lane that a copy of this process may have.
void lanes_renew(struct lanes *lanes, struct bytes random);
void lanes_deinit(struct lanes *lanes);

// Sets the tag for the next attempt; it is none if the node knows no tags.
void attempts_begin(struct attempts *attempts, struct lanes *lanes, struct instant now);

// The last attempt, which had a tag, may have been stored by the node of this connection.
void attempts_note_unanswered(struct attempts *attempts, const struct lanes *lanes);

// The produce is stored, so another may use its lane.
void attempts_succeed(const struct attempts *attempts, struct lanes *lanes);
