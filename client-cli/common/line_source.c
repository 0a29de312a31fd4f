// One buffer; what is taken is moved out when room is needed, so a byte moves at most about once.

#include "client-cli/common/line_source.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <unistd.h>

enum { READ_BYTES = 256 * 1024 };

int line_source_open(struct line_source *source, const char *path, size_t line_max,
                     struct reason *reason)
{
    *source = (struct line_source){.path = path, .fd = STDIN_FILENO, .line_max = line_max};
    if (strcmp(path, "-") != 0) {
        source->fd = open(path, O_RDONLY | O_CLOEXEC);
    }
    if (source->fd < 0) {
        return reason_set(reason, ERR_IO, "cannot read %s: %s", path, strerror(errno));
    }
    return 0;
}

void line_source_close(struct line_source *source)
{
    if (source->fd > STDIN_FILENO) {
        close(source->fd);
    }
    buffer_deinit(&source->buffer);
    text_decoder_deinit(&source->text);
}

// A file without a single newline, but with carriage returns inside.
static bool is_of_old_mac(const struct line_source *source)
{
    size_t length = source->buffer.length;
    return source->is_text && source->has_ended && source->number == 0 && length > 1 &&
           memchr(source->buffer.data, '\r', length - 1);
}

// Where the next line ends; NULL: that was not read yet, or does not come.
static const uint8_t *find_end(struct line_source *source)
{
    size_t left = source->buffer.length - source->searched;
    char newline = source->ends_with_cr ? '\r' : '\n';
    const uint8_t *end =
        left > 0 ? memchr(source->buffer.data + source->searched, newline, left) : NULL;
    if (!end && !source->ends_with_cr && is_of_old_mac(source)) {
        source->ends_with_cr = true;
        source->searched = 0;
        return find_end(source);
    }
    return end;
}

// Drops what was read of the line that is passed over. false: it goes on.
static bool skip(struct line_source *source)
{
    const uint8_t *end = find_end(source);
    source->searched = end ? (size_t)(end - source->buffer.data) : source->buffer.length;
    source->start = source->searched;
    source->is_skipping = !end && !source->has_ended;
    if (!source->is_skipping) {
        line_source_take(source);
    }
    return !source->is_skipping;
}

int line_source_peek(struct line_source *source, struct bytes *line_out)
{
    if (source->is_skipping && !skip(source)) {
        return LINE_NONE;
    }
    const uint8_t *end = find_end(source);
    size_t length;
    if (end) {
        length = (size_t)(end - source->buffer.data) - source->start;
    } else {
        source->searched = source->buffer.length;
        length = source->buffer.length - source->start;
    }
    size_t most = source->line_max + source->is_text; // it may end in a carriage return
    if (!end && length <= most && !source->has_ended) {
        return LINE_NONE;
    }
    if (!end && source->broken.text[0]) {
        return ERR_INVALID;
    }
    if (!end && length == 0) {
        return LINE_END;
    }
    source->searched = source->start + length;
    *line_out = bytes_of(source->buffer.data + source->start, length);
    if (source->is_text && length > 0 && line_out->data[length - 1] == '\r') {
        line_out->length--;
    }
    return line_out->length > source->line_max ? ERR_LIMIT : 0;
}

void line_source_take(struct line_source *source)
{
    size_t behind = source->searched + 1; // the newline
    source->start = behind < source->buffer.length ? behind : source->buffer.length;
    source->searched = source->start;
    source->number++;
}

int line_source_put_back(struct line_source *source, struct bytes lines)
{
    struct buffer joined = {0};
    struct bytes rest =
        bytes_of(source->buffer.data + source->start, source->buffer.length - source->start);
    if (buffer_append(&joined, lines) != 0 || buffer_append(&joined, rest) != 0) {
        buffer_deinit(&joined);
        return ERR_MEMORY;
    }
    buffer_deinit(&source->buffer);
    source->buffer = joined;
    source->start = source->searched = 0;
    source->number = 0;
    return 0;
}

void line_source_skip(struct line_source *source)
{
    source->is_skipping = true;
}

bool line_source_is_readable(const struct line_source *source)
{
    struct pollfd polled = {.fd = source->fd, .events = POLLIN};
    return source->has_ended || poll(&polled, 1, 0) > 0;
}

int line_source_read(struct line_source *source, struct reason *reason)
{
    struct buffer *buffer = &source->buffer;
    if (source->start > 0) {
        buffer_consume(buffer, source->start);
        source->searched -= source->start;
        source->start = 0;
    }
    if (source->supply) {
        return source->supply(source, reason);
    }
    bool is_plain = source->text.form == TEXT_PLAIN;
    struct buffer *input = is_plain ? buffer : &source->text.input;
    int err = buffer_reserve(input, READ_BYTES);
    if (err != 0) {
        return reason_set(reason, err, "%s", err_text(err));
    }
    ssize_t count = read(source->fd, input->data + input->length, READ_BYTES);
    if (count < 0 && errno != EINTR && errno != EAGAIN) {
        return reason_set(reason, ERR_IO, "cannot read %s: %s",
                          source->fd == STDIN_FILENO ? "standard input" : source->path,
                          strerror(errno));
    }
    source->has_ended = count == 0;
    input->length += count > 0 ? (size_t)count : 0;
    if (is_plain || count < 0) {
        return 0;
    }
    err = text_decoder_move(&source->text, source->has_ended, buffer, &source->broken);
    if (err == ERR_INVALID) {
        source->has_ended = true; // after the lines in front of it
        return 0;
    }
    return err != 0 ? reason_set(reason, err, "%s", err_text(err)) : 0;
}
