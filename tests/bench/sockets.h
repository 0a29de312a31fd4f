// What the small programs of the benchmarks share. Every failure ends the program.
#pragma once

#include <arpa/inet.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <time.h>
#include <unistd.h>

enum { PAYLOAD_BYTES = 100, EVENTS_MAX = 64, WAIT_MS = 10000 };

static inline void require(int holds, const char *failure)
{
    if (!holds) {
        fprintf(stderr, "%s\n", failure);
        exit(1);
    }
}

static inline double now_us(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (double)now.tv_sec * 1e6 + (double)now.tv_nsec / 1e3;
}

// Turns consecutive numbers into numbers that look random.
static inline unsigned scatter(long number)
{
    return (unsigned)((uint64_t)number * 0x9e3779b97f4a7c15U >> 32);
}

static inline struct sockaddr_in loopback_address(long port)
{
    return (struct sockaddr_in){
        .sin_family = AF_INET,
        .sin_port = htons((uint16_t)port),
        .sin_addr = {htonl(INADDR_LOOPBACK)},
    };
}

static inline int connect_to(long port)
{
    const struct sockaddr_in address = loopback_address(port);
    const int fd = socket(AF_INET, SOCK_STREAM, 0);
    require(connect(fd, (const struct sockaddr *)&address, sizeof address) == 0, "cannot connect");
    setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    return fd;
}

static inline void send_all(int fd, const void *data, size_t length)
{
    require(send(fd, data, length, MSG_NOSIGNAL) == (ssize_t)length, "cannot send");
}

// The poller reports `tag` when the socket can be read.
static inline void watch_socket(int poller, int fd, int tag)
{
    struct epoll_event event = {.events = EPOLLIN, .data.fd = tag};
    require(epoll_ctl(poller, EPOLL_CTL_ADD, fd, &event) == 0, "cannot poll");
}
