// Formats a message for people into a buffer of fixed size.
#pragma once

#include <stdarg.h>

#include "proto/base/err.h"

enum { MESSAGE_SIZE_MIN = 16 };

// Like snprintf, but a message that is too long loses its middle, which becomes "...": the start
// names the problem and the end gives the remedy. Never splits a UTF-8 character. Without memory
// the end is lost instead. `size` is at least MESSAGE_SIZE_MIN; no argument may point into `out`.
void message_format(char *out, size_t size, const char *format, ...) PRINTF_LIKE(3, 4);
void message_format_list(char *out, size_t size, const char *format, va_list arguments)
    PRINTF_LIKE(3, 0);
