// Alarms about nodes that answer, but cannot be linked. Each dialled address has its own, which
// stands until a link to it comes up.

#include "proto/base/hash.h"
#include "replication/replica_state.h"

enum { EXPECTED_MS = 15000 }; // after the last dial of a cluster that expects its member here

static uint64_t subject_of(const struct target *target)
{
    return hash64(bytes_of_text(target->address));
}

void target_refused(struct replica *replica, const struct target *target, uint32_t refusal)
{
    uint64_t subject = subject_of(target);
    if (refusal == REFUSAL_CLUSTER) {
        alarm_raise(
            &replica->alarms, ALARM_ANOTHER_CLUSTER, subject,
            "%s belongs to a different cluster, so this node exchanges nothing with it. "
            "Correct the peer addresses; to change clusters, a node needs an empty data directory",
            target->address);
    } else if (refusal == REFUSAL_SECRET || refusal == REFUSAL_ADDRESS) {
        alarm_raise(&replica->alarms, ALARM_SECRET, subject,
                    "%s and this node have different cluster secrets, or one has none, so they "
                    "exchange nothing. Give every member the same cluster_secret_file",
                    target->address);
    } else if (refusal == REFUSAL_VERSION) {
        alarm_raise(&replica->alarms, ALARM_VERSION, subject,
                    "%s and this node run versions of weir that cannot work together, so they "
                    "exchange nothing. Upgrade the older one",
                    target->address);
    }
}

void target_proved(struct replica *replica, const struct target *target)
{
    alarm_clear(&replica->alarms, ALARM_SECRET, subject_of(target));
    alarm_clear(&replica->alarms, ALARM_VERSION, subject_of(target));
}

void target_fits(struct replica *replica, const struct target *target)
{
    target_proved(replica, target);
    alarm_clear(&replica->alarms, ALARM_ANOTHER_CLUSTER, subject_of(target));
}

// A stranger that dials in is no alarm. But if its cluster had a member at this address, and this
// node is alone, then this node was probably started empty in the place of that member.
void links_expected(struct replica *replica, const struct peer_hello *hello)
{
    if (!(hello->abilities & PEER_EXPECTS_MEMBER) || replica->actor == 0 ||
        membership_active_count(&replica->members) > 1) {
        return;
    }
    char theirs[UUID_TEXT_LENGTH + 1];
    uuid_format(&hello->cluster, theirs);
    replica->links_state.expected_until = instant_add(replica->now, duration_ms(EXPECTED_MS));
    alarm_raise(&replica->alarms, ALARM_ANOTHER_CLUSTER, 0,
                "cluster %s had a member at this address, but this node is a cluster of its own. "
                "Keep one of the two, and start the other's nodes with peers and empty data "
                "directories; or correct that cluster's peers",
                theirs);
}
