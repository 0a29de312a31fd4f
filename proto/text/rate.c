// The period is a duration of parse.h, whose number may be left out if it is 1.

#include "proto/text/rate.h"

#include <inttypes.h>
#include <stdio.h>

#include "proto/model/subscriptions/subscription_definition.h"
#include "proto/text/parse.h"

bool rate_parse(struct bytes text, struct rate *rate_out)
{
    char copy[sizeof(struct rate_text)] = "";
    if (bytes_equal(text, bytes_of_text("none"))) {
        *rate_out = (struct rate){0};
        return true;
    }
    if (text.length == 0 || text.length >= sizeof copy || memchr(text.data, '\0', text.length)) {
        return false;
    }
    memcpy(copy, text.data, text.length);
    char *slash = strchr(copy, '/');
    if (!slash) {
        return false;
    }
    uint64_t events;
    uint64_t period_ms;
    *slash = '\0';
    if (!parse_number(copy, 1, RATE_EVENTS_MAX, &events)) {
        return false;
    }
    *slash = '1';
    bool has_number = slash[1] >= '0' && slash[1] <= '9';
    if (!parse_duration_ms(slash + has_number, &period_ms) || period_ms == 0 ||
        period_ms > RATE_PERIOD_MS_MAX) {
        return false;
    }
    *rate_out = (struct rate){(uint32_t)events, (uint32_t)period_ms};
    return true;
}

struct rate_text rate_format(struct rate rate)
{
    static const struct {
        uint32_t ms;
        char name[3];
    } UNITS[] = {{86400000, "d"}, {3600000, "h"}, {60000, "m"}, {1000, "s"}, {1, "ms"}};
    struct rate_text out = {"none"};
    size_t unit = 0;
    while (rate.period_ms % UNITS[unit].ms != 0) {
        unit++;
    }
    if (rate.events > 0) {
        snprintf(out.text, sizeof out.text, "%" PRIu32 "/%" PRIu32 "%.2s", rate.events,
                 rate.period_ms / UNITS[unit].ms, UNITS[unit].name);
    }
    return out;
}
