// Finds the events that are due and not removed yet, through the list DUE_TTL. The removal of a
// folder has exactly their ids as its position. So it takes no event that its list does not name,
// whichever other removals a node holds.
//
// A removal judges by timestamps, so a wider position would also take the misdated events that are
// not due yet. With misdatings, positions stay exact until a whole walk has spared no event.

#include "proto/base/hash.h"
#include "storage/read/steps.h"
#include "storage/removal/expired.h"
#include "storage/removal/hidden.h"
#include "storage/removal/ttl_list.h"
#include "storage/store_state.h"

enum {
    STEP_CHUNKS = 256,
    STEP_BYTES = 8 * MIB,
    LIST_BYTES_MAX = 512 * KIB, // with RANGES_MAX, a removal fits into one event
    RANGES_MAX = 16384,
    CHUNK_LIST_BYTES_MAX = CHUNK_EVENTS_MAX * (DETAIL_HEAD_LENGTH + NAMESPACE_BYTES_MAX),
    SLOTS_TRIED = 8,
    TRANSIENT_FOLDERS_MAX = 16,
    SUMMARY_LISTS = 64, // on average, a folder tries a summary at least once in so many lists
};

struct due_walk {
    struct store *store;
    struct read *read;
    struct disk_iterator *strands;
    struct buffer chunk;
    struct buffer plain;
    size_t bytes;
    bool has_found;   // the current chunk has a due event that no removal has taken
    bool is_finished; // the current chunk was read, and has no other event due by the horizon
};

static void folder_deinit(struct expired_folder *folder)
{
    removal_deinit(&folder->removal);
    buffer_deinit(&folder->text);
    glob_free(folder->glob);
    buffer_deinit(&folder->list);
    removal_deinit(&folder->summary);
    buffer_deinit(&folder->summary_details);
    *folder = (struct expired_folder){0};
}

void expired_clear(struct expired *expired)
{
    for (uint32_t i = 0; i < expired->count; i++) {
        folder_deinit(&expired->folders[i]);
    }
    expired->count = 0;
    expired->recent = 0;
    expired->lists_bytes = 0;
    expired->splits += expired->has_long_list;
    expired->has_long_list = false;
    memset(expired->slots, 0, sizeof expired->slots);
}

// --- Folders -------------------------------------------------------------------------------------

// Appends the pattern of the name's top folder, or nothing if it has none. ERR_MEMORY.
static int append_pattern(struct buffer *out, struct bytes name)
{
    const uint8_t *slash = memchr(name.data + 1, '/', name.length - 1);
    if (!slash || namespace_is_system(name)) {
        return 0;
    }
    if (buffer_reserve(out, 2 * name.length)) {
        return ERR_MEMORY;
    }
    for (const uint8_t *at = name.data; at <= slash; at++) {
        if (strchr("*?[\\", *at)) {
            out->data[out->length++] = '\\';
        }
        out->data[out->length++] = *at;
    }
    return buffer_append(out, bytes_of_text("**"));
}

// A pattern may be too long, and it does not match a component that begins with a dot.
static int folder_set_names(struct expired_folder *folder, struct bytes name)
{
    struct reason ignored;
    struct filter_entry *names = &folder->removal.names;
    if (append_pattern(&folder->text, name)) {
        return ERR_MEMORY;
    }
    names->text = buffer_bytes(&folder->text);
    int err = removal_names_check(names, &ignored);
    if (err == 0) {
        err = filter_entry_compile(names, &folder->glob, &ignored);
    }
    if (err == ERR_MEMORY || (err == 0 && glob_matches(folder->glob, name))) {
        return err;
    }
    glob_free(folder->glob);
    folder->glob = NULL;
    buffer_clear(&folder->text);
    err = buffer_append(&folder->text, name);
    *names = (struct filter_entry){.text = buffer_bytes(&folder->text), .is_exact = true};
    return err;
}

static bool is_ordinary_transient(const struct expired_folder *folder)
{
    return folder->removal.is_transient && !namespace_is_system(folder->removal.names.text);
}

// Topics such as DEVICE/temp have very many top folders, so they share one removal of all names.
// A few folders keep their own, because that one also drops the cached reads of other names.
static bool has_many_transient_folders(const struct expired *expired)
{
    unsigned count = 0;
    for (uint32_t i = 0; i < expired->count; i++) {
        count += is_ordinary_transient(&expired->folders[i]);
    }
    return count >= TRANSIENT_FOLDERS_MAX;
}

// The folders that it replaces become empty. Exact positions stay apart, to keep within RANGES_MAX.
static int folder_take_all_transient(struct expired *expired, struct expired_folder *folder)
{
    struct removal *all = &folder->removal;
    struct reason ignored;
    all->names = (struct filter_entry){.text = bytes_of_text("**")};
    int err = filter_entry_compile(&all->names, &folder->glob, &ignored);
    for (uint32_t i = 0; err == 0 && expired->misdatings.count == 0 && i < expired->count; i++) {
        struct expired_folder *other = &expired->folders[i];
        if (is_ordinary_transient(other)) {
            all->due_ms = other->removal.due_ms > all->due_ms ? other->removal.due_ms : all->due_ms;
            err = removal_raise_bound(&other->removal, &all->position.vector);
            folder_deinit(other);
        }
    }
    return err;
}

static int folder_init(struct due_walk *walk, struct expired_folder *folder, struct bytes name,
                       bool is_transient)
{
    struct expired *expired = walk->read->expired.results;
    folder->removal.due_ms = walk->read->expired.time_ms;
    folder->removal.is_transient = is_transient;
    int err = is_transient && !namespace_is_system(name) && has_many_transient_folders(expired)
                  ? folder_take_all_transient(expired, folder)
                  : folder_set_names(folder, name);
    if (err == 0 && folder->glob && !is_transient) {
        err = details_begin(&folder->list, DETAILS_COMPLETE | DETAILS_NAMED);
    }
    if (err) {
        folder_deinit(folder);
    }
    return err;
}

static int drop_list(struct expired_folder *folder)
{
    struct version_vector bound = {0};
    int err = removal_raise_bound(&folder->removal, &bound);
    position_deinit(&folder->removal.position);
    folder->removal.position = (struct position){.vector = bound};
    folder->removal.details = (struct bytes){0};
    buffer_deinit(&folder->list);
    return err;
}

// Widens the entry of this name and actor, or adds one.
static int list_name(struct expired *expired, uint32_t at, const struct detail *detail,
                     uint64_t seed)
{
    struct buffer *list = &expired->folders[at].list;
    uint64_t hash = hash64_keyed(detail->name, seed + detail->range.actor);
    struct expired_slot *slot = NULL;
    for (unsigned i = 0; i < SLOTS_TRIED && (!slot || slot->offset != 0); i++) {
        slot = &expired->slots[(hash + i) % EXPIRED_SLOTS];
        if (slot->offset != 0 && slot->folder == at && details_widen(list, slot->offset, detail)) {
            return 0;
        }
    }
    size_t offset = list->length;
    if (details_add(list, detail)) {
        return ERR_MEMORY;
    }
    *slot = (struct expired_slot){.folder = at, .offset = (uint32_t)offset};
    expired->lists_bytes += list->length - offset;
    return 0;
}

static int folder_add(struct due_walk *walk, uint32_t at, struct bytes name, struct event_id id)
{
    struct expired *expired = walk->read->expired.results;
    struct expired_folder *folder = &expired->folders[at];
    struct position *position = &folder->removal.position;
    bool is_exact = expired->misdatings.count > 0;
    if (folder->list.length == 0 && !is_exact) {
        return version_vector_raise(&position->vector, id.actor, id.counter);
    }
    const struct detail detail = {DETAIL_TAKEN, {id.actor, id.counter, id.counter}, name};
    uint32_t ranges_before = position->ranges_count;
    if (position_add(position, id.actor, id.counter, id.counter) ||
        (folder->list.length > 0 && list_name(expired, at, &detail, walk->store->config.seed))) {
        return ERR_MEMORY;
    }
    expired->lists_bytes += position->ranges_count > ranges_before ? sizeof(struct done_range) : 0;
    folder->removal.details = buffer_bytes(&folder->list);
    bool is_long = folder->list.length + CHUNK_LIST_BYTES_MAX > LIST_BYTES_MAX ||
                   position->ranges_count + CHUNK_EVENTS_MAX > RANGES_MAX;
    expired->has_long_list |= is_long && (is_exact || expired->splits < EXPIRED_SPLITS_MAX);
    bool is_too_long = folder->list.length > LIST_BYTES_MAX || position->ranges_count > RANGES_MAX;
    return is_too_long && !is_exact ? drop_list(folder) : 0;
}

static bool folder_matches(const struct expired_folder *folder, struct bytes name,
                           bool is_transient)
{
    if (folder->removal.is_transient != is_transient) {
        return false;
    }
    return folder->glob ? glob_matches(folder->glob, name)
                        : bytes_equal(folder->removal.names.text, name);
}

static int add_event(struct due_walk *walk, struct bytes name, struct event_id id, uint64_t due_ms,
                     bool is_transient)
{
    struct expired *expired = walk->read->expired.results;
    uint32_t at = expired->recent;
    if (at == expired->count || !folder_matches(&expired->folders[at], name, is_transient)) {
        for (at = 0;
             at < expired->count && !folder_matches(&expired->folders[at], name, is_transient);) {
            at++;
        }
    }
    if (at == expired->count) {
        int err = folder_init(walk, &expired->folders[at], name, is_transient);
        if (err) {
            return err;
        }
        expired->count++;
    }
    expired->recent = at;
    struct removal *removal = &expired->folders[at].removal;
    removal->due_ms = due_ms > removal->due_ms ? due_ms : removal->due_ms; // if it goes early
    return folder_add(walk, at, name, id);
}

// --- Chunks --------------------------------------------------------------------------------------

static int add_events(struct due_walk *walk, const struct chunk_header *header)
{
    struct read *read = walk->read;
    struct bytes chunk = buffer_bytes(&walk->chunk);
    struct bytes body;
    uint64_t hidden;
    int err = chunk_hidden(walk->store, read->view.hides_by, header, chunk, &walk->plain, &hidden,
                           &read->reason);
    walk->is_finished = err == 0;
    if (err || hidden == chunk_positions(header)) {
        return err;
    }
    err = chunk_body(header, chunk, &walk->plain, &body);
    struct expired *expired = read->expired.results;
    const struct event_id first = {.counter = header->first, .actor = header->actor};
    uint64_t stored_ms = misdatings_correct(expired->misdatings, first, header->timestamp_ms);
    for (unsigned i = 0; err == 0 && i < header->count; i++) {
        struct event event;
        event_next_trusted(&body, &event);
        uint64_t due_ms = hidden >> i & 1 ? 0 : event_due_ms(&event, stored_ms);
        expired->has_spared |= stored_ms != header->timestamp_ms && due_ms > read->expired.time_ms;
        bool is_transient = due_ms != 0 && expired->transient_ms != 0 && event_is_transient(&event);
        if (due_ms != 0 &&
            due_ms <= (is_transient ? expired->transient_ms : read->expired.time_ms)) {
            struct event_id id = {.counter = header->first + i, .actor = header->actor};
            err = add_event(walk, event.name, id, due_ms, is_transient);
            walk->has_found = true;
            expired->transient_count += is_transient;
            expired->transient_bytes += is_transient ? event.encoded.length : 0;
        } else if (due_ms != 0 && due_ms <= expired->horizon_ms) {
            walk->is_finished = false;
            expired->put_off_count += due_ms <= read->expired.time_ms;
        }
    }
    walk->is_finished &= err == 0;
    return err;
}

// A damaged chunk keeps its entry, so its events expire after its repair.
static int add_chunk(struct due_walk *walk, struct event_id id)
{
    struct chunk_place place;
    struct chunk_header header;
    if (!version_vector_covers(&walk->read->upper, id)) {
        return 0;
    }
    int result = strand_find_from(walk->strands, id.actor, id.counter, &place);
    if (result != 0 || place.first != id.counter || place.record.is_hollow) {
        walk->read->expired.results->has_damage |= result == ERR_CORRUPT;
        return result < 0 && result != ERR_CORRUPT ? result : 0;
    }
    buffer_clear(&walk->chunk);
    result =
        chunk_load(walk->store, id.actor, id.counter, &walk->chunk, &header, &walk->read->reason);
    if (result == 0) {
        walk->bytes += header.plain_length;
        result = add_events(walk, &header);
    }
    walk->read->expired.results->has_damage |= result == ERR_CORRUPT;
    return result == ERR_CORRUPT ? 0 : result;
}

static bool reaches(const struct read *read, struct due_entry entry)
{
    const struct expired *expired = read->expired.results;
    return entry.time_ms <= read->expired.time_ms ||
           (entry.time_ms <= expired->transient_ms &&
            expired->transient_bytes < expired->early_bytes);
}

static int walk_entries(struct due_walk *walk, const struct due_entry *entries, size_t count)
{
    struct read *read = walk->read;
    struct expired *expired = read->expired.results;
    for (size_t i = 0; i < count && reaches(read, entries[i]); i++) {
        if (walk->bytes >= STEP_BYTES || expired_is_full(expired)) {
            return 0;
        }
        walk->has_found = false;
        walk->is_finished = false;
        int err = add_chunk(walk, entries[i].chunk);
        if (err) {
            return err;
        }
        if (!walk->is_finished && entries[i].time_ms < expired->resume_ms) {
            expired->resume_ms = entries[i].time_ms;
        }
        expired->unswept_count += !walk->has_found;
        expired->last = entries[i];
    }
    read->done = count < STEP_CHUNKS || !reaches(read, entries[count - 1]);
    return 0;
}

// A try reads all lists of the folder, so it is rare. It is left to chance, because a fixed rhythm
// could always miss a folder whose events expire at regular times.
static bool tries_summary(const struct store *store, const struct read *read,
                          const struct expired_folder *folder)
{
    size_t bytes = read->expired.results->summary_bytes;
    uint64_t chance =
        hash64_keyed(folder->removal.names.text, store->config.seed + read->expired.time_ms);
    return bytes == 0 || chance % bytes < folder->list.length + bytes / SUMMARY_LISTS;
}

// A summary would take the due events of a damaged, skipped or spared chunk, even if no list names
// them.
static int summarise_folders(struct store *store, const struct read *read)
{
    struct expired *expired = read->expired.results;
    if (expired->actor == 0 || expired->has_damage || expired->has_spared ||
        expired->from_ms != 0) {
        return 0;
    }
    bool has_all = read->done || expired->last.time_ms > read->expired.time_ms;
    uint64_t found_ms = has_all ? read->expired.time_ms : expired->last.time_ms;
    int err = 0;
    for (uint32_t i = 0; err == 0 && i < expired->count; i++) {
        struct expired_folder *folder = &expired->folders[i];
        if (folder->glob && !folder->removal.is_transient && tries_summary(store, read, folder)) {
            err = expired_summarise(store, folder, expired->actor, &read->upper, found_ms);
        } else if (folder->list.length == 0 && read->done && expired->misdatings.count > 0) {
            err = drop_list(folder); // so that it supersedes the earlier removals of its name
        }
    }
    return err;
}

static int begin_walk(struct store *store, const struct read *read)
{
    struct expired *expired = read->expired.results;
    uint64_t added_ms;
    int err = ttl_list_refresh(store->ttl, store->log, &added_ms);
    if (err) {
        return err;
    }
    uint64_t from_ms = added_ms < expired->from_ms ? added_ms : expired->from_ms;
    expired->last = ttl_list_start(store->ttl);
    expired->from_ms = from_ms > expired->last.time_ms ? from_ms : 0;
    expired->last.time_ms = expired->from_ms != 0 ? from_ms : expired->last.time_ms;
    expired->resume_ms = read->expired.time_ms + 1;
    expired->unswept_count = 0;
    return 0;
}

int read_step_expired(struct store *store, struct read *read)
{
    assert(read->kind == READ_EXPIRED);
    struct due_walk walk = {.store = store, .read = read};
    struct expired *expired = read->expired.results;
    struct due_entry entries[STEP_CHUNKS];
    size_t count;
    assert(read->expired.time_ms != 0 && !expired_is_full(expired));
    read->done = false;
    int err = expired->last.time_ms == 0 ? begin_walk(store, read) : 0;
    if (err == 0) {
        err = due_list_read(store->log, DUE_TTL, expired->last, STEP_CHUNKS, entries, &count);
    }
    if (err == 0) {
        err = disk_iterator_open(store->log, LOG_STRANDS, DISK_READ_POINT, &walk.strands);
    }
    if (err) {
        return err;
    }
    err = walk_entries(&walk, entries, count);
    disk_iterator_close(walk.strands);
    buffer_deinit(&walk.chunk);
    buffer_deinit(&walk.plain);
    return err == 0 && (read->done || expired_is_full(expired)) ? summarise_folders(store, read)
                                                                : err;
}
