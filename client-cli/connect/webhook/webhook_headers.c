// The file is read before each request, which costs far less than the request. So a replaced token
// takes effect at once, whatever the file's times say.

#include "client-cli/connect/webhook/webhook_headers.h"

#include <assert.h>
#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <strings.h>
#include <sys/stat.h>
#include <unistd.h>

#include "client-cli/common/text_decoder.h"
#include "client-cli/common/whole_file.h"
#include "proto/base/hash.h"

#define OPTION "--extra-headers"

enum { FILE_BYTES_MAX = 64 * 1024 };

// Beginnings of the lines that weir or libcurl must control.
static const char *const RESERVED[] = {
    "webhook-id:",       "webhook-timestamp:", "webhook-signature:",
    "weir-event-id:",    "weir-namespace:",    "content-length:",
    "content-encoding:", "transfer-encoding:", "connection:",
    "expect:",           "upgrade:",
};

int webhook_file_read(const char *option, const char *path, struct buffer *text,
                      struct reason *reason)
{
    assert(option && path);
    __attribute__((cleanup(text_decoder_deinit))) struct text_decoder decoder;
    int err = text_decoder_init(&decoder, NULL, reason);
    if (err) {
        return err;
    }
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0 || !read_whole(fd, FILE_BYTES_MAX, &decoder.input)) {
        err = reason_set(reason, ERR_IO, "cannot read %s %s: %s", option, path, strerror(errno));
    } else if ((err = text_decoder_move(&decoder, true, text, reason)) == ERR_INVALID) {
        reason_set(reason, err, "%s %s is not text: save it as UTF-8", option, path);
    }
    if (fd >= 0) {
        close(fd);
    }
    return err;
}

static struct bytes trim(struct bytes text)
{
    while (text.length > 0 && isblank(text.data[text.length - 1])) {
        text.length--;
    }
    while (text.length > 0 && isblank(text.data[0])) {
        text = bytes_of(text.data + 1, text.length - 1);
    }
    return text;
}

// A line ends with LF, CRLF or CR.
static struct bytes take_line(struct bytes *rest)
{
    size_t length = 0;
    while (length < rest->length && rest->data[length] != '\n' && rest->data[length] != '\r') {
        length++;
    }
    const struct bytes line = bytes_of(rest->data, length);
    length += length < rest->length && rest->data[length] == '\r';
    length += length < rest->length && rest->data[length] == '\n';
    *rest = bytes_of(rest->data + length, rest->length - length);
    return trim(line);
}

static bool begins_with(struct bytes line, struct bytes start)
{
    return line.length >= start.length &&
           strncasecmp((const char *)line.data, (const char *)start.data, start.length) == 0;
}

// `name` includes the colon.
static bool has_header(const struct buffer *lines, struct bytes name)
{
    for (size_t at = 0; at < lines->length;) {
        const struct bytes line = bytes_of_text((const char *)lines->data + at);
        if (begins_with(line, name)) {
            return true;
        }
        at += line.length + 1;
    }
    return false;
}

// Returns NULL, or the end of a sentence about the line.
static const char *find_mistake(struct bytes line, const struct buffer *earlier)
{
    for (size_t i = 0; i < line.length; i++) {
        if ((line.data[i] < ' ' && line.data[i] != '\t') || line.data[i] > '~') {
            return "has a character that is not printable ASCII: remove or encode it";
        }
    }
    size_t length = 0;
    while (length < line.length &&
           (isalnum(line.data[length]) || strchr("!#$%&'*+-.^_`|~", line.data[length]))) {
        length++;
    }
    if (length == 0 || length == line.length || line.data[length] != ':') {
        return "is not NAME: VALUE, such as Authorization: Bearer TOKEN";
    }
    if (length + 1 == line.length) {
        return "has no value after the colon: add one, or remove the line";
    }
    for (size_t i = 0; i < sizeof RESERVED / sizeof RESERVED[0]; i++) {
        if (begins_with(line, bytes_of_text(RESERVED[i]))) {
            return "has a header that only weir sets: remove it";
        }
    }
    return has_header(earlier, bytes_of(line.data, length + 1))
               ? "repeats an earlier header: remove one, or join their values with a comma"
               : NULL;
}

static int parse_lines(struct bytes rest, const char *path, struct buffer *lines,
                       struct reason *reason)
{
    for (size_t number = 1; rest.length > 0; number++) {
        const struct bytes line = take_line(&rest);
        if (line.length == 0 || line.data[0] == '#') {
            continue;
        }
        const char *mistake = find_mistake(line, lines);
        if (mistake) {
            return reason_set(reason, ERR_INVALID, "line %zu of " OPTION " %s %s", number, path,
                              mistake);
        }
        if (buffer_append(lines, line) != 0 || buffer_append(lines, bytes_of("", 1)) != 0) {
            return ERR_MEMORY;
        }
    }
    return lines->length > 0
               ? 0
               : reason_set(reason, ERR_INVALID,
                            OPTION " %s has no header: write one NAME: VALUE in each line", path);
}

static int replace_lines(struct webhook_headers *headers, const char *path, struct reason *reason)
{
    __attribute__((cleanup(buffer_deinit))) struct buffer text = {0};
    __attribute__((cleanup(buffer_deinit))) struct buffer lines = {0};
    int err = webhook_file_read(OPTION, path, &text, reason);
    if (err || (err = parse_lines(buffer_bytes(&text), path, &lines, reason))) {
        return err == ERR_MEMORY ? reason_set(reason, err, "%s", err_text(err)) : err;
    }
    const struct buffer previous = headers->lines;
    headers->lines = lines;
    lines = previous;
    headers->has_type = has_header(&headers->lines, bytes_of_text("content-type:"));
    return 0;
}

int webhook_headers_read(struct webhook_headers *headers, const char *path, struct reason *reason)
{
    struct stat status;
    bool is_regular = stat(path, &status) == 0 && S_ISREG(status.st_mode); // not a pipe
    *headers = (struct webhook_headers){.path = is_regular ? path : NULL};
    return replace_lines(headers, path, reason);
}

void webhook_headers_deinit(struct webhook_headers *headers)
{
    buffer_deinit(&headers->lines);
}

int webhook_headers_refresh(struct webhook_headers *headers, struct reason *reason)
{
    const int err = headers->path ? replace_lines(headers, headers->path, reason) : 0;
    const uint64_t previous = headers->failure;
    headers->failure = err ? hash64(bytes_of_text(reason->text)) : 0;
    return headers->failure == previous ? 0 : err;
}
