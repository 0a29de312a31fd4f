// The record of the counted promises, which gives a node its frontier back after a restart.

#include "replication/replica_state.h"

#define PROMISES_KEY "promises"

enum {
    RECORD_ENTRY_BYTES = 18, // actor 2, counter 8, head 8
    RECORD_MS = 1000,
};

// Messages wait for each record. If records came faster than a slow disk syncs them, the messages
// would fall further and further behind. So the pause begins when the last record is durable.
struct instant promises_record_deadline(const struct replica *replica)
{
    const struct promises_state *state = &replica->promises;
    if (!state->is_unsaved || state->is_saving) {
        return INSTANT_NEVER;
    }
    return instant_add(state->save_at, duration_ms(RECORD_MS));
}

void promises_record_tick(struct replica *replica)
{
    struct promises_state *state = &replica->promises;
    uint8_t *value = step_alloc(replica, (size_t)state->count * RECORD_ENTRY_BYTES);
    if (!value) {
        return;
    }
    size_t length = 0;
    for (uint32_t i = 0; i < state->count; i++) {
        const struct promise *promise = &state->entries[i].counted;
        if (promise->counter > 0) {
            store_be16(value + length, promise->actor);
            store_be64(value + length + 2, promise->counter);
            store_be64(value + length + 10, promise->head);
            length += RECORD_ENTRY_BYTES;
        }
    }
    push(replica, REPLICA_RECORD)->record = (struct replica_record){
        .key = bytes_of_text(PROMISES_KEY), .value = bytes_of(value, length)};
    state->is_unsaved = false;
    state->is_saving = true;
}

void promises_saved(struct replica *replica, struct bytes key)
{
    if (bytes_equal(key, bytes_of_text(PROMISES_KEY))) {
        replica->promises.is_saving = false;
        replica->promises.save_at = replica->now;
    }
}

// Restores the promises recorded before a restart, if this node holds their heads.
void promises_record(struct replica *replica, struct bytes key, struct bytes value)
{
    if (!bytes_equal(key, bytes_of_text(PROMISES_KEY)) || IS_PLANTED(PLANTED_PROMISES_FORGOTTEN)) {
        return;
    }
    for (size_t at = 0; at + RECORD_ENTRY_BYTES <= value.length; at += RECORD_ENTRY_BYTES) {
        struct promise promise = {
            .actor = load_be16(value.data + at),
            .counter = load_be64(value.data + at + 2),
            .head = load_be64(value.data + at + 10),
        };
        if (promise.actor != 0 && promise.counter <= COUNTER_MAX) {
            promises_restore(replica, &promise);
        }
    }
    replica->promises.is_unsaved = false;
}
