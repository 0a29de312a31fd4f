// Everything that can be asked for over HTTP.

#include "server/frontend/http/routes.h"

#include <stdio.h>

// A path that ends with a slash stands for whatever begins so.
static const struct http_route routes[] = {
    {"/events", HTTP_VERB_POST, http_produce, http_produce_take, NULL, http_produce_end},
    {"/events/", HTTP_VERB_POST, http_produce, http_produce_take, NULL, http_produce_end},
    {"/transactions", HTTP_VERB_POST, http_transact, http_transact_take, NULL, http_transact_end},
    {"/events", HTTP_VERB_GET, http_read, http_stream_take, http_stream_make_more, http_stream_end,
     true},
    {"/events/", HTTP_VERB_GET, http_read, http_stream_take, http_stream_make_more, http_stream_end,
     true},
    {"/event/", HTTP_VERB_GET, http_event, http_event_take, http_event_make_more, http_event_end,
     true},
    {"/events", HTTP_VERB_DELETE, http_remove_events, http_remove_take, NULL, http_remove_end,
     .is_act = true},
    {"/events/", HTTP_VERB_DELETE, http_remove_events, http_remove_take, NULL, http_remove_end,
     .is_act = true},
    {"/event/", HTTP_VERB_DELETE, http_remove_event, http_remove_take, NULL, http_remove_end,
     .is_act = true},
    {"/erasures/", HTTP_VERB_POST, http_erase, http_erase_take, .is_act = true},
    {"/timers", HTTP_VERB_GET, http_timers_list, http_timers_take, http_timers_make_more,
     http_timers_end, true},
    {"/timers/", HTTP_VERB_GET, http_timer_show, http_timers_take, http_timers_make_more,
     http_timers_end, true},
    {"/timers/", HTTP_VERB_DELETE, http_timer_cancel, http_timer_cancel_take, NULL,
     http_timers_end},
    {"/namespaces", HTTP_VERB_GET, http_namespaces, http_namespaces_take, NULL, http_namespaces_end,
     true},
    {"/namespaces/total", HTTP_VERB_GET, http_namespace_total, http_namespace_total_take, NULL,
     http_namespace_total_end, true},
    {"/subscriptions", HTTP_VERB_GET, http_subscriptions_list, http_subscriptions_take, NULL,
     http_subscriptions_end},
    {"/subscriptions/", HTTP_VERB_GET, http_subscription_show, http_subscriptions_take, NULL,
     http_subscriptions_end, .suffix = ""},
    {"/subscriptions/", HTTP_VERB_PUT, http_subscription_create, http_subscriptions_take, NULL,
     http_subscriptions_end, .suffix = "", .is_act = true},
    {"/subscriptions/", HTTP_VERB_PATCH, http_subscription_tune, http_subscriptions_take, NULL,
     http_subscriptions_end, .suffix = "", .is_act = true},
    {"/subscriptions/", HTTP_VERB_DELETE, http_subscription_delete, http_subscriptions_take, NULL,
     http_subscriptions_end, .suffix = "", .is_act = true},
    {"/subscriptions/", HTTP_VERB_POST, http_subscription_reset, http_subscriptions_take, NULL,
     http_subscriptions_end, .suffix = "/reset", .is_act = true},
    {"/subscriptions/", HTTP_VERB_POST, http_retry, http_retry_take, .suffix = "/retry",
     .is_act = true},
    {"/subscriptions/", HTTP_VERB_POST, http_discard, http_discard_take, .suffix = "/discard",
     .is_act = true},
    {"/subscriptions/", HTTP_VERB_POST, http_replay, http_replay_take, NULL, http_replay_end,
     .suffix = "/replay"},
    {"/subscriptions/", HTTP_VERB_POST, http_next, http_next_take, http_next_make_more,
     http_next_end, .suffix = "/next"},
    {"/subscriptions/", HTTP_VERB_POST, http_ack, http_settle_take, NULL, http_settle_end,
     .suffix = "/ack"},
    {"/subscriptions/", HTTP_VERB_POST, http_nack, http_settle_take, NULL, http_settle_end,
     .suffix = "/nack"},
    {"/subscriptions/", HTTP_VERB_POST, http_park, http_settle_take, NULL, http_settle_end,
     .suffix = "/park"},
    {"/subscriptions/", HTTP_VERB_POST, http_extend, http_settle_take, NULL, http_settle_end,
     .suffix = "/extend"},
    {"/subscriptions/", HTTP_VERB_POST, http_return, http_settle_take, NULL, http_settle_end,
     .suffix = "/return"},
    {"/followers", HTTP_VERB_GET, http_followers, http_followers_take, NULL, http_followers_end},
    {"/followers/", HTTP_VERB_POST, http_follower_report, http_follower_report_take,
     .suffix = "/report"},
    {"/retention", HTTP_VERB_GET, http_retention, http_retention_take},
    {"/retention", HTTP_VERB_PUT, http_policy_set, http_policy_take, .is_act = true},
    {"/retention", HTTP_VERB_DELETE, http_policy_delete, http_policy_take, .is_act = true},
    {"/tokens", HTTP_VERB_GET, http_tokens, http_tokens_take, NULL, http_tokens_end},
    {"/tokens/", HTTP_VERB_POST, http_token_add, http_token_take, .suffix = "", .is_act = true},
    {"/tokens/", HTTP_VERB_DELETE, http_token_remove, http_token_take, .suffix = "",
     .is_act = true},
    {"/tokens/", HTTP_VERB_PUT, http_token_set_rights, http_token_take, .suffix = "/rights",
     .is_act = true},
    {"/tokens/", HTTP_VERB_PUT, http_token_set_expiry, http_token_take, .suffix = "/expiry",
     .is_act = true},
    {"/tokens/", HTTP_VERB_PUT, http_token_set_limit, http_token_take, .suffix = "/connections",
     .is_act = true},
    {"/logins", HTTP_VERB_GET, http_logins, http_logins_take},
    {"/clients", HTTP_VERB_GET, http_clients, http_clients_take},
    {"/status", HTTP_VERB_GET, http_status, http_status_take},
    {"/cluster", HTTP_VERB_GET, http_cluster, http_cluster_take},
    {"/metrics", HTTP_VERB_GET, http_metrics, http_metrics_take, http_metrics_make_more,
     http_metrics_end, .expire = http_metrics_begin},
    {"/", HTTP_VERB_GET, http_console},
    {"/console/", HTTP_VERB_GET, http_console},
    {"/openapi.json", HTTP_VERB_GET, http_console},
    {"/livez", HTTP_VERB_GET, http_alive},
    {"/readyz", HTTP_VERB_GET, http_ready},
};

// Returns whether the route takes the path, and sets the part that the route leaves open.
static bool route_matches(const struct http_route *route, struct bytes path, struct bytes *rest_out)
{
    size_t length = strlen(route->path);
    bool is_open = route->path[length - 1] == '/' && length > 1;
    if ((is_open ? path.length < length : path.length != length) ||
        memcmp(path.data, route->path, length) != 0) {
        return false;
    }
    struct bytes rest = bytes_of(is_open ? path.data + length : NULL, path.length - length);
    if (route->suffix == NULL) {
        *rest_out = rest;
        return true;
    }
    const uint8_t *slash = memchr(rest.data, '/', rest.length);
    size_t segment = slash != NULL ? (size_t)(slash - rest.data) : rest.length;
    *rest_out = bytes_of(rest.data, segment);
    return bytes_are(bytes_of(rest.data + segment, rest.length - segment), route->suffix);
}

const struct http_route *http_route_find(enum http_verb verb, struct bytes path,
                                         struct bytes *rest_out)
{
    for (size_t i = 0; i < sizeof routes / sizeof *routes; i++) {
        const struct http_route *route = &routes[i];
        if (route->verb == (verb == HTTP_VERB_HEAD ? HTTP_VERB_GET : verb) &&
            route_matches(route, path, rest_out)) {
            return route;
        }
    }
    return NULL;
}

bool http_route_verbs(struct bytes path, char verbs_out[HTTP_VERBS_SIZE])
{
    static const struct {
        enum http_verb verb;
        const char *text;
    } verbs[] = {{HTTP_VERB_GET, "GET, HEAD"},
                 {HTTP_VERB_POST, "POST"},
                 {HTTP_VERB_PUT, "PUT"},
                 {HTTP_VERB_PATCH, "PATCH"},
                 {HTTP_VERB_DELETE, "DELETE"}};
    struct bytes rest;
    int length = 0;
    for (size_t i = 0; i < sizeof verbs / sizeof *verbs; i++) {
        if (http_route_find(verbs[i].verb, path, &rest) != NULL) {
            length += snprintf(verbs_out + length, (size_t)(HTTP_VERBS_SIZE - length), "%s%s",
                               length > 0 ? ", " : "", verbs[i].text);
        }
    }
    return length > 0;
}
