// Raises an alarm before the last certificate of a trusted authority expires.
#pragma once

#include "proto/model/access/access_fold.h"
#include "proto/model/cluster/alarm.h"

// Zero-initialised is empty.
struct authority_watch {
    uint64_t logins_version; // of the fold, when `authorities` was made
    struct buffer authorities;
};

void authority_watch_deinit(struct authority_watch *watch);

// Reads the authorities that have changed. Without memory, the next call tries again.
void authority_watch_follow(struct authority_watch *watch, const struct access_fold *fold);

void authority_watch_raise_alarms(const struct authority_watch *watch, uint64_t now_ms,
                                  struct alarm_set *set);
