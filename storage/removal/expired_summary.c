// A removal that lists namespaces supersedes nothing, so such removals pile up. When those that one
// actor has written for a folder are too large, a summary replaces the older half. It has their
// position and no list, so a reader that is behind it learns only that events may be gone. Its
// sources spare the readers that have accounted for the replaced removals.

#include "storage/removal/expired.h"
#include "storage/removal/gone_records.h"
#include "storage/store_state.h"

enum {
    LIST_BYTES_DEFAULT = 4 * MIB,
    RECORD_OVERHEAD_BYTES = 256,
};

struct folding {
    struct removal *summary;
    uint16_t actor;
    uint64_t kept_from;   // the counter of the oldest removal that stays
    uint64_t kept_due_ms; // the lowest due time of the removals that stay
    uint64_t newest;      // the counter of the newest removal that is replaced
};

// Goes through the actor's lists, oldest first, until they add up to more than `bytes_max`. Sets
// their size, and the counter of the last one.
static int measure_lists(struct disk *log, struct bytes pattern, uint16_t actor, uint64_t bytes_max,
                         uint64_t *bytes_out, uint64_t *counter_out)
{
    struct record_reader reader = {0};
    struct event_id id;
    size_t length;
    *bytes_out = 0;
    int result = record_reader_seek_lists(&reader, log, pattern);
    while (result == 0 && *bytes_out <= bytes_max &&
           (result = record_reader_measure_next(&reader, &id, &length)) == 0) {
        if (id.actor == actor) {
            *bytes_out += RECORD_OVERHEAD_BYTES + length;
            *counter_out = id.counter;
        }
    }
    record_reader_deinit(&reader);
    return result == RECORDS_END ? 0 : result;
}

static int fold_removal(void *context, const struct pending_removal *found)
{
    struct folding *folding = context;
    const struct removal *removal = &found->removal;
    struct removal *summary = folding->summary;
    if (found->id.actor != folding->actor || removal->due_ms == 0 || removal->is_transient ||
        !bytes_equal(removal->names.text, summary->names.text)) {
        return 0;
    }
    if (found->id.counter >= folding->kept_from && removal_has_list(removal)) {
        if (removal->due_ms < folding->kept_due_ms) {
            folding->kept_due_ms = removal->due_ms;
        }
        return 0;
    }
    if (removal->due_ms >= folding->kept_due_ms) {
        return 0;
    }
    folding->newest = found->id.counter > folding->newest ? found->id.counter : folding->newest;
    summary->due_ms = removal->due_ms > summary->due_ms ? removal->due_ms : summary->due_ms;
    return removal_raise_bound(removal, &summary->position.vector);
}

// Earlier summaries and removals without a list come last, when the due time that stays is known.
static int fold_removals(struct store *store, struct folding *folding)
{
    const struct filter_entry *names = &folding->summary->names;
    struct record_reader reader = {0};
    int err = gone_each_pending(store->gone, bytes_of_text(""), fold_removal, folding);
    if (err == 0) {
        err = record_reader_seek_lists(&reader, store->log, names->text);
    }
    if (err == 0) {
        err = record_reader_visit(&reader, fold_removal, folding);
    }
    record_reader_deinit(&reader);
    return err ? err : gone_each_settled(store->log, names, true, fold_removal, folding);
}

// A removal that the writer knew when it wrote the newest replaced one has a lower counter.
static int write_sources(struct gone *gone, uint64_t newest, struct buffer *out)
{
    int err = details_begin(out, DETAILS_COMPLETE);
    pthread_rwlock_rdlock(&gone->lock);
    const struct version_vector *ids = &gone->state.ids;
    for (uint32_t i = 0; err == 0 && i < ids->count; i++) {
        uint64_t last = ids->entries[i].counter < newest ? ids->entries[i].counter : newest;
        err = details_add(out, &(struct detail){.kind = DETAIL_SOURCE,
                                                .range = {ids->entries[i].actor, 1, last}});
    }
    pthread_rwlock_unlock(&gone->lock);
    return err;
}

int expired_summarise(struct store *store, struct expired_folder *folder, uint16_t actor,
                      const struct version_vector *upper, uint64_t found_ms)
{
    assert(folder->glob && folder->summary.due_ms == 0);
    uint64_t bytes_max = store->config.list_bytes_max;
    bytes_max = bytes_max != 0 ? bytes_max : LIST_BYTES_DEFAULT;
    struct removal *summary = &folder->summary;
    struct folding folding = {
        .summary = summary, .actor = actor, .kept_due_ms = folder->removal.due_ms};
    uint64_t bytes;
    summary->names = folder->removal.names;
    int err = measure_lists(store->log, summary->names.text, actor, UINT64_MAX, &bytes,
                            &folding.kept_from);
    if (err || bytes <= bytes_max) {
        return err;
    }
    err = measure_lists(store->log, summary->names.text, actor, bytes - bytes_max / 2, &bytes,
                        &folding.kept_from);
    if (err == 0) {
        err = fold_removals(store, &folding);
    }
    // It must not supersede a list that stays, also after the clock was set back.
    if (summary->due_ms >= folding.kept_due_ms) {
        summary->due_ms = folding.kept_due_ms - 1;
    }
    if (err || folding.newest == 0 || summary->due_ms >= found_ms ||
        !version_vector_includes(upper, &summary->position.vector)) {
        summary->due_ms = 0;
        return err;
    }
    err = write_sources(store->gone, folding.newest, &folder->summary_details);
    summary->details = buffer_bytes(&folder->summary_details);
    return err;
}
