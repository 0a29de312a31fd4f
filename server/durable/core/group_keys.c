// A lane is in the list of those from whom the next may come: the consumer who has events of it in
// flight, or anybody. It is in none while nothing of it may be handed out. So who chooses what
// comes next never looks at a lane that has nothing for him. A lane whose next event is to be
// handed out alone is in a list of its own, once nobody has events of it in flight.

#include "proto/base/hash.h"
#include "proto/base/planted.h"
#include "proto/model/events/event.h"
#include "server/durable/core/group_state.h"

void lane_init(struct lane *lane)
{
    *lane = (struct lane){0};
    list_init(&lane->waiting);
    list_init(&lane->delayed);
    list_init(&lane->ready);
}

int lane_get(struct group *group, uint64_t key, struct lane **lane_out)
{
    if (!group->has_key) {
        *lane_out = &group->plain;
        return 0;
    }
    struct tree_node *node = tree_at_or_below(&group->lanes_by_key, 0, key);
    if (node && node->low == key) {
        *lane_out = container_of(node, struct lane, by_key);
        return 0;
    }
    int err = pool_reserve(&group->lanes_pool, 1);
    if (err) {
        return err;
    }
    struct lane *lane = pool_take(&group->lanes_pool);
    lane_init(lane);
    lane->by_key.low = key;
    tree_insert(&group->lanes_by_key, &lane->by_key);
    *lane_out = lane;
    return 0;
}

// With a key, what is delayed comes before all that is behind it, whatever has become of that.
struct segment *lane_head(const struct group *group, const struct lane *lane)
{
    struct tree_node *returned = lane->returned.first;
    struct list_node *waiting = list_first(&lane->waiting);
    struct segment *head = returned ? container_of(returned, struct segment, place) : NULL;
    struct segment *fresh = waiting ? container_of(waiting, struct segment, list) : NULL;
    // A consumer may have claimed an event out of turn, and so it may return before earlier ones.
    if (!head || (group->has_key && fresh && fresh->sequence < head->sequence)) {
        head = fresh;
    }
    struct list_node *delayed = group->has_key ? list_first(&lane->delayed) : NULL;
    bool is_held_back =
        delayed && head && head->sequence > container_of(delayed, struct segment, list)->sequence;
    return is_held_back ? NULL : head;
}

static void move(struct group *group, struct lane *lane, struct list_node *ready_in)
{
    struct list_node *before = lane->ready_in;
    list_remove(&lane->ready);
    lane->ready_in = ready_in;
    if (ready_in) {
        list_append(ready_in, &lane->ready);
    }
    if (before && before != &group->lanes && before != &group->suspects) {
        consumer_changed(group, container_of(before, struct consumer, lanes));
    }
    if (ready_in && ready_in != &group->lanes && ready_in != &group->suspects) {
        consumer_changed(group, container_of(ready_in, struct consumer, lanes));
    }
}

void lane_changed(struct group *group, struct lane *lane)
{
    struct list_node *ready_in = NULL;
    const struct segment *head = lane_head(group, lane);
    bool is_owned = lane->owner && !IS_PLANTED(PLANTED_KEY_TO_TWO);
    if (head && head->is_suspect) {
        ready_in = is_owned ? NULL : &group->suspects;
    } else if (head && !is_owned) {
        ready_in = &group->lanes;
    } else if (head && lane->in_flight < lane->owner->per_key_max) {
        ready_in = &lane->owner->lanes;
    }
    if (ready_in != lane->ready_in) {
        move(group, lane, ready_in);
    }
    if (lane->segments == 0 && group->has_key) {
        tree_remove(&group->lanes_by_key, &lane->by_key);
        pool_give(&group->lanes_pool, lane);
    }
}

// --- Keys --------------------------------------------------------------------------------------

// The first components of a path; a slash at its front begins the first one.
static struct bytes components(struct bytes space, uint32_t count)
{
    size_t length = space.length > 0 && space.data[0] == '/';
    for (; length < space.length; length++) {
        if (space.data[length] == '/' && --count == 0) {
            break;
        }
    }
    return bytes_of(space.data, length);
}

static struct bytes attribute_value(struct bytes attributes, struct bytes key)
{
    size_t count;
    if (attribute_key_is_system(key) || attributes_begin(&attributes, &count)) {
        return (struct bytes){0};
    }
    for (size_t i = 0; i < count; i++) {
        struct attribute attribute;
        if (attributes_next(&attributes, &attribute)) {
            break;
        }
        if (bytes_equal(attribute.key, key)) {
            return attribute.value;
        }
    }
    return (struct bytes){0};
}

uint64_t group_key_hash(struct group_key key, struct bytes space, struct bytes attributes)
{
    switch (key.kind) {
    case GROUP_KEY_NONE:
        return 0;
    case GROUP_KEY_NAMESPACE:
        return hash64(space);
    case GROUP_KEY_COMPONENTS:
        return hash64(components(space, key.components));
    case GROUP_KEY_ATTRIBUTE:
        return hash64(attribute_value(attributes, key.attribute));
    }
    return 0;
}
