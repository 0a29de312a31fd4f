// Two clients with the same lane would take each other's produces for repeats. So the node gives
// each connection its own random seed, and no new produce uses a lane of an earlier connection. A
// process that is restored from a snapshot still uses its old connection once, so it renews them.

#include "client/attempts.h"

#include <assert.h>
#include <sys/param.h>

void lanes_connected(struct lanes *lanes, struct bytes seed, const struct uuid *node)
{
    lanes->are_known = seed.length == sizeof lanes->seed.bytes;
    if (lanes->are_known) {
        memcpy(lanes->seed.bytes, seed.data, seed.length);
    }
    lanes->node = *node;
    lanes->connection++;
    buffer_clear(&lanes->idle);
}

void lanes_renew(struct lanes *lanes, struct bytes random)
{
    lanes->seed =
        hash128_keyed(bytes_of(&lanes->seed, sizeof lanes->seed), hash64_keyed(random, 0));
    lanes->connection++;
    buffer_clear(&lanes->idle);
}

void lanes_deinit(struct lanes *lanes)
{
    buffer_deinit(&lanes->idle);
}

static struct hash128 take_lane(struct lanes *lanes)
{
    struct hash128 lane;
    if (lanes->idle.length == 0) {
        return hash128_keyed(bytes_of(&lanes->seed, sizeof lanes->seed), lanes->last_attempt);
    }
    lanes->idle.length -= sizeof lane;
    memcpy(&lane, lanes->idle.data + lanes->idle.length, sizeof lane);
    return lane;
}

void attempts_begin(struct attempts *attempts, struct lanes *lanes, struct instant now)
{
    struct lane_attempt *attempt = &attempts->tag.attempt;
    if (!lanes->are_known) {
        assert(!attempts->is_in_doubt);
        *attempts = (struct attempts){0};
        return;
    }
    attempt->number = ++lanes->last_attempt;
    if (attempts->is_in_doubt) {
        int64_t age_ms = (now.ns - attempts->first_at.ns) / duration_ms(1).ns +
                         MAX(lanes->slept_ms - attempts->slept_ms, 0);
        attempts->tag.age_ms = (uint32_t)MIN(MAX(age_ms, 0), UINT32_MAX);
        return;
    }
    if (attempts->connection != lanes->connection) {
        attempts->connection = lanes->connection;
        attempt->lane = take_lane(lanes);
    }
    attempt->first = attempt->number;
    attempts->first_at = now;
    attempts->slept_ms = lanes->slept_ms;
}

void attempts_note_unanswered(struct attempts *attempts, const struct lanes *lanes)
{
    struct produce_tag *tag = &attempts->tag;
    assert(tag->attempt.first != 0);
    attempts->is_in_doubt = true;
    if (attempts->has_many_nodes || produce_tag_names(tag, &lanes->node)) {
        return;
    }
    attempts->has_many_nodes = tag->nodes_count == REPEAT_NODES_MAX;
    if (attempts->has_many_nodes) {
        tag->nodes_count = 0;
    } else {
        tag->nodes[tag->nodes_count++] = lanes->node;
    }
}

void attempts_succeed(const struct attempts *attempts, struct lanes *lanes)
{
    const struct hash128 *lane = &attempts->tag.attempt.lane;
    if (attempts->tag.attempt.first != 0 && attempts->connection == lanes->connection) {
        (void)!buffer_append(&lanes->idle, bytes_of(lane, sizeof *lane)); // or it is not used again
    }
}
