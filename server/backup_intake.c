#include "server/backup_intake.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "proto/base/list.h"
#include "proto/model/events/chunk.h"
#include "storage/store.h"

#define BATCH_BYTES (1 * MIB) // about, unless one produce is larger
#define IN_FLIGHT_BYTES_MAX (16 * MIB)
#define LIST_BYTES_MAX (64 * MIB)

struct backup_batch {
    struct append append;
    struct buffer chunks;
    uint64_t last;    // with which it ends
    bool is_complete; // that is the end of a produce
};

// --- Into the store ----------------------------------------------------------------------------

static void batch_free(struct backup_batch *batch)
{
    if (batch) {
        buffer_deinit(&batch->chunks);
        free(batch);
    }
}

static struct backup_batch *batch_new(enum append_kind kind, uint16_t actor)
{
    struct backup_batch *batch = calloc(1, sizeof *batch);
    if (batch) {
        batch->append = (struct append){.kind = kind, .actor = actor};
    }
    return batch;
}

static int say_failure(struct backup_intake *intake, const struct backup_batch *batch,
                       struct reason *reason)
{
    int result = batch->append.result;
    if (result == 0 || result == STORE_DUPLICATE) {
        return 0;
    }
    if (result == ERR_FULL) {
        return reason_set(reason, result,
                          "the disk of %s is full: remove that directory, and restore where there "
                          "is more space",
                          intake->path);
    }
    if (result > 0 || result == ERR_INVALID || result == ERR_LIMIT) {
        return reason_set(reason, ERR_CORRUPT,
                          "the events of actor %u up to %" PRIu64
                          " do not follow those before them: check the backup with weir backup "
                          "--verify",
                          batch->append.actor, batch->last);
    }
    return reason_set(reason, result, "cannot write to %s: %s", intake->path, err_text(result));
}

// Waits until the store has at most so many bytes. Says why the first append failed that did.
static int wait_for_room(struct backup_intake *intake, size_t bytes, struct reason *reason)
{
    int err = 0;
    store_port_flush(intake->port);
    while (intake->in_flight > bytes) {
        struct append *append;
        intake->wait(intake->wait_context);
        store_port_refresh(intake->port);
        while ((append = store_port_take_append(intake->port)) != NULL) {
            struct backup_batch *batch = container_of(append, struct backup_batch, append);
            intake->in_flight -= batch->chunks.length;
            err = err ? err : say_failure(intake, batch, reason);
            batch_free(batch);
        }
    }
    return err;
}

static int submit_batch(struct backup_intake *intake, struct backup_batch *batch,
                        struct reason *reason)
{
    batch->append.bytes = buffer_bytes(&batch->chunks);
    batch->append.removals = &intake->list.missing;
    intake->in_flight += batch->chunks.length;
    store_append(intake->port, &batch->append);
    return wait_for_room(intake, IN_FLIGHT_BYTES_MAX, reason);
}

static int submit_chunks(struct backup_intake *intake, struct reason *reason)
{
    struct backup_batch *batch = intake->batch;
    intake->batch = NULL;
    return batch ? submit_batch(intake, batch, reason) : 0;
}

// The strand goes on behind what the cluster has given up as lost, up to this counter. What is
// missing for another reason the store notices.
static int skip_lost(struct backup_intake *intake, uint16_t actor, uint64_t last,
                     struct reason *reason)
{
    int err = submit_chunks(intake, reason);
    for (uint32_t i = 0; i < intake->list.lost_count && !err; i++) {
        const struct backup_lost *lost = &intake->list.lost[i];
        if (lost->actor != actor || lost->first != intake->ends[actor] + 1 || lost->last > last) {
            continue;
        }
        struct backup_batch *batch = batch_new(APPEND_HOLLOW, actor);
        if (!batch || buffer_append(&batch->chunks, bytes_of(&lost->hash, sizeof lost->hash))) {
            batch_free(batch);
            return reason_set(reason, ERR_MEMORY, "out of memory");
        }
        batch->append.first = lost->first;
        batch->append.last = batch->last = intake->ends[actor] = lost->last;
        err = submit_batch(intake, batch, reason);
    }
    return err;
}

// --- From `weir restore` ------------------------------------------------------------------------

int backup_intake_read_list(struct backup_intake *intake, struct reason *reason)
{
    struct buffer text = {0};
    char *line = NULL;
    size_t capacity = 0;
    ssize_t length;
    intake->ends = calloc(ACTORS_MAX + 1, sizeof *intake->ends);
    int err = intake->ends ? 0 : ERR_MEMORY;
    while (!err && (length = getline(&line, &capacity, intake->from)) > 0 && line[0] != '\n') {
        err = text.length + (size_t)length > LIST_BYTES_MAX
                  ? ERR_LIMIT
                  : buffer_append(&text, bytes_of(line, (size_t)length));
    }
    free(line);
    err = err ? reason_set(reason, err, "cannot read the list of the backup: %s", err_text(err))
              : backup_list_parse(buffer_bytes(&text), &intake->list, reason);
    buffer_deinit(&text);
    return err;
}

// Appends the chunk that begins with this header to the batch that is being filled.
static int read_chunk(struct backup_intake *intake, const struct chunk_header *header,
                      struct bytes encoded_header, struct reason *reason)
{
    size_t length = CHUNK_HEADER_LENGTH + (size_t)header->encoded_length;
    size_t missing = length - encoded_header.length;
    struct backup_batch *batch = intake->batch;
    if (!batch) {
        batch = intake->batch = batch_new(APPEND_CHUNKS, header->actor);
    }
    if (batch && batch->chunks.length + length > FRAME_BYTES_MAX) {
        return reason_set(reason, ERR_LIMIT,
                          "actor %u has a produce of more than %u MB at %" PRIu64, header->actor,
                          (unsigned)(FRAME_BYTES_MAX / MIB), header->first);
    }
    if (!batch || buffer_reserve(&batch->chunks, length)) {
        return reason_set(reason, ERR_MEMORY, "out of memory");
    }
    uint8_t *chunk = batch->chunks.data + batch->chunks.length;
    memcpy(chunk, encoded_header.data, encoded_header.length);
    if (fread(chunk + encoded_header.length, 1, missing, intake->from) < missing) {
        return reason_set(reason, ERR_CORRUPT, "the backup ends in the middle of a chunk");
    }
    batch->chunks.length += length;
    batch->append.events += chunk_events(header);
    batch->is_complete = header->open == 0;
    batch->last = intake->ends[header->actor] = chunk_last(header);
    return chunk_validate_ttl(bytes_of(chunk, length), EVENT_DATA_BYTES_CEILING, &intake->scratch,
                              &batch->append.has_ttl, reason);
}

// Returns the length of the next header, as far as it is there; 0 at the end.
static size_t read_header(FILE *from, uint8_t out[CHUNK_HEADER_LENGTH + CHUNK_THIN_FIELDS_LENGTH])
{
    size_t length = fread(out, 1, CHUNK_HEADER_LENGTH, from);
    if (length < CHUNK_HEADER_LENGTH) {
        return length;
    }
    return length + fread(out + length, 1, chunk_header_length(out[0]) - length, from);
}

static int read_chunks(struct backup_intake *intake, struct reason *reason)
{
    uint8_t bytes[CHUNK_HEADER_LENGTH + CHUNK_THIN_FIELDS_LENGTH];
    struct chunk_header header;
    size_t length;
    int err = 0;
    while (!err && (length = read_header(intake->from, bytes)) > 0) {
        struct bytes encoded = bytes_of(bytes, length);
        err = chunk_header_parse(encoded, &header);
        if (err) {
            return reason_set(reason, err, "a chunk of the backup cannot be read: %s",
                              err_text(err));
        }
        const struct backup_batch *batch = intake->batch;
        bool is_full = batch && batch->is_complete && batch->chunks.length >= BATCH_BYTES;
        if (header.prev > intake->ends[header.actor]) {
            err = skip_lost(intake, header.actor, header.prev, reason);
        } else if (is_full || (batch && batch->append.actor != header.actor)) {
            err = submit_chunks(intake, reason);
        }
        err = err ? err : read_chunk(intake, &header, encoded, reason);
    }
    return err;
}

// Whether every strand ends where the list says.
static int check_ends(const struct backup_intake *intake, struct reason *reason)
{
    uint32_t count;
    const struct strand_end *ends = store_port_ends(intake->port, &count);
    uint32_t found = 0;
    for (uint32_t i = 0; i < count; i++) {
        const struct backup_held *held = backup_list_find(&intake->list, ends[i].actor);
        found += held && held->last == ends[i].last && hash128_equal(&held->hash, &ends[i].hash);
    }
    return found == intake->list.held_count && found == count
               ? 0
               : reason_set(reason, ERR_CORRUPT,
                            "these are not all events of the backup: restore again");
}

int backup_intake_read_events(struct backup_intake *intake, struct reason *reason)
{
    int err = read_chunks(intake, reason);
    for (uint32_t i = 0; i < intake->list.held_count && !err; i++) {
        const struct backup_held *held = &intake->list.held[i];
        err = skip_lost(intake, held->actor, held->last, reason); // with which it ends
    }
    int settled = wait_for_room(intake, 0, err ? NULL : reason);
    err = err ? err : settled;
    return err ? err : check_ends(intake, reason);
}

void backup_intake_deinit(struct backup_intake *intake)
{
    backup_list_deinit(&intake->list);
    buffer_deinit(&intake->scratch);
    batch_free(intake->batch);
    free(intake->ends);
}

uint64_t backup_intake_clock(const struct backup_intake *intake)
{
    uint64_t clock = 1;
    for (uint32_t i = 0; i < intake->list.held_count; i++) {
        uint64_t last = intake->list.held[i].last;
        clock = last > clock ? last : clock;
    }
    return clock;
}

struct identity backup_intake_identity(const struct backup_intake *intake, bool joins)
{
    struct identity identity = {.run_randoms_count = 1, .format = intake->list.format};
    memcpy(identity.cluster_name, intake->list.cluster_name, sizeof identity.cluster_name);
    if (uuid_is_zero(&intake->list.node)) {
        identity.format = FORMAT_NEWEST; // no node is behind an import: it begins a new cluster
    }
    if (joins) {
        identity.cluster = intake->list.cluster;
    }
    return identity;
}

// An export may lack any events, and a node without events may join any cluster.
struct uuid backup_intake_former(const struct backup_intake *intake, bool joins)
{
    bool is_successor = !joins && !uuid_is_zero(&intake->list.node) && intake->list.held_count > 0;
    return is_successor ? intake->list.cluster : (struct uuid){{0}};
}
