// Checks that the consumers of a durable subscription are told of removed events if, and only if,
// the subscription has not finished them.
#pragma once

#include "proto/model/removal/gone_notice.h"
#include "tests/simulation/checks/ledger.h"

// Checks a notice that a consumer or worker has got. `coordinator` may be COORDINATOR_UNKNOWN. The
// coordinator gave the notice after `since_ns`.
void group_notices_check(struct ledger *ledger, unsigned coordinator, int64_t since_ns,
                         const struct gone_notice *notice);

// Notes that the writer owes a notice, if this new checkpoint passes a removed, unfinished event.
void group_notices_take_checkpoint(struct ledger *ledger, const struct ledger_record *checkpoint);

// Call after each turn. Fails the run if the machine has owed a notice for too long.
void group_notices_observe_turn(struct ledger *ledger, const struct machine *machine);

// Checks that a new removal which spares the subscription its notice takes only finished events.
void group_notices_check_removal(struct ledger *ledger, const struct known_removal *known);
