// Values that a person types, checked before anything is sent.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "proto/base/err.h"

// A plain decimal number within the bounds.
bool parse_number(const char *text, uint64_t min, uint64_t max, uint64_t *number_out);

// "10m", "1h30m", "500ms": numbers with units ms, s, m, h, d, w.
bool parse_duration_ms(const char *text, uint64_t *ms_out);

// "4096", "500M", "10GiB": bytes, with an optional unit K, M, G or T, which is a power of 1024.
bool parse_size(const char *text, uint64_t *bytes_out);

// RFC 3339 ("2026-11-21T10:00:00Z", with fraction or offset), also as `date' prints it: with a
// comma before the fraction, no colon in the offset, or no seconds. UTC milliseconds.
bool parse_timestamp_ms(const char *text, uint64_t *ms_out);
