// The commit is the one place where all attempts of a produce meet in order, so it decides which of
// them is stored. A lane is written in the same batch as its events. `meta` has:
//   "tags"             -> the node's run, the era, and the time of the newest dropped lane
//   "tags/", a number  -> the era, and that page of the table
//
// The node forgets all lanes by beginning a new era. The table is loaded when it is first needed,
// and again after a commit was undone.

#include <sys/param.h>

#include "proto/base/code_probe.h"
#include "storage/commit/commit.h"

#define META_TAG_PAGE "tags/"

enum {
    STATE_LENGTH = 24,
    PAGE_PREFIX_LENGTH = sizeof META_TAG_PAGE - 1,
    ERA_LENGTH = 8,
    TRANSIT_MS_MAX = 10000, // a repeat's age lacks the time for which it was on its way
};

static void put_state(struct store *store)
{
    uint8_t value[STATE_LENGTH];
    store_be64(value, store->config.run);
    store_be64(value + 8, store->commit->tags.era);
    store_be64(value + 16, store->commit->tags.dropped_ms);
    disk_batch_put(store->commit->batch, LOG_META, bytes_of_text(META_TAGS),
                   bytes_of(value, sizeof value));
}

int commit_recover_tags(struct store *store, bool has_lost)
{
    const struct store_config *config = &store->config;
    struct commit_tags *tags = &store->commit->tags;
    __attribute__((cleanup(buffer_deinit))) struct buffer state = {0};
    int result = disk_get(store->log, LOG_META, bytes_of_text(META_TAGS), &state);
    if (result != 0 && result != DISK_NOT_FOUND) {
        return result;
    }
    bool is_whole = store->commit->ordinal == 0 && config->run <= 1;
    if (state.length == STATE_LENGTH) {
        is_whole = config->run - load_be64(state.data) <= 1;
        tags->era = load_be64(state.data + 8);
        tags->dropped_ms = load_be64(state.data + 16);
    }
    if (!is_whole || has_lost || config->is_copy || config->counters_dropped > 0) {
        tags->era++;
        tags->dropped_ms++;
    }
    put_state(store);
    return 0;
}

// --- The table ---------------------------------------------------------------------------------

static int make_empty_table(struct store *store)
{
    struct commit_tags *tags = &store->commit->tags;
    uint32_t lanes_max = store->config.lanes_max > 0 ? store->config.lanes_max : LANES_MAX;
    lane_table_free(tags->lanes);
    tags->lanes = lane_table_new(lanes_max, store->config.seed, tags->dropped_ms);
    return tags->lanes ? 0 : ERR_MEMORY;
}

static int load_page(void *context, struct bytes key, struct bytes value)
{
    const struct commit_tags *tags = context;
    if (key.length != sizeof(uint32_t) || value.length < ERA_LENGTH) {
        return ERR_CORRUPT;
    }
    if (load_be64(value.data) != tags->era) {
        return 0;
    }
    return lane_table_load_page(tags->lanes, load_be32(key.data),
                                bytes_of(value.data + ERA_LENGTH, value.length - ERA_LENGTH));
}

static uint64_t time_of(const struct commit_tags *tags, const struct append *append)
{
    return tags->started_ms + append->uptime_ms;
}

static int begin_era(struct store *store, const struct append *cause)
{
    struct commit_tags *tags = &store->commit->tags;
    tags->era++;
    tags->dropped_ms = MAX(lane_table_newest_ms(tags->lanes), time_of(tags, cause));
    store->commit->must_write = true;
    put_state(store);
    return make_empty_table(store);
}

static int load_table(struct store *store, const struct append *cause)
{
    struct commit_tags *tags = &store->commit->tags;
    if (tags->lanes) {
        return 0;
    }
    int err = make_empty_table(store);
    if (err) {
        return err;
    }
    err = store_visit_meta(store, bytes_of_text(META_TAG_PAGE), load_page, tags);
    if (err == ERR_MEMORY || lane_table_end_loading(tags->lanes)) {
        lane_table_free(tags->lanes);
        tags->lanes = NULL;
        return ERR_MEMORY;
    }
    if (tags->started_ms == 0) {
        tags->started_ms = lane_table_newest_ms(tags->lanes) + 1;
    }
    return err ? begin_era(store, cause) : 0;
}

int commit_forget_tags(struct store *store, const struct append *cause)
{
    int err = load_table(store, cause);
    return err ? err : begin_era(store, cause);
}

void commit_put_tags(struct store *store)
{
    struct commit_tags *tags = &store->commit->tags;
    if (!tags->lanes) {
        return;
    }
    uint8_t key[PAGE_PREFIX_LENGTH + sizeof(uint32_t)] = META_TAG_PAGE;
    uint8_t value[ERA_LENGTH + LANE_PAGE_BYTES_MAX];
    uint32_t number;
    size_t length;
    store_be64(value, tags->era);
    while ((length = lane_table_take_changed(tags->lanes, &number, value + ERA_LENGTH)) > 0) {
        store_be32(key + PAGE_PREFIX_LENGTH, number);
        disk_batch_put(store->commit->batch, LOG_META, bytes_of(key, sizeof key),
                       bytes_of(value, ERA_LENGTH + length));
    }
    if (tags->dropped_ms != lane_table_dropped_ms(tags->lanes)) {
        tags->dropped_ms = lane_table_dropped_ms(tags->lanes);
        put_state(store);
    }
}

void commit_undo_tags(struct store *store)
{
    lane_table_free(store->commit->tags.lanes);
    store->commit->tags = store->commit->undo->tags;
    store->commit->tags.lanes = NULL;
}

// --- Attempts ----------------------------------------------------------------------------------

static bool may_have_dropped(const struct commit_tags *tags, const struct append_tag *tag)
{
    uint64_t dropped_ms = lane_table_dropped_ms(tags->lanes);
    return dropped_ms != 0 &&
           (int64_t)(dropped_ms - tags->started_ms) + TRANSIT_MS_MAX >= tag->sent_ms;
}

static int judge_attempt(const struct commit_tags *tags, struct append *append)
{
    const struct lane_attempt *attempt = &append->tag.attempt;
    const struct lane_entry *lane = lane_table_find(tags->lanes, &attempt->lane);
    if (lane && lane->stored == attempt->first && lane->digest == append->tag.digest) {
        CODE_PROBE(true, "a repeat finds its produce");
        append->first = lane->id.counter;
        append->actor = lane->id.actor;
        append->events = lane->count;
        return STORE_REPEATED;
    }
    if (lane && (attempt->number <= lane->seen || lane->stored >= attempt->first)) {
        CODE_PROBE(true, "an attempt comes after a later one");
        return STORE_OBSOLETE;
    }
    if (append->kind == APPEND_FOUND) { // it needs no lane, and must not revive a forgotten one
        return !lane && may_have_dropped(tags, &append->tag) ? STORE_REPEATED : 0;
    }
    if (!lane_attempt_is_repeat(attempt) || (lane && lane->has_repeat)) {
        return 0;
    }
    bool is_forgotten = (!lane && may_have_dropped(tags, &append->tag)) ||
                        !lane_table_has_room_for_repeat(tags->lanes, time_of(tags, append));
    CODE_PROBE(is_forgotten, "a node may have forgotten the lane of a repeat");
    return is_forgotten ? STORE_FORGOTTEN : 0;
}

int commit_find_tag(struct store *store, struct append *append)
{
    struct commit_tags *tags = &store->commit->tags;
    if (load_table(store, append) || lane_table_reserve(tags->lanes)) {
        return ERR_MEMORY;
    }
    append->result = judge_attempt(tags, append);
    return 0;
}

void commit_note_tag(struct store *store, const struct append *append)
{
    struct commit_tags *tags = &store->commit->tags;
    const struct lane_attempt *attempt = &append->tag.attempt;
    const struct lane_entry *known = lane_table_find(tags->lanes, &attempt->lane);
    struct lane_entry lane = known ? *known : (struct lane_entry){.name = attempt->lane};
    bool is_question = append->kind == APPEND_SHUT_OUT;
    lane.seen = attempt->number;
    lane.time_ms = MAX(lane_table_newest_ms(tags->lanes), time_of(tags, append));
    lane.has_repeat |= lane_attempt_is_repeat(attempt) && append->kind != APPEND_FOUND;
    if (!is_question) {
        lane.stored = attempt->first;
        lane.count = append->events;
        lane.digest = append->tag.digest;
        lane.id = (struct event_id){.counter = append->first, .actor = append->actor};
    }
    lane_table_put(tags->lanes, &lane);
    store->commit->must_write = true;
}
