// What reads the backup and stores it is the server's: server/backup_intake.c.
#include "tests/simulation/faults/backup.h"

#include <stdio.h>
#include <stdlib.h>

#include "server/backup_intake.h"
#include "storage/disk/disk.h"
#include "storage/store_state.h"
#include "tests/simulation/checks/branch.h"
#include "tests/simulation/checks/checks.h"
#include "tests/simulation/harness/memory.h"

// Returns the last counter of the chunk, which may be an empty range.
static uint64_t take_chunk(struct machine *machine, struct event_id id, struct buffer *chunks)
{
    struct buffer chunk = {0};
    int err = check_read_chunk(machine, id, &chunk);
    if (err == ERR_IO) { // a fault that was meant for the machine
        buffer_clear(&chunk);
        err = check_read_chunk(machine, id, &chunk);
    }
    memory_must(err);
    memory_must(buffer_append(chunks, buffer_bytes(&chunk)));
    struct chunk_header header;
    chunk_header_load(chunk.data, &header);
    if (header.gone != 0) {
        world_note(machine->world, RARE_BACKUP_WITH_HOLES);
    }
    buffer_deinit(&chunk);
    return chunk_last(&header);
}

// All that the machine has published of a strand.
static void take_strand(struct machine *machine, uint16_t actor, struct backup_list *list,
                        struct buffer *chunks)
{
    const struct history_strand *strand = branch_strand(machine, actor);
    uint32_t count = machine->held[actor];
    uint64_t last = 0;
    for (uint32_t i = 0; i < count; i++) {
        if (!strand->chunks[i].is_lost && strand->chunks[i].first > last) {
            struct event_id id = {.counter = strand->chunks[i].first, .actor = actor};
            last = take_chunk(machine, id, chunks);
        }
    }
    if (count > 0) {
        const struct history_chunk *end = &strand->chunks[count - 1];
        const struct backup_held held = {.actor = actor, .last = end->last, .hash = end->hash};
        memory_must(backup_list_hold(list, &held));
    }
}

void backup_take(struct machine *machine, struct backup *backup_out)
{
    struct backup_list list = {.format = identity_format(&machine->identity),
                               .cluster = machine->identity.cluster,
                               .cluster_name = "simulated",
                               .node = machine->identity.node};
    struct buffer chunks = {0};
    *backup_out = (struct backup){.held_count = machine->held_capacity};
    backup_out->held = memory_new(machine->held_capacity + 1, sizeof *backup_out->held);
    for (uint32_t actor = 1; actor < machine->held_capacity; actor++) {
        take_strand(machine, (uint16_t)actor, &list, &chunks);
        backup_out->held[actor] = machine->held[actor];
    }
    struct version_vector lacking = {0};
    memory_must(store_missing_removals(machine->store, &lacking));
    memory_must(backup_list_update_missing(&list, &lacking));
    version_vector_deinit(&lacking);
    memory_must(backup_list_format(&list, &backup_out->stream));
    memory_must(buffer_append(&backup_out->stream, bytes_of_text("\n")));
    memory_must(buffer_append(&backup_out->stream, buffer_bytes(&chunks)));
    buffer_deinit(&chunks);
    backup_list_deinit(&list);
    world_trace(machine->world, "saved", machine->index, 0, 0);
}

void backup_deinit(struct backup *backup)
{
    buffer_deinit(&backup->stream);
    free(backup->held);
    *backup = (struct backup){0};
}

uint32_t backup_holds(const struct backup *backup, uint16_t actor)
{
    return actor < backup->held_count ? backup->held[actor] : 0;
}

static void wake(void *context)
{
    (void)context;
}

static void step(void *context)
{
    const struct machine *machine = context;
    store_step_commit(machine->store, machine->env.wall_ms(machine->env.context));
}

static int store_all(struct machine *machine, struct backup_intake *intake, struct reason *reason)
{
    memory_must(store_port_open(machine->store, wake, NULL, &intake->port));
    int err = backup_intake_read_events(intake, reason);
    store_port_close(intake->port);
    int closed = store_close(machine->store);
    machine->store = NULL;
    disk_close(machine->log);
    disk_close(machine->index_disk);
    return err ? err : closed;
}

void backup_restore(const struct backup *backup, struct machine *machine, bool joins)
{
    struct world *world = machine->world;
    struct backup_intake intake = {
        .from = fmemopen(backup->stream.data, backup->stream.length, "r"),
        .path = "the directory",
        .wait = step,
        .wait_context = machine,
    };
    struct reason reason = {0};
    memory_must(intake.from ? 0 : ERR_MEMORY);
    int err = backup_intake_read_list(&intake, &reason);
    machine->received_clock = backup_intake_clock(&intake);
    machine_open_store(machine);
    machine->received_clock = 0;
    err = err ? err : store_all(machine, &intake, &reason);
    if (err) {
        world_violation(world, "restart", "a backup cannot be restored on m%u: %s", machine->index,
                        reason.text);
    }
    machine->identity = backup_intake_identity(&intake, joins);
    machine->home = machine->identity.cluster;
    machine->identity.cluster = (struct uuid){{0}};
    machine->is_to_found = !joins;
    random_bytes(&world->random, machine->identity.node.bytes, sizeof machine->identity.node);
    machine->identity.run_randoms[0] = random_u64(&world->random);
    backup_intake_deinit(&intake);
    fclose(intake.from);
    world_trace(world, joins ? "restored to join" : "restored to found", machine->index, 0, 0);
}
