// When this node lost the members that it does not reach. A follower that fell quiet at such a time
// may be talking to that member, so its silence proves nothing.
#pragma once

#include "proto/base/bytes.h"
#include "proto/base/instant.h"

// Zero-initialised, it knows of no absence.
struct absences {
    struct buffer entries; // one for each member that was ever absent
    bool is_minority;      // more members are absent than this node reaches
};

void absences_deinit(struct absences *absences);

// Notes whether the member is absent now. It was lost at most `unnoticed` before this call. An
// absence continues the previous one if that ended less than `grace` ago. ERR_MEMORY.
int absences_note(struct absences *absences, uint16_t actor, bool is_absent, struct instant now,
                  struct duration unnoticed, struct duration grace) MUST_CHECK;

// The knowledge about a follower that is quiet now.
struct quiet_follower {
    struct instant sure_at;   // it reached this node's side then; 0: never
    struct instant latest_at; // it has not been heard since then
    struct duration timeout;  // after which it is silent
};

// Whether an absent member may hear the follower, or has returned less than its timeout ago.
bool absences_may_hide(const struct absences *absences, struct quiet_follower follower,
                       struct instant now);
