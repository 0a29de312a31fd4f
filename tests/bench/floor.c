// A server with nothing but the sockets and syncs of a durable write: floor PORT ROUNDS
// [FOLLOWER...]. It answers each request of PAYLOAD_BYTES with as many bytes. `writers floor` is
// its client.
//
// All requests that have arrived share their rounds. In a round, the server sends one request to
// each follower's port, overwrites a part of the file "data" and syncs it, and waits for one
// follower. A follower is the same program without followers.
#define _GNU_SOURCE
#include <fcntl.h>
#include <poll.h>

#include "tests/bench/sockets.h"

enum { FILE_BYTES = 16 << 20, BATCH_BYTES_MAX = 1 << 20, FOLLOWERS_MAX = 2 };

struct floor {
    int file;
    size_t offset;
    char *batch;
    int followers_count;
    struct pollfd followers[FOLLOWERS_MAX];
    long unanswered_bytes[FOLLOWERS_MAX];
};

// Overwriting needs no change of the file's metadata, so it has the cheapest sync.
static int open_file(const char *zeros)
{
    const int fd = open("data", O_WRONLY | O_CREAT | O_TRUNC, 0600);
    for (long offset = 0; offset < FILE_BYTES; offset += 4096) {
        require(pwrite(fd, zeros, 4096, offset) == 4096, "cannot write");
    }
    require(fsync(fd) == 0, "cannot sync");
    return fd;
}

static int listen_on(long port)
{
    const struct sockaddr_in address = loopback_address(port);
    const int fd = socket(AF_INET, SOCK_STREAM, 0);
    setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    require(bind(fd, (const struct sockaddr *)&address, sizeof address) == 0, "cannot bind");
    require(listen(fd, SOMAXCONN) == 0, "cannot listen");
    return fd;
}

static void wait_for_a_follower(struct floor *floor)
{
    for (int is_done = floor->followers_count == 0; !is_done;) {
        require(poll(floor->followers, (nfds_t)floor->followers_count, -1) > 0, "cannot poll");
        for (int i = 0; i < floor->followers_count; i++) {
            char answers[EVENTS_MAX * PAYLOAD_BYTES];
            if (floor->followers[i].revents) {
                const ssize_t length = recv(floor->followers[i].fd, answers, sizeof answers, 0);
                require(length > 0, "a follower has left");
                floor->unanswered_bytes[i] -= length;
                is_done |= floor->unanswered_bytes[i] == 0;
            }
        }
    }
}

static void run_round(struct floor *floor, size_t length)
{
    for (int i = 0; i < floor->followers_count; i++) {
        send_all(floor->followers[i].fd, floor->batch, PAYLOAD_BYTES);
        floor->unanswered_bytes[i] += PAYLOAD_BYTES;
    }
    floor->offset = floor->offset + length > FILE_BYTES ? 0 : floor->offset;
    require(pwrite(floor->file, floor->batch, length, (off_t)floor->offset) == (ssize_t)length,
            "cannot write");
    require(fdatasync(floor->file) == 0, "cannot sync");
    floor->offset += length;
    wait_for_a_follower(floor);
}

static void serve(struct floor *floor, int poller, int listener, long rounds)
{
    struct epoll_event events[EVENTS_MAX];
    size_t lengths[EVENTS_MAX] = {0};
    size_t total = 0;
    const int ready = epoll_wait(poller, events, EVENTS_MAX, -1);
    for (int i = 0; i < ready; i++) {
        if (events[i].data.fd == listener) {
            const int fd = accept(listener, NULL, NULL);
            watch_socket(poller, fd, fd);
            continue;
        }
        const ssize_t length =
            recv(events[i].data.fd, floor->batch + total, BATCH_BYTES_MAX / EVENTS_MAX, 0);
        if (length <= 0) {
            close(events[i].data.fd);
            continue;
        }
        lengths[i] = (size_t)length;
        total += (size_t)length;
    }
    for (long round = 0; total > 0 && round < rounds; round++) {
        run_round(floor, total);
    }
    for (int i = 0; i < ready; i++) {
        if (lengths[i] > 0) {
            send_all(events[i].data.fd, floor->batch, lengths[i]);
        }
    }
}

int main(int argc, char **argv)
{
    require(argc >= 3 && argc <= 3 + FOLLOWERS_MAX, "usage: floor PORT ROUNDS [FOLLOWER...]");
    struct floor floor = {.batch = calloc(1, BATCH_BYTES_MAX), .followers_count = argc - 3};
    require(floor.batch != NULL, "out of memory");
    floor.file = open_file(floor.batch);
    for (int i = 0; i < floor.followers_count; i++) {
        floor.followers[i].fd = connect_to(strtol(argv[3 + i], NULL, 10));
        floor.followers[i].events = POLLIN;
    }
    const long rounds = strtol(argv[2], NULL, 10);
    const int listener = listen_on(strtol(argv[1], NULL, 10));
    const int poller = epoll_create1(0);
    watch_socket(poller, listener, listener);
    for (;;) {
        serve(&floor, poller, listener, rounds);
    }
}
