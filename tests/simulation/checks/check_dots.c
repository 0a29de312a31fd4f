// The rules restate "Patterns" of docs/concepts.md.
#include "tests/simulation/checks/check_dots.h"

#include <inttypes.h>

#include "proto/model/cluster/format.h"
#include "tests/simulation/checks/ledger.h"
#include "tests/simulation/checks/names.h"
#include "tests/simulation/harness/machine.h"

#define DECIDED_NS ((int64_t)200000000) // a node queues a policy within this time of its choice

static bool has_format(const struct machine *machine)
{
    return identity_format(&machine->identity) >= FORMAT_DOTS;
}

// The format may have changed during the turn.
void dots_observe_turn(struct machine *machine)
{
    int64_t now_ns = machine->world->schedule.now.ns;
    if (!machine->dots.had_format || !has_format(machine)) {
        machine->dots.skipped_ns = now_ns;
    }
    if (machine->dots.had_format || has_format(machine) || machine->identity.actor == 0) {
        machine->dots.matched_ns = now_ns;
    }
    machine->dots.had_format = has_format(machine);
}

void dots_check_read(const struct machine *machine, int64_t asked_ns, enum dot_rule dots)
{
    if ((dots == DOTS_SKIPPED ? machine->dots.skipped_ns : machine->dots.matched_ns) < asked_ns) {
        world_violation(machine->world, "dots", "a new read at m%u %s leading dots in format %u",
                        machine->index, dots == DOTS_SKIPPED ? "skips" : "matches",
                        identity_format(&machine->identity));
    }
}

static void check_format(const struct machine *writer, enum dot_rule dots, const char *what)
{
    if (dots != DOTS_SKIPPED && !has_format(writer)) {
        world_violation(writer->world, "dots", "m%u stores a %s with the new rule in format %u",
                        writer->index, what, identity_format(&writer->identity));
    }
}

// --- Subscriptions -------------------------------------------------------------------------------

void dots_check_definition(const struct ledger *ledger, const struct machine *writer,
                           const struct subscription_definition *definition)
{
    uint32_t names = definition->entries_count == 0 ? (1U << NAMES_COUNT) - 1 : 0;
    for (uint32_t i = 0; i < definition->entries_count; i++) {
        check_format(writer, definition->entries[i].dots, "subscription");
        names |= names_matching(&definition->entries[i]);
    }
    if (names != wanted_names(&ledger->wanted)) {
        world_violation(writer->world, "dots",
                        "m%u stores %s with other names than its clients have asked for",
                        writer->index, ledger->name);
    }
}

// --- Policies ------------------------------------------------------------------------------------

static bool names_old_subscription(const struct world *world, const struct known_policy *known)
{
    for (unsigned i = 0; i < world->ledgers_count; i++) {
        if ((known->done_by >> i & 1) && world->ledgers[i]->wanted.dots == DOTS_SKIPPED) {
            return true;
        }
    }
    return false;
}

// Whether the writer may give this rule to a pattern that has no policy.
static bool may_choose(const struct machine *writer, const struct known_policy *known)
{
    int64_t before_ns = writer->sweeping.queued_ns - DECIDED_NS;
    return known->policy.dots != DOTS_SKIPPED || !has_format(writer) ||
           writer->dots.skipped_ns >= before_ns || writer->frozen_until.ns >= before_ns ||
           names_old_subscription(writer->world, known);
}

// A policy keeps its names until it is deleted. Only `**` may choose again, which spares /.links.
static bool has_allowed_rule(const struct machine *writer, const struct known_policy *known,
                             bool is_stored_again)
{
    const struct removal_book *book = &writer->world->removals;
    bool may_be_first = true;
    bool may_follow_deletion = false;
    for (uint32_t i = 0; i < book->policies_count; i++) {
        const struct known_policy *earlier = &book->policies[i];
        if (earlier->pattern != known->pattern) {
            continue;
        }
        may_be_first &= !policy_must_be_known(writer, earlier);
        if (!is_stored_again && !policy_can_be_in_force(writer, earlier)) {
            continue;
        }
        if (earlier->is_deletion) {
            may_follow_deletion = true;
        } else if (earlier->names == known->names) {
            return true;
        }
    }
    bool is_everything = known->pattern == hash64(bytes_of_text("**"));
    return (may_be_first || may_follow_deletion || is_everything) && may_choose(writer, known);
}

void dots_check_policy(const struct machine *writer, const struct known_policy *known,
                       bool is_stored_again)
{
    check_format(writer, known->policy.dots, "policy");
    if (!known->is_deletion && !has_allowed_rule(writer, known, is_stored_again)) {
        world_violation(writer->world, "dots", "policy %" PRIu64 ".%u of m%u must not %s dots",
                        known->id.counter, known->id.actor, writer->index,
                        known->policy.dots == DOTS_SKIPPED ? "skip" : "match");
    }
}

// --- Removals ------------------------------------------------------------------------------------

static bool is_of_policy(const struct known_removal *known)
{
    const struct removal *removal = &known->removal;
    return !removal->names.is_exact && !removal->is_erasure &&
           (removal->due_ms == 0 || removal->is_behind_seals);
}

void dots_check_removal(const struct machine *writer, const struct known_removal *known)
{
    struct world *world = writer->world;
    check_format(writer, known->removal.names.dots, "removal");
    if (!is_of_policy(known) && known->removal.names.dots == DOTS_SKIPPED) {
        return;
    }
    bool has_policy = false;
    for (uint32_t i = 0; i < world->removals.policies_count; i++) {
        const struct known_policy *policy = &world->removals.policies[i];
        if (policy->pattern == known->pattern && !policy->is_deletion) {
            has_policy |= policy->names == known->names;
        }
    }
    if (!has_policy) {
        world_violation(world, "dots", "no policy has the rule of removal %" PRIu64 ".%u of m%u",
                        known->id.counter, known->id.actor, writer->index);
    }
}

void dots_check_swept(const struct machine *machine, const struct known_removal *swept)
{
    const struct removal_book *book = &machine->world->removals;
    if (!is_of_policy(swept)) {
        return;
    }
    for (const struct known_removal *later = swept + 1;
         later < book->removals + book->removals_count; later++) {
        if (later->pattern == swept->pattern && (swept->names & ~later->names) == 0) {
            return;
        }
    }
    world_violation(machine->world, "dots",
                    "m%u has swept removal %" PRIu64 ".%u, but no later one has all its names",
                    machine->index, swept->id.counter, swept->id.actor);
}
