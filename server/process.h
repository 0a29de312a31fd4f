// The process that a node runs in.
#pragma once

// Opens /dev/null in place of a closed standard input, output or error. Otherwise a data file could
// get that number, and printed text would damage it.
void process_fill_standard_files(void);

// The cores that this thread may run on; at least 1.
unsigned process_count_cores(void);
