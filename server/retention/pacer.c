// Slows the producers while the keeper, the sweep or the compaction cannot keep up.
//
// Each new byte may push an old one out. So the backlog is the bytes that were stored since the
// last moment for which the keeper has written all removals and the sweep has passed them, plus the
// swept bytes that wait for compaction. It may be as large as the rest of the log, plus a part of
// the reserve. From half of that limit on, the pace falls as the backlog grows, until the two are
// in balance. While transient events are evicted, the disk has no room for such a backlog, so the
// limit goes by the free space.
//
// Work that is stuck is not backlog, because slower producers would not help it.

#include <sys/param.h>

#include "server/retention/retention_state.h"

enum {
    LOOK_MS = 50,
    MEMBER_PACE_MS = 2500, // a member's pace ends unless a heartbeat repeats it
    RESERVE_PARTS = 4,     // the rest is for the write-ahead log, merges and the index
    SLACK_BYTES_MIN = 8 * MIB,
    PACE_MIN = 1 * MIB,
    PACE_MIDDLE_MAX = 64 * MIB, // the pace at three quarters of a large limit
    PACE_MAX = 1024 * MIB,
};

static uint64_t subtract_or_0(uint64_t total, uint64_t part)
{
    return total > part ? total - part : 0;
}

uint64_t pacer_written_bytes(const struct retention *retention)
{
    struct sweep_progress progress;
    store_sweep_progress(retention->service->node->store, &progress);
    return progress.written_bytes;
}

void pacer_note_judged(struct retention *retention, uint64_t written_bytes)
{
    struct pacer *pacer = &retention->pacer;
    uint64_t serial = store_port_gone_serial(retention->service->port);
    if (pacer->marks_count > 0 && pacer->marks[pacer->marks_count - 1].bytes >= written_bytes) {
        return;
    }
    pacer->marks_count += pacer->marks_count < PACER_MARKS_MAX;
    pacer->marks[pacer->marks_count - 1] = (struct pacer_mark){written_bytes, serial};
}

static void pass_marks(struct pacer *pacer, uint64_t swept_serial)
{
    uint32_t passed = 0;
    for (; passed < pacer->marks_count && pacer->marks[passed].serial <= swept_serial; passed++) {
        if (pacer->marks[passed].bytes > pacer->cleared_bytes) {
            pacer->cleared_bytes = pacer->marks[passed].bytes;
        }
    }
    pacer->marks_count -= passed;
    memmove(pacer->marks, pacer->marks + passed, pacer->marks_count * sizeof *pacer->marks);
}

// Returns 0 up to half of the limit. Above that the pace falls from PACE_MAX to PACE_MIN.
static uint64_t pace_for(uint64_t backlog, uint64_t limit)
{
    uint64_t half = limit / 2;
    if (backlog <= half) {
        return 0;
    }
    double middle = (double)(half < PACE_MIDDLE_MAX ? half : PACE_MIDDLE_MAX);
    double pace = middle * (double)subtract_or_0(limit, backlog) / (double)(backlog - half);
    return pace < PACE_MIN ? PACE_MIN : pace > PACE_MAX ? PACE_MAX : (uint64_t)pace;
}

// A node that is joining must not slow the cluster, and a full one refuses events anyway.
static bool is_excused(const struct retention *retention, const struct sweep_progress *progress)
{
    const struct node *node = retention->service->node;
    return progress->is_failing || atomic_load(&node->view.is_catching_up) ||
           (retention->pacer.is_pressed && store_refusal(node->store, NULL) != 0);
}

// Garbage that far exceeds the new bytes is from a large removal, so the log is only shrinking.
static uint64_t garbage_of_producers(struct pacer *pacer, const struct sweep_progress *progress)
{
    enum { GARBAGE_PER_BYTE = 2 };
    if (progress->garbage_bytes == 0 || progress->compactions != pacer->compactions) {
        pacer->compactions = progress->compactions;
        pacer->compacted_bytes = pacer->cleared_bytes;
    }
    uint64_t most =
        GARBAGE_PER_BYTE * subtract_or_0(progress->written_bytes, pacer->compacted_bytes);
    return progress->garbage_bytes < most ? progress->garbage_bytes : most;
}

// Returns the backlog at which only two reserves would be free.
static uint64_t find_room(struct store *store, const struct sweep_progress *progress,
                          uint64_t backlog)
{
    return backlog + subtract_or_0(store_free_bytes(store), 2 * progress->reserve_bytes);
}

static void measure_backlog(struct retention *retention)
{
    struct pacer *pacer = &retention->pacer;
    struct node *node = retention->service->node;
    struct sweep_progress progress;
    store_sweep_progress(node->store, &progress);
    if (!pacer->is_active || is_excused(retention, &progress)) {
        pacer->cleared_bytes = progress.written_bytes;
        progress.garbage_bytes = 0;
    }
    pacer->is_active = true;
    pass_marks(pacer, progress.swept_serial);
    uint64_t backlog = subtract_or_0(progress.written_bytes, pacer->cleared_bytes) +
                       garbage_of_producers(pacer, &progress);
    uint64_t limit = progress.reserve_bytes / RESERVE_PARTS;
    limit = limit > SLACK_BYTES_MIN ? limit : SLACK_BYTES_MIN;
    if (backlog > limit / 2) {
        uint64_t tables = store_table_bytes(node->store);
        uint64_t known = progress.stored_bytes + progress.garbage_bytes;
        uint64_t rest = subtract_or_0(tables < known ? tables : known, backlog);
        uint64_t most = retention->transient.is_evicting
                            ? find_room(node->store, &progress, backlog)
                            : UINT64_MAX;
        limit = MAX(limit, MIN(limit + rest, most));
    }
    pacer->own_pace = pace_for(backlog, limit);
    pacer->is_pressed = pacer->own_pace != 0;
    store_hurry_compaction(node->store, pacer->is_pressed ? limit / 4 : 0);
    atomic_store(&node->pace.backlog_bytes, backlog);
}

static void publish_pace(struct retention *retention)
{
    const struct pacer *pacer = &retention->pacer;
    struct node *node = retention->service->node;
    bool is_own =
        pacer->member_pace == 0 || (pacer->own_pace != 0 && pacer->own_pace <= pacer->member_pace);
    atomic_store(&node->pace.actor, is_own ? node_actor(node) : pacer->member);
    atomic_store(&node->pace.bytes_per_second, is_own ? pacer->own_pace : pacer->member_pace);
}

// It needs no timer: each commit brings a turn, and so do the keeper's rounds and the heartbeats.
void pacer_turn(struct retention *retention)
{
    struct pacer *pacer = &retention->pacer;
    struct node *node = retention->service->node;
    struct instant now = retention->service->now;
    if (pacer->member_pace != 0 && instant_reached(pacer->member_until, now)) {
        pacer->member_pace = 0;
        publish_pace(retention);
    }
    if (retention->keeper.is_scheduled && instant_reached(pacer->next_look, now)) {
        pacer->next_look = instant_add(now, duration_ms(LOOK_MS));
        measure_backlog(retention);
        publish_pace(retention);
    } else if (!retention->keeper.is_scheduled && pacer->is_active) {
        pacer->is_active = false;
        pacer->is_pressed = false;
        pacer->own_pace = 0;
        store_hurry_compaction(node->store, 0);
        atomic_store(&node->pace.backlog_bytes, 0);
        publish_pace(retention);
    }
}

// A sick disk must not hold up the other members.
uint64_t retention_own_pace(const struct retention *retention)
{
    uint64_t pace = retention->pacer.own_pace;
    return pace != 0 && store_is_disk_slow(retention->service->node->store) ? 0 : pace;
}

// Only the lowest pace is kept. When that one rises, the next heartbeats bring the others again.
void retention_take_pace(struct retention *retention, uint16_t actor, uint64_t pace)
{
    struct pacer *pacer = &retention->pacer;
    bool is_lower = pace != 0 && (pacer->member_pace == 0 || pace < pacer->member_pace);
    if (!is_lower && actor != pacer->member) {
        return;
    }
    pacer->member = actor;
    pacer->member_pace = pace != 0 && pace < PACE_MIN ? PACE_MIN : pace;
    pacer->member_until = instant_add(retention->service->now, duration_ms(MEMBER_PACE_MS));
    publish_pace(retention);
}
