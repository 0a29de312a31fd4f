// Makes the calls of client-cli/bucket/bucket.h for test_bucket.py:
//
//   bucket_tool [OPTION...] LOCATION STEP...
//
// A step is one of: put KEY FILE, get KEY, start KEY LENGTH, delete KEY, list|fold PREFIX AFTER
// MAX, add KEY, next, cancel, wait (for a line on stdin), follow (only as the first step).
// Each prints one line; objects are printed as their length and SHA-256.

#include <assert.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "client-cli/bucket/bucket.h"
#include "client-cli/common/option_parser.h"
#include "client-cli/common/whole_file.h"
#include "proto/base/hmac.h"

static volatile sig_atomic_t signal_received;
static int wake_ends[2];

static void on_signal(int number)
{
    signal_received = number;
    (void)!write(wake_ends[1], "", 1);
}

static int print_object(int outcome, const struct buffer *object)
{
    uint8_t hash[HMAC_LENGTH];
    if (outcome != 0 || (outcome = sha256(buffer_bytes(object), hash)) != 0) {
        return outcome;
    }
    printf("%zu:", object->length);
    for (size_t i = 0; i < sizeof hash; i++) {
        printf("%02x", hash[i]);
    }
    return 0;
}

static int print_listing(struct bucket *bucket, char **words, struct reason *reason)
{
    struct bucket_listing listing = {0};
    struct bucket_query query = {
        .prefix = words[1],
        .after = words[2],
        .folds = strcmp(words[0], "fold") == 0,
        .max = strtoul(words[3], NULL, 10),
    };
    int err = bucket_list(bucket, &query, &listing, reason);
    for (size_t i = 0; i < listing.count; i++) {
        printf("%s%s:%" PRIu64, i ? "|" : "", listing.entries[i].key, listing.entries[i].size);
    }
    bucket_listing_deinit(&listing);
    return err;
}

static int put_file(struct bucket *bucket, char **words, struct buffer *data, struct reason *reason)
{
    int fd = open(words[2], O_RDONLY | O_CLOEXEC);
    buffer_clear(data);
    bool is_read = fd >= 0 && read_whole(fd, BUCKET_OBJECT_BYTES_MAX, data);
    assert(is_read);
    close(fd);
    return bucket_put(bucket, words[1], buffer_bytes(data), reason);
}

// Moves *words_io past the step.
static int run_step(struct bucket *bucket, char ***words_io, struct buffer *data,
                    struct reason *reason)
{
    char **words = (*words_io)++;
    if (strcmp(words[0], "put") == 0) {
        *words_io += 2;
        return put_file(bucket, words, data, reason);
    }
    if (strcmp(words[0], "get") == 0) {
        return print_object(bucket_get(bucket, *(*words_io)++, data, reason), data);
    }
    if (strcmp(words[0], "start") == 0) {
        *words_io += 2;
        size_t length = strtoul(words[2], NULL, 10);
        return print_object(bucket_get_start(bucket, words[1], length, data, reason), data);
    }
    if (strcmp(words[0], "delete") == 0) {
        return bucket_delete(bucket, *(*words_io)++, reason);
    }
    if (strcmp(words[0], "list") == 0 || strcmp(words[0], "fold") == 0) {
        *words_io += 3;
        return print_listing(bucket, words, reason);
    }
    if (strcmp(words[0], "add") == 0) {
        return bucket_fetch_add(bucket, *(*words_io)++);
    }
    if (strcmp(words[0], "next") == 0) {
        return print_object(bucket_fetch_next(bucket, data, reason), data);
    }
    if (strcmp(words[0], "cancel") == 0) {
        bucket_fetch_cancel(bucket);
    } else if (strcmp(words[0], "wait") == 0) {
        (void)getchar();
    }
    return 0;
}

struct arguments {
    struct bucket_options bucket;
    int operands_count; // argp moves them to the end
};

static void count_operand(void *input, const char *text, struct option_parser *parser)
{
    ((struct arguments *)input)->operands_count++;
}

static const struct syntax syntax = {
    .uses = {{&bucket_writer_option_set}}, .operand = count_operand, .is_offline = true};

int main(int argc, char **argv)
{
    struct sigaction action = {.sa_handler = on_signal, .sa_flags = SA_RESTART};
    if (pipe2(wake_ends, O_CLOEXEC) < 0 || sigaction(SIGTERM, &action, NULL) < 0 ||
        signal(SIGPIPE, SIG_IGN) == SIG_ERR) {
        return STATUS_FAILURE;
    }
    struct cli cli = {.signal = &signal_received, .wake_fd = wake_ends[0]};
    struct arguments arguments = {0};
    command_parse(&(struct command){.syntax = &syntax}, &cli, argc, argv, &arguments);
    struct bucket_options options = arguments.bucket;
    int first = argc - arguments.operands_count;
    for (int i = first + 1; i < argc; i++) {
        options.writes |= strcmp(argv[i], "put") == 0 || strcmp(argv[i], "delete") == 0;
        options.follows |= strcmp(argv[i], "follow") == 0;
    }
    struct bucket *bucket;
    struct reason reason = {0};
    struct buffer data = {0};
    int outcome = bucket_open(&cli, argv[first], &options, &bucket, &reason);
    for (char **words = argv + first + 1; outcome >= 0 && *words;) {
        outcome = run_step(bucket, &words, &data, &reason);
        puts(outcome == BUCKET_EXISTS ? "exists" : outcome == BUCKET_MISSING ? "missing" : "");
        fflush(stdout);
    }
    buffer_deinit(&data);
    bucket_close(bucket);
    return outcome < 0 ? bucket_failed(&cli, outcome, &reason) : 0;
}
