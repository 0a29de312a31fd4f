// A blob: content that is stored under its hash, as the numbered events of one namespace.
// docs/details.md describes the layout.
#pragma once

#include "client-cli/common/command.h"
#include "client-cli/common/progress.h"
#include "client-cli/common/read_options.h"
#include "proto/text/blob_part.h"

// Functions that return int return 0, or print an error and return the exit status.
struct blob {
    const struct cli *cli;
    struct read_options *read;
    struct weir *weir;
    struct progress progress;
    char name[BLOB_NAME_SIZE]; // the namespace
};

// A copy in a blob's namespace, as its last part describes it.
struct blob_copy {
    uint64_t version; // the number of its last part; for the last copy, the namespace's version
    uint64_t start;   // the number of its first part; 0: there is no copy
    uint64_t size;    // of the whole blob
    uint64_t stored;  // bytes up to the end of the last part
    bool is_foreign;  // the last part came from another cluster, so `start` is only a hint
};

// The place of a part in a copy.
struct blob_position {
    uint64_t number;
    uint64_t offset;
};

// Returns the part of the namespace that users see: "sha256-...".
static inline const char *blob_hash(const struct blob *blob)
{
    return blob->name + strlen(BLOB_FOLDER);
}

// Connects. Free blob->weir afterwards.
int blob_open(struct blob *blob);

// Finds the last copy. With `is_current`, first waits until the node has all acknowledged parts.
int blob_find(struct blob *blob, bool is_current, struct blob_copy *copy_out);

// If *copy is incomplete, replaces it with the last complete copy before it, if there is one.
int blob_find_earlier(struct blob *blob, struct blob_copy *copy);

// Reads the event with this number, which is valid until the next request. NULL: it is gone.
int blob_fetch_part(struct blob *blob, uint64_t number, const struct weir_event **event_out);

// Takes the data of the part at `offset`. Returns 0, BLOB_DAMAGED, or an exit status.
typedef int blob_taker(void *context, uint64_t offset, struct bytes data);
enum { BLOB_DAMAGED = -1 };

// Passes the next bytes to `take`, from whichever parts between *position and the copy's last part
// have them, and advances *position past that part. Its offset tells how far the parts reached.
int blob_read(struct blob *blob, const struct blob_copy *copy, struct blob_position *position,
              blob_taker *take, void *context);
