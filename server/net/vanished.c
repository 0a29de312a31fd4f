// While data is on its way the kernel sends no keep-alive probes, and gives up the data after a
// quarter of an hour. TCP_USER_TIMEOUT would make that shorter, but also end connections to
// machines that live and whose program has stopped reading: so the kernel is asked what it knows.
#include "server/net/vanished.h"

#include <linux/sockios.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

bool socket_is_vanished(int fd, uint32_t after_ms)
{
    struct tcp_info info = {0};
    socklen_t size = sizeof info;
    if (getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &size) != 0) {
        return false;
    }
    // One probe of a closed window may be on its way to a machine that lives.
    bool is_repeating = info.tcpi_retransmits > 0 || info.tcpi_probes > 1;
    return is_repeating && info.tcpi_last_ack_recv >= after_ms;
}

bool socket_has_unsent(int fd)
{
    struct tcp_info info = {0};
    socklen_t size = sizeof info;
    int unsent = 0;
    // The count survives a reset. The end of the stream counts as one byte.
    return ioctl(fd, SIOCOUTQNSD, &unsent) == 0 && unsent > 1 &&
           getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &size) == 0 && info.tcpi_state != TCP_CLOSE;
}

bool socket_has_unread(int fd)
{
    int unread = 0;
    return ioctl(fd, SIOCINQ, &unread) == 0 && unread > 0;
}

bool socket_has_input_ended(int fd)
{
    struct pollfd asked = {.fd = fd, .events = POLLRDHUP};
    return poll(&asked, 1, 0) == 1;
}

int64_t socket_round_trip_ns(int fd)
{
    struct tcp_info info = {0};
    socklen_t size = sizeof info;
    return getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &size) == 0 ? info.tcpi_rtt * INT64_C(1000)
                                                                    : 0;
}
