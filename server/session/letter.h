// Letters are the messages between the loops of the connections and the first loop, which knows the
// cluster: calls (call.h), and the messages of consumers. The letters of one loop keep their order,
// both ways.
#pragma once

#include <assert.h>

#include "proto/base/list.h"
#include "proto/model/cluster/uuid.h"
#include "proto/model/events/block.h"
#include "proto/model/removal/kept_notice.h"
#include "proto/model/requests/reply.h"
#include "proto/model/subscriptions/farewell.h"
#include "server/session/service.h"

struct consumer;
struct node;

enum letter_kind {
    LETTER_CALL,    // both ways: it is the head of a struct call
    LETTER_INQUIRY, // likewise, of a struct inquiry
    // to the first loop
    LETTER_CANCEL, // ends a session's open TAKEs; not answered
    LETTER_CREDIT,
    LETTER_UNTAKEN, // what was assigned and did not go to the client; before DETACH
    LETTER_DETACH,  // the last; comes back as GONE
    // to the consumer
    LETTER_ATTACHED,
    LETTER_ASSIGNED,
    LETTER_CAUGHT_UP,
    LETTER_MOVED,
    LETTER_NOTICE, // of removed or lost events
    LETTER_ENDED,
    LETTER_GONE, // the last: nothing in the first loop knows the consumer any more
};

// What there is of it depends on the kind.
struct letter {
    struct list_node link;
    enum letter_kind kind;
    struct service *service;   // the loop of the session or the consumer
    struct session *session;   // CANCEL; CALL, unless it is a consumer's
    struct consumer *consumer; // else
    uint64_t channel;          // over a link between members
    uint64_t id;               // the same: of the consumer's ATTACH

    struct block *block;
    size_t offset;
    size_t length;
    uint64_t count; // of the block's events; CREDIT: bytes
    uint32_t attempt;
    uint32_t end_reason;          // ENDED; 0: an error
    enum wire_error error;        // ENDED
    enum error_detail detail;     // ENDED
    enum group_farewell farewell; // DETACH
    struct denial cancel;         // CANCEL: their error, with a static text; 0: only end their wait
    struct reason reason;         // ENDED: the error's text; ATTACHED: the remark
    struct kept_notice gone;      // NOTICE

    // ATTACHED
    struct event_id generation;
    struct uuid coordinator;
    struct buffer cursor; // of the position
    bool is_created;
};

struct letter *letter_new(enum letter_kind kind); // not CALL; NULL: no memory
void letter_free(struct letter *letter);          // NULL is fine

// Fills in the message for the client. The id stays, unless the letter is a call; the cursor stays,
// unless it is ATTACHED. ENDED: `delivered` events were. Views point into the letter.
void letter_fill(struct letter *letter, uint64_t delivered, struct reply *head);

// --- mailbox.c ---------------------------------------------------------------------------------

int mailbox_new(struct node *node) MUST_CHECK; // with the cluster
void mailbox_free(struct node *node);

// To the first loop, at once. `service` is the caller's own. False: the first loop takes no more
// letters; the letter stays the caller's.
bool letter_send(struct service *service, struct letter *letter) MUST_CHECK;
// To the consumer's loop, at once.
void letter_reply(struct node *node, struct letter *letter);

// The first loop begins its turn, before it refreshes its port: letters that are there now may be
// taken, so what their senders have seen of the log it has too. mailbox_flush must follow.
void mailbox_latch(struct node *node);
// The first loop. `has_all_news`: the driver has looked at all that its port knows; calls that
// ask for `after` wait for that, and so do the letters after them, but for CLUSTER.
struct letter *mailbox_take(struct node *node, bool has_all_news);
// Each loop, at the end of its turn: passes on the calls that it has sent or answered.
void mailbox_flush(struct service *service);
// Appends the letters that have come for this loop to the list.
void mailbox_take_replies(struct service *service, struct list_node *letters_out);
void mailbox_close(struct node *node); // no more letters to the first loop
void mailbox_wake(struct node *node);  // asks for a turn of the first loop
