// How an issuer publishes the address of its keys (OpenID Connect Discovery 1.0, section 4).
#pragma once

#include "proto/base/bytes.h"

#define DISCOVERY_SCHEME "https://"

enum { DISCOVERY_URL_BYTES_MAX = 2048 };

// Writes the URL of the issuer's document. The issuer has at most half of DISCOVERY_URL_BYTES_MAX.
void discovery_url(struct bytes issuer, char out[DISCOVERY_URL_BYTES_MAX + 1]);

// Whether keys may come from this URL: it is https, not too long, and printable ASCII.
bool discovery_allows_url(struct bytes url);

// Finds the URL of the keys in the document. ERR_INVALID with a reason: it is not JSON, names
// another issuer, or has no `jwks_uri` that is allowed. ERR_MEMORY.
int discovery_read(struct bytes document, struct bytes issuer,
                   char url_out[DISCOVERY_URL_BYTES_MAX + 1], struct reason *reason) MUST_CHECK;
