// Finds and reads the files of an archive in a bucket or a directory.
//
// Functions that return int return 0, ARCHIVE_END if they say so, or a negative error that they
// have reported already. archive_status gives the exit status for that error.
#pragma once

#include "client-cli/archive/archive_file.h"
#include "client-cli/bucket/bucket.h"

enum { ARCHIVE_END = 1 };

// Zero-initialised may be closed.
struct archive {
    const struct cli *cli;
    struct bucket *bucket;
    struct progress progress; // for the caller to update; cleared before messages

    // The file that was read last. Any call replaces it.
    struct archive_name name;
    char key[ARCHIVE_KEY_SIZE];
    struct buffer object;
    struct buffer text;
    struct archive_file file;
    bool follows_previous; // archive_read_next has read the file that names it just before

    // The position of archive_read_next.
    char after[BUCKET_KEY_SIZE];     // the key after which the next page begins
    char expected[ARCHIVE_KEY_SIZE]; // the key that the previous file has named; "": none
    struct bucket_listing page;      // its files from `taken` on are being fetched
    size_t taken;
};

// Whether the argument names an archive: a URL, or a path that ends with a slash.
bool archive_is_location(const char *argument);

// Close it in any case. `location` must outlive the archive.
int archive_open(struct archive *archive, const struct cli *cli, const char *location,
                 const struct bucket_options *options) MUST_CHECK;
void archive_close(struct archive *archive);

// Reports an error, and returns it.
int archive_fail(struct archive *archive, int err, const char *format, ...) PRINTF_LIKE(3, 4);

// Reports the reason of a bucket's error, unless a signal has caused it. Returns the error.
int archive_fail_with(struct archive *archive, int err, const struct reason *reason);

// The exit status for such an error, or for 0.
int archive_status(const struct archive *archive, int err);

// Reads the newest file, or else `_start`. ARCHIVE_END: there is neither.
int archive_read_last(struct archive *archive) MUST_CHECK;

// The same for a reader, to whom a missing archive is an error.
int archive_read_existing(struct archive *archive) MUST_CHECK;

// Reads the file with this key. ARCHIVE_END: it does not exist.
int archive_read_key(struct archive *archive, const char *key) MUST_CHECK;

// Makes archive_read_next begin with the first file whose key sorts after this text.
void archive_seek_after(struct archive *archive, const char *key);

// Makes archive_read_next begin with the first file of this day or a later one.
void archive_seek_day(struct archive *archive, uint32_t day);

// Makes archive_read_next begin with this numbered file or a later one.
void archive_seek_file(struct archive *archive, struct archive_name name);

// Looks at the current file. It must call the files up to some file early, and no later ones.
typedef int archive_probe(void *context, struct archive *archive, bool *is_early_out);

// Probes a few files. The last one that is called early is the newest early file, and the file
// after that was probed too. The store may refuse older files, as in cold storage.
int archive_search(struct archive *archive, archive_probe *probe, void *context) MUST_CHECK;

// Reads the next file that exists. ARCHIVE_END.
int archive_read_next(struct archive *archive) MUST_CHECK;

// Reads a line of the current file. Returns whether it is a `gone` mark that no earlier file of
// this reading had.
bool archive_is_new_gone(const struct archive *archive, struct bytes line,
                         struct archive_mark *mark_out);

// Remarks that the files before the current one have expired, unless it is file 1.
void archive_remark_start(struct archive *archive);

// Finds out whether files are missing between the current file, which must be the first of its
// folder, and an earlier one. If there is no earlier one, remarks that. Keeps the current file.
int archive_follows_gap(struct archive *archive, bool *follows_gap_out) MUST_CHECK;

// Lists all files, and finds the numbers on both sides of the first gap. ARCHIVE_END: no gap.
int archive_find_gap(struct archive *archive, struct archive_name *before_out,
                     struct archive_name *after_out) MUST_CHECK;
