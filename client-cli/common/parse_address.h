// The address of a node, as a person types it.
#pragma once

#include <stdbool.h>

// "host:port", "[::1]:port": whole, and a port from 1 to 65535.
struct parse_address {
    char host[256];
    char port[6];
};
bool parse_address(const char *text, struct parse_address *address_out);
