// The table of settings: each one's names, kind, limits and default, and its place in the config.
#pragma once

#include <stddef.h>

#include "server/config/config.h"

enum kind {
    KIND_TEXT,
    KIND_NUMBER,
    KIND_TIME, // written with a unit, kept in milliseconds
    KIND_CHOICE,
    KIND_ADDRESS,
    KIND_LIST,
    KIND_LOG_PARTS,
};

struct setting {
    const char *name;
    const char *environment;
    const char *flag;
    const char *initial; // NULL: a list that starts empty
    const char *const *choices;
    uint64_t min; // of a number; of a text: bytes
    uint64_t max; // likewise; of a list: elements
    size_t offset;
    size_t count_offset; // of a list
    enum kind kind;
    bool may_be_auto;
};

enum { CONFIG_LEVELS_COUNT = 5 };

extern const struct setting CONFIG_SETTINGS[CONFIG_KEYS];

// Both lists end with NULL.
extern const char *const CONFIG_LEVELS[CONFIG_LEVELS_COUNT + 1];
extern const char *const CONFIG_TRUTHS[]; // alternately false and true
