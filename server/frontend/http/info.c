// Routes that report on the node: /livez, /readyz, /namespaces, /status, /cluster, /retention.

#include <stdio.h>
#include <stdlib.h>

#include "proto/text/subscription_json.h"
#include "server/frontend/http/info_json.h"
#include "server/frontend/http/media.h"
#include "server/frontend/http/parameter.h"
#include "server/frontend/http/routes.h"
#include "server/session/readiness.h"

// --- Alive, ready ------------------------------------------------------------------------------

int http_alive(struct http *http, struct http_request *asked)
{
    http_answer(http, 200, "text/plain", bytes_of_text("ok\n"));
    return 0;
}

static bool reaches_enough(const struct service *service, uint64_t wanted, struct reason *why_out)
{
    struct reach reach = readiness_reach(service);
    reason_set(why_out, 0, "this node is cut off: it reaches too few members");
    return wanted == 0 || reach.members == 0 || reach.reached >= wanted;
}

// Other parameters are ignored: probes add their own.
int http_ready(struct http *http, struct http_request *asked)
{
    const struct service *service = http->config.service;
    struct reason why;
    char line[sizeof why.text + 1];
    uint64_t reach = 0;
    int err = http_number_read(http, &asked->target, "reach", 1, ACTORS_MAX, &reach);
    if (err != 0) {
        return err;
    }
    bool is_ready = http_parameter_find(&asked->target, "read") != NULL
                        ? readiness_to_read(service, &why)
                    : http_parameter_find(&asked->target, "allow-full") != NULL
                        ? readiness_allowing_full(service, &why)
                        : readiness_to_produce(service, &why);
    is_ready = is_ready && reaches_enough(service, reach, &why);
    snprintf(line, sizeof line, "%s\n", is_ready ? "ok" : why.text);
    http_answer(http, is_ready ? 200 : 503, "text/plain", bytes_of_text(line));
    return 0;
}

// --- Status ------------------------------------------------------------------------------------

// Whether clients need a token is another question, whose answer comes later, or never from a node
// that is stuck: what is known by then is sent.
int http_status(struct http *http, struct http_request *asked)
{
    struct request request = {.kind = REQUEST_STATUS, .id = http->request_id};
    int err = http_parameters_end(http, &asked->target);
    err = err != 0 ? err : session_submit(http->session, &request, asked->now);
    if (err == 0) {
        request.kind = REQUEST_ACCESS;
        request.access = (struct request_access){.which = ACCESS_SOCKET};
        err = session_submit(http->session, &request, asked->now);
    }
    return err;
}

void http_status_take(struct http *http, struct session_item *item)
{
    const struct reply *reply = &item->head;
    if (reply->kind != REPLY_STATUS && !http->has_begun) {
        http_answer_error(http, reply->error.code, reply->error.text);
        return;
    }
    if (reply->kind == REPLY_STATUS && !http_begin(http, 200, "application/json")) {
        return;
    }
    struct json_writer to = http_piece(http);
    if (reply->kind == REPLY_STATUS) {
        info_put_status(http, reply, &to);
        http_piece_end(http, &to);
        return;
    }
    if (reply->kind == REPLY_ACCESS) {
        json_write(&to, reply->access.is_on ? ",\"access\":\"on\"" : ",\"access\":\"off\"");
    }
    json_write(&to, "}\n");
    http_piece_end(http, &to);
    http_end(http);
}

int http_cluster(struct http *http, struct http_request *asked)
{
    const struct request request = {.kind = REQUEST_CLUSTER, .id = http->request_id};
    int err = http_parameters_end(http, &asked->target);
    return err != 0 ? err : session_submit(http->session, &request, asked->now);
}

void http_cluster_take(struct http *http, struct session_item *item)
{
    const struct reply *reply = &item->head;
    if (reply->kind == REPLY_ERROR) {
        http_answer_error(http, reply->error.code, reply->error.text);
    } else if (http_begin(http, 200, "application/json")) {
        struct json_writer to = http_piece(http);
        info_put_cluster(&reply->cluster_status, &to);
        http_piece_end(http, &to);
        http_end(http);
    }
}

// --- Retention ---------------------------------------------------------------------------------

int http_retention(struct http *http, struct http_request *asked)
{
    const struct http_parameter *name = http_parameter_find(&asked->target, "namespace");
    const struct request request = {
        .kind = REQUEST_RETENTION,
        .id = http->request_id,
        .retention = {.which = RETENTION_LIST,
                      .lists_done_by = true,
                      .lists_after_done = true,
                      .policy.glob = name ? name->value : (struct bytes){0}},
    };
    int err = http_parameters_end(http, &asked->target);
    http->note = http_accepts(&asked->head, "application/json");
    return err != 0 ? err : session_submit(http->session, &request, asked->now);
}

void http_retention_take(struct http *http, struct session_item *item)
{
    const struct reply *reply = &item->head;
    bool is_document = http->note;
    if (reply->kind == REPLY_ERROR) {
        http_answer_error(http, reply->error.code, reply->error.text);
        return;
    }
    if (!http_begin(http, 200, is_document ? "application/json" : "application/x-ndjson")) {
        return;
    }
    struct json_writer to = http_piece(http);
    json_write(&to, is_document ? "{\"policies\":[" : "");
    for (struct bytes rows = reply->retention.rows; to.err == 0 && rows.length > 0;) {
        struct policy policy = {0};
        to.err = policy_next(&rows, &policy);
        policy_json_write(&to, &policy);
        json_write(&to, !is_document ? "\n" : rows.length > 0 ? "," : "");
    }
    json_write(&to, is_document ? "]}\n" : "");
    http_piece_end(http, &to);
    http_end(http);
}

// --- Namespaces --------------------------------------------------------------------------------

enum { PAGE_MAX = 64 }; // a page is a piece of the answer

// What is asked for, page by page.
struct listing {
    struct request request;
    struct buffer pattern; // empty: everything
    uint64_t left;         // rows that may still be sent
    bool is_array;         // one JSON document, not one a line
};

void http_namespaces_end(struct http *http)
{
    struct listing *listing = http->kept;
    if (listing != NULL) {
        buffer_deinit(&listing->pattern);
        free(listing);
        http->kept = NULL;
    }
}

int http_namespaces(struct http *http, struct http_request *asked)
{
    struct buffer cursor = {0};
    const struct http_parameter *pattern = http_parameter_find(&asked->target, "namespace");
    struct listing *listing = http->kept = calloc(1, sizeof *listing);
    if (listing == NULL) {
        return ERR_MEMORY;
    }
    struct request_namespaces *namespaces = &listing->request.namespaces;
    listing->request.kind = REQUEST_NAMESPACES;
    listing->request.id = http->request_id;
    listing->is_array = http_accepts(&asked->head, "application/json");
    int err = pattern != NULL ? buffer_append(&listing->pattern, pattern->value) : 0;
    namespaces->pattern = buffer_bytes(&listing->pattern);
    namespaces->dots = service_dots(http->config.service);
    const struct http_parameter *after = http_parameter_find(&asked->target, "after");
    namespaces->after_name = after != NULL ? after->value : bytes_of(NULL, 0);
    listing->left = UINT64_MAX;
    err = err != 0 ? err
                   : http_number_read(http, &asked->target, "limit", 1, INT64_MAX, &listing->left);
    if (err != 0) {
        return err; // a refusal has freed `listing`
    }
    namespaces->page_max = listing->left < PAGE_MAX ? (uint32_t)listing->left : PAGE_MAX;
    err = http_after_read(http, &asked->target, &cursor, &namespaces->after);
    err = err != 0 ? err : http_parameters_end(http, &asked->target);
    if (err == 0) {
        err = session_submit(http->session, &listing->request, asked->now);
        namespaces->after = (struct request_after){0}; // the other pages need not wait
    }
    buffer_deinit(&cursor);
    return err;
}

void http_namespaces_take(struct http *http, struct session_item *item)
{
    const struct reply *reply = &item->head;
    struct listing *listing = http->kept;
    struct namespace_row row = {0};
    bool is_array = listing->is_array;
    bool is_first = !http->has_begun;
    if (reply->kind == REPLY_ERROR && is_first) {
        http_answer_error(http, reply->error.code, reply->error.text);
        return;
    }
    if (reply->kind == REPLY_ERROR) {
        http_cut(http);
        return;
    }
    if (is_first &&
        !http_begin(http, 200, is_array ? "application/json" : "application/x-ndjson")) {
        return;
    }
    struct json_writer to = http_piece(http);
    json_write(&to, is_array && is_first ? "{\"namespaces\":[" : "");
    struct bytes versions = reply->namespaces.versions;
    struct bytes flags = reply->namespaces.flags;
    for (struct bytes rows = reply->namespaces.rows; to.err == 0 && rows.length > 0;) {
        to.err = namespace_row_next(&rows, &row);
        json_write(&to, is_array && !is_first ? "," : "");
        info_put_namespace(&row, namespace_version_next(&versions), namespace_flags_next(&flags),
                           &to);
        json_write(&to, is_array ? "" : "\n");
        is_first = false;
        listing->left--;
    }
    bool has_more = reply->namespaces.more && listing->left > 0;
    json_write(&to, is_array && !has_more ? "]}\n" : "");
    if (to.err == 0 && has_more) {
        listing->request.namespaces.after_name = row.name;
        listing->request.namespaces.page_max =
            listing->left < PAGE_MAX ? (uint32_t)listing->left : PAGE_MAX;
        to.err =
            session_submit(http->session, &listing->request, service_now(http->config.service));
    }
    http_piece_end(http, &to);
    if (to.err != 0) {
        http_cut(http);
    } else if (!has_more) {
        http_end(http);
    }
}
