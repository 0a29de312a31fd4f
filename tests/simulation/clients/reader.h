// A client that asks: over one connection, to one machine after the other, many questions at a
// time, each with its own filter. Every request that reads is among them, with all its options.
#pragma once

#include "tests/simulation/harness/world.h"

struct reader;

struct reader *reader_new(struct world *world);
void reader_free(struct reader *reader);
void reader_start(struct reader *reader);
