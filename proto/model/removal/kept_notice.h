// A notice of removed events that owns its bytes.
#pragma once

#include "proto/model/events/version_vector.h"
#include "proto/model/removal/gone_notice.h"

// Zero-initialised, it holds no notice and its names are empty.
struct kept_notice {
    struct buffer storage;
    struct gone_notice notice;
};

void kept_notice_deinit(struct kept_notice *kept);

// Replaces the notice with a copy of another. ERR_MEMORY leaves it as it was.
int kept_notice_set(struct kept_notice *kept, const struct gone_notice *notice) MUST_CHECK;

// Widens the notice so that it includes the events of another. ERR_INVALID and ERR_MEMORY leave it
// as it was.
int kept_notice_merge(struct kept_notice *kept, const struct gone_notice *other) MUST_CHECK;

// Replaces the notice with one of these parts. ERR_MEMORY leaves it as it was.
int kept_notice_make(struct kept_notice *kept, struct bytes names,
                     const struct version_vector *up_to, uint32_t flags) MUST_CHECK;
