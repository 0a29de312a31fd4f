// The line is rewritten in place, five times a second, and removed at the end.

#include "client-cli/common/progress.h"

#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

#include "client-cli/common/status_text.h"

void progress_init(struct progress *progress, bool would_disturb, struct instant now)
{
    *progress = (struct progress){
        .is_wanted = !would_disturb && isatty(STDERR_FILENO),
        .noun = "events",
        .started = now,
        .next = instant_add(now, duration_ms(1000)),
    };
}

void progress_init_bytes(struct progress *progress, const char *verb, uint64_t expected,
                         bool would_disturb, struct instant now)
{
    progress_init(progress, would_disturb, now);
    progress->verb = verb;
    progress->expected = expected;
}

void progress_init_count(struct progress *progress, const char *noun, struct instant now)
{
    progress_init(progress, false, now);
    progress->noun = noun;
}

static void print_bytes(const struct progress *progress, uint64_t bytes, double seconds)
{
    char text[BYTES_TEXT_SIZE];
    bytes_format(bytes, text);
    fprintf(stderr, "\r\033[K%s", text);
    if (progress->expected > 0) {
        bytes_format(progress->expected, text);
        fprintf(stderr, " of %s", text);
    }
    bytes_format((uint64_t)((double)bytes / seconds), text);
    fprintf(stderr, " %s, %s per second, %.0f s", progress->verb, text, seconds);
}

static void print_events(const struct progress *progress, uint64_t events, double seconds)
{
    fprintf(stderr, "\r\033[K%" PRIu64, events);
    if (progress->expected > 0) {
        fprintf(stderr, " of %" PRIu64, progress->expected);
    }
    fprintf(stderr, " %s, %.0f per second, %.0f s", progress->noun, (double)events / seconds,
            seconds);
}

void progress_update(struct progress *progress, uint64_t events, struct instant now)
{
    if (!progress->is_wanted || !instant_reached(progress->next, now)) {
        return;
    }
    double seconds = (double)(now.ns - progress->started.ns) / 1e9;
    if (progress->verb != NULL) {
        print_bytes(progress, events, seconds);
    } else {
        print_events(progress, events, seconds);
    }
    fflush(stderr);
    progress->is_visible = true;
    progress->next = instant_add(now, duration_ms(200));
}

void progress_clear(struct progress *progress)
{
    if (progress->is_visible) {
        fputs("\r\033[K", stderr);
        fflush(stderr);
        progress->is_visible = false;
    }
}
