#include "proto/model/resume_cursor.h"

#include "proto/base/base64.h"
#include "proto/model/accounted.h"

int resume_cursor_format(const struct version_vector *cursor, struct bytes accounted,
                         struct buffer *out)
{
    int err = version_vector_format(cursor, out);
    if (err || accounted.length == 0) {
        return err;
    }
    if (buffer_reserve(out, 1 + (accounted.length + 2) / 3 * 4)) {
        return ERR_MEMORY;
    }
    out->data[out->length++] = RESUME_CURSOR_SEPARATOR;
    out->length = (size_t)(base64_put(BASE64_URL, accounted, out->data + out->length) - out->data);
    return 0;
}

int resume_cursor_parse(struct bytes text, struct version_vector *cursor, struct buffer *accounted,
                        struct reason *reason)
{
    const uint8_t *separator =
        text.length > 0 ? memchr(text.data, RESUME_CURSOR_SEPARATOR, text.length) : NULL;
    size_t length = separator ? (size_t)(separator - text.data) : text.length;
    int err = version_vector_parse(bytes_of(text.data, length), cursor, reason);
    if (err || !separator) {
        return err;
    }
    struct buffer decoded = {0};
    err = base64_decode(BASE64_URL, bytes_of(separator + 1, text.length - length - 1), &decoded);
    if (err == 0 && !accounted_is_well_formed(buffer_bytes(&decoded))) {
        err = ERR_INVALID;
    }
    if (err == 0 && accounted) {
        err = buffer_append(accounted, buffer_bytes(&decoded));
    }
    buffer_deinit(&decoded);
    return err == ERR_INVALID ? reason_set(reason, err, "the part after '~' is cut off or changed")
                              : err;
}
