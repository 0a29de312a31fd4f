// The certificate of a server, and what else its connections with TLS (proto/tls) begin with.
#pragma once

#include <stdbool.h>

#include "proto/base/err.h"
#include "proto/tls/tls.h"

// The certificate and its key. Any thread, but only one at a time may reload or check the files.
struct tls_context;

// Reads both files, whose names must stay valid. Without names it is for links, with a certificate
// that is made here, that nobody checks, and TLS 1.3 alone. ERR_INVALID: the reason names the file
// and the remedy; ERR_MEMORY.
int tls_context_new(const char *certificate_file, const char *key_file,
                    struct tls_context **context_out, struct reason *reason) MUST_CHECK;
// Reads the files again, for the connections that come from now on. An error leaves what there was.
int tls_context_reload(struct tls_context *context, struct reason *reason) MUST_CHECK;

enum tls_files {
    TLS_FILES_LOADED,   // they are the files in use
    TLS_FILES_CHANGING, // they have changed since the last check, and may be incomplete
    TLS_FILES_CHANGED,  // they are not the files in use, and are as they were at the last check
};
// Looks at the two files without reading them. Not for links.
enum tls_files tls_context_check_files(struct tls_context *context);

// Whether systemd passes the certificate on, so that only a restart brings a new one. Not for
// links.
bool tls_context_is_systemd_copy(const struct tls_context *context);

// Whether the certificate, or one of its chain, is not valid yet, has expired, or expires within a
// tenth of the certificate's lifetime.
bool tls_context_is_untimely(struct tls_context *context, struct reason *why_out);
void tls_context_free(struct tls_context *context); // NULL is fine

// For a client's connection. `authorities` has names in DER, back to back. If there are any, the
// client is asked for a certificate, which it need not show and which is not checked here. NULL: no
// memory.
struct tls *tls_context_accept(struct tls_context *context, int fd, struct bytes authorities);

// For a link. `speaks_first`: this side is the client. NULL: no memory.
struct tls *tls_context_connect(struct tls_context *context, int fd, bool speaks_first);
