// `weir blob put`: stores the parts of a file that its blob still lacks.
#pragma once

#include "client-cli/blobs/blob.h"

// Stores the file ("-": standard input), and sets blob->name. `content_type` may be NULL. Returns
// 0, or prints an error and returns the exit status.
int blob_put(struct blob *blob, const char *path, const char *content_type);
