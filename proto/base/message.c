// Only a message that does not fit is formatted a second time, on the heap, to get its end.

#include "proto/base/message.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#include "proto/base/utf8.h"

static const char GAP[] = "...";

// `out` has the start of the message. `whole` is all of it, or NULL.
static void replace_middle(char *out, size_t size, const char *whole, size_t length)
{
    size_t room = size - sizeof GAP;
    size_t tail = whole ? room / 2 : 0;
    size_t head = room - tail;
    while (head > 0 && utf8_is_continuation((uint8_t)out[head])) {
        head--;
    }
    while (tail > 0 && utf8_is_continuation((uint8_t)whole[length - tail])) {
        tail--;
    }
    snprintf(out + head, size - head, "%s%s", GAP, whole ? whole + length - tail : "");
}

void message_format_list(char *out, size_t size, const char *format, va_list arguments)
{
    assert(out && format && size >= MESSAGE_SIZE_MIN);
    va_list again;
    va_copy(again, arguments);
    int written = vsnprintf(out, size, format, arguments);
    if (written < 0) {
        out[0] = '\0';
    } else if ((size_t)written >= size) {
        size_t length = (size_t)written;
        char *whole = malloc(length + 1);
        if (whole) {
            vsnprintf(whole, length + 1, format, again);
        }
        replace_middle(out, size, whole, length);
        free(whole);
    }
    va_end(again);
}

void message_format(char *out, size_t size, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    message_format_list(out, size, format, arguments);
    va_end(arguments);
}
