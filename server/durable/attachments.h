// The attachments of consumers in the first loop: each consumer's way to its group, here or over
// the link to the node that coordinates it. For cluster.c, peer.c and service.c.
#pragma once

#include "proto/model/reply.h"
#include "proto/model/request.h"

struct cluster;
struct peer;
struct peer_forward_end;
struct peer_item;
struct attachments;

int attachments_new(struct cluster *cluster, struct attachments **attachments_out);
void attachments_free(struct attachments *attachments); // closed, all letters taken

// Takes what groups have said of their consumers since the last time, and acts on it.
void attachments_hear_groups(struct attachments *attachments);

// Takes what consumers say; also after the cluster has shut down.
void attachments_take_letters(struct attachments *attachments);

// Moves consumers whose coordinator is another one; each turn of the driver.
void attachments_turn(struct attachments *attachments);

// Takes no more letters, and lets every consumer go.
void attachments_close(struct attachments *attachments);

// Aborts unless what is always true of attachments between turns is so. For tests.
void attachments_check(const struct attachments *attachments);

// --- Links -------------------------------------------------------------------------------------

void attachments_peer_open(struct peer *peer);
void attachments_peer_ended(struct peer *peer); // once or more
void attachments_peer_free(struct peer *peer);

// What is to be sent next; false: nothing.
bool attachments_peer_next(struct peer *peer, struct peer_item *item_out);

// What has come. Negative: the link has ended.
int guests_take_request(struct peer *peer, uint64_t channel,
                        const struct request *request) MUST_CHECK;
int forwards_take_reply(struct peer *peer, uint64_t channel, const struct reply *reply) MUST_CHECK;
int guests_refuse(struct peer *peer, uint64_t channel, uint64_t id, enum wire_error code,
                  const char *text) MUST_CHECK;
void attachments_peer_end(struct peer *peer, const struct peer_forward_end *end);
