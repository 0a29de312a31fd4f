// Lines of a file or pipe, as they come.
#pragma once

#include "client-cli/common/text_decoder.h"

struct line_source {
    const char *path; // "-": standard input
    int fd;
    struct buffer buffer;
    size_t start;    // of the next line
    size_t searched; // up to here there is no newline
    size_t line_max; // bytes
    uint64_t number; // of lines taken
    bool has_ended;  // the file
    struct text_decoder text;
    bool is_text;         // a carriage return at the end of a line belongs to the end
    bool ends_with_cr;    // lines do, as those of old Macs
    bool is_skipping;     // up to the next line
    struct reason broken; // why there is nothing behind what was read
    // Replaces the reading of `fd`: appends to `buffer`, or sets `has_ended`. NULL: none.
    int (*supply)(struct line_source *source, struct reason *reason);
    void *context;
};

// "-" is standard input. ERR_IO with a reason.
int line_source_open(struct line_source *source, const char *path, size_t line_max,
                     struct reason *reason) MUST_CHECK;
void line_source_close(struct line_source *source);

// Positive outcomes of line_source_peek.
enum {
    LINE_NONE = 1, // none is complete: read more
    LINE_END = 2,  // there will be no more
};

// The next line, without its end; the last one may have none. Stays the next until
// line_source_take. ERR_LIMIT when it is longer than line_max; ERR_INVALID when it cannot be read,
// see `broken`.
int line_source_peek(struct line_source *source, struct bytes *line_out) MUST_CHECK;
void line_source_take(struct line_source *source);

// Makes all the lines that were taken the next ones again. Each must end with a newline.
// ERR_MEMORY.
int line_source_put_back(struct line_source *source, struct bytes lines) MUST_CHECK;

// Passes over the next line, which is too long.
void line_source_skip(struct line_source *source);

// Whether line_source_read would return at once.
bool line_source_is_readable(const struct line_source *source);

// Reads once, waiting if need be. ERR_IO and ERR_MEMORY with a reason.
int line_source_read(struct line_source *source, struct reason *reason) MUST_CHECK;
