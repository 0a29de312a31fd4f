// A request gets all its memory at once, and keeps it while it grows. If a newcomer could take that
// room, many slow clients would push each other out, and none would finish.
//
// A connection that its client has given up may still deliver pieces. They repeat those of the new
// connection, so each piece has its offset.

#include "server/frontend/piece_table.h"

#include <assert.h>
#include <pthread.h>
#include <stdlib.h>

struct partial_request {
    struct piece_key key;
    struct buffer message;
    struct instant used_at;
};

struct piece_table {
    pthread_mutex_t lock;
    size_t bytes_max;
    size_t bytes;
    size_t count;
    struct partial_request requests[PIECE_TABLE_REQUESTS_MAX];
};

struct piece_table *piece_table_new(size_t bytes_max)
{
    struct piece_table *table = calloc(1, sizeof *table);
    if (table) {
        pthread_mutex_init(&table->lock, NULL);
        table->bytes_max = bytes_max;
    }
    return table;
}

void piece_table_free(struct piece_table *table)
{
    if (!table) {
        return;
    }
    for (size_t i = 0; i < table->count; i++) {
        buffer_deinit(&table->requests[i].message);
    }
    pthread_mutex_destroy(&table->lock);
    free(table);
}

static struct partial_request *find_request(struct piece_table *table, const struct piece_key *key)
{
    for (struct partial_request *at = table->requests; at < table->requests + table->count; at++) {
        if (at->key.length == key->length && hash128_equal(&at->key.message, &key->message) &&
            hash128_equal(&at->key.token, &key->token)) {
            return at;
        }
    }
    return NULL;
}

static struct buffer steal_message(struct piece_table *table, struct partial_request *request)
{
    struct buffer message = request->message;
    table->bytes -= request->key.length;
    *request = table->requests[--table->count];
    return message;
}

static bool has_room(const struct piece_table *table, size_t length)
{
    return table->count == 0 ||
           (table->count < PIECE_TABLE_REQUESTS_MAX && table->bytes + length <= table->bytes_max);
}

// Returns NULL if there is no room.
static struct partial_request *add_request(struct piece_table *table, const struct piece_key *key,
                                           struct instant now)
{
    for (size_t i = table->count; i > 0 && !has_room(table, key->length); i--) {
        struct partial_request *request = &table->requests[i - 1];
        if (instant_reached(instant_add(request->used_at, duration_ms(PIECE_TABLE_IDLE_MS)), now)) {
            struct buffer message = steal_message(table, request);
            buffer_deinit(&message);
        }
    }
    uint8_t *data = has_room(table, key->length) ? malloc(key->length) : NULL;
    if (!data) {
        return NULL;
    }
    struct partial_request *request = &table->requests[table->count++];
    *request = (struct partial_request){*key, {.data = data, .capacity = key->length}, now};
    table->bytes += key->length;
    return request;
}

int piece_table_resume(struct piece_table *table, const struct piece_key *key, struct instant now,
                       uint32_t *held_out)
{
    assert(key->length > 0);
    pthread_mutex_lock(&table->lock);
    struct partial_request *request = find_request(table, key);
    request = request ? request : add_request(table, key, now);
    if (request) {
        *held_out = (uint32_t)request->message.length;
    }
    pthread_mutex_unlock(&table->lock);
    return request ? 0 : ERR_BUSY;
}

int piece_table_add(struct piece_table *table, const struct piece_key *key, uint32_t offset,
                    struct bytes bytes, struct instant now, struct buffer *whole)
{
    size_t end = offset + bytes.length;
    assert(end <= key->length && !whole->data);
    pthread_mutex_lock(&table->lock);
    struct partial_request *request = find_request(table, key);
    bool follows = request && offset <= request->message.length;
    if (follows && end > request->message.length) {
        memcpy(request->message.data + offset, bytes.data, bytes.length);
        request->message.length = end;
        request->used_at = now;
    }
    if (follows && end == key->length) {
        *whole = steal_message(table, request);
    }
    pthread_mutex_unlock(&table->lock);
    return follows ? 0 : ERR_NOT_FOUND;
}
