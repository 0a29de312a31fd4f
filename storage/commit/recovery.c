// Recovery: what the log's meta says, and after an unclean stop whether it is true.
#include <stdlib.h>

#include "proto/base/limits.h"
#include "proto/base/planted.h"
#include "proto/model/events/chunk.h"
#include "proto/model/numbered/series_event.h"
#include "storage/commit/commit.h"
#include "storage/commit/lifetime.h"
#include "storage/commit/recovery_strands.h"
#include "storage/indexer/indexer.h"
#include "storage/removal/gone_records.h"
#include "storage/removal/sweep_state.h"

static int meta_get(struct store *store, const char *name, size_t length, uint8_t *out)
{
    struct buffer value = {0};
    int result = disk_get(store->log, LOG_META, bytes_of_text(name), &value);
    if (result == 0 && value.length != length) {
        result = ERR_CORRUPT;
    }
    if (result == 0) {
        memcpy(out, value.data, length);
    }
    buffer_deinit(&value);
    return result;
}

static int meta_get_u64(struct store *store, const char *name, uint64_t *out)
{
    uint8_t value[8];
    int result = meta_get(store, name, sizeof value, value);
    if (result == 0) {
        *out = load_be64(value);
    }
    return result;
}

static void batch_put_totals(struct store *store)
{
    uint8_t totals[TOTALS_LENGTH];
    totals_encode(&store->commit->totals, totals);
    disk_batch_put(store->commit->batch, LOG_META, bytes_of_text(META_TOTALS),
                   bytes_of(totals, sizeof totals));
}

static int recover_format(struct store *store, struct reason *reason)
{
    uint64_t format = LOG_FORMAT;
    int result = meta_get_u64(store, META_FORMAT, &format);
    if (result != 0) {
        return result == DISK_NOT_FOUND ? 0 : result;
    }
    if (format != LOG_FORMAT) {
        return reason_set(reason, ERR_VERSION,
                          "the log has format %llu, but this version reads format %d: use the "
                          "version of weir that wrote it, or a newer one",
                          (unsigned long long)format, LOG_FORMAT);
    }
    return 0;
}

static int recover_heads(struct store *store)
{
    struct disk_iterator *iterator;
    int result = disk_iterator_open(store->log, LOG_META, DISK_READ_POINT, &iterator);
    if (result != 0) {
        return result;
    }
    for (disk_iterator_seek(iterator, bytes_of_text("head"));
         disk_iterator_is_valid(iterator) && result == 0; disk_iterator_next(iterator)) {
        struct bytes key = disk_iterator_key(iterator);
        struct bytes value = disk_iterator_value(iterator);
        if (key.length < 4 || memcmp(key.data, "head", 4) != 0) {
            break;
        }
        if (key.length != HEAD_KEY_LENGTH || value.length != HEAD_VALUE_LENGTH) {
            result = ERR_CORRUPT;
            break;
        }
        struct head *head = heads_get(&store->commit->heads, load_be16(key.data + 4));
        if (head == NULL) {
            result = ERR_MEMORY;
            break;
        }
        *head = head_decode(load_be16(key.data + 4), value.data);
    }
    if (result == 0) {
        result = disk_iterator_status(iterator);
    }
    disk_iterator_close(iterator);
    return result;
}

static int recover_ordinal(struct store *store)
{
    store->commit->ordinal = 0;
    int result = meta_get_u64(store, META_ORDINAL, &store->commit->ordinal);
    if (result < 0) {
        return result;
    }
    struct disk_iterator *iterator;
    result = disk_iterator_open(store->log, LOG_ARRIVALS, DISK_READ_POINT, &iterator);
    if (result != 0) {
        return result;
    }
    disk_iterator_seek_to_last(iterator);
    if (disk_iterator_is_valid(iterator)) {
        struct bytes key = disk_iterator_key(iterator);
        if (key.length != ARRIVAL_KEY_LENGTH) {
            result = ERR_CORRUPT;
        } else if (load_be64(key.data) > store->commit->ordinal) {
            store->commit->ordinal = load_be64(key.data);
        }
    }
    if (result == 0) {
        result = disk_iterator_status(iterator);
    }
    disk_iterator_close(iterator);
    return result;
}

static int recover_meta(struct store *store, struct store_recovery *recovery)
{
    uint8_t totals[TOTALS_LENGTH] = {0};
    uint64_t clean = 0;
    bool has_lease = true;
    int result = meta_get(store, META_TOTALS, sizeof totals, totals);
    if (result == 0 || result == DISK_NOT_FOUND) {
        store->commit->totals = (struct totals){.events = load_be64(totals),
                                                .bytes = load_be64(totals + 8),
                                                .chunks = load_be64(totals + 16)};
        result = meta_get_u64(store, META_LEASE, &store->commit->lease);
    }
    if (result == DISK_NOT_FOUND) {
        has_lease = false;
        result = 0;
    } else if (result == 0) {
        result = meta_get_u64(store, META_CLEAN, &clean);
        recovery->was_clean = result == 0;
        result = result == DISK_NOT_FOUND ? 0 : result;
    }
    if (result == 0) {
        result = recover_heads(store);
    }
    if (result == 0) {
        result = recover_ordinal(store);
    }
    if (!has_lease) {
        // Fresh, or what held the lease is missing.
        recovery->was_clean = store->commit->heads.count == 0 && store->commit->ordinal == 0;
    }
    return result;
}

// After a loss nobody knows what the missing chunks held: what is left is counted anew.
static int recover_totals(struct store *store)
{
    struct disk_iterator *chunks;
    struct chunk_header header;
    struct totals totals = {0};
    uint64_t uncounted;
    int result = meta_get_u64(store, META_UNCOUNTED, &uncounted);
    if (result == 0) {
        result = disk_iterator_open(store->log, LOG_CHUNKS, DISK_READ_SCAN, &chunks);
    }
    if (result != 0) {
        return result == DISK_NOT_FOUND ? 0 : result;
    }
    for (disk_iterator_seek(chunks, bytes_of(NULL, 0)); disk_iterator_is_valid(chunks);
         disk_iterator_next(chunks)) {
        if (chunk_header_parse(disk_iterator_value(chunks), &header) == 0) {
            totals.chunks++;
            totals.events += chunk_events(&header);
            totals.bytes += header.plain_length;
        }
    }
    result = disk_iterator_status(chunks);
    disk_iterator_close(chunks);
    if (result != 0) {
        return result;
    }
    store->commit->totals = totals;
    store->published.totals = totals;
    batch_put_totals(store);
    disk_batch_delete(store->commit->batch, LOG_META, bytes_of_text(META_UNCOUNTED));
    disk_batch_delete(store->commit->batch, LOG_META, bytes_of_text(META_SWEPT));
    result = disk_write(store->log, store->commit->batch);
    disk_batch_clear(store->commit->batch);
    return result;
}

// The vector of the heads, and the clock: above the lease, so that an id that might have been
// written is never issued again. A clean stop has set the lease back to the clock.
static int recover_clock(struct store *store)
{
    uint64_t dropped = store->config.counters_dropped;
    uint64_t clock = IS_PLANTED(PLANTED_NO_LEASE) ? 0 : store->commit->lease;
    clock = clock > COUNTER_MAX ? COUNTER_MAX : clock;
    store->commit->clock = dropped > COUNTER_MAX - clock ? COUNTER_MAX : clock + dropped;
    int reserved = strand_ends_reserve(&store->published.ends, store->commit->heads.count);
    if (reserved != 0) {
        return reserved;
    }
    for (size_t i = 0; i < store->commit->heads.count; i++) {
        const struct head *head = &store->commit->heads.entries[i];
        if (head->last > store->commit->clock) {
            store->commit->clock = head->last;
        }
        int result = version_vector_set(&store->published.vector, head->actor, head->last);
        if (result != 0) {
            return result;
        }
        strand_ends_set(&store->published.ends, head);
    }
    clock = store->commit->clock;
    store->commit->lease =
        clock > COUNTER_MAX - COUNTER_LEASE_STEP ? COUNTER_MAX : clock + COUNTER_LEASE_STEP;
    atomic_store(&store->clock, clock);
    store->published.ordinal = store->commit->ordinal;
    store->published.totals = store->commit->totals;
    return 0;
}

static int recover_explain(struct store *store, int err, struct reason *reason)
{
    struct reason file;
    if (err == ERR_CORRUPT && disk_is_damaged(store->log, &file)) {
        return reason_set(
            reason, err,
            "%s is damaged, and the log cannot be used without it: restore the data directory, or "
            "move it away so that this node fetches everything from its peers",
            file.text);
    }
    return reason_set(reason, err, "cannot recover the log: %s", err_text(err));
}

// What is only read is taken as it says it is: whatever is missing or damaged, reads will say.
static int recover_to_read(struct store *store, struct store_recovery *recovery,
                           struct reason *reason)
{
    int result = recover_meta(store, recovery);
    result = result ? result : recover_clock(store);
    result = result ? result : scrub_load(store);
    result = result ? result : gone_load(store);
    return result ? recover_explain(store, result, reason) : 0;
}

// A log that is empty is as good as new.
static int recover_birth(struct store *store)
{
    int result = meta_get_u64(store, META_BORN, &store->born_ms);
    if (result == DISK_NOT_FOUND && store->commit->ordinal == 0 && store->config.now_ms != 0) {
        store->born_ms = store->config.now_ms;
        batch_put_u64(store->commit->batch, META_BORN, store->born_ms);
    }
    return result == DISK_NOT_FOUND ? 0 : result;
}

static int recover_given_up(struct store *store, bool *lost_out)
{
    uint8_t value[1];
    int result = meta_get(store, META_GIVEN_UP, sizeof value, value);
    *lost_out |= result == 0;
    return result == DISK_NOT_FOUND ? 0 : result;
}

static int recover_strands(struct store *store, struct store_recovery *recovery, bool *lost_out,
                           struct cuts *cuts, struct reason *reason)
{
    int result = store->config.has_lost_log ? recover_torn_sweeps(store) : 0;
    if (result == 0) {
        result = recover_meta(store, recovery);
    }
    if (result == 0) {
        result = recover_cuts(store, cuts);
    }
    recovery->was_clean &= !store->config.has_lost_log; // the tables may be older than the last run
    if (result == 0 && !recovery->was_clean) {
        result = recover_walk(store, recovery, lost_out, reason);
    }
    if (result == 0 && store->config.has_lost_log) {
        *lost_out = true;
        batch_put_u64(store->commit->batch, META_UNCOUNTED, 1);
        result = recover_families(store);
    }
    if (*lost_out) {
        damage_clear(&store->damage); // what the walk met is cut off
    }
    return result;
}

int store_recover(struct store *store, struct store_recovery *recovery, bool *lost_out,
                  struct reason *reason)
{
    struct cuts cuts = {0};
    *lost_out = false;
    int result = recover_format(store, reason);
    if (result == 0 && store->config.is_read_only) {
        return recover_to_read(store, recovery, reason);
    }
    if (result == 0) {
        result = recover_strands(store, recovery, lost_out, &cuts, reason);
    }
    if (result == 0) {
        result = recover_clock(store);
    }
    if (result == 0) {
        result = recover_birth(store);
    }
    if (result == 0) {
        result = scrub_load(store);
    }
    result = result ? result : commit_recover_tags(store, *lost_out || cuts.has_own);
    *lost_out |= cuts.has_any;
    if (result == 0) {
        struct disk_batch *batch = store->commit->batch;
        batch_put_u64(batch, META_FORMAT, LOG_FORMAT);
        batch_put_u64(batch, META_LEASE, store->commit->lease);
        disk_batch_delete(batch, LOG_META, bytes_of_text(META_CLEAN));
        result = disk_write(store->log, batch);
        disk_batch_clear(batch);
    }
    if (result == 0 && !IS_PLANTED(PLANTED_UNSYNCED_VISIBLE)) {
        result = disk_sync(store->log); // nothing recovered is visible before it is synced again
    }
    if (result == 0) {
        result = store_sweep_dropped(store);
        result = result == ERR_CORRUPT ? 0 : result; // once that file is mended, too
    }
    if (result == 0) {
        result = recover_totals(store);
        result = result == ERR_CORRUPT ? 0 : result; // a later start counts them
    }
    if (result == 0 && *lost_out) {
        result = recover_ordinal(store); // the newest arrivals may be gone
        store->published.ordinal = store->commit->ordinal;
    }
    if (result == 0) {
        result = recover_given_up(store, lost_out);
    }
    if (result == 0) {
        result = gone_load(store);
    }
    recovery->counter_next = store->commit->clock + 1;
    if (result == ERR_CORRUPT && *lost_out && reason->text[0] == '\0') {
        reason_set(reason, result,
                   "the log cannot continue without the lost events, because its tables are "
                   "damaged too: restore the data directory (%s)",
                   err_text(result));
    }
    return result != 0 && reason->text[0] == '\0' ? recover_explain(store, result, reason) : result;
}

int store_mark_clean(struct store *store)
{
    struct disk_batch *batch = store->commit->batch;
    disk_batch_clear(batch);
    batch_put_u64(batch, META_LEASE, store->commit->clock);
    batch_put_u64(batch, META_CLEAN, 1);
    if (store_has_index(store)) {
        disk_batch_delete(batch, LOG_META, bytes_of_text(META_GIVEN_UP));
    }
    batch_put_totals(store);
    int result = commit_put_relayed(store) ? ERR_MEMORY : disk_write(store->log, batch);
    return result == 0 ? disk_sync(store->log) : result;
}
