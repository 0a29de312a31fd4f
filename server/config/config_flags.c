// The command line, by argp. Flags exist for the few things that a person types; everything has a
// key in the file. argp itself complains about flags that do not exist; what is wrong with a value
// is said through the reason.

#include <argp.h>

#include <limits.h>
#include <stdlib.h>
#include <string.h>

#include "server/config/config.h"

enum {
    FLAG_LISTEN = 256,
    FLAG_SOCKET,
    FLAG_TLS_CERTIFICATE,
    FLAG_TLS_KEY,
    FLAG_IO_THREADS,
    FLAG_PEER_ADDR,
    FLAG_ADVERTISE,
    FLAG_CLUSTER_NAME,
    FLAG_CLUSTER_TIMEOUT,
    FLAG_FOLLOWER_TIMEOUT,
    FLAG_BOOTSTRAP,
    FLAG_START_WAIT,
    FLAG_STOP_DELAY,
    FLAG_CONFIG,
    FLAG_CHECK_CONFIG,
    FLAG_DROP_TORN_LOG,
    FLAG_ACCEPT_LOSS,
    FLAG_LAST_MEMBER,
    FLAG_READ_ONLY,
    FLAG_RECEIVE_BACKUP,
    FLAG_JOIN,
    FLAG_TEMPORARY,
    FLAG_PARENT,
};

enum { VALUE_BYTES_MAX = CONFIG_PATH_BYTES_MAX + 64 }; // and what is too long is said by config_set

static const struct argp_option OPTIONS[] = {
    {"data-dir", 'd', "DIR", 0, "Directory for the events; created if missing (./weir-data)", 1},
    {"temporary", FLAG_TEMPORARY, NULL, 0,
     "For tests: keep the events in a new directory in $TMPDIR, and remove it when the server ends",
     1},
    {"parent", FLAG_PARENT, "PID", 0, "Stop when the parent process, which has this id, ends", 1},
    {"actor-id", 'A', "ID", 0, "This node's number in its cluster, 1 to 65535 (a free one)", 1},
    {"max-memory", 'M', "MB", 0,
     "Memory for caches and buffers, at least 64 (512, or half of a lower cgroup limit)", 1},
    {"io-threads", FLAG_IO_THREADS, "N", 0, "Threads that serve connections (cores - 1)", 1},
    {"port", 'p', "PORT", 0, "TCP port; 0 picks a free one (3000)", 2},
    {"listen", FLAG_LISTEN, "ADDR", 0,
     "Address or name to listen on, with or without :PORT; repeatable; * means every address "
     "(127.0.0.1)",
     2},
    {"socket", FLAG_SOCKET, "PATH", 0, "Also listen on this Unix socket", 2},
    {"tls-certificate", FLAG_TLS_CERTIFICATE, "FILE", 0,
     "PEM file with the certificate and its chain: clients can connect with TLS, and those on "
     "other "
     "machines must",
     2},
    {"tls-key", FLAG_TLS_KEY, "FILE", 0, "PEM file with the key of that certificate", 2},
    {"peer-addr", FLAG_PEER_ADDR, "ADDR", 0,
     "Another node of the cluster, HOST or HOST:PORT; repeatable; one reachable node is enough to "
     "join",
     3},
    {"advertise", FLAG_ADVERTISE, "ADDR", 0,
     "Address at which other nodes reach this one (the address it listens on, if there is only "
     "one)",
     3},
    {"cluster-name", FLAG_CLUSTER_NAME, "NAME", 0, "Name for a new cluster (weir)", 3},
    {"follower-timeout", FLAG_FOLLOWER_TIMEOUT, "TIME", 0,
     "How long a worker, link, archive, backup or processor may be silent (60s)", 3},
    {"cluster-timeout", FLAG_CLUSTER_TIMEOUT, "TIME", 0,
     "How long a member may be silent, 2s to 20s; the other waits for members grow with it (2s)",
     3},
    {"bootstrap", FLAG_BOOTSTRAP, NULL, 0, "Start a new cluster at once, without asking the peers",
     3},
    {"start-wait", FLAG_START_WAIT, "TIME", 0,
     "How long to wait at startup for members that do not answer: 500ms, 5s, 2m (5s)", 3},
    {"stop-delay", FLAG_STOP_DELAY, "TIME", 0,
     "How long to go on serving after SIGTERM while /readyz fails (0s)", 3},
    {"log", 'L', "[PART=]LEVEL", 0,
     "Log level, for everything or for one part: error, warning, info, debug, trace; repeatable "
     "(info)",
     4},
    {"log-dest", 'o', "PATH", 0, "Log to this file instead of stderr; SIGHUP reopens it", 4},
    {"config", FLAG_CONFIG, "FILE", 0,
     "Read this YAML file; flags and WEIR_* variables override it", 5},
    {"check-config", FLAG_CHECK_CONFIG, NULL, 0,
     "Print every setting and where it comes from, then exit", 5},
    {"drop-torn-log", FLAG_DROP_TORN_LOG, NULL, 0,
     "Use once, when weir-server asks for it: drop the damaged end of the log", 6},
    {"accept-loss", FLAG_ACCEPT_LOSS, NULL, 0,
     "Use once, when weir-server asks for it: continue without the events it named", 6},
    {"last-member", FLAG_LAST_MEMBER, NULL, 0,
     "Use once, after restoring a backup, when no other member of the cluster is left", 6},
    {"read-only", FLAG_READ_ONLY, "DIR", 0,
     "Serve the events in a data directory without writing to it, even if it is full, damaged, old "
     "or another user's",
     6},
    {"receive-backup", FLAG_RECEIVE_BACKUP, "DIR", OPTION_HIDDEN, "What weir restore runs", 6},
    {"join", FLAG_JOIN, NULL, OPTION_HIDDEN, "The same, for weir restore --join", 6},
    {NULL, 'h', NULL, 0, "The same as --help", -1},
    {0},
};

static const char DOCUMENTATION[] =
    "The weir event stream server: stores events durably and serves them by namespace.\v"
    "Examples:\n"
    "  weir-server\n"
    "      one node in ./weir-data, at 127.0.0.1 port 3000\n"
    "  weir-server -d /srv/weir --listen '*' -M 2048 -L debug\n"
    "      reachable from other machines, 2 GB of memory, detailed log\n"
    "  weir-server -d /data1 --peer-addr db2:3000 --peer-addr db3:3000\n"
    "      one of three nodes; give each the addresses of the others\n"
    "  weir-server --config /etc/weir/weir.yaml --check-config\n"
    "      check this file and print every setting\n"
    "\n"
    "Signals: SIGTERM and SIGINT stop the server after it has finished the requests it accepted; "
    "SIGHUP reopens the log file and reads the certificate again.\n"
    "Exit status: 0 stopped, 1 cannot start or fatal error, 2 wrong usage or configuration.";

struct flags {
    struct config *config;
    struct reason *reason;
};

static int copy_path(char out[CONFIG_PATH_BYTES_MAX + 1], const char *text, struct reason *reason)
{
    if (text[0] == '\0' || strlen(text) > CONFIG_PATH_BYTES_MAX) {
        return reason_set(reason, ERR_INVALID, "the path is empty or too long");
    }
    memcpy(out, text, strlen(text) + 1);
    return 0;
}

static error_t parse_parent(struct flags *flags, const char *text)
{
    char *end;
    long pid = strtol(text, &end, 10);
    if (*end != '\0' || pid < 1 || pid > INT_MAX) {
        reason_set(flags->reason, ERR_INVALID, "--parent: '%.40s' is not a process id", text);
        return EINVAL;
    }
    flags->config->parent = (int)pid;
    return 0;
}

// The key behind a flag; CONFIG_KEYS: none.
static enum config_key key_of(int flag, const char *text)
{
    switch (flag) {
    case 'd':
        return CONFIG_DATA_DIR;
    case 'A':
        return CONFIG_ACTOR_ID;
    case 'M':
        return CONFIG_MAX_MEMORY_MB;
    case 'p':
        return CONFIG_PORT;
    case 'L':
        return strchr(text, '=') != NULL ? CONFIG_LOG_PARTS : CONFIG_LOG_LEVEL;
    case 'o':
        return CONFIG_LOG_DEST;
    case FLAG_LISTEN:
        return CONFIG_LISTEN;
    case FLAG_SOCKET:
        return CONFIG_SOCKET;
    case FLAG_TLS_CERTIFICATE:
        return CONFIG_TLS_CERTIFICATE_FILE;
    case FLAG_TLS_KEY:
        return CONFIG_TLS_KEY_FILE;
    case FLAG_IO_THREADS:
        return CONFIG_IO_THREADS;
    case FLAG_PEER_ADDR:
        return CONFIG_PEERS;
    case FLAG_ADVERTISE:
        return CONFIG_ADVERTISE;
    case FLAG_CLUSTER_NAME:
        return CONFIG_CLUSTER_NAME;
    case FLAG_CLUSTER_TIMEOUT:
        return CONFIG_CLUSTER_TIMEOUT;
    case FLAG_FOLLOWER_TIMEOUT:
        return CONFIG_FOLLOWER_TIMEOUT;
    case FLAG_BOOTSTRAP:
        return CONFIG_BOOTSTRAP;
    case FLAG_START_WAIT:
        return CONFIG_START_WAIT_MS;
    case FLAG_STOP_DELAY:
        return CONFIG_STOP_DELAY_MS;
    default:
        return CONFIG_KEYS;
    }
}

// The text of a key's value behind its flag.
static int value_of_flag(enum config_key key, const char *text, char *out, size_t size,
                         struct reason *reason)
{
    if (key == CONFIG_BOOTSTRAP) {
        snprintf(out, size, "true");
        return 0;
    }
    if (key != CONFIG_START_WAIT_MS && key != CONFIG_STOP_DELAY_MS) {
        snprintf(out, size, "%s", text);
        return 0;
    }
    uint64_t ms = 0;
    int err = config_parse_time(text, &ms, reason);
    if (err != 0) {
        return err;
    }
    snprintf(out, size, "%llu", (unsigned long long)ms);
    return 0;
}

// Other servers take -h HOST. A script with that mistake must not end with status 0.
static error_t show_help(struct argp_state *state)
{
    const struct flags *flags = state->input;
    if (state->next < state->argc) {
        reason_set(flags->reason, ERR_INVALID, "-h shows help: put it last, or use --listen ADDR");
        return EINVAL;
    }
    argp_state_help(state, state->out_stream, ARGP_HELP_STD_HELP);
    return 0;
}

static error_t parse_flag(int flag, char *text, struct argp_state *state)
{
    struct flags *flags = state->input;
    struct config *config = flags->config;
    struct reason why = {0};
    struct config_source source = {.origin = CONFIG_FROM_FLAG};
    enum config_key key = key_of(flag, text);
    if (key != CONFIG_KEYS) {
        char value[VALUE_BYTES_MAX];
        if (text != NULL && strlen(text) >= sizeof value) {
            reason_set(flags->reason, ERR_INVALID, "%s: too long", config_key_flag(key));
            return EINVAL;
        }
        if (value_of_flag(key, text, value, sizeof value, &why) != 0 ||
            config_set(config, key, source, value, &why) != 0) {
            reason_set(flags->reason, ERR_INVALID, "%s: %s", config_key_flag(key), why.text);
            return EINVAL;
        }
        return 0;
    }
    switch (flag) {
    case FLAG_CONFIG:
        if (copy_path(config->file, text, &why) != 0) {
            reason_set(flags->reason, ERR_INVALID, "--config: %s", why.text);
            return EINVAL;
        }
        return 0;
    case 'h':
        return show_help(state);
    case FLAG_CHECK_CONFIG:
        config->check_only = true;
        return 0;
    case FLAG_DROP_TORN_LOG:
        config->drop_torn_log = true;
        return 0;
    case FLAG_ACCEPT_LOSS:
        config->accept_loss = true;
        return 0;
    case FLAG_LAST_MEMBER:
        config->last_member = true;
        return 0;
    case FLAG_TEMPORARY:
        config->is_temporary = true;
        return 0;
    case FLAG_PARENT:
        return parse_parent(flags, text);
    case FLAG_JOIN:
        config->joins = true;
        return 0;
    case FLAG_READ_ONLY:
    case FLAG_RECEIVE_BACKUP:
        config->read_only = flag == FLAG_READ_ONLY;
        config->receives_backup = flag == FLAG_RECEIVE_BACKUP;
        if (config_set(config, CONFIG_DATA_DIR, source, text, &why) != 0) {
            reason_set(flags->reason, ERR_INVALID, "%s: %s",
                       config->read_only ? "--read-only" : "--receive-backup", why.text);
            return EINVAL;
        }
        return 0;
    case ARGP_KEY_ARG:
        reason_set(flags->reason, ERR_INVALID,
                   "unexpected argument '%.80s'; try weir-server --help", text);
        return EINVAL;
    default:
        return ARGP_ERR_UNKNOWN;
    }
}

static void print_version(FILE *stream, struct argp_state *state)
{
    fprintf(stream, "weir-server %s\n", WEIR_VERSION);
}

static const struct argp config_flags_argp = {
    .options = OPTIONS, .parser = parse_flag, .doc = DOCUMENTATION};

int config_read_flags(struct config *config, int argc, char **argv, struct reason *reason)
{
    argp_program_version_hook = print_version;
    struct flags flags = {.config = config, .reason = reason};
    reason_clear(reason);
    // argp exits after --help and --version; after a flag that it does not know it exits with
    // argp_err_exit_status, which main sets.
    return argp_parse(&config_flags_argp, argc, argv, 0, NULL, &flags) == 0 ? 0 : ERR_INVALID;
}
