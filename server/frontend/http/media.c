#include "server/frontend/http/media.h"

#include "server/frontend/http/target.h"

static struct bytes type_name(struct bytes value)
{
    struct bytes name;
    (void)http_take_until(&value, ';', &name);
    return http_trim(name);
}

bool http_type_is(struct bytes value, const char *type)
{
    return http_name_is(type_name(value), type);
}

bool http_type_is_json(struct bytes value)
{
    struct bytes name = type_name(value);
    size_t length = strlen("+json");
    if (name.length < length) {
        return false;
    }
    struct bytes end = bytes_of(name.data + name.length - length, length);
    return http_name_is(end, "/json") || http_name_is(end, "+json");
}

// Returns whether an entry of Accept has the weight 0, which means "not acceptable".
static bool has_zero_weight(struct bytes entry)
{
    static const char zero[] = "0.000";
    struct bytes parameter;
    struct bytes name;
    while (entry.length > 0) {
        (void)http_take_until(&entry, ';', &parameter);
        if (http_take_until(&parameter, '=', &name) && http_name_is(http_trim(name), "q")) {
            struct bytes weight = http_trim(parameter);
            return weight.length > 0 && weight.length <= strlen(zero) &&
                   memcmp(weight.data, zero, weight.length) == 0;
        }
    }
    return false;
}

bool http_accepts(const struct http_head *head, const char *type)
{
    struct bytes rest = http_header_find(head, "accept");
    struct bytes one;
    bool is_found = false;
    while (rest.length > 0 && !is_found) {
        (void)http_take_until(&rest, ',', &one);
        is_found = http_type_is(one, type) && !has_zero_weight(one);
    }
    return is_found;
}

void http_append_unquoted(struct bytes value, struct buffer *out)
{
    bool is_quoted = false;
    for (size_t i = 0; i < value.length; i++) {
        if (value.data[i] == '"') {
            is_quoted = !is_quoted;
            continue;
        }
        i += is_quoted && value.data[i] == '\\' && i + 1 < value.length;
        out->data[out->length++] = value.data[i];
    }
}
