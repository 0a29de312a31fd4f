// Linking libcurl would load its many libraries at every start of weir, so it is loaded here.
//
// Transfers advance only inside the two waits. Those that nobody awaits are paused while their
// bodies fill the allowed memory, and TCP then holds back the server. That needs HTTP/1.1: with
// HTTP/2, libcurl would buffer a paused stream itself. Failures are reported by libcurl's static
// texts, because its detailed ones can quote the URL of a proxy with its password.

#include "client-cli/common/http.h"

#include <assert.h>
#include <curl/curl.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

#include "client-cli/common/clock.h"
#include "proto/os/library.h"
#include "proto/tls/authorities.h"

#define LIBRARY "libcurl.so.4"
#define REGION_HEADER "x-amz-bucket-region:"

// clang-format off
#define CURL_FUNCTIONS(X) \
    X(global_init) X(global_cleanup) X(slist_append) X(slist_free_all) \
    X(easy_init) X(easy_cleanup) X(easy_setopt) X(easy_getinfo) X(easy_pause) X(easy_strerror) \
    X(multi_init) X(multi_cleanup) X(multi_setopt) X(multi_add_handle) X(multi_remove_handle) \
    X(multi_perform) X(multi_poll) X(multi_info_read)
// clang-format on

enum { TRANSFER_BUFFER_BYTES = 256 * 1024 };

struct http_client {
#define DECLARE(name) __typeof__(curl_##name) *(name);
    CURL_FUNCTIONS(DECLARE)
    struct http_settings settings;
    const char *system_ca_file; // NULL: libcurl knows where it is
    CURLM *multi;
    struct http_exchange *started[HTTP_EXCHANGES_MAX];
    const struct http_exchange *awaited;
};

static int load_curl(struct http_client *client, struct reason *reason)
{
#define SYMBOL(name) {"curl_" #name, &client->name},
    const struct library_symbol symbols[] = {CURL_FUNCTIONS(SYMBOL){0}};
    int err = library_load(LIBRARY, "libcurl4", symbols, reason);
    if (err != 0) {
        return err;
    }
    CURLcode code = client->global_init(CURL_GLOBAL_DEFAULT);
    return code == CURLE_OK ? 0
                            : reason_set(reason, ERR_UNSUPPORTED,
                                         LIBRARY " cannot start: %s. Check OpenSSL's configuration",
                                         client->easy_strerror(code));
}

int http_client_open(const struct http_settings *settings, struct http_client **client_out,
                     struct reason *reason)
{
    struct http_client *client = calloc(1, sizeof *client);
    if (!client) {
        return ERR_MEMORY;
    }
    int err = load_curl(client, reason);
    if (err != 0) {
        free(client);
        return err;
    }
    client->settings = *settings;
    client->system_ca_file = authorities_fallback_file();
    client->multi = client->multi_init();
    if (!client->multi) {
        http_client_close(client);
        return ERR_MEMORY;
    }
    (void)client->multi_setopt(client->multi, CURLMOPT_MAXCONNECTS, (long)HTTP_EXCHANGES_MAX + 1);
    *client_out = client;
    return 0;
}

void http_client_close(struct http_client *client)
{
    if (client) {
        (void)client->multi_cleanup(client->multi);
        client->global_cleanup();
        free(client);
    }
}

static size_t bytes_ahead(const struct http_client *client)
{
    size_t sum = 0;
    for (size_t i = 0; i < HTTP_EXCHANGES_MAX; i++) {
        const struct http_exchange *exchange = client->started[i];
        sum += exchange && exchange != client->awaited ? exchange->body.length : 0;
    }
    return sum;
}

static size_t on_body(char *data, size_t size, size_t count, void *context)
{
    struct http_exchange *exchange = context;
    const struct http_client *client = exchange->client;
    if (client->settings.discards_bodies) {
        return count;
    }
    if (exchange != client->awaited &&
        bytes_ahead(client) + count > client->settings.ahead_bytes_max) {
        exchange->is_paused = true;
        return CURL_WRITEFUNC_PAUSE;
    }
    if (exchange->body.length + count > client->settings.body_bytes_max) {
        exchange->result = HTTP_TOO_LARGE;
    } else if (buffer_append(&exchange->body, bytes_of(data, count)) != 0) {
        exchange->result = HTTP_NO_MEMORY;
    }
    return exchange->result == HTTP_RUNNING ? count : 0;
}

static size_t on_header(char *line, size_t size, size_t count, void *context)
{
    struct http_exchange *exchange = context;
    size_t at = strlen(REGION_HEADER);
    if (count > at && strncasecmp(line, REGION_HEADER, at) == 0) {
        size_t length = 0;
        for (; at < count && length < sizeof exchange->region - 1; at++) {
            if (line[at] > ' ' && line[at] <= '~') {
                exchange->region[length++] = line[at];
            }
        }
        exchange->region[length] = '\0';
    }
    return count;
}

static int on_progress(void *context, curl_off_t to_receive, curl_off_t received,
                       curl_off_t to_send, curl_off_t sent)
{
    ((struct http_exchange *)context)->moved_bytes = received + sent;
    return 0;
}

static bool set_options(struct http_exchange *exchange, const char *method, const char *url,
                        struct bytes body)
{
    const struct http_client *client = exchange->client;
    const char *ca_file = client->settings.ca_file;
#define SET(name, value) (client->easy_setopt(exchange->handle, CURLOPT_##name, value) == CURLE_OK)
    if (ca_file) {
        (void)SET(CAPATH, (char *)NULL); // only the file counts; not every build has this option
    } else {
        ca_file = client->system_ca_file;
    }
    return SET(URL, url) && SET(CUSTOMREQUEST, method) && SET(HTTPHEADER, exchange->headers) &&
           SET(HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1) && SET(NOSIGNAL, 1L) &&
           SET(USERAGENT, "weir/" WEIR_VERSION) && SET(BUFFERSIZE, (long)TRANSFER_BUFFER_BYTES) &&
           SET(WRITEFUNCTION, on_body) && SET(WRITEDATA, exchange) &&
           SET(HEADERFUNCTION, on_header) && SET(HEADERDATA, exchange) && SET(NOPROGRESS, 0L) &&
           SET(XFERINFOFUNCTION, on_progress) && SET(XFERINFODATA, exchange) &&
           SET(TIMEOUT_MS, (long)client->settings.timeout_ms) &&
           (!ca_file || SET(CAINFO, ca_file)) &&
           (!client->settings.ignores_proxy || SET(PROXY, "")) &&
           ((strcmp(method, "PUT") != 0 && strcmp(method, "POST") != 0) ||
            (SET(POSTFIELDSIZE_LARGE, (curl_off_t)body.length) &&
             SET(POSTFIELDS, body.length > 0 ? (const char *)body.data : "")));
}

int http_exchange_start(struct http_exchange *exchange, struct http_client *client,
                        const char *method, const char *url, struct bytes headers,
                        struct bytes body)
{
    assert(!exchange->client);
    size_t place = 0;
    while (client->started[place]) {
        place++;
        assert(place < HTTP_EXCHANGES_MAX);
    }
    client->started[place] = exchange;
    *exchange = (struct http_exchange){
        .client = client, .handle = client->easy_init(), .has_empty_body = body.length == 0};
    bool is_ready = exchange->handle != NULL;
    for (size_t at = 0; is_ready && at < headers.length;) {
        const char *line = (const char *)headers.data + at;
        struct curl_slist *longer = client->slist_append(exchange->headers, line);
        is_ready = longer != NULL;
        exchange->headers = longer ? longer : exchange->headers;
        at += strlen(line) + 1;
    }
    if (!is_ready || !set_options(exchange, method, url, body) ||
        client->multi_add_handle(client->multi, exchange->handle) != CURLM_OK) {
        http_exchange_end(exchange);
        return ERR_MEMORY;
    }
    return 0;
}

static int64_t number_of(const struct http_exchange *exchange, CURLINFO info)
{
    curl_off_t number = 0;
    (void)exchange->client->easy_getinfo(exchange->handle, info, &number);
    return number;
}

// libcurl replaces a reused connection that is dead, but gives up after six of them.
static bool has_met_only_dead_connections(const struct http_exchange *exchange, CURLcode code)
{
    long new_count = 0;
    (void)exchange->client->easy_getinfo(exchange->handle, CURLINFO_NUM_CONNECTS, &new_count);
    return code == CURLE_SEND_ERROR && new_count == 0;
}

// The size of the head includes a CONNECT to a proxy, which the server does not see.
static bool has_sent_anything(const struct http_exchange *exchange)
{
    if (!exchange->has_empty_body) {
        return number_of(exchange, CURLINFO_SIZE_UPLOAD_T) > 0;
    }
    long head_bytes = 0;
    long tunnel_status = 0;
    (void)exchange->client->easy_getinfo(exchange->handle, CURLINFO_REQUEST_SIZE, &head_bytes);
    (void)exchange->client->easy_getinfo(exchange->handle, CURLINFO_HTTP_CONNECTCODE,
                                         &tunnel_status);
    return head_bytes > 0 && tunnel_status < 300 &&
           number_of(exchange, CURLINFO_PRETRANSFER_TIME_T) > 0;
}

static void set_result(struct http_exchange *exchange, CURLcode code)
{
    if (exchange->result != HTTP_RUNNING) {
        return;
    }
    bool is_untrusted = code == CURLE_PEER_FAILED_VERIFICATION || code == CURLE_SSL_CACERT_BADFILE;
    exchange->result = code == CURLE_OK ? HTTP_ANSWERED
                       : is_untrusted   ? HTTP_UNTRUSTED
                                        : HTTP_BROKEN;
    exchange->failure = code == CURLE_SSL_CACERT_BADFILE
                            ? "the file of certificate authorities is missing or invalid (the "
                              "system's file is in the package ca-certificates)"
                            : exchange->client->easy_strerror(code);
    (void)exchange->client->easy_getinfo(exchange->handle, CURLINFO_RESPONSE_CODE,
                                         &exchange->status);
    exchange->retry_after_s = number_of(exchange, CURLINFO_RETRY_AFTER);
    // libcurl connects again if a reused connection is dead, and may keep the first count.
    bool is_unconnected = code == CURLE_COULDNT_CONNECT || code == CURLE_COULDNT_RESOLVE_HOST ||
                          code == CURLE_SSL_CONNECT_ERROR || is_untrusted ||
                          has_met_only_dead_connections(exchange, code);
    exchange->has_sent_body = !is_unconnected && has_sent_anything(exchange);
    exchange->has_invalid_url = code == CURLE_URL_MALFORMAT;
    exchange->has_timed_out = code == CURLE_OPERATION_TIMEDOUT;
}

static int advance_all(struct http_client *client)
{
    int count;
    if (client->multi_perform(client->multi, &count) != CURLM_OK) {
        return ERR_MEMORY;
    }
    for (const CURLMsg *message; (message = client->multi_info_read(client->multi, &count));) {
        for (size_t i = 0; i < HTTP_EXCHANGES_MAX; i++) {
            if (client->started[i] && client->started[i]->handle == message->easy_handle) {
                set_result(client->started[i], message->data.result);
            }
        }
    }
    return 0;
}

// An exchange that still has no room pauses again.
static void resume_all(struct http_client *client)
{
    for (size_t i = 0; i < HTTP_EXCHANGES_MAX; i++) {
        struct http_exchange *exchange = client->started[i];
        if (exchange && exchange->is_paused && exchange->result == HTTP_RUNNING) {
            exchange->is_paused = false;
            CURLcode code = client->easy_pause(exchange->handle, CURLPAUSE_CONT);
            if (code != CURLE_OK) {
                set_result(exchange, code);
            }
        }
    }
}

int http_exchange_wait(struct http_exchange *exchange, int wake_fd)
{
    struct http_client *client = exchange->client;
    client->awaited = exchange;
    resume_all(client);
    struct instant deadline = INSTANT_NEVER;
    int64_t moved_bytes = -1;
    for (;;) {
        int err = advance_all(client);
        if (err || exchange->result != HTTP_RUNNING) {
            return err;
        }
        if (exchange->moved_bytes != moved_bytes) {
            moved_bytes = exchange->moved_bytes;
            deadline = instant_add(clock_now(), duration_ms(client->settings.silence_ms));
        }
        int timeout_ms = (int)clock_timeout_ms(deadline);
        if (timeout_ms == 0) {
            set_result(exchange, CURLE_OPERATION_TIMEDOUT);
            return 0;
        }
        struct curl_waitfd wake = {.fd = wake_fd, .events = CURL_WAIT_POLLIN};
        if (client->multi_poll(client->multi, &wake, wake_fd >= 0, timeout_ms, NULL) != CURLM_OK) {
            return ERR_MEMORY;
        }
        if (wake.revents) {
            return ERR_CLOSED;
        }
    }
}

int http_client_poll(struct http_client *client, const struct pollfd *others, size_t count,
                     int timeout_ms)
{
    assert(count <= HTTP_POLLED_MAX && timeout_ms >= 0);
    struct curl_waitfd waits[HTTP_POLLED_MAX];
    unsigned waits_count = 0;
    for (size_t i = 0; i < count; i++) {
        if (others[i].fd >= 0) {
            waits[waits_count++] = (struct curl_waitfd){
                .fd = others[i].fd,
                .events = (short)((others[i].events & POLLIN ? CURL_WAIT_POLLIN : 0) |
                                  (others[i].events & POLLOUT ? CURL_WAIT_POLLOUT : 0)),
            };
        }
    }
    if (client->multi_poll(client->multi, waits, waits_count, timeout_ms, NULL) != CURLM_OK) {
        return ERR_MEMORY;
    }
    return advance_all(client);
}

void http_exchange_end(struct http_exchange *exchange)
{
    struct http_client *client = exchange->client;
    if (!client) {
        return;
    }
    if (exchange->handle) {
        (void)client->multi_remove_handle(client->multi, exchange->handle);
        client->easy_cleanup(exchange->handle);
    }
    client->slist_free_all(exchange->headers);
    for (size_t i = 0; i < HTTP_EXCHANGES_MAX; i++) {
        client->started[i] = client->started[i] == exchange ? NULL : client->started[i];
    }
    client->awaited = client->awaited == exchange ? NULL : client->awaited;
    buffer_deinit(&exchange->body);
    *exchange = (struct http_exchange){0};
}
