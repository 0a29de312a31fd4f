// The state that an export's start (archive_start.c) shares with its files (archive_export.c).
#pragma once

#include "client-cli/archive/archive.h"
#include "client-cli/archive/archive_export.h"
#include "client-cli/archive/gzip.h"
#include "client-cli/common/erasure_reader.h"
#include "client-cli/common/losses.h"
#include "client-cli/follow/bookmark.h"
#include "client-cli/follow/reporter.h"
#include "proto/text/event_text.h"

// Positive outcomes of the steps. Errors are reported where they occur.
enum {
    OVERTAKEN = ARCHIVE_END + 1, // another exporter has put our file
    FINISHED,
    NODE_BEHIND,  // finished, but the node lacks events that the first node had
    NODE_LAGS,    // a single run has not begun, because the node lacks events of the archive
    NODE_CHANGED, // to a node that lacks events of the file that is being filled
};

struct exporter {
    const struct cli *cli;
    const struct archive_export_options *options;
    struct archive archive;
    struct bookmark bookmark;          // its owner has the archive's id and rule for dots
    bool has_move_failed;              // the last one of the bookmark
    struct reporter *reporter;         // NULL: a single run without a bookmark
    char cluster[EXPORT_CLUSTER_SIZE]; // "": not known yet
    struct buffer patterns;            // the marks of the patterns
    struct buffer reads;               // the marks of the token's rights; empty: not known yet
    struct buffer takeovers;           // their marks, which every file repeats
    uint64_t exported;                 // events in the files that we have put

    struct weir *weir;
    uint64_t subscription;
    bool has_caught_up;
    struct losses losses;
    uint64_t gone_said;
    struct erasure_reader erasures;
    char erased_file[ARCHIVE_KEY_SIZE]; // the newest that has an `erased` mark; "": none

    // The file that is being filled.
    struct archive_name name;
    char *cursor;        // at which it begins
    struct buffer lines; // not compressed yet
    struct buffer marks; // its `gone` and `earlier` marks
    size_t repeated;     // bytes at their start that are from earlier files, and not in `lines`
    struct gzip_writer gzip;
    uint64_t compressed; // bytes of text in `gzip`; 0: that has not begun
    uint64_t events;
    bool has_erased; // it has such a mark
    struct event_text event_text;
    struct instant due;
};

static inline int check_memory(struct exporter *exporter, int err)
{
    return err == 0 ? 0 : archive_fail(&exporter->archive, err, "%s", err_text(err));
}

static inline const char *location_of(const struct exporter *exporter)
{
    return bucket_location(exporter->archive.bucket);
}

// Subscribes to the archive's patterns, by its rule. Returns the outcomes of weir_subscribe.
int exporter_subscribe(const struct exporter *exporter, struct weir *weir,
                       struct weir_subscribe_options options,
                       uint64_t *subscription_out) MUST_CHECK;

// Starts to fill a file. `earlier` has the `gone` marks of the previous file, and perhaps other
// lines.
int exporter_begin_file(struct exporter *exporter, struct archive_name name, struct bytes cursor,
                        struct bytes earlier) MUST_CHECK;

// Ends the file at the cursor, puts it, and begins the next. OVERTAKEN.
int exporter_put_file(struct exporter *exporter, const char *cursor, uint32_t next_day) MUST_CHECK;

// Moves the bookmark to `cursor`. Fails only if it belongs to another archive.
int exporter_move_bookmark(struct exporter *exporter) MUST_CHECK;

// Takes the result of a check or a move. Reports go only to a bookmark that is this archive's.
void exporter_note_bookmark(struct exporter *exporter, int err);

// Returns OVERTAKEN if the store has the file that is being filled.
int exporter_check_overtaken(struct exporter *exporter) MUST_CHECK;

// Fails unless the marks name the rights with which the archive was begun.
int exporter_match_reads(struct exporter *exporter, struct bytes marks) MUST_CHECK;

// The same for the `reads` of a subscription, if the archive has no patterns.
int exporter_check_rights(struct exporter *exporter, const char *reads) MUST_CHECK;

// Fills and puts files. Returns a positive outcome or an error.
int exporter_follow_node(struct exporter *exporter) MUST_CHECK;

// Says why the connection was lost, or does not come back.
void exporter_on_disconnected(struct exporter *exporter, const struct weir_connection *connection);
