// A worker that takes events of a durable subscription with TAKE and settles their leases. Each
// request goes to another node. It loses answers, repeats requests, dies, and answers too late.
#pragma once

#include "tests/simulation/checks/ledger.h"

struct lease_worker *lease_worker_new(struct ledger *ledger, unsigned index);
void lease_worker_free(struct lease_worker *worker);
void lease_worker_start(struct lease_worker *worker);

// Closes its connection, if that is to this machine.
void lease_worker_leave(struct lease_worker *worker, unsigned machine);

// Call after each turn of a machine, to note who answers the open TAKE.
void lease_worker_observe_turn(struct lease_worker *worker, const struct machine *machine);

// If the subscription has attached consumers, the worker dies for good, and they must get its
// events. Otherwise it takes and acknowledges everything from now on.
void lease_worker_settle(struct lease_worker *worker);
