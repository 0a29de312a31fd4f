// Finds the names in the index whose events are all swept, by the masks in the strand records. It
// runs between the indexer's steps. Swept events pay for its looks at live names, so the survey
// adds a constant to the cost of a removal, however many names there are.

#include "storage/indexer/indexer_state.h"

enum {
    CENSUS_WORK = 65536, // at each census while a round is due, so that small removals count too
    EARLY_EVENTS_MIN = 4096, // a look before the next census needs so many swept events
};

// A record that cannot be read counts as "not swept".
static bool is_swept(void *context, const struct index_hit *hit)
{
    struct store *store = context;
    const struct event_id id = {.counter = hit->first, .actor = hit->actor};
    const struct chunk_place *place =
        strand_finder_find(&store->indexer->survey.finder, store->log, id);
    if (!place || place->record.is_hollow) {
        return false;
    }
    return place->record.is_empty ||
           ((hit->positions << (hit->first - place->first)) & ~place->record.gone) == 0;
}

void indexer_note_swept(struct store *store, uint64_t swept_events)
{
    struct indexer *indexer = store->indexer;
    uint64_t names = index_namespaces_count(store->index) - index_emptied_count(store->index);
    if (swept_events >= atomic_load(&indexer->survey.swept_events) + EARLY_EVENTS_MIN + names / 4 &&
        !atomic_exchange(&indexer->survey.is_look_due, true)) {
        store_signal_index(store);
    }
}

static void grant_work(struct store *store)
{
    struct indexer *indexer = store->indexer;
    struct store_status status;
    store_status(store, &status);
    uint64_t seen = atomic_load(&indexer->survey.swept_events);
    uint64_t swept = status.swept_events > seen ? status.swept_events - seen : 0;
    atomic_store(&indexer->survey.swept_events, status.swept_events);
    uint64_t work = swept + (atomic_exchange(&indexer->survey.is_census, false) ? CENSUS_WORK : 0);
    bool is_due = status.swept_events > 0 && index_begin_survey(store->index, swept > 0);
    indexer->survey.work_left = is_due ? indexer->survey.work_left + work : 0;
}

bool index_survey_step(struct store *store)
{
    struct indexer *indexer = store->indexer;
    if (!store_has_index(store) || atomic_load(&indexer->is_broken)) {
        return false;
    }
    if (atomic_exchange(&indexer->survey.is_look_due, false)) {
        grant_work(store);
    }
    if (indexer->survey.work_left == 0) {
        return false;
    }
    struct index_survey survey = {.is_swept = is_swept, .context = store};
    store_begin_reading(store);
    int result = index_step_survey(store->index, &survey);
    strand_finder_close(&indexer->survey.finder);
    store_end_reading(store);
    if (result < 0 && result != ERR_MEMORY) {
        store_lose_index(store, result);
    }
    bool goes_on = result == 0 && survey.work < indexer->survey.work_left;
    indexer->survey.work_left = goes_on ? indexer->survey.work_left - survey.work : 0;
    if (!goes_on) {
        atomic_store(&indexer->rebuild.is_look_due, true);
    }
    return true;
}
