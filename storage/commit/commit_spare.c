// While the record of spare_record.h exists, a removal that reaches the spared events takes effect
// without them. The whole removal waits in `meta`, and the commit that deletes the record adds it
// as a new one. So readers and the sweep see only ordinary removals.
//   "postponed/", the id of the removal's event -> the data of that event
// An empty value only marks the id from which on readers must not account for an actor's removals.

#include "proto/model/cluster/rescue_record.h"
#include "proto/model/cluster/spare_record.h"
#include "storage/commit/commit.h"
#include "storage/commit/lifetime.h"
#include "storage/removal/gone_records.h"

#define META_POSTPONED "postponed/"

enum {
    PREFIX_LENGTH = sizeof META_POSTPONED - 1,
    KEY_LENGTH = PREFIX_LENGTH + EVENT_ID_KEY_LENGTH
};

static bool is_first_postponed(const struct gone_state *state, struct event_id id)
{
    uint64_t first = version_vector_get(&state->postponed, id.actor);
    return first == 0 || id.counter < first;
}

static int mark_postponed(struct gone_state *state, struct event_id id)
{
    return is_first_postponed(state, id)
               ? version_vector_set(&state->postponed, id.actor, id.counter)
               : 0;
}

static int note_postponed(void *context, struct bytes id, struct bytes data)
{
    struct store *store = context;
    return id.length == EVENT_ID_KEY_LENGTH
               ? mark_postponed(&store->gone->state, event_id_decode_key(id.data))
               : 0;
}

// Notes whether the log has events of a former actor after `common`. A later start cuts them off.
static void set_rescued(struct store *store, struct event_id common)
{
    struct event_id *rescued = &store->commit->branches.rescued;
    if (common.actor == 0 || common.actor == store->config.actor) {
        return;
    }
    if (version_vector_get(&store->published.vector, common.actor) > common.counter) {
        *rescued = common;
    } else if (rescued->actor == common.actor) {
        *rescued = (struct event_id){0};
    }
}

static int load_rescued(struct store *store)
{
    struct buffer value = {0};
    int result =
        disk_get(store->log, LOG_META, bytes_of_text(META_RECORD RESCUE_RECORD_KEY), &value);
    if (result == 0) {
        set_rescued(store, rescue_record_decode(buffer_bytes(&value)).common);
    }
    buffer_deinit(&value);
    return result == DISK_NOT_FOUND ? 0 : result;
}

int commit_load_spared(struct store *store)
{
    int err = gone_read_spared(store, &store->commit->branches.spared);
    err = err ? err : load_rescued(store);
    store->gone->branches = store->commit->branches;
    if (err || store->commit->branches.spared.actor == 0) {
        return err;
    }
    return store_visit_meta(store, bytes_of_text(META_POSTPONED), note_postponed, store);
}

static int put_postponed(struct store *store, struct event_id id, struct bytes data)
{
    assert(store->commit->has_changed_gone);
    uint8_t key[KEY_LENGTH] = META_POSTPONED;
    event_id_encode_key(id, key + PREFIX_LENGTH);
    disk_batch_put(store->commit->batch, LOG_META, bytes_of(key, sizeof key), data);
    return mark_postponed(&store->commit->gone, id);
}

// Returns the first counter of the removal's actor that readers must not account for. It follows
// the last removal that has taken full effect, unless a hole before that one may be a removal of
// spared events that this one has replaced. A removal takes only events below its own counter.
static uint64_t first_unaccountable(const struct gone_state *state, struct event_id removal,
                                    struct event_id spared)
{
    uint64_t next = version_vector_get(&state->ids, removal.actor) + 1;
    if (version_vector_get(&state->unexplained, removal.actor) <= spared.counter ||
        version_vector_get(&state->needed, removal.actor) < removal.counter) {
        return next;
    }
    uint64_t hole = version_vector_get(&state->unexplained_firsts, removal.actor);
    hole = hole > spared.counter ? hole : spared.counter + 1;
    return hole < next ? hole : next;
}

int commit_spare_events(struct store *store, struct pending_removal *pending, struct bytes data)
{
    struct event_id spared = store->commit->branches.spared;
    if (spared.actor == 0 || pending->id.actor == spared.actor ||
        !removal_cut(&pending->removal, spared)) {
        return 0;
    }
    const struct gone_state *state = &store->commit->gone;
    const struct event_id first = {.counter = first_unaccountable(state, pending->id, spared),
                                   .actor = pending->id.actor};
    if (put_postponed(store, pending->id, data) ||
        (is_first_postponed(state, first) && put_postponed(store, first, bytes_of_text("")))) {
        return ERR_MEMORY;
    }
    return position_spans_count(&pending->removal.position) > 0 ? 0 : COMMIT_ALL_SPARED;
}

static int add_postponed(void *context, struct bytes id, struct bytes data)
{
    struct store *store = context;
    uint8_t key[KEY_LENGTH] = META_POSTPONED;
    if (id.length != EVENT_ID_KEY_LENGTH) {
        return 0;
    }
    memcpy(key + PREFIX_LENGTH, id.data, id.length);
    disk_batch_delete(store->commit->batch, LOG_META, bytes_of(key, sizeof key));
    struct gone_state *state = commit_change_gone(store);
    if (!state) {
        return ERR_MEMORY;
    }
    version_vector_clear(&state->postponed);
    return data.length > 0 ? commit_add_removal(store, event_id_decode_key(id.data), data) : 0;
}

// The record takes effect for the whole commit, so no postponed removal is only in the batch when
// they are read from the disk.
int commit_update_spared(struct store *store)
{
    struct event_id before = store->commit->branches.spared;
    struct event_id common = {0};
    if (store->config.is_read_only) {
        return 0;
    }
    for (const struct append *append = store->commit->appends.first; append;
         append = append->next) {
        for (uint32_t i = 0; append->kind == APPEND_RECORDS && i < append->records_count; i++) {
            if (bytes_equal(append->records[i].key, bytes_of_text(SPARE_RECORD_KEY))) {
                store->commit->branches.spared = spare_record_decode(append->records[i].value);
            } else if (bytes_equal(append->records[i].key, bytes_of_text(RESCUE_RECORD_KEY)) &&
                       append->records[i].value.length > 0) {
                common = rescue_record_decode(append->records[i].value).common;
            }
        }
    }
    bool has_ended = before.actor != 0 && store->commit->branches.spared.actor == 0;
    if (has_ended) {
        set_rescued(store, before); // the deletion overtakes the record of the rescue
    }
    set_rescued(store, common);
    return has_ended ? store_visit_meta(store, bytes_of_text(META_POSTPONED), add_postponed, store)
                     : 0;
}
