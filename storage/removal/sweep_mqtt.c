// Drops the removals of MQTT's namespaces that have ended. Clients invent ids and topics without
// end, and the last removal of each such name would otherwise stay for ever.
//
// When a namespace's last event expires, its removal covers all earlier ones of that name. Once
// every member holds it, none can send the removed events any more. A walk through the settled
// removals finds these, in order of their serials; it begins anew at each start.

#include "proto/model/events/namespace.h"
#include "storage/mqtt_use.h"
#include "storage/removal/sweep_state.h"

#define META_MQTT "mqtt"

enum { PASS_INTERVAL_MS = 10000, STEP_REMOVALS = 1024 };

bool store_has_mqtt(struct store *store)
{
    return atomic_load(&store->sweep->mqtt.has_any);
}

// Every batch writes the key, because an earlier one may have been undone.
void sweep_note_mqtt(struct store *store, struct disk_batch *batch)
{
    disk_batch_put(batch, LOG_META, bytes_of_text(META_MQTT), bytes_of_text("1"));
    atomic_store(&store->sweep->mqtt.has_any, true);
}

int sweep_mqtt_open(struct store *store)
{
    struct buffer value = {0};
    int result = disk_get(store->log, LOG_META, bytes_of_text(META_MQTT), &value);
    buffer_deinit(&value);
    atomic_store(&store->sweep->mqtt.has_any, result != DISK_NOT_FOUND);
    return result == DISK_NOT_FOUND || result == ERR_CORRUPT ? 0 : result;
}

struct dropping {
    struct store *store;
    struct version_vector held_by_all;
    const struct pending_removal *last; // of the name
    struct sweep_targets targets;
};

// A removal by the limit `last` names an event in its details, and one by expiry names none.
static bool ends_namespace(const struct removal *removal)
{
    return namespace_is_of_mqtt(removal->names.text) && !removal->is_erasure &&
           details_entries(removal->details).length == 0;
}

static int drop_if_covered(void *context, const struct pending_removal *settled)
{
    struct dropping *dropping = context;
    struct sweep_edit *edit = &dropping->store->sweep->edit;
    if (!removal_covers(&dropping->last->removal, &settled->removal)) {
        return 0;
    }
    if (sweep_targets_are_full(&dropping->targets)) {
        return SWEEP_AGAIN;
    }
    gone_delete_settled(edit->batch, settled);
    sweep_targets_add(&dropping->targets, settled->id, true);
    edit->is_empty = false;
    return 0;
}

// Advances *serial. Returns 0 if more may follow, SWEEP_IDLE at the end, or ERR_*.
static int find_ended(struct dropping *dropping, uint64_t *serial)
{
    struct store *store = dropping->store;
    struct record_reader reader = {0};
    int result = record_reader_seek_serial(&reader, store->log, *serial);
    for (unsigned i = 0; result == 0 && i < STEP_REMOVALS; i++) {
        struct pending_removal *found;
        result = record_reader_next(&reader, &found);
        if (result != 0) {
            result = result == RECORDS_END ? SWEEP_IDLE : result;
            break;
        }
        bool is_last = ends_namespace(&found->removal);
        dropping->last = found;
        if (found->serial > store->sweep->round.swept_serial ||
            (is_last && !version_vector_covers(&dropping->held_by_all, found->id))) {
            result = SWEEP_IDLE;
        } else if (is_last) {
            result = gone_each_settled(store->log, &found->removal.names, true, drop_if_covered,
                                       dropping);
        }
        *serial = result == 0 ? found->serial : *serial;
        pending_removal_free(found);
    }
    record_reader_deinit(&reader);
    return result == SWEEP_AGAIN ? 0 : result;
}

// A backup delays the pass, because it may have copied the removed events already.
int sweep_step_mqtt(struct store *store)
{
    struct sweep *sweep = store->sweep;
    uint64_t serial = sweep->mqtt.serial;
    if (!store_has_mqtt(store) || serial >= sweep->round.swept_serial ||
        sweep->now_ms < sweep->mqtt.next_pass_ms || atomic_load(&sweep->stub_holds) > 0) {
        return SWEEP_IDLE;
    }
    struct dropping dropping = {.store = store};
    pthread_mutex_lock(&sweep->lock);
    int err = version_vector_copy(&dropping.held_by_all, &sweep->held_by_all);
    pthread_mutex_unlock(&sweep->lock);
    if (err) {
        return err;
    }
    err = sweep_edit_begin(store);
    int found = err ? err : find_ended(&dropping, &serial);
    int result = found < 0 ? found : sweep_edit_chunks(store, &dropping.targets);
    if (result == 0) {
        result = sweep_edit_write(store);
    }
    sweep_edit_end(store);
    version_vector_deinit(&dropping.held_by_all);
    sweep->mqtt.serial = result == 0 ? serial : sweep->mqtt.serial;
    if (result < 0 || (result == 0 && found == SWEEP_IDLE)) {
        sweep->mqtt.next_pass_ms = sweep->now_ms + PASS_INTERVAL_MS;
    }
    return result;
}
