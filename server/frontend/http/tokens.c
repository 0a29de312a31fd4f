// /tokens/NAME: adds, changes and removes a token. Rights, expiry and limit have a route each: in a
// body, an empty list or null counts as absent, so one route could not tell "none" from "as
// before".

#include "proto/model/access/access_event.h"
#include "proto/model/access/rights_text.h"
#include "proto/model/access/token.h"
#include "server/frontend/http/answer.h"
#include "server/frontend/http/parameter.h"
#include "server/frontend/http/routes.h"

static int read_list(struct http *http, struct http_target *target, const char *name,
                     struct rights_draft *draft, struct rights_list *list)
{
    const struct http_parameter *entry = NULL;
    while ((entry = http_parameter_next(target, name, entry)) != NULL) {
        struct reason reason;
        int err = rights_draft_add(draft, list, entry->value, &reason);
        if (err == ERR_LIMIT) {
            return http_answer_problem(http, &HTTP_BAD_PARAMETER, "%s: %s", name, reason.text);
        }
        if (err != 0) {
            return err;
        }
    }
    return 0;
}

static int parse_rights(struct http *http, struct http_target *target, struct rights_draft *draft)
{
    struct rights *rights = &draft->rights;
    int err = http_strict_flag_read(http, target, "literal", &draft->is_literal);
    if (err == 0) {
        err = read_list(http, target, "produce", draft, &rights->produce);
    }
    if (err == 0) {
        err = read_list(http, target, "read", draft, &rights->read);
    }
    if (err == 0) {
        err = read_list(http, target, "consume", draft, &rights->consume);
    }
    if (err == 0) {
        err = read_list(http, target, "trim", draft, &rights->trim);
    }
    if (err == 0) {
        err = http_strict_flag_read(http, target, "monitor", &rights->may_monitor);
    }
    if (err == 0) {
        err = http_strict_flag_read(http, target, "admin", &rights->is_admin);
    }
    if (err == 0) {
        err = http_strict_flag_read(http, target, "delegate", &rights->may_delegate);
    }
    return err != 0 ? err : http_strict_flag_read(http, target, "url", &rights->is_for_url);
}

// It must read the last parameters, so that a misspelled right is reported as unknown.
static int read_rights(struct http *http, struct http_target *target, struct rights_draft *draft,
                       struct buffer *encoded)
{
    const struct rights *rights = &draft->rights;
    struct reason reason;
    int err = parse_rights(http, target, draft);
    if (err == 0) {
        err = http_parameters_end(http, target);
    }
    if (err != 0) {
        return err;
    }
    if (!rights->is_admin && !rights->may_monitor && !rights_name_anything(rights)) {
        return http_answer_problem(
            http, &HTTP_BAD_PARAMETER,
            "a token needs a right: give it produce, read, consume, trim, monitor "
            "or admin. To take all its rights, delete it");
    }
    if (rights_check(rights, &reason) != 0) {
        return http_answer_problem(http, &HTTP_BAD_PARAMETER, "%s", reason.text);
    }
    return rights_encode(rights, encoded);
}

// Leaves *limit_out as it is if the parameter is missing. "unlimited" gives 0.
static int read_limit(struct http *http, struct http_target *target, uint64_t *limit_out)
{
    const struct http_parameter *given = http_parameter_find(target, "connections");
    if (given == NULL || http_is_number(given->value, 1, UINT32_MAX, limit_out)) {
        return 0;
    }
    if (bytes_are(given->value, "unlimited")) {
        *limit_out = 0;
        return 0;
    }
    return http_answer_problem(http, &HTTP_BAD_PARAMETER,
                               "connections must be a number from 1 to %u, or unlimited",
                               UINT32_MAX);
}

// The service checks the name. A valid name needs no percent-encoding.
static int submit_access(struct http *http, const struct http_request *asked,
                         struct request_access access)
{
    access.name = asked->rest;
    const struct request request = {
        .kind = REQUEST_ACCESS, .id = http->request_id, .access = access};
    return session_submit(http->session, &request, asked->now);
}

// A limit of 0 is left out.
static int submit_rights(struct http *http, struct http_request *asked,
                         struct request_access access, uint32_t limit)
{
    struct buffer rights = {0};
    struct rights_draft draft = {0};
    int err = read_rights(http, &asked->target, &draft, &rights);
    rights_draft_deinit(&draft);
    if (err == 0 && limit > 0) {
        err = access_limit_append(&rights, limit);
    }
    if (err == 0) {
        access.rights = buffer_bytes(&rights);
        err = submit_access(http, asked, access);
    }
    buffer_deinit(&rights);
    return err;
}

int http_token_add(struct http *http, struct http_request *asked)
{
    struct request_access access = {.which = ACCESS_ADD};
    int err = http_body_parameters_read(http, asked, NULL, NULL);
    if (err == 0) {
        err = http_expiry_read(http, &asked->target, "expires", &access.expires_ms);
    }
    uint64_t limit = 0;
    if (err == 0) {
        err = read_limit(http, &asked->target, &limit);
    }
    return err != 0 ? err : submit_rights(http, asked, access, (uint32_t)limit);
}

int http_token_set_rights(struct http *http, struct http_request *asked)
{
    const struct request_access access = {.which = ACCESS_CHANGE, .expires_ms = ACCESS_SAME_EXPIRY};
    int err = http_body_parameters_read(http, asked, NULL, NULL);
    return err != 0 ? err : submit_rights(http, asked, access, 0);
}

int http_token_set_expiry(struct http *http, struct http_request *asked)
{
    struct request_access access = {.which = ACCESS_CHANGE, .expires_ms = ACCESS_SAME_EXPIRY};
    int err = http_body_parameters_read(http, asked, NULL, NULL);
    if (err == 0) {
        err = http_expiry_read(http, &asked->target, "expires", &access.expires_ms);
    }
    if (err == 0) {
        err = http_parameters_end(http, &asked->target);
    }
    if (err == 0 && access.expires_ms == ACCESS_SAME_EXPIRY) {
        return http_answer_problem(http, &HTTP_BAD_PARAMETER,
                                   "say when the token expires: expires=90d, expires=2027-01-31 or "
                                   "expires=never");
    }
    return err != 0 ? err : submit_access(http, asked, access);
}

int http_token_set_limit(struct http *http, struct http_request *asked)
{
    uint64_t limit = UINT64_MAX;
    int err = http_body_parameters_read(http, asked, NULL, NULL);
    if (err == 0) {
        err = read_limit(http, &asked->target, &limit);
    }
    if (err == 0) {
        err = http_parameters_end(http, &asked->target);
    }
    if (err != 0) {
        return err;
    }
    if (limit == UINT64_MAX) {
        return http_answer_problem(http, &HTTP_BAD_PARAMETER,
                                   "say how many connections the token may have at each node: "
                                   "connections=100 or connections=unlimited");
    }
    struct request_access access = {.which = ACCESS_CHANGE, .expires_ms = ACCESS_SAME_EXPIRY};
    struct buffer encoded = {0};
    err = access_limit_append(&encoded, (uint32_t)limit);
    if (err == 0) {
        access.rights = buffer_bytes(&encoded);
        err = submit_access(http, asked, access);
    }
    buffer_deinit(&encoded);
    return err;
}

int http_token_remove(struct http *http, struct http_request *asked)
{
    const struct request_access access = {.which = ACCESS_REMOVE};
    int err = http_body_refuse(http, asked);
    if (err == 0) {
        err = http_parameters_end(http, &asked->target);
    }
    return err != 0 ? err : submit_access(http, asked, access);
}

void http_token_take(struct http *http, struct session_item *item)
{
    const struct reply *reply = &item->head;
    if (reply->kind == REPLY_ERROR) {
        http_answer_error(http, reply->error.code, reply->error.text);
        return;
    }
    const struct reply_access *done = &reply->access;
    bool is_new = done->token.length == TOKEN_LENGTH;
    if (!http_begin(http, is_new ? 201 : 200, "application/json")) {
        return;
    }
    struct json_writer to = http_piece(http);
    json_write_format(&to, "{\"everywhere\":%s", done->has_unreached ? "false" : "true");
    http_write_remark(&to, done->text);
    if (is_new) {
        char secret[TOKEN_TEXT_LENGTH + 1];
        token_format(done->token.data, secret);
        json_write_field(&to, ",\"token\":", bytes_of_text(secret));
        explicit_bzero(secret, sizeof secret);
    }
    json_write(&to, "}\n");
    http_piece_end(http, &to);
    http_end(http);
}
