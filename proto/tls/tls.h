// TLS over a socket that does not block, by OpenSSL: what clients and servers have in common. What
// certificates they show and trust is said by each, in client/blocking/tls.c and server/net/tls.c.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>
#include <sys/uio.h>

#include "proto/base/bytes.h"

struct ssl_ctx_st; // SSL_CTX
struct ssl_st;     // SSL

enum {
    TLS_FIRST_BYTE = 0x16, // of a client's first message
    TLS_RECORD_BYTES = 16 * 1024,
    TLS_RECEIVE_MIN = 2 * TLS_RECORD_BYTES,
    TLS_BINDING_BYTES = 32,
    // Then the sender updates its key. RFC 8446 allows about 24 million records, and GnuTLS ends a
    // connection that has more than eight updates in a second.
    TLS_RECORDS_PER_KEY = 1 << 20,
};

// What both sides insist on, for each to add to. NULL: no memory.
struct ssl_ctx_st *tls_settings_new(void);
void tls_settings_free(struct ssl_ctx_st *settings); // before or after connections; NULL is fine

// One connection.
struct tls;

// Takes `ssl` over, which may be NULL: no memory. The socket stays the caller's. NULL: no memory.
struct tls *tls_new(struct ssl_st *ssl, int fd);
void tls_free(struct tls *tls); // NULL is fine

// Goes on with the handshake, as tls_receive does too. 1: it is done. Else results as of recv.
// A client's first call only sends, so the caller can always wait for the answer with poll.
int tls_greet(struct tls *tls);

// Whether the handshake is done.
bool tls_is_established(const struct tls *tls);

// For a server, once after the handshake: appends the client's certificate and then its chain, in
// DER, if it has shown any. It also frees the handshake's copies where it can. ERR_MEMORY.
int tls_steal_certificates(struct tls *tls, struct buffer *out) MUST_CHECK;

// As recv, with room for TLS_RECEIVE_MIN bytes at least. Nothing is left behind that poll would not
// see, but for an end: see tls_has_ended. -1 with EPROTO: not TLS, or broken, and the other side
// was told why.
ssize_t tls_receive(struct tls *tls, void *space, size_t length);
// Whether nothing more can come, perhaps found out right behind the last bytes.
bool tls_has_ended(const struct tls *tls);
// Why a call has failed with EPROTO; NULL: none has.
const char *tls_why(const struct tls *tls);
extern const char TLS_NOT_SPOKEN[]; // one reason: the other side speaks something else

// As writev. What it counts may still be kept here because the socket is full: then nothing more is
// taken until it is gone. What it does not count has not left.
ssize_t tls_send(struct tls *tls, const struct iovec *pieces, size_t count);
// For tests: sets the number of records that the current key has encrypted.
void tls_set_records_sent(struct tls *tls, uint32_t records);
// Whether something waits for the socket to take more.
bool tls_is_blocked(const struct tls *tls);
// Sends what waits: 0, or -1, with EAGAIN if something still waits.
int tls_flush(struct tls *tls);
// Says that nothing more will be sent. Results as of tls_flush; may be called again.
int tls_end(struct tls *tls);

// What only the two ends of this connection know (RFC 9266): who stands in between has another with
// each of them. false: the handshake is not over.
bool tls_binding(const struct tls *tls, uint8_t out[TLS_BINDING_BYTES]) MUST_CHECK;
