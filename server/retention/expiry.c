// The keeper's duty for events with a time to live. A pass asks the store which events are due by
// the keeper's time, and writes one removal with that time for each top folder. The store leaves
// out the events that a pending removal takes, so no removal is written twice.
//
// The list keeps a chunk until it is swept. While the sweep is far behind, a pass therefore resumes
// where the previous one ended, and only an occasional pass reads the whole list.
//
// A trickle of transient events is removed only every four seconds, which spares the disk.

#include <stdlib.h>

#include "proto/base/planted.h"
#include "server/retention/mqtt_folders.h"
#include "server/retention/retention_state.h"
#include "server/session/node.h"
#include "storage/removal/expired.h"

enum {
    PASS_INTERVAL_MS = 1000,
    SUMMARY_BYTES = 512 * KIB,
    WHOLE_PASS_INTERVAL_MS = 10000,
    UNSWEPT_CHUNKS_MIN = IS_CHECKED ? 1 : 256, // met by a whole pass, before passes resume
    TRANSIENT_INTERVAL_MS = 4000, // after five seconds of rest, the sweep would compact each time
    TRICKLE_EVENTS_MAX = 1000,    // more would be costly to read again in each pass
};

struct expiry_pass {
    struct retention_read reading;
    bool is_reading;
    uint32_t written; // the removals and summaries that the writer has got, two for each folder
    struct expired expired;
    struct misdating misdatings[]; // a copy for the read, which runs on another thread
};

bool expiry_is_wanted(const struct retention *retention)
{
    return retention->expiry.pass ||
           store_next_due_ms(retention->service->node->store) != UINT64_MAX;
}

void expiry_end_pass(struct retention *retention)
{
    struct expiry_pass *pass = retention->expiry.pass;
    retention->expiry.resume_ms = 0;
    if (!pass) {
        return;
    }
    assert(!pass->is_reading);
    read_deinit(&pass->reading.read);
    expired_clear(&pass->expired);
    free(pass);
    retention->expiry.pass = NULL;
}

static enum duty_outcome finish_pass(struct retention *retention, int err)
{
    if (err && err != retention->expiry.error) {
        service_log(retention->service, LOG_WARNING,
                    "cannot remove events whose time to live has ended (%s): trying again",
                    err_text(err));
    }
    retention->expiry.error = err;
    expiry_end_pass(retention);
    return DUTY_DONE;
}

static void note_eviction(struct transient_watch *watch, const struct expiry_pass *pass)
{
    bool has_seen_all = event_id_is_none(watch->searched) ||
                        version_vector_covers(&pass->reading.read.upper, watch->searched);
    watch->is_exhausted = has_seen_all && pass->expired.transient_count == 0;
}

// A search that finds nothing reads every chunk that is due within two days.
static bool should_evict(struct transient_watch *watch, struct store *store)
{
    if (watch->bytes_to_evict > 0 && watch->is_exhausted &&
        event_id_compare(watch->searched, store_last_transient(store)) == 0) {
        watch->bytes_to_evict = 0;
    }
    return watch->bytes_to_evict > 0;
}

// If the last write of the pass fails, the keeper calls expiry_end_pass, which undoes this.
static enum duty_outcome complete_pass(struct retention *retention)
{
    const struct expired *expired = &retention->expiry.pass->expired;
    bool is_behind = expired->from_ms != 0 || expired->unswept_count >= UNSWEPT_CHUNKS_MIN;
    uint64_t resume_ms = is_behind ? expired->resume_ms : 0;
    counter_add(&retention->service->counters->metrics.mqtt_expired, expired->transient_count);
    retention->expiry.is_flooded =
        expired->transient_count + expired->put_off_count > TRICKLE_EVENTS_MAX;
    if (expired->early_bytes > 0) {
        note_eviction(&retention->transient, retention->expiry.pass);
    }
    enum duty_outcome outcome = finish_pass(retention, 0);
    retention->expiry.resume_ms = resume_ms;
    return outcome;
}

// A pass that skips chunks makes no summaries, so the next whole pass tries every folder.
static void choose_start(struct expiry *expiry, uint64_t now_ms, struct expired *expired)
{
    bool resumes =
        expiry->resume_ms != 0 && expiry->resume_ms <= now_ms && now_ms <= expiry->horizon_ms;
    expiry->horizon_ms = resumes ? expiry->horizon_ms : now_ms + WHOLE_PASS_INTERVAL_MS;
    expired->from_ms = resumes ? expiry->resume_ms : 0;
    expired->horizon_ms = expiry->horizon_ms;
    expired->summary_bytes = expiry->resume_ms != 0 ? 0 : SUMMARY_BYTES;
}

// An eviction looks two days ahead, because the clock of an event's node may be fast.
static void choose_transient(struct retention *retention, uint64_t now_ms, struct expired *expired)
{
    expired->early_bytes = retention->transient.bytes_to_evict;
    retention->transient.bytes_to_evict = 0;
    if (expired->early_bytes > 0) {
        expired->transient_ms = now_ms + 2 * TRANSIENT_TTL_MS_MAX;
        expired->from_ms = 0;
        retention->transient.is_exhausted = false;
        retention->transient.searched = store_last_transient(retention->service->node->store);
    } else if (node_has_transient(retention->service->node)) {
        expired->transient_ms =
            now_ms - (retention->expiry.is_flooded ? 0 : now_ms % TRANSIENT_INTERVAL_MS);
    }
}

static void step_done(struct retention_read *reading)
{
    container_of(reading, struct expiry_pass, reading)->is_reading = false;
}

static enum duty_outcome read_on(struct retention *retention)
{
    retention->expiry.pass->is_reading = true;
    retention_read_step(retention, &retention->expiry.pass->reading);
    return DUTY_WAITS;
}

static enum duty_outcome begin_pass(struct retention *retention)
{
    struct service *service = retention->service;
    bool evicts = should_evict(&retention->transient, service->node->store);
    if (!expiry_is_wanted(retention) ||
        !(evicts || instant_reached(retention->expiry.next, service->now))) {
        return DUTY_DONE;
    }
    uint64_t now_ms = keeper_clock_now(retention);
    if (now_ms == 0 || (!evicts && now_ms < store_next_due_ms(service->node->store))) {
        return DUTY_DONE;
    }
    const struct misdatings misdatings = retention_misdatings(retention);
    size_t misdatings_bytes = misdatings.count * sizeof *misdatings.items;
    struct expiry_pass *pass = calloc(1, sizeof *pass + misdatings_bytes);
    if (!pass) {
        return finish_pass(retention, ERR_MEMORY);
    }
    retention->expiry.pass = pass;
    retention->expiry.next = instant_add(service->now, duration_ms(PASS_INTERVAL_MS));
    struct read *read = &pass->reading.read;
    read_init(read, READ_EXPIRED);
    read->expired.results = &pass->expired;
    read->expired.time_ms = now_ms;
    pass->reading.done = step_done;
    pass->expired.actor = node_actor(service->node);
    memcpy(pass->misdatings, misdatings.items, misdatings_bytes);
    pass->expired.misdatings = (struct misdatings){pass->misdatings, misdatings.count};
    choose_start(&retention->expiry, now_ms, &pass->expired);
    choose_transient(retention, now_ms, &pass->expired);
    // A later event may follow a misdating that this loop has not read yet.
    int err = version_vector_copy(&read->upper, retention->heard);
    return err ? finish_pass(retention, err) : read_on(retention);
}

static int write_folder(const struct retention *retention, const struct expired_folder *folder,
                        struct event_writer *writer, bool is_summary)
{
    const struct removal *removal = is_summary ? &folder->summary : &folder->removal;
    if (namespace_is_of_mqtt(removal->names.text)) {
        return mqtt_folders_expire(retention, removal, writer);
    }
    return removal->due_ms != 0 ? event_writer_add_removal(writer, removal) : 0;
}

enum duty_outcome expiry_step(struct retention *retention, struct event_writer *writer)
{
    struct expiry_pass *pass = retention->expiry.pass;
    if (!pass) {
        return begin_pass(retention);
    }
    if (pass->is_reading) {
        return DUTY_WAITS;
    }
    const struct read *read = &pass->reading.read;
    if (read->result != 0) {
        return finish_pass(retention, read->result);
    }
    retention->transient.is_evicting |=
        pass->expired.early_bytes > 0 && pass->expired.transient_count > 0;
    if (!read->done && !expired_is_full(&pass->expired)) {
        return read_on(retention);
    }
    for (; pass->written < 2 * pass->expired.count; pass->written++) {
        if (event_writer_is_full(writer)) {
            return DUTY_GOES_ON;
        }
        int err = write_folder(retention, &pass->expired.folders[pass->written / 2], writer,
                               pass->written % 2);
        if (err) {
            return finish_pass(retention, err);
        }
    }
    expired_clear(&pass->expired);
    pass->written = 0;
    return read->done ? complete_pass(retention) : DUTY_GOES_ON;
}
