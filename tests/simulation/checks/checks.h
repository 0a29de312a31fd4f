// What is judged when a run is over, or on its way there. What can be judged at once is, by the
// observer of commits, by producers and by consumers.
#pragma once

#include "tests/simulation/harness/world.h"

// Convergence: all machines are up and hold the same, by vectors and by chain hashes.
bool check_is_converged(struct world *world);
// Says who differs.
void check_convergence_failed(struct world *world, int64_t waited_ms);

// Durability: what was acknowledged is on every machine, now that they have converged.
void check_durability(struct world *world);
// Call it before the machine's disk is lost or replaced.
void check_durability_lose_disk(const struct machine *machine);

// Of a strand that forked: what its owner's branch held is issued again.
void check_rescue(struct world *world);
// After each turn: notes the members that the machine leaves out when it stores events again.
void check_rescue_watch_links(struct machine *machine);
// Whether one of these actors has stored events again after seconds without a link to the other.
bool check_rescue_were_apart(struct world *world, uint16_t actor, uint16_t other);
void check_rescue_of(struct machine *machine); // which has a branch

// Subscription exactness: nobody waits for anything.
bool check_consumers_are_done(struct world *world);
void check_consumers_failed(struct world *world, int64_t waited_ms);

// Identity: the logs hold the chunks that were issued, byte by byte.
void check_disks(struct world *world);
// Returns the first id of the empty range that contains this chunk, or else the same id.
struct event_id check_find_chunk(struct machine *machine, struct event_id id);
// Whether the machine holds an empty range right after this chunk.
bool check_precedes_range(struct machine *machine, const struct chunk_header *header);
// Reads the chunk, or the empty range around it, into an empty buffer.
// DISK_NOT_FOUND, ERR_CORRUPT, ERR_IO.
int check_read_chunk(struct machine *machine, struct event_id id, struct buffer *chunk);
bool check_chunk_is_sound(struct machine *machine, struct event_id id); // on its disk

// Removals: no log has a removed event or lacks another one, no removal waits, and the policies and
// TTLs are enforced. Lets time pass.
void check_swept(struct world *world);
// The disk has no copy of the events inside `held` that this removal takes, parked or not.
void check_erased(struct machine *machine, const struct known_removal *known,
                  const struct version_vector *held);
// The machine has answered an `rm --tree`. No event of that tree inside `held` is left, and after
// `--now` no copy of one.
void check_tree_removed(struct machine *machine, const struct request_remove *request,
                        const struct version_vector *held);
// Erased bytes leave within an hour, and a full node frees itself. Removes most events.
void check_space_returns(struct world *world);

// Reading: what was acknowledged comes to a client that reads everything, once, in order.
void check_reading(struct world *world);

// Numbered events: all answers are linearizable, no number is missing or doubled, no key is stored
// twice, and no acknowledged event is lost.
void check_numbered(struct world *world);
// Every member that takes plain events takes numbered ones too. Lets time pass.
void check_numbered_is_available(struct world *world);
enum { NUMBERED_AVAILABLE_MS = 12000 };
// The same for one machine, within `ms`. `when` describes the situation in the violation.
void check_numbered_is_available_at(const struct machine *machine, int ms, const char *when);

// Damage: every chunk on every disk is sound again.
bool check_are_mended(struct world *world);
void check_mending_failed(struct world *world, int64_t waited_ms);

// Stable order: waits until every frontier has passed all that its machine holds. Returns false
// after a violation.
bool check_becomes_stable(struct world *world, int64_t bound_ms);

// With the disk of the only member a cluster is gone, also for those that it had begun to admit.
bool check_is_only_member(const struct world *world, const struct machine *machine);

// Whether the only member was put back to a backup and the others are newcomers still, which is the
// end of that cluster: it is to be set up again. Until then nobody takes events.
bool check_is_without_member(struct world *world);

// Availability: every member takes events, and has no alarm of a copy or a fork. So does a backup
// that is tried.
void check_availability(struct world *world);
// Waits until three or more members have chosen voters, although no client may have asked.
void check_voters_are_chosen(struct world *world);

// Redundancy: how many events came to machines, and how many of them for nothing, since the start.
struct copies {
    uint64_t applied;
    uint64_t duplicate;
    uint64_t detours; // strands that come from another member than their writer, and may return
};
struct copies check_copies(const struct world *world);
void check_redundancy(struct world *world, struct copies before);
