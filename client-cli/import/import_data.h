// Exported events as the data of a new node, with their ids and times: they become a backup beside
// the new directory, which is restored like others.
#pragma once

#include "client-cli/common/command.h"
#include "client-cli/common/line_source.h"

// Reads the lines behind the first one, which named this cluster. The exit status, after saying
// what is wrong.
int import_data(const struct cli *cli, struct line_source *source, const char *cluster,
                const char *data_dir);
