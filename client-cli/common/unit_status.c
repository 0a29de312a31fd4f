// The protocol of sd_notify(3) is one datagram, so the command line needs no libsystemd.

#include "client-cli/common/unit_status.h"

#include <assert.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

static void notify(const char *line)
{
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
    int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd < 0) {
        return;
    }
    (void)sendto(fd, line, strlen(line), MSG_NOSIGNAL, (const struct sockaddr *)&address,
                 (socklen_t)(offsetof(struct sockaddr_un, sun_path) + length));
    close(fd);
}

void unit_status_set(struct unit_status *status, size_t part, const char *reason)
{
    assert(part < UNIT_STATUS_PARTS && !strchr(reason, '\n'));
    char line[sizeof "STATUS=following; " + sizeof status->reasons];
    pthread_mutex_lock(&status->mutex);
    snprintf(status->reasons[part], sizeof status->reasons[part], "%s", reason);
    const char *first = status->reasons[0];
    const char *second = status->reasons[1];
    snprintf(line, sizeof line, "STATUS=%s%s%s%s", first[0] || second[0] ? "stuck: " : "following",
             first, first[0] && second[0] ? "; " : "", second);
    notify(line);
    pthread_mutex_unlock(&status->mutex);
}
