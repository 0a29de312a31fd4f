// Linking libcurl would load its many libraries into every node, also without an issuer. Redirects
// are followed here, so that each URL passes the same check. Failures are reported by libcurl's
// static texts, because its detailed ones can quote the URL of a proxy with its password.

#include "server/key_download.h"

#include <curl/curl.h>
#include <stdlib.h>
#include <time.h>

#include "proto/login/discovery.h"
#include "proto/login/key_set.h"
#include "proto/os/library.h"
#include "proto/tls/authorities.h"

#define LIBRARY "libcurl.so.4"

// clang-format off
#define CURL_FUNCTIONS(X) \
    X(global_init) X(easy_init) X(easy_cleanup) X(easy_setopt) X(easy_getinfo) X(easy_strerror) \
    X(multi_init) X(multi_cleanup) X(multi_add_handle) X(multi_remove_handle) X(multi_perform) \
    X(multi_poll) X(multi_info_read)
// clang-format on

enum { REDIRECTS_MAX = 3, REDIRECTED = 1 };

struct curl_library {
#define DECLARE(name) __typeof__(curl_##name) *(name);
    CURL_FUNCTIONS(DECLARE)
};

struct download {
    const struct curl_library *curl;
    CURLM *multi;
    CURL *handle;
    int cancel_fd;
    int64_t until_ms;
    char url[DISCOVERY_URL_BYTES_MAX + 1];
    struct buffer body;
    bool is_too_large;
};

// curl_global_cleanup is never called, because the application may use libcurl in other threads.
int curl_library_new(struct curl_library **library_out, struct reason *reason)
{
    struct curl_library curl;
#define SYMBOL(name) {"curl_" #name, &curl.name},
    const struct library_symbol symbols[] = {CURL_FUNCTIONS(SYMBOL){0}};
    int err = library_load(LIBRARY, "libcurl4", symbols, reason);
    if (err) {
        return err;
    }
    const CURLcode code = curl.global_init(CURL_GLOBAL_DEFAULT);
    if (code != CURLE_OK) {
        return reason_set(reason, ERR_UNSUPPORTED,
                          LIBRARY " cannot start: %s. Check OpenSSL's configuration",
                          curl.easy_strerror(code));
    }
    struct curl_library *library = malloc(sizeof *library);
    if (!library) {
        return reason_set(reason, ERR_MEMORY, "out of memory");
    }
    *library = curl;
    *library_out = library;
    return 0;
}

void curl_library_free(struct curl_library *library)
{
    free(library);
}

static int64_t monotonic_ms(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

static size_t on_body(char *data, size_t size, size_t count, void *context)
{
    struct download *download = context;
    download->is_too_large = download->body.length + count > KEY_SET_BYTES_MAX;
    return download->is_too_large || buffer_append(&download->body, bytes_of(data, count)) ? 0
                                                                                           : count;
}

#define SET(name, value)                                                                           \
    (download->curl->easy_setopt(download->handle, CURLOPT_##name, value) == CURLE_OK)

static bool trust_only(struct download *download, struct bytes pem)
{
#if LIBCURL_VERSION_NUM >= 0x074d00
    struct curl_blob blob = {(void *)(uintptr_t)pem.data, pem.length, CURL_BLOB_COPY};
    (void)SET(CAPATH, (char *)NULL); // not every build has this option
    return SET(CAINFO, (char *)NULL) && SET(CAINFO_BLOB, &blob);
#else
    return false;
#endif
}

static int set_options(struct download *download, struct bytes issuer_ca, struct reason *reason)
{
    if (issuer_ca.length > 0 && !trust_only(download, issuer_ca)) {
        return reason_set(reason, ERR_UNSUPPORTED,
                          "--issuer-ca needs libcurl 7.77: update it, or add the authority to the "
                          "system's");
    }
#if LIBCURL_VERSION_NUM >= 0x075700
    (void)SET(QUICK_EXIT, 1L); // giving up does not wait for a name server
#endif
    const char *ca_file = issuer_ca.length > 0 ? NULL : authorities_fallback_file();
    bool is_set = SET(NOSIGNAL, 1L) && SET(USERAGENT, "weir/" WEIR_VERSION) &&
                  SET(WRITEFUNCTION, on_body) && SET(WRITEDATA, download) &&
                  (!ca_file || SET(CAINFO, ca_file));
    return is_set ? 0 : reason_set(reason, ERR_MEMORY, "out of memory");
}

static CURLcode await_answer(struct download *download)
{
    const struct curl_library *curl = download->curl;
    for (;;) {
        int count;
        if (curl->multi_perform(download->multi, &count) != CURLM_OK) {
            return CURLE_OUT_OF_MEMORY;
        }
        const CURLMsg *message = curl->multi_info_read(download->multi, &count);
        if (message) {
            return message->data.result;
        }
        const int64_t left_ms = download->until_ms - monotonic_ms();
        if (left_ms <= 0) {
            return CURLE_OPERATION_TIMEDOUT;
        }
        struct curl_waitfd cancel = {.fd = download->cancel_fd, .events = CURL_WAIT_POLLIN};
        if (curl->multi_poll(download->multi, &cancel, 1, (int)left_ms, NULL) != CURLM_OK) {
            return CURLE_OUT_OF_MEMORY;
        }
        if (cancel.revents) {
            return CURLE_ABORTED_BY_CALLBACK;
        }
    }
}

static int explain_failure(const struct download *download, CURLcode code, struct reason *reason)
{
    if (download->is_too_large) {
        return reason_set(reason, ERR_LIMIT,
                          "the answer is too large, with more than %d kB: check --issuer",
                          KEY_SET_BYTES_MAX / 1024);
    }
    if (code == CURLE_PEER_FAILED_VERIFICATION) {
        return reason_set(reason, ERR_DENIED,
                          "its certificate is not trusted, has expired or is for another name. A "
                          "private provider needs --issuer-ca");
    }
    if (code == CURLE_SSL_CACERT_BADFILE) {
        return reason_set(reason, ERR_DENIED,
                          "the system has no certificate authorities: install ca-certificates, or "
                          "use --issuer-ca");
    }
    if (code == CURLE_OPERATION_TIMEDOUT) {
        return reason_set(reason, ERR_TIMEOUT,
                          "no answer within %d s. Let the node reach it, or use --keys",
                          KEY_DOWNLOAD_MS_MAX / 1000);
    }
    return reason_set(reason, ERR_IO, "%s. Let the node reach it, or use --keys",
                      download->curl->easy_strerror(code));
}

// REDIRECTED: the download has a new URL.
static int judge_answer(struct download *download, struct reason *reason)
{
    long status = 0;
    const char *location = NULL;
    (void)download->curl->easy_getinfo(download->handle, CURLINFO_RESPONSE_CODE, &status);
    (void)download->curl->easy_getinfo(download->handle, CURLINFO_REDIRECT_URL, &location);
    if (status == 200) {
        return 0;
    }
    if (!location) {
        return reason_set(reason, ERR_IO,
                          "the answer has HTTP status %ld: check --issuer and the provider",
                          status);
    }
    if (!discovery_allows_url(bytes_of_text(location))) {
        return reason_set(reason, ERR_INVALID,
                          "it redirects to a URL that is not https: correct the provider, or use "
                          "--keys");
    }
    memcpy(download->url, location, strlen(location) + 1);
    return REDIRECTED;
}

static int get_once(struct download *download, struct reason *reason)
{
    const struct curl_library *curl = download->curl;
    buffer_clear(&download->body);
    if (!SET(URL, download->url) ||
        curl->multi_add_handle(download->multi, download->handle) != CURLM_OK) {
        return reason_set(reason, ERR_MEMORY, "out of memory");
    }
    const CURLcode code = await_answer(download);
    (void)curl->multi_remove_handle(download->multi, download->handle);
    return code == CURLE_OK ? judge_answer(download, reason)
                            : explain_failure(download, code, reason);
}

static int get_redirected(struct download *download, struct reason *reason)
{
    for (int i = 0; i <= REDIRECTS_MAX; i++) {
        int result = get_once(download, reason);
        if (result != REDIRECTED) {
            return result;
        }
    }
    return reason_set(reason, ERR_LIMIT, "it redirects more than %d times: check --issuer",
                      REDIRECTS_MAX);
}

static int get_keys(struct download *download, struct bytes issuer, struct buffer *keys_out,
                    struct reason *reason)
{
    int err = get_redirected(download, reason);
    if (err) {
        return err;
    }
    err = discovery_read(buffer_bytes(&download->body), issuer, download->url, reason);
    if (err) {
        return err;
    }
    err = get_redirected(download, reason);
    if (err) {
        return err;
    }
    struct key_set *keys;
    err = key_set_new(buffer_bytes(&download->body), &keys, reason);
    if (err) {
        return err;
    }
    err = buffer_append(keys_out, key_set_json(keys));
    key_set_free(keys);
    return err;
}

int key_download(const struct curl_library *library, struct bytes issuer, struct bytes issuer_ca,
                 int cancel_fd, struct buffer *keys_out, struct reason *reason)
{
    if (issuer.length > DISCOVERY_URL_BYTES_MAX / 2 || !discovery_allows_url(issuer)) {
        return reason_set(reason, ERR_INVALID, "the issuer is not an https URL: change it");
    }
    struct download download = {.curl = library,
                                .multi = library->multi_init(),
                                .handle = library->easy_init(),
                                .cancel_fd = cancel_fd,
                                .until_ms = monotonic_ms() + KEY_DOWNLOAD_MS_MAX};
    struct reason why = {"out of memory"};
    discovery_url(issuer, download.url);
    int err =
        download.multi && download.handle ? set_options(&download, issuer_ca, &why) : ERR_MEMORY;
    if (err == 0) {
        err = get_keys(&download, issuer, keys_out, &why);
    }
    library->easy_cleanup(download.handle);
    (void)library->multi_cleanup(download.multi);
    buffer_deinit(&download.body);
    return err ? reason_set(reason, err, "cannot get keys from %.100s: %s", download.url, why.text)
               : 0;
}
