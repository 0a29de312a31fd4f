// HTTP requests, several at a time in one thread, by a libcurl that is loaded on first use.
#pragma once

#include <poll.h>

#include "proto/base/bytes.h"

enum { HTTP_EXCHANGES_MAX = 17, HTTP_REGION_SIZE = 64, HTTP_POLLED_MAX = 2 };

struct http_client;

struct http_settings {
    const char *ca_file;    // NULL: the system's authorities
    uint32_t silence_ms;    // an awaited exchange fails after so long without progress
    uint32_t timeout_ms;    // for the whole of an exchange; 0: none
    size_t body_bytes_max;  // of one answer
    size_t ahead_bytes_max; // of all answers that are not awaited yet
    bool ignores_proxy;
    bool discards_bodies; // of answers, which then have no limit
};

enum http_result {
    HTTP_RUNNING,
    HTTP_ANSWERED,
    HTTP_BROKEN,    // no connection, a time-out, or a cut answer
    HTTP_UNTRUSTED, // the certificate, or the file of authorities
    HTTP_TOO_LARGE,
    HTTP_NO_MEMORY,
};

// One request and its answer. Zero-initialised is idle. It must not move while it is started.
struct http_exchange {
    enum http_result result;
    const char *failure; // a static text, unless it was answered
    long status;
    struct buffer body;
    char region[HTTP_REGION_SIZE]; // the header x-amz-bucket-region
    int64_t retry_after_s;         // the header Retry-After, from now; 0 or less: none
    bool has_sent_body;            // or a part, or the head of an empty one: the server may act
    bool has_invalid_url;
    bool has_timed_out;

    // Private.
    struct http_client *client;
    void *handle;
    void *headers;
    int64_t moved_bytes;
    bool is_paused;
    bool has_empty_body;
};

// ERR_UNSUPPORTED with a reason if libcurl is missing; ERR_MEMORY.
int http_client_open(const struct http_settings *settings, struct http_client **client_out,
                     struct reason *reason) MUST_CHECK;
// All exchanges must have been ended. Accepts NULL.
void http_client_close(struct http_client *client);

// Starts an idle exchange. `headers` are lines that each end with a NUL. PUT and POST send `body`,
// which must last until the exchange is ended. ERR_MEMORY leaves the exchange idle.
int http_exchange_start(struct http_exchange *exchange, struct http_client *client,
                        const char *method, const char *url, struct bytes headers,
                        struct bytes body) MUST_CHECK;

// Advances all exchanges until this one has a result. ERR_CLOSED: `wake_fd` (-1: none) became
// readable first. ERR_MEMORY.
int http_exchange_wait(struct http_exchange *exchange, int wake_fd) MUST_CHECK;

// Waits until an exchange can advance, one of at most HTTP_POLLED_MAX descriptors is ready or the
// time is over, and then advances all exchanges. Ignores negative descriptors. ERR_MEMORY.
int http_client_poll(struct http_client *client, const struct pollfd *others, size_t count,
                     int timeout_ms) MUST_CHECK;

// Abandons the request if it still runs, frees the body, and leaves the exchange idle.
void http_exchange_end(struct http_exchange *exchange);
