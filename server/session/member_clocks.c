// An entry is one word, so a reader never sees one actor with the lead of another. The lead has 48
// bits, and is stored with a bias so that it is not negative.

#include "server/session/member_clocks.h"

#include <assert.h>
#include <sys/param.h>

#include "server/session/node.h"
#include "server/session/service_state.h"

enum { ACTOR_BITS = 16 };
#define LEAD_MS_MAX (((uint64_t)1 << 47) - 1) // over 4,000 years

// Returns the index of the actor's entry, or CLOCK_LEADS_MAX.
static uint32_t find_entry(const struct member_clocks *clocks, uint16_t actor, uint64_t *entry_out)
{
    for (uint32_t i = 0; i < CLOCK_LEADS_MAX; i++) {
        *entry_out = atomic_load_explicit(&clocks->entries[i], memory_order_relaxed);
        if (*entry_out == 0) {
            break;
        }
        if ((uint16_t)*entry_out == actor) {
            return i;
        }
    }
    return CLOCK_LEADS_MAX;
}

void member_clocks_note(struct member_clocks *clocks, uint16_t actor, uint64_t member_ms,
                        uint64_t own_ms)
{
    assert(actor != 0 && actor < SERIES_ACTOR_MIN);
    uint64_t biased_ms = member_ms >= own_ms ? LEAD_MS_MAX + MIN(member_ms - own_ms, LEAD_MS_MAX)
                                             : LEAD_MS_MAX - MIN(own_ms - member_ms, LEAD_MS_MAX);
    uint64_t ignored;
    uint32_t at = find_entry(clocks, actor, &ignored);
    if (at == CLOCK_LEADS_MAX) {
        at = clocks->added++ % CLOCK_LEADS_MAX;
    }
    atomic_store_explicit(&clocks->entries[at], biased_ms << ACTOR_BITS | actor,
                          memory_order_relaxed);
}

bool member_clocks_translate(const struct service *service, uint16_t actor, uint64_t timestamp_ms,
                             uint64_t *own_ms_out)
{
    uint64_t entry;
    *own_ms_out = timestamp_ms;
    if (actor == node_actor(service->node)) {
        return actor != 0;
    }
    if (find_entry(&service->node->clocks, actor, &entry) == CLOCK_LEADS_MAX) {
        return false;
    }
    uint64_t biased_ms = entry >> ACTOR_BITS;
    uint64_t raised_ms = MIN(timestamp_ms, UINT64_MAX - LEAD_MS_MAX) + LEAD_MS_MAX;
    *own_ms_out = raised_ms > biased_ms ? raised_ms - biased_ms : 0;
    return true;
}
