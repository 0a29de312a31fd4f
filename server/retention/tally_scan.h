// Reads the tallies of a pattern or a name, step by step, for a caller that polls in each turn. No
// tally is older than a removal that the first loop has heard of.
#pragma once

#include "proto/base/instant.h"
#include "proto/base/list.h"
#include "server/retention/retention_read.h"

// Positive outcomes, also of the functions that run a scan.
enum {
    SCAN_WAITS = 1, // a read is in the store: call again in a later turn
    SCAN_END = 2,
};

// Zero-initialised and with `retention` set, it is idle.
struct tally_scan {
    struct retention *retention;
    struct retention_read reading;
    enum { SCAN_IDLE, SCAN_DUE, SCAN_IN_STORE, SCAN_RETURNED, SCAN_GIVING } state;
    struct version_vector *lower;
    size_t offset; // of the next tally
    bool is_stopped;
    struct instant deadline; // may be set after tally_scan_begin: the scan ends early then
    bool is_cut_short;       // the deadline has ended the last scan
    bool was_cut_short;      // the same, for any scan so far
    struct reason reason;    // of the last read that failed
    void (*abandoned)(struct tally_scan *scan); // if set, it is called when the read returns
};

// Begins a scan above `lower`, which it raises after each step, and which must outlive it. `upper`
// is copied. ERR_MEMORY.
int tally_scan_begin(struct tally_scan *scan, const struct filter_entry *names, bool tells_events,
                     struct version_vector *lower, const struct version_vector *upper) MUST_CHECK;

// The same for the events that a filter matches. It takes over the reference, also if it fails.
int tally_scan_begin_with(struct tally_scan *scan, struct filter *filter, bool tells_events,
                          struct version_vector *lower,
                          const struct version_vector *upper) MUST_CHECK;

// Gives the next tally, and its name if it has one. Returns 0, SCAN_WAITS, SCAN_END or an error.
// The caller must go on until the result is not 0. After an error the next call tries again.
int tally_scan_next(struct tally_scan *scan, struct tally *tally_out,
                    struct bytes *name_out) MUST_CHECK;

// The scan ends after the tallies of the current step.
void tally_scan_stop(struct tally_scan *scan);

// The scan ignores the actor's events above `last` from now on. ERR_MEMORY.
int tally_scan_stop_actor(struct tally_scan *scan, uint16_t actor, uint64_t last) MUST_CHECK;

// Makes it idle. It must not be in the store.
void tally_scan_end(struct tally_scan *scan);
