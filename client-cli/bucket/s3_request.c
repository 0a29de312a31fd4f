// libcurl can sign too, but 7.88 neither sorts the query nor encodes the path. Here the URL is
// built in its canonical form, so the same text is signed and sent.
//
// The body of a put is not hashed with SHA-256: its Content-MD5 is signed, and stores check that.

#define OPENSSL_SUPPRESS_DEPRECATED // MD5() also works where only FIPS algorithms can be fetched

#include "client-cli/bucket/s3_request.h"

#include <openssl/md5.h>
#include <stdarg.h>
#include <stdio.h>

#include "proto/base/base64.h"
#include "proto/base/hmac.h"
#include "proto/text/calendar.h"

#define LOWER "abcdefghijklmnopqrstuvwxyz0123456789-"
#define UNRESERVED LOWER "ABCDEFGHIJKLMNOPQRSTUVWXYZ._~"
#define EMPTY_SHA256 "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"

enum { NAME_LENGTH_MAX = 255, HEX_SIZE = 2 * HMAC_LENGTH + 1, STAMP_SIZE = 17, DAY_LENGTH = 8 };

static bool consists_of(const char *text, const char *characters)
{
    return text[strspn(text, characters)] == '\0';
}

static int parse_endpoint(const char *endpoint, const char *name, struct s3_address *out,
                          struct reason *reason)
{
    bool is_plain = strncmp(endpoint, "http://", strlen("http://")) == 0;
    bool has_scheme = is_plain || strncmp(endpoint, "https://", strlen("https://")) == 0;
    const char *host = has_scheme ? strchr(endpoint, '/') + 2 : "";
    int host_length = (int)strspn(host, UNRESERVED ":[]");
    const char *path = host + host_length;
    int path_length = (int)strnlen(path, NAME_LENGTH_MAX);
    if (host_length == 0 || host_length > NAME_LENGTH_MAX || path_length == NAME_LENGTH_MAX ||
        (path[0] && path[0] != '/') || !consists_of(path, UNRESERVED "/")) {
        return reason_set(reason, ERR_INVALID,
                          "AWS_ENDPOINT_URL is not valid: write it as https://HOST[:PORT] or "
                          "http://HOST[:PORT], without keys");
    }
    while (path_length > 0 && path[path_length - 1] == '/') {
        path_length--;
    }
    out->scheme = is_plain ? "http" : "https";
    snprintf(out->host, sizeof out->host, "%.*s", host_length, host);
    snprintf(out->path, sizeof out->path, "%.*s/%s", path_length, path, name);
    return 0;
}

const char *s3_domain_of_region(const char *region)
{
    if (!consists_of(region, LOWER)) {
        return NULL;
    }
    return strncmp(region, "cn-", 3) == 0 ? "amazonaws.com.cn" : "amazonaws.com";
}

int s3_address_parse(const char *location, const char *endpoint, const char *region,
                     struct s3_address *out, struct reason *reason)
{
    *out = (struct s3_address){.scheme = "https"};
    const char *start = strlen(location) > strlen("s3://") ? location + strlen("s3://") : "";
    size_t length = strspn(start, UNRESERVED);
    const char *prefix = start + length;
    size_t prefix_length = strlen(prefix);
    snprintf(out->prefix, sizeof out->prefix, "%s%s", prefix + (prefix[0] != '\0'),
             prefix[0] ? "/" : "");
    if (length == 0 || length > NAME_LENGTH_MAX || start[0] == '.' ||
        (prefix[0] && prefix[0] != '/') || prefix_length >= sizeof out->prefix ||
        strchr(prefix, '?') || strstr(prefix, "//") || strstr(prefix, "/.")) {
        return reason_set(
            reason, ERR_INVALID,
            "the location is not valid: write it as s3://BUCKET/PREFIX, without keys, "
            "port or '?'; no part of the prefix may be empty or begin with a dot");
    }
    const char *domain = s3_domain_of_region(region);
    if (strlen(region) >= sizeof out->region || !consists_of(region, UNRESERVED) ||
        (!endpoint && !domain)) {
        return reason_set(reason, ERR_INVALID,
                          "AWS_REGION is not valid: set it to a name such as eu-central-1");
    }
    snprintf(out->region, sizeof out->region, "%s", region);
    char name[NAME_LENGTH_MAX + 1];
    snprintf(name, sizeof name, "%.*s", (int)length, start);
    if (endpoint) {
        return parse_endpoint(endpoint, name, out, reason);
    }
    // Amazon's certificates do not cover the name of a bucket with dots.
    bool is_in_host = consists_of(name, LOWER);
    snprintf(out->host, sizeof out->host, "%s%ss3.%s.%s", is_in_host ? name : "",
             is_in_host ? "." : "", region, domain);
    if (!is_in_host) {
        snprintf(out->path, sizeof out->path, "/%s", name);
    }
    return 0;
}

int s3_address_make_virtual(struct s3_address *address, struct reason *reason)
{
    char *slash = strrchr(address->path, '/');
    if (!slash) {
        return 0;
    }
    char host[sizeof address->host] = "";
    if (address->host[0] == '[' || consists_of(address->host, "0123456789.:") ||
        !consists_of(slash + 1, LOWER ".") ||
        snprintf(host, sizeof host, "%s.%s", slash + 1, address->host) >= (int)sizeof host) {
        return reason_set(reason, ERR_INVALID,
                          "the bucket and AWS_ENDPOINT_URL do not form a host name: unset "
                          "WEIR_S3_ADDRESSING_STYLE, or use the store's name and a bucket with "
                          "only a-z, 0-9, '-' and '.'");
    }
    memcpy(address->host, host, sizeof host);
    *slash = '\0';
    return 0;
}

void s3_request_set_body(struct s3_request *request, struct bytes body)
{
    uint8_t digest[MD5_DIGEST_LENGTH];
    (void)MD5(body.data, body.length, digest);
    *base64_put(BASE64_STANDARD, bytes_of(digest, sizeof digest), (uint8_t *)request->md5) = '\0';
    request->body = body;
}

// Appends to a text whose NUL follows its length. After an error in *err_io it does nothing.
static PRINTF_LIKE(3, 4) void add_text(struct buffer *out, int *err_io, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    size_t length = (size_t)vsnprintf(NULL, 0, format, arguments);
    va_end(arguments);
    if (*err_io || (*err_io = buffer_reserve(out, length + 1)) != 0) {
        return;
    }
    va_start(arguments, format);
    vsnprintf((char *)out->data + out->length, length + 1, format, arguments);
    va_end(arguments);
    out->length += length;
}

static void add_encoded(struct buffer *out, int *err_io, const char *text, const char *kept)
{
    while (text[0]) {
        size_t length = strspn(text, kept);
        if (length > 0) {
            add_text(out, err_io, "%.*s", (int)length, text);
        } else {
            add_text(out, err_io, "%%%02X", (uint8_t)text[length++]);
        }
        text += length;
    }
}

int s3_parameters_encode(const struct s3_parameter *parameters, size_t count, struct buffer *out)
{
    int err = 0;
    const char *between = "";
    for (size_t i = 0; i < count; i++) {
        if (parameters[i].value) {
            add_text(out, &err, "%s%s=", between, parameters[i].name);
            add_encoded(out, &err, parameters[i].value, UNRESERVED);
            between = "&";
        }
    }
    return err;
}

// Appends the path, `separator` and the query.
static void add_target(struct buffer *out, int *err_io, const struct s3_request *request,
                       const struct s3_address *address, const char *separator)
{
    add_text(out, err_io, "%s%s", address->path, request->key || !address->path[0] ? "/" : "");
    if (request->key) {
        add_encoded(out, err_io, address->prefix, UNRESERVED "/");
        add_encoded(out, err_io, request->key, UNRESERVED "/");
    }
    add_text(out, err_io, "%s", separator);
    if (!*err_io) {
        *err_io = s3_parameters_encode(request->parameters, request->parameters_count, out);
    }
}

static void format_hex(const uint8_t hash[HMAC_LENGTH], char out[HEX_SIZE])
{
    for (size_t i = 0; i < HMAC_LENGTH; i++) {
        snprintf(out + 2 * i, 3, "%02x", hash[i]);
    }
}

// "20261121T015639Z"
static void format_stamp(uint64_t now_ms, char out[STAMP_SIZE])
{
    char time[TIMESTAMP_TEXT_LENGTH + 1];
    timestamp_format(now_ms, time);
    snprintf(out, STAMP_SIZE, "%.4s%.2s%.5s%.2s%.2sZ", time, time + 5, time + 8, time + 14,
             time + 17);
}

static int add_authorization(struct buffer *headers, struct bytes canonical, const char *names,
                             const char *stamp, const char *region, const struct credentials *keys)
{
    uint8_t hash[HMAC_LENGTH];
    char hex[HEX_SIZE];
    char scope[128];
    char text[256];
    char secret[sizeof keys->secret_key + 4];
    int err = sha256(canonical, hash);
    if (err) {
        return err;
    }
    format_hex(hash, hex);
    snprintf(scope, sizeof scope, "%.8s/%s/s3/aws4_request", stamp, region);
    snprintf(text, sizeof text, "AWS4-HMAC-SHA256\n%s\n%s\n%s", stamp, scope, hex);
    snprintf(secret, sizeof secret, "AWS4%s", keys->secret_key);
    const struct bytes steps[] = {bytes_of(stamp, DAY_LENGTH), bytes_of_text(region),
                                  bytes_of_text("s3"), bytes_of_text("aws4_request"),
                                  bytes_of_text(text)};
    for (size_t i = 0; !err && i < sizeof steps / sizeof *steps; i++) {
        uint8_t key[HMAC_LENGTH];
        memcpy(key, hash, sizeof key);
        err =
            hmac_sha256(i ? bytes_of(key, sizeof key) : bytes_of_text(secret), &steps[i], 1, hash);
    }
    format_hex(hash, hex);
    add_text(headers, &err,
             "authorization: AWS4-HMAC-SHA256 Credential=%s/%s, SignedHeaders=%s, Signature=%s%c",
             keys->access_key, scope, names, hex, '\0');
    return err;
}

int s3_request_sign(const struct s3_request *request, const struct s3_address *address,
                    const struct credentials *credentials, uint64_t now_ms, struct buffer *url,
                    struct buffer *headers)
{
    char stamp[STAMP_SIZE];
    char range[32];
    format_stamp(now_ms, stamp);
    snprintf(range, sizeof range, "bytes=0-%zu", request->length - (request->length > 0));
    bool is_put = request->md5[0] != '\0';
    const char *payload = is_put ? "UNSIGNED-PAYLOAD" : EMPTY_SHA256;
    const struct s3_parameter fields[] = {
        {"content-md5", is_put ? request->md5 : NULL},
        {"content-type", is_put ? "application/octet-stream" : NULL},
        {"host", address->host},
        {"if-none-match", request->is_conditional ? "*" : NULL},
        {"range", request->length > 0 ? range : NULL},
        {"x-amz-content-sha256", payload},
        {"x-amz-date", stamp},
        {"x-amz-security-token", credentials->token[0] ? credentials->token : NULL},
    };
    int err = 0;
    add_text(url, &err, "%s://%s", address->scheme, address->host);
    add_target(url, &err, request, address, request->parameters_count > 0 ? "?" : "");
    add_text(url, &err, "%c", '\0');

    struct buffer canonical = {0};
    char names[128];
    size_t length = 0;
    add_text(&canonical, &err, "%s\n", request->method);
    add_target(&canonical, &err, request, address, "\n");
    for (size_t i = 0; i < sizeof fields / sizeof *fields; i++) {
        if (fields[i].value) {
            add_text(headers, &err, "%s: %s%c", fields[i].name, fields[i].value, '\0');
            add_text(&canonical, &err, "\n%s:%s", fields[i].name, fields[i].value);
            length += (size_t)snprintf(names + length, sizeof names - length, "%s%s",
                                       length > 0 ? ";" : "", fields[i].name);
        }
    }
    add_text(&canonical, &err, "\n\n%s\n%s", names, payload);
    if (!err) {
        err = add_authorization(headers, buffer_bytes(&canonical), names, stamp, address->region,
                                credentials);
    }
    buffer_deinit(&canonical);
    return err;
}
