// Finds the events that are due and not removed yet, through the list DUE_TTL. A removal reaches
// only as far as the newest of its events, because every consumer below its position is told of it.

#include "storage/expired.h"
#include "storage/gone_records.h"
#include "storage/store_state.h"

enum { STEP_CHUNKS = 256, STEP_BYTES = 8 * MIB };

struct due_walk {
    struct store *store;
    struct read *read;
    struct disk_iterator *strands;
    struct buffer chunk;
    struct buffer plain;
    size_t bytes;
};

static void folder_deinit(struct expired_folder *folder)
{
    removal_deinit(&folder->removal);
    buffer_deinit(&folder->text);
    glob_free(folder->glob);
    *folder = (struct expired_folder){0};
}

void expired_clear(struct expired *expired)
{
    for (uint32_t i = 0; i < expired->count; i++) {
        folder_deinit(&expired->folders[i]);
    }
    expired->count = 0;
    expired->recent = 0;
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
        err = glob_compile(names->text, &folder->glob, &ignored);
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

static int include_earlier(void *context, const struct pending_removal *earlier)
{
    struct removal *removal = context;
    const struct filter_entry *names = &earlier->removal.names;
    if (earlier->removal.due_ms == 0 || earlier->removal.is_behind_seals ||
        names->is_exact != removal->names.is_exact ||
        !bytes_equal(names->text, removal->names.text)) {
        return 0;
    }
    return version_vector_merge(&removal->position.vector, &earlier->removal.position.vector);
}

static int include_pending(struct gone *gone, struct removal *removal)
{
    struct bytes name = removal->names.is_exact ? removal->names.text : bytes_of_text("");
    return gone_each_pending(gone, name, include_earlier, removal);
}

static int folder_init(struct due_walk *walk, struct expired_folder *folder, struct bytes name)
{
    struct removal *removal = &folder->removal;
    removal->due_ms = walk->read->time_ms;
    int err = folder_set_names(folder, name);
    if (err == 0) {
        err = include_pending(&walk->store->gone, removal);
    }
    if (err == 0) {
        err = gone_each_settled(walk->store->log, &removal->names, true, include_earlier, removal);
    }
    if (err) {
        folder_deinit(folder);
    }
    return err;
}

static bool folder_matches(const struct expired_folder *folder, struct bytes name)
{
    return folder->glob ? glob_matches(folder->glob, name)
                        : bytes_equal(folder->removal.names.text, name);
}

static int add_event(struct due_walk *walk, struct bytes name, struct event_id id)
{
    struct expired *expired = walk->read->expired;
    uint32_t at = expired->recent;
    if (at == expired->count || !folder_matches(&expired->folders[at], name)) {
        for (at = 0; at < expired->count && !folder_matches(&expired->folders[at], name);) {
            at++;
        }
    }
    if (at == expired->count) {
        int err = folder_init(walk, &expired->folders[at], name);
        if (err) {
            return err;
        }
        expired->count++;
    }
    expired->recent = at;
    return version_vector_raise(&expired->folders[at].removal.position.vector, id.actor,
                                id.counter);
}

// --- Chunks --------------------------------------------------------------------------------------

static int add_events(struct due_walk *walk, const struct chunk_header *header)
{
    struct read *read = walk->read;
    struct bytes chunk = buffer_bytes(&walk->chunk);
    struct bytes body;
    uint64_t hidden;
    int err = chunk_hidden(walk->store, read->hides_by, header, chunk, &walk->plain, &hidden,
                           &read->reason);
    if (err || hidden == chunk_positions(header)) {
        return err;
    }
    err = chunk_body(header, chunk, &walk->plain, &body);
    for (unsigned i = 0; err == 0 && i < header->count; i++) {
        struct event event;
        event_next_trusted(&body, &event);
        uint64_t due_ms = hidden >> i & 1 ? 0 : event_due_ms(&event, header->timestamp_ms);
        if (due_ms != 0 && due_ms <= read->time_ms) {
            struct event_id id = {.counter = header->first + i, .actor = header->actor};
            err = add_event(walk, event.name, id);
        }
    }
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
        return result < 0 && result != ERR_CORRUPT ? result : 0;
    }
    buffer_clear(&walk->chunk);
    result =
        chunk_load(walk->store, id.actor, id.counter, &walk->chunk, &header, &walk->read->reason);
    if (result == 0) {
        walk->bytes += header.plain_length;
        result = add_events(walk, &header);
    }
    return result == ERR_CORRUPT ? 0 : result;
}

static int walk_entries(struct due_walk *walk, const struct due_entry *entries, size_t count)
{
    struct read *read = walk->read;
    for (size_t i = 0; i < count && entries[i].time_ms <= read->time_ms; i++) {
        if (walk->bytes >= STEP_BYTES || expired_is_full(read->expired)) {
            return 0;
        }
        int err = add_chunk(walk, entries[i].chunk);
        if (err) {
            return err;
        }
        read->expired->last = entries[i];
    }
    read->done = count < STEP_CHUNKS || entries[count - 1].time_ms > read->time_ms;
    return 0;
}

int read_step_expired(struct store *store, struct read *read)
{
    struct due_walk walk = {.store = store, .read = read};
    struct expired *expired = read->expired;
    struct due_entry entries[STEP_CHUNKS];
    size_t count;
    assert(read->time_ms != 0 && !expired_is_full(expired));
    read->done = false;
    if (expired->last.time_ms == 0) {
        int err = ttl_list_refresh(&store->ttl, store->log);
        if (err) {
            return err;
        }
        expired->last = ttl_list_start(&store->ttl);
    }
    int err = due_list_read(store->log, DUE_TTL, expired->last, STEP_CHUNKS, entries, &count);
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
    return err;
}
