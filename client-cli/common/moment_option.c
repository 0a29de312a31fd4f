#include "client-cli/common/moment_option.h"

#include <time.h>

#include "proto/text/moment.h"

uint64_t moment_now_ms(void)
{
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
}

uint64_t moment_of_option(const char *text, const char *option, struct argp_state *state)
{
    uint64_t ms = 0;
    if (!moment_parse(text, moment_now_ms(), &ms)) {
        argp_error(state, "%s: '%s' is not a time: use " MOMENT_FORMS, option, text);
    }
    return ms;
}
