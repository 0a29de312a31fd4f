// Who may do what, as this node knows it: folds the events of access, publishes what they amount to
// for all loops (server/session/access/access.h), and answers the requests that list and change it.
// Of the first loop.
//
// Access is on while an ON is not ended. What that event knew of tokens this node must hold, too:
// until then it is closed, and serves only its administrators. It is also closed while it holds no
// ON, but has heard of one: from a member, or from its own directory, whose log may have been put
// back to an earlier state.
#pragma once

#include "proto/base/list.h"
#include "proto/model/access/access_fold.h"
#include "proto/model/cluster/alarm.h"
#include "server/cluster/authority_watch.h"
#include "server/cluster/issuer_keys.h"
#include "server/session/timer.h"

struct append;
struct cluster;
struct call;
struct service;

struct cluster_access {
    struct service *service;
    struct cluster *cluster; // NULL: this node only reads its log
    struct access_fold fold;
    uint64_t events_taken; // into the fold, since the start
    struct uuid heard;     // an ON that holds, else one that has not come yet; zeros: neither
    bool is_heard_saved;   // as the file `access-on` in the data directory
    bool is_starting;      // it reads the stored events, and the fold only gathers them
    bool is_on;
    bool is_closed;
    bool is_restored; // it only reads a restored directory, which has no cluster but lacks nothing
    bool is_stale;    // what was published is not what the fold says
    struct timer timer;       // a token expires, or something is tried again
    struct uuid seeded_token; // the one in admin_token_file; zeros: none
    struct instant seed_at;   // the earliest time to store its events (again)
    struct list_node changes; // requests that are being written, or wait for members to know it
    struct list_node waiting; // calls that wait for an earlier change of their token, or for keys
    struct list_node probes;  // see issuer_probes.h
    struct issuer_keys keys;
    struct authority_watch authorities;
};

// `heard`: what the data directory says, zeros: nothing. `fetcher` may be NULL.
void cluster_access_init(struct cluster_access *access, struct service *service,
                         struct cluster *cluster, struct uuid heard, struct key_fetcher *fetcher);
void cluster_access_shut_down(struct cluster *cluster); // answers the calls, and ends the fetches
void cluster_access_deinit(struct cluster_access *access);

// An event that is in the log; a store_event_found of ACCESS_NAMESPACE.
int cluster_access_take_event(void *access, struct bytes space, struct event_id id,
                              struct bytes data) MUST_CHECK;

// Appends, encoded, a vector that covers the events of access that count here.
int cluster_access_append_held(const struct cluster_access *access, struct buffer *out) MUST_CHECK;

// This node is of another cluster now: what it has heard of others does not count any more.
void cluster_access_joined(struct cluster_access *access);

// Publishes what has changed, and answers those who have waited; each turn, and at the start.
void cluster_access_turn(struct cluster *cluster);

void cluster_access_raise_alarms(const struct cluster *cluster, struct alarm_set *set);

// For a node that only reads, and has no cluster: publishes what its log says, as tokens expire.
int access_read_stored(struct service *service, struct uuid heard, bool is_restored,
                       const uint8_t *admin_token_hash, struct key_fetcher *fetcher) MUST_CHECK;
void access_reader_turn(struct cluster_access *access); // publishes the keys that it fetches
void access_reader_free(struct service *service);       // may be missing

// --- access_seed.c -----------------------------------------------------------------------------

extern const struct uuid ACCESS_SEEDED_ON; // the ON that admin_token_file stands for

// Makes the token of admin_token_file an administrator's, and requires tokens, unless the log says
// that either was ended. Before the log is read. ERR_MEMORY.
int cluster_access_seed(struct cluster_access *access, const uint8_t hash[HMAC_LENGTH]) MUST_CHECK;
// Whether that token is not in the log yet. Views into the fold.
bool cluster_access_has_unstored_token(const struct cluster_access *access,
                                       struct access_event *event_out);
// Whether this node requires tokens because that ON is not in the log yet.
bool cluster_access_is_forced(const struct cluster_access *access);
// Logs a warning if the log has ended the token or the ON.
void cluster_access_warn_of_seed(const struct cluster_access *access);

// --- access_requests.c -------------------------------------------------------------------------

void cluster_access_take_request(struct cluster *cluster, struct call *call); // takes it over
// Stores the events of admin_token_file that the log lacks, as soon as the cluster allows it.
// Each turn, but not at the start: view.may_produce is not valid before the first turn.
void cluster_access_store_seed(struct cluster *cluster);
// Stores a source's keys. The outcome goes to issuer_keys_stored, unless this fails: ERR_MEMORY.
int cluster_access_store_keys(struct cluster *cluster, const struct access_event *source,
                              const struct login_terms *terms, struct bytes keys) MUST_CHECK;
void cluster_access_appended(struct append *append);
// Answers those whose changes are known; once the cluster is over, all that are durable.
void cluster_access_answer_due(struct cluster *cluster);
