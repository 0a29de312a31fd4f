// The rows of the index know the keys of all published chunks, and the claims those that this node
// is about to store. A produce claims its key only when nothing else holds it up, so a claim lasts
// for one lookup and one commit, and no two produces wait for each other.

#include "server/session/produce/local_key.h"

#include <stdlib.h>

#include "proto/base/code_probe.h"
#include "server/session/node.h"
#include "server/session/service_state.h"
#include "server/session/session.h"

enum { CLAIM_POLL_MS = 2 };

enum key_state { KEY_UNCLAIMED, KEY_READING, KEY_LOOKED_UP };

struct key_read {
    struct read read;
    struct session *session;
    struct local_key *key; // NULL: its produce has gone
    struct row_lookup lookup;
    uint8_t bytes[]; // the hash, and then the name
};

struct local_key {
    struct session *session;
    void (*resume)(struct session *session);
    enum key_state state;
    struct local_key *next; // in its bucket, while it is claimed
    struct timer poll;
    struct key_read *read; // in the store, or else with its results
    size_t length;
    uint8_t bytes[]; // as in struct key_read
};

static void poll_expired(struct timer *timer)
{
    const struct local_key *key = container_of(timer, struct local_key, poll);
    key->resume(key->session);
}

struct local_key *local_key_new(struct session *session, struct bytes name,
                                const uint8_t hash[KEY_HASH_LENGTH],
                                void (*resume)(struct session *session))
{
    struct local_key *key = malloc(sizeof *key + KEY_HASH_LENGTH + name.length);
    if (!key) {
        return NULL;
    }
    *key = (struct local_key){.session = session,
                              .resume = resume,
                              .poll.expired = poll_expired,
                              .length = KEY_HASH_LENGTH + name.length};
    memcpy(key->bytes, hash, KEY_HASH_LENGTH);
    memcpy(key->bytes + KEY_HASH_LENGTH, name.data, name.length);
    return key;
}

// --- Claims ------------------------------------------------------------------------------------

// Returns the link to the claim of an equal key, or else the end of the bucket. Under the lock.
static struct local_key **find_claim(struct node *node, const struct local_key *key)
{
    const struct bytes bytes = bytes_of(key->bytes, key->length);
    struct local_key **at =
        &node->claims.buckets[hash64_keyed(bytes, node->seed) % KEY_CLAIM_BUCKETS];
    while (*at && !bytes_equal(bytes_of((*at)->bytes, (*at)->length), bytes)) {
        at = &(*at)->next;
    }
    return at;
}

static bool claim_key(struct local_key *key)
{
    struct node *node = key->session->service->node;
    pthread_mutex_lock(&node->claims.lock);
    struct local_key **at = find_claim(node, key);
    bool is_free = *at == NULL;
    if (is_free) {
        key->next = NULL;
        *at = key;
    }
    pthread_mutex_unlock(&node->claims.lock);
    return is_free;
}

static void release_key(struct local_key *key)
{
    struct node *node = key->session->service->node;
    pthread_mutex_lock(&node->claims.lock);
    struct local_key **at = find_claim(node, key);
    assert(*at == key);
    *at = key->next;
    pthread_mutex_unlock(&node->claims.lock);
}

static void key_read_free(struct key_read *read)
{
    if (read) {
        read_deinit(&read->read);
        free(read);
    }
}

void local_key_free(struct local_key *key)
{
    if (!key) {
        return;
    }
    timer_clear(&key->session->service->timers, &key->poll);
    if (key->state != KEY_UNCLAIMED) {
        release_key(key);
    }
    if (key->state == KEY_READING) {
        key->read->key = NULL;
    } else {
        key_read_free(key->read);
    }
    free(key);
}

// --- The lookup --------------------------------------------------------------------------------

static int begin_read(struct local_key *key, uint64_t ordinal)
{
    struct key_read *read = malloc(sizeof *read + key->length);
    if (!read) {
        return ERR_MEMORY;
    }
    read_init(&read->read, READ_ROWS);
    read->session = key->session;
    read->key = key;
    memcpy(read->bytes, key->bytes, key->length);
    read->lookup = (struct row_lookup){
        .kind = ROW_PRODUCER,
        .name = bytes_of(read->bytes + KEY_HASH_LENGTH, key->length - KEY_HASH_LENGTH),
        .producer_kind = PRODUCER_KEY,
        .producer = bytes_of(read->bytes, KEY_HASH_LENGTH),
    };
    read->read.rows = (struct read_rows){
        .lookups = &read->lookup, .lookups_count = 1, .is_local = true, .ordinal_min = ordinal};
    key->read = read;
    key->state = KEY_READING;
    session_launched(key->session);
    service_read(key->session->service, &read->read, READ_OF_LOCAL_KEY);
    return 0;
}

// The port's ordinal may be older than the commit of the key's previous claim.
static int look_up(struct local_key *key)
{
    struct service *service = key->session->service;
    struct store *store = service->node->store;
    uint64_t ordinal = store_ordinal(store);
    struct key_probe probe = {
        .name = bytes_of(key->bytes + KEY_HASH_LENGTH, key->length - KEY_HASH_LENGTH),
        .key = key->bytes,
    };
    key->state = KEY_LOOKED_UP;
    store_probe_local_key(store, ordinal, &probe);
    return probe.is_new ? 0 : begin_read(key, ordinal);
}

void local_key_read_completed(struct read *completed)
{
    struct key_read *read = container_of(completed, struct key_read, read);
    struct session *session = read->session;
    if (read->key) {
        read->key->state = KEY_LOOKED_UP;
        read->key->resume(session);
    } else {
        key_read_free(read);
    }
    session_landed(session);
}

int local_key_advance(struct local_key *key, struct row *row_out, struct reason *reason)
{
    struct service *service = key->session->service;
    int err = 0;
    if (key->state == KEY_UNCLAIMED && claim_key(key)) {
        timer_clear(&service->timers, &key->poll);
        err = look_up(key);
    } else if (key->state == KEY_UNCLAIMED) {
        CODE_PROBE(true, "a local key waits for a produce with the same key");
        err = timer_set(&service->timers, &key->poll,
                        instant_add(service->now, duration_ms(CLAIM_POLL_MS)));
    }
    if (err) {
        return reason_set(reason, err, "%s", err_text(err));
    }
    if (key->state != KEY_LOOKED_UP) {
        return LOCAL_KEY_WAITING;
    }
    const struct key_read *read = key->read;
    if (read && read->read.result != 0) {
        const char *text = read->read.reason.text;
        return reason_set(reason, read->read.result, "%s",
                          text[0] != '\0' ? text : err_text(read->read.result));
    }
    if (!read || !read->lookup.is_found) {
        return 0;
    }
    *row_out = read->lookup.row;
    return LOCAL_KEY_FOUND;
}
