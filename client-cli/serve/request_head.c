// Listening on loopback does not keep out the web pages that the user's browser runs. Their
// requests name another site in Origin or Sec-Fetch-Site or, after DNS rebinding, in Host.

#include "client-cli/serve/request_head.h"

#include <arpa/inet.h>
#include <assert.h>
#include <ctype.h>
#include <stdio.h>
#include <strings.h>

enum { METHOD_BYTES_MAX = 32, HOST_SIZE = 256 };

static_assert(NAME_LIST_MAX + 4 <= ATTRIBUTES_MAX, "method, path, query and TTL fit too");

static const struct refusal MALFORMED = {400, "the method, the path or a header is not valid\n"};
static const struct refusal FOREIGN_HOST = {403, "this host name needs weir serve --allow-host\n"};
static const struct refusal FOREIGN_PAGE = {403, "other sites need weir serve --allow-origin\n"};
static const struct refusal LONG_TARGET = {414, "the path and query exceed 8 KiB\n"};
static const struct refusal LONG_HEAD = {431, "the headers exceed 128 lines or 16 KiB\n"};

bool name_list_has(const struct name_list *list, const char *name)
{
    for (size_t i = 0; i < list->count; i++) {
        if (strcasecmp(list->names[i], name) == 0) {
            return true;
        }
    }
    return false;
}

// libmicrohttpd accepts these headers, and may then take a part of the body for the next request.
static bool is_ambiguous(const struct request_head *head, const char *name, const char *value)
{
    bool is_encoding = strcasecmp(name, "Transfer-Encoding") == 0;
    if (is_encoding || strcasecmp(name, "Content-Length") == 0) {
        return (is_encoding ? strcasecmp(value, "chunked") != 0 : value[0] == '\0') ||
               request_head_find(head, "Transfer-Encoding")[0] ||
               request_head_find(head, "Content-Length")[0];
    }
    return !header_is_token(bytes_of_text(name)) ||
           (strcasecmp(name, "Host") == 0 && request_head_find(head, name)[0]);
}

void request_head_add(struct request_head *head, const char *name, const char *value)
{
    head->is_ambiguous |= head->fields_count >= HEAD_FIELDS_MAX || is_ambiguous(head, name, value);
    if (head->fields_count < HEAD_FIELDS_MAX) {
        head->fields[head->fields_count] = (struct header){name, value};
    }
    head->fields_count++;
    head->fields_bytes += strlen(name) + strlen(value);
}

const char *request_head_find(const struct request_head *head, const char *name)
{
    for (size_t i = 0; i < head->fields_count && i < HEAD_FIELDS_MAX; i++) {
        if (strcasecmp(head->fields[i].name, name) == 0) {
            return head->fields[i].value;
        }
    }
    return "";
}

static bool is_allowed(const struct name_list *list, const char *name)
{
    return name_list_has(list, name) || name_list_has(list, "*");
}

static bool is_own_host(const char *name, const struct gateway_options *options)
{
    struct in6_addr address;
    return name[0] == '\0' || strcasecmp(name, "localhost") == 0 ||
           strcasecmp(name, options->listen.host) == 0 || inet_pton(AF_INET, name, &address) == 1 ||
           inet_pton(AF_INET6, name, &address) == 1;
}

// Other sites may link only to a public name, because even a GET runs a worker.
static bool is_from_other_site(const struct request_head *head, bool is_public)
{
    const char *origin = request_head_find(head, "Origin");
    const char *site = request_head_find(head, "Sec-Fetch-Site");
    if (origin[0] && strcmp(site, "same-origin") != 0) {
        const char *rest = strstr(origin, "://");
        return !rest || strcasecmp(rest + strlen("://"), request_head_find(head, "Host")) != 0;
    }
    bool is_link = strcmp(head->method, "GET") == 0 &&
                   strcmp(request_head_find(head, "Sec-Fetch-Mode"), "navigate") == 0;
    return !(is_link && is_public) &&
           (strcmp(site, "cross-site") == 0 || strcmp(site, "same-site") == 0);
}

const struct refusal *request_head_check(const struct request_head *head,
                                         const struct gateway_options *options)
{
    if (strlen(head->target) > HEAD_TARGET_BYTES_MAX) {
        return &LONG_TARGET;
    }
    if (head->fields_count > HEAD_FIELDS_MAX || head->fields_bytes > HEAD_FIELDS_BYTES_MAX) {
        return &LONG_HEAD;
    }
    if (head->is_ambiguous || !header_is_token(bytes_of_text(head->method)) ||
        strlen(head->method) > METHOD_BYTES_MAX || strcmp(head->method, "CONNECT") == 0 ||
        (head->target[0] != '/' && strcmp(head->target, "*") != 0)) {
        return &MALFORMED;
    }
    char name[HOST_SIZE];
    const char *host = request_head_find(head, "Host");
    bool is_bracketed = host[0] == '[';
    host += is_bracketed;
    snprintf(name, sizeof name, "%.*s", (int)strcspn(host, is_bracketed ? "]" : ":"), host);
    bool is_public = is_allowed(&options->hosts, name);
    if (!is_public && !is_own_host(name, options)) {
        return &FOREIGN_HOST;
    }
    bool is_trusted = is_allowed(&options->origins, request_head_find(head, "Origin"));
    return !is_trusted && is_from_other_site(head, is_public) ? &FOREIGN_PAGE : NULL;
}

static struct weir_bytes bytes_between(const char *start, const char *end)
{
    return (struct weir_bytes){start, (size_t)(end - start)};
}

static void add_attribute(struct request_attributes *out, struct weir_bytes key,
                          struct weir_bytes value)
{
    out->list[out->count++] = (struct weir_attribute){key, value, weir_is_text(value)};
}

// Joins repeated headers, because `weir exec` has one variable for each key. Writes the key and the
// value at `key`, and returns their end.
static char *convert_header(const struct request_head *head, const char *name, char *key,
                            struct request_attributes *out)
{
    char *end = key;
    char *value = NULL;
    for (size_t i = 0; i < head->fields_count; i++) {
        if (strcasecmp(head->fields[i].name, name) != 0) {
            continue;
        }
        if (value) {
            end = mempcpy(end, strcasecmp(name, "cookie") == 0 ? "; " : ", ", 2);
        } else {
            end = mempcpy(end, HEADER_PREFIX, strlen(HEADER_PREFIX));
            for (const char *at = name; *at; at++) {
                *end++ = (char)tolower((uint8_t)*at);
            }
            value = end;
        }
        end = mempcpy(end, head->fields[i].value, strlen(head->fields[i].value));
    }
    if (value) {
        add_attribute(out, bytes_between(key, value), bytes_between(value, end));
    }
    return end;
}

void request_head_convert(const struct request_head *head, const struct name_list *headers,
                          struct request_attributes *out)
{
    assert(head->fields_count <= HEAD_FIELDS_MAX && head->fields_bytes <= HEAD_FIELDS_BYTES_MAX);
    const char *query = strchrnul(head->target, '?');
    out->count = 0;
    add_attribute(out, weir_text("method"), weir_text(head->method));
    add_attribute(out, weir_text("path"), bytes_between(head->target, query));
    if (query[0]) {
        add_attribute(out, weir_text("query"), weir_text(query + 1));
    }
    char *end = out->text;
    for (size_t i = 0; i < headers->count; i++) {
        end = convert_header(head, headers->names[i], end, out);
    }
}
