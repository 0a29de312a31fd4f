// Decides by their numbers whether a subscription with a lowest number has really lost events.
#pragma once

#include "proto/model/numbered/number_range.h"
#include "proto/model/removal/accounted.h"
#include "storage/store.h"

struct number_check;
struct subscription;

// Zero-initialised for a new subscription.
struct subscription_numbers {
    uint64_t passed; // the numbers up to this one are delivered, told or before the start
    bool is_exact;   // `passed` is known to be the last such number
    // The store's unresolved reports of removals, merged. Empty names mean that no report is open.
    struct gone_report doubt;
    struct version_vector sound; // since the last report, no untold gap was found up to here
    struct number_range told;    // the last notice's numbers
    bool is_told_partly;         // some of them remain
    struct number_range missing; // for the notice in `read.gone`, as in struct gone_notice
    // What the last look at the end of the namespace has found. It is valid during a doubt.
    struct {
        bool is_known;
        bool is_exact;      // the subscription has not passed a higher number
        uint64_t number;    // the highest one
        struct event_id id; // of the node's last numbered event, or none
    } tail;
    struct number_check *check; // NULL unless a check has the subscription's read
};

void subscription_numbers_deinit(struct subscription_numbers *numbers);

// Remembers the last number of a delivery.
void subscription_note_numbers(struct subscription *subscription, const struct block *block);

// For a start above the node's version. A node that catches up may have holes in place of later
// numbers, which no read will report. So the first event that arrives is checked. ERR_MEMORY.
int subscription_doubt_version(struct subscription *subscription) MUST_CHECK;

// Returns what the next read must know to go on with an open doubt. It may be empty.
struct open_tail subscription_open_tail(const struct subscription *subscription);

// For a start at a cursor. Opens the doubt again if `tail` belongs to that cursor. ERR_MEMORY.
int subscription_resume_tail(struct subscription *subscription,
                             const struct open_tail *tail) MUST_CHECK;

// Takes over the report of the read that is back, if the numbers can settle it. Otherwise the
// report stays in the read.
void subscription_doubt_report(struct subscription *subscription);

// Whether new events must come by a read, so that they are checked.
static inline bool subscription_numbers_are_in_doubt(const struct subscription_numbers *numbers)
{
    return numbers->doubt.names.length > 0;
}

enum numbers_outcome {
    NUMBERS_SOUND = 0,   // no untold number is missing, and the subscription has its read back
    NUMBERS_READ = 1,    // the check has prepared the subscription's read: submit it
    NUMBERS_MISSING = 2, // the subscription has its read back, with a notice as its report
};

// Checks the numbers that the read which is back would pass: those of a step, or the whole replay
// while the subscription starts. Returns an enum numbers_outcome or ERR_MEMORY.
int subscription_check_numbers(struct subscription *subscription) MUST_CHECK;

// Takes a read of the check that has succeeded. The results are the same.
int subscription_continue_check(struct subscription *subscription) MUST_CHECK;
