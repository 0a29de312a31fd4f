// Knows when each machine, and each pair, last had a fault. Some promises hold only without faults.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "tests/simulation/harness/network.h"

struct machine;
struct world;

// Each time is the last at which the condition held.
struct machine_health {
    int64_t sick_ns;       // it was down, slow, full or damaged, or took no produces
    int64_t closed_ns;     // it served no client, because it knew that it lacked changes of access
    int64_t stalled_ns;    // it was frozen, or the way to its clients was not sound
    int64_t alone_ns;      // it knew of no other member
    int64_t miscounted_ns; // its members were not all the machines
    int64_t lied_ns;  // it started with a disk that had lost synced writes, and was not told so
    int64_t heard_ns; // the bytes of some other machine could reach it
    int64_t apart_ns[HOSTS_WITH_PATHS_MAX]; // it had no sound link to that machine
    int64_t joined_ns;                      // the first time at which it took produces
    uint16_t actor;
    bool was_alone; // at the last look, and so until the turn that has changed that
    bool
        may_forget; // its disk was lost, copied, cut or unreadable, or its events got another actor
};

// Zero-initialised is empty. Large clusters are not watched.
struct health_watch {
    struct machine_health machines[HOSTS_WITH_PATHS_MAX];
};

// Call it when the machine has opened its store, and after each of its turns.
void health_observe(const struct machine *machine);

// Returns the machine's record as of now, or NULL if the cluster is not watched.
const struct machine_health *health_of(struct world *world, unsigned machine);

// Whether both machines, and the link between them, have had no fault since some seconds before
// this time. `a` may be `b`.
bool health_is_pair_sound(struct world *world, unsigned a, unsigned b, int64_t since_ns);
// The same for this machine and each other one.
bool health_are_all_sound(struct world *world, unsigned machine, int64_t since_ns);
