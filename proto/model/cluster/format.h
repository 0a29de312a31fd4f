// The format of a cluster says which kinds of data its members may store. It only rises. A node has
// at least the format of the last release, and reads the data of all lower ones. New clusters begin
// with the newest format, and others get it by `weir cluster upgrade`.
#pragma once

enum {
    FORMAT_FIRST = 1,    // of stored data that names no format
    FORMAT_RELEASED = 4, // the highest that the last release reads
    FORMAT_NEXT = FORMAT_RELEASED + 1,
    // The highest that this version reads. The first feature that needs FORMAT_NEXT raises it.
    FORMAT_NEWEST = FORMAT_NEXT,
    FORMAT_LOCAL_KEYS = 5,
    FORMAT_MQTT = 5,
    FORMAT_LOGINS = 5,
    FORMAT_DOTS = 5, // stored patterns may have a rule other than DOTS_SKIPPED (glob.h)
};
