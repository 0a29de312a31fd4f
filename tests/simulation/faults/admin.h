// Whoever runs the cluster: gives the commands that some situations call for (retire the actor of a
// lost disk, rescue a node that is a copy), again and again until they are done.
#pragma once

#include "proto/model/requests/request.h"
#include "tests/simulation/harness/world.h"

struct admin;

struct admin *admin_new(struct world *world);
void admin_free(struct admin *admin);

// `machine`: whom to ask; UINT32_MAX: anybody but those that the command is about.
// No copy is left of these events.
void admin_order_lost(struct admin *admin, uint16_t actor, uint64_t first, uint64_t last,
                      unsigned machine);

// Retires the actor with --force.
void admin_order_forced(struct admin *admin, uint16_t actor, unsigned machine);

void admin_order(struct admin *admin, enum cluster_request_kind which, uint16_t actor,
                 unsigned machine);

// Retires the actor of a node whose disk is lost, unless the cluster has given it to another node.
void admin_retire_lost_node(struct admin *admin, uint16_t actor, struct uuid node);

// Retires the actors again whose retirement was only on a disk that is lost, as the alarm `fenced`
// asks.
void admin_repeat_lost_retirements(struct admin *admin);

// A retired member's disk may have been lost with the end of its strand. Gives up each such range
// that the machine lacks, as its alarm sealed_tail advises, but none of the actor `except`.
void admin_give_up_tails(struct admin *admin, const struct machine *machine, uint16_t except);

// Everything that was ordered is done.
// Whether it is ordered, and not known to be done: members may be fenced, each where it was.
bool admin_is_retiring(const struct admin *admin, uint16_t actor);
bool admin_is_retiring_any(const struct admin *admin);

bool admin_is_idle(const struct admin *admin);
// For a violation: what is not done, and what was answered last.
const char *admin_last_answer(const struct admin *admin);
