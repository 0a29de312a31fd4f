// A real service over a store in memory, and one connection to it, for the fuzzers of front ends.
#pragma once

#include "proto/base/random.h"
#include "server/frontend/frontend.h"
#include "server/session/node_env.h"
#include "tests/disk/disk_memory.h"

struct fuzz_node {
    struct disk_medium *media[2];
    struct disk *disks[2];
    struct store *store;
    struct node *node;
    struct service *service;
    struct node_env env;
    struct instant now;
    struct random random;
    bool is_woken;

    struct frontend *frontend;
    size_t unsent_bytes_max; // the front end never offers more at once
    struct buffer unfed;
    size_t wanted; // of unfed, to go on
    struct buffer received;
    bool has_ended;
};

// With `has_cluster` the node is the only member of a cluster, so it has numbered events and
// durable subscriptions.
void fuzz_node_open(struct fuzz_node *node, const struct frontend_ops *ops, bool has_cluster);
void fuzz_node_close(struct fuzz_node *node);

// Drops the connection, and opens another one.
void fuzz_node_reconnect(struct fuzz_node *node);

// Sends bytes in pieces of `piece` bytes, or at once if that is 0, and receives the answers.
void fuzz_node_send(struct fuzz_node *node, struct bytes bytes, size_t piece);

void fuzz_node_pass_ms(struct fuzz_node *node, int64_t ms);
