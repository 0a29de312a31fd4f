// Slips are few, so the names that were told are a list. When it is long enough the rest are
// likely to be meant, and nothing more is said.

#include "client-cli/produce/name_slips.h"

enum { TOLD_BYTES_MAX = 4096, ANSWER_TIMEOUT_MS = 1000 };

void name_slips_deinit(struct name_slips *slips)
{
    buffer_deinit(&slips->told);
}

// As a path is usually written: a slash in front of each part, and nowhere else; no spaces around.
static void clean(const char *name, char out[NAMESPACE_BYTES_MAX + 2])
{
    size_t length = 0;
    name += strspn(name, " ");
    while (*name) {
        size_t part = strcspn(name, "/");
        if (part > 0 && length + 1 + part <= NAMESPACE_BYTES_MAX + 1) {
            out[length++] = '/';
            memcpy(out + length, name, part);
            length += part;
        }
        name += part + (name[part] == '/');
    }
    while (length > 0 && out[length - 1] == ' ') {
        length--;
    }
    out[length] = '\0';
}

static bool is_told(const struct name_slips *slips, const char *name)
{
    size_t at = 0;
    while (at < slips->told.length && strcmp((const char *)slips->told.data + at, name) != 0) {
        at += strlen((const char *)slips->told.data + at) + 1;
    }
    return at < slips->told.length;
}

// False also if the node is slow, or the token may not read the namespace.
static bool has_events(struct weir *weir, const char *name)
{
    const struct weir_request_options options = {
        .size = sizeof options, .names = &name, .names_count = 1};
    const struct weir_result *result;
    const struct weir_event *event;
    uint64_t ticket = 0;
    return weir_last(weir, 1, &options, &ticket) == 0 &&
           weir_wait_result(weir, ticket, ANSWER_TIMEOUT_MS, &result) == 0 && result->err == 0 &&
           weir_result_event(result, &event) == 0;
}

bool name_slips_find(struct name_slips *slips, struct weir *weir, const char *name,
                     struct reason *text_out)
{
    char meant[NAMESPACE_BYTES_MAX + 2];
    clean(name, meant);
    bool is_pattern = strchr(name, '*');
    bool is_usual = strcmp(name, meant) == 0 || strcmp(name, "/") == 0;
    if ((!is_pattern && is_usual) || slips->told.length > TOLD_BYTES_MAX || is_told(slips, name) ||
        buffer_append(&slips->told, bytes_of(name, strlen(name) + 1)) != 0 ||
        has_events(weir, name)) {
        return false;
    }
    if (is_pattern) {
        reason_set(
            text_out, 0,
            "produce does not expand '*': these events go to a namespace called '%.100s', and "
            "consumers of the namespaces that match it will not see them",
            name);
    } else {
        reason_set(
            text_out, 0,
            "these events go to the namespace '%.80s': consumers of '%.80s' will not see them",
            name, meant[0] ? meant : "/");
    }
    return true;
}
