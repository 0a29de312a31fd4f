// A question about other members, which a produce sends to the first loop (server/cluster/
// inquiries.h). It asks whether they have stored an earlier attempt, or else how many hold an
// event.
#pragma once

#include <stdatomic.h>

#include "proto/model/requests/produce_tag.h"
#include "server/session/letter.h"

struct inquiry;
typedef void inquiry_done(void *owner, const struct inquiry *inquiry);

struct inquiry {
    struct letter letter; // its `reason` explains the verdicts UNSETTLED and LATER
    inquiry_done *done;
    void *owner;
    atomic_bool is_abandoned;

    // With a tag. The verdict is ABSENT only if no other member will ever store the produce.
    struct produce_tag tag;
    uint64_t digest;
    struct instant arrived; // the tag's age is as of then
    enum tag_verdict verdict;
    struct event_id id; // FOUND: the first event. Without a tag: the event to count
    uint32_t count;     // FOUND: of the events

    // Without a tag: it waits until so many nodes hold the event.
    uint32_t replicas;
    struct instant until;
    uint32_t nodes;
};

// Sends a copy of the question. The session's loop calls `done` once, unless the inquiry is
// abandoned before, and then frees it. NULL: no memory, or the first loop takes no more letters.
struct inquiry *inquiry_send(struct session *session, const struct inquiry *question,
                             inquiry_done *done, void *owner);
void inquiry_abandon(struct inquiry *inquiry); // NULL is fine

// The letter has come back.
void inquiry_returned(struct letter *letter);
