// Compares the cache's answers about the newest event of a name with the same steps from the log.
#pragma once

struct machine;
struct store_port;

// Call after each turn. It checks one name now and then, and only with --loads.
void newest_observe_turn(struct machine *machine, struct store_port *port);
