// `weir run add` and `weir run remove`: signing a new version of a program, and storing it.
#pragma once

#include "client-cli/common/command.h"
#include "client-cli/run/manifest.h"

// `manifest` has the name and the options, and gets the other fields. `path` is the program's file,
// or NULL for a removal. Returns the exit status.
int publish_program(const struct cli *cli, struct manifest *manifest, const char *path,
                    const char *key_path);
