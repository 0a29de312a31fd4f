// The queue of reads that wait for a reader thread. Any thread may use it. Its lanes take turns,
// and a lane with cheap steps has more of them in a turn. So the number of scans does not matter to
// a small read, and small reads cannot starve a scan.
#pragma once

#include "storage/read/empty_prefixes.h"
#include "storage/read/intact_names.h"
#include "storage/read/kept_counts.h"
#include "storage/read/stream_cache.h"
#include "storage/read/stream_news.h"
#include "storage/store_state.h"

// The last empty range that a read has sought backwards. It may be outdated, torn, or of another
// actor, so it is checked before each use.
struct range_hint {
    _Atomic uint64_t first;
    _Atomic uint64_t last;
};
enum { RANGE_HINTS = 61 }; // by actor; a prime, so that the first series and members differ

enum read_lane {
    LANE_LOOKUP, // of single events, rows and start positions
    LANE_DIRECT, // reads of peers, and the first steps of reads that need not search
    LANE_SEARCH, // the first steps of reads with patterns or conditions
    LANE_LONG,   // reads that have not finished in their first steps
    LANES_COUNT,
};

struct readers {
    pthread_mutex_t lock;
    pthread_cond_t changed;
    struct read_list lanes[LANES_COUNT];
    enum read_lane lane; // whose turn it is
    unsigned turn_steps; // that it has had
    bool interrupted;
    _Atomic uint64_t latest_bytes;  // of all `struct latest`
    _Atomic uint64_t lasting_bytes; // of those whose reads have ended, and whose tails go on
    struct range_hint range_hints[RANGE_HINTS];
    struct empty_prefixes *empty_prefixes;
    struct kept_counts *kept_counts;
    struct stream_cache *streams;
    struct stream_news *news;     // NEWS_OF_SERIES
    struct stream_news *arrivals; // NEWS_OF_ALL
    struct intact_names *intact_names;
};

struct readers *readers_new(const struct store_config *config); // NULL: no memory
void readers_free(struct readers *readers);

// The tables of latest ids and the cache of streams share so many bytes. The tables come first.
uint64_t readers_bytes_max(const struct store *store);
// Shrinks the cache of streams to the memory that the tables leave.
void readers_fit_streams(struct store *store);

// Sets the published ordinal, and returns whether the chunks up to it include the vector.
bool readers_find_ordinal(struct store *store, const struct version_vector *vector,
                          uint64_t *ordinal_out);

void readers_add(struct readers *readers, struct read *read);
// The read that readers_take would return. The caller holds the lock, or is the only thread.
struct read *readers_first(const struct readers *readers);
struct read *readers_take(struct readers *readers); // NULL: no read waits
// Ends store_wait_read.
void readers_interrupt(struct readers *readers);
