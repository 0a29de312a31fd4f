// The links that copy into this cluster, as followers (docs/internals/groups.md, "Followers"). They
// have no subscription here, so each node judges them by their positions in its own log.
#pragma once

#include "proto/base/link_folder.h"
#include "proto/base/list.h"
#include "proto/model/subscriptions/follower.h"
#include "server/session/timer.h"

struct call;
struct groups;

// The link NAME is the follower link.NAME.in. Clients accept only the names of subscriptions.
#define INCOMING_SUFFIX ".in"
#define INCOMING_KIND "incoming"

enum {
    INCOMING_NAME_SIZE = sizeof "link." INCOMING_SUFFIX + LINK_NAME_BYTES_MAX,
    INCOMING_NAMESPACE_SIZE = sizeof LINK_FOLDER "/" + LINK_NAME_BYTES_MAX,
};

enum incoming_remark { INCOMING_NO_REMARK, INCOMING_PARTIAL, INCOMING_SKIPPING, INCOMING_STUCK };

// The newest position of one link.
struct incoming_link {
    char name[INCOMING_NAME_SIZE]; // of the follower
    uint64_t written_ms;           // since 1970
    uint64_t heartbeat_ms;
    uint64_t skipped;
    uint64_t skipped_in_row;
    uint64_t skipping_ms;        // before it was written
    enum incoming_remark remark; // the gravest one
    uint32_t text_length;
    uint8_t text[FOLLOWER_REASON_BYTES_MAX]; // of that remark
};

typedef void incoming_links_ready(struct call *call);

// A part of struct groups.
struct incoming_links {
    struct buffer table;  // struct incoming_link, sorted by name
    uint64_t read_ms;     // when the read of the table began, since 1970; 0: there was none
    bool may_lack_events; // at that time
    struct instant valid_until;
    uint32_t omitted_count; // links for which the table has no room

    struct incoming_read *reading; // NULL: none
    struct list_node calls;        // wait for that read, until `timer` expires
    incoming_links_ready *ready;
    struct timer timer;
};

// Ends the waits. A read may still come back, and only then may the links be deinitialised.
void incoming_links_close(struct groups *groups);
void incoming_links_deinit(struct incoming_links *links);

// Begins to read the positions, unless that is under way or the table is still valid.
void incoming_links_refresh(struct groups *groups);

// Calls `ready` when the table is fresh, perhaps at once. If the read fails or is slow, an older
// table must do; without one, the call gets an error first. All calls must have the same `ready`.
void incoming_links_await(struct groups *groups, struct call *call, incoming_links_ready *ready);

// Whether the name has the form of an incoming link's, and no subscription has it.
bool incoming_links_own_name(struct groups *groups, struct bytes name);

// These return NULL if there is no such link. A link is valid until the next read ends.
const struct incoming_link *incoming_links_at(const struct incoming_links *links, size_t index);
const struct incoming_link *incoming_links_find(const struct incoming_links *links,
                                                struct bytes name);

static inline struct bytes incoming_link_name(const struct incoming_link *link)
{
    return bytes_of_text(link->name);
}

// Returns the namespace of the link's position, which it writes to `room`.
struct bytes incoming_link_namespace(const struct incoming_link *link,
                                     char room[INCOMING_NAMESPACE_SIZE]);

struct follower_row incoming_link_describe(const struct groups *groups,
                                           const struct incoming_link *link);
