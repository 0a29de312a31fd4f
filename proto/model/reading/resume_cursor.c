#include "proto/model/reading/resume_cursor.h"

#include "proto/base/base64.h"
#include "proto/model/removal/accounted.h"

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

int resume_cursor_cut(struct bytes text, struct bytes seals, struct buffer *out,
                      bool *was_covered_out)
{
    struct version_vector bound = {0};
    struct version_vector cursor = {0};
    struct buffer accounted = {0};
    int err = version_vector_parse(seals, &bound, NULL);
    if (err == 0) {
        err = resume_cursor_parse(text, &cursor, &accounted, NULL);
    }
    if (err == 0) {
        *was_covered_out = version_vector_includes(&bound, &cursor);
        version_vector_cut(&cursor, &bound);
        err = accounted_cut(&accounted, &bound);
    }
    if (err == 0 &&
        (resume_cursor_format(&cursor, buffer_bytes(&accounted), out) || buffer_reserve(out, 1))) {
        err = ERR_MEMORY;
    }
    if (err == 0) {
        out->data[out->length] = '\0';
    }
    buffer_deinit(&accounted);
    version_vector_deinit(&cursor);
    version_vector_deinit(&bound);
    return err;
}
