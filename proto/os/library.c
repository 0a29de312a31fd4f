// A library is never unloaded, because it may have threads and handlers for exit.

#include "proto/os/library.h"

#include <assert.h>
#include <dlfcn.h>
#include <string.h>

int library_load(const char *file, const char *package, const struct library_symbol *symbols,
                 struct reason *reason)
{
    assert(file && package && symbols);
    void *library = dlopen(file, RTLD_NOW | RTLD_LOCAL);
    if (!library) {
        return reason_set(
            reason, ERR_UNSUPPORTED,
            "%s cannot be loaded: %s. Install or update it (on Debian: apt install %s)", file,
            dlerror(), package);
    }
    for (const struct library_symbol *symbol = symbols; symbol->name; symbol++) {
        void *address = dlsym(library, symbol->name);
        if (!address) {
            return reason_set(reason, ERR_UNSUPPORTED,
                              "%s lacks %s: install a newer version (on Debian: apt install %s)",
                              file, symbol->name, package);
        }
        memcpy(symbol->pointer, &address, sizeof address);
    }
    return 0;
}

bool library_shares(const char *file, const char *name)
{
    void *library = dlopen(file, RTLD_NOW | RTLD_NOLOAD);
    assert(library);
    // With a handle, dlsym searches only that library and those that it needs.
    const void *address = dlsym(library, name);
    (void)dlclose(library);
    return address && address == dlsym(RTLD_DEFAULT, name);
}
