// A web identity is a token in a file, which STS exchanges for keys. ECS and EKS Pod Identity run
// an agent that hands out keys. The variables and their order are those of Amazon's libraries.
// Unlike those, weir asks nobody unless a variable says so. Kubernetes replaces the files of
// tokens, so each request reads them again.

#include "client-cli/bucket/role.h"

#include <arpa/inet.h>
#include <assert.h>
#include <ctype.h>
#include <errno.h>
#include <stdio.h>

#include "client-cli/bucket/s3_answer.h"
#include "client-cli/bucket/s3_request.h"
#include "client-cli/common/environment.h"

#define ECS_AGENT "169.254.170.2"
#define IDENTITY_FILE "AWS_WEB_IDENTITY_TOKEN_FILE"
#define AUTHORIZATION "AWS_CONTAINER_AUTHORIZATION_TOKEN"

enum { TOKEN_SIZE = 20480, ANSWER_BYTES_MAX = 65536 }; // STS takes tokens of 20,000 characters

struct role_settings role_settings_from_environment(const char *region)
{
    return (struct role_settings){
        .identity_file = environment_get(IDENTITY_FILE, NULL),
        .arn = environment_get("AWS_ROLE_ARN", NULL),
        .session_name = environment_get("AWS_ROLE_SESSION_NAME", "weir"),
        .sts_endpoint =
            environment_get("AWS_ENDPOINT_URL_STS", environment_get("AWS_ENDPOINT_URL", NULL)),
        .region = region,
        .relative_uri = environment_get("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", NULL),
        .full_uri = environment_get("AWS_CONTAINER_CREDENTIALS_FULL_URI", NULL),
        .authorization_file = environment_get(AUTHORIZATION "_FILE", NULL),
        .authorization = environment_get(AUTHORIZATION, NULL),
    };
}

static bool is_printable(const char *text, size_t length)
{
    for (size_t i = 0; i < length; i++) {
        if (text[i] < ' ' || text[i] > '~') {
            return false;
        }
    }
    return true;
}

// The length of "http[s]://HOST[:PORT]". 0: the URL is malformed, or has a user's name.
static int origin_length(const char *url)
{
    if (strncmp(url, "http://", strlen("http://")) != 0 &&
        strncmp(url, "https://", strlen("https://")) != 0) {
        return 0;
    }
    const char *host = strchr(url, '/') + 2;
    const char *end = host;
    while (isalnum((uint8_t)*end) || (*end && strchr("-._:[]", *end))) {
        end++;
    }
    bool is_valid = end > host && (*end == '\0' || *end == '/' || *end == '?') &&
                    is_printable(end, strlen(end)) && !strchr(end, ' ');
    return is_valid ? (int)(end - url) : 0;
}

// Whether a valid URL keeps the token and the keys off the network, or encrypts them.
static bool is_private(const char *url)
{
    static const char *const hosts[] = {ECS_AGENT, "169.254.170.23", "[fd00:ec2::23]", "localhost",
                                        "[::1]"};
    if (strncmp(url, "https:", strlen("https:")) == 0) {
        return true;
    }
    const char *start = url + strlen("http://");
    size_t length = start[0] == '[' ? strcspn(start, "]") + 1 : strcspn(start, ":/?");
    char host[INET6_ADDRSTRLEN];
    snprintf(host, sizeof host, "%.*s", (int)length, start);
    for (size_t i = 0; i < sizeof hosts / sizeof *hosts; i++) {
        if (strcmp(host, hosts[i]) == 0) {
            return true;
        }
    }
    uint8_t address[4];
    return inet_pton(AF_INET, host, address) == 1 && address[0] == IN_LOOPBACKNET;
}

// False: the URL is too long or malformed.
static bool set_url(struct role *role, const char *start, const char *rest)
{
    return snprintf(role->url, sizeof role->url, "%s%s", start, rest) < (int)sizeof role->url &&
           origin_length(role->url) > 0;
}

static int choose_sts(struct role *role, struct reason *reason)
{
    const struct role_settings *settings = &role->settings;
    if (!settings->arn) {
        return reason_set(reason, ERR_INVALID, IDENTITY_FILE " needs a role: set AWS_ROLE_ARN");
    }
    const char *domain = s3_domain_of_region(settings->region);
    if (!settings->sts_endpoint && domain) {
        snprintf(role->url, sizeof role->url, "https://sts.%s.%s", settings->region, domain);
    } else if (!settings->sts_endpoint || !set_url(role, settings->sts_endpoint, "")) {
        return reason_set(reason, ERR_INVALID,
                          "the address of STS is not valid: set AWS_ENDPOINT_URL_STS to "
                          "https://HOST[:PORT], without keys");
    }
    return 0;
}

static int choose_agent(struct role *role, struct reason *reason)
{
    const char *path = role->settings.relative_uri;
    if (path && (path[0] != '/' || !set_url(role, "http://" ECS_AGENT, path))) {
        return reason_set(reason, ERR_INVALID,
                          "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI is not valid: set it to a path "
                          "that begins with a slash");
    }
    if (!path && (!set_url(role, role->settings.full_uri, "") || !is_private(role->url))) {
        return reason_set(reason, ERR_INVALID,
                          "AWS_CONTAINER_CREDENTIALS_FULL_URI is not valid: use https://, or "
                          "http:// with a loopback address or that of the agent of ECS or EKS");
    }
    return 0;
}

int role_choose(const struct role_settings *settings, struct role *out, struct reason *reason)
{
    assert(settings->region);
    *out = (struct role){.settings = *settings};
    if (settings->identity_file) {
        out->kind = ROLE_WEB_IDENTITY;
        return choose_sts(out, reason);
    }
    if (settings->relative_uri || settings->full_uri) {
        out->kind = ROLE_CONTAINER;
        return choose_agent(out, reason);
    }
    return 0;
}

// Drops the white space after the token. A line break inside it would begin another header.
static int finish_token(char token[TOKEN_SIZE], size_t length, const char *variable,
                        struct reason *reason)
{
    while (length > 0 && length < TOKEN_SIZE && isspace((uint8_t)token[length - 1])) {
        length--;
    }
    if (length == 0 || length >= TOKEN_SIZE || !is_printable(token, length)) {
        return reason_set(reason, ERR_INVALID,
                          "the token of %s is not valid: it must be one line of 1 to %d ASCII "
                          "characters",
                          variable, TOKEN_SIZE - 1);
    }
    token[length] = '\0';
    return 0;
}

static int read_token_file(const char *path, const char *variable, char token[TOKEN_SIZE],
                           struct reason *reason)
{
    FILE *file = fopen(path, "re");
    size_t length = file ? fread(token, 1, TOKEN_SIZE, file) : 0;
    int error = !file || ferror(file) ? errno : 0;
    if (file) {
        (void)fclose(file);
    }
    if (error) {
        return reason_set(reason, ERR_IO,
                          "cannot read the file of %s (%s): check its path, and that this user may "
                          "read it",
                          variable, strerror(error));
    }
    return finish_token(token, length, variable, reason);
}

// Leaves the token empty if the agent needs none.
static int read_token(const struct role *role, char token[TOKEN_SIZE], struct reason *reason)
{
    const struct role_settings *settings = &role->settings;
    if (role->kind == ROLE_WEB_IDENTITY) {
        return read_token_file(settings->identity_file, IDENTITY_FILE, token, reason);
    }
    if (settings->authorization_file) {
        return read_token_file(settings->authorization_file, AUTHORIZATION "_FILE", token, reason);
    }
    if (!settings->authorization) {
        return 0;
    }
    snprintf(token, TOKEN_SIZE, "%s", settings->authorization);
    return finish_token(token, strlen(settings->authorization), AUTHORIZATION, reason);
}

// `form` gets the body, and must outlive the exchange.
static int start_exchange(const struct role *role, const char *token, struct http_client *client,
                          struct buffer *form, struct http_exchange *exchange)
{
    const struct bytes none = {0};
    if (role->kind == ROLE_CONTAINER) {
        char header[sizeof "Authorization: " + TOKEN_SIZE];
        snprintf(header, sizeof header, "Authorization: %s", token);
        return http_exchange_start(exchange, client, "GET", role->url,
                                   token[0] ? bytes_of(header, strlen(header) + 1) : none, none);
    }
    const struct s3_parameter fields[] = {
        {"Action", "AssumeRoleWithWebIdentity"},
        {"RoleArn", role->settings.arn},
        {"RoleSessionName", role->settings.session_name},
        {"Version", "2011-06-15"},
        {"WebIdentityToken", token},
    };
    int err = s3_parameters_encode(fields, sizeof fields / sizeof *fields, form);
    if (err) {
        return err;
    }
    return http_exchange_start(exchange, client, "POST", role->url, none, buffer_bytes(form));
}

static int judge_refusal(const struct role *role, const char *token,
                         const struct http_exchange *exchange, struct reason *reason)
{
    struct s3_refusal refusal;
    struct bytes body = buffer_bytes(&exchange->body);
    bool is_sts = role->kind == ROLE_WEB_IDENTITY;
    s3_refusal_parse(body, &refusal);
    refusal.status = exchange->status;
    if (!is_sts && refusal.status >= 400 && body.length > 0) { // plain text, or JSON
        snprintf(refusal.message, sizeof refusal.message, "%.*s", (int)body.length, body.data);
        refusal.message[strcspn(refusal.message, "\r\n")] = '\0';
    }
    if (credentials_secret_appears_in(token, refusal.message)) {
        refusal.message[0] = '\0';
    }
    // An agent may not know a new container yet, so Amazon's libraries repeat after any status.
    bool is_temporary = !is_sts || s3_refusal_is_temporary(&refusal);
    return reason_set(
        reason, is_temporary ? ERR_CONNECT : ERR_DENIED, "%s gives no keys (%ld%s%s%s%.120s)%s",
        is_sts ? "STS" : "the container's agent", refusal.status, refusal.code[0] ? " " : "",
        refusal.code, refusal.message[0] ? ", " : "", refusal.message,
        is_temporary ? "" : ": check AWS_ROLE_ARN, its trust policy and AWS_ENDPOINT_URL_STS");
}

// Only the origin is quoted, because the path at ECS's agent is a secret.
static int take_answer(const struct role *role, const char *token,
                       const struct http_exchange *exchange, struct credentials *out,
                       struct reason *reason)
{
    struct bytes body = buffer_bytes(&exchange->body);
    bool is_sts = role->kind == ROLE_WEB_IDENTITY;
    int length = origin_length(role->url);
    switch (exchange->result) {
    case HTTP_RUNNING:
    case HTTP_BROKEN:
        return reason_set(reason, ERR_CONNECT, "cannot get the role's keys from %.*s (%s)", length,
                          role->url, exchange->failure);
    case HTTP_UNTRUSTED:
        return reason_set(reason, ERR_DENIED,
                          "cannot verify the certificate of %.*s: check that AWS_CA_BUNDLE has the "
                          "certificate of its authority",
                          length, role->url);
    case HTTP_NO_MEMORY:
        return ERR_MEMORY;
    case HTTP_TOO_LARGE:
        break;
    case HTTP_ANSWERED:
        if (exchange->status != 200) {
            return judge_refusal(role, token, exchange, reason);
        }
        if ((is_sts ? credentials_parse_xml(body, out) : credentials_parse(body, out, NULL)) == 0) {
            return 0;
        }
    }
    return reason_set(
        reason, ERR_INVALID, "%.*s does not answer with the keys of a role: check %s", length,
        role->url, is_sts ? "AWS_ENDPOINT_URL_STS and any proxy" : "AWS_CONTAINER_CREDENTIALS_*");
}

int role_fetch_keys(const struct role *role, struct http_settings http, int wake_fd,
                    struct credentials *out, struct reason *reason)
{
    assert(role->kind != ROLE_NONE);
    http.body_bytes_max = ANSWER_BYTES_MAX;
    http.ignores_proxy = role->kind == ROLE_CONTAINER;
    char token[TOKEN_SIZE] = "";
    struct http_client *client = NULL;
    struct http_exchange exchange = {0};
    struct buffer form = {0};
    int err;
    if (!(err = read_token(role, token, reason)) &&
        !(err = http_client_open(&http, &client, reason)) &&
        !(err = start_exchange(role, token, client, &form, &exchange)) &&
        !(err = http_exchange_wait(&exchange, wake_fd))) {
        err = take_answer(role, token, &exchange, out, reason);
    }
    http_exchange_end(&exchange);
    http_client_close(client);
    buffer_deinit(&form);
    return err;
}
