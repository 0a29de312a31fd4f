// Finds a namespace's version and the event with a given number, in one read of the index's rows.
// Reads by number continue at that event's id.
#pragma once

#include "storage/row_lookup.h"

struct read;
struct service;

#define TEXT_NUMBER_NEEDS_NAME                                                                     \
    "each namespace has its own numbers: ask for exactly one namespace, without wildcards"

struct number_lookup {
    struct row_lookup rows[2];
};

// False if this node certainly holds no numbered event.
bool service_may_hold_numbers(const struct service *service);

// Makes `read` the read that answers `lookup`, for everything that the service holds now. `lookup`
// and `name` must stay until the read is back. The service's vector then includes the answers.
void number_lookup_prepare(struct number_lookup *lookup, struct read *read,
                           const struct service *service, struct bytes name, uint64_t number);

// The answers, after the read has succeeded. The id is none if the number is above the version; if
// its event was given up as lost, the id is that of the next numbered event.
uint64_t number_lookup_version(const struct number_lookup *lookup);
struct event_id number_lookup_id(const struct number_lookup *lookup);
struct event_id number_lookup_last_id(const struct number_lookup *lookup); // none at version 0
