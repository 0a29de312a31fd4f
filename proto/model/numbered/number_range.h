// A range of event numbers in one namespace.
#pragma once

#include <stdint.h>

// Both bounds are inclusive. The range is empty if `last` is 0.
struct number_range {
    uint64_t first;
    uint64_t last;
};

enum { NUMBER_RANGE_TEXT_SIZE = 64 };

// Writes "with the numbers 3 to 5", or "up to number 5" if `first` is 0. The range is not empty.
void number_range_describe(struct number_range range, char text_out[NUMBER_RANGE_TEXT_SIZE]);
