// What a node keeps on disk, opened and closed in order: the data directory, who the node is, the
// two databases, the store over them.
#pragma once

#include <pthread.h>

#include "proto/model/events/event_id.h"
#include "storage/identity.h"

#define TEXT_NO_RANDOM "cannot get random numbers from the system"

struct config;
struct logger;
struct memory_budget;
struct disk;
struct store;

// Zero-initialised is closed.
struct node_storage {
    struct data_dir *dir;
    struct identity identity;
    struct uuid home; // of a node without an actor: the cluster that its log is from; zero: none
    struct disk *log;
    struct disk *index;
    struct store *store;
    bool was_clean;   // the last stop
    bool has_lost;    // this start found that the log lacks data that was durable
    bool is_restored; // the directory was copied, moved or restored since
    bool is_first_run;
    bool is_own;      // see node_storage_own
    bool has_stamper; // a thread that writes this down
    pthread_t stamper;
    bool is_read_only;
    char index_directory[256]; // of a node that only reads: removed when it ends
    struct logger *logger;
    bool has_peers; // set before it is opened: what is lost can come again from other nodes
    // Set before it is opened: the highest counter of a backup that will be stored. The directory
    // has no identity until that is done.
    uint64_t received_clock;
};

// Takes the data directory: nothing else may use it. See data_dir_open.
int node_storage_lock(struct node_storage *storage, const struct config *config,
                      struct reason *reason) MUST_CHECK;

// Reads or makes the identity, raises its run, and opens the store. Says in the log what it found.
// Errors name the file or flag and the remedy.
int node_storage_open(struct node_storage *storage, const struct config *config,
                      const struct memory_budget *budget, uint64_t seed, struct logger *logger,
                      struct reason *reason) MUST_CHECK;

// Writes the identity and syncs it; `context` is the storage. ERR_INVALID, ERR_DENIED, ERR_IO.
int node_storage_save(void *context, const struct identity *identity) MUST_CHECK;

// Writes the file `former-cluster`, and syncs it; zero removes it. It names the cluster of the
// backup over which this node founds a new cluster. ERR_IO.
int node_storage_save_former(const struct node_storage *storage,
                             const struct uuid *former) MUST_CHECK;
// Zero if the file is missing or unreadable.
struct uuid node_storage_former(const struct node_storage *storage);

// Writes the file `access-on`, and syncs it; none removes it. `context` is the storage. ERR_IO.
int node_storage_save_access(void *context, const struct uuid *on) MUST_CHECK;
// What it says; none: it is not there.
struct uuid node_storage_access(const struct node_storage *storage);

// The directory is this node's own from now on, whatever it was before; `context` is the storage.
// Once; waits for nothing.
void node_storage_own(void *context);

// Closes everything that is open. An error: the store could not be closed cleanly; the next start
// recovers.
int node_storage_close(struct node_storage *storage) MUST_CHECK;
// The same for a store that something may still be in flight in: marks nothing.
void node_storage_abandon(struct node_storage *storage);
