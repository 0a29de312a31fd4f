// Whether the members have a change that this node has written, so that it can answer the request.
#pragma once

#include "proto/model/events/version_vector.h"

struct replica;
struct replica_member;

enum { SPREAD_WAIT_MS = 2000 }; // the longest that an answer waits for the members

// A member whose disk is full stores no events of others until it has room again.
enum full_members {
    FULL_MEMBERS_AWAITED,
    FULL_MEMBERS_AWAITED_UNTIL_RECEIPT,
    FULL_MEMBERS_SKIPPED,
};

// The vectors are sets of actors. They are borrowed, and may be NULL.
struct spread {
    struct event_id id; // the last event of the change
    bool is_removal;    // it must also have taken effect at the member
    // These members need not hold `id`, because they held an event that it replaces.
    const struct version_vector *earlier_holders;
    // These members follow the change without its event. The event is safer, so they are still
    // awaited while they can store it.
    const struct version_vector *receipts;
    enum full_members full_members;
    struct event_id overdue; // a member that lacks this event is not awaited; may be none
    bool skips_copies;       // a node that runs on a copied or reverted directory is not awaited
};

// Whether no linked member is awaited any more. A member without a link is never awaited.
bool spread_is_complete(const struct spread *spread, const struct replica *replica);

// Whether the member is known to follow the change. It may not, although the spread is complete.
bool spread_has_reached(const struct spread *spread, const struct replica_member *member);
