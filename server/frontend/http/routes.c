// Everything that can be asked for over HTTP.

#include "server/frontend/http/routes.h"

// A path that ends with a slash stands for whatever begins so.
static const struct http_route routes[] = {
    {"/events", HTTP_VERB_POST, http_produce, http_produce_take, NULL, http_produce_end},
    {"/events/", HTTP_VERB_POST, http_produce, http_produce_take, NULL, http_produce_end},
    {"/events", HTTP_VERB_GET, http_read, http_stream_take, http_stream_make_more, http_stream_end,
     true},
    {"/events/", HTTP_VERB_GET, http_read, http_stream_take, http_stream_make_more, http_stream_end,
     true},
    {"/event/", HTTP_VERB_GET, http_event, http_event_take, http_event_make_more, http_event_end,
     true},
    {"/events", HTTP_VERB_DELETE, http_remove_events, http_remove_take},
    {"/events/", HTTP_VERB_DELETE, http_remove_events, http_remove_take},
    {"/event/", HTTP_VERB_DELETE, http_remove_event, http_remove_take},
    {"/namespaces", HTTP_VERB_GET, http_namespaces, http_namespaces_take, NULL, http_namespaces_end,
     true},
    {"/status", HTTP_VERB_GET, http_status, http_status_take},
    {"/cluster", HTTP_VERB_GET, http_cluster, http_cluster_take},
    {"/livez", HTTP_VERB_GET, http_alive},
    {"/readyz", HTTP_VERB_GET, http_ready},
};

const struct http_route *http_route_find(enum http_verb verb, struct bytes path,
                                         struct bytes *rest_out)
{
    for (size_t i = 0; i < sizeof routes / sizeof *routes; i++) {
        const struct http_route *route = &routes[i];
        size_t length = strlen(route->path);
        bool is_open = route->path[length - 1] == '/';
        if (route->verb == (verb == HTTP_VERB_HEAD ? HTTP_VERB_GET : verb) &&
            (is_open ? path.length >= length : path.length == length) &&
            memcmp(path.data, route->path, length) == 0) {
            *rest_out = bytes_of(is_open ? path.data + length : NULL, path.length - length);
            return route;
        }
    }
    return NULL;
}

const char *http_route_verbs(struct bytes path)
{
    struct bytes rest;
    bool has_get = http_route_find(HTTP_VERB_GET, path, &rest) != NULL;
    bool has_post = http_route_find(HTTP_VERB_POST, path, &rest) != NULL;
    bool has_delete = http_route_find(HTTP_VERB_DELETE, path, &rest) != NULL;
    if (!has_get) {
        return NULL;
    }
    // Every path that takes POST takes DELETE too, and every path takes GET.
    return has_post ? "GET, HEAD, POST, DELETE" : has_delete ? "GET, HEAD, DELETE" : "GET, HEAD";
}
