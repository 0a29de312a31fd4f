// The inside of the indexer, shared by the files of this folder.
#pragma once

#include "storage/indexer/indexer.h"

// The walk through the rows that were on the disk at the start.
struct numbered_listing {
    struct buffer next; // see index_list_numbered
    bool is_done;
};

struct indexer {
    pthread_mutex_t lock;
    pthread_cond_t changed;
    struct read_list waiting; // reads of namespaces and of rows
    bool has_news;            // something was published since the last step
    size_t unseen_bytes;      // of commits since the last step
    bool wakes_by_itself;     // it waits, but only until its next flush
    bool is_wanted;           // a reader waits
    bool is_flush_wanted;     // a reader of namespaces waits; rows need no flush
    atomic_int lost;       // what is wrong with the index: an error, INDEX_KNOWS_LOST; 0: nothing
    atomic_bool is_broken; // it cannot be built now: tried again later, reads scan
    atomic_bool is_flush_asked; // see indexer_ask_for_flush
    atomic_bool lacks_room;     // it is broken because the disk is too full for a part
    atomic_bool is_catching_up; // far behind, but not because much is produced
    bool interrupted;
    struct buffer scratch;
    struct numbered_listing listing;
    struct buffer chunk;           // what has left the recent blocks is read from the disk
    struct version_vector vector;  // scratch: what was published at the ordinal to reach
    unsigned losses;               // since the start
    uint64_t emptied_ordinal;      // the end of the log when the index was last emptied
    bool has_rested;               // before the index is built again, not for the first time
    unsigned rest_s;               // how long nothing is to be done now
    bool must_retry;               // no memory or disk space, or the log cannot be read there
    bool is_flush_due;             // something has waited long enough
    struct timespec flush_due;     // monotonic; tv_sec 0: nothing waits
    uint64_t unflushed_events;     // added since the last flush
    struct buffer doubled;         // see index_report_doubled_keys
    _Atomic uint64_t keys_doubled; // see store_keys_doubled
    _Atomic uint64_t system_names; // the number of system namespaces in the index

    struct {                            // attribute_follower.c
        struct version_vector counters; // at which the log could not be read
        unsigned steps;                 // since these were last forgotten
        uint32_t repaired;              // the count of repaired chunks then
    } unreadable;

    struct { // index_survey.c
        atomic_bool is_look_due;
        atomic_bool is_census; // has asked for that look
        struct strand_finder finder;
        _Atomic uint64_t swept_events; // of the log, at the last look
        uint64_t work_left;            // until the next look
    } survey;

    struct { // the second index (index_rebuild.c); the indexing thread's
        struct disk *disk;
        struct index *index; // NULL unless one is being built
        uint64_t stubs;      // that the last attempt has read
        bool has_failed;     // the last attempt; it has been logged
        atomic_bool is_look_due;
    } rebuild;

    struct { // the files of the index that was replaced last
        pthread_mutex_t lock;
        struct disk *disk; // the spare that has them, or NULL
    } old;
};

// --- indexer.c ---------------------------------------------------------------------------------

int indexer_load_passed(struct store *store) MUST_CHECK;
// Reads that wait for the index go on, if they can now.
void indexer_flushed(struct store *store);

// --- index_signals.c ---------------------------------------------------------------------------

bool indexer_has_room_for_part(struct store *store);

// --- attribute_follower.c ----------------------------------------------------------------------

// Writes some of the index's attributes, or adds some chunks that they lack. Sets *has_worked if it
// got further. After ERR_MEMORY it can be called again; other errors mean a damaged index.
int attribute_follower_step(struct store *store, struct index *index, bool may_fetch,
                            bool *has_worked) MUST_CHECK;

// --- index_renewal.c ---------------------------------------------------------------------------

// A step towards a new one. False: there is nothing to do but wait.
bool indexer_renew(struct store *store);

// --- index_rebuild.c -----------------------------------------------------------------------------

// Takes a step towards a second index, if one is needed. Returns whether it did any work.
bool index_rebuild_step(struct store *store);
void index_rebuild_drop(struct store *store);
void index_rebuild_delete_old(struct store *store); // any thread

// --- index_survey.c ------------------------------------------------------------------------------

// Looks for emptied names, if that is due. Returns whether it did any work.
bool index_survey_step(struct store *store);

// Call it after the index has taken chunks.
void indexer_report_doubled_keys(struct store *store);
