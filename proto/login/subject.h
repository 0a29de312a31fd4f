// The name of a login: a JWT's `sub`, or a certificate's common name.
#pragma once

#include "proto/base/utf8.h"
#include "proto/model/access/login_terms.h"

// Whether it is short enough, and is UTF-8 without control characters or invisible characters.
static inline bool subject_is_valid(struct bytes subject)
{
    if (subject.length > LOGIN_SUBJECT_BYTES_MAX) {
        return false;
    }
    for (size_t at = 0; at < subject.length;) {
        size_t step = utf8_sequence(subject.data + at, subject.length - at);
        if (step == 0 || utf8_is_hidden(subject.data + at, step)) {
            return false;
        }
        at += step;
    }
    return true;
}
