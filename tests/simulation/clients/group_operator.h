// Resets and deletes a durable subscription now and then, at any node. It also creates the
// subscription for workers with leases, which cannot do that.
#pragma once

#include "tests/simulation/checks/ledger.h"

struct group_operator *group_operator_new(struct ledger *ledger);
void group_operator_free(struct group_operator *operator);
void group_operator_start(struct group_operator *operator);
void group_operator_stop(struct group_operator *operator);

// Makes a change now, at that machine, unless the operator is busy or makes no changes.
void group_operator_change_at(struct ledger *ledger, unsigned machine);

// Asks the machine to create the ledger's subscription, unless such a request is open. It also
// works after the stop.
void group_operator_create(struct ledger *ledger, unsigned machine);
