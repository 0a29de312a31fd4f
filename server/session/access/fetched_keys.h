// The keys that this node has fetched from each issuer, and the loops' requests for newer keys.
#pragma once

#include <pthread.h>
#include <stdatomic.h>

#include "proto/base/bytes.h"
#include "proto/base/instant.h"
#include "proto/base/list.h"
#include "proto/model/access/access_fold.h"

struct node;
struct service;

struct fetched_set {
    struct list_node link;
    struct uuid source;

    // Only the first loop uses this. It is empty while the node relies on the stored set.
    struct buffer keys;

    // Under the lock.
    bool is_fetching;
    bool is_requested;         // a client has named a key that the set lacks
    struct instant request_at; // a requested fetch has to wait until then
};

// The first loop owns the sets, and holds the lock while it changes the list.
struct fetched_keys {
    struct service *first_loop;
    pthread_mutex_t lock;
    struct list_node sets;
    bool is_closed;       // under the lock: the node fetches nothing any more
    atomic_bool has_news; // a request, or the result of a fetch
};

// NULL: the source has no set. The first loop's thread, or under the lock.
struct fetched_set *fetched_keys_set_of(struct fetched_keys *fetched, const struct uuid *source);

// Sets `has_news`, and wakes the first loop. Any thread.
void fetched_keys_notify(void *fetched_keys);

// Returns the key set that is stored under this access_keys_id, and the id of its event. Both are
// empty if there is no such set.
struct bytes access_stored_keys(const struct access_fold *fold, const struct uuid *keys_id,
                                struct event_id *id_out);

// Returns the key set that checks the source's JWTs, which may be empty. Fixed keys come first,
// then the keys that this node has fetched, then the stored ones. Code that changes the result must
// raise the fold's `logins_version` and publish the access again. Call it only on the first loop.
struct bytes fetched_keys_in_use(const struct node *node, const struct access_fold *fold,
                                 const struct uuid *source, const struct login_terms *terms);

// A client has named a key that the source lacks. Returns whether a fetch is under way or begins
// now, so that the client should try again soon. Any loop's thread.
bool fetched_keys_want(struct service *service, const struct uuid *source);
