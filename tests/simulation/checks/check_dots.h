// Each pattern has a rule for leading dots. The other checkers take that rule from the node's
// events and answers. These checks decide whether the node was allowed to choose it.
#pragma once

#include "tests/simulation/checks/removal_book.h"

struct ledger;
struct subscription_definition;

// Call after each turn.
void dots_observe_turn(struct machine *machine);

// Checks the rule of a read that left the choice to the machine.
void dots_check_read(const struct machine *machine, int64_t asked_ns, enum dot_rule dots);

// These check a new event of `writer`, before it enters its book.
void dots_check_definition(const struct ledger *ledger, const struct machine *writer,
                           const struct subscription_definition *definition);
void dots_check_policy(const struct machine *writer, const struct known_policy *known,
                       bool is_stored_again);
void dots_check_removal(const struct machine *writer, const struct known_removal *known);

// The machine has a hole in place of this removal. A later one must take all of its names.
void dots_check_swept(const struct machine *machine, const struct known_removal *swept);
