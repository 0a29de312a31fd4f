// Values that options of several commands take: numbers, moments and patterns. Each function ends
// the program with a usage error if the text is not valid. `option` is its name: "--in-flight".
#pragma once

#include <argp.h>
#include <stddef.h>
#include <stdint.h>

#include "proto/base/limits.h"

// The patterns of -n.
struct patterns {
    const char *texts[PATTERNS_MAX];
    size_t count;
};

// A number from `min` to `max`.
uint64_t option_number(const char *text, uint64_t min, uint64_t max, const char *option,
                       struct argp_state *state);

// A moment, in UTC milliseconds.
uint64_t moment_of_option(const char *text, const char *option, struct argp_state *state);

// The present moment, in UTC milliseconds.
uint64_t moment_now_ms(void);

// Adds a pattern, which is not copied. More than PATTERNS_MAX are a usage error too.
void patterns_add(struct patterns *patterns, const char *pattern, struct argp_state *state);
