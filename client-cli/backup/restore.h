// Making the data directory of a new node from a backup.
#pragma once

#include "client-cli/common/command.h"

// For a new cluster. The exit status, after saying what is wrong.
int restore_backup(const struct cli *cli, char *path, const char *data_dir);
