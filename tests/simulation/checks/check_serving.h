// Checks that the nodes serve MQTT devices: during the faults, and after them.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "proto/base/instant.h"

struct device_connection;
struct world;

// Call it before an answer is taken, and from time to time.
void serving_check_wait(const struct device_connection *connection);
// The node has refused a request. `what` stands between the node and the device in the violation.
void serving_check_refusal(const struct device_connection *connection, const char *what);
// The node has closed the connection.
void serving_check_end(const struct device_connection *connection);
// The node has accepted or delivered a message of this topic at that instant.
void serving_check_right(const struct device_connection *connection, uint8_t topic, bool is_write,
                         struct instant at);

// After devices_stop and healing: lets time pass until each device has all that it is owed, and
// judges the retained values and the wills. Returns false after a violation.
bool serving_come_to_rest(struct world *world);
