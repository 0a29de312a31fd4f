// The head of an HTTP request: whether it is accepted, and the attributes that it becomes.
#pragma once

#include "client-cli/serve/options.h"
#include "client-cli/serve/response.h"

enum { HEAD_FIELDS_MAX = 128, HEAD_TARGET_BYTES_MAX = 8192, HEAD_FIELDS_BYTES_MAX = 16 * 1024 };

// Views of the request.
struct request_head {
    const char *method;
    const char *target; // as it was sent
    struct header fields[HEAD_FIELDS_MAX];
    size_t fields_count; // also counts the fields that did not fit
    size_t fields_bytes;
    bool is_ambiguous; // a proxy could see another host, or another end of the body
};

struct request_attributes {
    struct weir_attribute list[ATTRIBUTES_MAX];
    size_t count;
    char text[HEAD_FIELDS_BYTES_MAX + HEAD_FIELDS_MAX * sizeof HEADER_PREFIX];
};

bool name_list_has(const struct name_list *list, const char *name);

// Adds a header, without copying it.
void request_head_add(struct request_head *head, const char *name, const char *value);

// Returns the value of the first header with this name, or "".
const char *request_head_find(const struct request_head *head, const char *name);

// Returns NULL if the request may become an event.
const struct refusal *request_head_check(const struct request_head *head,
                                         const struct gateway_options *options);

// Converts a head that has passed the check. The attributes point into the request and into `out`.
void request_head_convert(const struct request_head *head, const struct name_list *headers,
                          struct request_attributes *out);
