// Votes, notes and jobs wait behind the chunks in flight, and so do the messages of all other links
// that share the line. A change of source also sends those chunks twice. So the window is what the
// link has delivered in the last one to two periods. It doubles with each round trip until the line
// is full, and then keeps the queue as long as those periods, however many links share it.
//
// A period is longer than a round trip, or a far member or a slow disk would shrink the window.
// Only a frame with few bytes ahead shows the round trip. So if a frame takes longer than the
// window can explain, the sender lets the line drain, and measures again. That time includes the
// queue of the other links, which would push each other up. So the period has a limit, unless the
// receiver's disk is slow.

#include "server/cluster/send_window.h"

#include <sys/param.h>

static int64_t period_ns(const struct send_window *window)
{
    const int64_t min_ns = duration_ms(SEND_WINDOW_PERIOD_MS_MIN).ns;
    const int64_t max_ns = MAX(2 * min_ns, window->round_trip_min.ns / 4 * 5);
    const int64_t ns = MAX(min_ns, window->round_trip.ns / 4 * 5);
    return window->is_receiver_slow ? ns : MIN(ns, max_ns);
}

static int64_t periods_passed(const struct send_window *window, struct instant now)
{
    return (now.ns - window->period_at.ns) / period_ns(window);
}

uint64_t send_window_bytes(const struct send_window *window, struct instant now)
{
    int64_t passed = periods_passed(window, now);
    uint64_t bytes = (passed < 2 ? window->delivered_bytes[0] : 0) +
                     (passed < 1 ? window->delivered_bytes[1] : 0);
    return window->is_draining ? SEND_WINDOW_BYTES_MIN : MAX(bytes, SEND_WINDOW_BYTES_MIN);
}

void send_window_note_sent(struct send_window *window, uint64_t bytes, struct instant now)
{
    if (window->probe_bytes == 0) {
        window->is_probe_first = window->in_flight_bytes < SEND_WINDOW_BYTES_MIN;
        window->is_draining = false;
        window->probe_at = now;
        window->probe_bytes = window->in_flight_bytes + bytes;
    }
    window->in_flight_bytes += bytes;
}

void send_window_note_credit(struct send_window *window, uint64_t bytes, struct instant now)
{
    bytes = MIN(bytes, window->in_flight_bytes);
    if (window->probe_bytes > 0 && bytes >= window->probe_bytes) {
        int64_t took_ns = now.ns - window->probe_at.ns;
        window->round_trip.ns = window->is_probe_first ? took_ns : window->round_trip.ns;
        if (window->round_trip_min.ns == 0 || took_ns < window->round_trip_min.ns) {
            window->round_trip_min.ns = MAX(took_ns, 1);
        }
        window->is_draining = took_ns > period_ns(window) / 2 * 5;
    }
    window->probe_bytes -= MIN(bytes, window->probe_bytes);
    window->in_flight_bytes -= bytes;

    int64_t passed = periods_passed(window, now);
    if (passed > 0) {
        window->delivered_bytes[1] = passed == 1 ? window->delivered_bytes[0] : 0;
        window->delivered_bytes[0] = 0;
        window->period_at.ns += passed * period_ns(window);
    }
    window->delivered_bytes[0] += bytes;
}
