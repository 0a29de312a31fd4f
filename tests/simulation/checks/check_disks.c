// At the end every log is read once more: all of it must be sound, and what was issued.
#include <inttypes.h>

#include "proto/model/events/thin_chunk.h"
#include "storage/disk/disk.h"
#include "storage/keys.h"
#include "tests/simulation/checks/branch.h"
#include "tests/simulation/checks/checks.h"
#include "tests/simulation/harness/machine.h"
#include "tests/simulation/harness/memory.h"

// Finds the empty range that contains this id, or that is the next chunk after it.
static bool find_range(struct machine *machine, struct event_id id, struct chunk_place *place_out)
{
    int result = ERR_IO;
    // A read fault is meant for the machine, so the search is repeated.
    for (unsigned i = 0; machine->world->options.forgets && i < 2 && result == ERR_IO; i++) {
        struct disk_iterator *strands;
        memory_must(disk_iterator_open(machine->log, LOG_STRANDS, DISK_READ_POINT, &strands));
        result = strand_find_next(strands, id.actor, id.counter, place_out);
        disk_iterator_close(strands);
    }
    return result == 0 && place_out->record.is_empty;
}

struct event_id check_find_chunk(struct machine *machine, struct event_id id)
{
    struct chunk_place place;
    if (find_range(machine, id, &place) && place.first < id.counter) {
        id.counter = place.first;
    }
    return id;
}

bool check_precedes_range(struct machine *machine, const struct chunk_header *header)
{
    struct chunk_place place;
    return find_range(machine, (struct event_id){chunk_last(header) + 1, header->actor}, &place);
}

int check_read_chunk(struct machine *machine, struct event_id id, struct buffer *chunk)
{
    struct chunk_header header;
    uint8_t key[EVENT_ID_KEY_LENGTH];
    event_id_encode_key(check_find_chunk(machine, id), key);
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

static void check_holes(struct machine *machine, const struct history_strand *strand,
                        uint32_t index, const struct chunk_header *header)
{
    uint64_t gone = chunk_is_empty(header) ? UINT64_MAX : header->gone;
    removal_book_check_holes(machine, strand, header->actor, index, gone);
    if (strand->is_series && (gone & ~header->stubs) != 0) {
        world_note(machine->world, RARE_STUB_DROPPED);
    }
}

static void check_chunk(struct machine *machine, uint16_t actor, uint32_t index)
{
    const struct history_strand *strand = branch_strand(machine, actor);
    const struct history_chunk *known = &strand->chunks[index];
    struct buffer chunk = {0};
    struct event_id id = {.counter = known->first, .actor = actor};
    int err = check_read_chunk(machine, id, &chunk);
    if (err != 0) {
        world_violation(machine->world, "durability",
                        "m%u cannot read chunk %" PRIu64 ".%u any more", machine->index,
                        known->first, actor);
    } else if (err == 0) {
        struct hash128 hash = chunk_hash(chunk.data);
        struct chunk_header header;
        chunk_header_load(chunk.data, &header);
        check_holes(machine, strand, index, &header);
        // An empty range has only the hash of its last chunk.
        if (!chunk_straddles(&header, known->last) && !hash128_equal(&hash, &known->hash)) {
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
                    check_chunk(machine, (uint16_t)actor, k);
                }
            }
        }
    }
}
