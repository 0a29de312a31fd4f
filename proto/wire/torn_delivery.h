// Saves the events of a delivery whose connection has ended in the middle of its frame.
#pragma once

#include <stddef.h>
#include <stdint.h>

// `frame` has the first `length` bytes of a longer frame. If that is a subscription's delivery, it
// becomes a whole frame with the events, or chunks, that have arrived whole. Returns the length of
// that frame, or 0 if nothing is saved.
size_t torn_delivery_mend(uint8_t *frame, size_t length);
