// The data directory of `weir-server --temporary`. It is removed however the server ends.
#pragma once

#include <sys/types.h>

#include "server/config/config.h"

struct temporary_directory {
    pid_t remover; // the process that removes the directory
    int fd;        // it does so when this is closed
};

// Makes a directory in $TMPDIR, and sets config->data_dir to it. Call it before any thread starts.
int temporary_directory_make(struct temporary_directory *directory, struct config *config,
                             struct reason *reason) MUST_CHECK;

// Returns false if something is left.
bool temporary_directory_remove(struct temporary_directory *directory) MUST_CHECK;
