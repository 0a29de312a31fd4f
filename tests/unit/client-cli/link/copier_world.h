// A model of two clusters, against which three processes run one link. They crash and lose
// connections, and their requests arrive late or never.
#pragma once

#include "client-cli/link/copier.h"

enum {
    SCHEDULES = 2000,
    TURNS = 600,
    TURNS_TO_FINISH = 100000,
    PROCESSES = 3,
    ACTORS = 2,
    EVENTS_MAX = 40, // of each actor
    MISFIT_EVERY = 13,
    PRODUCE_EVENTS = 4, // if the source has safe points
    REQUESTS_MAX = 8,
    TEXT_SIZE = 512,
};

struct process {
    struct copier copier;
    uint64_t read[ACTORS]; // its subscription's cursor
    uint64_t awaited;      // the serial of its request; 0: none
    bool is_dense;         // its subscription gets every safe point
};

struct request {
    uint64_t serial; // 0: the slot is free
    uint64_t version;
    char position[TEXT_SIZE];
    struct weir_id copies[ACTORS * EVENTS_MAX];
    size_t copies_count;
    uint32_t misfit_part; // 0: none
};

struct world {
    uint64_t seed;
    bool has_long_produces; // of PRODUCE_EVENTS events; otherwise each event is a produce
    bool waits_at_misfits;
    bool is_target_remote;
    bool cuts_reads; // a subscription may end after any event
    struct random random;
    struct instant now;
    struct process processes[PROCESSES];
    struct request requests[REQUESTS_MAX];
    uint64_t serial;
    uint64_t produced[ACTORS];
    uint64_t copied[ACTORS];
    uint64_t version;
    char position[TEXT_SIZE];
};

// Fails the test unless the condition holds, and names the seed.
void world_require(const struct world *world, bool condition, const char *what);

// Initialises the process's copier, which the caller deinitialises.
void world_start(struct world *world, struct process *process);

void world_format_cursor(const uint64_t counters[ACTORS], char out[TEXT_SIZE]);

// Sends the process's transaction, unless it awaits an answer, or a random slot is taken.
void world_send_request(struct world *world, struct process *process);

// The target stores or refuses the request, and answers if its sender still waits.
void world_deliver(struct world *world, struct request *request);

// These return the outcome of the copier, or ERR_INVALID if it has stopped.
int world_move_bookmark(struct world *world, struct copier *copier);
int world_step(struct world *world, struct process *process);

// Runs SCHEDULES worlds with faults, each until its link has finished.
void world_run_schedules(bool has_long_produces, bool waits_at_misfits);
