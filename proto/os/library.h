// Loads a shared library on first use, so that a program needs it only for that purpose.
//
//     #define FUNCTIONS(X) X(sqlite3_open_v2) X(sqlite3_close)
//     static struct { FUNCTIONS(LIBRARY_POINTER) } api;
//     #define SYMBOL(name) {#name, &api.name},
//     static const struct library_symbol symbols[] = {FUNCTIONS(SYMBOL){0}};
#pragma once

#include <stdbool.h>

#include "proto/base/err.h"

#define LIBRARY_POINTER(name) __typeof__(name) *(name);

struct library_symbol {
    const char *name; // NULL ends the list
    void *pointer;    // the address of the function pointer to fill
};

// Loads `file` ("libpq.so.5") for good. May be repeated. ERR_UNSUPPORTED with a reason that names
// the loader's error and the Debian `package`, if the library or a symbol is missing.
int library_load(const char *file, const char *package, const struct library_symbol *symbols,
                 struct reason *reason) MUST_CHECK;

// Whether the loaded library `file` gets the function `name` from the same library as this program.
bool library_shares(const char *file, const char *name);
