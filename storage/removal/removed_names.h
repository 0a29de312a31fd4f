// Asks the names of the newest removals whether a namespace may have lost events. Any thread.
#pragma once

#include "proto/base/bytes.h"

struct gone;

// Returns false if no removal or loss above the serial `after`, and up to `newest`, concerns the
// name. It does not read the disk, so it may return true needlessly.
bool gone_may_concern_name(struct gone *gone, struct bytes name, uint64_t after, uint64_t newest);
