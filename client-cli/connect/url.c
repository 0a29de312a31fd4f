// Every user of a machine can read a process's arguments, so a password must come from a file.

#include "client-cli/connect/url.h"

#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>

static const struct scheme {
    const char *prefix;
    enum url_system system;
} schemes[] = {
    {"sqlite:", URL_SQLITE}, {"postgresql://", URL_POSTGRES}, {"postgres://", URL_POSTGRES},
    {"kafka://", URL_KAFKA}, {"amqp://", URL_AMQP},           {"amqps://", URL_AMQP},
    {"http://", URL_HTTP},   {"https://", URL_HTTP},          {"", URL_UNKNOWN},
};

// Returns the length without final white space, or CONNECT_URL_SIZE if the file is too long.
static size_t read_file(const char *path, struct option_parser *parser, char out[CONNECT_URL_SIZE])
{
    FILE *file = fopen(path, "re");
    size_t length = file ? fread(out, 1, CONNECT_URL_SIZE, file) : 0;
    if (!file || ferror(file)) {
        option_refuse(parser, "%s: cannot read %s: %s", parser->label, path, strerror(errno));
    }
    (void)fclose(file);
    while (length > 0 && length < CONNECT_URL_SIZE && isspace((unsigned char)out[length - 1])) {
        length--;
    }
    return length;
}

static void take_text(const char *argument, struct option_parser *parser,
                      char out[CONNECT_URL_SIZE])
{
    static const char byte_order_mark[] = "\xEF\xBB\xBF";
    size_t length = argument[0] == '@' ? read_file(argument + 1, parser, out)
                                       : (size_t)snprintf(out, CONNECT_URL_SIZE, "%s", argument);
    if (length >= CONNECT_URL_SIZE) {
        option_refuse(parser, "%s: a URL has at most %d bytes", parser->label,
                      CONNECT_URL_SIZE - 1);
    }
    out[length] = '\0';
    for (size_t i = 0; i < length; i++) {
        if (iscntrl((unsigned char)out[i])) {
            option_refuse(parser, "%s: a URL is one line of UTF-8 without control characters",
                          parser->label);
        }
    }
    size_t mark = strlen(byte_order_mark);
    if (strncmp(out, byte_order_mark, mark) == 0) {
        memmove(out, out + mark, length - mark + 1);
    }
}

// In user:pass/word@host, the start of the password would be taken for a port, and be printed.
static bool has_split_login(enum url_system system, const char *host)
{
    size_t length = strcspn(host, "/?#");
    const char *colon = memrchr(host, ':', length);
    bool has_bad_port = colon && host[length - 1] != ']' &&
                        colon + 1 + strspn(colon + 1, "0123456789") != host + length;
    if (has_bad_port) {
        return strchr(host, '@') != NULL;
    }
    return system != URL_HTTP && memchr(host, '@', strcspn(host, "?"));
}

// `rest` follows the "://" in url->text.
static void hide_secrets(struct connect_url *url, const char *rest, bool is_from_file,
                         struct option_parser *parser)
{
    // libpq allows ? and # in a password.
    const char *at = memrchr(rest, '@', strcspn(rest, url->system == URL_POSTGRES ? "/" : "/?#"));
    const char *host = at ? at + 1 : rest;
    const char *query = strchrnul(rest, '?');
    if (at && url->system == URL_KAFKA) {
        option_refuse(parser, "%s: put Kafka's login into the file of --kafka-config",
                      parser->label);
    }
    if (!is_from_file &&
        (memchr(rest, ':', (size_t)(host - rest)) || strcasestr(query, "password="))) {
        option_refuse(parser,
                      "%s: other users can see a password in an argument. Put the URL into a "
                      "file, and use %s @FILE",
                      parser->label, parser->label);
    }
    if (has_split_login(url->system, host) || (at && memchr(rest, '@', (size_t)(at - rest)))) {
        option_refuse(parser, "%s: in a name or password, write / ? # @ as %%2F %%3F %%23 %%40",
                      parser->label);
    }
    if (url->system != URL_POSTGRES && strcspn(host, ":/?#") == 0) {
        option_refuse(parser, "%s: the URL has no host", parser->label);
    }
    char *end = mempcpy(url->shown, url->text, (size_t)(rest - url->text));
    end = mempcpy(end, host, strcspn(host, url->system == URL_HTTP ? "/?#" : "?"));
    *end = '\0';
}

void connect_url_parse(const char *argument, struct option_parser *parser,
                       struct connect_url *url_out)
{
    take_text(argument, parser, url_out->text);
    const struct scheme *scheme = schemes;
    while (strncmp(url_out->text, scheme->prefix, strlen(scheme->prefix)) != 0) {
        scheme++;
    }
    url_out->system = scheme->system;
    const char *rest = url_out->text + strlen(scheme->prefix);
    if (scheme->system == URL_SQLITE) {
        // Other programs disagree on whether sqlite:///shop.db is an absolute path.
        if (rest[0] == '\0' || strncmp(rest, "//", 2) == 0) {
            option_refuse(parser, "%s: write sqlite:shop.db or sqlite:/var/lib/shop.db",
                          parser->label);
        }
        memcpy(url_out->shown, url_out->text, sizeof url_out->shown);
    } else if (scheme->system != URL_UNKNOWN) {
        hide_secrets(url_out, rest, argument[0] == '@', parser);
    }
}
