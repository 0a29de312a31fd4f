// A client that consumes from a durable subscription with others: attaches at some node,
// acknowledges in every way there is, and fails in every way there is.
#pragma once

#include "tests/simulation/checks/ledger.h"

struct group_consumer *group_consumer_new(struct ledger *ledger, unsigned index);
void group_consumer_free(struct group_consumer *consumer);
void group_consumer_start(struct group_consumer *consumer);

// Goes elsewhere, if it is at that machine.
void group_consumer_leave(struct group_consumer *consumer, unsigned machine);
// From now on it stays where it is, and acknowledges everything.
void group_consumer_settle(struct group_consumer *consumer);

// The number of its attachment; 0: it is not attached.
uint64_t group_consumer_attachment(const struct group_consumer *consumer);

// For certain it is attached to the very node that coordinates: no link between nodes can lose what
// it says, and no mark that it was moved is on its way to it.
bool group_consumer_is_direct(const struct group_consumer *consumer);

// Counts an end without a word (ledger->silences) if something that it has went silent by now.
void group_consumer_note_silence(struct group_consumer *consumer);
// For certain its coordinator knows it as silent.
bool group_consumer_is_silent(const struct group_consumer *consumer);
// For certain it is attached there, takes events, and lets none go silent.
bool group_consumer_is_able(const struct group_consumer *consumer, unsigned coordinator);
