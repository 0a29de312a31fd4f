// Times with a unit, as settings and flags have them.
#include <stdlib.h>
#include <string.h>

#include "server/config/config.h"

int config_parse_time(const char *text, uint64_t *ms_out, struct reason *reason)
{
    size_t digits = strspn(text, "0123456789");
    const char *name = text + digits;
    uint64_t unit = strcmp(name, "ms") == 0  ? 1
                    : strcmp(name, "s") == 0 ? 1000
                    : strcmp(name, "m") == 0 ? 60000
                                             : 0;
    if (digits == 0 || digits > 9 || unit == 0) {
        return reason_set(reason, ERR_INVALID,
                          "'%.40s' is not a time; use for example 500ms, 5s or 2m", text);
    }
    *ms_out = strtoull(text, NULL, 10) * unit;
    return 0;
}
