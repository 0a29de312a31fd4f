// An operator who removes events and sets policies while the faults go on. The remover also causes
// two faults of its own: it stalls sweeps, and sets the clock of the last machine wrong.
#pragma once

#include "proto/model/requests/request.h"
#include "tests/simulation/harness/world.h"

struct remover *remover_new(struct world *world);
void remover_free(struct remover *remover);

void remover_start(struct remover *remover); // does nothing in a run that does not forget
void remover_end(struct remover *remover);   // the policies stay

// Sends a request to a machine, unless that is down. Gives up the previous request.
void remover_send(struct remover *remover, unsigned machine, const struct request *request);
