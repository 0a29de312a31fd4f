// The removals for the copies that a READ_ERASED_COPIES has found.
#pragma once

#include "server/retention/event_writer.h"

// The step must have found a copy. An error, such as ERR_MEMORY, leaves the writer empty.
int erased_copies_add_removals(struct event_writer *writer, const struct read *read) MUST_CHECK;
