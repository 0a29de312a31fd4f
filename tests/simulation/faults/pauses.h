// A published schedule by which other systems lost what they had acknowledged: two nodes are
// paused, the power of a third is cut, the two are woken, the others are paused in turn; in between
// a member leaves. Or the power of two is cut at once, when a produce may be on these two alone.
// check_reading.c judges what is left.
#pragma once

#include "tests/simulation/harness/world.h"

struct pauses;

struct pauses *pauses_new(struct world *world);
void pauses_free(struct pauses *pauses);
void pauses_start(struct pauses *pauses);
void pauses_end(struct pauses *pauses); // a member that leaves may be about to
