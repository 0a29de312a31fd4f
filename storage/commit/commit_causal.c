// Connects the holdback to the commit. Its record is written in the batch of the chunks, so a
// restart shows neither more nor fewer events than the node showed before.

#include "proto/base/planted.h"
#include "storage/commit/commit.h"
#include "storage/commit/lifetime.h"

#define META_CAUSES "causes"
#define META_RELAYED "relayed"

struct relayed_events *store_relayed_events(struct store *store)
{
    return &store->commit->relayed;
}

const struct recorded_causes *store_recorded_causes(const struct store *store)
{
    return &store->commit->holdback.recorded;
}

// After a crash, the record is that of an earlier stop. Its events were relayed all the same.
static int load_relayed(struct store *store)
{
    __attribute__((cleanup(buffer_deinit))) struct buffer record = {0};
    struct relayed_events *relayed = &store->commit->relayed;
    int err = disk_get(store->log, LOG_META, bytes_of_text(META_RELAYED), &record);
    if (err) {
        return err == DISK_NOT_FOUND ? 0 : err;
    }
    struct bytes rest = buffer_bytes(&record);
    err = version_vector_decode(&rest, &relayed->awaited);
    if (err == 0) {
        err = version_vector_decode(&rest, &relayed->overtaken);
    }
    return err == ERR_INVALID ? ERR_CORRUPT : err;
}

int commit_put_relayed(struct store *store)
{
    __attribute__((cleanup(buffer_deinit))) struct buffer record = {0};
    struct commit *commit = store->commit;
    // An unused node is recognised by its few keys, so an empty record is not stored.
    if (commit->relayed.awaited.count == 0 && commit->relayed.overtaken.count == 0) {
        disk_batch_delete(commit->batch, LOG_META, bytes_of_text(META_RELAYED));
        return 0;
    }
    if (version_vector_encode(&commit->relayed.awaited, &record) ||
        version_vector_encode(&commit->relayed.overtaken, &record)) {
        return ERR_MEMORY;
    }
    disk_batch_put(commit->batch, LOG_META, bytes_of_text(META_RELAYED), buffer_bytes(&record));
    return 0;
}

int commit_load_holdback(struct store *store)
{
    __attribute__((cleanup(buffer_deinit))) struct buffer record = {0};
    struct holdback *holdback = &store->commit->holdback;
    // A read-only node receives no causes, so it shows all that it has.
    int err = store->config.is_read_only
                  ? 0
                  : disk_get(store->log, LOG_META, bytes_of_text(META_CAUSES), &record);
    if (err < 0) {
        return err;
    }
    size_t bytes_max = store->config.held_back_bytes_max;
    err = holdback_open(holdback, &store->published.vector, store->published.ordinal,
                        buffer_bytes(&record), bytes_max != 0 ? bytes_max : MIB);
    if (err) {
        return err == ERR_INVALID ? ERR_CORRUPT : err;
    }
    err = load_relayed(store);
    return err ? err : causal_view_copy(&store->published.causal, &holdback->view);
}

int builder_skip_cause(struct builder *builder, struct append *append)
{
    struct commit *commit = builder->store->commit;
    const struct head *head = heads_get(&commit->heads, append->actor);
    if (!head) {
        return ERR_MEMORY;
    }
    if (head->last >= append->first) {
        append->result = STORE_DUPLICATE;
        return 0;
    }
    return holdback_skip(&commit->holdback, (struct event_id){append->last, append->actor});
}

int builder_show(struct builder *builder, struct append *append)
{
    int result = holdback_show(&builder->store->commit->holdback, append->shown, append->causes);
    append->result = result == HOLDBACK_MISFIT ? STORE_GAP : 0;
    return result < 0 ? result : 0;
}

int commit_put_holdback(struct store *store)
{
    struct commit *commit = store->commit;
    struct holdback *holdback = &commit->holdback;
    if (holdback_plan(holdback) || causal_view_copy(&commit->causal, &holdback->plan)) {
        return ERR_MEMORY;
    }
    const struct bytes record = buffer_bytes(&holdback->planned_record);
    if (bytes_equal(record, buffer_bytes(&holdback->record))) {
        return 0;
    }
    // An empty value stands for no record, because deletions would pile up before the next keys.
    disk_batch_put(commit->batch, LOG_META, bytes_of_text(META_CAUSES),
                   record.length > 0 ? record : bytes_of_text(""));
    commit->must_write = true;
    return 0;
}

void commit_apply_holdback(struct store *store)
{
    struct holdback *holdback = &store->commit->holdback;
    delivery_map_add(&store->delivery_map, (void *)holdback->runs.data,
                     holdback->runs.length / sizeof(struct delivery_run));
    holdback_apply(holdback);
}
