// `weir blob`: its arguments, and `get`. A blob that the node has whole is read without the leader,
// so `get` needs a majority only to say that a blob is missing.

#include <inttypes.h>
#include <stdio.h>

#include "client-cli/blobs/blob_put.h"
#include "client-cli/common/clock.h"
#include "client-cli/common/option_values.h"

enum { ACTION_PUT, ACTION_GET };

static const struct action actions[] = {
    [ACTION_PUT] =
        {"put", "FILE", "store a file, or standard input for -, and print its hash",
         "put stores only the missing parts, so it also continues an interrupted upload. Under a "
         "retention policy it stores a fresh copy, whose age begins now.",
         .complete = COMPLETE_FILE},
    [ACTION_GET] = {"get", "HASH", "write a blob to standard output, and check its hash",
                    "Use the output of get only if the exit status is 0."},
    {0},
};

struct options {
    struct read_options read;
    int action;
    const char *operand;
    const char *content_type;
    char name[BLOB_NAME_SIZE]; // get: the namespace
};

static void check_arguments(void *input, struct option_parser *parser)
{
    struct options *options = input;
    options->action = parser->action;
    if (options->operand == NULL) {
        option_refuse(parser, options->action == ACTION_PUT ? "missing file; - is standard input"
                                                            : "missing hash");
    }
    if (options->action == ACTION_PUT) {
        return;
    }
    int length = snprintf(options->name, BLOB_NAME_SIZE, BLOB_FOLDER "%s", options->operand);
    if (length >= BLOB_NAME_SIZE || !blob_is_name(bytes_of_text(options->name))) {
        option_refuse(parser,
                      "'%s' is not a hash: it is sha256- and 64 lower-case hexadecimal digits",
                      options->operand);
    }
}

static void set_operand(void *input, const char *text, struct option_parser *parser)
{
    struct options *options = input;
    options->operand = text;
}

static const struct option_row rows[] = {
    {"content-type", 0, "TYPE", NULL,
     "The type with which HTTP serves the blob; ignored if the blob is stored already",
     AS_TEXT(struct options, content_type), .actions = FOR(ACTION_PUT), .is_usual = true},
    {0},
};

static const struct syntax blob_syntax = {
    .options = {rows, check_arguments},
    .uses = {{&after_option_set, offsetof(struct options, read.after)},
             {&read_option_set, offsetof(struct options, read)}},
    .actions = actions,
    .operand = set_operand,
    .surplus = ": give one file or hash",
    .examples = {"hash=$(weir blob put video.mp4 --content-type video/mp4)",
                 "weir blob get $hash > video.mp4", "tar cz photos | weir blob put -",
                 "weir rm -n /blobs/$hash"},
};

struct download {
    struct output *output;
    struct sha256 hash;
};

static int write_part(void *context, uint64_t offset, struct bytes data)
{
    struct download *download = context;
    (void)offset;
    sha256_add(&download->hash, data);
    return output_end_strictly(download->output, buffer_append(&download->output->buffer, data));
}

static int find_complete(struct blob *blob, struct blob_copy *copy)
{
    int status = blob_find(blob, false, copy);
    if (status == 0) {
        status = blob_find_earlier(blob, copy);
    }
    if (status == 0 && (copy->start == 0 || copy->stored < copy->size)) {
        status = blob_find(blob, true, copy);
    }
    if (status == 0) {
        status = blob_find_earlier(blob, copy);
    }
    if (status != 0) {
        return status;
    }
    if (copy->start == 0) {
        cli_say("there is no blob %s", blob_hash(blob));
        return STATUS_NOT_FOUND;
    }
    if (copy->stored < copy->size) {
        cli_say("the blob %s is incomplete, with %" PRIu64 " of %" PRIu64
                " bytes: wait for its upload, or run 'weir blob put' again",
                blob_hash(blob), copy->stored, copy->size);
        return STATUS_FAILURE;
    }
    return 0;
}

static int get_blob(struct blob *blob, struct output *output)
{
    struct blob_copy copy;
    int status = blob_open(blob);
    if (status == 0) {
        status = find_complete(blob, &copy);
    }
    if (status != 0) {
        return status;
    }
    struct download download = {.output = output};
    struct blob_position position = {.number = copy.start};
    uint8_t digest[HMAC_LENGTH];
    char name[BLOB_NAME_SIZE];
    sha256_begin(&download.hash);
    progress_init_bytes(&blob->progress, "read", copy.size, output->is_terminal, clock_now());
    status = blob_read(blob, &copy, &position, write_part, &download);
    if (status == 0 && position.offset < copy.size && copy.start > 1) {
        position.number = 1; // `start` may be wrong, or an earlier copy may have the missing bytes
        status = blob_read(blob, &copy, &position, write_part, &download);
    }
    sha256_end(&download.hash, digest);
    blob_name_format(digest, name);
    if (status == 0 && strcmp(name, blob->name) != 0) {
        cli_say("the blob %s is damaged: %s. Discard the output, and run 'weir blob put' again",
                blob_hash(blob),
                position.offset == copy.size ? "its content has another hash"
                                             : "parts are removed or out of place");
        return STATUS_FAILURE;
    }
    return status;
}

static int run_blob(struct cli *cli, int argc, char **argv)
{
    struct options options = {0};
    command_parse(&command_blob, cli, argc, argv, &options);
    struct blob blob = {.cli = cli, .read = &options.read};
    struct output output;
    output_init(&output, cli->signal);
    memcpy(blob.name, options.name, sizeof blob.name);
    int status = options.action == ACTION_GET
                     ? get_blob(&blob, &output)
                     : blob_put(&blob, options.operand, options.content_type);
    if (status == 0 && options.action == ACTION_PUT) {
        status = output_end_strictly(&output, output_text(&output, "%s\n", blob_hash(&blob)));
    }
    output_deinit(&output);
    read_options_deinit(&options.read);
    weir_free(blob.weir);
    return status;
}

const struct command command_blob = {
    .name = "blob",
    .summary = "store content of any size under its hash, or read it",
    .task = TASK_WRITE,
    .syntax = &blob_syntax,
    .run = run_blob,
};
