#include "replication/link_pace.h"

enum {
    PERIOD_MS_MIN = 100, // a fast link catches up sooner, and stays unmeasured
    FRAME_MS_MAX = 1000, // even a fast link may need this long for one large frame
};

void link_pace_deinit(struct link_pace *pace)
{
    version_vector_deinit(&pace->aging);
    version_vector_deinit(&pace->due);
}

void link_pace_age(struct link_pace *pace, const struct version_vector *held)
{
    const struct version_vector spare = pace->due;
    pace->due = pace->aging;
    pace->aging = spare;
    (void)!version_vector_copy(&pace->aging, held);
}

bool link_pace_measure(struct link_pace *pace, struct late_period *period, struct instant now)
{
    if (period->since.ns == 0) {
        *period = (struct late_period){.since = now, .bytes = pace->bytes};
    }
    uint64_t ms = (uint64_t)((now.ns - period->since.ns) / duration_ms(1).ns);
    if (ms < PERIOD_MS_MIN) {
        return false;
    }
    if (pace->bytes > period->bytes || ms >= FRAME_MS_MAX) {
        pace->rate = (pace->bytes - period->bytes) * 1000 / ms;
        pace->measured_at = now;
    }
    return true;
}

uint64_t link_pace_rate(const struct link_pace *pace, struct instant now, struct duration memory)
{
    bool is_known =
        pace->measured_at.ns != 0 && !instant_reached(instant_add(pace->measured_at, memory), now);
    return is_known ? pace->rate : PACE_UNKNOWN;
}
