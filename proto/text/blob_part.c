// Any producer can write to a blob's namespace, so the attributes are checked like other input.

#include "proto/text/blob_part.h"

#include <stdio.h>

#include "proto/model/events/event.h"
#include "proto/text/parse.h"

static const size_t PREFIX_LENGTH = sizeof BLOB_PREFIX - 1;

void blob_name_format(const uint8_t digest[HMAC_LENGTH], char out[BLOB_NAME_SIZE])
{
    snprintf(out, BLOB_NAME_SIZE, BLOB_PREFIX);
    for (size_t i = 0; i < HMAC_LENGTH; i++) {
        snprintf(out + PREFIX_LENGTH + 2 * i, 3, "%02x", digest[i]);
    }
}

bool blob_is_name(struct bytes name)
{
    if (name.length != BLOB_NAME_SIZE - 1 || memcmp(name.data, BLOB_PREFIX, PREFIX_LENGTH) != 0) {
        return false;
    }
    for (size_t i = PREFIX_LENGTH; i < name.length; i++) {
        uint8_t digit = name.data[i];
        if ((digit < '0' || digit > '9') && (digit < 'a' || digit > 'f')) {
            return false;
        }
    }
    return true;
}

static bool find_value(struct bytes attributes, const char *key, struct bytes *value_out)
{
    struct attribute attribute;
    size_t count = 0;
    if (attributes.length == 0 || attributes_begin(&attributes, &count) != 0) {
        return false;
    }
    for (; count > 0 && attributes_next(&attributes, &attribute) == 0; count--) {
        if (bytes_equal(attribute.key, bytes_of_text(key))) {
            *value_out = attribute.value;
            return true;
        }
    }
    return false;
}

static bool find_number(struct bytes attributes, const char *key, uint64_t *number_out)
{
    char text[21] = "";
    struct bytes value;
    if (!find_value(attributes, key, &value) || value.length == 0 || value.length >= sizeof text) {
        return false;
    }
    memcpy(text, value.data, value.length);
    return parse_number(text, 0, INT64_MAX, number_out);
}

bool blob_part_read(struct bytes attributes, uint64_t number, size_t length,
                    struct blob_part *part_out)
{
    struct blob_part part;
    if (!find_number(attributes, BLOB_KEY_SIZE, &part.size) ||
        !find_number(attributes, BLOB_KEY_OFFSET, &part.offset) ||
        !find_number(attributes, BLOB_KEY_START, &part.start)) {
        return false;
    }
    struct bytes ignored;
    part.is_foreign = find_value(attributes, "copied-via", &ignored) ||
                      find_value(attributes, "original-id", &ignored);
    if (part.is_foreign && part.start > number) {
        part.start = 1;
    }
    if (part.start == 0 || part.start > number || part.offset + length > part.size) {
        return false;
    }
    *part_out = part;
    return true;
}
