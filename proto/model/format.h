// The format of a cluster says which kinds of data its members may store. It only rises: new
// clusters begin with the newest one, and others get it by `weir cluster upgrade`.
#pragma once

enum {
    FORMAT_FIRST = 1,    // versions 0.1.0 and 0.2.0 read only this format
    FORMAT_NUMBERED = 2, // numbered events; the highest that version 0.3.0 reads
    FORMAT_COMPACT = 3,  // removals whose size does not grow with the history
    FORMAT_TIMERS = 4,   // timers; subscriptions that are paused, limited, or match "any of"
    FORMAT_NEWEST = FORMAT_TIMERS,
};
