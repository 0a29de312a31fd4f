// A flag beats the environment, also across kinds: -H or -p beats WEIR_SOCKET.

#include "client-cli/common/connection_options.h"

#include <assert.h>
#include <errno.h>
#include <poll.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>
#include <time.h>

#include "client-cli/common/option_parser.h"
#include "proto/os/systemd_copy.h"
#include "proto/text/parse.h"

static const struct option_group connection_group = {"Connection"};

static void check_port(struct option_parser *parser, const char *text, const char *where)
{
    uint64_t port;
    if (!parse_number(text, 1, 65535, &port)) {
        option_refuse(parser, "%s: '%s' is not a port (1 to 65535)", where, text);
    }
}

static void check_socket_path(void *input, const char *path, struct option_parser *parser)
{
    if (strlen(path) > CONNECTION_PATH_MAX || !*path) {
        option_refuse(parser,
                      "--socket: the path must have 1 to %d bytes (if it is longer, change to its "
                      "directory): '%s'",
                      CONNECTION_PATH_MAX, path);
    }
}

struct url_scheme {
    const char *prefix;
    const char *port; // of a URL that names none
    bool has_tls;
};

// Narrows a node's URL to the part between the scheme and a final slash. NULL: it is not such a
// URL.
static const struct url_scheme *strip_url(const char **text, size_t *length)
{
    static const struct url_scheme schemes[] = {{"http://", "80", false},
                                                {"https://", "443", true}};
    for (size_t i = 0; i < sizeof schemes / sizeof *schemes; i++) {
        size_t skipped = strlen(schemes[i].prefix);
        if (*length >= skipped && strncasecmp(*text, schemes[i].prefix, skipped) == 0) {
            *text += skipped;
            *length -= skipped;
            *length -= *length > 0 && (*text)[*length - 1] == '/' ? 1 : 0;
            return &schemes[i];
        }
    }
    return NULL;
}

// As an address of libweir; the length is at most CONNECTION_HOST_MAX.
static void format_address(const char *text, size_t length, const char *port,
                           char out[CONNECTION_ADDRESS_SIZE])
{
    const struct url_scheme *scheme = strip_url(&text, &length);
    port = scheme ? scheme->port : port;
    const char *colon = memchr(text, ':', length);
    bool is_ipv6 = colon && text[0] != '[' && memrchr(text, ':', length) != colon;
    bool has_port = colon && !is_ipv6 && !(text[0] == '[' && text[length - 1] == ']');
    snprintf(out, CONNECTION_ADDRESS_SIZE, "%s%.*s%s%s", is_ipv6 ? "[" : "", (int)length, text,
             is_ipv6    ? "]:"
             : has_port ? ""
                        : ":",
             has_port ? "" : port);
}

// The next of a list between commas, which may be empty. False: that was the last.
static bool next_host(const char **rest, const char **text_out, size_t *length_out)
{
    if (!*rest) {
        return false;
    }
    *text_out = *rest;
    *length_out = strcspn(*rest, ",");
    *rest = (*rest)[*length_out] ? *rest + *length_out + 1 : NULL;
    return true;
}

// Returns whether the text is a URL that asks for TLS. A refusal does not repeat the URL, because
// it may hold a token.
static bool check_url(struct option_parser *parser, const char *text, size_t length,
                      const char *where)
{
    const struct url_scheme *scheme = strip_url(&text, &length);
    if (scheme && (length == 0 || strcspn(text, "/?#@") < length)) {
        option_refuse(parser, "%s: a node's URL is %sHOST:PORT, without a path, query or login",
                      where, scheme->prefix);
    }
    return scheme && scheme->has_tls;
}

// Returns how many there are. Sets `has_tls` if one of them is an https URL.
static size_t check_hosts(struct option_parser *parser, const char *list, const char *where,
                          bool *has_tls)
{
    const char *rest = list;
    const char *text;
    size_t length;
    size_t count = 0;
    for (; next_host(&rest, &text, &length); count++) {
        char address[CONNECTION_ADDRESS_SIZE];
        struct weir_address_parts parts;
        struct weir_reason reason = {0};
        *has_tls |= check_url(parser, text, length, where);
        if (length == 0) {
            option_refuse(parser, "%s: empty host in '%s'", where, list);
        } else if (length > CONNECTION_HOST_MAX) {
            option_refuse(parser, "%s: longer than %d bytes", where, CONNECTION_HOST_MAX);
        } else {
            format_address(text, length, "3000", address);
            if (weir_address_split(address, &parts, &reason) != 0) {
                option_refuse(parser, "%s: %s", where, reason.text);
            }
        }
    }
    return count;
}

static void check_count(struct option_parser *parser, size_t count, const char *where)
{
    if (count > CONNECTION_ADDRESSES_MAX) {
        option_refuse(parser, "%s: more than %d addresses", where, CONNECTION_ADDRESSES_MAX);
    }
}

void connection_options_add_hosts(struct connection_options *connection, const char *list,
                                  const char *option, struct option_parser *parser)
{
    connection->addresses_count += check_hosts(parser, list, option, &connection->has_tls);
    check_count(parser, connection->addresses_count, option);
    if (connection->addresses_count <= CONNECTION_ADDRESSES_MAX) {
        connection->hosts[connection->hosts_count++] = list;
    }
}

// NULL: not set. Kubernetes sets WEIR_PORT=tcp://ADDRESS:PORT in all pods if a service is called
// weir.
static const char *port_of_environment(void)
{
    const char *port = getenv("WEIR_PORT");
    return port && *port && strncmp(port, "tcp://", 6) != 0 ? port : NULL;
}

static const char *first_of(const char *given, const char *variable, const char *otherwise)
{
    const char *value = given ? given : getenv(variable);
    return value && *value ? value : otherwise;
}

// NULL: the connection uses TCP.
static const char *socket_path_of(const struct connection_options *connection)
{
    bool is_tcp = connection->hosts_count > 0 || connection->port;
    return is_tcp && !connection->socket_path
               ? NULL
               : first_of(connection->socket_path, "WEIR_SOCKET", NULL);
}

static void check_environment(void *input, struct option_parser *parser)
{
    struct connection_options *connection = input;
    const char *host = getenv("WEIR_HOST");
    const char *port = port_of_environment();
    if (connection->hosts_count == 0 && host && *host) {
        bool has_tls = false;
        check_count(parser, check_hosts(parser, host, "WEIR_HOST", &has_tls), "WEIR_HOST");
        connection->has_tls |= has_tls && !socket_path_of(connection);
    }
    if (!connection->port && port) {
        check_port(parser, port, "WEIR_PORT");
    }
    const char *tls = getenv("WEIR_TLS");
    if (tls && *tls && strcmp(tls, "0") != 0 && strcmp(tls, "1") != 0) {
        option_refuse(parser, "WEIR_TLS: '%s' is neither 1 (encrypt) nor 0", tls);
    }
}

// Other programs take --key for the private key. An event must not get that file's name as its key.
static void check_connection(void *input, struct option_parser *parser)
{
    const struct connection_options *connection = input;
    if (connection->certificate_file && !connection->key_file && option_value(parser, "key")) {
        option_refuse(parser,
                      "--key is not the certificate's private key: name that file with --cert-key. "
                      "To use --key too, give --cert-key even if it is the file of --cert");
    }
    check_environment(input, parser);
}

static void refuse_key(void *input, const char *text, struct option_parser *parser)
{
    option_refuse(parser, "--key is only an option of produce and transact: name a certificate's "
                          "private key with --cert-key");
}

static void add_hosts(void *input, const char *text, struct option_parser *parser)
{
    connection_options_add_hosts(input, text, parser->label, parser);
}

static void check_port_option(void *input, const char *text, struct option_parser *parser)
{
    check_port(parser, text, parser->label);
}

static const struct option_row rows[] = {
    {"host", 'H', "HOST[,...]", &connection_group,
     "Node to connect to, as HOST, HOST:PORT or URL. With several nodes of one cluster: the first "
     "that "
     "answers, and another one when it goes down (default: $WEIR_HOST or localhost)",
     .set = add_hosts, .label = "-H", .is_usual = true},
    {"port", 'p', "PORT", &connection_group,
     "Port, where HOST does not name one (default: $WEIR_PORT or 3000)",
     AS_TEXT(struct connection_options, port), .set = check_port_option, .label = "-p",
     .is_usual = true},
    {"socket", 0, "PATH", &connection_group,
     "Connect to this Unix socket instead (default: $WEIR_SOCKET)",
     AS_TEXT(struct connection_options, socket_path), .set = check_socket_path,
     .complete = COMPLETE_FILE},
    {"tls", 0, NULL, &connection_group,
     "Encrypt, and check the node's certificate (default: $WEIR_TLS)",
     AS_FLAG(struct connection_options, has_tls)},
    {"ca", 0, "FILE", &connection_group,
     "With TLS: trust these authorities (PEM) instead of the system's (default: $WEIR_CA, unless "
     "WEIR_TLS=0)",
     AS_TEXT(struct connection_options, ca_file), .complete = COMPLETE_FILE},
    {"cert", 0, "FILE", &connection_group,
     "With TLS: identify with this certificate and its chain (PEM), unless there is a token. It is "
     "read again after a renewal (default: $WEIR_CERT, unless WEIR_TLS=0)",
     AS_TEXT(struct connection_options, certificate_file), .complete = COMPLETE_FILE},
    {"cert-key", 0, "FILE", &connection_group,
     "The certificate's private key, if it is not in the same file (default: with $WEIR_CERT, "
     "$WEIR_KEY)",
     AS_TEXT(struct connection_options, key_file), .complete = COMPLETE_FILE},
    {"key", 0, "FILE", &connection_group, NULL, .set = refuse_key}, // unless a command has its own
    {"token-file", 0, "FILE", &connection_group,
     "Identify with the token or JWT in this file, which is read again when a node refuses it "
     "(default: with $WEIR_TOKEN)",
     AS_TEXT(struct connection_options, token_file), .complete = COMPLETE_FILE},
    {"insecure", 0, NULL, &connection_group,
     "Send the token to other machines even without TLS, where everyone on the way can read it",
     AS_FLAG(struct connection_options, is_insecure)},
    // `weir run serve` gives this to its commands. The x keeps abbreviated options unambiguous.
    {"x-cluster", 0, "UUID", &connection_group, NULL, AS_TEXT(struct connection_options, cluster)},
    {"verbose", 'v', NULL, &connection_group, "Say more on standard error",
     AS_FLAG(struct connection_options, is_verbose)},
    {"quiet", 'q', NULL, &connection_group, "Print only errors and warnings on standard error",
     AS_FLAG(struct connection_options, is_quiet)},
    {0},
};

const struct option_set connection_option_set = {rows, check_connection, .is_for_connection = true};

static bool has_token(const struct connection_options *connection)
{
    return connection->is_remote ? connection->token_file != NULL
                                 : first_of(connection->token_file, "WEIR_TOKEN", NULL) != NULL;
}

bool connection_options_ask_for_tls(const struct connection_options *connection)
{
    return connection->has_tls || connection->ca_file || connection->certificate_file ||
           connection->key_file;
}

// WEIR_KEY belongs to WEIR_CERT, so it does not count alone or with --cert.
static void choose_tls(const struct connection_options *connection, struct weir_options *out)
{
    bool is_given = connection_options_ask_for_tls(connection);
    const char *setting = connection->is_remote ? "0" : first_of(NULL, "WEIR_TLS", "");
    bool inherits = !connection->is_remote && (is_given || strcmp(setting, "0") != 0);
    out->tls_ca_file = connection->ca_file;
    out->tls_certificate_file = connection->certificate_file;
    out->tls_key_file = connection->key_file;
    if (inherits) {
        out->tls_ca_file = first_of(connection->ca_file, "WEIR_CA", NULL);
    }
    if (inherits && !connection->certificate_file && first_of(NULL, "WEIR_CERT", NULL)) {
        out->tls_certificate_file = getenv("WEIR_CERT");
        out->tls_key_file = first_of(connection->key_file, "WEIR_KEY", NULL);
    }
    out->tls = is_given || out->tls_ca_file || out->tls_certificate_file ||
               (*setting && strcmp(setting, "0") != 0);
}

bool connection_options_has_credential(const struct connection_options *connection)
{
    struct weir_options options;
    choose_tls(connection, &options);
    return has_token(connection) || options.tls_certificate_file;
}

static bool is_regular_file(const char *path)
{
    struct stat status;
    return stat(path, &status) == 0 && S_ISREG(status.st_mode);
}

bool connection_options_may_reread(const struct connection_options *connection)
{
    struct weir_options options;
    choose_tls(connection, &options);
    const char *paths[] = {connection->token_file, options.tls_certificate_file,
                           options.tls_key_file};
    for (size_t i = 0; i < sizeof paths / sizeof *paths; i++) {
        if (paths[i] && !is_regular_file(paths[i])) {
            return false;
        }
    }
    return true;
}

static atomic_bool has_systemd_token;

bool connection_options_read_systemd_token(void)
{
    return atomic_load(&has_systemd_token);
}

// The first word, behind the byte order mark that some editors write. `path` NULL: of WEIR_TOKEN.
static int read_token(const char *path, bool is_remote, char out[CONNECTION_TOKEN_SIZE],
                      struct reason *reason)
{
    char *own = getenv("WEIR_TOKEN");
    FILE *file = path ? fopen(path, "re") : fmemopen(own, strlen(own), "r");
    static_assert(CONNECTION_TOKEN_SIZE == 16383 + 1, "the width below");
    bool is_read = file && fscanf(file, "\xef\xbb\xbf") == 0 && fscanf(file, "%16383s", out) == 1;
    int error = !file || ferror(file) ? errno : 0;
    if (file) {
        fclose(file);
    }
    if ((error == ENOENT || error == ENAMETOOLONG) &&
        (strncmp(path, "weir_", 5) == 0 || strncmp(path, "eyJ", 3) == 0)) {
        return reason_set(reason, ERR_IO,
                          "--token-file wants the name of a file, and this one does not exist%s",
                          is_remote ? "" : ": to give the token itself, set WEIR_TOKEN");
    }
    if (error != 0) {
        return reason_set(reason, ERR_IO, "cannot read the token in %s: %s", path, strerror(error));
    }
    return is_read ? 0
                   : reason_set(reason, ERR_INVALID, "there is no token in %s",
                                path ? path : "WEIR_TOKEN");
}

int connection_options_secure(const struct connection_options *connection, struct weir_options *out,
                              char token[CONNECTION_TOKEN_SIZE], struct reason *reason)
{
    choose_tls(connection, out);
    out->insecure = connection->is_insecure;
    if (connection->token_file && systemd_is_copy(connection->token_file)) {
        atomic_store(&has_systemd_token, true);
    }
    out->token = has_token(connection) ? token : NULL;
    return out->token ? read_token(connection->token_file, connection->is_remote, token, reason)
                      : 0;
}

// `weir access add ... > FILE` leaves the file empty for a moment, so a file that was just changed
// and has no token is waited for. A pipe is not read again: that could block for ever.
static bool reread_token(void *path, char out[WEIR_TOKEN_TEXT_SIZE])
{
    enum { WAIT_SECONDS = 2, PAUSE_MS = 20 };
    for (int waited_ms = 0; waited_ms < WAIT_SECONDS * 1000; waited_ms += PAUSE_MS) {
        struct stat status;
        struct reason ignored;
        if (stat(path, &status) != 0 || !S_ISREG(status.st_mode)) {
            return false;
        }
        int err = read_token(path, false, out, &ignored);
        if (err != ERR_INVALID || time(NULL) - status.st_mtime > WAIT_SECONDS) {
            return err == 0;
        }
        (void)poll(NULL, 0, PAUSE_MS);
    }
    return false;
}

void connection_options_follow_token(const struct connection_options *connection, struct weir *weir)
{
    if (connection->token_file) {
        weir_set_token_source(weir, reread_token, (void *)connection->token_file);
    }
}

void connection_address_format(const char *host, const char *port,
                               char out[CONNECTION_ADDRESS_SIZE])
{
    bool is_ipv6 = strchr(host, ':') && host[0] != '[';
    snprintf(out, CONNECTION_ADDRESS_SIZE, is_ipv6 ? "[%.*s]:%s" : "%.*s:%s", CONNECTION_HOST_MAX,
             host, port);
}

static void add_addresses(struct connection_addresses *addresses, const char *list,
                          const char *port)
{
    const char *text;
    size_t length;
    while (next_host(&list, &text, &length) && addresses->count < CONNECTION_ADDRESSES_MAX) {
        char *out = addresses->texts[addresses->count];
        addresses->list[addresses->count++] = out;
        format_address(text, length, port, out);
    }
}

void connection_options_addresses(const struct connection_options *connection,
                                  struct connection_addresses *addresses)
{
    const char *path = socket_path_of(connection);
    const char *port =
        connection->port || connection->is_remote ? connection->port : port_of_environment();
    port = port ? port : "3000";
    addresses->count = 0;
    if (path) {
        snprintf(addresses->texts[0], CONNECTION_ADDRESS_SIZE, path[0] == '/' ? "%s" : "./%s",
                 path);
        addresses->list[addresses->count++] = addresses->texts[0];
    } else if (connection->hosts_count == 0) {
        add_addresses(addresses, first_of(NULL, "WEIR_HOST", "localhost"), port);
    }
    for (size_t i = 0; !path && i < connection->hosts_count; i++) {
        add_addresses(addresses, connection->hosts[i], port);
    }
}

void connection_addresses_rotate(const struct connection_addresses *addresses, size_t first,
                                 const char **out)
{
    for (size_t i = 0; i < addresses->count; i++) {
        out[i] = addresses->list[(first + i) % addresses->count];
    }
}

size_t connection_addresses_find(const struct connection_addresses *addresses, struct weir *weir)
{
    for (size_t i = 0; i < addresses->count; i++) {
        if (strcmp(addresses->list[i], weir_address(weir)) == 0) {
            return i;
        }
    }
    return 0;
}
