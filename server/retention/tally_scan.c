// A step that a removal has overtaken is read again, because its tallies may count events that the
// caller was already told to forget. Steps shrink while that happens, so that some get through.

#include "server/retention/tally_scan.h"

#include "server/retention/retention_state.h"

enum { STEP_CHUNKS_MIN = 8, STEP_CHUNKS_MAX = 4096, STEP_BYTES = 256 * KIB };

static void step_returned(struct retention_read *reading)
{
    struct tally_scan *scan = container_of(reading, struct tally_scan, reading);
    scan->state = SCAN_RETURNED;
    if (scan->abandoned) {
        scan->abandoned(scan);
    }
}

int tally_scan_begin(struct tally_scan *scan, const struct filter_entry *names, bool tells_events,
                     struct version_vector *lower, const struct version_vector *upper)
{
    struct filter *filter;
    struct reason ignored;
    if (filter_new(names, 1, &filter, &ignored)) {
        return ERR_MEMORY;
    }
    return tally_scan_begin_with(scan, filter, tells_events, lower, upper);
}

int tally_scan_begin_with(struct tally_scan *scan, struct filter *filter, bool tells_events,
                          struct version_vector *lower, const struct version_vector *upper)
{
    struct read *read = &scan->reading.read;
    assert(scan->state == SCAN_IDLE);
    read_init(read, READ_TALLY);
    read->filter = filter;
    read->tally.tells_events = tells_events;
    read->tally.chunks_max = STEP_CHUNKS_MIN;
    read->bytes_max = STEP_BYTES;
    scan->reading.done = step_returned;
    scan->lower = lower;
    scan->is_stopped = false;
    scan->is_cut_short = false;
    scan->deadline = INSTANT_NEVER;
    scan->state = SCAN_DUE;
    if (version_vector_copy(&read->upper, upper)) {
        tally_scan_end(scan);
        return ERR_MEMORY;
    }
    return 0;
}

void tally_scan_end(struct tally_scan *scan)
{
    assert(scan->state != SCAN_IN_STORE);
    read_deinit(&scan->reading.read);
    scan->state = SCAN_IDLE;
}

void tally_scan_stop(struct tally_scan *scan)
{
    scan->is_stopped = true;
}

int tally_scan_stop_actor(struct tally_scan *scan, uint16_t actor, uint64_t last)
{
    assert(scan->state == SCAN_GIVING);
    read_park(&scan->reading.read);
    return version_vector_set(&scan->reading.read.upper, actor, last);
}

static int accept_step(struct tally_scan *scan)
{
    struct read *read = &scan->reading.read;
    assert(read->kind == READ_TALLY);
    scan->state = SCAN_DUE;
    if (read->result != 0) {
        scan->reason = read->reason;
        return read->result;
    }
    if (read->view.hides_by < store_port_gone_serial(scan->retention->service->port)) {
        read->tally.chunks_max /= read->tally.chunks_max > STEP_CHUNKS_MIN ? 2 : 1;
        read_park(read);
        return 0;
    }
    read->tally.chunks_max *= read->tally.chunks_max < STEP_CHUNKS_MAX ? 2 : 1;
    scan->offset = 0;
    scan->state = SCAN_GIVING;
    return 0;
}

static bool take_tally(struct tally_scan *scan, struct tally *tally_out, struct bytes *name_out)
{
    const struct read *read = &scan->reading.read;
    while (scan->offset < read->tally.tallies.length) {
        const uint8_t *at = read->tally.tallies.data + scan->offset;
        memcpy(tally_out, at, sizeof *tally_out);
        *name_out = bytes_of(at + sizeof *tally_out, tally_out->name_length);
        scan->offset += sizeof *tally_out + tally_out->name_length;
        if (tally_out->first <= version_vector_get(&read->upper, tally_out->actor)) {
            return true;
        }
    }
    return false;
}

static int finish_step(struct tally_scan *scan)
{
    const struct read *read = &scan->reading.read;
    int err = 0;
    scan->state = SCAN_DUE;
    for (uint32_t i = 0; err == 0 && i < read->upper.count; i++) {
        const struct version_entry *upper = &read->upper.entries[i];
        uint64_t passed = version_vector_get(&read->vector, upper->actor);
        err = version_vector_raise(scan->lower, upper->actor,
                                   passed < upper->counter ? passed : upper->counter);
    }
    return err;
}

static int submit_step(struct tally_scan *scan)
{
    struct read *read = &scan->reading.read;
    bool is_complete = version_vector_includes(scan->lower, &read->upper);
    bool is_late = instant_reached(scan->deadline, scan->retention->service->now);
    if (is_complete || is_late || scan->is_stopped) {
        scan->is_cut_short = is_late && !is_complete;
        scan->was_cut_short |= scan->is_cut_short;
        tally_scan_end(scan);
        return SCAN_END;
    }
    if (version_vector_copy(&read->lower, scan->lower)) {
        return ERR_MEMORY;
    }
    scan->state = SCAN_IN_STORE;
    retention_read_step(scan->retention, &scan->reading);
    return SCAN_WAITS;
}

int tally_scan_next(struct tally_scan *scan, struct tally *tally_out, struct bytes *name_out)
{
    assert(scan->state != SCAN_IDLE);
    if (scan->state == SCAN_IN_STORE) {
        return SCAN_WAITS;
    }
    int err = scan->state == SCAN_RETURNED ? accept_step(scan) : 0;
    if (scan->state == SCAN_GIVING) {
        if (take_tally(scan, tally_out, name_out)) {
            return 0;
        }
        err = finish_step(scan);
    }
    return err ? err : submit_step(scan);
}
