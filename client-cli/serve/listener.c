// libmicrohttpd could open the socket too, but it neither resolves names nor returns an error.

#include "client-cli/serve/listener.h"

#include <errno.h>
#include <netdb.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

enum { OTHER_FILES = 32 };

static bool reserve_files(rlim_t count)
{
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) < 0) {
        return false;
    }
    limit.rlim_cur = limit.rlim_cur > count ? limit.rlim_cur : count;
    return setrlimit(RLIMIT_NOFILE, &limit) == 0;
}

// Returns the socket, or a negated errno.
static int listen_at(const struct addrinfo *address)
{
    const int on = 1;
    int fd = socket(address->ai_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd < 0) {
        return -errno;
    }
    if (setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) < 0 ||
        bind(fd, address->ai_addr, address->ai_addrlen) < 0 || listen(fd, SOMAXCONN) < 0) {
        int error = errno;
        close(fd);
        return -error;
    }
    return fd;
}

int listener_open(const struct parse_address *address, unsigned connections_max, int *fd_out,
                  struct reason *reason)
{
    if (!reserve_files(connections_max + OTHER_FILES)) {
        return reason_set(reason, ERR_LIMIT,
                          "cannot have %u open files: raise `ulimit -n', or lower --max-waiting",
                          connections_max + OTHER_FILES);
    }
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = AI_NUMERICSERV};
    struct addrinfo *found;
    int error = getaddrinfo(address->host, address->port, &hints, &found);
    if (error != 0) {
        return reason_set(reason, ERR_IO, "cannot resolve %s: %s; check --listen", address->host,
                          gai_strerror(error));
    }
    int fd = -EADDRNOTAVAIL;
    for (const struct addrinfo *at = found; at && fd < 0 && fd != -EADDRINUSE; at = at->ai_next) {
        fd = listen_at(at);
    }
    freeaddrinfo(found);
    if (fd < 0) {
        return reason_set(reason, ERR_IO,
                          "cannot listen on port %s of %s: %s; choose another --listen",
                          address->port, address->host, strerror(-fd));
    }
    *fd_out = fd;
    return 0;
}
