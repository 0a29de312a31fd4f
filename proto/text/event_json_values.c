// The line is copied from value to value. Every number in the place of data or of an attribute is
// replaced too, so a number that jansson finds there is always an index.

#include "proto/text/event_json_values.h"

#include <assert.h>
#include <strings.h>

#include "proto/text/json.h"
#include "proto/text/json_scan.h"

struct value_search {
    struct event_json_values *found;
    const uint8_t *copied_until;
    struct buffer name; // of the current member, unescaped and ended by NUL
};

static int copy_until(struct value_search *search, const uint8_t *end)
{
    return buffer_append(&search->found->line,
                         bytes_of(search->copied_until, (size_t)(end - search->copied_until)));
}

static int replace_value(struct value_search *search, struct bytes value)
{
    struct event_json_values *found = search->found;
    if (found->count == sizeof found->values / sizeof found->values[0]) {
        return ERR_LIMIT;
    }
    if (copy_until(search, value.data) != 0 ||
        json_append_number(&found->line, found->count) != 0) {
        return ERR_MEMORY;
    }
    found->values[found->count++] = value;
    search->copied_until = value.data + value.length;
    return 0;
}

// A name that is too long for a known key, or invalid, becomes empty.
static int read_name(struct value_search *search, struct bytes quoted)
{
    enum { QUOTED_LENGTH_MAX = 64 }; // "attributes" with every letter escaped
    buffer_clear(&search->name);
    if (quoted.length <= QUOTED_LENGTH_MAX &&
        json_append_unescaped(&search->name, quoted) == ERR_MEMORY) {
        return ERR_MEMORY;
    }
    return buffer_append(&search->name, bytes_of("", 1));
}

static int replace_attribute_value(struct value_search *search, struct bytes value)
{
    if (value.data[0] != '{') {
        return value.data[0] == '"' ? 0 : replace_value(search, value);
    }
    struct json_items members = json_items_begin(value);
    struct bytes name;
    struct bytes member;
    if (!json_items_next(&members, &name, &member) || member.data[0] != '"' ||
        members.rest.length > 0) {
        return replace_value(search, value);
    }
    if (read_name(search, name) != 0) {
        return ERR_MEMORY;
    }
    bool is_base64 = bytes_equal(buffer_bytes(&search->name), bytes_of("base64", sizeof "base64"));
    return is_base64 ? 0 : replace_value(search, value);
}

// A list holds the values of a repeated attribute.
static int replace_in_list(struct value_search *search, struct bytes list)
{
    struct json_items elements = json_items_begin(list);
    struct bytes name;
    struct bytes value;
    int err = 0;
    while (err == 0 && json_items_next(&elements, &name, &value)) {
        err = replace_attribute_value(search, value);
    }
    return err;
}

static int replace_in_attributes(struct value_search *search, struct bytes attributes)
{
    struct json_items members = json_items_begin(attributes);
    struct bytes name;
    struct bytes value;
    int err = 0;
    while (err == 0 && json_items_next(&members, &name, &value)) {
        err = value.data[0] == '[' ? replace_in_list(search, value)
                                   : replace_attribute_value(search, value);
    }
    return err;
}

static int replace_in_member(struct value_search *search, struct bytes name, struct bytes value)
{
    if (value.data[0] == '"' || value.data[0] == 'n') {
        return 0;
    }
    if (read_name(search, name) != 0) {
        return ERR_MEMORY;
    }
    const char *key = (const char *)search->name.data;
    if (strcasecmp(key, "data") == 0) {
        return replace_value(search, value);
    }
    bool is_attributes = strcasecmp(key, "attributes") == 0 && value.data[0] == '{';
    return is_attributes ? replace_in_attributes(search, value) : 0;
}

int event_json_values_find(struct event_json_values *values, struct bytes object)
{
    assert(values->count == 0 && object.data[0] == '{');
    struct value_search search = {.found = values, .copied_until = object.data};
    struct json_items members = json_items_begin(object);
    struct bytes name;
    struct bytes value;
    int err = 0;
    while (err == 0 && json_items_next(&members, &name, &value)) {
        err = replace_in_member(&search, name, value);
    }
    buffer_deinit(&search.name);
    if (err != 0 || values->count == 0) {
        return err;
    }
    return copy_until(&search, object.data + object.length);
}
