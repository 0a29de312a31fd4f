// Values are checked as they are read, so a mistake is reported before the command connects.

#include "client-cli/common/option_values.h"

#include <inttypes.h>
#include <time.h>

#include "client/weir.h"
#include "proto/text/moment.h"
#include "proto/text/parse.h"

uint64_t option_number(const char *text, uint64_t min, uint64_t max, const char *option,
                       struct argp_state *state)
{
    uint64_t value = min;
    if (!parse_number(text, min, max, &value)) {
        argp_error(state, "%s: '%s' is not a number from %" PRIu64 " to %" PRIu64, option, text,
                   min, max);
    }
    return value;
}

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

void patterns_add(struct patterns *patterns, const char *pattern, struct argp_state *state)
{
    struct weir_reason reason;
    if (weir_pattern_check(pattern, &reason) != 0) {
        argp_error(state, "'%s' is not a pattern: %s", pattern, reason.text);
        return;
    }
    if (patterns->count == PATTERNS_MAX) {
        argp_error(state, "too many patterns: at most %d", PATTERNS_MAX);
        return;
    }
    patterns->texts[patterns->count++] = pattern;
}
