// Writes the records of timers into a store, beside a model, and runs the sweep.
#pragma once

#include "proto/model/numbered/timer.h"
#include "tests/unit/storage/rows_fixture.h"

#define MINUTE_MS ((uint64_t)60 * 1000)

enum { TIMERS_MAX = 6000 };

struct model_timer {
    struct timer_place place;
    char target[16];
    bool is_cancelled;
    bool is_erased;
};

extern struct world world;
extern struct model_timer timers[TIMERS_MAX];
extern size_t timers_count;
extern struct timer_place fired_position;
extern uint64_t sweep_ms;

void setup(uint64_t seed);
struct event_id next_id(void);
void commit_records(uint32_t chunk_events);
struct model_timer *add_set_with(const char *target, uint64_t due_ms, struct bytes data,
                                 const struct event_origin *origin);
// Its data is its counter.
struct model_timer *add_set(const char *target, uint64_t due_ms);
void add_note(struct timer_note note);
void add_cancel(struct model_timer *timer);
void commit_position(struct timer_place place);
void erase_name(const char *name);
void erase_timers(const char *target);
void sweep_all(void);
void let_all_hold_the_log(void);
void restart(bool loses_index);
struct store_status status_now(void);
bool has_event(struct event_id id);
// Damages the chunk that begins with this id, and appends its sound bytes to `copy`.
void damage_chunk(struct event_id first, struct buffer *copy);
