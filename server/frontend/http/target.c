#include "server/frontend/http/target.h"

#include "server/frontend/http/parser.h"

void http_target_deinit(struct http_target *target)
{
    buffer_deinit(&target->text);
    buffer_deinit(&target->body_text);
}

int http_hex_digit(uint8_t byte)
{
    if (byte >= '0' && byte <= '9') {
        return byte - '0';
    }
    uint8_t low = byte | 0x20;
    return low >= 'a' && low <= 'f' ? low - 'a' + 10 : -1;
}

int http_percent_decode(struct bytes text, bool plus_is_blank, struct buffer *out)
{
    int err = buffer_reserve(out, text.length);
    if (err != 0) {
        return err;
    }
    for (size_t i = 0; i < text.length; i++) {
        uint8_t byte = text.data[i];
        if (byte == '%') {
            int high = i + 2 < text.length ? http_hex_digit(text.data[i + 1]) : -1;
            int low = high < 0 ? -1 : http_hex_digit(text.data[i + 2]);
            if (low < 0) {
                return ERR_INVALID;
            }
            byte = (uint8_t)(high << 4 | low);
            i += 2;
        } else if (byte == '+' && plus_is_blank) {
            byte = ' ';
        }
        out->data[out->length++] = byte;
    }
    return 0;
}

bool http_take_until(struct bytes *rest, uint8_t end, struct bytes *part_out)
{
    const uint8_t *at = rest->length > 0 ? memchr(rest->data, end, rest->length) : NULL;
    if (at == NULL) {
        *part_out = *rest;
        *rest = (struct bytes){0};
        return false;
    }
    size_t length = (size_t)(at - rest->data);
    *part_out = bytes_of(rest->data, length);
    *rest = bytes_of(at + 1, rest->length - length - 1);
    return true;
}

// The buffer has room for all that is decoded, so views into it stay.
static int decode_part(struct http_target *target, struct bytes text, struct bytes *out,
                       struct reason *reason)
{
    size_t before = target->text.length;
    if (http_percent_decode(text, true, &target->text) != 0) {
        return reason_set(reason, ERR_INVALID, "a %% in the parameters has no two hex digits");
    }
    *out = bytes_of(target->text.data + before, target->text.length - before);
    return 0;
}

// Proxies are asked for "http://db1:3000/events", and a server must understand that, too.
static int take_host(struct bytes *text, struct bytes *host_out)
{
    struct bytes rest = *text;
    struct bytes scheme;
    size_t end = strlen("//");
    *host_out = (struct bytes){0};
    if (text->length > 0 && *text->data == '/') {
        return 0;
    }
    (void)http_take_until(&rest, ':', &scheme);
    if ((!http_name_is(scheme, "http") && !http_name_is(scheme, "https")) || rest.length <= end ||
        memcmp(rest.data, "//", end) != 0) {
        return ERR_INVALID;
    }
    while (end < rest.length && rest.data[end] != '/' && rest.data[end] != '?') {
        end++;
    }
    *host_out = bytes_of(rest.data + 2, end - 2);
    *text = bytes_of(rest.data + end, rest.length - end);
    // What stands before an @ is a user's name, and could be taken for the host.
    return end > 2 && memchr(host_out->data, '@', end - 2) == NULL ? 0 : ERR_INVALID;
}

int http_target_read(struct bytes text, struct http_target *target, struct reason *reason)
{
    struct bytes part;
    buffer_clear(&target->text);
    target->parameters_count = 0;
    if (take_host(&text, &target->host) != 0) {
        return reason_set(reason, ERR_INVALID, "the target is not a path");
    }
    (void)http_take_until(&text, '?', &target->raw_path);
    int err = buffer_reserve(&target->text, text.length + 1);
    while (err == 0 && text.length > 0) {
        struct bytes name;
        (void)http_take_until(&text, '&', &part);
        if (part.length == 0) {
            continue;
        }
        if (target->parameters_count == HTTP_PARAMETERS_MAX) {
            return reason_set(reason, ERR_LIMIT, "more than %d parameters", HTTP_PARAMETERS_MAX);
        }
        struct http_parameter *parameter = &target->parameters[target->parameters_count++];
        *parameter = (struct http_parameter){0};
        bool has_value = http_take_until(&part, '=', &name);
        err = decode_part(target, name, &parameter->name, reason);
        if (err == 0 && has_value) {
            err = decode_part(target, part, &parameter->value, reason);
        }
    }
    return err;
}

static bool is_dots(const uint8_t *segment, size_t length)
{
    return length <= 2 && memcmp(segment, "..", length) == 0;
}

int http_path_name(struct bytes path, struct buffer *out, struct reason *reason)
{
    size_t before = out->length;
    int err = buffer_append(out, bytes_of("/", 1));
    bool is_more = true;
    while (err == 0 && is_more) {
        struct bytes segment;
        is_more = http_take_until(&path, '/', &segment);
        size_t begin = out->length;
        err = http_percent_decode(segment, false, out);
        size_t length = out->length - begin;
        if (err == ERR_INVALID) {
            return reason_set(reason, err, "a %% in the path has no two hex digits");
        }
        if (err == 0 && length == 0 && !is_more) {
            out->length = before;
            return reason_set(reason, ERR_INVALID, "the path ends with a slash: remove it");
        }
        if (err == 0 && (is_dots(out->data + begin, length) ||
                         memchr(out->data + begin, '/', length) != NULL)) {
            out->length = before;
            return reason_set(reason, ERR_INVALID,
                              "a path has no empty segments, no '.' or '..', and no %%2F: name "
                              "the namespace in the parameter ?namespace= instead");
        }
        if (err == 0 && is_more) {
            err = buffer_append(out, bytes_of("/", 1));
        }
    }
    return err;
}
