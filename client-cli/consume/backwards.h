// Prints the numbered events of a namespace, highest number first: `weir consume --backwards`.
#pragma once

#include "client-cli/common/read_options.h"

struct backwards_options {
    const char *name;
    const char *pattern; // matches only that name
    uint64_t from;       // the highest number; 0: the version
    uint64_t limit;      // events; 0: none
    enum format format;
    bool reconnects;
    struct read_options *read;
};

// Returns the exit status.
int backwards_run(const struct cli *cli, const struct backwards_options *options);
