// What goes wrong during a run: chosen by the seed, each for a while, all of it mended at the end.
#pragma once

#include "tests/simulation/harness/world.h"

struct faults;

struct faults *faults_new(struct world *world);
void faults_free(struct faults *faults);
void faults_start(struct faults *faults);
// All disks are slow until the end: much happens while a commit is under way.
void faults_slow_commits(struct faults *faults);
// A disk is lost: the operator retires the actor that was on it.
void faults_wipe(struct machine *machine);
// Flips a bit in the header of the chunk that begins with this event, or lets the chunk vanish.
void faults_damage_chunk(struct machine *machine, struct event_id first);
// Everything is healed: paths, clocks, disks; who is down starts, who is frozen goes on.
void faults_end(struct faults *faults);
