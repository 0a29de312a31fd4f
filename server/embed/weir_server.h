// libweir-server runs a weir node inside this process. Clients, such as libweir, connect to its
// socket. A process can run several nodes, each with its own data directory.
//
// A node ends the whole process in two cases, because going on could lose events: with _exit(1)
// after a failed write or sync of its log, and with abort() after a failed assertion.
//
// The node's threads block all signals. The library reads no WEIR_* variables, and changes no
// signal handler, umask, limit or user. If descriptor 0, 1 or 2 is closed, it opens /dev/null
// there.
//
// Exit handlers and destructors may use and close nodes. exit() stops the remaining nodes after
// them, without calling on_log. Handlers from before a dlopen of this library find the nodes
// stopped, and may still close them. To make this safe, loading the library disables the exit
// handlers that RocksDB and OpenSSL register later.
//
// A child of fork() may call exit(), and weir_server_close does nothing there. The child can open a
// node only if its parent had never opened any. If the parent is killed, a child that has not
// called exec keeps the locks and ports of the open nodes.
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <weir/outcomes.h>

#ifdef __cplusplus
extern "C" {
#endif

struct weir_server;

// A key of weir.yaml, such as "data_dir" or "log.level". Repeat the key for each item of a list.
struct weir_server_setting {
    const char *key;
    const char *value;
};

enum weir_server_log_level {
    WEIR_SERVER_LOG_ERROR,
    WEIR_SERVER_LOG_WARNING,
    WEIR_SERVER_LOG_INFO,
    WEIR_SERVER_LOG_DEBUG,
    WEIR_SERVER_LOG_TRACE,
};

// Gets one message, without a newline, and the part of the node that wrote it. Both are valid only
// during the call. A node makes one call at a time, on its own threads. The function must return
// soon, and must not wait for the node or close it.
typedef void weir_server_log_fn(void *context, enum weir_server_log_level level, const char *part,
                                const char *text);

struct weir_server_options {
    size_t size;                                // sizeof this struct
    const struct weir_server_setting *settings; // they override the file
    size_t settings_count;
    const char *config_file;    // NULL: none
    weir_server_log_fn *on_log; // gets the log, unless log.dest names a file; NULL discards it
    void *log_context;
};

// Starts a node, and returns when clients can connect. A member may still be waiting for its peers,
// and libweir's first requests then wait too.
// The node listens on TCP only if `listen`, `port` or `peers` is set. The options are copied, and
// relative paths are resolved now. After an error nothing is left open, and `reason`, which may be
// NULL, names the cause.
// WEIR_ERR_INVALID: a wrong setting. WEIR_ERR_BUSY: the directory or an address is in use.
// WEIR_ERR_DENIED: no permission, or root would write into another user's directory.
// WEIR_ERR_UNSUPPORTED: this is a forked child. WEIR_ERR_CLOSED: exit() has stopped the nodes.
// Other errors come from the system or the stored data, such as WEIR_ERR_IO and WEIR_ERR_CORRUPT.
WEIR_API int weir_server_open(const struct weir_server_options *options,
                              struct weir_server **server_out,
                              struct weir_reason *reason) WEIR_MUST_CHECK;

// The path of the node's Unix socket, as an address for weir_open. On it, this process can manage
// access, unless socket_admin is off. Valid until weir_server_close; any thread may ask.
WEIR_API const char *weir_server_socket(const struct weir_server *server);

// The node's TCP addresses, such as "127.0.0.1:3000", counted from 0. NULL after the last. Valid
// until weir_server_close; any thread may ask.
WEIR_API const char *weir_server_address(const struct weir_server *server, size_t index);

// Answers the accepted requests, stops the node and frees it. NULL is fine. `timeout_ms` should
// exceed stop_delay_ms by at least 5000; -1 sets no limit. Whatever the result, `server` is invalid
// afterwards, the log is disconnected, and all acknowledged events are stored.
// WEIR_ERR_IO: the node is freed, but the next start must recover its store.
// WEIR_ERR_TIMEOUT: the time is up, or the disk stalls. The node's threads, memory and lock may
// remain until the process ends. exit() waits up to 30 s more for the node, and _exit does not.
// One last call of on_log may still be under way after this error, so keep log_context valid.
WEIR_API int weir_server_close(struct weir_server *server, int64_t timeout_ms,
                               struct weir_reason *reason) WEIR_MUST_CHECK;

#ifdef __cplusplus
}
#endif
