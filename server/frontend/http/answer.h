// Answers. Nothing here fails: without memory the connection ends (http->failure).
#pragma once

#include "proto/text/json.h"
#include "proto/text/json_writer.h"
#include "server/frontend/http/http.h"

// What went wrong, for programs: `type` is the last part of "urn:weir:not_found", and never
// changes.
struct http_problem {
    unsigned status;
    const char *type;
    const char *members; // more JSON for the body, each member after a comma; NULL: none
    enum error_detail detail;
};
static const struct http_problem HTTP_BAD_REQUEST = {400, "bad_request"};
static const struct http_problem HTTP_BAD_PARAMETER = {400, "bad_parameter"};
static const struct http_problem HTTP_OTHER_CLUSTER = {400, "other_cluster"}; // a cursor of it
static const struct http_problem HTTP_NO_TOKEN = {401, "no_token"}; // one is needed, or unknown
static const struct http_problem HTTP_FORBIDDEN = {403, "forbidden"};
static const struct http_problem HTTP_NOT_FOUND = {404, "not_found"};
static const struct http_problem HTTP_WRONG_METHOD = {405, "wrong_method"};
static const struct http_problem HTTP_SLOW = {408, "slow"};
static const struct http_problem HTTP_REFUSED = {409, "refused"};
static const struct http_problem HTTP_VERSION_CONFLICT = {412, "version_conflict"};
static const struct http_problem HTTP_TOO_LARGE = {413, "too_large"};
static const struct http_problem HTTP_WRONG_TYPE = {415, "wrong_type"};
static const struct http_problem HTTP_WRONG_CLUSTER = {421, "wrong_cluster"};
static const struct http_problem HTTP_HEAD_TOO_LARGE = {431, "head_too_large"};
static const struct http_problem HTTP_NOT_IMPLEMENTED = {501, "not_implemented"};

// A header that the next answer gets. Bytes that would end it are left out.
void http_add_header(struct http *http, const char *name, struct bytes value);
void http_add_number_header(struct http *http, const char *name, uint64_t number);

// A whole answer. `type` NULL: no body.
void http_answer(struct http *http, unsigned status, const char *type, struct bytes body);

// application/problem+json with the sentence. Returns HTTP_ANSWERED.
int http_answer_problem(struct http *http, const struct http_problem *problem, const char *format,
                        ...) PRINTF_LIKE(3, 4);
// What the service has refused, with its status and its sentence.
void http_answer_error(struct http *http, enum wire_error code, struct bytes text);
// Writes the member "detail_code" after a comma, or nothing if the detail has no name.
void http_write_detail_code(struct json_writer *to, enum error_detail detail);
// The problem that an error of the service is.
struct http_problem http_problem_of(enum wire_error code);

// Writes the member "text", after a comma. Invalid UTF-8 in the service's remark is replaced, and a
// very long remark is cut: neither may fail the answer to a change that is stored.
void http_write_remark(struct json_writer *to, struct bytes remark);

// An answer of unknown length: its head, then pieces, then the end. False: only the head is wanted,
// and that was all.
bool http_begin(struct http *http, unsigned status, const char *type);
// Where to put a piece, and its end; a piece that fails ends the connection.
struct json_writer http_piece(struct http *http);
void http_piece_end(struct http *http, const struct json_writer *piece);
void http_end(struct http *http);
// The client must notice that something is missing: the connection ends without the answer's end.
void http_cut(struct http *http);

// Writes the key "reach" and a comma, if the node is cut off.
void http_reach_write(const struct http *http, struct json_writer *to);
