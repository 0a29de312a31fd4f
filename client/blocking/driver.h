// The socket of a client, with TLS or without. When what happens with it is decided in blocking.c.
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "client/blocking/dialing.h"
#include "client/blocking/tls.h"
#include "proto/base/instant.h"
#include "proto/tls/file_stamp.h"

struct driver {
    struct dialing dialing;
    struct instant dial_until;       // then the next address of the name is tried, if there is one
    int64_t wall_seconds;            // when it last looked for output
    struct ssl_ctx_st *trust;        // NULL: without TLS
    struct certificate *certificate; // NULL: none
    bool is_trust_borrowed;          // with the certificate, from a driver that outlives this one
    char *ca_file;                   // NULL: the system's authorities
    struct file_stamp ca_stamp;      // of the file that `trust` was read from
    struct tls_node node;            // whom it is with
    struct tls *tls;                 // of fd; until weir_connected is called its handshake goes on
    bool is_insecure;                // a token may go to other machines without TLS
    int fd;                          // -1: none
    bool is_broken; // nothing can be sent any more; what came before is still received
    uint32_t turns;
    uint64_t losses;   // connections, and attempts to connect: each is a notice
    int64_t turned_ns; // when acknowledgements were sent last
};

// Returns NULL if there is no memory.
struct driver *driver_new(bool is_insecure);

// Makes a driver with the same settings. It borrows the authorities and the certificate, so free it
// before `driver` connects again.
struct driver *driver_new_like(const struct driver *driver);

void driver_free(struct driver *driver);

// Uses TLS from now on, and trusts the authorities in that file; NULL: those of the system. The
// file is read again for a new connection if it has changed. ERR_INVALID with a reason, ERR_MEMORY.
int driver_use_tls(struct driver *driver, const char *ca_file, struct reason *reason) MUST_CHECK;

// Takes over a socket that is connected to this address, which must outlive it. ERR_MEMORY.
int driver_take(struct driver *driver, int fd, const char *address) MUST_CHECK;
void driver_hang_up(struct driver *driver);

// Whether nobody on the way can read what is said: there is TLS, or the node is on this machine.
bool driver_is_private(const struct driver *driver);

// As certificate_refresh, for a driver with a certificate.
bool driver_refresh_certificate(struct driver *driver);

// As send and recv.
ssize_t driver_send(struct driver *driver, const void *data, size_t length);
ssize_t driver_receive(struct driver *driver, void *space, size_t length);
