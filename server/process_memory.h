// The memory of this process, as the system counts it.
#pragma once

#include <stdint.h>

// Returns 0 if the system does not tell. Any thread.
uint64_t process_resident_bytes(void);

// Returns the allocator's free pages to the system, if the process has more than `budget_bytes`.
// Threads that allocate may wait for a moment.
void process_release_memory(uint64_t budget_bytes);
