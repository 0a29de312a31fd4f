// The clean stop of a machine's process, as SIGTERM ends a server: what was accepted is finished,
// its clients are told, and the log is closed.
#pragma once

#include <stdbool.h>

struct machine;

// From now on it refuses what is new, and tells everybody.
void clean_stop_begin(struct machine *machine);

// Some time later. false: it is not idle yet, or stands still: try again.
bool clean_stop_end(struct machine *machine);

// Before clean_stop_begin, the server calls this every few milliseconds, for CLEAN_STOP_RESIGN_MS
// at most. Returns whether the node has handed over its lead and its groups.
enum { CLEAN_STOP_RESIGN_MS = 1500 };
bool clean_stop_resign(struct machine *machine);
