// The cluster as one node sees it: drives the replica (replication/replica.h) with what the first
// loop's service, its peers and the store bring, and does what it decides. Lives in the first loop.
// What other loops need is published in `struct cluster_view`.
#pragma once

#include "proto/base/bytes.h"
#include "proto/base/limits.h"
#include "proto/model/requests/reply.h"
#include "replication/replica.h"
#include "server/session/cluster_view.h"
#include "storage/identity.h"

struct append;
struct cluster;
struct key_fetcher;
struct node;
struct read;
struct service;
struct session;
struct store;

struct cluster_config {
    struct identity identity; // as read at the start, run raised; actor 0: joins or founds
    struct uuid home;         // actor 0: the only cluster that it may join; zero: any
    struct uuid former; // of the backup over which it founds or has founded a cluster; or zero
    uint16_t wanted_actor;
    bool bootstrap;
    bool is_named;       // the cluster name is not the default
    bool tests_upgrade;  // founds a cluster with FORMAT_RELEASED
    uint32_t format_max; // for tests: the highest format that it reads; 0: FORMAT_NEWEST
    bool was_clean;
    bool is_restored; // the data directory was put there since the last run
    bool is_last;     // no other member is left
    bool has_lost;    // this start found that the log lacks data that was durable
    uint32_t start_wait_ms;
    struct replica_address advertise;
    const struct replica_address *peers;
    uint32_t peers_count;
    struct bytes secret;       // empty: none; then peers must be on this machine
    struct bytes other_secret; // also accepted from peers that dial this node; may be empty
    bool must_encrypt;         // links in plain text are refused
    // Writes the identity file and syncs it; blocks for a moment, which only happens when a node
    // becomes a member or is rescued. Called in the first loop.
    int (*save_identity)(void *context, const struct identity *identity);
    // This node may produce: its directory is its own from now on. Once; must not block. NULL:
    // nobody wants to know.
    void (*own_directory)(void *context);
    // Keeps, by a file in the data directory, that access is on by this event, or has been heard to
    // be; none: removes it. Synced; blocks for a moment.
    int (*save_access)(void *context, const struct uuid *on);
    struct uuid access_on; // what was kept; none: nothing
    // Of the token in admin_token_file, read by cluster_new; NULL: none.
    const uint8_t *admin_token_hash;
    void *save_context;
    // Where clients on other machines can connect, and where they need no TLS; empty or NULL:
    // nowhere.
    const char *address;
    const char *plain_address;
    const char *socket;          // path of the one in the data directory; empty or NULL: none
    struct key_fetcher *fetcher; // it must outlive the cluster; NULL: this node fetches no keys
};

// With the first service of the node, before its loop runs: reads the member events and records of
// the log (blocking; at the start), makes the replica. ERR_MEMORY, ERR_IO, ERR_CORRUPT.
int cluster_new(struct service *service, const struct cluster_config *config,
                struct reason *reason) MUST_CHECK;
void cluster_free(struct service *service);

// Called by the first service: at the end of each of its turns, and by its timer.
void cluster_turn(struct cluster *cluster);

// What the log has done for the cluster. Called by service_turn alone.
void cluster_news_read(struct cluster *cluster);
void cluster_refold_read(struct cluster *cluster);
void cluster_counts_read(struct cluster *cluster, struct read *read);
void cluster_look_up_read(struct read *read);
void cluster_reissue_read(struct cluster *cluster, struct read *read);
void cluster_rows_read(struct cluster *cluster, struct read *read);
void cluster_reissue_appended(struct cluster *cluster, const struct append *append);
void cluster_showing_appended(struct append *append);
void cluster_promise_appended(struct cluster *cluster, const struct append *append);
void cluster_decision_appended(struct cluster *cluster, const struct append *append);
void cluster_vote_appended(struct cluster *cluster);
void cluster_spare_appended(struct cluster *cluster, struct append *append);
void cluster_hollow_appended(struct cluster *cluster, struct append *append);
void cluster_repair_appended(struct cluster *cluster, const struct append *append);

// Aborts unless what is always true of links between turns is so. For tests.
void cluster_check(const struct service *service);

// Whether everything that the first loop's port knows of was looked through for events of members
// and durable subscriptions.
bool cluster_has_all_news(const struct cluster *cluster);

// Ends every link, answers every request, and decides nothing more.
void cluster_shut_down(struct cluster *cluster);

// Any loop: calls the driver when what readers want of it has changed.
void cluster_nudge(struct node *node);
