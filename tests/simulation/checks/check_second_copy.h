// Judges the answers to produces that name no number of replicas: which of them have two copies,
// and how long they wait for the second.
#pragma once

#include <stddef.h>

#include "proto/model/requests/reply.h"
#include "tests/simulation/harness/network.h"

struct world;

// Zero-initialised is empty.
struct second_copy_book {
    size_t largest_bytes; // of the events of any produce
    struct {
        int64_t stored_ns;
        int64_t answered_ns;
    } one_copy[HOSTS_WITH_PATHS_MAX]; // each machine's first such answer since it heard another
};

struct default_answer {
    uint32_t produce;
    unsigned machine;
    int64_t sent_ns;
    bool has_remarks; // HTTP tells only the number of nodes
    const struct reply_produced *told;
};

void second_copy_note_sent(struct world *world, size_t events_bytes);
void second_copy_check(struct world *world, const struct default_answer *answer);
