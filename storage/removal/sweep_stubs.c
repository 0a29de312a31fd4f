// Decides which removed events stay as stubs, so that an index that is built anew knows the same
// versions and recent requests. Whenever the answer is not known, the stub stays.
//
// A stub with a time limit is listed in DUE_REVISIT for that time. The stub of a namespace's last
// number has no limit. `meta` has a record for it, by which the sweep of a later number finds it:
//   "stub/", the namespace -> the number, and the key of the stub's chunk

#include "proto/base/hash.h"
#include "proto/base/planted.h"
#include "storage/indexer/indexer.h"
#include "storage/removal/sweep_state.h"

#define META_STUB "stub/"
#define PRODUCER_KEPT_MS ((uint64_t)7 * 24 * 3600 * 1000)

enum {
    PREFIX_LENGTH = sizeof META_STUB - 1,
    RECORD_LENGTH = 8 + EVENT_ID_KEY_LENGTH,
};

// The judgement of one chunk's stubs.
struct judge {
    struct store *store;
    struct sweep_edit *edit;
    const struct chunk_header *header;
    bool is_recent; // see store_set_first_recent
    uint64_t now_ms;
    uint64_t revisit_ms;
    struct bytes name; // of the last numbered event that was judged
    uint64_t version;  // of that namespace
};

uint64_t sweep_time_for_stubs(struct sweep *sweep)
{
    return atomic_load(&sweep->stub_holds) > 0 ? 0 : atomic_load(&sweep->keeper_ms);
}

void sweep_revisit_at(struct sweep_edit *edit, uint64_t time_ms, struct event_id chunk)
{
    due_list_put(edit->batch, DUE_REVISIT, (struct due_entry){.time_ms = time_ms, .chunk = chunk});
    edit->revisit_ms = time_ms < edit->revisit_ms ? time_ms : edit->revisit_ms;
    edit->is_empty = false;
}

static struct event_id chunk_id(const struct chunk_header *header)
{
    return (struct event_id){.counter = header->first, .actor = header->actor};
}

// Reports an error of the index, after which the stubs wait until it is built again.
static int rows_failed(struct store *store, int error)
{
    if (error == ERR_MEMORY) {
        return error;
    }
    store_lose_index(store, error);
    return SWEEP_AGAIN;
}

// Lists the stub of an earlier last number for a visit, and records this one if it is the last.
static int replace_record(struct judge *judge, struct bytes name, uint64_t number, bool is_last,
                          bool *has_none_out)
{
    uint8_t room[PREFIX_LENGTH + NAMESPACE_BYTES_MAX] = META_STUB;
    uint8_t value[RECORD_LENGTH];
    struct sweep_edit *edit = judge->edit;
    struct buffer old = {0};
    assert(name.length <= NAMESPACE_BYTES_MAX);
    const uint64_t hash = hash64_keyed(name, judge->store->config.seed) | 1;
    if (!is_last && hash == edit->dropped_record) {
        return 0; // reads do not see the batch, so each chunk would delete the record again
    }
    memcpy(room + PREFIX_LENGTH, name.data, name.length);
    struct bytes key = bytes_of(room, PREFIX_LENGTH + name.length);
    int result = disk_get(judge->store->log, LOG_META, key, &old);
    uint64_t recorded = result == 0 && old.length == RECORD_LENGTH ? load_be64(old.data) : 0;
    if (recorded != 0 && recorded < number) {
        sweep_revisit_at(edit, 0, event_id_decode_key(old.data + 8));
        disk_batch_delete(edit->batch, LOG_META, key);
        edit->dropped_record = hash;
    }
    buffer_deinit(&old);
    if (is_last && recorded != number) {
        store_be64(value, number);
        event_id_encode_key(chunk_id(judge->header), value + 8);
        disk_batch_put(edit->batch, LOG_META, key, bytes_of(value, sizeof value));
        edit->is_empty = false;
    }
    *has_none_out = result == DISK_NOT_FOUND && !is_last;
    return result < 0 ? result : 0;
}

// The index and `meta` are asked once for all the events that a trim takes from many chunks.
static int judge_number(struct judge *judge, const struct event *event, bool *keeps)
{
    struct event_number number;
    if (!event_number_of(event, &number)) {
        return 0;
    }
    uint64_t hash = hash64_keyed(event->name, judge->store->config.seed + judge->header->actor);
    struct sweep_version *known = &judge->store->sweep->versions[hash % SWEEP_VERSIONS_COUNT];
    if (known->hash == hash && number.number < known->number) {
        return 0;
    }
    bool is_new_name = !bytes_equal(judge->name, event->name);
    if (is_new_name) {
        int err = row_reader_version(&judge->edit->rows, event->name, &judge->version);
        if (err) {
            return rows_failed(judge->store, err);
        }
        judge->name = event->name;
    }
    bool is_last = number.number >= judge->version && !IS_PLANTED(PLANTED_NUMBERS_RESTART);
    *keeps |= is_last;
    bool has_no_record = false;
    int err = is_new_name || is_last
                  ? replace_record(judge, event->name, number.number, is_last, &has_no_record)
                  : 0;
    if (has_no_record) {
        *known = (struct sweep_version){hash, judge->version};
    }
    return err;
}

static bool keep_for(struct judge *judge, uint64_t since_ms, uint64_t kept_ms)
{
    uint64_t until_ms = since_ms < UINT64_MAX - kept_ms ? since_ms + kept_ms : UINT64_MAX;
    if (until_ms <= judge->now_ms) {
        return false;
    }
    judge->revisit_ms = until_ms < judge->revisit_ms ? until_ms : judge->revisit_ms;
    return true;
}

static int judge_request(struct judge *judge, const struct event *event, struct event_id id,
                         bool *keeps)
{
    struct event_origin origin;
    if (!event_origin_of(event, &origin)) {
        return 0;
    }
    uint64_t stored_ms = judge->header->timestamp_ms;
    if (keep_for(judge, stored_ms, REQUEST_KEPT_MS) ||
        (judge->is_recent && keep_for(judge, judge->now_ms, REQUEST_KEPT_MS))) {
        *keeps = true;
        return 0;
    }
    if (origin.kind != PRODUCER_NAMED) {
        return 0;
    }
    struct row_lookup lookup = {.kind = ROW_PRODUCER,
                                .name = event->name,
                                .producer_kind = origin.kind,
                                .producer = origin.producer,
                                .sequence = SEQUENCE_MAX}; // no older request is looked for
    int err = row_reader_find(&judge->edit->rows, &lookup);
    if (err) {
        return rows_failed(judge->store, err);
    }
    if (!lookup.is_found || event_id_compare(lookup.row.id, id) <= 0) {
        *keeps |= keep_for(judge, stored_ms, PRODUCER_KEPT_MS);
    }
    return 0;
}

// Returns 0, SWEEP_AGAIN if the rows cannot answer now, or ERR_*.
static int judge_chunk(struct judge *judge, struct bytes body, uint64_t ordinal, uint64_t *stubs)
{
    struct sweep_edit *edit = judge->edit;
    if (!store_has_index(judge->store)) {
        return SWEEP_AGAIN;
    }
    if (!edit->has_rows) {
        edit->has_rows = true;
        if (row_reader_open(&edit->rows, judge->store->index)) {
            return ERR_MEMORY;
        }
    }
    if (!edit->rows.watermark.is_usable || edit->rows.watermark.ordinal < ordinal) {
        return SWEEP_AGAIN;
    }
    uint64_t kept = 0;
    for (unsigned i = 0; i < judge->header->count; i++) {
        struct event_id id = {.counter = judge->header->first + i, .actor = judge->header->actor};
        struct event event;
        bool keeps = false;
        event_next_trusted(&body, &event);
        if (!(*stubs >> i & 1)) {
            continue;
        }
        int result = judge_number(judge, &event, &keeps);
        if (result == 0) {
            result = judge_request(judge, &event, id, &keeps);
        }
        if (result != 0) {
            return result;
        }
        kept |= (uint64_t)keeps << i;
    }
    *stubs = kept;
    return 0;
}

// Only a local key needs a stub in a plain chunk, and only while it is recent.
static bool may_need_stubs(const struct judge *judge)
{
    const struct chunk_header *header = judge->header;
    if (header->actor >= SERIES_ACTOR_MIN) {
        return true;
    }
    return chunk_may_have_stubs(header) && (judge->is_recent || judge->now_ms < REQUEST_KEPT_MS ||
                                            judge->now_ms - REQUEST_KEPT_MS < header->timestamp_ms);
}

int sweep_choose_stubs(struct store *store, const struct chunk_header *header, struct bytes chunk,
                       uint64_t ordinal, uint64_t gone, uint64_t *stubs_out)
{
    struct sweep_edit *edit = &store->sweep->edit;
    uint64_t first_recent = atomic_load(&store->sweep->first_recent);
    struct judge judge = {.store = store,
                          .edit = edit,
                          .header = header,
                          .is_recent = first_recent != 0 && ordinal >= first_recent,
                          .now_ms = sweep_time_for_stubs(store->sweep),
                          .revisit_ms = UINT64_MAX};
    struct bytes body;
    *stubs_out = 0;
    if (!may_need_stubs(&judge) || (gone == header->gone && header->stubs == 0)) {
        return 0;
    }
    int result = chunk_body(header, chunk, &edit->plain, &body);
    if (result != 0) {
        return result;
    }
    *stubs_out = gone & chunk_stub_candidates(header, body);
    if (*stubs_out == 0) {
        return 0;
    }
    result = judge.now_ms == 0 ? SWEEP_AGAIN : judge_chunk(&judge, body, ordinal, stubs_out);
    if (result == SWEEP_AGAIN) {
        judge.revisit_ms = judge.now_ms + SWEEP_RETRY_MS;
    }
    if (judge.revisit_ms != UINT64_MAX) {
        sweep_revisit_at(edit, judge.revisit_ms, chunk_id(header));
    }
    return result < 0 ? result : 0;
}
