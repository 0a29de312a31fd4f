// No reader is told of a removal of events after a seal, because a node that knows the seal hides
// those events anyway. So no node may get that removal before the seal. Strands arrive in any
// order, and a forced retirement leaves members out. Therefore the writer of the removal first
// repeats the seal in its own strand.

#include "proto/model/cluster/member_event.h"
#include "server/retention/retention_state.h"

enum { REPEATED_SEALS_MAX = 1000 }; // leaves room for the removals in the same append

static bool needs_repeat(const struct retention *retention, const struct replica_member *member)
{
    const struct spread seal = {.id = {.counter = member->sealed_at, .actor = member->sealed_by}};
    uint32_t next = 0;
    return member->is_forced && !member->is_sealed_here &&
           retention_next_unreached(retention, &seal, &next) != 0;
}

int repeated_seals_add(const struct retention *retention, struct event_writer *writer)
{
    uint32_t count = replica_members_count(retention->replica);
    for (uint32_t i = 0; i < count && writer->count < REPEATED_SEALS_MAX; i++) {
        struct replica_member member;
        replica_member_at(retention->replica, i, &member);
        if (!needs_repeat(retention, &member)) {
            continue;
        }
        const struct member_event event = {
            .kind = MEMBER_RETIRED,
            .actor = member.actor,
            .is_forced = true,
            .seal = member.seal,
            .seal_hash = member.seal_hash,
        };
        buffer_clear(&writer->data);
        if (member_event_encode(&event, &writer->data) ||
            event_writer_add(writer, MEMBERS_NAMESPACE, buffer_bytes(&writer->data))) {
            return ERR_MEMORY;
        }
    }
    event_writer_end_chunk(writer);
    return 0;
}
