// Plain ANSI sequences on the alternate screen. The terminal itself cuts long lines, so a wide
// character cannot break the layout. Signals are blocked and read from a descriptor, so that the
// terminal is restored before any of them stops or ends the program.

#include "client-cli/admin/screen.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/signalfd.h>
#include <unistd.h>

#include "client-cli/common/status_text.h"
#include "proto/base/utf8.h"

// The alternate screen, the cursor, and the wrapping of lines.
#define ENTER "\033[?1049h\033[?25l\033[?7l"
#define LEAVE "\033[?7h\033[?25h\033[?1049l"
#define CLEAR_ROW "\033[%u;1H\033[K"
#define MARK_CUT "\033[%u;%uH>"
#define INDENT "  "

enum { COLUMNS_MIN = 20, FOOTER_SIZE = 128 };

static struct winsize window_size(void)
{
    struct winsize size;
    bool is_known = ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) == 0 && size.ws_row > 0;
    return is_known ? size : (struct winsize){.ws_row = 24, .ws_col = 80};
}

bool screen_is_available(void)
{
    const char *type = getenv("TERM");
    return isatty(STDIN_FILENO) && isatty(STDOUT_FILENO) && type && strcmp(type, "dumb") != 0;
}

static void enter_screen(const struct screen *screen)
{
    struct termios mode = screen->former_mode;
    mode.c_lflag &= ~(tcflag_t)(ICANON | ECHO);
    mode.c_cc[VMIN] = 1;
    mode.c_cc[VTIME] = 0;
    (void)tcsetattr(STDIN_FILENO, TCSANOW, &mode);
    fputs(ENTER, stdout);
}

static void leave_screen(const struct screen *screen)
{
    fputs(LEAVE, stdout);
    fflush(stdout);
    (void)tcsetattr(STDIN_FILENO, TCSANOW, &screen->former_mode);
}

int screen_open(struct screen *screen)
{
    static const int numbers[] = {SIGINT, SIGTERM, SIGHUP, SIGQUIT, SIGTSTP, SIGWINCH};
    sigset_t signals;
    sigemptyset(&signals);
    for (size_t i = 0; i < sizeof numbers / sizeof *numbers; i++) {
        sigaddset(&signals, numbers[i]);
    }
    // In the background, tcdrain stops the program until the shell has given up its own mode.
    if (tcdrain(STDIN_FILENO) != 0 || tcgetattr(STDIN_FILENO, &screen->former_mode) != 0) {
        return ERR_IO;
    }
    screen->signal_fd = signalfd(-1, &signals, SFD_CLOEXEC | SFD_NONBLOCK);
    if (screen->signal_fd < 0) {
        return ERR_IO;
    }
    pthread_sigmask(SIG_BLOCK, &signals, &screen->former_mask);
    enter_screen(screen);
    return 0;
}

void screen_close(struct screen *screen)
{
    leave_screen(screen);
    close(screen->signal_fd);
    pthread_sigmask(SIG_SETMASK, &screen->former_mask, NULL);
}

static struct bytes take_line(struct bytes *rest)
{
    if (rest->length == 0) {
        return bytes_of_text("");
    }
    const uint8_t *end = memchr(rest->data, '\n', rest->length);
    struct bytes line = bytes_of(rest->data, end ? (size_t)(end - rest->data) : rest->length);
    size_t taken = line.length + (end != NULL);
    *rest = bytes_of(rest->data + taken, rest->length - taken);
    return line;
}

// The only escape sequences in a page are colours.
static size_t count_characters(struct bytes line)
{
    size_t count = 0;
    bool is_colour = false;
    for (size_t i = 0; i < line.length; i++) {
        is_colour |= line.data[i] == '\033';
        count += !is_colour && !utf8_is_continuation(line.data[i]);
        is_colour &= line.data[i] != 'm';
    }
    return count;
}

static void draw_row(unsigned row, unsigned columns, struct bytes line)
{
    printf(CLEAR_ROW "%.*s", row, (int)line.length, (const char *)line.data);
    if (columns > 0 && count_characters(line) > columns) {
        printf(MARK_CUT, row, columns);
    }
}

void screen_draw(struct bytes page, const char *footer)
{
    const struct winsize size = window_size();
    for (unsigned row = 1; row < size.ws_row; row++) {
        draw_row(row, size.ws_col, take_line(&page));
    }
    size_t hidden_count = 0;
    for (; page.length > 0; hidden_count++) {
        (void)take_line(&page);
    }
    char longer[FOOTER_SIZE];
    snprintf(longer, sizeof longer, "%s  (%zu more line%s: see --once)", footer, hidden_count,
             hidden_count == 1 ? "" : "s");
    draw_row(size.ws_row, size.ws_col, bytes_of_text(hidden_count > 0 ? longer : footer));
    fflush(stdout);
}

static bool take_signal(struct screen *screen)
{
    struct signalfd_siginfo info;
    if (read(screen->signal_fd, &info, sizeof info) != sizeof info || info.ssi_signo == SIGWINCH) {
        return true;
    }
    raise((int)info.ssi_signo); // it stays pending while it is blocked
    if (info.ssi_signo != SIGTSTP) {
        return false;
    }
    sigset_t stop;
    sigemptyset(&stop);
    sigaddset(&stop, SIGTSTP);
    leave_screen(screen);
    pthread_sigmask(SIG_UNBLOCK, &stop, NULL);
    pthread_sigmask(SIG_BLOCK, &stop, NULL);
    enter_screen(screen);
    return true;
}

bool screen_wait(struct screen *screen, int wake_fd, int timeout_ms)
{
    struct pollfd fds[] = {{.fd = screen->signal_fd, .events = POLLIN},
                           {.fd = STDIN_FILENO, .events = POLLIN},
                           {.fd = wake_fd, .events = POLLIN}};
    if (poll(fds, sizeof fds / sizeof *fds, timeout_ms) < 0) {
        return errno == EINTR;
    }
    if (fds[0].revents) {
        return take_signal(screen);
    }
    char key;
    return !fds[1].revents || (read(STDIN_FILENO, &key, 1) == 1 && key != 'q');
}

// Returns how many bytes of the line go into one row: whole words if possible, else whole
// characters. No character is wider than its bytes.
static size_t fitting_length(struct bytes line, size_t width)
{
    if (line.length <= width) {
        return line.length;
    }
    const uint8_t *space = memrchr(line.data, ' ', width);
    if (space) {
        return (size_t)(space - line.data) + 1;
    }
    while (width > 1 && utf8_is_continuation(line.data[width])) {
        width--;
    }
    return width;
}

int screen_print_note(struct output *output, struct bytes text)
{
    const size_t columns = output->is_terminal ? window_size().ws_col : 0;
    const size_t width = columns >= COLUMNS_MIN ? columns - sizeof INDENT : SIZE_MAX;
    while (text.length > 0) {
        for (struct bytes line = take_line(&text); line.length > 0;) {
            const size_t length = fitting_length(line, width);
            if (output_text(output, INDENT) != 0 ||
                status_append_shown(&output->buffer, bytes_of(line.data, length), "") != 0 ||
                output_text(output, "\n") != 0) {
                return ERR_MEMORY;
            }
            line = bytes_of(line.data + length, line.length - length);
        }
    }
    return 0;
}
