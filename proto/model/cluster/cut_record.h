// The record by which a member asks its own log to end a strand earlier, from its next start on:
// what stands above is a branch of its own, and other members hold what belongs there.
#pragma once

#include "proto/base/bytes.h"

#define CUT_RECORD_KEY "cut/" // behind it the actor, 2 bytes
enum {
    CUT_RECORD_KEY_BYTES = sizeof CUT_RECORD_KEY - 1 + 2,
    CUT_RECORD_VALUE_BYTES = 8, // the counter with which the strand ends
};
