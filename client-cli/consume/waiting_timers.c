// A node cannot count timers, so they are listed. A list takes one pattern, and patterns may
// overlap. So with several patterns, all timers are listed and matched here.

#include "client-cli/consume/waiting_timers.h"

#include <inttypes.h>

#include "client-cli/common/dots.h"
#include "client-cli/common/views.h"
#include "client-cli/consume/globs.h"

enum { PAGES_MAX = 100, PAGE_TIMEOUT_MS = 5000 }; // a warning must not delay an export for long

// Sets `from` for the next page. Returns false after the last page, or after a failure.
static bool count_page(struct weir *weir, const char *pattern, const struct globs *globs,
                       struct buffer *from, struct waiting_timers *timers)
{
    const struct weir_result *page;
    const struct weir_timer *timer;
    struct weir_bytes next;
    uint64_t ticket;
    if (weir_timers_list(weir, pattern, bytes_to(buffer_bytes(from)), NULL, &ticket) != 0 ||
        weir_wait_result(weir, ticket, PAGE_TIMEOUT_MS, &page) != 0 || page->err != 0) {
        return false;
    }
    while (weir_result_timer(page, &timer) == 0) {
        timers->count += globs_select(globs, bytes_from(timer->event->name));
    }
    buffer_clear(from);
    timers->has_more = weir_result_timers_next(page, &next) == 0;
    return timers->has_more && buffer_append(from, bytes_from(next)) == 0;
}

struct waiting_timers waiting_timers_count(struct weir *weir, const struct patterns *patterns)
{
    struct waiting_timers timers = {0};
    struct globs globs = {.dots = dots_of_client(weir)};
    struct reason ignored;
    bool goes_on = true;
    for (size_t i = 0; goes_on && i < patterns->count; i++) {
        goes_on = globs_add(&globs, patterns->texts[i], &ignored) == 0;
    }
    const char *pattern = patterns->count == 1 ? patterns->texts[0] : NULL;
    struct buffer from = {0};
    for (int pages = 0; goes_on && pages < PAGES_MAX; pages++) {
        goes_on = count_page(weir, pattern, &globs, &from, &timers);
    }
    buffer_deinit(&from);
    globs_deinit(&globs);
    return timers;
}

void waiting_timers_warn(const struct cli *cli, struct waiting_timers timers)
{
    if (timers.count > 0) {
        cli_remark(cli,
                   "warning: %s%" PRIu64 " waiting timer%s not exported. To move timers to another "
                   "cluster, see \"Moving timers\" in the manual",
                   timers.has_more ? "at least " : "", timers.count,
                   timers.count == 1 ? " is" : "s are");
    }
}
