// The copies that links with --bare have stored in the target of an import. They have no first id,
// so an import can only compare their content.
#pragma once

#include "client-cli/produce/identity_table.h"
#include "proto/base/bytes.h"

// Zero-initialised is empty. A cluster may have any number of bare copies, so the counts live in
// tables that can use a file.
struct bare_copies {
    struct buffer links;          // of struct source_link: those that copy the exported cluster
    struct identity_table stored; // counts of the copies, by content and link
    struct identity_table used;   // counts of the export's events that stand for them
    uint64_t skipped;             // events of the export that a link seems to have brought
    uint64_t possible_doubles;    // events that were sent although a copy has their content
};

void bare_copies_deinit(struct bare_copies *bare);

// Starts over at the first line of the export.
void bare_copies_restart(struct bare_copies *bare);

// Takes an event of the target's link folder. `cluster` is the exported one. ERR_MEMORY.
int bare_copies_note_position(struct bare_copies *bare, const struct weir_event *event,
                              const char *cluster) MUST_CHECK;

// The functions below fail with ERR_MEMORY or ERR_IO, and a reason.

// Counts a bare copy in the target. `link` is the hash of the name of the link that stored it.
int bare_copies_note_stored(struct bare_copies *bare, uint64_t content, uint64_t link,
                            struct reason *reason) MUST_CHECK;

// Uses up a copy with this content, if its link has passed the event `old` in the exported cluster.
// Each copy stands for one event.
int bare_copies_claim(struct bare_copies *bare, uint64_t content, struct weir_id old,
                      bool *is_claimed_out, struct reason *reason) MUST_CHECK;

// A copy with this content belongs to an event of the export, so no other event can double it.
int bare_copies_note_matched(struct bare_copies *bare, uint64_t content,
                             struct reason *reason) MUST_CHECK;

// An event with this content was sent to the target.
int bare_copies_note_sent(struct bare_copies *bare, uint64_t content,
                          struct reason *reason) MUST_CHECK;
