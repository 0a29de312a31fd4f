// Lets only one run of an import store events at a time, on any machines and through any nodes.
#pragma once

#include "client-cli/produce/producer.h"

// A process. Two with the same `machine` can look each other up by their process ids.
struct import_run {
    uint64_t machine;
    uint64_t process;
};

// For one connection. It must not move while produces are pending.
struct import_claim {
    uint64_t key;        // the same for all runs of this import
    uint32_t heads_read; // the first lines of exports, which may be joined
    struct import_run self;
    uint64_t term;       // of the claim that this run has won last; 0: none
    bool is_unsupported; // the node or the token allows no claims, so the import goes on without
    struct instant valid_until;
    struct instant renew_at;
    struct instant renewed_at; // when the unanswered renewal was sent; INSTANT_NEVER: there is none
};

// `cluster` is the source of the events.
void import_claim_init(struct import_claim *claim, const char *cluster);

// Exports that choose other namespaces are other imports. Call it for each line that is a mark.
void import_claim_note_mark(struct import_claim *claim, struct bytes line);

// Whether this run may store an event now.
bool import_claim_is_valid(const struct import_claim *claim);

enum import_rival {
    RIVAL_NONE,     // no other run can have stored events since this one's last claim
    RIVAL_FINISHED, // the node has all its events
    RIVAL_VANISHED, // its last events may still be on their way
};

// Waits until no other run stores events, and then makes the claim valid. No produce may be
// pending. Without `awaits_members`, it hardly waits for claims that other members may have got.
// Returns 0, or the exit status after saying why. Sets producer->is_lost if the connection is lost.
int import_claim_take(struct import_claim *claim, struct producer *producer, bool awaits_members,
                      enum import_rival *rival_out);

// Renews the claim when that is due. `idle_fd` is -1, or the input that the caller would otherwise
// wait for: this waits for it, but not beyond the next renewal.
void import_claim_turn(struct import_claim *claim, struct producer *producer, int idle_fd);

// Lets the next run begin at once. The caller waits for the produce, if it can.
void import_claim_release(struct import_claim *claim, struct weir *weir);
