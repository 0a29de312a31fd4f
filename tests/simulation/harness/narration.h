// Says what happens in a run, in sentences for people who do not know the code: everything
// (--trace), or the way of one event and what happens to the cluster meanwhile (a story).
#pragma once

#include "proto/model/events/event_id.h"
#include "tests/simulation/harness/world.h"

static inline bool world_is_told(const struct world *world)
{
    return world->is_traced || world->options.story.is_told;
}

// What world_trace was told.
void narrate(const struct world *world, const char *what, uint64_t a, uint64_t b, uint64_t c);

// Something happens to the events from `first` to the counter `last`. Ask world_is_told before.
void narrate_events(const struct world *world, struct event_id first, uint64_t last,
                    const char *format, ...) __attribute__((format(printf, 4, 5)));

// One member says something to another: a whole message, without its length.
void narrate_message(const struct world *world, unsigned from, unsigned to, struct bytes message);

// The story of that event, when the run is over; of a violation, when its text names no event. The
// same seed tells it when it runs again.
struct story story_of(const struct world *world, struct event_id id);

// The first id in a text; none: an id of zeros.
struct event_id id_in_text(const char *text);

// Which machine is which actor: "actor 1 is m0, ...".
void name_actors(const struct world *world, char *text, size_t length);

// What a check is about, in a sentence.
const char *check_meaning(const char *check);
