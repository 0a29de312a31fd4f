// Formatted text is written straight into the buffer: a second time if the room was too small.

#include "proto/text/json_writer.h"

#include <stdarg.h>
#include <stdio.h>

#include "proto/model/events/namespace.h"

void json_write_format(struct json_writer *to, const char *format, ...)
{
    struct buffer *out = to->out;
    size_t room = 1;
    while (to->err == 0) {
        to->err = buffer_reserve(out, room);
        if (to->err != 0) {
            return;
        }
        room = out->capacity - out->length;
        va_list arguments;
        va_start(arguments, format);
        int length = vsnprintf((char *)out->data + out->length, room, format, arguments);
        va_end(arguments);
        if (length < 0) {
            to->err = ERR_INVALID;
            return;
        }
        if ((size_t)length < room) {
            out->length += (size_t)length;
            return;
        }
        room = (size_t)length + 1;
    }
}

void json_write_string(struct json_writer *to, struct bytes text)
{
    if (to->err == 0) {
        to->err = utf8_is_valid(text) ? json_append_string(to->out, text) : ERR_INVALID;
    }
}

void json_write_field(struct json_writer *to, const char *key, struct bytes text)
{
    json_write(to, key);
    json_write_string(to, text);
}
