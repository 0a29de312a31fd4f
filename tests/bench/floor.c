// A server with nothing but the sockets and syncs of a durable write: floor PORT file|rocksdb
// ROUNDS [FOLLOWER...]. It answers each request of PAYLOAD_BYTES with as many bytes. `writers
// floor` is its client. It also knows the two commands of `blocked_readers`, for one reader.
//
// All requests that have arrived share their rounds. In a round, the server sends one request to
// each follower's port, stores the requests, and waits for one follower. It overwrites a part of
// the file "data" and syncs it, or makes one synced put into RocksDB. A follower is the same
// program without followers.
#define _GNU_SOURCE
#include <fcntl.h>
#include <glob.h>
#include <poll.h>
#include <rocksdb/c.h>
#include <string.h>

#include "tests/bench/sockets.h"

enum { FILE_BYTES = 16 << 20, BATCH_BYTES_MAX = 1 << 20, FOLLOWERS_MAX = 2 };

enum { PUT_OVERHEAD_BYTES = 40 }; // in RocksDB's write-ahead log

static const char XREAD_START[] = "*6\r\n";
static const char XADD_START[] = "*5\r\n";
static const char XREAD_REPLY[] = "+the end\r\n";
static const char XADD_REPLY[] = "$3\r\n1-1\r\n";

struct floor {
    int file;
    size_t offset;
    rocksdb_t *database; // NULL if the file is used
    rocksdb_writeoptions_t *synced;
    int blocked_reader; // the socket that waits in XREAD, or 0
    char *batch;
    int followers_count;
    struct pollfd followers[FOLLOWERS_MAX];
    long unanswered_bytes[FOLLOWERS_MAX];
};

// Overwriting needs no change of the file's metadata, so it has the cheapest sync.
static int fill_file(const char *path, const char *zeros)
{
    const int fd = open(path, O_WRONLY | O_CREAT, 0600);
    for (long offset = 0; offset < FILE_BYTES; offset += 4096) {
        require(pwrite(fd, zeros, 4096, offset) == 4096, "cannot write");
    }
    require(fsync(fd) == 0, "cannot sync");
    return fd;
}

// The write-ahead log is filled with zeros, as weir fills it (storage/disk/write_log_space.c).
static void open_database(struct floor *floor)
{
    rocksdb_options_t *options = rocksdb_options_create();
    rocksdb_options_set_create_if_missing(options, 1);
    char *error = NULL;
    floor->database = rocksdb_open(options, "database", &error);
    require(!error, error);
    floor->synced = rocksdb_writeoptions_create();
    rocksdb_writeoptions_set_sync(floor->synced, 1);
    glob_t logs;
    require(glob("database/*.log", 0, NULL, &logs) == 0, "RocksDB has no write-ahead log");
    floor->file = fill_file(logs.gl_pathv[0], floor->batch);
    globfree(&logs);
}

static void store_in_file(struct floor *floor, size_t length)
{
    floor->offset = floor->offset + length > FILE_BYTES ? 0 : floor->offset;
    require(pwrite(floor->file, floor->batch, length, (off_t)floor->offset) == (ssize_t)length,
            "cannot write");
    require(fdatasync(floor->file) == 0, "cannot sync");
    floor->offset += length;
}

static void store_in_database(struct floor *floor, size_t length)
{
    const uint64_t key = htobe64(floor->offset);
    char *error = NULL;
    rocksdb_put(floor->database, floor->synced, (const char *)&key, sizeof key, floor->batch,
                length, &error);
    require(!error, error);
    floor->offset += length + PUT_OVERHEAD_BYTES;
    require(floor->offset < FILE_BYTES, "the floor's write-ahead log is full: use fewer rounds");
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
    if (floor->database) {
        store_in_database(floor, length);
    } else {
        store_in_file(floor, length);
    }
    wait_for_a_follower(floor);
}

// Returns whether the request was a command of `blocked_readers`.
static int serve_command(struct floor *floor, int client, const char *request, size_t length)
{
    if (strncmp(request, XREAD_START, strlen(XREAD_START)) == 0) {
        floor->blocked_reader = client;
        return 1;
    }
    if (strncmp(request, XADD_START, strlen(XADD_START)) != 0) {
        return 0;
    }
    run_round(floor, length);
    if (floor->blocked_reader) {
        send_all(floor->blocked_reader, XREAD_REPLY, strlen(XREAD_REPLY));
        floor->blocked_reader = 0;
    }
    send_all(client, XADD_REPLY, strlen(XADD_REPLY));
    return 1;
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
        if (serve_command(floor, events[i].data.fd, floor->batch + total, (size_t)length)) {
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
    require(argc >= 4 && argc <= 4 + FOLLOWERS_MAX,
            "usage: floor PORT file|rocksdb ROUNDS [FOLLOWER...]");
    struct floor floor = {.batch = calloc(1, BATCH_BYTES_MAX), .followers_count = argc - 4};
    require(floor.batch != NULL, "out of memory");
    if (strcmp(argv[2], "rocksdb") == 0) {
        open_database(&floor);
    } else {
        floor.file = fill_file("data", floor.batch);
    }
    for (int i = 0; i < floor.followers_count; i++) {
        floor.followers[i].fd = connect_to(strtol(argv[4 + i], NULL, 10));
        floor.followers[i].events = POLLIN;
    }
    const long rounds = strtol(argv[3], NULL, 10);
    const int listener = listen_on(strtol(argv[1], NULL, 10));
    const int poller = epoll_create1(0);
    watch_socket(poller, listener, listener);
    for (;;) {
        serve(&floor, poller, listener, rounds);
    }
}
