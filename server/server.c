// The only place that knows every part. What can fail for reasons outside comes first: the lock of
// the data directory, then the sockets, so that a port in use is said before anything is written,
// and clients that come early wait in the queue instead of being refused. Nothing is read from
// them until the store is open.
#include "server/server.h"

#include <assert.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/random.h>
#include <time.h>
#include <unistd.h>

#include "proto/base/instant.h"
#include "proto/os/file_owner.h"
#include "server/admin_token.h"
#include "server/certificate_watch.h"
#include "server/cluster/access.h"
#include "server/cluster/cluster.h"
#include "server/config/config.h"
#include "server/config/memory_budget.h"
#include "server/frontend/frontend.h"
#include "server/frontend/http/settings.h"
#include "server/frontend/mqtt/settings.h"
#include "server/frontend/piece_table.h"
#include "server/frontend/resp/settings.h"
#include "server/https_fetcher.h"
#include "server/lifecycle.h"
#include "server/log/logger.h"
#include "server/net/net.h"
#include "server/net/tls.h"
#include "server/node_storage.h"
#include "server/process_memory.h"
#include "server/repair.h"
#include "server/session/node.h"
#include "server/session/readiness.h"
#include "server/session/service.h"
#include "server/supervisor.h"
#include "server/turn.h"
#include "storage/store.h"
#include "storage/store_threads.h"

static_assert(CONFIG_LOG_PARTS_MAX == (int)LOGGER_PARTS_MAX, "every configured part fits");
static_assert(CONFIG_ADDRESS_BYTES_MAX == (int)PEER_ADDRESS_BYTES_MAX, "and every address");
static_assert(CONFIG_ACCEPTS_TLS == (int)NET_ACCEPTS_TLS, "listen means the same in both");
static_assert(CONFIG_ACCEPTS_PLAIN == (int)NET_ACCEPTS_PLAIN, "listen means the same in both");
static_assert(CONFIG_HTTP_NAMES_MAX == (int)HTTP_NAMES_MAX, "every configured name fits");
static_assert(CONFIG_LOG_PART_BYTES_MAX == (int)LOGGER_PART_BYTES_MAX, "and so does its name");

struct secrets {
    uint8_t own[CONFIG_SECRET_BYTES_MAX];
    size_t own_length;
    uint8_t other[CONFIG_SECRET_BYTES_MAX];
    size_t other_length;
};

struct server {
    const struct config *config;
    const struct machine *machine;
    struct memory_budget budget;
    struct logger *logger;
    struct node_storage storage;
    struct file_owner owner; // of the data directory, if root runs the node
    struct store_threads *threads;
    struct node *node;
    struct service *services[NET_LOOPS_MAX];
    unsigned loops_count;
    struct tls_context *tls; // NULL: no certificate
    struct tls_context *tls_links;
    struct net *net;
    struct key_fetcher *fetcher;
    struct http_settings http;
    struct resp_settings resp;
    struct resp_shared resp_shared;
    struct mqtt_settings mqtt;
    struct mqtt_shared mqtt_shared;
    struct native_settings native;
    struct net_frontend frontends[4];
    unsigned listeners_count;                     // without the own socket
    char own_socket[CONFIG_SOCKET_BYTES_MAX + 1]; // in the data directory; empty: none
    bool needs_own_socket;
    bool has_started;
    struct supervisor supervisor;
    uint64_t seed;
    struct replica_address advertise;
    struct replica_address peers[PEER_ADDRESSES_MAX];
    uint32_t peers_count;
    struct secrets secrets; // kept out of swap, wiped at the end
};

static int read_secrets(const struct config *config, struct secrets *out, struct reason *reason)
{
    int err =
        config_read_secret(config, CONFIG_CLUSTER_SECRET_FILE, out->own, &out->own_length, reason);
    if (err != 0) {
        return err;
    }
    return config_read_secret(config, CONFIG_CLUSTER_SECRET_OTHER_FILE, out->other,
                              &out->other_length, reason);
}

int server_check_files(const struct config *config, struct reason *reason)
{
    if (lifecycle_check(config, reason) != 0) {
        return ERR_INVALID;
    }
    struct tls_context *tls = NULL;
    if (config->tls_certificate_file[0] != '\0' &&
        tls_context_new(config->tls_certificate_file, config->tls_key_file, &tls, reason) != 0) {
        return ERR_INVALID;
    }
    tls_context_free(tls);
    uint8_t hash[HMAC_LENGTH];
    if (config_has_admin_token(config) && admin_token_read(config, hash, reason) != 0) {
        return ERR_INVALID;
    }
    struct secrets secrets;
    int err = read_secrets(config, &secrets, reason);
    explicit_bzero(&secrets, sizeof secrets);
    return err;
}

int server_open_log(const struct config *config, const struct logger_sink *sink,
                    struct logger **logger_out, struct reason *reason)
{
    struct logger_part parts[LOGGER_PARTS_MAX];
    for (unsigned i = 0; i < config->log_parts_count; i++) {
        parts[i].level = (enum log_level)config->log_parts[i].level;
        snprintf(parts[i].name, sizeof parts[i].name, "%s", config->log_parts[i].name);
    }
    struct logger_config logger = {
        .level = (enum log_level)config->log_level,
        .parts = parts,
        .parts_count = config->log_parts_count,
        .dest = config->log_dest,
        .sink = sink,
    };
    int err = logger_open(&logger, logger_out, reason);
    for (unsigned i = 0; i < config->warnings_count && err == 0; i++) {
        logger_write(*logger_out, LOG_WARNING, "server", "%s", config->warnings[i].text);
    }
    // Set for the command, they move a server that is started in the same shell.
    static const enum config_key SHARED[] = {CONFIG_PORT, CONFIG_SOCKET};
    for (unsigned i = 0; i < sizeof SHARED / sizeof SHARED[0] && err == 0; i++) {
        if (config->sources[SHARED[i]].origin == CONFIG_FROM_ENVIRONMENT) {
            logger_write(*logger_out, LOG_INFO, "server",
                         "%s is taken from the environment variable %s, which the weir command "
                         "reads too",
                         config_key_name(SHARED[i]), config_key_environment(SHARED[i]));
        }
    }
    return err;
}

static void fill_http(struct server *server)
{
    const struct config *config = server->config;
    struct http_settings *http = &server->http;
    http->openness = (enum http_openness)config->http;
    http->memory_budget_bytes = server->budget.total_bytes;
    http->keeps_traceparent = config->http_traceparent != 0;
    http->advertised = server->advertise.text;
    const char *item;
    while ((item = config_list_item(config, CONFIG_HTTP_ORIGINS, http->origins_count)) != NULL) {
        http->origins[http->origins_count++] = item;
    }
    while ((item = config_list_item(config, CONFIG_HTTP_NAMES, http->names_count)) != NULL) {
        http->names[http->names_count++] = item;
    }
}

static void fill_resp(struct server *server)
{
    server->resp.openness = (enum resp_openness)server->config->redis;
    server->resp.has_linearizable_reads = server->config->redis_reads != 0;
    server->resp.has_stop_delay = server->config->stop_delay_ms > 0;
    server->resp.shared = &server->resp_shared;
    server->resp_shared.budget_bytes = server->budget.total_bytes / 4;
}

static int open_net(struct server *server, struct reason *reason)
{
    const struct config *config = server->config;
    fill_http(server);
    fill_resp(server);
    server->mqtt.shared = &server->mqtt_shared;
    server->mqtt.openness = (enum mqtt_openness)config->mqtt;
    server->frontends[0] = (struct net_frontend){&FRONTEND_HTTP, &server->http};
    server->frontends[1] = (struct net_frontend){&FRONTEND_RESP, &server->resp};
    server->frontends[2] = (struct net_frontend){&FRONTEND_NATIVE, &server->native};
    server->frontends[3] = (struct net_frontend){&FRONTEND_MQTT, &server->mqtt};
    server->native.is_local_only = config->native == 0;
    server->native.pieces = piece_table_new(server->budget.connections_bytes / 2);
    if (server->native.pieces == NULL) {
        return reason_set(reason, ERR_MEMORY, "out of memory");
    }
    struct net_config net = {
        .frontends = server->frontends,
        .frontends_count = sizeof server->frontends / sizeof server->frontends[0],
        .choose = frontend_choose,
        .peer = &FRONTEND_PEER,
        .tls = server->tls,
        .tls_links = server->tls_links,
        .loops_count = server->loops_count,
        .connections_max = config_number(config, CONFIG_CONNECTIONS_MAX, server->machine),
        .receive_bytes_max = server->budget.connections_bytes / 2,
        .cluster_timeout_ms = (uint32_t)config->cluster_timeout_ms,
        .is_own_address_remote = config->own_address_is_local == 0,
        .has_administrators = config->socket_admin != 0,
        .log = logger_write_list,
        .log_context = server->logger,
    };
    int err = net_new(&net, &server->net, reason);
    if (err != 0) {
        return err;
    }
    for (unsigned i = 0; i < config->listen_count && err == 0; i++) {
        char host[CONFIG_ADDRESS_BYTES_MAX + 1];
        uint16_t port = 0;
        enum config_accepts accepts;
        const char *address = config_listen_address(config->listen[i], &accepts);
        err = config_split_address(address, config->port, host, &port, reason);
        if (err == 0) {
            err = net_listen_tcp(server->net, host, port, (enum net_accepts)accepts, reason);
        }
    }
    if (err == 0 && config->socket[0] != '\0') {
        err = net_listen_unix(server->net, config->socket, reason);
    }
    server->listeners_count = net_listeners_count(server->net);
    return err;
}

// Every node can be reached by its own user, whoever else may connect. A path that is longer than
// that of a socket can be is named by way of this process.
static int open_own_socket(struct server *server, struct reason *reason)
{
    const struct data_dir *dir = server->storage.dir;
    char *path = realpath(data_dir_path(dir), NULL);
    char *out = server->own_socket;
    if (path == NULL ||
        snprintf(out, sizeof server->own_socket, "%s/socket", path) > CONFIG_SOCKET_BYTES_MAX) {
        snprintf(out, sizeof server->own_socket, "/proc/%d/fd/%d/socket", (int)getpid(),
                 data_dir_fd(dir));
    }
    free(path);
    struct reason why = {0};
    int err =
        strcmp(out, server->config->socket) == 0 ? 0 : net_listen_unix(server->net, out, &why);
    if (err != 0 && server->needs_own_socket) {
        return reason_set(reason, err, "%s", why.text);
    }
    if (err != 0) {
        logger_write(server->logger, LOG_WARNING, "server",
                     "this node has no socket in its data directory, so only a token with --admin "
                     "can manage access: %s",
                     why.text);
        out[0] = '\0';
    }
    return 0;
}

static struct instant now(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (struct instant){.ns = (int64_t)now.tv_sec * 1000000000 + now.tv_nsec};
}

static int open_node(struct server *server, struct reason *reason)
{
    struct node_config node = {
        .identity = &server->storage.identity,
        .store = server->storage.store,
        .data_bytes_max = server->config->max_event_bytes,
        .append_bytes_max = server->budget.connections_bytes / 2,
        .reader_bytes_max = server->budget.connections_bytes,
        .compress = server->config->compression == CONFIG_COMPRESSION_LZ4,
        .has_one_replica = server->config->default_replicas == 1,
        .after_timeout_ms = (uint32_t)server->config->after_timeout_ms,
        .cluster_timeout_ms = (uint32_t)server->config->cluster_timeout_ms,
        .follower_timeout_ms = (uint32_t)server->config->follower_timeout_ms,
        .seed = server->seed,
        .started = now(),
        .connections_max = config_number(server->config, CONFIG_CONNECTIONS_MAX, server->machine),
        .services_max = server->loops_count,
        .resident_bytes = process_resident_bytes,
    };
    int err = node_new(&node, &server->node);
    for (unsigned i = 0; i < server->loops_count && err == 0; i++) {
        err = service_new(server->node, net_env(server->net, i), &server->services[i]);
        if (err == 0) {
            net_set_service(server->net, i, server->services[i]);
        }
    }
    if (err != 0) {
        reason_set(reason, err, "cannot set up the node: %s", err_text(err));
    }
    return err;
}

static bool is_listener(const struct server *server, const char *address)
{
    static const char LOCALHOST[] = "localhost:";
    char numeric[PEER_ADDRESS_BYTES_MAX + 1];
    if (strncmp(address, LOCALHOST, strlen(LOCALHOST)) == 0) {
        snprintf(numeric, sizeof numeric, "127.0.0.1:%s", address + strlen(LOCALHOST));
        address = numeric;
    }
    for (unsigned i = 0; i < net_listeners_count(server->net); i++) {
        if (strcmp(address, net_listener_name(server->net, i)) == 0) {
            return true;
        }
    }
    return false;
}

// Each peer once, without this node's listeners: the same list may be given to every node. A peer
// that equals `advertise` stays, because only a dial shows whether it is this node.
static int collect_peers(struct server *server, struct reason *reason)
{
    const struct config *config = server->config;
    for (unsigned i = 0; i < config->peers_count; i++) {
        char *text = server->peers[server->peers_count].text;
        int err = config_peer_address(config, i, text, reason);
        if (err != 0) {
            return err;
        }
        bool is_needless = is_listener(server, text);
        for (unsigned j = 0; j < server->peers_count; j++) {
            is_needless |= strcmp(text, server->peers[j].text) == 0;
        }
        if (!is_needless) {
            server->peers_count++;
            server->storage.has_peers |= strcmp(text, server->advertise.text) != 0;
        }
    }
    return 0;
}

static int find_advertised(struct server *server, struct reason *reason)
{
    char *own = server->advertise.text;
    enum { LISTENERS_LOOKED_AT = 64 };
    const char *listeners[LISTENERS_LOOKED_AT];
    unsigned count = 0;
    for (unsigned i = 0; i < net_listeners_count(server->net) && count < LISTENERS_LOOKED_AT; i++) {
        if (net_listener_accepts(server->net, i) != NET_ACCEPTS_TLS) {
            listeners[count++] = net_listener_name(server->net, i);
        }
    }
    int err = config_advertise(server->config, listeners, count, own, reason);
    if (err == 0 && own[0] == '\0' && server->config->peers_count > 0) {
        logger_write(server->logger, LOG_WARNING, "server",
                     "other nodes do not know this node's address, so they cannot connect to it: "
                     "set --advertise ADDR");
    }
    return err;
}

// The first address that other machines can reach; "": none. `is_plain`: without TLS.
static const char *find_open_address(const struct server *server, bool is_plain)
{
    for (unsigned i = 0; i < net_listeners_count(server->net); i++) {
        const char *name = net_listener_name(server->net, i);
        enum net_accepts accepts = net_listener_accepts(server->net, i);
        bool is_here = strncmp(name, "unix:", 5) == 0 || strncmp(name, "127.", 4) == 0 ||
                       strncmp(name, "[::1]", 5) == 0;
        bool takes_plain =
            accepts == NET_ACCEPTS_PLAIN || (accepts == NET_ACCEPTS_BOTH && server->tls == NULL);
        if (!is_here && (takes_plain || !is_plain)) {
            return name;
        }
    }
    return "";
}

// Whether a protocol serves other machines while access is off.
static bool has_open_protocol(const struct server *server)
{
    return !server->native.is_local_only || server->http.openness == HTTP_OPEN ||
           server->resp.openness == RESP_OPEN || server->mqtt.openness == MQTT_OPEN;
}

static int open_cluster(struct server *server, struct reason *reason)
{
    const struct config *config = server->config;
    struct uuid access_on = node_storage_access(&server->storage);
    struct reason why = {0};
    uint8_t hash[HMAC_LENGTH];
    const uint8_t *admin_token_hash = config_has_admin_token(config) ? hash : NULL;
    if (admin_token_hash != NULL && admin_token_read(config, hash, reason) != 0) {
        return ERR_INVALID;
    }
    server->fetcher = https_fetcher_new();
    if (server->fetcher == NULL) {
        return reason_set(reason, ERR_MEMORY, "out of memory");
    }
    if (config->read_only) {
        (void)store_refusal(server->storage.store, &why);
        cluster_set_why_not(server->node, why.text);
        struct uuid former = node_storage_former(&server->storage);
        int err = access_read_stored(server->services[0], access_on, !uuid_is_zero(&former),
                                     admin_token_hash, server->fetcher);
        return err ? reason_set(reason, err, "cannot read from the log who may do what: %s",
                                err_text(err))
                   : 0;
    }
    struct cluster_config cluster = {
        .identity = server->storage.identity,
        .home = server->storage.home,
        .former = node_storage_former(&server->storage),
        .wanted_actor = config->actor_id == CONFIG_AUTO ? 0 : (uint16_t)config->actor_id,
        .bootstrap = config->bootstrap != 0,
        .is_named = strcmp(server->storage.identity.cluster_name, CLUSTER_NAME_DEFAULT) != 0,
        .was_clean = server->storage.was_clean,
        .is_restored = server->storage.is_restored,
        .is_last = config->last_member,
        .has_lost = server->storage.has_lost,
        .start_wait_ms = (uint32_t)config->start_wait_ms,
        .advertise = server->advertise,
        .peers = server->peers,
        .peers_count = server->peers_count,
        .secret = bytes_of(server->secrets.own, server->secrets.own_length),
        .other_secret = bytes_of(server->secrets.other, server->secrets.other_length),
        .must_encrypt = config->cluster_tls != 0,
        .save_identity = node_storage_save,
        .own_directory = node_storage_own,
        .save_access = node_storage_save_access,
        .access_on = access_on,
        .admin_token_hash = admin_token_hash,
        .address = has_open_protocol(server) ? find_open_address(server, false) : "",
        .plain_address = find_open_address(server, true),
        .socket = server->own_socket,
        .save_context = &server->storage,
        .fetcher = server->fetcher,
    };
    return cluster_new(server->services[0], &cluster, reason);
}

static int start_threads(struct server *server, struct reason *reason)
{
    unsigned readers =
        (unsigned)config_number(server->config, CONFIG_READ_THREADS, server->machine);
    uint64_t scrub_interval_s = server->config->scrub_days * 24 * 60 * 60;
    int err =
        store_threads_start(server->storage.store, readers, scrub_interval_s, &server->threads);
    if (err != 0) {
        return reason_set(reason, err, "cannot start the threads of the store: %s", err_text(err));
    }
    return 0;
}

// An application that was killed may be back before its previous child has stopped.
static int wait_for_lock(struct server *server, struct reason *reason)
{
    enum { WAIT_MS = 6000, STEP_MS = 20 }; // a stop takes at most 5 s after its delay
    const struct config *config = server->config;
    logger_write(server->logger, LOG_INFO, "server", "waiting for the previous node in %s to stop",
                 config->data_dir);
    struct instant end = instant_add(now(), duration_ms((int64_t)config->stop_delay_ms + WAIT_MS));
    int err = ERR_LOCKED;
    while (err == ERR_LOCKED && !instant_reached(end, now())) {
        (void)poll(NULL, 0, STEP_MS);
        err = node_storage_lock(&server->storage, config, reason);
    }
    return err;
}

static int lock_directory(struct server *server, struct reason *reason)
{
    const struct config *config = server->config;
    int err = repair_check_directory(config, reason);
    if (err != 0) {
        return err;
    }
    if (!config->read_only) {
        server->owner = file_owner_of_directory(config->data_dir, "identity");
    }
    if (server->owner.user != 0) {
        logger_write(server->logger, LOG_INFO, "server", "writing to %s as its owner, user %u",
                     config->data_dir, (unsigned)server->owner.user);
    }
    WRITE_AS(server->owner);
    err = node_storage_lock(&server->storage, config, reason);
    return err == ERR_LOCKED && config->parent != 0 ? wait_for_lock(server, reason) : err;
}

static int open_parts(struct server *server, struct reason *reason)
{
    if (getrandom(&server->seed, sizeof server->seed, 0) != (ssize_t)sizeof server->seed) {
        return reason_set(reason, ERR_IO, TEXT_NO_RANDOM);
    }
    // Not being allowed to lock it only means that it may be swapped.
    (void)mlock(&server->secrets, sizeof server->secrets);
    int err = read_secrets(server->config, &server->secrets, reason);
    if (err == 0) {
        err = lock_directory(server, reason);
    }
    if (err == 0 && server->config->tls_certificate_file[0] != '\0') {
        err = tls_context_new(server->config->tls_certificate_file, server->config->tls_key_file,
                              &server->tls, reason);
    }
    if (err == 0 && server->secrets.own_length > 0) {
        err = tls_context_new(NULL, NULL, &server->tls_links, reason);
    }
    if (err == 0) {
        err = open_net(server, reason);
    }
    file_owner_switch(server->owner); // before any thread of the store exists
    if (err == 0 && !server->config->read_only) {
        err = open_own_socket(server, reason);
    }
    if (err == 0 && !server->config->read_only) {
        err = find_advertised(server, reason);
    }
    if (err == 0 && !server->config->read_only) {
        err = collect_peers(server, reason);
    }
    if (err == 0) {
        err = node_storage_open(&server->storage, server->config, &server->budget, server->seed,
                                server->logger, reason);
    }
    if (err == 0) {
        err = open_node(server, reason);
    }
    if (err == 0) {
        err = open_cluster(server, reason);
    }
    if (err == 0 && server->tls != NULL) {
        err = certificate_watch_open(server->tls, server->node, server->logger,
                                     &server->supervisor.certificate_watch, reason);
    }
    // Even with `mqtt: off`, this node may be the one to publish the wills of a retired member.
    if (err == 0 && FRONTEND_MQTT.start(server->services[0], &server->mqtt) != 0) {
        return reason_set(reason, ERR_MEMORY, "out of memory");
    }
    return err == 0 ? start_threads(server, reason) : err;
}

int server_open(const struct server_options *options, struct server **server_out,
                struct reason *reason)
{
    assert(options->config != NULL && options->machine != NULL && options->logger != NULL);
    const struct config *config = options->config;
    struct server *server = calloc(1, sizeof *server);
    if (server == NULL) {
        return reason_set(reason, ERR_MEMORY, "out of memory");
    }
    server->config = config;
    server->machine = options->machine;
    server->logger = options->logger;
    server->needs_own_socket = options->needs_own_socket;
    server->loops_count = (unsigned)config_number(config, CONFIG_IO_THREADS, options->machine);
    server->budget = memory_budget_divide(
        config->max_memory_mb * MIB,
        config->recent_cache_mb == CONFIG_AUTO ? UINT64_MAX : config->recent_cache_mb * MIB);
    int err = open_parts(server, reason);
    if (err != 0) {
        (void)server_close(server, NULL);
        return err;
    }
    server->supervisor.net = server->net;
    server->supervisor.node = server->node;
    server->supervisor.store = server->storage.store;
    server->supervisor.threads = server->threads;
    server->supervisor.logger = server->logger;
    server->supervisor.stop_delay_ms = (int64_t)config->stop_delay_ms;
    server->supervisor.period_ms = SUPERVISOR_PERIOD_MS_DEFAULT;
    *server_out = server;
    return 0;
}

static bool every_loop_serves(const struct server *server)
{
    bool serves = atomic_load(&server->node->view.may_produce);
    for (unsigned i = 0; serves && i < server->loops_count; i++) {
        serves = readiness_has_caught_up(server->services[i]);
    }
    return serves;
}

// A node without others is ready when it accepts events: that takes a moment after its start. One
// that waits for others is running, and /readyz says what it serves meanwhile.
static void wait_alone(struct server *server)
{
    enum { WAIT_MS = 2000, STEP_MS = 2 };
    for (int i = 0; i < WAIT_MS / STEP_MS && !every_loop_serves(server); i++) {
        if (poll(NULL, 0, STEP_MS) < 0) {
            return;
        }
    }
}

int server_start(struct server *server, struct reason *reason)
{
    assert(!server->has_started);
    int err = lifecycle_open(server->config, &server->storage, server->node,
                             &server->supervisor.lifecycle, reason);
    if (err == 0) {
        err = net_start(server->net, reason);
    }
    if (err != 0) {
        return err;
    }
    server->has_started = true;
    if (!server->storage.has_peers && !server->config->read_only) {
        wait_alone(server);
    }
    return 0;
}

const char *server_listener(const struct server *server, size_t index)
{
    return index < server->listeners_count ? net_listener_name(server->net, (unsigned)index) : NULL;
}

const char *server_own_socket(const struct server *server)
{
    return server->own_socket;
}

struct supervisor *server_supervisor(struct server *server)
{
    return &server->supervisor;
}

static int report_unclean_stop(struct server *server, int err, const char *text,
                               struct reason *reason)
{
    logger_write(server->logger, LOG_WARNING, "server", "%s; the next start recovers it", text);
    return reason_set(reason, err, "%s; the next start recovers it", text);
}

int server_close(struct server *server, struct reason *reason)
{
    if (server == NULL) {
        return 0;
    }
    if (server->has_started && !net_join(server->net)) {
        // Something in flight never came back, so the services cannot be freed and the store not
        // closed; what was acknowledged is durable.
        return report_unclean_stop(server, ERR_TIMEOUT,
                                   "stopped without closing the store, which does not respond",
                                   reason);
    }
    lifecycle_close(server->supervisor.lifecycle);
    for (unsigned i = 0; i < server->loops_count; i++) {
        if (server->services[i] != NULL) {
            service_free(server->services[i]);
        }
    }
    https_fetcher_free(server->fetcher);
    certificate_watch_close(server->supervisor.certificate_watch);
    node_free(server->node);
    store_threads_stop(server->threads);
    int err = 0;
    if (server->has_started && node_storage_close(&server->storage) != 0) {
        err = report_unclean_stop(server, ERR_IO, "could not close the store cleanly", reason);
    }
    node_storage_abandon(&server->storage);
    net_free(server->net);
    piece_table_free(server->native.pieces);
    tls_context_free(server->tls);
    tls_context_free(server->tls_links);
    if (server->has_started) {
        logger_write(server->logger, LOG_INFO, "server", "stopped");
    }
    explicit_bzero(&server->secrets, sizeof server->secrets);
    (void)munlock(&server->secrets, sizeof server->secrets);
    free(server);
    return err;
}
