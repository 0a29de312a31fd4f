// The headers of --extra-headers, which may be secrets. No message quotes the file's content.
#pragma once

#include "proto/base/bytes.h"

// Zero-initialised has no file and no headers.
struct webhook_headers {
    const char *path;    // of a file that can be read again
    struct buffer lines; // each ends with a NUL
    bool has_type;       // one of them is Content-Type
    uint64_t failure;    // a hash of the last reading's reason; 0: it has succeeded
};

// Keeps `path`. ERR_IO, ERR_INVALID or ERR_MEMORY, with a reason.
int webhook_headers_read(struct webhook_headers *headers, const char *path,
                         struct reason *reason) MUST_CHECK;
void webhook_headers_deinit(struct webhook_headers *headers);

// Reads the file again. After a failure the headers stay, and the failure is returned unless
// the previous reading had the same.
int webhook_headers_refresh(struct webhook_headers *headers, struct reason *reason) MUST_CHECK;

// Appends a small file as UTF-8, without a byte order mark. `option` names it in the reason.
// ERR_IO, ERR_INVALID or ERR_MEMORY.
int webhook_file_read(const char *option, const char *path, struct buffer *text,
                      struct reason *reason) MUST_CHECK;
