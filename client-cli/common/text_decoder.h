// Turns files as people save them into UTF-8, piece by piece.
#pragma once

#include <iconv.h>

#include "proto/base/bytes.h"

enum text_form {
    TEXT_PLAIN,     // stays as it is
    TEXT_UNDECIDED, // too little was read to tell
    TEXT_CONVERTED,
};

// Zero-initialised is plain.
struct text_decoder {
    enum text_form form;
    iconv_t converter;
    const char *encoding; // that is converted
    bool has_begun;       // a byte order mark can no longer come
    struct buffer input;  // append what was read, unless it is plain
};

// `encoding` is a name that iconv knows; "binary": every byte stays as it is; NULL: found by the
// mark at the beginning, or by the zeros of UTF-16. Only "binary" keeps a byte order mark.
// ERR_INVALID with a reason. The name must stay.
int text_decoder_init(struct text_decoder *decoder, const char *encoding,
                      struct reason *reason) MUST_CHECK;
void text_decoder_deinit(struct text_decoder *decoder);

// Moves what can be told of the input to `out`; `is_last`: nothing follows. ERR_INVALID with a
// reason: the rest is not in that encoding, and what is in front of it was moved. ERR_MEMORY.
int text_decoder_move(struct text_decoder *decoder, bool is_last, struct buffer *out,
                      struct reason *reason) MUST_CHECK;
