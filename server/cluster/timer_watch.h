// Watches the timers on every node, also where no leader exists: raises the alarm for overdue
// timers, and notices timers that wait without a series.
#pragma once

#include "proto/base/err.h"
#include "proto/base/instant.h"

struct alarm_set;
struct cluster;
struct timer_watch;

// ERR_MEMORY.
int timer_watch_new(struct cluster *cluster, struct timer_watch **watch_out) MUST_CHECK;
void timer_watch_free(struct timer_watch *watch); // its read must have returned; NULL is fine

// It also publishes the metrics of timers. Returns true if the caller must ask for a series: after
// a restore or a seal, only a numbered request would open the next one.
bool timer_watch_turn(struct timer_watch *watch);

// Returns when timers need the next turn, for the watch or for the leader.
struct instant timer_watch_deadline(const struct timer_watch *watch);

// Takes back the read of READ_OF_TIMERS.
void timer_watch_read(struct cluster *cluster);

void timer_watch_raise_alarm(const struct timer_watch *watch, struct alarm_set *set);
