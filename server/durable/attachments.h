// The attachments of consumers in the first loop: each consumer's way to its group, here or over
// the link to the node that coordinates it. The cluster drives them; peer_forwards.h has the links.
#pragma once

#include "replication/fitness.h"
#include "replication/replica.h"

struct attachments;
struct call;
struct groups;
struct letter;
struct service;

// `service` is the first loop's; it and `groups` outlive the attachments. ERR_MEMORY.
int attachments_new(struct service *service, struct groups *groups,
                    struct attachments **attachments_out) MUST_CHECK;
void attachments_free(struct attachments *attachments); // closed, all letters taken, no link left

// Takes what groups have said of their consumers since the last time, and acts on it.
void attachments_hear_groups(struct attachments *attachments);

// Takes over a CANCEL, or a letter or call of a consumer. Also after attachments_stop.
void attachments_take_letter(struct attachments *attachments, struct letter *letter);

// Takes over a call with ROUTE_SUBSCRIPTIONS or ROUTE_LEASES, and answers it. Not after
// attachments_stop.
void attachments_take_call(struct attachments *attachments, struct call *call);

// Moves consumers whose coordinator is another one; each turn of the driver. `links`: the members
// that this node has a link to now; `fitness`: theirs, one by one.
void attachments_turn(struct attachments *attachments, const struct replica *replica,
                      const struct replica_link *links, const enum fitness *fitness,
                      uint32_t links_count, enum fitness own_fitness,
                      struct indirect_members indirect);

// After groups_shut_down: letters are refused from now on.
void attachments_stop(struct attachments *attachments);

// Lets every consumer go. Call after attachments_stop, when all links have ended and the mailbox is
// closed and empty.
void attachments_close(struct attachments *attachments);

// Aborts unless what is always true of attachments between turns is so. For tests.
void attachments_check(const struct attachments *attachments);
