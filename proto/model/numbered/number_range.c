#include "proto/model/numbered/number_range.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>

void number_range_describe(struct number_range range, char text_out[NUMBER_RANGE_TEXT_SIZE])
{
    assert(range.last > 0);
    if (range.first == 0) {
        (void)snprintf(text_out, NUMBER_RANGE_TEXT_SIZE, "up to number %" PRIu64, range.last);
        return;
    }
    if (range.first == range.last) {
        (void)snprintf(text_out, NUMBER_RANGE_TEXT_SIZE, "with number %" PRIu64, range.last);
        return;
    }
    (void)snprintf(text_out, NUMBER_RANGE_TEXT_SIZE, "with the numbers %" PRIu64 " to %" PRIu64,
                   range.first, range.last);
}
