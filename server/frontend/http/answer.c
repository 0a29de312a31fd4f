// The head of an answer, its length or its pieces, and the sentence when something went wrong.
//
// A piece begins with its length in six digits, which are filled in at its end; clients of HTTP/1.0
// get the pieces alone, and the end of the connection as their end.

#include "server/frontend/http/answer.h"

#include <assert.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#include "proto/base/message.h"
#include "proto/base/planted.h"
#include "proto/base/utf8.h"
#include "proto/model/cluster/uuid.h"
#include "proto/model/events/namespace.h"
#include "proto/text/calendar.h"
#include "server/session/produce/refusals.h"
#include "server/session/readiness.h"

enum {
    TEXT_LENGTH_MAX = 511,
    REMARK_LENGTH_MAX = 4095,
    PIECE_DIGITS = 6,
    PIECE_HEAD = PIECE_DIGITS + 2,
    PIECE_ROOM = 1024,
};

static const char *status_text(unsigned status)
{
    static const struct {
        unsigned status;
        const char *text;
    } texts[] = {
        {200, "OK"},
        {201, "Created"},
        {202, "Accepted"},
        {204, "No Content"},
        {400, "Bad Request"},
        {401, "Unauthorized"},
        {403, "Forbidden"},
        {404, "Not Found"},
        {405, "Method Not Allowed"},
        {408, "Request Timeout"},
        {409, "Conflict"},
        {410, "Gone"},
        {412, "Precondition Failed"},
        {413, "Content Too Large"},
        {415, "Unsupported Media Type"},
        {421, "Misdirected Request"},
        {431, "Request Header Fields Too Large"},
        {500, "Internal Server Error"},
        {501, "Not Implemented"},
        {502, "Bad Gateway"},
        {503, "Service Unavailable"},
        {504, "Gateway Timeout"},
        {507, "Insufficient Storage"},
        {520, "Unknown Outcome"}, // our own: programs repeat a request after most others
    };
    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++) {
        if (texts[i].status == status) {
            return texts[i].text;
        }
    }
    assert(!"a status without a text");
    return "";
}

// --- Text --------------------------------------------------------------------------------------

// --- The head ----------------------------------------------------------------------------------

// The first failure ends the connection.
static void note_error(struct http *http, int err)
{
    http->failure = http->failure != 0 ? http->failure : err;
}

// Behind a head or piece. After a failure nothing of it is sent: a part could be taken for the
// whole.
static void end_part(struct http *http, int err)
{
    note_error(http, err);
    if (http->failure != 0) {
        http->out.length = http->piece_at;
    }
}

void http_add_header(struct http *http, const char *name, struct bytes value)
{
    struct json_writer to = {.out = &http->headers};
    json_write(&to, name);
    json_write(&to, ": ");
    to.err = to.err != 0 ? to.err : buffer_reserve(to.out, value.length);
    for (size_t i = 0; i < value.length && to.err == 0; i++) {
        if (value.data[i] >= ' ' && value.data[i] != 0x7f) {
            to.out->data[to.out->length++] = value.data[i];
        }
    }
    json_write(&to, "\r\n");
    note_error(http, to.err);
}

void http_add_number_header(struct http *http, const char *name, uint64_t number)
{
    char text[24];
    snprintf(text, sizeof text, "%" PRIu64, number);
    http_add_header(http, name, bytes_of_text(text));
}

// The time as HTTP wants it, made anew when a second has passed.
static const char *date_of(struct http *http)
{
    static const char days[] = "ThuFriSatSunMonTueWed"; // from 1 January 1970 on
    static const char months[] = "JanFebMarAprMayJunJulAugSepOctNovDec";
    uint64_t ms = service_wall_ms(http->config.service);
    uint64_t second = ms / 1000;
    if (second != http->date_second || http->date[0] == '\0') {
        char time[TIMESTAMP_TEXT_LENGTH + 1]; // "2026-11-21T01:56:39.123Z"
        timestamp_format(ms, time);
        int month = 10 * (time[5] - '0') + time[6] - '0';
        snprintf(http->date, sizeof http->date, "%.3s, %.2s %.3s %.4s %.8s GMT",
                 days + 3 * (second / 86400 % 7), time + 8, months + 3 * (month - 1), time,
                 time + 11);
        http->date_second = second;
    }
    return http->date;
}

// A node without events may still give up its cluster for another, so clients must not learn it.
static void write_identity_headers(const struct http *http, struct json_writer *to)
{
    char text[UUID_TEXT_LENGTH + 1] = "none";
    struct uuid cluster;
    if (service_lasting_cluster(http->config.service, &cluster)) {
        uuid_format(&cluster, text);
    }
    json_write(to, "Weir-Cluster: ");
    json_write(to, text);
    uuid_format(service_node(http->config.service), text);
    json_write(to, "\r\nWeir-Node: ");
    json_write(to, text);
    json_write(to, "\r\n");
}

void http_reach_write(const struct http *http, struct json_writer *to)
{
    struct reach reach = readiness_reach(http->config.service);
    if (reach.members > 0) {
        json_write_format(to, "\"reach\":%u,", (unsigned)reach.reached);
    }
}

// `more`: the last headers, and the end of the head.
static void out_head(struct http *http, unsigned status, const char *type, const char *more)
{
    struct json_writer to = {.out = &http->out};
    assert(!http->has_begun);
    http->has_begun = true;
    http->keeps_alive = http->keeps_alive && !readiness_is_stopping(http->config.service);
    http->piece_at = http->out.length;
    json_write_format(&to,
                      "HTTP/1.1 %u %s\r\nDate: %s\r\nX-Content-Type-Options: nosniff\r\n"
                      "Cache-Control: no-store\r\n",
                      status, status_text(status), date_of(http));
    write_identity_headers(http, &to);
    if (type != NULL) {
        json_write(&to, "Content-Type: ");
        json_write(&to, type);
        json_write(&to, "\r\n");
    }
    json_write(&to, http->keeps_alive ? "Keep-Alive: timeout=100\r\n" : "Connection: close\r\n");
    if (http->keeps_alive && http->is_1_0) {
        json_write(&to, "Connection: keep-alive\r\n");
    }
    to.err = to.err != 0 ? to.err : buffer_append(to.out, buffer_bytes(&http->headers));
    json_write(&to, more);
    buffer_deinit(&http->headers);
    end_part(http, to.err);
}

// --- Whole answers -----------------------------------------------------------------------------

void http_answer(struct http *http, unsigned status, const char *type, struct bytes body)
{
    char length[48] = "\r\n";
    if (status != 204) {
        snprintf(length, sizeof length, "Content-Length: %zu\r\n\r\n", body.length);
    }
    out_head(http, status, type, length);
    if (!http->is_head && http->failure == 0) {
        end_part(http, buffer_append(&http->out, body));
    }
    http_finish(http);
}

static void record_refusal(struct http *http, unsigned status, const char *detail)
{
    enum wire_error code = WIRE_INVALID_ARGUMENT;
    if (status == 413 || status == 431) {
        code = WIRE_TOO_LARGE;
    } else if (status == 401 || status == 403) {
        code = WIRE_DENIED;
    } else if (status == 408 || status == 503) {
        code = WIRE_BUSY;
    }
    refusals_record(http->config.service, PROTOCOL_HTTP, http->config.peer_name, code,
                    bytes_of_text(detail));
}

void http_write_detail_code(struct json_writer *to, enum error_detail detail)
{
    const char *name = error_detail_name(detail);
    if (name != NULL) {
        json_write_format(to, ",\"detail_code\":\"%s\"", name);
    }
}

int http_answer_problem(struct http *http, const struct http_problem *problem, const char *format,
                        ...)
{
    char detail[TEXT_LENGTH_MAX + 1];
    struct buffer body = {0};
    struct json_writer to = {.out = &body};
    va_list arguments;
    va_start(arguments, format);
    message_format_list(detail, sizeof detail, format, arguments);
    va_end(arguments);
    utf8_clean(detail); // it may hold what the client sent, and be cut
    if (http->is_unsubmitted_produce) {
        record_refusal(http, problem->status, detail);
    }
    if (http->verdict != NULL) {
        http->verdict->status = problem->status;
        reason_set(&http->verdict->reason, 0, "%s", detail);
    }
    json_write_format(&to, "{\"type\":\"urn:weir:%s\",\"title\":\"%s\",\"status\":%u,\"detail\":",
                      problem->type, status_text(problem->status), problem->status);
    json_write_string(&to, bytes_of_text(detail));
    http_write_detail_code(&to, problem->detail);
    json_write(&to, problem->members != NULL ? problem->members : "");
    json_write(&to, "}\n");
    if (problem->status == 401) {
        http_add_header(http, "WWW-Authenticate", bytes_of_text("Bearer"));
    }
    note_error(http, to.err);
    http_answer(http, problem->status, "application/problem+json", buffer_bytes(&body));
    buffer_deinit(&body);
    return HTTP_ANSWERED;
}

struct http_problem http_problem_of(enum wire_error code)
{
    static const uint16_t statuses[] = {
        [WIRE_NEEDS_TLS] = 503,
        [WIRE_INVALID_NAMESPACE] = 400,
        [WIRE_INVALID_GLOB] = 400,
        [WIRE_INVALID_ID] = 400,
        [WIRE_INVALID_CURSOR] = 400,
        [WIRE_INVALID_EVENT] = 400,
        [WIRE_INVALID_ARGUMENT] = 400,
        [WIRE_TOO_LARGE] = 413,
        [WIRE_NOT_FOUND] = 404,
        [WIRE_TIMEOUT] = 503,
        [WIRE_DISK_FULL] = 507,
        [WIRE_UNKNOWN_OUTCOME] = 520,
        [WIRE_SHUTTING_DOWN] = 503,
        [WIRE_BUSY] = 503,
        [WIRE_UNSUPPORTED] = 501,
        [WIRE_NOT_MEMBER] = 503,
        [WIRE_DENIED] = 403,
        [WIRE_NO_LEADER] = 503,
        [WIRE_NEEDS_UPGRADE] = 501,
        [WIRE_EXISTS] = 409,
        [WIRE_GONE] = 410,
        [WIRE_OUT_OF_REACH] = 520,
        [WIRE_UNSETTLED] = 520,
    };
    unsigned status = code < sizeof statuses / sizeof *statuses ? statuses[code] : 0;
    return (struct http_problem){.status = status != 0 ? status : 500,
                                 .type = wire_error_name(code)};
}

void http_answer_error(struct http *http, enum wire_error code, struct bytes text)
{
    struct http_problem problem = http_problem_of(code);
    if (code == WIRE_UNKNOWN_OUTCOME && IS_PLANTED(PLANTED_UNKNOWN_AS_503)) {
        problem.status = 503;
    }
    if (code == WIRE_DENIED && !http->has_credential) {
        problem = HTTP_NO_TOKEN;
    }
    problem.detail =
        http->session != NULL ? session_denial_detail(http->session, code) : DETAIL_NONE;
    if (problem.status == 503 && http->is_event_source) {
        // It comes back after this, to where it was: no blank line follows, which would make it
        // forget its position.
        char retry[32];
        snprintf(retry, sizeof retry, "retry: %u\n", http_retry_ms(http));
        http_answer(http, 200, "text/event-stream", bytes_of_text(retry));
        return;
    }
    if (problem.status == 503) {
        http_add_header(http, "Retry-After", bytes_of("1", 1));
    }
    http_answer_problem(http, &problem, "%.*s", (int)text.length, (const char *)text.data);
}

void http_write_remark(struct json_writer *to, struct bytes remark)
{
    char text[REMARK_LENGTH_MAX + 1] = "";
    if (remark.length > 0) {
        memcpy(text, remark.data, remark.length < sizeof text ? remark.length : REMARK_LENGTH_MAX);
    }
    utf8_clean(text);
    json_write_field(to, ",\"text\":", bytes_of_text(text));
}

// --- Answers in pieces -------------------------------------------------------------------------

bool http_begin(struct http *http, unsigned status, const char *type)
{
    http->keeps_alive = http->keeps_alive && !http->is_1_0;
    out_head(http, status, type, http->is_1_0 ? "\r\n" : "Transfer-Encoding: chunked\r\n\r\n");
    if (http->is_head) {
        http_finish(http);
    }
    return !http->is_head;
}

struct json_writer http_piece(struct http *http)
{
    struct json_writer piece = {.out = &http->out, .err = buffer_reserve(&http->out, PIECE_ROOM)};
    http->piece_at = http->out.length;
    json_write(&piece, http->is_1_0 ? "" : "000000\r\n");
    return piece;
}

void http_piece_end(struct http *http, const struct json_writer *piece)
{
    struct buffer *out = &http->out;
    int err = piece->err;
    if (err == 0 && !http->is_1_0) {
        char digits[PIECE_DIGITS + 1];
        size_t length = out->length - http->piece_at - PIECE_HEAD;
        assert(length < (size_t)1 << (4 * PIECE_DIGITS));
        snprintf(digits, sizeof digits, "%06zx", length);
        memcpy(out->data + http->piece_at, digits, PIECE_DIGITS);
        err = buffer_append(out, bytes_of("\r\n", 2));
        out->length = length == 0 ? http->piece_at : out->length; // it would be the last one
    }
    end_part(http, err);
}

void http_end(struct http *http)
{
    if (!http->is_1_0 && http->failure == 0) {
        note_error(http, buffer_append(&http->out, bytes_of_text("0\r\n\r\n")));
    }
    http_finish(http);
}

void http_cut(struct http *http)
{
    http->keeps_alive = false;
    http_finish(http);
}
