// Faults that aim at the voters of a series. They wait for a message or an answer, and strike at
// that moment, which faults at random times would almost never hit.
#pragma once

#include "proto/model/cluster/peer_message.h"

struct ambush;
struct operation;
struct world;

struct ambush *ambush_new(struct world *world);
void ambush_free(struct ambush *ambush);
void ambush_start(struct ambush *ambush); // if the options say so
void ambush_end(struct ambush *ambush);   // mends everything but machines that are down

// A machine is about to send this message.
void ambush_see_message(struct ambush *ambush, unsigned from, unsigned to,
                        const struct peer_voting *message);
// A client has got the leader's verdict.
void ambush_see_answer(struct ambush *ambush, const struct operation *operation);

// Whether any message on this way may be lost now, and whether this one is.
bool ambush_screens(const struct ambush *ambush, unsigned from, unsigned to);
bool ambush_drops(struct ambush *ambush, unsigned from, unsigned to, struct bytes message);
