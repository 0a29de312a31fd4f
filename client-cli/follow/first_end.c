// The time of the start is computed from the present, because a machine that has just booted may
// set its clock only when the network is back.

#include "client-cli/follow/first_end.h"

#include <stdlib.h>
#include <string.h>

#include "client-cli/common/clock.h"
#include "client-cli/common/option_values.h"
#include "client-cli/follow/link_scan.h"

void first_end_init(struct first_end *first)
{
    *first = (struct first_end){.state = FIRST_END_DUE, .began = clock_now()};
}

void first_end_deinit(struct first_end *first)
{
    free(first->cursor);
    *first = (struct first_end){0};
}

int first_end_take(struct first_end *first, struct link_end *source, const char *const *patterns,
                   size_t patterns_count)
{
    if (first->state != FIRST_END_DUE) {
        return 0;
    }
    const struct weir_subscribe_options options = {
        .patterns = patterns, .patterns_count = patterns_count, .start = WEIR_START_END};
    first->state = FIRST_END_KNOWN;
    memcpy(first->cluster, source->cluster.id, sizeof first->cluster);
    return link_scan_find_start(source, options, &first->cursor);
}

void first_end_miss(struct first_end *first)
{
    if (first->state == FIRST_END_DUE) {
        first->state = FIRST_END_KNOWN;
    }
}

void first_end_apply(const struct first_end *first, const struct link_end *source,
                     struct weir_subscribe_options *options)
{
    if (first->state != FIRST_END_KNOWN) {
        return;
    }
    if (first->cursor && strcmp(first->cluster, source->cluster.id) == 0) {
        options->start = WEIR_START_CURSOR;
        options->start_cursor = first->cursor;
        return;
    }
    uint64_t elapsed_ms = (uint64_t)(clock_now().ns - first->began.ns) / 1000000;
    uint64_t now_ms = moment_now_ms();
    options->start = WEIR_START_TIME;
    options->start_time_ms = now_ms > elapsed_ms ? now_ms - elapsed_ms : 1;
}
