// Objects in S3. Every request goes through run_request, which alone repeats and renews keys.
// Fetching ahead is only an optimisation: if such a request fails in any way, its object is
// requested again in the ordinary way when its turn comes.

#include <poll.h>
#include <stdio.h>
#include <stdlib.h>

#include "client-cli/bucket/backend.h"
#include "client-cli/bucket/role.h"
#include "client-cli/bucket/s3_answer.h"
#include "client-cli/bucket/s3_verdict.h"
#include "client-cli/common/clock.h"
#include "client-cli/common/environment.h"
#include "client-cli/common/option_values.h"
#include "client-cli/follow/reporter.h"

// Never deleted: that would need another permission, and would mislead a rival's probe.
#define PROBE_KEY ".weir-probe"

enum {
    ATTEMPTS_DEFAULT = 9,
    ATTEMPTS_QUIET = 3,
    QUIET_MS_MAX = 20000, // so a store that hangs is reported after one attempt
    SILENCE_DEFAULT_MS = 30000,
    SETTING_MAX = 86400000,
    BACKOFF_FIRST_MS = 100,
    BACKOFF_MAX_MS = 10000,
    REMINDER_MS = 60000,
    RENEWAL_LEAD_MS = 300000,
    RENEWAL_PAUSE_MS = 1000,
    PAGE_ENTRIES_MAX = 1000,
    ENTRIES_CHECKED_MAX = 8,
};

_Static_assert((int)BUCKET_FETCHES_MAX < (int)HTTP_EXCHANGES_MAX, "one more for other requests");

struct s3 {
    struct s3_address address;
    struct credentials credentials;
    struct role role;
    uint64_t renewal_ms; // UTC: when to ask the command or the role for keys again
    struct http_settings http;
    struct s3_refusal refusal; // of the last attempt
    char message_said[S3_MESSAGE_SIZE];
    struct http_client *client;
    uint32_t attempts_max;
    bool has_answered; // so the settings are right, and an outage is worth waiting for
    bool has_stored;   // so the keys may put
    bool is_probed;
    bool has_conditions;
    struct http_exchange ahead[BUCKET_FETCHES_MAX]; // a ring, for the first keys of the queue
    size_t ahead_first;
    size_t ahead_count;
};

static void clear_progress(const struct bucket *bucket)
{
    if (bucket->progress) {
        progress_clear(bucket->progress);
    }
}

// --- Requests ----------------------------------------------------------------------------------

// Gets new keys if that is due. While the old keys last, a failure is a warning.
static int renew_keys(struct bucket *bucket, struct reason *reason)
{
    struct s3 *s3 = bucket->state;
    if (moment_now_ms() < s3->renewal_ms) {
        return 0;
    }
    clear_progress(bucket);
    const char *command = bucket->options.credentials_command;
    int wake_fd = bucket->cli->wake_fd;
    int err = command ? credentials_from_command(command, wake_fd, &s3->credentials, reason)
                      : role_fetch_keys(&s3->role, s3->http, wake_fd, &s3->credentials, reason);
    uint64_t now_ms = moment_now_ms();
    uint64_t expires_ms = s3->credentials.expires_ms;
    uint64_t left_ms = expires_ms > now_ms ? expires_ms - now_ms : 0;
    if (err == ERR_CLOSED || err == ERR_MEMORY) {
        return err;
    }
    if (err && left_ms == 0) {
        return s3->has_answered ? ERR_CONNECT : err;
    }
    if (err) {
        cli_say("%s; using the old keys for now", reason->text);
    }
    uint64_t pause_ms = left_ms / 2 > RENEWAL_LEAD_MS ? left_ms - RENEWAL_LEAD_MS : left_ms / 2;
    s3->renewal_ms = expires_ms ? now_ms + pause_ms + RENEWAL_PAUSE_MS : UINT64_MAX;
    return 0;
}

static int start_request(struct s3 *s3, const struct s3_request *request,
                         struct http_exchange *exchange)
{
    struct buffer url = {0};
    struct buffer headers = {0};
    int err =
        s3_request_sign(request, &s3->address, &s3->credentials, moment_now_ms(), &url, &headers);
    if (!err) {
        err = http_exchange_start(exchange, s3->client, request->method, (const char *)url.data,
                                  buffer_bytes(&headers), request->body);
    }
    buffer_deinit(&url);
    buffer_deinit(&headers);
    return err;
}

// Waits for the answer, and ends the exchange. On success its body replaces `out`, if given.
static int finish_request(struct bucket *bucket, const struct s3_request *request,
                          struct http_exchange *exchange, struct buffer *out, struct reason *reason)
{
    struct s3 *s3 = bucket->state;
    const struct s3_verdict verdict = {
        .location = bucket->location,
        .address = &s3->address,
        .credentials = &s3->credentials,
        .keys_remedy = bucket->options.credentials_command
                           ? "check the keys of --credentials-command"
                       : s3->role.kind != ROLE_NONE ? "check the role and AWS_ENDPOINT_URL"
                                                    : NULL,
    };
    int outcome = http_exchange_wait(exchange, bucket->cli->wake_fd);
    outcome = outcome ? outcome : s3_verdict_of(&verdict, request, exchange, &s3->refusal, reason);
    s3->has_answered |= outcome >= 0 && outcome != S3_KEYS_REFUSED;
    if (outcome == 0 && out && exchange->status != 416) { // an empty object has no first byte
        buffer_deinit(out);
        *out = exchange->body;
        exchange->body = (struct buffer){0};
        if (request->length > 0 && out->length > request->length) {
            out->length = request->length;
        }
    }
    http_exchange_end(exchange);
    return outcome;
}

static int send_request(struct bucket *bucket, const struct s3_request *request, struct buffer *out,
                        struct reason *reason)
{
    struct s3 *s3 = bucket->state;
    struct http_exchange exchange = {0};
    s3->refusal = (struct s3_refusal){0};
    int err = bucket_is_stopped(bucket) ? ERR_CLOSED : renew_keys(bucket, reason);
    err = err ? err : start_request(s3, request, &exchange);
    return err ? err : finish_request(bucket, request, &exchange, out, reason);
}

// A write-once bucket refuses to overwrite before it looks at the condition. Each store has its own
// code for that, and some say only AccessDenied, so we ask whether the object exists.
static int attempt_request(struct bucket *bucket, const struct s3_request *request,
                           struct buffer *out, struct reason *reason)
{
    struct s3 *s3 = bucket->state;
    int outcome = send_request(bucket, request, out, reason);
    const struct s3_refusal refusal = s3->refusal;
    if (!request->md5[0] || (refusal.status != 403 && refusal.status != 409) ||
        s3_refusal_is_temporary(&refusal)) {
        return outcome;
    }
    const struct s3_request get = {.method = "GET", .key = request->key, .length = 1};
    struct reason why = {0};
    int found = send_request(bucket, &get, NULL, &why);
    if (found == ERR_CONNECT || found == ERR_CLOSED) {
        return reason_set(reason, found, "%s", why.text);
    }
    s3->refusal = refusal;
    return found == 0 ? S3_OVERWRITE_REFUSED : outcome;
}

// Prints a message that is too long for a reason, but only once if the caller keeps trying.
static void say_long_message(struct bucket *bucket)
{
    struct s3 *s3 = bucket->state;
    const char *message = s3->refusal.message;
    if (strlen(message) > S3_QUOTE_LENGTH_MAX && strcmp(message, s3->message_said) != 0) {
        clear_progress(bucket);
        cli_say("%s: the store says: %s", bucket->location, message);
        memcpy(s3->message_said, message, sizeof s3->message_said);
    }
}

// The things to check after the last attempt has failed.
static const char *suspects_of(const struct s3 *s3)
{
    if (s3->role.kind != ROLE_NONE && moment_now_ms() >= s3->renewal_ms) {
        return "the role and the network";
    }
    return s3->has_answered ? "the store and the network"
                            : "AWS_ENDPOINT_URL, the network and any proxy";
}

// A signal ends the pause. The clock's low digits keep rivals from retrying in step.
static void back_off(const struct bucket *bucket, uint32_t attempt)
{
    int64_t pause_ms = (int64_t)BACKOFF_FIRST_MS << (attempt < 16 ? attempt - 1 : 15);
    pause_ms = pause_ms < BACKOFF_MAX_MS ? pause_ms : BACKOFF_MAX_MS;
    struct pollfd wake = {.fd = bucket->cli->wake_fd, .events = POLLIN};
    (void)poll(&wake, 1, (int)(pause_ms / 2 + clock_now().ns / 1000 % (pause_ms / 2)));
}

// The outcomes of s3_verdict_of, except S3_KEYS_REFUSED; for a put also S3_OVERWRITE_REFUSED.
// Sets the reason only if it fails.
static int run_request(struct bucket *bucket, const struct s3_request *request, struct buffer *out,
                       struct reason *reason)
{
    struct s3 *s3 = bucket->state;
    struct reason why = {0};
    struct instant reminder = {0};
    struct instant quiet_until = instant_add(clock_now(), duration_ms(QUIET_MS_MAX));
    bool may_renew =
        (bucket->options.credentials_command || s3->role.kind != ROLE_NONE) && s3->has_answered;
    for (uint32_t attempt = 1;; attempt++) {
        int outcome = attempt_request(bucket, request, out, &why);
        if (outcome == S3_KEYS_REFUSED && may_renew) {
            may_renew = false;
            s3->renewal_ms = 0;
            s3->credentials.expires_ms = 0; // they are no fallback if the renewal fails
            continue;
        }
        if (outcome == S3_KEYS_REFUSED || (outcome < 0 && outcome != ERR_CONNECT)) {
            say_long_message(bucket);
            return reason_set(reason, outcome < 0 ? outcome : ERR_DENIED, "%s", why.text);
        }
        if (outcome >= 0) {
            if (reminder.ns != 0) {
                cli_say("%s: the store answers again", bucket->location);
                reporter_set_failure(bucket->options.reporter, "");
            }
            return outcome;
        }
        if (attempt == s3->attempts_max) {
            say_long_message(bucket);
        }
        if (attempt >= s3->attempts_max && bucket->options.is_retried && bucket->is_open) {
            return reason_set(reason, outcome, "%s", why.text);
        }
        if (attempt >= s3->attempts_max && !(bucket->options.follows && s3->has_answered)) {
            return reason_set(reason, outcome, "%s; gave up: check %s, and run the command again",
                              why.text, suspects_of(s3));
        }
        bool is_outage = attempt >= ATTEMPTS_QUIET || instant_reached(quiet_until, clock_now());
        if (is_outage && instant_reached(reminder, clock_now())) {
            clear_progress(bucket);
            cli_say("%s; trying again", why.text);
            reporter_set_failure(bucket->options.reporter, why.text);
            reminder = instant_add(clock_now(), duration_ms(REMINDER_MS));
        }
        back_off(bucket, attempt);
    }
}

// --- Operations --------------------------------------------------------------------------------

static int get_from_s3(struct bucket *bucket, const char *key, size_t length, struct buffer *out,
                       struct reason *reason)
{
    const struct s3_request request = {.method = "GET", .key = key, .length = length};
    return run_request(bucket, &request, out, reason);
}

static int refuse_without_conditions(const struct bucket *bucket, struct reason *reason)
{
    return reason_set(reason, ERR_UNSUPPORTED,
                      "%s: the store has no conditional puts, so two writers could overwrite "
                      "each other: make sure that only one runs, and add --only-writer",
                      bucket->location);
}

// A store with conditions refuses the second put of one key, or already the first. A write-once
// bucket is as good. But a passing fault looks like one, so it must refuse twice; and so do keys
// that may not put, so the result is final only once a put has succeeded.
static int probe_conditions(struct bucket *bucket, struct reason *reason)
{
    struct s3 *s3 = bucket->state;
    struct s3_request request = {.method = "PUT", .key = PROBE_KEY, .is_conditional = true};
    s3_request_set_body(&request, bytes_of_text("weir checks conditional puts with this object\n"));
    int outcome;
    int stored = 0;
    int refused = 0;
    do {
        outcome = run_request(bucket, &request, NULL, reason);
    } while ((outcome == 0 && ++stored < 2) || (outcome == S3_OVERWRITE_REFUSED && ++refused < 2));
    s3->has_stored |= stored > 0;
    s3->has_conditions = outcome == BUCKET_EXISTS || outcome == S3_OVERWRITE_REFUSED;
    if (outcome >= 0 && !s3->has_conditions && !bucket->options.is_only_writer) {
        return refuse_without_conditions(bucket, reason);
    }
    s3->is_probed = outcome == S3_OVERWRITE_REFUSED ? s3->has_stored : outcome >= 0;
    return outcome < 0 ? outcome : 0;
}

static int put_into_s3(struct bucket *bucket, const char *key, struct bytes data,
                       struct reason *reason)
{
    struct s3 *s3 = bucket->state;
    int err = s3->is_probed ? 0 : probe_conditions(bucket, reason);
    if (err) {
        return err;
    }
    if (!s3->has_conditions) {
        int outcome = get_from_s3(bucket, key, 1, NULL, reason);
        if (outcome != BUCKET_MISSING) {
            return outcome == 0 ? BUCKET_EXISTS : outcome;
        }
    }
    struct s3_request request = {.method = "PUT", .key = key, .is_conditional = s3->has_conditions};
    s3_request_set_body(&request, data);
    int outcome = run_request(bucket, &request, NULL, reason);
    s3->has_stored |= outcome == 0;
    if (outcome == S3_OVERWRITE_REFUSED) {
        return BUCKET_EXISTS;
    }
    return outcome == S3_NO_CONDITIONS ? refuse_without_conditions(bucket, reason) : outcome;
}

static int remove_from_s3(struct bucket *bucket, const char *key, struct reason *reason)
{
    const struct s3_request request = {.method = "DELETE", .key = key};
    int outcome = run_request(bucket, &request, NULL, reason);
    return outcome == BUCKET_MISSING ? 0 : outcome;
}

// Replaces `token`, which is empty for the first page, with that of the next page.
static int list_page(struct bucket *bucket, const struct bucket_query *query,
                     char token[S3_TOKEN_SIZE], struct bucket_listing *out, struct reason *reason)
{
    const struct s3 *s3 = bucket->state;
    char prefix[S3_PREFIX_SIZE + BUCKET_KEY_SIZE];
    char after[S3_PREFIX_SIZE + BUCKET_KEY_SIZE];
    char count[24];
    char next[S3_TOKEN_SIZE];
    snprintf(prefix, sizeof prefix, "%s%s", s3->address.prefix, query->prefix);
    snprintf(after, sizeof after, "%s%s", s3->address.prefix, query->after);
    bool is_short = query->max > 0 && query->max < PAGE_ENTRIES_MAX && !token[0];
    snprintf(count, sizeof count, "%zu", is_short ? query->max + 1 : PAGE_ENTRIES_MAX); // the probe
    const struct s3_parameter parameters[] = {
        {"continuation-token", token[0] ? token : NULL},
        {"delimiter", query->folds ? "/" : NULL},
        {"list-type", "2"},
        {"max-keys", count},
        {"prefix", prefix},
        // Some stores refuse a start outside the prefix. The listing applies it anyway.
        {"start-after", query->after[0] && !token[0] && strncmp(after, prefix, strlen(prefix)) == 0
                            ? after
                            : NULL},
    };
    const struct s3_request request = {
        .method = "GET",
        .parameters = parameters,
        .parameters_count = sizeof parameters / sizeof *parameters,
    };
    struct buffer page = {0};
    int err = run_request(bucket, &request, &page, reason);
    err = err ? err : s3_page_parse(buffer_bytes(&page), s3->address.prefix, query, out, next);
    buffer_deinit(&page);
    if (err == ERR_CORRUPT || (!err && next[0] && strcmp(next, token) == 0)) {
        return reason_set(reason, ERR_IO, // callers take ERR_CORRUPT for a damaged object
                          "%s: %s does not answer with a listing of S3 (ListObjectsV2): check "
                          "AWS_ENDPOINT_URL and any proxy",
                          bucket->location, s3->address.host);
    }
    snprintf(token, S3_TOKEN_SIZE, "%s", err ? "" : next);
    return err;
}

static int check_empty(struct bucket *bucket, const char *folder, bool *is_empty_out,
                       struct reason *reason)
{
    const struct bucket_query query = {.prefix = folder, .after = "", .max = 1};
    struct bucket_listing inside = {0};
    char token[S3_TOKEN_SIZE] = "";
    int err;
    do {
        err = list_page(bucket, &query, token, &inside, reason);
    } while (!err && token[0] && inside.count == 0);
    *is_empty_out = !err && inside.count == 0;
    bucket_listing_deinit(&inside);
    return err;
}

// SeaweedFS still lists a folder after its last object was deleted. Each check costs a request, and
// the oldest folders are emptied first, so only the start of a long listing is checked.
static int drop_empty_folders(struct bucket *bucket, struct bucket_listing *listing, size_t first,
                              struct reason *reason)
{
    int err = 0;
    size_t kept = first;
    for (size_t i = first; i < listing->count; i++) {
        const struct bucket_entry entry = listing->entries[i];
        bool is_empty = false;
        if (!err && kept < ENTRIES_CHECKED_MAX && entry.key[strlen(entry.key) - 1] == '/') {
            err = check_empty(bucket, entry.key, &is_empty, reason);
        }
        if (is_empty) {
            free(entry.key);
        } else {
            listing->entries[kept++] = entry;
        }
    }
    listing->count = kept;
    return err;
}

static int list_s3(struct bucket *bucket, const struct bucket_query *query,
                   struct bucket_listing *out, struct reason *reason)
{
    char token[S3_TOKEN_SIZE] = "";
    int err;
    do {
        size_t first = out->count;
        err = list_page(bucket, query, token, out, reason);
        if (!err) {
            err = drop_empty_folders(bucket, out, first, reason);
        }
    } while (!err && token[0] && (query->max == 0 || out->count < query->max));
    return err;
}

static void cancel_fetches(struct bucket *bucket)
{
    struct s3 *s3 = bucket->state;
    for (size_t i = 0; i < BUCKET_FETCHES_MAX; i++) {
        http_exchange_end(&s3->ahead[i]);
    }
    s3->ahead_count = 0;
}

static int start_fetches(struct s3 *s3, struct bytes keys)
{
    for (size_t i = 0, at = 0; i < BUCKET_FETCHES_MAX && at < keys.length; i++) {
        const struct s3_request request = {.method = "GET", .key = (const char *)keys.data + at};
        at += strlen(request.key) + 1;
        if (i == s3->ahead_count) {
            int err =
                start_request(s3, &request, &s3->ahead[(s3->ahead_first + i) % BUCKET_FETCHES_MAX]);
            if (err) {
                return err;
            }
            s3->ahead_count++;
        }
    }
    return 0;
}

static int fetch_from_s3(struct bucket *bucket, struct bytes keys, struct buffer *out,
                         struct reason *reason)
{
    struct s3 *s3 = bucket->state;
    const struct s3_request request = {.method = "GET", .key = (const char *)keys.data};
    struct reason unsaid;
    buffer_deinit(out); // before the next object takes as much memory
    // Only run_request renews the keys.
    if (bucket_is_stopped(bucket) || moment_now_ms() >= s3->renewal_ms ||
        start_fetches(s3, keys) != 0) {
        cancel_fetches(bucket);
        return run_request(bucket, &request, out, reason);
    }
    struct http_exchange *first = &s3->ahead[s3->ahead_first];
    s3->ahead_first = (s3->ahead_first + 1) % BUCKET_FETCHES_MAX;
    s3->ahead_count--;
    int outcome = finish_request(bucket, &request, first, out, &unsaid);
    if (outcome == ERR_CONNECT) {
        cancel_fetches(bucket); // or each of the others could cost a time-out of its own
    }
    return outcome == 0 ? 0 : run_request(bucket, &request, out, reason);
}

// --- Opening -----------------------------------------------------------------------------------

static int read_number(const char *name, uint32_t *number_io, struct reason *reason)
{
    const char *text = environment_get(name, NULL);
    if (!text) {
        return 0;
    }
    char *end;
    unsigned long long number = strtoull(text, &end, 10);
    if (*end != '\0' || number < 1 || number > SETTING_MAX) {
        return reason_set(reason, ERR_INVALID, "%s is not valid: set it to a number from 1 to %d",
                          name, SETTING_MAX);
    }
    *number_io = (uint32_t)number;
    return 0;
}

static int read_address(const char *location, struct s3_address *out, struct reason *reason)
{
    const char *endpoint =
        environment_get("AWS_ENDPOINT_URL_S3", environment_get("AWS_ENDPOINT_URL", NULL));
    const char *region =
        environment_get("AWS_REGION", environment_get("AWS_DEFAULT_REGION", "us-east-1"));
    const char *style = environment_get("WEIR_S3_ADDRESSING_STYLE", "auto");
    int err = s3_address_parse(location, endpoint, region, out, reason);
    if (err || strcmp(style, "auto") == 0) {
        return err;
    }
    if (strcmp(style, "virtual") != 0) {
        return reason_set(reason, ERR_INVALID,
                          "WEIR_S3_ADDRESSING_STYLE is not valid: set it to virtual or auto");
    }
    return s3_address_make_virtual(out, reason);
}

// Half a pair of keys is a mistake, which must not make us act as a role. The first request fetches
// a role's keys, so that a failure is repeated like any other.
static int choose_keys(struct bucket *bucket, struct reason *reason)
{
    struct s3 *s3 = bucket->state;
    if (bucket->options.credentials_command) {
        return renew_keys(bucket, reason);
    }
    if (!environment_get("AWS_ACCESS_KEY_ID", NULL) &&
        !environment_get("AWS_SECRET_ACCESS_KEY", NULL)) {
        const struct role_settings settings = role_settings_from_environment(s3->address.region);
        int err = role_choose(&settings, &s3->role, reason);
        if (err || s3->role.kind != ROLE_NONE) {
            return err;
        }
    }
    s3->renewal_ms = UINT64_MAX;
    return credentials_from_environment(&s3->credentials, reason);
}

static int open_s3(struct bucket *bucket, struct reason *reason)
{
    struct s3 *s3 = calloc(1, sizeof *s3);
    if (!s3) {
        return ERR_MEMORY;
    }
    bucket->state = s3;
    s3->attempts_max = ATTEMPTS_DEFAULT;
    s3->http = (struct http_settings){
        .ca_file = environment_get("AWS_CA_BUNDLE", NULL),
        .silence_ms = SILENCE_DEFAULT_MS,
        .body_bytes_max = BUCKET_OBJECT_BYTES_MAX,
        .ahead_bytes_max = BUCKET_AHEAD_BYTES_MAX,
    };
    int err;
    if ((err = read_address(bucket->location, &s3->address, reason)) ||
        (err = read_number("AWS_MAX_ATTEMPTS", &s3->attempts_max, reason)) ||
        (err = read_number("WEIR_S3_TIMEOUT_MS", &s3->http.silence_ms, reason)) ||
        (err = choose_keys(bucket, reason)) ||
        (err = http_client_open(&s3->http, &s3->client, reason))) {
        return err;
    }
    if (bucket->options.may_be_full) { // a wrong setting must still show now
        err = get_from_s3(bucket, PROBE_KEY, 1, NULL, reason);
        return err < 0 ? err : 0;
    }
    return bucket->options.writes ? probe_conditions(bucket, reason) : 0;
}

static void close_s3(struct bucket *bucket)
{
    struct s3 *s3 = bucket->state;
    cancel_fetches(bucket);
    http_client_close(s3->client);
    explicit_bzero(&s3->credentials, sizeof s3->credentials);
    free(s3);
}

const struct backend backend_s3 = {
    .open = open_s3,
    .close = close_s3,
    .put = put_into_s3,
    .get = get_from_s3,
    .remove = remove_from_s3,
    .list = list_s3,
    .fetch = fetch_from_s3,
    .cancel = cancel_fetches,
};
