// Reads the trimmed numbers of one namespace (proto/model/numbered/trimmed.h): its newest trim, and
// then its gaps in order, recent and stored alike. All of them are read as of one moment.
#pragma once

#include "proto/model/numbered/trimmed.h"
#include "storage/removal/gone_records.h"

// The removals of a namespace that are not the leader's trims.
struct other_removals {
    struct version_vector prefix; // all of the namespace's events up to here are gone
    bool leave_holes;             // some take single events, or those that have expired
};

// Zero-initialise it, and set the first four members.
struct trim_reader {
    struct store *store;
    struct bytes name;
    struct trimmed *trimmed;       // gets the newest trim; it must be empty
    struct other_removals *others; // gets the other removals; NULL if they do not matter
    struct event_id newest;        // the removal that `trimmed` is from
    uint64_t newest_serial;
    struct version_vector seals; // a copy of gone.seals
    bool may_lack_gaps;          // some removals have yet to arrive, or to take effect
    struct record_reader records;
    struct buffer unsettled; // the gaps of pending removals, and the recent ones after a seek
    bool is_sorted;          // `unsettled` is a list of gaps (gaps.h)
    struct gap settled;      // the last gap that was read from the disk; zeroed at their end
    uint64_t from;           // the next gap does not end before this number
};

// Fills `trimmed` and `others`. All functions return the errors of the log.
int trim_reader_open(struct trim_reader *reader) MUST_CHECK;
void trim_reader_close(struct trim_reader *reader); // also after a failure

// Selects the gaps that do not end before `number`, which must lie above the floor.
int trim_reader_seek(struct trim_reader *reader, uint64_t number) MUST_CHECK;

// Returns 0 and the next gap, RECORDS_END, or an error.
int trim_reader_next(struct trim_reader *reader, struct gap *gap_out) MUST_CHECK;
