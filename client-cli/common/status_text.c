#include "client-cli/common/status_text.h"

#include <stdio.h>

#include "client-cli/common/views.h"
#include "proto/base/utf8.h"

int status_append_shown(struct buffer *out, struct bytes text, const char *kept)
{
    int err = 0;
    while (err == 0 && text.length > 0) {
        size_t plain = 0;
        while (plain < text.length) {
            const uint8_t *at = text.data + plain;
            size_t step = utf8_sequence(at, text.length - plain);
            if (step == 0 || (utf8_is_hidden(at, step) && (*at == 0 || !strchr(kept, *at)))) {
                break;
            }
            plain += step;
        }
        err = buffer_append(out, bytes_of(text.data, plain));
        text = bytes_of(text.data + plain, text.length - plain);
        if (err == 0 && text.length > 0) {
            char shown[sizeof "\\x1b"];
            snprintf(shown, sizeof shown, "\\x%02x", text.data[0]);
            err = buffer_append(out, bytes_of_text(shown));
            text = bytes_of(text.data + 1, text.length - 1);
        }
    }
    return err;
}

int status_append_plain(struct buffer *out, struct weir_bytes text)
{
    return status_append_shown(out, bytes_from(text), "");
}

int status_append_labelled(struct buffer *out, const char *before, struct weir_bytes text)
{
    int err = buffer_append(out, bytes_of_text(before));
    return err != 0 ? err : status_append_plain(out, text);
}

int status_append_lines(struct buffer *out, struct weir_bytes text)
{
    int err = status_append_shown(out, bytes_from(text), "\n");
    return err != 0 ? err : buffer_append(out, bytes_of_text("\n"));
}

struct uuid status_uuid(const char *text)
{
    struct uuid uuid;
    return uuid_parse(text, &uuid) == 0 ? uuid : (struct uuid){0};
}

void bytes_format(uint64_t bytes, char out[BYTES_TEXT_SIZE])
{
    static const char *const units[] = {"bytes", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"};
    double scaled = (double)bytes;
    size_t unit = 0;
    for (; scaled >= 1024 && unit + 1 < sizeof units / sizeof units[0]; unit++) {
        scaled /= 1024;
    }
    snprintf(out, BYTES_TEXT_SIZE, unit == 0 ? "%.0f %s" : "%.1f %s", scaled, units[unit]);
}
