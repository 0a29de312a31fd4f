#include "server/retention/behind_seals.h"

#include "proto/model/subscriptions/subscription_event.h"
#include "server/retention/retention_state.h"

int behind_seals_add(struct removal *removal, const struct retention *retention, uint16_t actor,
                     uint64_t first, uint64_t last)
{
    const struct replica *replica = retention->replica;
    int err = 0;
    for (uint32_t i = 0; err == 0 && i < replica_members_count(replica); i++) {
        struct replica_member member;
        replica_member_at(replica, i, &member);
        if (member.state == MEMBER_GONE && member.seal < last &&
            (actor == 0 || actor == member.actor)) {
            err = position_add(&removal->position, member.actor,
                               first > member.seal ? first : member.seal + 1, last);
        }
    }
    return err;
}

int behind_seals_add_earlier_ids(struct removal *removal, const struct retention *retention,
                                 const struct event *event)
{
    struct bytes rest = event->attributes;
    struct attribute attribute;
    size_t left = 0;
    int err = rest.length > 0 ? attributes_begin(&rest, &left) : 0;
    for (; err == 0 && left > 0 && attributes_next(&rest, &attribute) == 0; left--) {
        if (bytes_equal(attribute.key, bytes_of_text(PARKED_WAS)) &&
            attribute.value.length == EVENT_ID_KEY_LENGTH) {
            struct event_id was = event_id_decode_key(attribute.value.data);
            bool is_id = was.actor != 0 && was.counter != 0 && was.counter <= COUNTER_MAX;
            err = is_id ? behind_seals_add(removal, retention, was.actor, was.counter, was.counter)
                        : 0;
        }
    }
    return err;
}
