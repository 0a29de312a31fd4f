// A front end translates one protocol between the bytes of one connection and the requests of the
// service; nothing about events is decided here. Sans-I/O: bytes come in by feed and go out by
// peek and sent. Everything happens in the thread of the service's loop.
#pragma once

#include <stddef.h>
#include <sys/uio.h>

#include "proto/base/bytes.h"
#include "proto/base/instant.h"
#include "server/session/access/token_place.h"
#include "server/session/service.h"

struct frontend;

// The clients for which a full node has places beyond connections_max.
enum reserved_for {
    RESERVED_FOR_ADMIN,   // the native protocol, with a token that has --admin
    RESERVED_FOR_MONITOR, // the same with --monitor
    RESERVED_FOR_SCRAPE,  // one HTTP request
};

struct frontend_config {
    struct service *service;
    const char *peer_name; // "127.0.0.1:51312", for log and status; valid while open
    void *owner;           // net's connection; service_take_ready returns it
    uint64_t dial;         // FRONTEND_PEER: node_env's connect; 0: the connection came in
    bool is_local;         // the other side is on this machine
    bool is_administrator; // may do everything, whatever token it gives
    bool has_tls;          // FRONTEND_PEER: wants_tls may be true
    const char *refusal;   // the answer to a hello, before the end; NULL: welcome
    const char *no_place;  // why the node is too busy for anything but one probe; NULL: it is not

    // The client's certificate and then its chain, in DER, unchecked and valid while open. Empty:
    // it has shown none.
    struct bytes certificates;

    // Only with `no_place`: moves the connection to a reserved place. Returns false if none is
    // free.
    bool (*take_reserved_place)(void *owner, enum reserved_for client);

    // Of a type that the front end defines; they outlive the connection. NULL: its defaults.
    const void *settings;
};

// Negative results of feed end the connection, after what peek still offers was sent.
struct frontend_ops {
    const char *name; // "native"
    enum protocol protocol;

    // Starts the front end's background work. Called once, for the first loop. May be NULL.
    int (*start)(struct service *service, const void *settings);

    int (*open)(const struct frontend_config *config, struct frontend **frontend_out);

    // Takes received bytes. *taken_out may be less than given: a partial message is kept by the
    // caller and fed again with more behind it (`wanted_out`: how many bytes from the front make
    // the next step possible, at most FRAME_BYTES_MAX + 4), or the session is saturated
    // (wanted_out 0): then nothing more is read until the session is ready again.
    int (*feed)(struct frontend *frontend, struct bytes bytes, struct instant now,
                size_t *taken_out, size_t *wanted_out);

    // It is also fed less than it wanted, whenever some of that has come.
    bool sees_progress;

    // It is fed what the client had sent, even if the client has closed without reading.
    bool hears_last_words;

    // The caller drops a message that was not taken, of which `begun` has arrived. The front end
    // tells the client `why` as a temporary error, serves no later requests, and ends the
    // connection by its deadline. Negative: as of feed. NULL only for FRONTEND_PEER.
    int (*refuse)(struct frontend *frontend, struct bytes begun, const char *why,
                  struct instant now);

    // The client sends no more. It may be gone, or may still read its answers; TCP does not tell
    // which. It may be called again, and earlier bytes may still be fed. NULL: that changes
    // nothing.
    void (*input_ended)(struct frontend *frontend);

    // See session_waits_for_cluster. NULL: never.
    bool (*waits_for_cluster)(const struct frontend *frontend);

    // What can be sent now, at most `max` pieces; they stay valid until `sent` covers them.
    // Returns the number of pieces; 0: nothing.
    size_t (*peek)(struct frontend *frontend, struct iovec *out, size_t max);
    void (*sent)(struct frontend *frontend, size_t length);

    // Whether there is nothing to send but what waits for more, to go out with that:
    // service_take_ready returns the session when it has waited long enough. NULL: never.
    bool (*is_patient)(const struct frontend *frontend);

    // FRONTEND_PEER: whether TLS is to begin as soon as everything is sent. Then `upgraded` says
    // what this TLS connection is bound to, or why there is none, before the end. NULL: never.
    bool (*wants_tls)(const struct frontend *frontend);
    void (*upgraded)(struct frontend *frontend, struct bytes binding, const char *why);

    // Whether everything is answered and sent, so that closing loses nothing.
    bool (*is_idle)(const struct frontend *frontend);

    // When tick wants to be called next: INSTANT_NEVER if not. A connection that says no hello
    // within 10 s, or leaves a frame half sent for 30 s, ends here; so does one that was ended from
    // inside: it says a deadline in the past after service_take_ready, and its tick is negative.
    struct instant (*deadline)(const struct frontend *frontend);
    int (*tick)(struct frontend *frontend, struct instant now);

    // Frees. The session is closed; what is in flight in the store is finished without it.
    void (*close)(struct frontend *frontend);
};

// Implementations embed this as their first member.
struct frontend {
    const struct frontend_ops *ops;
    const char *why;          // the connection ends, for the log; NULL: the error's text
    struct token_place place; // of a client; net counts the bytes
    bool is_beyond_limit;     // of its token, so it ends; that is logged already
};

extern const struct frontend_ops FRONTEND_NATIVE;
extern const struct frontend_ops FRONTEND_PEER;
extern const struct frontend_ops FRONTEND_HTTP;
extern const struct frontend_ops FRONTEND_RESP;
extern const struct frontend_ops FRONTEND_MQTT;

// Opens a session for the connection, with the rights that its credential and its origin give it
// now. The token is a result of token_of_text. If it is empty, the connection's certificate counts,
// if it has one. If the credential is refused, session_denial gives the reason. ERR_MEMORY.
int frontend_open_session(const struct frontend_config *config, enum protocol protocol,
                          struct bytes token, struct session **session_out) MUST_CHECK;

// The same for a session that was opened without a credential. ERR_MEMORY.
int frontend_log_in(struct session *session, struct bytes token,
                    struct bytes certificates) MUST_CHECK;

// What a connection speaks, by its first bytes: a peer's first message is PEER_HELLO. NULL: more
// bytes are needed (at most FRONTEND_GREETING_BYTES).
enum { FRONTEND_GREETING_BYTES = 8 };
const struct frontend_ops *frontend_choose(struct bytes first);
