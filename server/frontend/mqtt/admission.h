// From CONNECT to CONNACK: finds the client's session, and takes it over.
#pragma once

#include "server/frontend/mqtt/device.h"

// Returns the length of the largest packet that the node takes.
uint32_t admission_packet_bytes_max(const struct service *service);

// Sets a new device up for this CONNECT, or closes it.
void admission_take_connect(struct device *device, const struct packet_connect *connect,
                            const char *address);

// Whether the held records show an open connection whose will or progress matters.
bool admission_expects_ending(const struct device *device);

// The session's records are held. Decides what continues, and writes the first record.
void admission_register(struct device *device);

// Sends CONNACK, and begins to deliver.
void admission_welcome(struct device *device);
