// A client that sends numbered produces, transactions and reads, and notes them in the world's
// operations.
#pragma once

#include "tests/simulation/harness/world.h"

struct numbered_client *numbered_client_new(struct world *world, unsigned index);
void numbered_client_free(struct numbered_client *client);

void numbered_client_start(struct numbered_client *client);
void numbered_client_stop(struct numbered_client *client); // answers are still taken

// Sends a request to this machine now, unless the client is stopped.
void numbered_client_visit(struct numbered_client *client, unsigned machine);
// The same with a linearizable read of this namespace, or of several. Returns false if none was
// sent.
bool numbered_client_read(struct numbered_client *client, unsigned machine, uint8_t name);

// Sends produces to this machine alone, one after the other, until the leader has judged one.
void numbered_client_probe(struct numbered_client *client, unsigned machine);
// Returns NULL once the probe has succeeded, and otherwise the last refusal.
const char *numbered_client_probe_trouble(const struct numbered_client *client);
