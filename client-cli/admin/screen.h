// A terminal that shows one page of text at a time.
#pragma once

#include <signal.h>
#include <termios.h>

#include "client-cli/common/output.h"

struct screen {
    struct termios former_mode;
    sigset_t former_mask;
    int signal_fd;
};

// Whether standard input and output are a terminal that can move its cursor.
bool screen_is_available(void);

// Takes the terminal over. Call it before starting threads, because it blocks signals. ERR_IO: see
// errno.
int screen_open(struct screen *screen) MUST_CHECK;
// Restores the terminal. A signal that has asked the program to end takes effect now.
void screen_close(struct screen *screen);

// Shows as many lines of the page as fit, and the footer in the last line. Both must be safe for a
// terminal.
void screen_draw(struct bytes page, const char *footer);

// Waits for the timeout, a key, a new size, or until `wake_fd` is readable. Returns false if the
// program is to end: after `q`, a signal, or the loss of the terminal.
bool screen_wait(struct screen *screen, int wake_fd, int timeout_ms);

// Appends each line of an untrusted text, indented. On a terminal, long lines are wrapped. It needs
// no open screen. ERR_MEMORY.
int screen_print_note(struct output *output, struct bytes text) MUST_CHECK;
