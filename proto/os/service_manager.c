#include "proto/os/service_manager.h"

#include <assert.h>
#include <ctype.h>
#include <errno.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

enum { MESSAGE_SIZE = 4096 }; // systemd ignores longer messages

static void send_message(const char *message, int flags)
{
    assert(message);
    const char *path = getenv("NOTIFY_SOCKET");
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    size_t length = path ? strlen(path) : 0;
    if (length == 0 || length >= sizeof address.sun_path || (path[0] != '/' && path[0] != '@')) {
        return;
    }
    memcpy(address.sun_path, path, length + 1);
    if (path[0] == '@') {
        address.sun_path[0] = '\0'; // the abstract namespace
    }
    int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return;
    }
    socklen_t address_size = (socklen_t)(offsetof(struct sockaddr_un, sun_path) + length);
    ssize_t sent;
    do {
        sent = sendto(fd, message, strlen(message), MSG_NOSIGNAL | flags,
                      (const struct sockaddr *)&address, address_size);
    } while (sent < 0 && errno == EINTR);
    close(fd);
}

void service_manager_notify(const char *format, ...)
{
    char message[MESSAGE_SIZE];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(message, sizeof message, format, arguments);
    va_end(arguments);
    send_message(message, 0);
}

void service_manager_try_notify(const char *message)
{
    send_message(message, MSG_DONTWAIT);
}

// Returns 0 if the text is not a number.
static uint64_t parse_number(const char *text)
{
    if (text == NULL || !isdigit((unsigned char)text[0])) {
        return 0;
    }
    char *end;
    uint64_t number = strtoull(text, &end, 10);
    return *end == '\0' && number != UINT64_MAX ? number : 0;
}

uint64_t service_manager_watchdog_us(void)
{
    const char *pid = getenv("WATCHDOG_PID");
    if (pid != NULL && parse_number(pid) != (uint64_t)getpid()) {
        return 0; // inherited from a parent that systemd watches
    }
    return parse_number(getenv("WATCHDOG_USEC"));
}
