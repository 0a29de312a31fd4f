// jansson needs many times the memory of the text, so the text's length is limited.

#include "proto/text/json_members.h"

#include <jansson.h>
#include <stdio.h>

static int visit_value(const char *name, json_t *value, json_member_found *found, void *context,
                       struct reason *reason)
{
    char digits[24];
    struct bytes text;
    if (json_is_string(value)) {
        text = bytes_of(json_string_value(value), json_string_length(value));
    } else if (json_is_integer(value)) {
        (void)snprintf(digits, sizeof digits, "%" JSON_INTEGER_FORMAT, json_integer_value(value));
        text = bytes_of_text(digits);
    } else if (json_is_boolean(value)) {
        text = bytes_of_text(json_is_true(value) ? "true" : "false");
    } else {
        return reason_set(reason, ERR_INVALID,
                          "%.100s must be a string, a whole number, true or false, or a list of "
                          "these",
                          name);
    }
    return found(context, bytes_of_text(name), text);
}

static int visit_object(json_t *object, bool tells_nulls, json_member_found *found, void *context,
                        struct reason *reason)
{
    const char *name;
    json_t *value;
    json_object_foreach(object, name, value)
    {
        bool is_list = json_is_array(value);
        size_t count = is_list ? json_array_size(value) : !json_is_null(value);
        int result = 0;
        if (count == 0 && tells_nulls) {
            result = found(context, bytes_of_text(name), (struct bytes){0});
        }
        for (size_t i = 0; result == 0 && i < count; i++) {
            result = visit_value(name, is_list ? json_array_get(value, i) : value, found, context,
                                 reason);
        }
        if (result != 0) {
            return result;
        }
    }
    return 0;
}

static int read_members(struct bytes text, bool tells_nulls, json_member_found *found,
                        void *context, struct reason *reason)
{
    json_error_t error;
    if (text.length > JSON_MEMBERS_BYTES_MAX) {
        return reason_set(reason, ERR_LIMIT, "the JSON has %zu bytes, the maximum is %d",
                          text.length, JSON_MEMBERS_BYTES_MAX);
    }
    json_t *object =
        json_loadb((const char *)text.data, text.length, JSON_REJECT_DUPLICATES, &error);
    if (!object && json_error_code(&error) == json_error_out_of_memory) {
        return ERR_MEMORY;
    }
    int result = json_is_object(object) ? visit_object(object, tells_nulls, found, context, reason)
                                        : reason_set(reason, ERR_INVALID, "not a JSON object%s%s",
                                                     object ? "" : ": ", object ? "" : error.text);
    json_decref(object);
    return result;
}

int json_members_read(struct bytes text, json_member_found *found, void *context,
                      struct reason *reason)
{
    return read_members(text, false, found, context, reason);
}

int json_members_read_with_nulls(struct bytes text, json_member_found *found, void *context,
                                 struct reason *reason)
{
    return read_members(text, true, found, context, reason);
}

bool json_has_more_values(struct bytes text, size_t max)
{
    bool is_in_string = false;
    size_t count = 0;
    for (size_t i = 0; text.length > max && i < text.length && count <= max; i++) {
        uint8_t byte = text.data[i];
        if (byte == '"') {
            is_in_string = !is_in_string;
        } else if (is_in_string) {
            i += byte == '\\';
        } else {
            count += byte == ',' || byte == '[' || byte == '{';
        }
    }
    return count > max;
}
