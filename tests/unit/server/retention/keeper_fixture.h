// A cluster whose tests set policies, produce events and look at the events that remain.
#pragma once

#include "proto/model/requests/reply.h"
#include "proto/model/requests/request.h"
#include "tests/unit/server/cluster_fixture.h"

#define HOUR_MS ((int64_t)3600 * 1000)
#define DAY_MS (24 * HOUR_MS)
#define YEAR_MS (365 * DAY_MS)

// Each event has this many bytes in the log if its name has two characters.
enum { KEPT_EVENT_BYTES = 100 };

extern struct cluster_fixture cluster;

// Opens the nodes, and waits until they are members and know each other's clocks.
void keeper_cluster_open(unsigned nodes);
void keeper_cluster_close(void);
// Also after cluster_node_close.
void keeper_node_open(unsigned index);

struct retention_answer {
    uint32_t error;
    struct removal_count count;
    unsigned unreached; // how many members a removal names
    char text[REASON_LENGTH_MAX + 1];
    char globs[2048]; // of a list, each followed by a space
};

// Submits the request, and lets time pass until it is answered.
struct retention_answer ask(unsigned index, struct request request);
struct retention_answer ask_retention(unsigned index, enum retention_request_kind which,
                                      const char *glob, struct policy limits, bool is_dry_run);
void set_policy(unsigned index, const char *glob, struct policy limits);
void remove_event(unsigned index, struct event_id id);
void remove_namespace(unsigned index, const char *name);

// Produces `each` events for each of `names` namespaces, in turns. With more than one namespace,
// the name is a prefix, and their numbers follow it.
void produce_to(unsigned index, const char *name, unsigned names, unsigned each);

struct remains {
    uint64_t count;
    struct event_id oldest;
    struct event_id newest;
};

// Returns the matching events that a reader at this node gets.
struct remains remains_of(unsigned index, const char *pattern);
uint64_t count_of(unsigned index, const char *pattern);
uint64_t removals_of(unsigned index); // the serial number of its newest removal

bool has_clock_alarm(unsigned index);
// Moves the time of a cluster without links in one step.
void skip_ms(int64_t ms);
