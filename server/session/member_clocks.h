// The clocks of the other members, as every loop may read them.
#pragma once

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

struct service;

enum { CLOCK_LEADS_MAX = 64 }; // beyond that, a new member replaces the one that came first

// Zero-initialised, it is empty.
struct member_clocks {
    atomic_uint_fast64_t entries[CLOCK_LEADS_MAX]; // an actor and its clock's lead; 0: unused
    uint32_t added;
};

// Notes that the member's clock shows `member_ms` while this node's shows `own_ms`. That difference
// holds until the next call for this actor. The first loop's thread.
void member_clocks_note(struct member_clocks *clocks, uint16_t actor, uint64_t member_ms,
                        uint64_t own_ms);

// Translates a timestamp of this actor to this node's clock. Returns false, and the timestamp as it
// is, if the node has not learnt that actor's clock.
bool member_clocks_translate(const struct service *service, uint16_t actor, uint64_t timestamp_ms,
                             uint64_t *own_ms_out);
