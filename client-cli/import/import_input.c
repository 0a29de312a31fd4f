// A file is read twice: first for its erasures, and then for its events. A pipe is copied to a
// temporary file for that, unless it begins with the promise that it has no erasures.

#include "client-cli/import/import_input.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <sys/stat.h>
#include <unistd.h>

#include "client-cli/archive/archive_erasures.h"
#include "client-cli/common/whole_file.h"

enum {
    FIRST_LINE_BYTES_MAX = 65536,
    COPY_PIECE_BYTES = 256 * 1024,
};

// The lines of a pipe, on their way into its copy.
struct pipe_copy {
    struct buffer lines;
    int fd; // -1: `lines` has all so far
};

void import_input_deinit(struct import_input *input)
{
    if (input->copy_fd >= 0) {
        close(input->copy_fd);
    }
    erased_set_deinit(&input->erased);
}

// LINE_END, or an error with a reason. A signal gives ERR_CLOSED.
static int peek_line(struct import_input *input, struct bytes *line_out, struct reason *reason)
{
    struct line_source *source = &input->source;
    int outcome;
    while ((outcome = line_source_peek(source, line_out)) == LINE_NONE && !*input->cli->signal) {
        int err = line_source_read(source, reason);
        if (err != 0) {
            return err;
        }
    }
    if (*input->cli->signal) {
        return ERR_CLOSED;
    }
    if (outcome >= 0) {
        return outcome;
    }
    return reason_set(reason, outcome, "line %" PRIu64 ": %s", source->number + 1,
                      outcome == ERR_LIMIT ? "too long for an export" : source->broken.text);
}

static int report_failure(const struct import_input *input, const struct reason *reason)
{
    if (*input->cli->signal) {
        return cli_status_of_signal(input->cli);
    }
    cli_say("%s", reason->text);
    return STATUS_FAILURE;
}

static int open_lines(struct import_input *input, struct reason *reason)
{
    struct line_source *source = &input->source;
    if (input->archive) {
        return archive_import_begin(input->archive, source, FIRST_LINE_BYTES_MAX, reason);
    }
    if (input->copy_fd < 0) {
        return line_source_open(source, input->path, FIRST_LINE_BYTES_MAX, reason);
    }
    *source = (struct line_source){.path = input->path,
                                   .fd = fcntl(input->copy_fd, F_DUPFD_CLOEXEC, 1),
                                   .line_max = FIRST_LINE_BYTES_MAX};
    if (source->fd < 0 || lseek(source->fd, 0, SEEK_SET) < 0) {
        return reason_set(reason, ERR_IO, "cannot read a temporary file: %s", strerror(errno));
    }
    return 0;
}

// Reads up to the first line, which says where the events are from.
static int open_source(struct import_input *input)
{
    struct reason reason = {0};
    struct bytes line = {0};
    struct bytes cluster;
    int outcome = open_lines(input, &reason);
    if (outcome != 0 || text_decoder_init(&input->source.text, NULL, &reason) != 0) {
        return report_failure(input, &reason);
    }
    input->source.is_text = true;
    while ((outcome = peek_line(input, &line, &reason)) == 0 && export_line_is_blank(line)) {
        line_source_take(&input->source);
    }
    if (outcome < 0 && outcome != ERR_LIMIT && outcome != ERR_INVALID) {
        return report_failure(input, &reason);
    }
    if (outcome != 0 || export_mark_read(line, &cluster) != EXPORT_MARK_BEGIN ||
        cluster.length >= sizeof input->cluster) {
        cli_say("%s was not written by `weir export'; `weir produce --json %s --copy' copies other "
                "events",
                strcmp(input->path, "-") == 0 ? "standard input" : input->path, input->path);
        return STATUS_FAILURE;
    }
    memcpy(input->cluster, cluster.data, cluster.length);
    input->cluster[cluster.length] = '\0';
    return 0;
}

static int flush_copy(struct pipe_copy *copy, struct reason *reason)
{
    if ((copy->fd < 0 && (copy->fd = temporary_open()) < 0) ||
        !write_whole(copy->fd, buffer_bytes(&copy->lines))) {
        return reason_set(reason, ERR_IO,
                          "cannot copy the pipe to %s, to look for erasures in it: %s; import a "
                          "file, or set TMPDIR to another directory",
                          temporary_directory(), strerror(errno));
    }
    buffer_clear(&copy->lines);
    return 0;
}

static int copy_line(struct pipe_copy *copy, struct bytes line, struct reason *reason)
{
    if (buffer_append(&copy->lines, line) != 0 ||
        buffer_append(&copy->lines, bytes_of_text("\n")) != 0) {
        return reason_set(reason, ERR_MEMORY, "%s", err_text(ERR_MEMORY));
    }
    return copy->lines.length >= COPY_PIECE_BYTES ? flush_copy(copy, reason) : 0;
}

// Reads the source to its end, or to the promise at the start of a pipe. `copy` is NULL for a file.
static int scan_lines(struct import_input *input, struct pipe_copy *copy, struct reason *reason)
{
    struct line_source *source = &input->source;
    struct bytes line;
    int outcome;
    source->line_max = EXPORT_LINE_BYTES_MAX;
    while ((outcome = peek_line(input, &line, reason)) == 0) {
        struct erasures_mark mark;
        if (copy && copy->fd < 0 && erasures_mark_read(line, &mark) && mark.is_promise &&
            !source->ends_with_cr) {
            input->is_stream = true;
            int err = line_source_put_back(source, buffer_bytes(&copy->lines));
            return err == 0 ? 0 : reason_set(reason, err, "%s", err_text(err));
        }
        struct reason why = {0};
        int err = erased_set_add_line(&input->erased, line, 0, &why);
        if (err != 0) {
            return reason_set(reason, err, "line %" PRIu64 ": %s", source->number + 1, why.text);
        }
        if (copy && (err = copy_line(copy, line, reason)) != 0) {
            return err;
        }
        line_source_take(source);
    }
    if (outcome != LINE_END) {
        return outcome;
    }
    return copy ? flush_copy(copy, reason) : 0;
}

// The copy keeps the numbers of the lines.
static int scan_pipe(struct import_input *input, struct reason *reason)
{
    struct pipe_copy copy = {.fd = -1};
    int err = 0;
    for (uint64_t i = 0; err == 0 && i < input->source.number; i++) {
        err = copy_line(&copy, bytes_of_text(""), reason);
    }
    if (err == 0) {
        err = scan_lines(input, &copy, reason);
    }
    buffer_deinit(&copy.lines);
    input->copy_fd = copy.fd;
    return err;
}

static int open_and_scan(struct import_input *input)
{
    struct line_source *source = &input->source;
    struct reason reason = {0};
    struct stat file;
    off_t start = lseek(STDIN_FILENO, 0, SEEK_CUR);
    int status = open_source(input);
    if (status != 0) {
        return status;
    }
    bool is_file = fstat(source->fd, &file) == 0 && S_ISREG(file.st_mode);
    int err = is_file ? scan_lines(input, NULL, &reason) : scan_pipe(input, &reason);
    if (err == 0 && is_file && source->fd == STDIN_FILENO &&
        lseek(STDIN_FILENO, start, SEEK_SET) < 0) {
        err = reason_set(&reason, ERR_IO, "cannot read standard input again: %s", strerror(errno));
    }
    if (err != 0) {
        return report_failure(input, &reason);
    }
    if (input->is_stream) {
        return 0;
    }
    line_source_close(source);
    return open_source(input);
}

int import_input_open(struct import_input *input)
{
    if (input->has_erasures || !input->skips_erased) {
        return open_source(input);
    }
    input->has_erasures = true;
    if (!input->archive) {
        return open_and_scan(input);
    }
    struct archive *archive = &input->archive->archive;
    archive_seek_day(archive, 0);
    int status = archive_status(archive, archive_load_erasures(archive, &input->erased));
    return status != 0 ? status : open_source(input);
}

bool import_input_is_erased(const struct import_input *input, struct bytes name, struct event_id id,
                            struct bytes timestamp)
{
    const struct exported_event event = {name, id, timestamp,
                                         input->archive ? input->archive->part : 0};
    return erased_set_has(&input->erased, &event);
}

int import_input_check_mark(const struct import_input *input, struct bytes line,
                            struct reason *reason)
{
    if (!input->is_stream || !line_is_erased_mark(line)) {
        return 0;
    }
    return reason_set(reason, ERR_INVALID,
                      "an erasure follows the output of `weir export -', so erased events may have "
                      "been read already: import joined exports from a file, not from a pipe");
}
