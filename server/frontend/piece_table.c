// A request gets all its memory at once, and keeps it while it grows. If a newcomer could take that
// room, many slow clients would push each other out, and none would finish. So it takes room only
// from a token that has more than its own token will have, and only if that is enough. A token with
// at most an equal share of the table therefore always gets its room, and never loses it.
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
    struct partial_request requests[PIECE_TABLE_REQUESTS_MAX]; // those of a token are adjacent
};

// The requests of one token.
struct holding {
    size_t end; // the index after them
    size_t bytes;
    struct partial_request *emptiest;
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

// A small request counts as its place in the table, so that shares of bytes divide the places too.
static size_t cost_of(const struct piece_table *table, const struct piece_key *key)
{
    size_t place_bytes = table->bytes_max / PIECE_TABLE_REQUESTS_MAX;
    return key->length > place_bytes ? key->length : place_bytes;
}

static struct buffer steal_message(struct piece_table *table, struct partial_request *request)
{
    struct buffer message = request->message;
    table->bytes -= cost_of(table, &request->key);
    table->count--;
    memmove(request, request + 1,
            (size_t)(table->requests + table->count - request) * sizeof *request);
    return message;
}

static void drop_request(struct piece_table *table, struct partial_request *request)
{
    struct buffer message = steal_message(table, request);
    buffer_deinit(&message);
}

static bool has_room(const struct piece_table *table, const struct piece_key *key)
{
    return table->count == 0 || (table->count < PIECE_TABLE_REQUESTS_MAX &&
                                 table->bytes + cost_of(table, key) <= table->bytes_max);
}

// Returns the holding of this token, whose requests begin at `first` if it has any.
static struct holding holding_at(struct piece_table *table, size_t first,
                                 const struct hash128 *token)
{
    struct holding holding = {.end = first};
    for (; holding.end < table->count; holding.end++) {
        struct partial_request *request = &table->requests[holding.end];
        if (!hash128_equal(&request->key.token, token)) {
            break;
        }
        holding.bytes += cost_of(table, &request->key);
        if (!holding.emptiest || request->message.length < holding.emptiest->message.length) {
            holding.emptiest = request;
        }
    }
    return holding;
}

static struct holding find_holding(struct piece_table *table, const struct hash128 *token)
{
    size_t first = 0;
    while (first < table->count && !hash128_equal(&table->requests[first].key.token, token)) {
        first++;
    }
    return holding_at(table, first, token);
}

// Returns the request that gives way to a token that wants this share, or NULL if the table would
// lack the room even if no other token had more.
static struct partial_request *find_excess(struct piece_table *table, const struct hash128 *token,
                                           size_t share_bytes)
{
    struct holding largest = {.bytes = share_bytes};
    size_t fair_bytes = share_bytes;
    for (size_t first = 0; first < table->count;) {
        const struct hash128 *holder = &table->requests[first].key.token;
        const struct holding holding = holding_at(table, first, holder);
        if (!hash128_equal(holder, token)) {
            fair_bytes += holding.bytes < share_bytes ? holding.bytes : share_bytes;
            largest = holding.bytes > largest.bytes ? holding : largest;
        }
        first = holding.end;
    }
    return fair_bytes <= table->bytes_max ? largest.emptiest : NULL;
}

static bool make_room(struct piece_table *table, const struct piece_key *key, struct instant now)
{
    for (size_t i = table->count; i > 0 && !has_room(table, key); i--) {
        struct partial_request *request = &table->requests[i - 1];
        if (instant_reached(instant_add(request->used_at, duration_ms(PIECE_TABLE_IDLE_MS)), now)) {
            drop_request(table, request);
        }
    }
    size_t share_bytes = find_holding(table, &key->token).bytes + cost_of(table, key);
    while (!has_room(table, key)) {
        struct partial_request *excess = find_excess(table, &key->token, share_bytes);
        if (!excess) {
            return false;
        }
        drop_request(table, excess);
    }
    return true;
}

// The table must have room.
static void take_message(struct piece_table *table, const struct piece_key *key,
                         struct buffer message, struct instant now)
{
    size_t at = find_holding(table, &key->token).end;
    struct partial_request *request = &table->requests[at];
    memmove(request + 1, request, (table->count++ - at) * sizeof *request);
    *request = (struct partial_request){*key, message, now};
    table->bytes += cost_of(table, key);
}

int piece_table_resume(struct piece_table *table, const struct piece_key *key, struct instant now,
                       uint32_t *held_out)
{
    assert(key->length > 0);
    pthread_mutex_lock(&table->lock);
    const struct partial_request *request = find_request(table, key);
    uint8_t *data = !request && make_room(table, key, now) ? malloc(key->length) : NULL;
    if (data) {
        take_message(table, key, (struct buffer){.data = data, .capacity = key->length}, now);
    }
    if (request || data) {
        *held_out = request ? (uint32_t)request->message.length : 0;
    }
    pthread_mutex_unlock(&table->lock);
    return request || data ? 0 : ERR_BUSY;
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

void piece_table_take_back(struct piece_table *table, const struct piece_key *key, uint32_t held,
                           struct instant now, struct buffer *whole)
{
    assert(whole->length == key->length && held < key->length);
    pthread_mutex_lock(&table->lock);
    if (!find_request(table, key) && make_room(table, key, now)) {
        whole->length = held;
        take_message(table, key, *whole, now);
        *whole = (struct buffer){0};
    }
    pthread_mutex_unlock(&table->lock);
    buffer_deinit(whole);
}
