// A client that keeps a view of the latest event of each namespace (`--latest`), and checks it
// against the history.
#pragma once

#include "tests/simulation/harness/world.h"

struct latest_reader *latest_reader_new(struct world *world);
void latest_reader_free(struct latest_reader *reader);
void latest_reader_start(struct latest_reader *reader);
void latest_reader_stop(struct latest_reader *reader);
