// `weir export` into an archive: appends files until the node has no more events, or for ever.
#pragma once

#include "client-cli/bucket/bucket.h"
#include "client-cli/common/option_values.h"
#include "client-cli/follow/freshness.h"
#include "proto/base/bookmark_name.h"

struct archive_export_options {
    const char *location;
    struct bucket_options bucket;
    const struct patterns *patterns;
    bool skips_links; // events in LINK_FOLDER are left out
    bool follows;
    bool resets;            // lift a stop (archive_stop.h)
    bool takes_over;        // from an ancestor of the nodes' cluster (archive_takeover.h)
    bool allows_duplicates; // also if the archive is ahead of the backup
    bool is_sure;           // without a question
    uint64_t every_ms;      // the longest time between two files while events come
    const char *bookmark;   // the name of a durable subscription; NULL: none
};

// Unless it follows, it first compares the node with the other members, into `freshness`. Returns
// the exit status.
int archive_export_run(const struct cli *cli, const struct archive_export_options *options,
                       struct freshness *freshness);
