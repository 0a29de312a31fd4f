// jansson recurses, and its own limit is 2,048 levels. So a scan checks the depth first.

#include "proto/login/strict_json.h"

#include "proto/text/json_scan.h"

static const char *fault_of(const json_error_t *error)
{
    enum json_error_code code = json_error_code(error);
    if (code == json_error_duplicate_key) {
        return "has a name twice";
    }
    if (code == json_error_null_character || code == json_error_null_byte_in_key) {
        return "has a NUL character";
    }
    return code == json_error_numeric_overflow ? "has a number that is too large"
                                               : "is not valid JSON";
}

int strict_json_parse(struct bytes text, const char *what, json_t **object_out,
                      struct reason *reason)
{
    struct bytes rest = text;
    struct bytes value;
    struct json_traits traits;
    if (!json_take_value_with_traits(&rest, &value, &traits) || rest.length > 0 ||
        value.data[0] != '{') {
        return reason_set(reason, ERR_INVALID, "%s is not a JSON object", what);
    }
    if (traits.depth > STRICT_JSON_DEPTH_MAX) {
        return reason_set(reason, ERR_INVALID, "%s is nested more than %d levels deep", what,
                          STRICT_JSON_DEPTH_MAX);
    }
    json_error_t error = {0};
    json_t *object =
        json_loadb((const char *)value.data, value.length, JSON_REJECT_DUPLICATES, &error);
    if (object != NULL) {
        *object_out = object;
        return 0;
    }
    // jansson leaves the error empty for most failed allocations.
    if (error.text[0] == '\0' || json_error_code(&error) == json_error_out_of_memory) {
        return reason_set(reason, ERR_MEMORY, "out of memory");
    }
    return reason_set(reason, ERR_INVALID, "%s %s", what, fault_of(&error));
}

struct bytes strict_json_text(const json_t *value)
{
    return json_is_string(value) ? bytes_of(json_string_value(value), json_string_length(value))
                                 : bytes_of_text("");
}

bool strict_json_is(const json_t *value, struct bytes text)
{
    return json_is_string(value) && bytes_equal(strict_json_text(value), text);
}

bool strict_json_lists(const json_t *value, struct bytes text)
{
    for (size_t i = 0; i < json_array_size(value); i++) {
        if (strict_json_is(json_array_get(value, i), text)) {
            return true;
        }
    }
    return false;
}
