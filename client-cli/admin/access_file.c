// The node judges the content. Only secrets are looked for here, because they must not leave this
// machine. The search does not parse the text, so it also finds a key in a damaged file.

#include "client-cli/admin/access_file.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "client-cli/common/whole_file.h"
#include "proto/base/utf8.h"

enum { FILE_BYTES_MAX = 256 * 1024 };

static bool is_text(struct bytes text)
{
    for (size_t at = 0, step; at < text.length; at += step) {
        step = utf8_sequence(text.data + at, text.length - at);
        if (step == 0 || text.data[at] == '\0') {
            return false;
        }
    }
    return true;
}

static bool has_member(const char *text, const char *quoted_name)
{
    for (const char *at = text; (at = strstr(at, quoted_name)) != NULL;) {
        at += strlen(quoted_name);
        if (at[strspn(at, " \t\r\n")] == ':') {
            return true;
        }
    }
    return false;
}

// In a JSON key, "d" is the private part, and "k" a shared secret (RFC 7518).
static bool has_private_key(const char *text)
{
    return strstr(text, "PRIVATE KEY") || has_member(text, "\"d\"") || has_member(text, "\"k\"");
}

static int check_content(const char *option, const char *path, const struct buffer *content,
                         struct reason *reason)
{
    const char *text = (const char *)content->data;
    if (!is_text(bytes_of(text, content->length - 1))) {
        return reason_set(reason, ERR_INVALID,
                          "%s: %s is not UTF-8 text: certificates must be PEM, and keys JSON",
                          option, path);
    }
    if (text[strspn(text, " \t\r\n")] == '\0') {
        return reason_set(reason, ERR_INVALID, "%s: %s is empty", option, path);
    }
    if (has_private_key(text)) {
        return reason_set(reason, ERR_INVALID,
                          "%s: %s has a private key, so it was not sent: give a file with only "
                          "certificates or public keys",
                          option, path);
    }
    return 0;
}

int access_file_read(const char *option, const char *path, struct buffer *out,
                     struct reason *reason)
{
    static const char MARK[] = "\xef\xbb\xbf"; // some editors begin a file with it
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOCTTY);
    int error = fd >= 0 && read_whole(fd, FILE_BYTES_MAX, out) ? 0 : errno;
    if (fd >= 0) {
        close(fd);
    }
    if (error == EFBIG) {
        return reason_set(reason, ERR_INVALID,
                          "%s: %s is larger than %d KiB: give only the certificates or keys of "
                          "this source",
                          option, path, FILE_BYTES_MAX / 1024);
    }
    if (error != 0) {
        return reason_set(reason, ERR_IO, "%s: cannot read %s: %s", option, path, strerror(error));
    }
    if (buffer_append(out, bytes_of("", 1)) != 0) {
        return reason_set(reason, ERR_MEMORY, "out of memory");
    }
    if (strncmp((const char *)out->data, MARK, strlen(MARK)) == 0) {
        out->length -= strlen(MARK);
        memmove(out->data, out->data + strlen(MARK), out->length);
    }
    return check_content(option, path, out, reason);
}
