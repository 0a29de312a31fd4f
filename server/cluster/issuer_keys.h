// Keeps the keys of the trusted issuers current: fetches them, offers them to the loops
// (fetched_keys.h), and stores them for the members that cannot reach an issuer.
// Only the first loop calls these functions.
#pragma once

#include "proto/model/access/login_terms.h"
#include "proto/model/cluster/alarm.h"
#include "server/session/access/fetched_keys.h"
#include "server/session/timer.h"

struct cluster_access;
struct key_fetch;
struct key_fetcher;

struct issuer_keys {
    struct fetched_keys shared;  // its sets are parts of struct issuer
    struct key_fetcher *fetcher; // NULL: this node fetches no keys
    uint64_t logins_version;     // of the fold, when the sets last followed its sources
    bool has_work;               // for issuer_keys_turn
    struct timer timer;          // for the next fetch or store
    struct instant store_at;     // no keys are stored before
    bool is_storing;
    bool has_store_failed;
    struct event_id stored; // the last event of keys that this node has written
};

// Before the loops run. A node that only reads its log fetches keys too, but stores none.
void issuer_keys_init(struct cluster_access *access, struct key_fetcher *fetcher);
void issuer_keys_shut_down(struct cluster_access *access); // ends all fetches
void issuer_keys_deinit(struct cluster_access *access);

// Forgets the keys of issuers that have changed or are gone, and notes new issuers. It must come
// between a change of the fold and the next publication of access.
void issuer_keys_follow(struct cluster_access *access);

// Takes the results of fetches. Each turn calls it before access is published.
void issuer_keys_collect(struct cluster_access *access);

// Tells the loops that those fetches are over, begins others, and stores keys. Each turn calls it
// after access is published.
void issuer_keys_turn(struct cluster_access *access);

// The outcome of cluster_access_store_keys, and the id of its event unless it has failed.
void issuer_keys_stored(struct cluster_access *access, int err, struct event_id id);

void issuer_keys_raise_alarms(const struct cluster_access *access, struct alarm_set *set);

// Begins a fetch whose result wakes the first loop. NULL as in struct key_fetcher.
struct key_fetch *issuer_keys_begin_fetch(struct cluster_access *access,
                                          const struct login_terms *source);
