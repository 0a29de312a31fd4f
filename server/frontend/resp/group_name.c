// Each pair of group and key has exactly one encoding. Text in UTF-8 stays readable.

#include "server/frontend/resp/group_name.h"

#include "proto/model/events/namespace.h"

static const char HEX_DIGITS[16] = {'0', '1', '2', '3', '4', '5', '6', '7',
                                    '8', '9', 'A', 'B', 'C', 'D', 'E', 'F'};

static bool append_byte(struct group_name *name, uint8_t byte)
{
    if (name->length == sizeof name->text) {
        return false;
    }
    name->text[name->length++] = byte;
    return true;
}

static bool append_escape(struct group_name *name, uint8_t byte)
{
    return append_byte(name, '%') && append_byte(name, (uint8_t)HEX_DIGITS[byte >> 4]) &&
           append_byte(name, (uint8_t)HEX_DIGITS[byte & 15]);
}

static bool append_encoded(struct group_name *name, struct bytes text)
{
    bool is_readable = namespace_validate(text, NULL) == 0;
    for (size_t i = 0; i < text.length; i++) {
        uint8_t byte = text.data[i];
        bool is_reserved =
            byte == '%' || byte == '@' || byte == '/' || (byte == '.' && name->length == 0);
        bool is_escaped = is_reserved || (!is_readable && (byte < ' ' || byte > '~'));
        if (!(is_escaped ? append_escape(name, byte) : append_byte(name, byte))) {
            return false;
        }
    }
    return true;
}

bool group_name_encode(struct bytes key, struct bytes group, struct group_name *name_out)
{
    name_out->length = 0;
    return append_encoded(name_out, group) && append_byte(name_out, '@') &&
           append_encoded(name_out, key);
}

// Any other character gives some value, and the comparison in group_name_decode then fails.
static uint8_t hex_value(uint8_t digit)
{
    return (uint8_t)(digit <= '9' ? digit - '0' : digit - 'A' + 10);
}

bool group_name_decode(struct bytes key, struct bytes subscription, struct group_name *group_out)
{
    const uint8_t *text = subscription.data;
    group_out->length = 0;
    for (size_t i = 0; i < subscription.length && text[i] != '@'; i++) {
        uint8_t byte = text[i];
        if (byte == '%' && i + 2 < subscription.length) {
            byte = (uint8_t)(hex_value(text[i + 1]) << 4 | hex_value(text[i + 2]));
            i += 2;
        }
        if (!append_byte(group_out, byte)) {
            return false;
        }
    }
    struct group_name again;
    return group_name_encode(key, group_name_bytes(group_out), &again) &&
           bytes_equal(group_name_bytes(&again), subscription);
}
