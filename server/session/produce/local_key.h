// A local key makes a node store a produce only if its log lacks that key. No other node is asked.
#pragma once

#include <pthread.h>

#include "proto/model/numbered/numbered.h"
#include "storage/row_lookup.h"

struct read;
struct session;

enum { KEY_CLAIM_BUCKETS = 1024 };

// The keys of the produces that are between their lookup and their commit. All loops share it.
struct key_claims {
    pthread_mutex_t lock;
    struct local_key *buckets[KEY_CLAIM_BUCKETS];
};

// Copies the name. `resume` is called when local_key_advance may get further. NULL: no memory.
struct local_key *local_key_new(struct session *session, struct bytes name,
                                const uint8_t hash[KEY_HASH_LENGTH],
                                void (*resume)(struct session *session));

// Also releases the claim, so call it only once the produce is published, or is not stored. NULL is
// fine.
void local_key_free(struct local_key *key);

// Claims the key, and looks it up. Returns 0 if it is new, LOCAL_KEY_FOUND with the row of its last
// event, LOCAL_KEY_WAITING, or an error with a reason.
enum { LOCAL_KEY_WAITING = 1, LOCAL_KEY_FOUND = 2 };
int local_key_advance(struct local_key *key, struct row *row_out, struct reason *reason) MUST_CHECK;

void local_key_read_completed(struct read *read);
