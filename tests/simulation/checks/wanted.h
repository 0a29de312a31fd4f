// What a client wants: names, an attribute, a time; and which events of the history are that.
#pragma once

#include "proto/base/random.h"
#include "proto/model/requests/request.h"
#include "tests/simulation/checks/history.h"

struct event;

enum {
    WANTED_ENTRIES_MAX = 3,
    WANTED_FROM_MS = 10000, // a condition on time is about so long after a run has begun
};

// Its views point into constants: it may be copied.
struct wanted {
    struct filter_entry entries[WANTED_ENTRIES_MAX];
    uint32_t entries_count; // 0: everything
    enum dot_rule dots;     // of all its patterns
    bool has_name[NAMES_COUNT + 1];
    struct attribute_match attributes[2]; // two are alternatives
    uint32_t attributes_count;
    uint64_t timestamp_min_ms;
};

// Chooses names and their rule for dots, and perhaps what the events must have besides.
// `now_ms`: about the time of new events.
void wanted_choose(struct wanted *wanted, struct random *random, bool may_have_conditions,
                   uint64_t now_ms);

// Chooses one of a few names, without conditions.
void wanted_choose_hot(struct wanted *wanted, struct random *random);

void wanted_set_dots(struct wanted *wanted, enum dot_rule dots);
// Returns a bit for each name.
uint32_t wanted_names(const struct wanted *wanted);

void wanted_fill(const struct wanted *wanted, struct request_subscribe *subscribe);

// Says it in a sentence, for people.
void wanted_describe(const struct wanted *wanted, char *text, size_t length);

// Half of all events have one attribute, of one of a few values, each a letter.
enum { ATTRIBUTE_VALUES = 5 };
#define EVENT_ATTRIBUTE "k"
static inline char event_attribute(uint32_t produce, uint32_t place) // '\0': it has none
{
    uint32_t number = produce + place / 2;
    return number % 2 == 0 ? (char)('a' + number % ATTRIBUTE_VALUES) : '\0';
}

void event_append_attribute(uint32_t produce, uint32_t place, uint64_t ttl_ms, struct buffer *out);

static inline bool wanted_has(const struct wanted *wanted, const struct history_event *event)
{
    bool has_value = wanted->attributes_count == 0;
    for (uint32_t i = 0; i < wanted->attributes_count; i++) {
        has_value |= event_attribute(event->produce, event->place) ==
                     (char)wanted->attributes[i].value.data[0];
    }
    return has_value && wanted->has_name[event->name] &&
           event->timestamp_ms >= wanted->timestamp_min_ms;
}

// Whether what came is that event, with all that it was produced with.
bool event_is_known(const struct history_event *known, uint64_t timestamp_ms,
                    const struct event *event);
