// Clients that speak the Redis protocol. They add to the namespaces of the numbered clients, read
// and trim them, and work in their consumer groups. Runs without the option `redis` have none.
#pragma once

#include "tests/simulation/harness/world.h"

struct redis_clients *redis_clients_new(struct world *world);
void redis_clients_free(struct redis_clients *clients);

void redis_clients_start(struct redis_clients *clients);
void redis_clients_stop(struct redis_clients *clients);

// Call after each turn of a machine.
void redis_clients_look(struct redis_clients *clients, const struct machine *machine);

// After healing, lets time pass until every command is answered and the workers have finished every
// entry. Returns false after a violation.
bool redis_clients_drain(struct redis_clients *clients);

// Judges the reads. Call it after check_numbered, which judges the XADDs.
void redis_clients_check(const struct redis_clients *clients);
