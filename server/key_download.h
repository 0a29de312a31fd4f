// Downloads an issuer's keys over https, with a libcurl that is loaded on first use.
#pragma once

#include "proto/base/bytes.h"

enum { KEY_DOWNLOAD_MS_MAX = 10000 }; // for the issuer's document, the keys and all redirects

struct curl_library;

// ERR_UNSUPPORTED with a reason if libcurl is missing; ERR_MEMORY. Older versions of libcurl do not
// allow two of these calls at a time. Any threads may then share the library.
int curl_library_new(struct curl_library **library_out, struct reason *reason) MUST_CHECK;
void curl_library_free(struct curl_library *library);

// Blocks, and appends the keys as key_set_json gives them. An empty `issuer_ca` (PEM) stands for
// the system's authorities. It gives up as soon as `cancel_fd` is readable. ERR_* with a reason
// that names the URL and the cause.
int key_download(const struct curl_library *library, struct bytes issuer, struct bytes issuer_ca,
                 int cancel_fd, struct buffer *keys_out, struct reason *reason) MUST_CHECK;
