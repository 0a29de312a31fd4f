// The files with certificates or public keys that `weir access trust` sends to a node.
#pragma once

#include "proto/base/bytes.h"

// Reads the file into `out`, with a NUL after it. `option` is named in errors. ERR_IO, or
// ERR_INVALID for a file that is empty, too large, not text, or has a private key; with a reason.
int access_file_read(const char *option, const char *path, struct buffer *out,
                     struct reason *reason) MUST_CHECK;
