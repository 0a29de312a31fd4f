// The state of a node and of its cluster as JSON, for the command line and HTTP.
//
// The functions write parts of an object. Callers add the cursor, whose form differs, and loop over
// members and alarms, which the command line gets from libweir and HTTP from the reply.
#pragma once

#include "proto/model/cluster/cluster_row.h"
#include "proto/model/requests/reply.h"
#include "proto/text/json_writer.h"

// Opens the object of a node, and writes its version, uptime and identity.
void status_json_open_node(struct json_writer *to, const struct reply_status *status);

// Continues that object with the numbers that administrators see.
void status_json_write_numbers(struct json_writer *to, const struct reply_status *status);

// Opens the object of a cluster, and writes all keys but `members` and `alarms`.
void status_json_open_cluster(struct json_writer *to, const struct reply_cluster *cluster);

// Each writes one element of `members` or `alarms`.
void status_json_write_member(struct json_writer *to, const struct cluster_row *row,
                              const struct bytes *alarms); // lines; NULL: they are not known
void status_json_write_alarm(struct json_writer *to, struct bytes code, struct bytes text);

// The services that can be unavailable at a node. JSON and metrics use their names.
enum status_service {
    SERVICE_PLAIN_PRODUCE,
    SERVICE_NUMBERED_PRODUCE,
    SERVICE_LINEARIZABLE_READ,
    SERVICES_COUNT,
};
const char *status_service_name(enum status_service service);
bool status_is_unavailable(const struct reply_cluster *cluster, enum status_service service);

// Values that the text for people shows too. A value of a later version is "unknown".
const char *status_state_name(uint8_t state);
const char *status_verdict_name(uint8_t verdict, bool is_self);
double status_copies_per_event(uint64_t applied, uint64_t duplicate);
