// The rules that hold for every kind of store are here, so that a directory behaves as S3 does.

#include "client-cli/bucket/bucket.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#include "client-cli/bucket/backend.h"
#include "client-cli/bucket/listing.h"

static const struct option_group bucket_group = {"Buckets"};

static const struct option_row rows[] = {
    {"only-writer", 0, NULL, &bucket_group,
     "Promise that nothing else writes to this s3:// location; needed for a store without "
     "conditional puts",
     AS_FLAG(struct bucket_options, is_only_writer)},
    {"credentials-command", 0, "CMD", &bucket_group,
     "Get the keys for s3:// from this shell command, such as 'aws configure export-credentials' "
     "(default: AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY)",
     AS_TEXT(struct bucket_options, credentials_command)},
    {0},
};

const struct option_set bucket_writer_option_set = {rows};
const struct option_set bucket_reader_option_set = {rows + 1};

bool bucket_is_url(const char *location)
{
    size_t length = strspn(location, "abcdefghijklmnopqrstuvwxyzS3");
    return (length > 0 && strncmp(location + length, "://", 3) == 0) ||
           strncmp(location, "s3:/", strlen("s3:/")) == 0;
}

// Gives a reason to the outcomes that backends return without one.
static int add_reason(const struct bucket *bucket, const char *key, int outcome,
                      struct reason *reason)
{
    switch (outcome) {
    case BUCKET_MISSING:
        return reason_set(reason, outcome, "%s/%s is missing", bucket->location, key);
    case ERR_LIMIT:
        return reason_set(reason, outcome,
                          "%s/%s is larger than any object that weir writes: check the location",
                          bucket->location, key);
    case ERR_CLOSED:
        return reason_set(reason, outcome, "%s: interrupted", bucket->location);
    case ERR_MEMORY:
        return reason_set(reason, outcome, "%s: %s", bucket->location, err_text(outcome));
    default:
        return outcome;
    }
}

int bucket_open(const struct cli *cli, const char *location, const struct bucket_options *options,
                struct bucket **bucket_out, struct reason *reason)
{
    *bucket_out = NULL;
    bool is_s3 = strncmp(location, "s3://", strlen("s3://")) == 0;
    if (!is_s3 && bucket_is_url(location)) {
        return reason_set(reason, ERR_UNSUPPORTED,
                          "the only URLs for a store are s3://BUCKET/PREFIX: write it so, and name "
                          "the server in AWS_ENDPOINT_URL");
    }
    size_t length = strlen(location);
    while (length > 1 && location[length - 1] == '/') {
        length--;
    }
    struct bucket *bucket = malloc(sizeof *bucket);
    char *copy = strndup(location, length);
    if (!bucket || !copy) {
        free(bucket);
        free(copy);
        return reason_set(reason, ERR_MEMORY, "%s", err_text(ERR_MEMORY));
    }
    *bucket = (struct bucket){
        .cli = cli,
        .options = *options,
        .location = copy,
        .backend = is_s3 ? &backend_s3 : &backend_directory,
    };
    int err = add_reason(bucket, "", bucket->backend->open(bucket, reason), reason);
    if (err) {
        bucket_close(bucket);
        return err;
    }
    bucket->is_open = true;
    *bucket_out = bucket;
    return 0;
}

void bucket_close(struct bucket *bucket)
{
    if (!bucket) {
        return;
    }
    if (bucket->state) {
        bucket->backend->close(bucket);
    }
    buffer_deinit(&bucket->queue);
    free(bucket->location);
    free(bucket);
}

const char *bucket_location(const struct bucket *bucket)
{
    return bucket->location;
}

void bucket_forget_reporter(struct bucket *bucket)
{
    if (bucket) {
        bucket->options.reporter = NULL;
    }
}

void bucket_set_progress(struct bucket *bucket, struct progress *progress)
{
    bucket->progress = progress;
}

void bucket_set_model(struct bucket *bucket, const char *key)
{
    assert(listing_is_key(key, false));
    snprintf(bucket->model, sizeof bucket->model, "%s", key);
}

int bucket_failed(const struct cli *cli, int err, const struct reason *reason)
{
    assert(err != 0);
    if (err == ERR_CLOSED && *cli->signal) {
        return cli_status_of_signal(cli);
    }
    cli_say("%s", reason->text[0] ? reason->text : err_text(err));
    return err > 0 ? STATUS_FAILURE : cli_status(err);
}

static int get_object(struct bucket *bucket, const char *key, size_t length, struct buffer *out,
                      struct reason *reason)
{
    assert(listing_is_key(key, false));
    buffer_clear(out);
    int outcome = bucket_is_stopped(bucket)
                      ? ERR_CLOSED
                      : bucket->backend->get(bucket, key, length, out, reason);
    return add_reason(bucket, key, outcome, reason);
}

int bucket_get(struct bucket *bucket, const char *key, struct buffer *out, struct reason *reason)
{
    return get_object(bucket, key, 0, out, reason);
}

int bucket_get_start(struct bucket *bucket, const char *key, size_t length, struct buffer *out,
                     struct reason *reason)
{
    assert(length > 0);
    return get_object(bucket, key, length, out, reason);
}

int bucket_put(struct bucket *bucket, const char *key, struct bytes data, struct reason *reason)
{
    assert(bucket->options.writes && listing_is_key(key, false));
    assert(data.length <= BUCKET_OBJECT_BYTES_MAX);
    int outcome =
        bucket_is_stopped(bucket) ? ERR_CLOSED : bucket->backend->put(bucket, key, data, reason);
    if (outcome != BUCKET_EXISTS) {
        return add_reason(bucket, key, outcome, reason);
    }
    // The object may be our own, from an attempt whose answer was lost.
    struct buffer found = {0};
    outcome = get_object(bucket, key, data.length + 1, &found, reason);
    bool is_same = outcome == 0 && bytes_equal(buffer_bytes(&found), data);
    buffer_deinit(&found);
    if (outcome < 0 || is_same) {
        return outcome;
    }
    return reason_set(reason, BUCKET_EXISTS, "%s/%s was written by another process",
                      bucket->location, key);
}

int bucket_delete(struct bucket *bucket, const char *key, struct reason *reason)
{
    assert(bucket->options.writes && listing_is_key(key, false));
    int err = bucket_is_stopped(bucket) ? ERR_CLOSED : bucket->backend->remove(bucket, key, reason);
    return add_reason(bucket, key, err, reason);
}

int bucket_list(struct bucket *bucket, const struct bucket_query *query, struct bucket_listing *out,
                struct reason *reason)
{
    struct bucket_query whole = *query;
    whole.prefix = query->prefix ? query->prefix : "";
    whole.after = query->after ? query->after : "";
    assert(whole.prefix[0] == '\0' || listing_is_key(whole.prefix, true));
    assert(strlen(whole.after) < BUCKET_KEY_SIZE);
    struct bucket_listing found = {0};
    int err = bucket_is_stopped(bucket) ? ERR_CLOSED
                                        : bucket->backend->list(bucket, &whole, &found, reason);
    listing_finish(&found, whole.max);
    bucket_listing_deinit(out);
    if (err) {
        bucket_listing_deinit(&found);
    }
    *out = found;
    return add_reason(bucket, "", err, reason);
}

int bucket_fetch_add(struct bucket *bucket, const char *key)
{
    assert(listing_is_key(key, false));
    if (bucket->taken > bucket->queue.length / 2) {
        buffer_consume(&bucket->queue, bucket->taken);
        bucket->taken = 0;
    }
    return buffer_append(&bucket->queue, bytes_of(key, strlen(key) + 1));
}

int bucket_fetch_next(struct bucket *bucket, struct buffer *out, struct reason *reason)
{
    assert(bucket->taken < bucket->queue.length);
    const char *key = (const char *)bucket->queue.data + bucket->taken;
    struct bytes keys = bytes_of(key, bucket->queue.length - bucket->taken);
    bucket->taken += strlen(key) + 1;
    if (!bucket->backend->fetch) {
        return get_object(bucket, key, 0, out, reason);
    }
    return add_reason(bucket, key, bucket->backend->fetch(bucket, keys, out, reason), reason);
}

void bucket_fetch_cancel(struct bucket *bucket)
{
    buffer_clear(&bucket->queue);
    bucket->taken = 0;
    if (bucket->backend->cancel) {
        bucket->backend->cancel(bucket);
    }
}
