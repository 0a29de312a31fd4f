// A place for objects that are written once: a prefix of an S3 bucket, or a directory.
//
// A key is relative to the location: parts between slashes, none empty or beginning with a dot.
// Every call blocks, and repeats requests that may succeed later. Besides its own outcomes, each
// can fail with a reason that names the location, the cause and the remedy:
//   ERR_CLOSED   a signal asked us to end; a put or delete may have happened
//   ERR_CONNECT  the store stayed unavailable; a put or delete may have happened
//   ERR_DENIED, ERR_NOT_FOUND (the bucket or directory), ERR_INVALID, ERR_IO and others
// bucket_failed turns any of these into a message and an exit status.
#pragma once

#include "client-cli/common/command.h"
#include "client-cli/common/progress.h"
#include "proto/base/bytes.h"

enum {
    BUCKET_KEY_SIZE = 256,               // with its NUL
    BUCKET_OBJECT_BYTES_MAX = 256 << 20, // reading a larger object is ERR_LIMIT
    BUCKET_FETCHES_MAX = 16,
    BUCKET_AHEAD_BYTES_MAX = 32 << 20,
};

// Positive outcomes.
enum { BUCKET_EXISTS = 1, BUCKET_MISSING };

struct bucket_options {
    // Set by the parsers below.
    const char *credentials_command;
    bool is_only_writer;
    // Set by the command.
    bool writes;         // create the directory, or check that the store has conditional puts
    bool may_be_full;    // that check waits for the first put, so that deleting works without it
    bool follows;        // once open, retry through an outage without end, and say so on stderr
    bool is_retried;     // once open, the caller tries again after ERR_CONNECT, so give no advice
    bool bypasses_cache; // read the files of a directory from the disk, not from the page cache
    struct reporter *reporter; // is told of the outages that the bucket waits out; may be NULL
};

// These options fill a struct bucket_options. The first has
// --credentials-command, and the second also --only-writer.
extern const struct option_set bucket_reader_option_set;
extern const struct option_set bucket_writer_option_set;

struct bucket;

// True for s3://..., and for other URLs and s3:/, which bucket_open refuses. The rest are paths.
bool bucket_is_url(const char *location);

// Opens s3://BUCKET[/PREFIX] or a directory. `cli` and the texts must outlive the bucket.
int bucket_open(const struct cli *cli, const char *location, const struct bucket_options *options,
                struct bucket **bucket_out, struct reason *reason) MUST_CHECK;
// Accepts NULL.
void bucket_close(struct bucket *bucket);

// The location without trailing slashes, for messages: "%s/%s" with a key names an object.
const char *bucket_location(const struct bucket *bucket);

// The line of progress to clear before the bucket reports an outage. NULL: none.
void bucket_set_progress(struct bucket *bucket, struct progress *progress);

// In a directory, new files and folders are for their owner alone. After this call they get the
// permissions of this object instead, while it exists. The umask still applies.
void bucket_set_model(struct bucket *bucket, const char *key);

// Call it before the reporter of the options is closed. Accepts NULL.
void bucket_forget_reporter(struct bucket *bucket);

// Says the reason, unless a signal caused the error. Returns the exit status.
int bucket_failed(const struct cli *cli, int err, const struct reason *reason);

// Stores an object if the key is free. 0: the store durably has these bytes under the key, perhaps
// from an earlier attempt or from a rival with the same bytes. BUCKET_EXISTS: it has other bytes.
int bucket_put(struct bucket *bucket, const char *key, struct bytes data,
               struct reason *reason) MUST_CHECK;

// Replaces the contents of `out` with the object. BUCKET_MISSING, also with a reason.
int bucket_get(struct bucket *bucket, const char *key, struct buffer *out,
               struct reason *reason) MUST_CHECK;

// The same for at most the first `length` (> 0) bytes.
int bucket_get_start(struct bucket *bucket, const char *key, size_t length, struct buffer *out,
                     struct reason *reason) MUST_CHECK;

// Deleting a missing object succeeds.
int bucket_delete(struct bucket *bucket, const char *key, struct reason *reason) MUST_CHECK;

struct bucket_query {
    const char *prefix; // only keys that begin with it; NULL: all
    const char *after;  // only keys that sort after it; NULL: all
    bool folds;         // keys with a slash after the prefix become one entry, such as "0001/"
    size_t max;         // entries; 0: all, in as many requests as that takes
};

struct bucket_entry {
    char *key;     // with the query's prefix
    uint64_t size; // 0 for a folder
};

// Zero-initialised is empty and valid.
struct bucket_listing {
    struct bucket_entry *entries; // sorted by strcmp
    size_t count;
    size_t capacity;
};

// Replaces the contents of `out`, into which the query may point. Fewer than `max` entries mean
// that there are no more. Names that are not valid keys, such as hidden files, are left out.
int bucket_list(struct bucket *bucket, const struct bucket_query *query, struct bucket_listing *out,
                struct reason *reason) MUST_CHECK;
void bucket_listing_deinit(struct bucket_listing *listing);

// Fetching many objects in order: add any number of keys, then call bucket_fetch_next once for
// each. Up to BUCKET_FETCHES_MAX are requested at a time, and the later ones hold at most
// BUCKET_AHEAD_BYTES_MAX. Keys may be added, and other calls made, in between. ERR_MEMORY.
int bucket_fetch_add(struct bucket *bucket, const char *key) MUST_CHECK;
// Like bucket_get for the oldest key, which must exist in the queue and leaves it.
int bucket_fetch_next(struct bucket *bucket, struct buffer *out, struct reason *reason) MUST_CHECK;
// Empties the queue.
void bucket_fetch_cancel(struct bucket *bucket);
