// MQTT devices, which publish, subscribe and move between the nodes. Only `--devices` has them.
#pragma once

#include "tests/simulation/harness/world.h"

struct devices;

struct devices *devices_new(struct world *world);
void devices_free(struct devices *devices);

void devices_start(struct devices *devices);
// From now on they begin nothing new. Most of them connect and stay, and the others go away.
void devices_stop(struct devices *devices);
