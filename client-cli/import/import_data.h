// Exported events as the data of a new node, with their ids and times: they become a backup beside
// the new directory, which is restored like others.
#pragma once

#include "client-cli/import/import_input.h"

// Reads the open input to its end. The exit status, after saying what is wrong.
int import_data(struct import_input *input, const char *data_dir);
