// Plain write, no stdio: the caller must know what has left the process and what has not, because
// a cursor file never runs ahead of it.

#include "client-cli/common/output.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "client-cli/common/command.h"

const char *output_name = "standard output";

void output_init(struct output *output, const volatile sig_atomic_t *signal)
{
    const char *no_colour = getenv("NO_COLOR");
    const char *terminal = getenv("TERM");
    bool takes_colours = terminal && *terminal && strcmp(terminal, "dumb") != 0;
    *output = (struct output){.signal = signal, .is_terminal = isatty(STDOUT_FILENO)};
    output->has_colours = output->is_terminal && takes_colours && !(no_colour && *no_colour);
}

const char *output_paint(const struct output *output, enum paint paint)
{
    static const char *const codes[] = {
        [PAINT_NONE] = "\033[0m", [PAINT_HEAD] = "\033[33m", [PAINT_ALARM] = "\033[1;31m"};
    return output->has_colours ? codes[paint] : "";
}

void output_deinit(struct output *output)
{
    buffer_deinit(&output->buffer);
}

int output_flush(struct output *output)
{
    size_t written = 0;
    int outcome = 0;
    while (written < output->buffer.length && outcome == 0) {
        ssize_t count =
            write(STDOUT_FILENO, output->buffer.data + written, output->buffer.length - written);
        if (count >= 0) {
            written += (size_t)count;
        } else if (errno == EINTR) {
            outcome = *output->signal ? OUTPUT_INTERRUPTED : 0;
        } else if (errno == EPIPE) {
            outcome = OUTPUT_CLOSED;
        } else {
            outcome = ERR_IO;
            cli_say("cannot write to %s: %s", output_name, strerror(errno));
        }
    }
    buffer_consume(&output->buffer, written);
    return outcome;
}

int output_text(struct output *output, const char *format, ...)
{
    va_list arguments;
    char *text;
    va_start(arguments, format);
    int length = vasprintf(&text, format, arguments);
    va_end(arguments);
    if (length < 0) {
        return ERR_MEMORY;
    }
    int err = buffer_append(&output->buffer, bytes_of(text, (size_t)length));
    free(text);
    return err;
}

int output_end(struct output *output, int err)
{
    if (err != 0) {
        return cli_fail(err, NULL);
    }
    int outcome = output_flush(output);
    if (outcome == OUTPUT_INTERRUPTED) {
        return STATUS_SIGNAL + *output->signal;
    }
    return outcome < 0 ? cli_status(outcome) : STATUS_OK;
}

int output_end_strictly(struct output *output, int err)
{
    int status = output_end(output, err);
    if (status == STATUS_OK && output->buffer.length > 0) {
        cli_say("cannot write to %s: its reader has gone", output_name);
        return STATUS_FAILURE;
    }
    return status;
}
