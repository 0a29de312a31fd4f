// Which nodes a client trusts: with TLS (proto/tls), the node is the one that was asked for.
#pragma once

#include "client/blocking/certificate.h"
#include "proto/base/err.h"
#include "proto/tls/tls.h"

// Settings of connections that trust the authorities in a file (PEM); NULL: those of the system.
// ERR_INVALID with a reason, ERR_MEMORY.
int tls_trust_new(const char *ca_file, struct ssl_ctx_st **trust_out,
                  struct reason *reason) MUST_CHECK;

// The file with the system's authorities.
const char *tls_system_ca_file(void);

// A node: its certificate must have the name or IP address in this address, which is as
// weir_address_split understands it.
struct tls_node {
    const char *address;
    struct reason refused; // why its certificate is not accepted
};

// The node must outlive the connection. `certificate` may be NULL. NULL: no memory.
struct tls *tls_node_connect(struct tls_node *node, struct ssl_ctx_st *trust,
                             const struct certificate *certificate, int fd);

// Positive outcome: not yet.
enum { TLS_WAITS = 1 };

// Goes on with the handshake. 0: it is done; TLS_WAITS; ERR_CONNECT with a reason.
int tls_node_greet(const struct tls_node *node, struct tls *tls, struct reason *reason) MUST_CHECK;
