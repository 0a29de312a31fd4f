// Builds a node from its configuration, and takes it apart. weir-server (run.c) and libweir-server
// (embed/) both use these calls. The node's threads inherit the signal mask of the caller.
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include "proto/base/err.h"

struct config;
struct logger;
struct logger_sink;
struct machine;
struct server;
struct supervisor;

// The configuration, the machine and the logger must outlive the server.
struct server_options {
    const struct config *config;
    const struct machine *machine;
    struct logger *logger;
    bool needs_own_socket; // fail, instead of warning, if the data directory cannot have a socket
};

// Checks the certificate, token, secret and namespace that the configuration names. ERR_INVALID.
int server_check_files(const struct config *config, struct reason *reason) MUST_CHECK;

// Opens the configured log, and writes the configuration's warnings to it. `sink` may be NULL.
// Fails like logger_open.
int server_open_log(const struct config *config, const struct logger_sink *sink,
                    struct logger **logger_out, struct reason *reason) MUST_CHECK;

// Locks the directory, listens and recovers the store, but serves no client yet. After an error,
// nothing is left open.
int server_open(const struct server_options *options, struct server **server_out,
                struct reason *reason) MUST_CHECK;

// Begins to serve. ERR_MEMORY, ERR_IO: the server can only be closed.
int server_start(struct server *server, struct reason *reason) MUST_CHECK;

// A configured listener, named as by net_listener_name. NULL after the last.
const char *server_listener(const struct server *server, size_t index);
// Returns the path of the socket in the data directory, or "" if the node has no such socket.
const char *server_own_socket(const struct server *server);

// After server_start, the caller must call supervisor_wait until it returns SUPERVISOR_STOPPED.
struct supervisor *server_supervisor(struct server *server);

// Frees a server that has stopped or never started; NULL is fine. A stalled disk can block it.
// ERR_IO: it is freed, but the next start must recover the store. ERR_TIMEOUT: the store does not
// respond, so nothing is freed, and the options stay in use. Both are logged.
int server_close(struct server *server, struct reason *reason);
