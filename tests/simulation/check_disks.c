// At the end every log is read once more: all of it must be sound, and what was issued.
#include <inttypes.h>

#include "storage/disk/disk.h"
#include "storage/keys.h"
#include "tests/simulation/branch.h"
#include "tests/simulation/checks.h"
#include "tests/simulation/machine.h"

int check_read_chunk(struct machine *machine, struct event_id id, struct buffer *chunk)
{
    struct chunk_header header;
    uint8_t key[EVENT_ID_KEY_LENGTH];
    event_id_encode_key(id, key);
    int err = disk_get(machine->log, LOG_CHUNKS, bytes_of(key, sizeof key), chunk);
    err = err == 0 ? chunk_header_parse(buffer_bytes(chunk), &header) : err;
    return err == 0 ? chunk_verify(&header, buffer_bytes(chunk)) : err;
}

bool check_chunk_is_sound(struct machine *machine, struct event_id id)
{
    struct buffer chunk = {0};
    int err = check_read_chunk(machine, id, &chunk);
    buffer_deinit(&chunk);
    return err == 0;
}

static void check_chunk(struct machine *machine, uint16_t actor, const struct history_chunk *known)
{
    struct buffer chunk = {0};
    struct event_id id = {.counter = known->first, .actor = actor};
    int err = check_read_chunk(machine, id, &chunk);
    if (err != 0) {
        world_violation(machine->world, "durability",
                        "m%u cannot read chunk %" PRIu64 ".%u any more", machine->index,
                        known->first, actor);
    } else if (err == 0) {
        struct hash128 hash = chunk_hash(chunk.data);
        if (!hash128_equal(&hash, &known->hash)) {
            world_violation(machine->world, "identity",
                            "m%u has another chunk %" PRIu64 ".%u on its disk than was "
                            "issued",
                            machine->index, known->first, actor);
        }
    }
    buffer_deinit(&chunk);
}

void check_disks(struct world *world)
{
    for (unsigned i = 0; i < world->machines_count; i++) {
        struct machine *machine = world->machines[i];
        for (uint32_t actor = 1; actor < machine->held_capacity && machine->is_up; actor++) {
            const struct history_strand *strand = branch_strand(machine, (uint16_t)actor);
            for (uint32_t k = 0; k < machine->held[actor] && !world->violation.check; k++) {
                if (!strand->chunks[k].is_lost) {
                    check_chunk(machine, (uint16_t)actor, &strand->chunks[k]);
                }
            }
        }
    }
}
