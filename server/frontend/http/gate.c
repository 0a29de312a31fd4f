// Who may come in over HTTP. A browser runs the pages of strangers on the user's own machine, so
// being able to connect is no right yet: pages say where they are from (Origin, Sec-Fetch-Site),
// and one whose name was made to lead here says that name (Host). They cannot know a token.
#include <strings.h>

#include "proto/base/base64.h"
#include "proto/model/access/derived_token.h"
#include "proto/model/access/token.h"
#include "server/frontend/http/answer.h"
#include "server/frontend/http/cluster_header.h"
#include "server/frontend/http/parameter.h"
#include "server/frontend/http/routes.h"
#include "server/frontend/http/sender_check.h"
#include "server/frontend/http/settings.h"
#include "server/frontend/http/tag_header.h"
#include "server/session/access/access.h"
#include "server/session/access/audit.h"
#include "server/session/access/token_log.h"

enum { SHOWN_LENGTH_MAX = 200 }; // of what a client says

static bool has_header(const struct http_head *head, const char *name)
{
    return http_header_find(head, name).data != NULL;
}

static int shown_length(struct bytes text)
{
    return (int)(text.length < SHOWN_LENGTH_MAX ? text.length : SHOWN_LENGTH_MAX);
}

// --- Machines ----------------------------------------------------------------------------------

// nginx speaks HTTP/1.0 to the servers behind it unless it is told otherwise, and then says nothing
// of its client.
static bool is_proxied(const struct http_head *head)
{
    return head->is_1_0 || has_header(head, "Forwarded") || has_header(head, "X-Forwarded-For") ||
           has_header(head, "X-Real-IP") || has_header(head, "Via");
}

static int judge_machine(struct http *http, const struct http_head *head)
{
    const struct frontend_config *config = &http->config;
    bool is_open = http->settings->openness == HTTP_OPEN || !service_is_open(config->service);
    if (config->refusal != NULL) {
        return http_answer_problem(
            http, &HTTP_FORBIDDEN,
            "this address accepts only encrypted requests from your machine: use https://");
    }
    if (!is_open && (!config->is_local || is_proxied(head))) {
        return http_answer_problem(
            http, &HTTP_FORBIDDEN,
            "HTTP from other machines and proxies is refused as long as clients need no token "
            "(HTTP/1.0 counts as a proxy): give yours tokens (weir access add) and run weir access "
            "on, or write http: open into this node's configuration");
    }
    if (config->is_administrator && is_proxied(head)) {
        return http_answer_problem(
            http, &HTTP_FORBIDDEN,
            "root and the node's own user may do everything over this socket, so a proxy must not "
            "use it as one of them: let it connect to the node's TCP port");
    }
    return 0;
}

// --- Pages -------------------------------------------------------------------------------------

// The host that the client believes to talk to: that of the target goes before the header.
static struct bytes host_of(struct http_request *request)
{
    struct bytes host = request->target.host;
    return host.data != NULL ? host : http_header_find(&request->head, "Host");
}

static bool has_scheme(struct bytes origin, const char *scheme)
{
    struct bytes found;
    return http_take_until(&origin, ':', &found) && http_name_is(found, scheme);
}

// Removes the default port of the origin's scheme from the end of `text`. Browsers leave it out,
// but people and proxies may write it.
static struct bytes without_default_port(struct bytes text, struct bytes origin)
{
    const char *port = has_scheme(origin, "https")  ? ":443"
                       : has_scheme(origin, "http") ? ":80"
                                                    : "";
    size_t length = strlen(port);
    if (text.length > length && memcmp(text.data + text.length - length, port, length) == 0) {
        text.length -= length;
    }
    return text;
}

// "http://db1:3000" and "db1:3000".
static bool is_own_origin(struct bytes origin, struct bytes host)
{
    host = without_default_port(host, origin);
    origin = without_default_port(origin, origin);
    return origin.length > host.length + 3 && host.length > 0 &&
           memcmp(origin.data + origin.length - host.length - 3, "://", 3) == 0 &&
           strncasecmp((const char *)origin.data + origin.length - host.length,
                       (const char *)host.data, host.length) == 0;
}

static bool is_in(struct bytes text, const char *const *list, unsigned count)
{
    unsigned i = 0;
    while (i < count && !http_name_is(text, list[i])) {
        i++;
    }
    return i < count;
}

static bool is_allowed_origin(const struct http_settings *settings, struct bytes origin)
{
    origin = without_default_port(origin, origin);
    for (unsigned i = 0; i < settings->origins_count && origin.length > 0; i++) {
        struct bytes allowed = bytes_of_text(settings->origins[i]);
        allowed = without_default_port(allowed, allowed);
        if (allowed.length == origin.length &&
            strncasecmp((const char *)allowed.data, (const char *)origin.data, origin.length) ==
                0) {
            return true;
        }
    }
    return false;
}

void http_set_cors_headers(struct http *http, const struct http_head *head)
{
    struct bytes origin = http_header_find(head, "Origin");
    buffer_clear(&http->headers); // a request that was not taken comes again
    if (is_allowed_origin(http->settings, origin)) {
        http_add_header(http, "Access-Control-Allow-Origin", origin);
        http_add_header(http, "Access-Control-Expose-Headers", bytes_of_text("*"));
        http_add_header(http, "Vary", bytes_of_text("Origin"));
    }
}

// What a page asked for without saying where it is from: an image, a script, a link.
static bool is_foreign_part(const struct http_head *head)
{
    struct bytes site = http_header_find(head, "Sec-Fetch-Site");
    bool is_link = http_name_is(http_header_find(head, "Sec-Fetch-Mode"), "navigate") &&
                   (head->verb == HTTP_VERB_GET || head->verb == HTTP_VERB_HEAD);
    return !is_link && (http_name_is(site, "cross-site") || http_name_is(site, "same-site"));
}

// Version 1.0 of the CloudEvents webhook specification has senders put their DNS name into Origin.
// A browser never sends such a value: its origins have a scheme, or are "null".
static bool is_webhook_origin(const struct http_request *request, struct bytes origin)
{
    enum http_verb verb = request->head.verb;
    return (verb == HTTP_VERB_POST || verb == HTTP_VERB_OPTIONS) &&
           http_path_takes_events(request) && !has_header(&request->head, "Sec-Fetch-Site") &&
           memchr(origin.data, '.', origin.length) != NULL &&
           memchr(origin.data, ':', origin.length) == NULL;
}

// Whether any other page than the node's own, over https, has caused the request.
static bool is_from_other_page(struct http_request *request)
{
    struct bytes site = http_header_find(&request->head, "Sec-Fetch-Site");
    struct bytes origin = http_header_find(&request->head, "Origin");
    return http_name_is(site, "cross-site") || http_name_is(site, "same-site") ||
           (origin.data != NULL && !is_webhook_origin(request, origin) &&
            !(has_scheme(origin, "https") && is_own_origin(origin, host_of(request))));
}

static int judge_page(struct http *http, struct http_request *request)
{
    const struct http_head *head = &request->head;
    struct bytes origin = http_header_find(head, "Origin");
    if (is_allowed_origin(http->settings, origin)) {
        return 0;
    }
    http_add_header(http, "Cross-Origin-Resource-Policy", bytes_of_text("same-origin"));
    if (origin.data == NULL) {
        return !is_foreign_part(head)
                   ? 0
                   : http_answer_problem(http, &HTTP_FORBIDDEN,
                                         "pages from elsewhere can link to this, but not include "
                                         "it: let them use fetch or EventSource, and add their "
                                         "address to http_origins in the node's configuration");
    }
    if (http_name_is(origin, "null")) {
        return http_answer_problem(
            http, &HTTP_FORBIDDEN,
            "pages that come from a file or a sandbox may not use this node: get them from a web "
            "server, and add its address to http_origins in the node's configuration");
    }
    // Pages cannot set Sec-Fetch-Site: behind a proxy that changes Host it tells their own node.
    if (is_own_origin(origin, host_of(request)) || is_webhook_origin(request, origin) ||
        http_name_is(http_header_find(head, "Sec-Fetch-Site"), "same-origin")) {
        return 0;
    }
    return http_answer_problem(http, &HTTP_FORBIDDEN,
                               "pages from %.*s may not use this node: add that address to "
                               "http_origins in its configuration, or, if this is the node's own "
                               "page, let your proxy pass on the header Host",
                               shown_length(origin), (const char *)origin.data);
}

// What a browser asks before a page's request; it sends no token with that.
static int answer_preflight(struct http *http)
{
    http_add_header(http, "Access-Control-Allow-Methods",
                    bytes_of_text("GET, HEAD, POST, PUT, PATCH, DELETE"));
    http_add_header(http, "Access-Control-Allow-Headers", bytes_of_text("Authorization, *"));
    http_add_header(http, "Access-Control-Max-Age", bytes_of_text("7200"));
    http_answer(http, 204, NULL, bytes_of(NULL, 0));
    return HTTP_ANSWERED;
}

// --- Tokens ------------------------------------------------------------------------------------

// Returns the text after the scheme in Authorization, or no bytes if the header has another scheme.
static struct bytes credentials_of(const struct http_head *head, const char *wanted_scheme)
{
    struct bytes value = http_header_find(head, "Authorization");
    struct bytes scheme;
    if (!http_take_until(&value, ' ', &scheme) || !http_name_is(scheme, wanted_scheme)) {
        return bytes_of(NULL, 0);
    }
    while (value.length > 0 && *value.data == ' ') {
        value = bytes_of(value.data + 1, value.length - 1);
    }
    return value;
}

// A browser remembers a Basic password, and adds it to the requests of any page.
static bool is_from_browser(const struct http_head *head)
{
    return has_header(head, "Origin") || has_header(head, "Sec-Fetch-Site");
}

// Finds the token in Authorization: a Bearer token, or a Basic password that begins like a token or
// a JWT.
// Other credentials are meant for a proxy, and give no bytes. The result may point into `decoded`.
static int find_header_token(const struct http_head *head, struct buffer *decoded,
                             struct bytes *token_out)
{
    static const char prefix[] = "weir_";
    struct bytes basic = credentials_of(head, "Basic");
    *token_out = credentials_of(head, "Bearer");
    if (basic.length == 0 || is_from_browser(head)) {
        return 0;
    }
    int err = base64_decode(BASE64_STANDARD, basic, decoded);
    if (err != 0) {
        return err == ERR_INVALID ? 0 : err;
    }
    struct bytes password = buffer_bytes(decoded);
    struct bytes user;
    if (http_take_until(&password, ':', &user) &&
        (token_is_jwt(password) || (password.length >= strlen(prefix) &&
                                    memcmp(password.data, prefix, strlen(prefix)) == 0))) {
        *token_out = password;
    }
    return 0;
}

// EventSource cannot send headers.
static bool is_stream(const struct http *http, struct http_request *request)
{
    struct bytes rest;
    const struct http_route *route =
        http_route_find(request->head.verb, request->target.raw_path, &rest);
    return route != NULL && route->ask == http_read &&
           (http->is_event_source || http_parameter_find(&request->target, "follow") != NULL);
}

static void log_malformed_token(const struct http *http)
{
    const char *client = http->config.peer_name ? http->config.peer_name : "";
    token_log_refusal(http->config.service, client, "it does not have the form of a token");
}

static int use_derived_token(struct http *http, struct bytes given)
{
    uint8_t token[DERIVED_TOKEN_BYTES_MAX];
    size_t length = 0;
    int err = derived_token_parse(given, token, &length);
    if (err == 0) {
        err = http_use_derived_token(http, bytes_of(token, length));
    }
    if (err == ERR_INVALID) {
        log_malformed_token(http);
        return http_answer_problem(http, &HTTP_NO_TOKEN,
                                   "this derived token is not valid: it is cut off, malformed, or "
                                   "of a newer version of weir");
    }
    if (err == 0 && session_denial(http->session) != NULL) {
        http->keeps_alive = false; // so each forged signature costs its sender a connection
    }
    return err;
}

// Makes the session of the client with that token; length 0: without one.
static int use_token(struct http *http, struct bytes given, bool is_foreign)
{
    uint8_t room[TOKEN_LENGTH];
    struct bytes token = {0};
    struct reason reason;
    if (derived_token_has_prefix(given)) {
        return use_derived_token(http, given);
    }
    if (given.length > 0 && token_of_text(given, room, &token, &reason) != 0) {
        log_malformed_token(http);
        return http_answer_problem(http, &HTTP_NO_TOKEN, "%s", reason.text);
    }
    // A browser shows its user's certificate for any page.
    int err =
        token.length == 0 && is_foreign ? http_use_nothing(http) : http_use_token(http, token);
    if (err == 0 && token.length != TOKEN_LENGTH && http->has_credential &&
        session_denial(http->session) != NULL) {
        http->keeps_alive = false; // so each forged signature costs its sender a connection
    }
    return err;
}

// Senders try their URL with HEAD before they post to it.
static bool is_delivery(const struct http_request *request)
{
    enum http_verb verb = request->head.verb;
    return (verb == HTTP_VERB_POST || verb == HTTP_VERB_HEAD) && http_path_takes_events(request);
}

static int refuse_token_in_url(struct http *http)
{
    return http_answer_problem(
        http, &HTTP_BAD_PARAMETER,
        "only streams (GET /events with follow, or EventSource) take a token that consumes in the "
        "URL, and only POST /events takes a token that produces there. For this request, send "
        "a token with the right for it as Authorization: Bearer TOKEN");
}

static int judge_token_in_url(struct http *http, struct http_request *request)
{
    if (session_derived_token(http->session).length > 0) {
        return 0;
    }
    if (!session_has_url_token(http->session)) {
        return http_answer_problem(
            http, &HTTP_FORBIDDEN,
            "others may see the token in a URL, and this one was not made for that: use one that "
            "was made with weir access add NAME %s NAMES --expires 1d --url",
            is_stream(http, request) ? "--read" : "--produce");
    }
    bool produces = session_rights(http->session)->produce.count > 0;
    bool is_allowed = produces ? is_delivery(request) : is_stream(http, request);
    return is_allowed ? 0 : refuse_token_in_url(http);
}

static const char *missing_token_advice(const struct http_head *head)
{
    if (credentials_of(head, "Basic").length == 0) {
        return "";
    }
    return is_from_browser(head)
               ? ". Basic authentication is ignored in requests with Origin or Sec-Fetch-Site"
               : ". With Basic authentication, the token must be the password";
}

static int judge_given_token(struct http *http, struct http_request *request,
                             struct bytes in_header)
{
    const struct http_parameter *in_url = http_url_token_take(&request->target);
    if (in_url != NULL && in_header.length > 0) {
        return http_answer_problem(http, &HTTP_BAD_PARAMETER,
                                   "the request has two tokens, in the URL and in the header "
                                   "Authorization: use the header alone");
    }
    if (in_url != NULL && !is_stream(http, request) && !is_delivery(request)) {
        return refuse_token_in_url(http);
    }
    if (in_url != NULL && token_is_jwt(in_url->value)) {
        return http_answer_problem(http, &HTTP_BAD_PARAMETER,
                                   "others may see a URL, so it must not have a JWT: send it as "
                                   "Authorization: Bearer JWT");
    }
    int err =
        use_token(http, in_url != NULL ? in_url->value : in_header, is_from_other_page(request));
    if (err != 0) {
        return err;
    }
    http->verdict->has_session = true;
    const struct denial *denial = session_denial(http->session);
    if (denial != NULL && denial->code != WIRE_DENIED) {
        http_answer_error(http, denial->code, bytes_of_text(denial->text));
        return HTTP_ANSWERED;
    }
    if (denial != NULL) {
        struct http_problem problem = HTTP_NO_TOKEN;
        problem.detail = denial->detail;
        if (http->has_credential) {
            http->keeps_alive = false; // a removed token keeps no place
            return http_answer_problem(http, &problem, "%s", denial->text);
        }
        return http_answer_problem(http, &problem,
                                   "this node needs a token: send it as Authorization: Bearer "
                                   "TOKEN. An administrator makes one with weir access add%s",
                                   missing_token_advice(&request->head));
    }
    return in_url != NULL && http->has_token ? judge_token_in_url(http, request) : 0;
}

static int judge_token(struct http *http, struct http_request *request)
{
    struct buffer decoded = {0};
    struct bytes in_header;
    int err = find_header_token(&request->head, &decoded, &in_header);
    if (err == 0) {
        err = judge_given_token(http, request, in_header);
    }
    buffer_deinit(&decoded);
    return err;
}

// --- Names -------------------------------------------------------------------------------------

// "db1.example:3000" without its port, and without the dot that may end a name.
static struct bytes name_of(struct bytes host)
{
    const uint8_t *colon = host.length > 0 ? memrchr(host.data, ':', host.length) : NULL;
    size_t length = colon != NULL ? (size_t)(colon - host.data) : host.length;
    length -= length > 0 && host.data[length - 1] == '.';
    return bytes_of(host.data, length);
}

// Names that no stranger can make lead here: IP addresses, whose last part is a number, localhost,
// and others without a dot.
static bool is_plain_name(struct bytes name)
{
    const uint8_t *dot = name.length > 0 ? memrchr(name.data, '.', name.length) : NULL;
    if (dot == NULL || name.data[0] == '[') {
        return true;
    }
    const uint8_t *end = name.data + name.length;
    const uint8_t *at = dot + 1;
    while (at < end && *at >= '0' && *at <= '9') {
        at++;
    }
    return at == end && at > dot + 1;
}

static int judge_name(struct http *http, struct bytes name)
{
    const struct http_settings *settings = http->settings;
    const char *peer = http->config.peer_name != NULL ? http->config.peer_name : "";
    struct bytes own = name_of(bytes_of_text(settings->advertised ? settings->advertised : ""));
    if (strncmp(peer, "unix:", 5) == 0 || is_plain_name(name) ||
        is_in(name, settings->names, settings->names_count) ||
        (name.length == own.length &&
         strncasecmp((const char *)name.data, (const char *)own.data, own.length) == 0)) {
        return 0;
    }
    return http_answer_problem(http, &HTTP_FORBIDDEN,
                               "this node does not know the name %.*s: add it to http_names in its "
                               "configuration, or use the IP address, or a token",
                               shown_length(name), (const char *)name.data);
}

// --- Conditions --------------------------------------------------------------------------------

// If-Match, If-None-Match and so on, and the If of WebDAV. The cluster and the node are checked
// already.
static bool is_condition(struct bytes name)
{
    return http_name_is(name, "If") ||
           (name.length > 3 && http_name_is(bytes_of(name.data, 3), "If-") &&
            !http_name_is(name, HTTP_IF_CLUSTER) && !http_name_is(name, HTTP_IF_NODE));
}

// Whether the full answer to a GET satisfies the condition (RFC 9110, 13.1). Answers have neither
// an ETag nor a modification date, so a client's copy never counts as current.
static bool allows_full_answer(const struct http_header *header)
{
    if (http_name_is(header->name, "If-Match")) {
        return bytes_are(header->value, "*");
    }
    if (http_name_is(header->name, "If-None-Match")) {
        return !bytes_are(header->value, "*");
    }
    return http_name_is(header->name, "If-Modified-Since") ||
           http_name_is(header->name, "If-Range");
}

static int refuse_conditions(struct http *http, const struct http_request *request)
{
    const struct http_head *head = &request->head;
    struct bytes rest;
    if (http_route_find(head->verb, request->target.raw_path, &rest) == NULL) {
        return 0; // 404 and 405 take precedence
    }
    const char *change = head->verb == HTTP_VERB_POST || head->verb == HTTP_VERB_PUT ? "stored"
                         : head->verb == HTTP_VERB_PATCH                             ? "changed"
                         : head->verb == HTTP_VERB_DELETE                            ? "removed"
                                                                                     : NULL;
    for (unsigned i = 0; i < head->headers_count; i++) {
        const struct http_header *header = &head->headers[i];
        if (is_condition(header->name) && (change != NULL || !allows_full_answer(header))) {
            return http_answer_problem(
                http, &HTTP_NOT_IMPLEMENTED,
                "nothing was %s: this version of weir cannot check the condition in %.*s; send the "
                "request without that header",
                change != NULL ? change : "read", shown_length(header->name),
                (const char *)header->name.data);
        }
    }
    return 0;
}

// -----------------------------------------------------------------------------------------------

static bool has_body(const struct http_head *head)
{
    return head->length > 0 || head->is_chunked;
}

// Anybody may ask whether the node works, but not make it keep a body.
bool http_is_probe(const struct http_request *request)
{
    struct bytes path = request->target.raw_path;
    return (bytes_are(path, "/livez") || bytes_are(path, "/readyz")) && !has_body(&request->head);
}

// A browser must load the console before the console can ask for a token. Its files hold no data.
static bool is_console_file(const struct http_request *request)
{
    struct bytes rest;
    const struct http_route *route =
        http_route_find(request->head.verb, request->target.raw_path, &rest);
    return route != NULL && route->ask == http_console && !has_body(&request->head);
}

static int check_client(struct http *http, struct http_request *request)
{
    const struct http_head *head = &request->head;
    if (http->settings->openness == HTTP_OFF) {
        return http_answer_problem(
            http, &HTTP_FORBIDDEN,
            "HTTP is turned off on this node: its configuration says http: off");
    }
    if (!has_header(head, "Host") && !head->is_1_0) {
        return http_answer_problem(http, &HTTP_BAD_REQUEST, "the header Host is missing");
    }
    if (http_is_probe(request)) {
        bool is_preflight = head->verb == HTTP_VERB_OPTIONS &&
                            is_allowed_origin(http->settings, http_header_find(head, "Origin"));
        return is_preflight ? answer_preflight(http) : http_use_nothing(http);
    }
    int err = judge_machine(http, head);
    err = err != 0 ? err : judge_page(http, request);
    if (err == 0 && head->verb == HTTP_VERB_OPTIONS) {
        err = http_handshake_answer(http, request);
        return err != 0 ? err : answer_preflight(http);
    }
    if (err != 0) {
        return err;
    }
    err = is_console_file(request) ? http_use_nothing(http) : judge_token(http, request);
    return err != 0 || http->has_token ? err : judge_name(http, name_of(host_of(request)));
}

static int judge_request(struct http *http, struct http_request *request)
{
    // The cluster comes first: its client must move on, whatever else a foreign node would refuse.
    int err = http_cluster_check(http, &request->head);
    if (err != 0) {
        return err;
    }
    err = check_client(http, request);
    if (err == 0) {
        err = http_node_check(http, request);
    }
    if (err != 0) {
        return err;
    }
    return refuse_conditions(http, request);
}

// The session never sees this request. Its query is left out, because it may hold secrets.
static void audit_refusal(struct http *http, const struct http_request *request,
                          const struct http_verdict *verdict)
{
    const struct http_head *head = &request->head;
    struct bytes rest;
    const struct http_route *route = http_route_find(head->verb, request->target.raw_path, &rest);
    if (route == NULL || !route->is_act) {
        return;
    }
    struct audit_line line;
    audit_line_init(&line, "http-request");
    audit_line_add(&line, "method",
                   bytes_of_text(head->verb == HTTP_VERB_POST    ? "POST"
                                 : head->verb == HTTP_VERB_PUT   ? "PUT"
                                 : head->verb == HTTP_VERB_PATCH ? "PATCH"
                                                                 : "DELETE"));
    audit_line_add(&line, "path", request->target.raw_path);
    enum audit_outcome outcome =
        verdict->status == 401 || verdict->status == 403 ? AUDIT_DENIED : AUDIT_FAILED;
    struct bytes reason = bytes_of_text(verdict->reason.text);
    if (verdict->has_session && http->session != NULL) {
        audit_record(http->session, &line, outcome, reason);
        return;
    }
    const char *address = http->config.peer_name != NULL ? http->config.peer_name : "";
    audit_record_stranger(http->config.service, address, has_header(head, "Authorization"), &line,
                          outcome, reason);
}

int http_gate(struct http *http, struct http_request *request)
{
    struct http_verdict verdict = {0};
    http->verdict = &verdict;
    int err = judge_request(http, request);
    http->verdict = NULL;
    if (verdict.status != 0) {
        audit_refusal(http, request, &verdict);
    }
    return err;
}
