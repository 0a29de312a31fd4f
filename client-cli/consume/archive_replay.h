// `weir consume --archive`: prints the events of an archive, and then those of its cluster.
#pragma once

#include "client-cli/bucket/bucket.h"
#include "client-cli/consume/consumer.h"

struct archive_replay_options {
    const char *location; // NULL: the option was not given
    struct bucket_options bucket;
    bool includes_erased;
    bool is_alone; // the cluster is not asked
};

// `consumer` starts at the beginning, a time or a cursor, and selects by patterns, attributes and
// time. Returns the exit status.
int archive_replay_run(const struct cli *cli, const struct archive_replay_options *options,
                       const struct consumer_options *consumer);
