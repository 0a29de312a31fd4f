// The consumer groups of the Redis clients, one for each key: which entries their workers were
// given and have acknowledged, and which nodes coordinated them meanwhile.
#pragma once

#include "tests/simulation/clients/redis_reads.h"

#define REDIS_GROUP "g"

struct redis_groups;
struct redis_groups *redis_groups_new(struct world *world);
void redis_groups_free(struct redis_groups *groups);

// The id with which all clients create the key's group: "0" or "$".
const char *redis_groups_start(const struct redis_groups *groups, uint8_t name);

// Notes which groups the machine coordinates. Call it after each of its turns.
void redis_groups_look(struct redis_groups *groups, const struct machine *machine);

// Checks the entries that a worker gets. `is_new`: it has asked with ">".
void redis_groups_deliver(struct redis_groups *groups, const struct redis_read *read,
                          const struct redis_entries *entries, bool is_new);

// A worker has finished the entries, and sends XACK.
void redis_groups_finish(struct redis_groups *groups, uint8_t name,
                         const struct redis_entries *entries);
// The XACK that was sent at that instant has counted all of its entries.
void redis_groups_confirm(struct redis_groups *groups, uint8_t name,
                          const struct redis_entries *entries, struct instant sent_at);

// Returns an entry of the group that is neither finished nor removed, or the none id.
struct event_id redis_groups_find_unfinished(struct redis_groups *groups, uint8_t name);
