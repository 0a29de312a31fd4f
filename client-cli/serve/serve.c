// Requests are stored for all readers of their namespace, so by default they keep only headers that
// hold no secrets. --expire has no default: removing needs rights, and keeping stores passwords.

#include "client-cli/serve/serve.h"

#include <stdio.h>

#include "client-cli/common/option_values.h"
#include "client-cli/serve/gateway.h"
#include "client-cli/serve/request_head.h"
#include "proto/model/removal/ttl.h"
#include "proto/text/parse.h"

enum { HEADER_NAME_BYTES_MAX = 200 }; // with its prefix, it fits the key of an attribute

static const char *const default_headers[] = {
    "accept", "accept-language", "content-encoding", "content-type", "host", "origin", "user-agent",
};

static void add_name(struct name_list *list, const char *name, struct option_parser *parser)
{
    if (name_list_has(list, name)) {
        return;
    }
    if (list->count == NAME_LIST_MAX) {
        option_refuse(parser, "%s: at most %d names fit", parser->label, NAME_LIST_MAX);
    }
    list->names[list->count++] = name;
}

static void add_header(void *input, const char *text, struct option_parser *parser)
{
    struct gateway_options *options = input;
    if (!header_is_token(bytes_of_text(text)) || strlen(text) > HEADER_NAME_BYTES_MAX) {
        option_refuse(parser, "--header: '%s' is not the name of a header, such as Cookie", text);
    }
    add_name(&options->headers, text, parser);
}

static void add_host(void *input, const char *text, struct option_parser *parser)
{
    struct gateway_options *options = input;
    if (!header_is_token(bytes_of_text(text))) {
        option_refuse(parser, "--allow-host: '%s' is not a host name without a port", text);
    }
    add_name(&options->hosts, text, parser);
}

static void add_origin(void *input, const char *text, struct option_parser *parser)
{
    struct gateway_options *options = input;
    const char *rest = strstr(text, "://");
    if (strcmp(text, "*") != 0 && (!rest || strchr(rest + strlen("://"), '/'))) {
        option_refuse(parser, "--allow-origin: '%s' is not SCHEME://HOST[:PORT]", text);
    }
    add_name(&options->origins, text, parser);
}

static void set_listen(void *input, const char *text, struct option_parser *parser)
{
    struct gateway_options *options = input;
    char address[2 * sizeof options->listen];
    snprintf(address, sizeof address, "%s%s", strchr(text, ':') ? "" : "127.0.0.1:", text);
    if (!parse_address(address, &options->listen)) {
        option_refuse(parser, "--listen: '%s' is not [HOST:]PORT (8080, [::1]:8080)", text);
    }
}

static uint64_t parse_ttl(const char *text, const char *alternative, struct option_parser *parser)
{
    uint64_t ms = 0;
    if (!parse_duration_ms(text, &ms) || !ttl_is_valid(ms)) {
        option_refuse(parser, "%s: '%s' is not a duration " TTL_RANGE_TEXT " (90s, 1h, 7d)%s",
                      parser->label, text, alternative);
    }
    return ms;
}

static void set_ttl(void *input, const char *text, struct option_parser *parser)
{
    struct gateway_options *options = input;
    options->ttl_ms = parse_ttl(text, "", parser);
}

static void set_expire(void *input, const char *text, struct option_parser *parser)
{
    struct gateway_options *options = input;
    options->expire_ms = strcmp(text, "never") == 0 ? 0 : parse_ttl(text, " or never", parser);
    options->expire_text = text;
}

static void refuse_pattern(const char *option, const char *name, struct option_parser *parser)
{
    if (name && strchr(name, '*')) {
        option_refuse(parser, "%s: '%s' is a pattern; name one namespace, without *", option, name);
    }
}

static void complete_options(void *input, struct option_parser *parser)
{
    struct gateway_options *options = input;
    if (!options->name) {
        option_refuse(parser, "missing namespace: -n NS");
    }
    if (!options->listen.port[0]) {
        option_refuse(parser, "missing port: --listen [HOST:]PORT");
    }
    if (!options->expire_text) {
        option_refuse(parser, "missing --expire: requests and replies are stored, with any "
                              "passwords in them. Remove them with --expire 1m, or keep them with "
                              "--expire never");
    }
    if (options->expire_ms != 0 && options->ttl_ms != 0) {
        option_refuse(parser, "--ttl needs --expire never: a duration there removes requests too");
    }
    if (options->expire_ms != 0) {
        options->ttl_ms = options->expire_ms;
    }
    if (options->expire_ms != 0 && options->expire_ms < options->timeout_ms) {
        option_refuse(parser, "--expire is shorter than --timeout, so a request could go while its "
                              "client waits: raise it, or lower --timeout");
    }
    refuse_pattern("-n", options->name, parser);
    refuse_pattern("--reply", options->reply_name, parser);
    if (!options->reply_name) {
        snprintf(options->default_reply_name, sizeof options->default_reply_name,
                 "%s" REPLIES_SUFFIX, options->name);
        parser->label = "--reply";
        options->reply_name = option_namespace(options->default_reply_name, parser);
    }
}

static const struct option_choice expire_choices[] = {{"never"}, {0}};

static const struct option_row rows[] = {
    {"namespace", 'n', "NS", NULL, "Namespace for the requests",
     AS_NAMESPACE(struct gateway_options, name), .label = "-n", .is_usual = true, .is_once = true},
    {"listen", 0, "[HOST:]PORT", NULL, "Listen here (default host: 127.0.0.1)", .set = set_listen,
     .is_usual = true, .is_once = true},
    {"header", 0, "NAME", NULL, "Also store this header, such as Cookie; repeatable",
     .set = add_header, .is_usual = true},
    {"reply", 0, "NS", NULL, "Wait for replies in this namespace (default: NS/reply)",
     AS_NAMESPACE(struct gateway_options, reply_name)},
    {"timeout", 0, "DURATION", NULL, "Wait this long for a reply (default: 5s)",
     AS_DURATION(struct gateway_options, timeout_ms, 1, INT32_MAX), .is_usual = true},
    {"expire", 0, "DURATION|never", NULL,
     "Remove requests and replies after this time; required. A duration needs an age policy for "
     "the namespace of the replies, and sets a lasting one if that is still empty",
     .set = set_expire, .choices = expire_choices, .is_usual = true},
    {"ttl", 0, "DURATION", NULL,
     "With --expire never: remove only requests after this time. While access is on, either "
     "duration needs the right --trim",
     .set = set_ttl},
    {"allow-host", 0, "NAME", NULL, "Accept this host name, or * for all; repeatable",
     .set = add_host},
    {"allow-origin", 0, "ORIGIN", NULL,
     "Accept requests from the web pages of this site, or * for all; repeatable",
     .set = add_origin},
    {"max-waiting", 0, "N", NULL, "Let up to N requests wait for replies (default: 256)",
     AS_NUMBER(struct gateway_options, waiting_max, 1, 65536)},
    {"max-buffer-mb", 0, "N", NULL, "Hold up to N MiB of bodies (default: 128)",
     AS_NUMBER(struct gateway_options, buffer_mb_max, 1, 4095)},
    {"client-timeout", 0, "DURATION", NULL,
     "Disconnect a client that takes longer to send a head or a body, or to read a response "
     "(default: 30s)",
     AS_DURATION(struct gateway_options, client_timeout_ms, 1, INT32_MAX)},
    {0},
};

static const struct syntax serve_syntax = {
    .options = {rows, complete_options},
    .description = "Store each HTTP request as an event, and answer with a worker's reply. The "
                   "event's data is the body, and its attributes are method, path, query and "
                   "header.NAME. To start a node, run weir-server instead.",
    .notes = "A reply may have the attributes status, content-type and header.NAME. With the "
             "content type " RESPONSE_CGI_TYPE ", its data begins with header lines, such as "
             "`Status: 404', and an empty line.",
    .examples = {"weir exec --subscription web -n /web --reply -- tr a-z A-Z &",
                 "weir serve -n /web --listen 8080 --expire 1m",
                 "weir serve -n /web --listen 8080 --header Cookie --expire 1m"},
};

static int run_serve(struct cli *cli, int argc, char **argv)
{
    struct gateway_options options = {
        .headers.count = sizeof default_headers / sizeof *default_headers,
        .timeout_ms = REPLIES_TIMEOUT_MS,
        .client_timeout_ms = 30000,
        .waiting_max = 256,
        .buffer_mb_max = 128,
    };
    memcpy(options.headers.names, default_headers, sizeof default_headers);
    command_parse(&command_serve, cli, argc, argv, &options);
    return gateway_run(cli, &options);
}

const struct command command_serve = {
    .name = "serve",
    .summary = "answer HTTP requests with the replies of workers",
    .task = TASK_WORK,
    .syntax = &serve_syntax,
    .run = run_serve,
};
