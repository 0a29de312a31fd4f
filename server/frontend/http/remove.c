// DELETE /event/ID and /events/PATH: removes one event, or events of a namespace or tree.
// POST /erasures/ID waits until the bytes of an earlier removal have left this node's files.

#include <stdlib.h>

#include "proto/text/moment.h"
#include "proto/text/removal_json.h"
#include "server/frontend/http/answer.h"
#include "server/frontend/http/parameter.h"
#include "server/frontend/http/routes.h"

enum { ERASE_TIMEOUT_MS_MAX = 60 * 60 * 1000 };

// The request as it was read, for the answer.
struct kept_removal {
    struct request_remove remove;
    uint8_t name[];
};

static int keep_removal(struct http *http, const struct request_remove *remove)
{
    assert(http->kept == NULL);
    struct kept_removal *kept = malloc(sizeof *kept + remove->name.length);
    if (kept == NULL) {
        return ERR_MEMORY;
    }
    if (remove->name.length > 0) {
        memcpy(kept->name, remove->name.data, remove->name.length);
    }
    kept->remove = *remove;
    kept->remove.name.data = kept->name;
    kept->remove.after = (struct request_after){0};
    http->kept = kept;
    return 0;
}

void http_remove_end(struct http *http)
{
    free(http->kept);
    http->kept = NULL;
}

static int submit_removal(struct http *http, struct http_request *asked, struct request *request)
{
    struct request_remove *remove = &request->remove;
    struct buffer cursor = {0};
    int err = http_body_refuse(http, asked);
    if (err == 0) {
        err = http_flag_read(http, &asked->target, "now", &remove->is_now);
    }
    if (err == 0) {
        err = http_strict_flag_read(http, &asked->target, "dry-run", &remove->is_dry_run);
    }
    if (err == 0) {
        err = http_after_read(http, &asked->target, &cursor, &remove->after);
    }
    if (err == 0) {
        err = http_parameters_end(http, &asked->target);
    }
    if (err == 0) {
        err = keep_removal(http, remove);
    }
    if (err == 0) {
        err = session_submit(http->session, request, asked->now);
    }
    buffer_deinit(&cursor);
    return err;
}

int http_remove_event(struct http *http, struct http_request *asked)
{
    struct request request = {.kind = REQUEST_REMOVE, .id = http->request_id};
    struct reason reason;
    if (event_id_parse(asked->rest, &request.remove.event, &reason) != 0) {
        return http_answer_problem(http, &HTTP_BAD_REQUEST, "%s", reason.text);
    }
    return submit_removal(http, asked, &request);
}

// `before` is an id or a time. A text that could be both is refused.
static int read_bound(struct http *http, struct http_target *target, struct request_remove *remove)
{
    const struct http_parameter *before = http_parameter_find(target, "before");
    struct reason ignored;
    struct event_id id;
    if (before != NULL && moment_resembles_id(before->value, &id)) {
        char digits[EVENT_ID_TEXT_LENGTH + 1];
        event_id_format(id, digits);
        return http_answer_problem(http, &HTTP_BAD_PARAMETER,
                                   "before: nothing was removed, because '%.*s' could be a time or "
                                   "an id. Write a time like 2026-11-21 or @1600000000, or the id "
                                   "as %s",
                                   (int)before->value.length, (const char *)before->value.data,
                                   digits);
    }
    if (before == NULL || event_id_parse(before->value, &remove->before_id, &ignored) == 0) {
        return 0;
    }
    remove->before_id = (struct event_id){0};
    int err = http_moment_read(http, target, "before", &remove->before_time_ms);
    if (remove->before_time_ms == 0) {
        remove->before_time_ms = 1; // 0 would mean no bound
    }
    if (http_moment_is_relative(before)) {
        remove->clock_ms = service_wall_ms(http->config.service);
    }
    return err;
}

int http_remove_events(struct http *http, struct http_request *asked)
{
    struct request request = {.kind = REQUEST_REMOVE, .id = http->request_id};
    struct buffer name = {0};
    int err = http_namespace_read(http, asked, &name);
    if (err == 0 && name.length == 0) {
        err = http_answer_problem(http, &HTTP_BAD_REQUEST,
                                  "nothing was removed: name one namespace, as in DELETE "
                                  "/events/users/42");
    }
    if (err == 0) {
        request.remove.name = buffer_bytes(&name);
        err = read_bound(http, &asked->target, &request.remove);
    }
    if (err == 0) {
        err = http_strict_flag_read(http, &asked->target, "tree", &request.remove.is_tree);
    }
    if (err == 0) {
        err = submit_removal(http, asked, &request);
    }
    buffer_deinit(&name);
    return err;
}

void http_remove_take(struct http *http, struct session_item *item)
{
    const struct reply *reply = &item->head;
    if (reply->kind != REPLY_REMOVED) {
        http_answer_error(http, reply->error.code, reply->error.text);
        return;
    }
    const struct reply_removed *removed = &reply->removed;
    if (!http_begin(http, 200, "application/json")) {
        return;
    }
    struct json_writer to = http_piece(http);
    json_write_format(&to, "{\"events\":%llu,\"bytes\":%llu,\"at_least\":%s,\"unreached\":[",
                      (unsigned long long)removed->count.events,
                      (unsigned long long)removed->count.bytes,
                      removed->count.is_at_least ? "true" : "false");
    for (size_t at = 0; at < removed->unreached.length; at += sizeof(uint16_t)) {
        json_write_format(&to, "%s%u", at > 0 ? "," : "", load_be16(removed->unreached.data + at));
    }
    const struct kept_removal *kept = http->kept;
    json_write_format(&to, "],\"dry_run\":%s", kept->remove.is_dry_run ? "true" : "false");
    json_write_format(&to, ",\"timers\":%llu", (unsigned long long)removed->timers);
    removal_json_write(&to, &kept->remove);
    removal_json_write_id(&to, ",\"removal\":", removed->id);
    json_write(&to, "}\n");
    http_piece_end(http, &to);
    http_end(http);
}

int http_erase(struct http *http, struct http_request *asked)
{
    struct request request = {.kind = REQUEST_ERASE, .id = http->request_id};
    struct reason reason;
    uint64_t timeout_ms = 0;
    if (event_id_parse(asked->rest, &request.erase.removal, &reason) != 0) {
        return http_answer_problem(http, &HTTP_BAD_REQUEST, "%s", reason.text);
    }
    int err = http_body_refuse(http, asked);
    if (err != 0) {
        return err;
    }
    err = http_duration_read(http, &asked->target, "timeout", 1, ERASE_TIMEOUT_MS_MAX, &timeout_ms);
    if (err != 0) {
        return err;
    }
    request.erase.timeout_ms = (uint32_t)timeout_ms;
    err = http_parameters_end(http, &asked->target);
    return err != 0 ? err : session_submit(http->session, &request, asked->now);
}

void http_erase_take(struct http *http, struct session_item *item)
{
    const struct reply *reply = &item->head;
    if (reply->kind == REPLY_REMOVED) {
        http_answer(http, 204, NULL, (struct bytes){0});
    } else {
        http_answer_error(http, reply->error.code, reply->error.text);
    }
}
