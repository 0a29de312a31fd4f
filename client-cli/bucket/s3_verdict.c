#include "client-cli/bucket/s3_verdict.h"

#include <stdio.h>

static const struct {
    const char *code;
    const char *cause;
    const char *remedy;
} key_refusals[] = {
    {"InvalidAccessKeyId", "does not know the access key",
     "check AWS_ACCESS_KEY_ID and AWS_ENDPOINT_URL"},
    {"SignatureDoesNotMatch", "rejects the signature, so the secret key is probably wrong",
     "check AWS_SECRET_ACCESS_KEY"},
    {"ExpiredToken", "says that the keys have expired",
     "set new ones, or let --credentials-command renew them"},
    {"TokenRefreshRequired", "says that the keys have expired",
     "set new ones, or let --credentials-command renew them"},
    {"InvalidToken", "rejects the session token", "check AWS_SESSION_TOKEN"},
    {"InvalidTokenId", "rejects the session token", "check AWS_SESSION_TOKEN"},
};

static bool has_code(const struct s3_refusal *refusal, const char *code)
{
    return strcmp(refusal->code, code) == 0;
}

// A lock answers a delete with 409, and may last for years.
static bool is_temporary(const struct s3_request *request, const struct s3_refusal *refusal)
{
    return s3_refusal_is_temporary(refusal) ||
           (refusal->status == 409 && request->method[0] != 'D');
}

// Returns 0 if the refusal is not about a setting.
static int blame_setting(const struct s3_verdict *verdict, const struct http_exchange *exchange,
                         const struct s3_refusal *refusal, struct reason *reason)
{
    const char *location = verdict->location;
    for (size_t i = 0; i < sizeof key_refusals / sizeof *key_refusals; i++) {
        if (has_code(refusal, key_refusals[i].code)) {
            return reason_set(reason, S3_KEYS_REFUSED, "%s: the store %s: %s", location,
                              key_refusals[i].cause,
                              verdict->keys_remedy ? verdict->keys_remedy : key_refusals[i].remedy);
        }
    }
    if (has_code(refusal, "RequestTimeTooSkewed")) {
        return reason_set(reason, ERR_DENIED,
                          "%s: the clock of this machine is too far from the store's%s%s: set the "
                          "clock that is wrong, for example with NTP",
                          location, refusal->time[0] ? ", which says " : "", refusal->time);
    }
    if (has_code(refusal, "NoSuchBucket") || has_code(refusal, "InvalidBucketName")) {
        return reason_set(reason, ERR_NOT_FOUND,
                          "%s: the bucket does not exist at %s: create it, or check its name and "
                          "AWS_ENDPOINT_URL",
                          location, verdict->address->host);
    }
    if (strstr(refusal->code, "DomainForbidden") ||
        has_code(refusal, "VirtualHostDomainRequired")) {
        return reason_set(
            reason, ERR_INVALID,
            "%s: the store needs the bucket in the host name: set WEIR_S3_ADDRESSING_STYLE=virtual",
            location);
    }
    const char *region = exchange->region[0] ? exchange->region : refusal->region;
    if (region[0] && strcmp(region, verdict->address->region) != 0 &&
        (exchange->status == 400 || exchange->status / 100 == 3)) {
        return reason_set(reason, ERR_INVALID,
                          "%s: the bucket is in the region %s, not %s: set AWS_REGION=%s", location,
                          region, verdict->address->region, region);
    }
    if (has_code(refusal, "AuthorizationHeaderMalformed") ||
        has_code(refusal, "PermanentRedirect")) {
        return reason_set(reason, ERR_INVALID,
                          "%s: the store does not accept the region %s: check AWS_REGION", location,
                          verdict->address->region);
    }
    return 0;
}

// Amazon's message names the missing action, which may be one of KMS, and the kind of policy.
static int blame_policy(const char *location, const char *action, const char *message,
                        const char *said, struct reason *reason)
{
    static const char lead[] = "not authorized to perform: ";
    const char *named = strstr(message, lead);
    char remedy[128];
    if (named) {
        named += strlen(lead);
        snprintf(remedy, sizeof remedy, "%s %.*s for these keys",
                 strstr(named, "explicit deny") ? "change the policy that denies" : "allow",
                 (int)strcspn(named, " "), named);
    } else if (strstr(message, "KMS") || strstr(message, "master key")) {
        snprintf(remedy, sizeof remedy, "check the bucket's KMS key and its policy");
    } else { // without the right to list, a missing object is denied too
        snprintf(remedy, sizeof remedy, "allow s3:%s%s for these keys%s", action,
                 action[0] == 'G' ? " and s3:ListBucket" : "",
                 action[0] == 'D' ? ", or wait until a lock ends" : "");
    }
    return reason_set(reason, S3_KEYS_REFUSED, "%s: the store denies access (%s): %s", location,
                      said, remedy);
}

static int judge_lasting(const struct s3_verdict *verdict, const struct s3_request *request,
                         const struct s3_refusal *refusal, const char *said, struct reason *reason)
{
    if (refusal->status == 401) {
        return reason_set(reason, S3_KEYS_REFUSED,
                          "%s: the store does not accept the keys (%s): %s", verdict->location,
                          said,
                          verdict->keys_remedy ? verdict->keys_remedy
                                               : "check AWS_ACCESS_KEY_ID and AWS_ENDPOINT_URL");
    }
    if (!refusal->code[0]) {
        return reason_set(reason, ERR_INVALID,
                          "%s: %s answers %ld, but not as S3 does: check AWS_ENDPOINT_URL and any "
                          "proxy",
                          verdict->location, verdict->address->host, refusal->status);
    }
    const char *action = !request->key               ? "ListBucket"
                         : request->md5[0]           ? "PutObject"
                         : request->method[0] == 'D' ? "DeleteObject"
                                                     : "GetObject";
    if (has_code(refusal, "AccessDenied")) {
        return blame_policy(verdict->location, action, refusal->message, said, reason);
    }
    return reason_set(reason, ERR_IO, "%s%s%s: the store refuses %s (%s): %s", verdict->location,
                      request->key ? "/" : "", request->key ? request->key : "", action, said,
                      refusal->status == 409 ? "if the object is locked, wait until the lock ends"
                                             : "look up this code in the store's manual");
}

static int judge_refusal(const struct s3_verdict *verdict, const struct s3_request *request,
                         const struct http_exchange *exchange, const struct s3_refusal *refusal,
                         struct reason *reason)
{
    long status = refusal->status;
    if (has_code(refusal, "NoSuchKey") && request->key && !request->md5[0]) {
        return BUCKET_MISSING;
    }
    if (has_code(refusal, "NoSuchKey") && !request->key) {
        return reason_set(reason, ERR_INVALID,
                          "%s: the store takes the bucket for an object: leave the bucket's name "
                          "out of AWS_ENDPOINT_URL",
                          verdict->location);
    }
    if (request->is_conditional && has_code(refusal, "PreconditionFailed")) {
        return BUCKET_EXISTS;
    }
    if (request->is_conditional && (status == 501 || has_code(refusal, "NotImplemented"))) {
        return S3_NO_CONDITIONS;
    }
    char said[sizeof refusal->code + S3_QUOTE_LENGTH_MAX + 32];
    snprintf(said, sizeof said, "%ld%s%s%s%.*s%s", status, refusal->code[0] ? " " : "",
             refusal->code, refusal->message[0] ? ", " : "", S3_QUOTE_LENGTH_MAX, refusal->message,
             strlen(refusal->message) > S3_QUOTE_LENGTH_MAX ? "..." : "");
    // Like Amazon's libraries, we take only the region from a redirect, and never its address.
    int outcome = is_temporary(request, refusal) && status != 307
                      ? 0
                      : blame_setting(verdict, exchange, refusal, reason);
    if (outcome != 0) {
        return outcome;
    }
    // The store failed after it had sent the status. Amazon's libraries repeat such a request.
    bool is_late = status == 200 && refusal->code[0] && !has_code(refusal, "AccessDenied");
    if (is_late || is_temporary(request, refusal)) {
        return reason_set(reason, ERR_CONNECT, "%s: the store is unavailable (%s)",
                          verdict->location, said);
    }
    return judge_lasting(verdict, request, refusal, said, reason);
}

// A successful put or delete has no body, and no object of weir looks like an error document.
static bool is_success(const struct s3_request *request, const struct http_exchange *exchange)
{
    long status = exchange->status;
    struct bytes body = buffer_bytes(&exchange->body);
    if (request->method[0] != 'G') {
        return (status == 200 || status == 204) && s3_is_blank(body);
    }
    return status == 200 ? !s3_is_error(body)
                         : request->length > 0 && (status == 206 || status == 416);
}

int s3_verdict_of(const struct s3_verdict *verdict, const struct s3_request *request,
                  const struct http_exchange *exchange, struct s3_refusal *refusal_out,
                  struct reason *reason)
{
    *refusal_out = (struct s3_refusal){0};
    switch (exchange->result) {
    case HTTP_ANSWERED:
        break;
    case HTTP_RUNNING:
    case HTTP_BROKEN:
        return reason_set(reason, ERR_CONNECT, "%s: no whole answer from %s://%s (%s)",
                          verdict->location, verdict->address->scheme, verdict->address->host,
                          exchange->failure);
    case HTTP_UNTRUSTED:
        return reason_set(reason, ERR_DENIED,
                          "%s: cannot verify the certificate of %s: check that name, and set "
                          "AWS_CA_BUNDLE to a readable file with the certificate of its authority",
                          verdict->location, verdict->address->host);
    case HTTP_TOO_LARGE:
        return ERR_LIMIT;
    case HTTP_NO_MEMORY:
        return ERR_MEMORY;
    }
    if (is_success(request, exchange)) {
        return 0;
    }
    if (exchange->status == 412 && request->is_conditional) {
        return BUCKET_EXISTS;
    }
    s3_refusal_parse(buffer_bytes(&exchange->body), refusal_out);
    refusal_out->status = exchange->status;
    if (credentials_appear_in(verdict->credentials, refusal_out->message)) {
        refusal_out->message[0] = '\0';
    }
    return judge_refusal(verdict, request, exchange, refusal_out, reason);
}
