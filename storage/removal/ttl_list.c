// The commit adds entries and lowers the floor. The sweep only deletes entries or moves them to
// later times, so it never has to change the floor.

#include "storage/removal/ttl_list.h"

#include <stdlib.h>

#include "proto/model/removal/ttl.h"
#include "storage/removal/expired.h"
#include "storage/store_state.h"

static uint64_t earlier_ms(uint64_t a_ms, uint64_t b_ms)
{
    return a_ms < b_ms ? a_ms : b_ms;
}

struct ttl_list *ttl_list_new(void)
{
    struct ttl_list *list = calloc(1, sizeof *list);
    if (list == NULL) {
        return NULL;
    }
    pthread_mutex_init(&list->lock, NULL);
    atomic_init(&list->floor_ms, 0);
    list->added_ms = UINT64_MAX;
    list->batch_ms = UINT64_MAX;
    return list;
}

void ttl_list_free(struct ttl_list *list)
{
    if (list != NULL) {
        pthread_mutex_destroy(&list->lock);
        free(list);
    }
}

struct due_entry ttl_list_start(struct ttl_list *list)
{
    return (struct due_entry){.time_ms = atomic_load(&list->floor_ms)};
}

int ttl_list_refresh(struct ttl_list *list, struct disk *log, uint64_t *added_ms_out)
{
    struct due_entry first;
    size_t count;
    pthread_mutex_lock(&list->lock);
    struct due_entry start = ttl_list_start(list);
    *added_ms_out = list->added_ms;
    list->added_ms = UINT64_MAX;
    pthread_mutex_unlock(&list->lock);
    int err = due_list_read(log, DUE_TTL, start, 1, &first, &count);
    if (err) {
        return err;
    }
    pthread_mutex_lock(&list->lock);
    atomic_store(&list->floor_ms,
                 earlier_ms(count > 0 ? first.time_ms : UINT64_MAX, list->added_ms));
    pthread_mutex_unlock(&list->lock);
    return 0;
}

// Returns the chunk's entry if the events in `gone` are left out. Its time is UINT64_MAX if no
// other event is ever due.
static struct due_entry entry_of(const struct chunk_header *header, struct bytes body,
                                 uint64_t gone)
{
    struct due_entry entry = {UINT64_MAX, {.counter = header->first, .actor = header->actor}};
    for (unsigned i = 0; i < header->count; i++) {
        struct event event;
        event_next_trusted(&body, &event);
        uint64_t due_ms = gone >> i & 1 ? 0 : event_due_ms(&event, header->timestamp_ms);
        if (due_ms != 0) {
            entry.time_ms = earlier_ms(entry.time_ms, due_ms);
        }
    }
    return entry;
}

static bool may_have_ttl(struct bytes body)
{
    return memmem(body.data, body.length, ATTRIBUTE_TTL, strlen(ATTRIBUTE_TTL)) != NULL;
}

int ttl_list_add(struct ttl_list *list, struct disk_batch *batch, const struct chunk_header *header,
                 struct bytes chunk)
{
    struct buffer scratch = {0};
    struct bytes body;
    int err = chunk_body(header, chunk, &scratch, &body);
    if (err == 0 && may_have_ttl(body)) {
        struct due_entry entry = entry_of(header, body, header->gone);
        if (entry.time_ms != UINT64_MAX) {
            due_list_put(batch, DUE_TTL, entry);
            list->batch_ms = earlier_ms(list->batch_ms, entry.time_ms);
            if (memmem(body.data, body.length, ATTRIBUTE_TRANSIENT, strlen(ATTRIBUTE_TRANSIENT))) {
                list->batch_transient = entry.chunk;
            }
        }
    }
    buffer_deinit(&scratch);
    return err;
}

void ttl_list_note_write(struct ttl_list *list)
{
    if (list->batch_ms == UINT64_MAX) {
        return;
    }
    pthread_mutex_lock(&list->lock);
    list->added_ms = earlier_ms(list->added_ms, list->batch_ms);
    list->transient = list->batch_transient;
    atomic_store(&list->floor_ms, earlier_ms(atomic_load(&list->floor_ms), list->batch_ms));
    pthread_mutex_unlock(&list->lock);
    list->batch_ms = UINT64_MAX;
}

int ttl_list_move(struct disk_batch *batch, const struct chunk_header *header, struct bytes chunk,
                  uint64_t gone, struct buffer *scratch)
{
    struct bytes body;
    int err = chunk_body(header, chunk, scratch, &body);
    if (err || !may_have_ttl(body)) {
        return err;
    }
    struct due_entry before = entry_of(header, body, header->gone);
    struct due_entry after = entry_of(header, body, gone);
    if (before.time_ms != after.time_ms) {
        due_list_delete(batch, DUE_TTL, before);
    }
    if (after.time_ms != UINT64_MAX) {
        due_list_put(batch, DUE_TTL, after);
    }
    return 0;
}

uint64_t store_next_due_ms(struct store *store)
{
    return ttl_list_start(store->ttl).time_ms;
}

struct event_id store_last_transient(struct store *store)
{
    pthread_mutex_lock(&store->ttl->lock);
    const struct event_id chunk = store->ttl->transient;
    pthread_mutex_unlock(&store->ttl->lock);
    return chunk;
}
