// The removals of the limit `last` come in waves, each for all namespaces that are due. Chunks mix
// namespaces, so the sweep would rewrite each chunk many times if it got only some of them at once.
// A rest follows each wave, in proportion to its size. So under load each removal takes more
// events.
//
// A wave is written in the order of names, in which the sweep will drop its removals again.

#include "server/retention/enforcement.h"
#include "server/retention/retention_state.h"

enum {
    // Of all nodes and policies, because each is in memory. The table holds about as many names.
    WAITING_REMOVALS_MAX = 131072,
    WAITING_REMOVALS_FEW = 8192,
    WAVE_REMOVALS_MIN = 64,
    PASS_MS = 2000,              // then other policies have their turn
    REMOVALS_PER_SECOND = 16384, // on average, unless producers are slowed
    REST_MS_PRESSED = 250,       // only so long that another member's wave has ended
    REST_MS_MAX = 10000,
    // Each wave costs the sweep a sync. After five seconds of rest it would also compact.
    TRICKLE_REST_MS = 4000,
    TRICKLE_BYTES_MAX = 256 * KIB,
};

static void lengthen_rest(struct last_limit *last, struct instant now)
{
    struct instant from = instant_reached(last->rest_until, now) ? now : last->rest_until;
    struct duration rest = {duration_ms(1000).ns / REMOVALS_PER_SECOND};
    last->rest_until =
        instant_earlier(instant_add(from, rest), instant_add(now, duration_ms(REST_MS_MAX)));
}

// The keepers of all members rest after a wave, whichever of them wrote it. In MQTT's folders no
// member does another's work, so each rests only after its own waves.
void last_limit_note_removal(struct enforcement *enforcement, const struct removal *removal,
                             const struct glob *glob)
{
    struct last_limit *last = &enforcement->last;
    struct instant now = enforcement->retention->service->now;
    newest_events_note_removal(&last->table, removal, glob);
    if (glob || removal->is_erasure || removal->due_ms != 0 || removal->trimmed.length > 0) {
        return;
    }
    if (!enforcement->is_built_in) {
        lengthen_rest(last, now);
    }
    last->heard_at = now;
    last->heard_serial = store_port_gone_serial(enforcement->retention->service->port);
}

static bool is_wave_being_swept(const struct enforcement *enforcement)
{
    struct sweep_progress progress;
    store_sweep_progress(enforcement->retention->service->node->store, &progress);
    return !progress.is_failing && progress.swept_serial < enforcement->last.heard_serial;
}

// Returns the size of the wave that may begin now, or 0. A wave on top of the last one would only
// give the sweep more work.
static uint32_t find_wave_size(const struct enforcement *enforcement, uint64_t waiting)
{
    const struct last_limit *last = &enforcement->last;
    const struct retention *retention = enforcement->retention;
    struct instant due = last->rest_until;
    if (waiting >= WAITING_REMOVALS_FEW) {
        due = instant_add(due, duration_ms(REST_MS_MAX));
    } else if (retention->pacer.is_pressed) {
        due = instant_earlier(due, instant_add(last->heard_at, duration_ms(REST_MS_PRESSED)));
    } else if (enforcement->is_built_in && last->rest_until.ns != 0 &&
               retention->keeper.round_bytes - enforcement->judged_bytes < TRICKLE_BYTES_MAX) {
        due = instant_add(due, duration_ms(TRICKLE_REST_MS));
    }
    if (!instant_reached(due, retention->service->now)) {
        return 0;
    }
    uint64_t room = waiting + WAVE_REMOVALS_MIN < WAITING_REMOVALS_MAX
                        ? WAITING_REMOVALS_MAX - waiting
                        : WAVE_REMOVALS_MIN;
    if (last->table.due_count <= room) {
        return last->table.due_count;
    }
    // A partial wave clears none of the pacer's backlog, and takes the room of the next whole wave.
    return waiting >= WAITING_REMOVALS_FEW && is_wave_being_swept(enforcement) ? 0 : (uint32_t)room;
}

int last_wave_plan(struct enforcement *enforcement)
{
    const struct retention *retention = enforcement->retention;
    struct last_limit *last = &enforcement->last;
    struct store_status status;
    last->pass_end = instant_add(retention->service->now, duration_ms(PASS_MS));
    enforcement->is_behind |= enforcement->scan.is_stopped;
    if (last->table.due_count == 0 || last->wave.count > 0) {
        return 0;
    }
    store_status(retention->service->node->store, &status);
    uint32_t size = find_wave_size(enforcement, status.removals_waiting);
    bool is_complete = size == last->table.due_count && !enforcement->scan.is_stopped &&
                       !enforcement->scan.is_cut_short;
    last->wave_bytes = is_complete ? retention->keeper.round_bytes : 0;
    return size > 0 ? newest_wave_begin(&last->wave, &last->table, size) : 0;
}

void last_wave_advance(struct enforcement *enforcement)
{
    struct last_limit *last = &enforcement->last;
    if (enforcement->is_built_in) {
        lengthen_rest(last, enforcement->retention->service->now);
    }
    newest_wave_advance(&last->wave, &last->table);
    if (last->wave.count == 0 && last->wave_bytes > enforcement->judged_bytes) {
        enforcement->judged_bytes = last->wave_bytes;
    }
}
