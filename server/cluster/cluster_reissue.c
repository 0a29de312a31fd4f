// What only this node has of a strand, a branch or what lies behind the seal, is stored again, in
// order, under the actor that the node has now. Each event gets the attribute `was`, its old id.
// What has that already, from before a crash, is looked for first, and left out. Piece by piece, a
// piece being what one read of the strand brings: whole produces, which stay whole. Of the system's
// events only those of access and removals are stored again, in pieces of their own. Removed events
// are left out: the read hides them, and is repeated if a removal arrives meanwhile.

#include <stdlib.h>

#include "proto/model/events/chunk.h"
#include "server/cluster/cluster_state.h"
#include "server/durable/groups.h"
#include "server/retention/retention.h"

static void pause(struct cluster *cluster, const char *what, int err)
{
    cluster->reissue.retry_at = instant_add(cluster->service->now, duration_ms(CLUSTER_RETRY_MS));
    service_log(cluster->service, LOG_WARNING,
                "storing events of actor %u again is paused: %s (%s)", cluster->reissue.actor, what,
                err_text(err));
}

static void finish(struct cluster *cluster)
{
    struct reissue *reissue = &cluster->reissue;
    struct replica_event event = {.kind = REPLICA_REISSUED};
    reissue->is_running = false;
    read_deinit(&reissue->read);
    free(reissue->before);
    reissue->before = NULL;
    reissue->before_capacity = 0;
    buffer_deinit(&reissue->retained);
    position_deinit(&reissue->copied);
    service_log(cluster->service, LOG_INFO,
                "stored %llu events of actor %u again that only this node had",
                (unsigned long long)reissue->events_count, reissue->actor);
    cluster_tell_surely(cluster, &event);
}

// --- Pieces ------------------------------------------------------------------------------------

static void piece_submit(struct cluster *cluster)
{
    struct reissue *reissue = &cluster->reissue;
    reissue_prepare_append(reissue);
    service_append(cluster->service, &reissue->append, APPEND_OF_REISSUE);
}

static void block_drop(struct reissue *reissue)
{
    block_unref(reissue->block);
    reissue->block = NULL;
    reissue->offset = 0;
}

static void read_step(struct cluster *cluster)
{
    struct reissue *reissue = &cluster->reissue;
    reissue->is_reading = true;
    service_read(cluster->service, &reissue->read, READ_OF_REISSUE);
}

static void read_strand(struct cluster *cluster)
{
    struct reissue *reissue = &cluster->reissue;
    const struct strand_end *end = cluster_end(cluster, reissue->actor);
    reissue->is_looking = false;
    reissued_before_sort(reissue);
    read_deinit(&reissue->read);
    read_init(&reissue->read, READ_STRAND);
    reissue->read.strand.position =
        (struct event_id){.counter = reissue->above, .actor = reissue->actor};
    reissue->read.bytes_max = REISSUE_READ_BYTES;
    reissue->read.strand.takes_halves = true;
    if (version_vector_set(&reissue->read.upper, reissue->actor, end ? end->last : 0)) {
        cluster_fail(cluster, "out of memory");
        return;
    }
    read_step(cluster);
}

static void look_or_read(struct cluster *cluster)
{
    uint16_t own = node_actor(cluster->node);
    const struct strand_end *end = cluster_end(cluster, own);
    const struct event_id own_end = {.counter = end ? end->last : 0, .actor = own};
    int outcome = reissued_before_prepare_read(&cluster->reissue, cluster->service, own_end);
    if (outcome < 0) {
        cluster_fail(cluster, "out of memory");
    } else if (outcome == REISSUED_BEFORE_DONE) {
        read_strand(cluster);
    } else {
        read_step(cluster);
    }
}

static void look_step(struct cluster *cluster)
{
    struct reissue *reissue = &cluster->reissue;
    uint16_t own = node_actor(cluster->node);
    int err = reissue->block ? reissued_before_note(reissue, block_bytes(reissue->block), own) : 0;
    block_drop(reissue);
    if (err == ERR_MEMORY) {
        cluster_fail(cluster, "out of memory");
    } else if (err) {
        pause(cluster, "unexpected data in the log", err);
    } else if (reissue->read.done) {
        look_or_read(cluster);
    } else {
        read_step(cluster);
    }
}

// If a removal may take events of the block from this offset on, reads them again.
static bool reread_if_stale(struct cluster *cluster, size_t offset)
{
    struct reissue *reissue = &cluster->reissue;
    struct chunk_header header;
    chunk_header_load(reissue->block->data + offset, &header);
    if (!store_read_is_stale(cluster->service->port, &reissue->read, header.prev)) {
        return false;
    }
    reissue->is_piece_due = false;
    reissue->read.strand.position.counter = header.prev;
    (void)position_cut(&reissue->copied, reissue->read.strand.position);
    read_park(&reissue->read);
    block_drop(reissue);
    read_step(cluster);
    return true;
}

// What is left of the block, piece by piece; then the next read.
static void piece_next(struct cluster *cluster)
{
    struct reissue *reissue = &cluster->reissue;
    while (reissue->block && reissue->offset < reissue->block->length) {
        if (reread_if_stale(cluster, reissue->offset)) {
            return;
        }
        reissue->piece_start = reissue->offset;
        reissue->now_ms = cluster->service->env.wall_ms(cluster->service->env.context);
        reissue->misdatings = retention_misdatings(cluster->retention);
        int err = reissue_build_piece(reissue);
        if (err == ERR_MEMORY) {
            cluster_fail(cluster, "out of memory");
            return;
        }
        if (err) {
            pause(cluster, "unexpected data in the log", err);
            return;
        }
        reissue->offset = reissue->piece_end;
        if (reissue->runs_count > 0) {
            piece_submit(cluster);
            return;
        }
    }
    block_drop(reissue);
    read_step(cluster);
}

void cluster_reissue_appended(struct cluster *cluster, const struct append *append)
{
    if (cluster->is_over) {
        return;
    }
    if (append->result != 0) {
        cluster->reissue.is_piece_due = true;
        pause(cluster, "cannot write to the log", append->result);
        return;
    }
    cluster->reissue.events_count += append->events;
    piece_next(cluster);
}

void cluster_reissue_read(struct cluster *cluster, struct read *read)
{
    struct reissue *reissue = &cluster->reissue;
    reissue->is_reading = false;
    reissue->block = read->block;
    read->block = NULL;
    if (cluster->is_over) {
        read_deinit(read);
        reissue->is_running = false;
    } else if (read->result == ERR_MEMORY) {
        cluster_fail(cluster, "out of memory");
    } else if (read->result != 0) {
        block_drop(reissue);
        pause(cluster, read->reason.text, read->result < 0 ? read->result : ERR_CORRUPT);
    } else if (reissue->is_looking) {
        look_step(cluster);
    } else if (!reissue->block) {
        finish(cluster);
    } else {
        piece_next(cluster);
    }
}

void cluster_reissue(struct cluster *cluster, uint16_t actor, uint64_t above, bool is_shared)
{
    struct reissue *reissue = &cluster->reissue;
    if (reissue->is_running) {
        return;
    }
    reissue->is_running = true;
    reissue->is_looking = true;
    reissue->retry_at = INSTANT_NEVER;
    reissue->actor = actor;
    reissue->above = above;
    reissue->is_shared = is_shared;
    reissue->before_count = 0;
    reissue->events_count = 0;
    reissue->looks_count = 0;
    const struct event_id after = {.counter = above, .actor = actor};
    if (is_shared && groups_repeat_checkpoints(cluster->groups, after)) {
        cluster_fail(cluster, "out of memory");
        return;
    }
    look_or_read(cluster);
}

void cluster_reissue_retry(struct cluster *cluster)
{
    struct reissue *reissue = &cluster->reissue;
    if (!reissue->is_running || !instant_reached(reissue->retry_at, cluster->service->now)) {
        return;
    }
    reissue->retry_at = INSTANT_NEVER;
    if (!reissue->is_piece_due) {
        piece_next(cluster);
    } else if (!reread_if_stale(cluster, reissue->piece_start)) {
        piece_submit(cluster);
    }
}

void cluster_reissue_deinit(struct cluster *cluster)
{
    struct reissue *reissue = &cluster->reissue;
    if (reissue->is_running) {
        read_deinit(&reissue->read);
    }
    block_drop(reissue);
    reissue_pieces_deinit(reissue);
    free(reissue->before);
}
