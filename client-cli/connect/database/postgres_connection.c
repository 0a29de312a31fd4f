// libpq goes through the hosts of a URL by itself. But if it does not block, it has no timeout, and
// cannot leave a server that has accepted the connection and then says nothing. So after such a
// silence, the other addresses of the URL are tried here, each with a connection of its own.
#include "client-cli/connect/database/postgres_connection.h"

#include <assert.h>
#include <errno.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>

#include "client-cli/connect/database/postgres_error.h"
#include "proto/os/library.h"

// clang-format off
#define FUNCTIONS(X)                                                                               \
    X(PQconnectPoll) X(PQconnectStartParams) X(PQconninfo) X(PQconninfoFree) X(PQconninfoParse)    \
    X(PQerrorMessage) X(PQfinish) X(PQhost) X(PQhostaddr) X(PQport) X(PQsetErrorVerbosity)         \
    X(PQsetNoticeProcessor) X(PQsetnonblocking) X(PQsocket) X(PQstatus)
// clang-format on

static struct {
    FUNCTIONS(LIBRARY_POINTER)
} api;
#define SYMBOL(name) {#name, &api.name},
static const struct library_symbol symbols[] = {FUNCTIONS(SYMBOL){0}};

enum {
    LOGIN_TIMEOUT_MS = 10000,
    BEGIN_TIMEOUT_MS = 12000,           // above the lock timeout, whose error says more
    SILENCE_MS = RUN_SILENCE_MS + 1000, // the last acknowledgement may follow the request
    UNANSWERED_PACKETS_MAX = 3,
    SERVERS_MAX = 32,
    SETTINGS_MAX = 128,
    NAME_SIZE = 256,
};

struct server {
    char host[NAME_SIZE];    // a name, or the folder of a Unix socket
    char address[NAME_SIZE]; // numeric; empty for a Unix socket
    char port[NAME_SIZE];
};

struct servers {
    struct server list[SERVERS_MAX];
    size_t count;
};

enum login_result {
    LOGIN_ACCEPTED,
    LOGIN_FAILED,  // another server may be tried
    LOGIN_SILENT,  // likewise
    LOGIN_REFUSED, // for a lasting reason, such as a wrong password
    LOGIN_INTERRUPTED,
    LOGIN_NO_MEMORY,
};

// One try after the other. Each failure is appended to run->failure.
struct login {
    struct connect_run *run;
    int watched_fd;     // input on it interrupts the login; -1: none
    PGconn *connection; // of the last try
    bool has_timed_out; // in any try
};

void postgres_append_error(struct connect_run *run, const PGconn *connection)
{
    for (const char *line = api.PQerrorMessage(connection); *line;) {
        size_t length = strcspn(line, "\n");
        if (*line != '\t' && strncmp(line, "LOCATION:", strlen("LOCATION:")) != 0) {
            run_fail(run, RUN_OUTAGE, "%s%s %.*s", run->failure,
                     strchr(run->failure, ':') ? ";" : ":", (int)length, line);
        }
        line += length + strspn(line + length, "\n");
    }
}

static const char *find_setting(const PQconninfoOption *settings, const char *keyword)
{
    for (const PQconninfoOption *each = settings; each && each->keyword; each++) {
        if (each->val && strcmp(each->keyword, keyword) == 0) {
            return each->val;
        }
    }
    return "";
}

bool postgres_has_application_name(PGconn *connection)
{
    PQconninfoOption *settings = api.PQconninfo(connection);
    bool has_name = find_setting(settings, "application_name")[0] ||
                    find_setting(settings, "fallback_application_name")[0];
    api.PQconninfoFree(settings);
    return has_name;
}

static int poll_fds(struct pollfd *fds, size_t fds_count, int timeout_ms)
{
    int count;
    do {
        count = poll(fds, fds_count, timeout_ms);
    } while (count < 0 && errno == EINTR);
    return count;
}

// --- One try ---

static int timeout_ms_of(const struct login *login)
{
    PQconninfoOption *settings = api.PQconninfo(login->connection);
    long seconds = strtol(find_setting(settings, "connect_timeout"), NULL, 10);
    api.PQconninfoFree(settings);
    return seconds > 0 && seconds < INT32_MAX / 1000
               ? (int)seconds * 1000
               : (int)run_timeout_ms(login->run, LOGIN_TIMEOUT_MS);
}

// Returns 1 if the socket is ready, 0 after the time, and -1 if the login is interrupted.
static int await_step(const struct login *login, short events, int timeout_ms)
{
    struct pollfd fds[] = {
        {.fd = api.PQsocket(login->connection), .events = events},
        {.fd = login->run->cli->wake_fd, .events = POLLIN},
        {.fd = login->watched_fd, .events = POLLIN},
    };
    int count = poll_fds(fds, 3, timeout_ms);
    return fds[1].revents || fds[2].revents ? -1 : count;
}

// The timeout applies to each step, so a slow server needs to answer only one message in that time.
static enum login_result await_login(struct login *login)
{
    struct connect_run *run = login->run;
    PGconn *connection = login->connection;
    int timeout_ms = timeout_ms_of(login);
    PostgresPollingStatusType status = PGRES_POLLING_WRITING;
    for (; status != PGRES_POLLING_OK; status = api.PQconnectPoll(connection)) {
        if (status == PGRES_POLLING_FAILED || api.PQstatus(connection) == CONNECTION_BAD) {
            postgres_append_error(run, connection);
            bool is_lasting = postgres_classify_refusal(api.PQerrorMessage(connection)) == RUN_STOP;
            return is_lasting ? LOGIN_REFUSED : LOGIN_FAILED;
        }
        short events = status == PGRES_POLLING_READING ? POLLIN : POLLOUT;
        int ready = await_step(login, events, timeout_ms);
        if (ready < 0) {
            return LOGIN_INTERRUPTED;
        }
        if (ready > 0) {
            continue;
        }
        login->has_timed_out = true;
        if (api.PQstatus(connection) != CONNECTION_STARTED) {
            run_fail(run, RUN_OUTAGE, "%s%s the server at %s, port %s did not answer in %d s",
                     run->failure, strchr(run->failure, ':') ? ";" : ":", api.PQhost(connection),
                     api.PQport(connection), timeout_ms / 1000);
            return LOGIN_SILENT;
        }
        shutdown(api.PQsocket(connection), SHUT_RDWR); // makes libpq try the next address
    }
    return api.PQsetnonblocking(connection, 1) == 0 ? LOGIN_ACCEPTED : LOGIN_FAILED;
}

static void ignore_notice(void *context, const char *message)
{
    (void)context;
    (void)message;
}

static enum login_result try_settings(struct login *login, const char *const *keys,
                                      const char *const *values, bool has_url)
{
    api.PQfinish(login->connection);
    login->connection = api.PQconnectStartParams(keys, values, has_url);
    if (!login->connection) {
        return LOGIN_NO_MEMORY;
    }
    api.PQsetNoticeProcessor(login->connection, ignore_notice, NULL);
    api.PQsetErrorVerbosity(login->connection, PQERRORS_VERBOSE);
    return await_login(login);
}

static_assert(RUN_SILENCE_MS == 30000, "the keepalives below add up to this time");

// A pooler accepts only a few settings at the login, so all others are set in each transaction.
// tcp_user_timeout would also end the connection to a server that is too busy to read.
static enum login_result try_url(struct login *login)
{
    // The URL overrides the settings before it.
    const char *const settings[][2] = {
        {"target_session_attrs", "read-write"}, {"keepalives_idle", "15"},
        {"keepalives_interval", "5"},           {"keepalives_count", "3"},
        {"dbname", login->run->options->url},   {"client_encoding", "UTF8"},
    };
    enum { COUNT = sizeof settings / sizeof *settings };
    const char *keys[COUNT + 1] = {0};
    const char *values[COUNT + 1] = {0};
    for (size_t i = 0; i < COUNT; i++) {
        keys[i] = settings[i][0];
        values[i] = settings[i][1];
    }
    return try_settings(login, keys, values, true);
}

static enum login_result try_server(struct login *login, const PQconninfoOption *settings,
                                    const struct server *server)
{
    const char *keys[SETTINGS_MAX + 1] = {0};
    const char *values[SETTINGS_MAX + 1] = {0};
    for (size_t i = 0; i < SETTINGS_MAX && settings[i].keyword; i++) {
        keys[i] = settings[i].keyword;
        values[i] = strcmp(keys[i], "host") == 0       ? server->host
                    : strcmp(keys[i], "hostaddr") == 0 ? server->address
                    : strcmp(keys[i], "port") == 0     ? server->port
                                                       : settings[i].val;
    }
    return try_settings(login, keys, values, false);
}

// --- The other servers ---

static struct server server_of(const PGconn *connection)
{
    struct server server;
    snprintf(server.host, sizeof server.host, "%s", api.PQhost(connection));
    snprintf(server.address, sizeof server.address, "%s", api.PQhostaddr(connection));
    snprintf(server.port, sizeof server.port, "%s", api.PQport(connection));
    return server;
}

static bool is_same_server(const struct server *a, const struct server *b)
{
    const char *usual_port = "5432";
    return strcmp(a->port[0] ? a->port : usual_port, b->port[0] ? b->port : usual_port) == 0 &&
           strcmp(a->address, b->address) == 0 && (a->address[0] || strcmp(a->host, b->host) == 0);
}

static void add_server(struct servers *servers, const struct server *server)
{
    for (size_t i = 0; i < servers->count; i++) {
        if (is_same_server(&servers->list[i], server)) {
            return;
        }
    }
    if (servers->count < SERVERS_MAX) {
        servers->list[servers->count++] = *server;
    }
}

static void add_addresses(struct servers *servers, struct server server)
{
    if (server.address[0] || !server.host[0] || server.host[0] == '/' || server.host[0] == '@') {
        add_server(servers, &server);
        return;
    }
    struct addrinfo *found = NULL;
    if (getaddrinfo(server.host, NULL, &(struct addrinfo){.ai_socktype = SOCK_STREAM}, &found)) {
        return;
    }
    for (const struct addrinfo *each = found; each; each = each->ai_next) {
        if (getnameinfo(each->ai_addr, each->ai_addrlen, server.address, sizeof server.address,
                        NULL, 0, NI_NUMERICHOST) == 0) {
            add_server(servers, &server);
        }
    }
    freeaddrinfo(found);
}

// Copies the first item of a list with commas, and returns the rest. The last item repeats, since
// one port serves all hosts.
static const char *take_item(const char *list, char out[NAME_SIZE])
{
    size_t length = strcspn(list, ",");
    snprintf(out, NAME_SIZE, "%.*s", (int)length, list);
    return list[length] ? list + length + 1 : list;
}

// Lists the connection's own server, and then the others of its settings.
static void list_servers(const PGconn *connection, const PQconninfoOption *settings,
                         struct servers *servers_out)
{
    servers_out->list[0] = server_of(connection);
    servers_out->count = 1;
    const char *hosts = find_setting(settings, "host");
    const char *addresses = find_setting(settings, "hostaddr");
    const char *ports = find_setting(settings, "port");
    for (bool has_more = true; has_more;) {
        has_more = strchr(hosts, ',') || strchr(addresses, ',');
        struct server server;
        hosts = take_item(hosts, server.host);
        addresses = take_item(addresses, server.address);
        ports = take_item(ports, server.port);
        add_addresses(servers_out, server);
    }
}

// Tries the URL's other servers if that of `silent` is frozen. LOGIN_SILENT: the URL has no other.
static enum login_result try_others(struct login *login, PGconn *silent, bool is_known_frozen)
{
    PQconninfoOption *settings = api.PQconninfo(silent);
    if (!settings) {
        return LOGIN_NO_MEMORY;
    }
    struct servers servers;
    list_servers(silent, settings, &servers);
    enum login_result result = LOGIN_SILENT;
    if (!is_known_frozen && servers.count > 1) {
        result = try_server(login, settings, &servers.list[0]);
        // A server that is too busy for a login has answered, and the others are not asked.
        servers.count = login->has_timed_out && result != LOGIN_INTERRUPTED ? servers.count : 0;
        result = result == LOGIN_ACCEPTED ? LOGIN_FAILED : result;
    }
    for (size_t i = 1; i < servers.count && (result == LOGIN_SILENT || result == LOGIN_FAILED);
         i++) {
        result = try_server(login, settings, &servers.list[i]);
    }
    api.PQconninfoFree(settings);
    return result;
}

// --- Waiting ---

// A server that is slow with a statement still answers a login.
static enum run_outcome check_frozen(struct connect_run *run, PGconn *connection)
{
    char failure[RUN_FAILURE_SIZE];
    memcpy(failure, run->failure, sizeof failure);
    struct login login = {.run = run, .watched_fd = api.PQsocket(connection)};
    enum login_result result = try_others(&login, connection, false);
    api.PQfinish(login.connection);
    memcpy(run->failure, failure, sizeof failure);
    if (result != LOGIN_ACCEPTED) {
        return RUN_OK;
    }
    run_note_timeout(run); // the server may only be overloaded
    return run_fail(run, RUN_OUTAGE,
                    "PostgreSQL at %s, port %s does not answer, but another server of the URL does",
                    api.PQhost(connection), api.PQport(connection));
}

// Keepalives notice a dead machine only while there is nothing to send. A server that is too busy
// to read still acknowledges the probes of its window.
static bool is_unreachable(int fd)
{
    struct tcp_info info;
    socklen_t size = sizeof info;
    return getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &size) == 0 &&
           info.tcpi_last_ack_recv >= RUN_SILENCE_MS &&
           info.tcpi_retransmits + info.tcpi_probes >= UNANSWERED_PACKETS_MAX;
}

enum run_outcome postgres_await(struct connect_run *run, PGconn *connection, short events,
                                bool begins_transaction)
{
    struct pollfd fds[] = {
        {.fd = api.PQsocket(connection), .events = events},
        {.fd = run->cli->wake_fd, .events = POLLIN},
    };
    // A pooler keeps the connection while its server is down, and lets the query wait.
    int waited_ms = 0;
    if (begins_transaction && fds[0].fd >= 0 && poll_fds(fds, 2, BEGIN_TIMEOUT_MS) == 0) {
        waited_ms = BEGIN_TIMEOUT_MS;
        run_note_stuck(run, "PostgreSQL does not answer. If it is behind a pooler, check that the "
                            "server runs, and that the pool has a free connection");
    }
    enum run_outcome outcome = RUN_OK;
    for (bool has_warned = false; outcome == RUN_OK && fds[0].fd >= 0; has_warned = true) {
        int count = poll_fds(fds, 2, has_warned ? SILENCE_MS : SILENCE_MS - waited_ms);
        if (count < 0 || fds[1].revents) {
            return run_fail(run, RUN_OUTAGE, "waiting for PostgreSQL: %s",
                            strerror(count < 0 ? errno : EINTR));
        }
        if (count > 0) {
            return RUN_OK;
        }
        if (is_unreachable(fds[0].fd)) {
            return run_fail(run, RUN_OUTAGE, "PostgreSQL at %s can no longer be reached",
                            api.PQhost(connection));
        }
        if (!has_warned) {
            run_say(run, "PostgreSQL has not answered for %d s; still waiting",
                    RUN_SILENCE_MS / 1000);
        }
        outcome = check_frozen(run, connection);
    }
    return outcome;
}

// --- Logging in ---

// libpq's errors would quote a malformed URL, or take a part of its password for the host.
static bool is_valid_url(const char *url)
{
    const char *rest = url + strcspn(url, "/");
    rest += strspn(rest, "/");
    rest += strcspn(rest, "@/");
    if (*rest && memchr(rest + 1, '@', strcspn(rest + 1, "?"))) {
        return false;
    }
    PQconninfoOption *options = api.PQconninfoParse(url, NULL);
    bool is_valid = options != NULL;
    api.PQconninfoFree(options);
    return is_valid;
}

static enum run_outcome explain_failure(const struct login *login, enum login_result result)
{
    struct connect_run *run = login->run;
    if (result == LOGIN_NO_MEMORY) {
        return run_fail(run, RUN_NO_MEMORY, "out of memory");
    }
    if (result == LOGIN_INTERRUPTED) {
        return run_fail(run, RUN_OUTAGE, "interrupted");
    }
    if (strstr(run->failure, "unsupported startup parameter")) {
        return run_fail(run, RUN_STOP,
                        "%s. The pooler refuses it: remove it from the URL or the environment, "
                        "and use ALTER ROLE ... SET",
                        run->failure);
    }
    if (login->has_timed_out) {
        run_note_timeout(run);
    }
    return result == LOGIN_REFUSED ? RUN_STOP : RUN_OUTAGE;
}

enum run_outcome postgres_login(struct connect_run *run, PGconn **connection_out)
{
    struct reason reason = {0};
    if (library_load("libpq.so.5", "libpq5", symbols, &reason)) {
        return run_fail(run, RUN_STOP, "%s", reason.text);
    }
    if (!is_valid_url(run->options->url)) {
        return run_fail(run, RUN_STOP,
                        "the URL of PostgreSQL is not valid; check its parameters, and write "
                        "@, / and %% in a name or password as %%40, %%2F and %%25");
    }
    struct login login = {.run = run, .watched_fd = -1};
    run_fail(run, RUN_OUTAGE, "PostgreSQL");
    enum login_result result = try_url(&login);
    if (result == LOGIN_SILENT) {
        PGconn *silent = login.connection;
        login.connection = NULL;
        result = try_others(&login, silent, true);
        api.PQfinish(silent);
    }
    if (result != LOGIN_ACCEPTED) {
        api.PQfinish(login.connection);
        return explain_failure(&login, result);
    }
    *connection_out = login.connection;
    return RUN_OK;
}
