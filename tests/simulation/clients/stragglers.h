// Attempts that a proxy or the network holds back, or delivers a second time. They reach their
// machine on a connection of their own, often after the client has repeated them elsewhere.
#pragma once

#include "proto/base/bytes.h"

struct world;

enum { PRODUCE_REQUEST_ID_FIRST = 16 }; // a request's id is this plus its produce's number

// `index` is that of the producer, whose protocol they speak.
struct stragglers *stragglers_new(struct world *world, unsigned index);
void stragglers_free(struct stragglers *stragglers);

// Begins a new connection's worth of requests for this machine. Returns false if too many are held.
bool stragglers_begin(struct stragglers *stragglers, unsigned machine);
// Adds the frame of a produce to them, unless they have left already. Returns whether it did.
bool stragglers_add(struct stragglers *stragglers, struct bytes frame);

// None of the held requests arrives.
void stragglers_drop(struct stragglers *stragglers);
