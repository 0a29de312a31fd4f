// PUT and DELETE /retention: sets or deletes the policy of one pattern. The pattern is a parameter,
// because clients and proxies rewrite slashes and dots in a path.

#include <inttypes.h>

#include "proto/text/subscription_json.h"
#include "server/frontend/http/answer.h"
#include "server/frontend/http/parameter.h"
#include "server/frontend/http/routes.h"

// The longest that JSON carries exactly in every language.
#define AGE_MS_MAX (UINT64_C(1) << 53)

static int read_done_by(struct http *http, struct http_target *target, struct buffer *names)
{
    const struct http_parameter *name = NULL;
    while ((name = http_parameter_next(target, "done-by", name)) != NULL) {
        struct reason reason;
        int err = policy_append_name(names, name->value, &reason);
        if (err == ERR_INVALID) {
            return http_answer_problem(http, &HTTP_BAD_PARAMETER, "done-by: %s", reason.text);
        }
        if (err != 0) {
            return err;
        }
    }
    return 0;
}

// `done_by` points into `names`.
static int read_limits(struct http *http, struct http_target *target, struct buffer *names,
                       struct policy *policy)
{
    int err = http_duration_read(http, target, "age", 1, AGE_MS_MAX, &policy->age_ms);
    if (err == 0) {
        err = http_number_read(http, target, "events", 1, INT64_MAX, &policy->events);
    }
    if (err == 0) {
        err = http_size_read(http, target, "bytes", &policy->bytes);
    }
    if (err == 0) {
        err = http_number_read(http, target, "last", 1, POLICY_LAST_MAX, &policy->last);
    }
    if (err == 0) {
        err = http_duration_read(http, target, "keep", 1, AGE_MS_MAX, &policy->keep_ms);
    }
    if (err == 0) {
        err = http_duration_read(http, target, "keep-after-done", 1, AGE_MS_MAX,
                                 &policy->keep_after_done_ms);
    }
    if (err == 0) {
        err = read_done_by(http, target, names);
    }
    policy->done_by = buffer_bytes(names);
    return err;
}

static int submit_change(struct http *http, struct http_request *asked,
                         const struct request_retention *change)
{
    struct request request = {
        .kind = REQUEST_RETENTION, .id = http->request_id, .retention = *change};
    const struct http_parameter *pattern = http_parameter_find(&asked->target, "pattern");
    int err = http_parameters_end(http, &asked->target);
    if (err != 0) {
        return err;
    }
    if (pattern == NULL || pattern->value.length == 0) {
        return http_answer_problem(http, &HTTP_BAD_PARAMETER,
                                   "nothing was changed: name the policy's pattern, as in "
                                   "/retention?pattern=/logs/**");
    }
    request.retention.policy.glob = pattern->value;
    http->note = change->is_dry_run;
    return session_submit(http->session, &request, asked->now);
}

int http_policy_set(struct http *http, struct http_request *asked)
{
    struct request_retention change = {.which = RETENTION_SET};
    struct buffer names = {0};
    int err = http_strict_body_read(http, asked);
    if (err == 0) {
        err = read_limits(http, &asked->target, &names, &change.policy);
    }
    if (err == 0) {
        err = http_strict_flag_read(http, &asked->target, "dry-run", &change.is_dry_run);
    }
    if (err == 0) {
        err = submit_change(http, asked, &change);
    }
    buffer_deinit(&names);
    return err;
}

int http_policy_delete(struct http *http, struct http_request *asked)
{
    const struct request_retention change = {.which = RETENTION_DELETE};
    int err = http_body_refuse(http, asked);
    return err != 0 ? err : submit_change(http, asked, &change);
}

void http_policy_take(struct http *http, struct session_item *item)
{
    const struct reply *reply = &item->head;
    bool is_dry_run = http->note;
    if (reply->kind == REPLY_ERROR) {
        http_answer_error(http, reply->error.code, reply->error.text);
        return;
    }
    if (!http_begin(http, 200, "application/json")) {
        return;
    }
    const struct reply_retention *done = &reply->retention;
    struct json_writer to = http_piece(http);
    if (is_dry_run) {
        json_write_format(&to, "{\"events\":%" PRIu64 ",\"bytes\":%" PRIu64 ",\"at_least\":%s",
                          done->count.events, done->count.bytes,
                          done->count.is_at_least ? "true" : "false");
    } else {
        json_write_format(&to, "{\"everywhere\":%s", done->has_unreached ? "false" : "true");
    }
    struct policy policy;
    struct bytes row = done->rows;
    if (row.length > 0 && policy_next(&row, &policy) == 0) {
        policy_json_write_dots(&to, &policy);
    }
    http_write_remark(&to, done->text);
    json_write(&to, "}\n");
    http_piece_end(http, &to);
    http_end(http);
}
