// Values that options of several commands take: numbers, moments and patterns. Each function ends
// the program with a usage error if the text is not valid. `option` is its name: "--in-flight".
#pragma once

#include <argp.h>
#include <stddef.h>
#include <stdint.h>

#include "client/weir.h"
#include "proto/base/limits.h"

// A paragraph for --help.
#define PATTERNS_HELP                                                                              \
    "In a pattern, * matches within one part of a name, and ** matches any number of parts. "      \
    "Wildcards skip a part that begins with a dot: '/files/**' does not match /files/.env, but "   \
    "'/files/.*' does. '**' alone matches every name outside /$weir."

// The patterns of -n.
struct patterns {
    const char *texts[PATTERNS_MAX];
    size_t count;
};

// The attributes of --attr, for new events.
struct attribute_options {
    struct weir_attribute list[ATTRIBUTES_MAX];
    size_t count;
};

// Adds KEY=VALUE, which is not copied.
void attribute_options_add(struct attribute_options *attributes, const char *text,
                           struct argp_state *state);

// Returns `text` if it is a namespace to which users may produce.
const char *option_namespace(const char *text, const char *option, struct argp_state *state);

// Returns the value of --encoding, if a text decoder takes it.
const char *option_encoding(const char *name, struct argp_state *state);

// An event id.
struct weir_id option_id(const char *text, const char *option, struct argp_state *state);

// A duration from `min_ms` to INT32_MAX milliseconds.
uint64_t option_duration_ms(const char *text, uint64_t min_ms, const char *option,
                            struct argp_state *state);

// A number from `min` to `max`.
uint64_t option_number(const char *text, uint64_t min, uint64_t max, const char *option,
                       struct argp_state *state);

// A moment, in UTC milliseconds.
uint64_t moment_of_option(const char *text, const char *option, struct argp_state *state);

// The present moment, in UTC milliseconds.
uint64_t moment_now_ms(void);

// Adds a pattern, which is not copied. More than PATTERNS_MAX are a usage error too.
void patterns_add(struct patterns *patterns, const char *pattern, struct argp_state *state);
