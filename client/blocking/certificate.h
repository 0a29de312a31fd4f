// The certificate with which a client logs in, its chain and its private key.
#pragma once

#include "proto/base/err.h"
#include "proto/tls/tls.h"

struct certificate;

// Reads the files (PEM), and checks that connections with the settings `trust` can use them. If
// `key_file` is NULL, the key is in `file`. ERR_INVALID with a reason, ERR_MEMORY.
int certificate_new(const char *file, const char *key_file, struct ssl_ctx_st *trust,
                    struct certificate **certificate_out, struct reason *reason) MUST_CHECK;
void certificate_free(struct certificate *certificate);

// Reads the files again if they have changed, and returns whether it has taken them.
// Files that are missing, half written or do not belong together leave the old one. So do pipes.
bool certificate_refresh(struct certificate *certificate, struct ssl_ctx_st *trust);

// Lets the connection present the certificate if the node asks for one. False: no memory.
bool certificate_offer(const struct certificate *certificate, struct ssl_st *ssl) MUST_CHECK;
