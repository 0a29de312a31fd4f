// Few patterns, many of them: clients with the same names and different conditions meet at a node.
#include "tests/simulation/checks/wanted.h"

#include <inttypes.h>
#include <stdio.h>

#include "proto/model/events/event.h"
#include "proto/model/numbered/timer.h"
#include "proto/model/removal/ttl.h"
#include "tests/simulation/checks/names.h"
#include "tests/simulation/harness/memory.h"

// If one may overlap with a policy's pattern, a name of the history must match both. The checker of
// notices knows only those names.
static const char *const PATTERNS[] = {"/orders/**", "/orders/eu/*", "/users/?",
                                       "/metrics/*", "plain-name",   "/a/**",
                                       "/log",       "/users/[12]",  "/.links/*"};
enum { PATTERNS_COUNT = sizeof PATTERNS / sizeof PATTERNS[0] };

void wanted_set_dots(struct wanted *wanted, enum dot_rule dots)
{
    uint32_t names = wanted->entries_count == 0 ? UINT32_MAX : 0;
    wanted->dots = dots;
    for (uint32_t i = 0; i < wanted->entries_count; i++) {
        struct filter_entry *entry = &wanted->entries[i];
        entry->dots = entry->is_exact ? DOTS_SKIPPED : dots;
        names |= names_matching(entry);
    }
    for (unsigned name = 0; name < NAMES_COUNT; name++) {
        wanted->has_name[name] = names >> name & 1;
    }
}

uint32_t wanted_names(const struct wanted *wanted)
{
    uint32_t names = 0;
    for (unsigned name = 0; name < NAMES_COUNT; name++) {
        names |= (uint32_t)wanted->has_name[name] << name;
    }
    return names;
}

static void choose_conditions(struct wanted *wanted, struct random *random, uint64_t now_ms)
{
    static const char VALUES[] = "abcde";
    uint64_t kind = random_below(random, 4);
    if (kind < 2) {
        const uint64_t first = random_below(random, ATTRIBUTE_VALUES);
        wanted->attributes_count = first < 2 ? 2 : 1;
        for (uint32_t i = 0; i < wanted->attributes_count; i++) {
            wanted->attributes[i] = (struct attribute_match){
                .name = bytes_of_text(EVENT_ATTRIBUTE),
                .value = bytes_of(&VALUES[first + i], 1),
                .is_any = wanted->attributes_count > 1,
            };
        }
    }
    if (kind > 0) {
        wanted->timestamp_min_ms = now_ms - random_below(random, 8000) + 2000;
    }
}

void wanted_choose(struct wanted *wanted, struct random *random, bool may_have_conditions,
                   uint64_t now_ms)
{
    uint64_t count = random_below(random, WANTED_ENTRIES_MAX);
    *wanted = (struct wanted){.entries_count = (uint32_t)count};
    for (uint64_t i = 0; i < count; i++) {
        bool is_exact = random_below(random, 3) == 0;
        const char *text = is_exact ? HISTORY_NAMES[random_below(random, NAMES_PLAIN)]
                                    : PATTERNS[random_below(random, PATTERNS_COUNT)];
        wanted->entries[i] =
            (struct filter_entry){.text = bytes_of_text(text), .is_exact = is_exact};
    }
    wanted_set_dots(wanted, random_below(random, 2) ? DOTS_MATCHED : DOTS_SKIPPED);
    if (may_have_conditions && random_below(random, 2) == 0) {
        choose_conditions(wanted, random, now_ms);
    }
}

void wanted_choose_hot(struct wanted *wanted, struct random *random)
{
    enum { HOT_NAMES = 3 };
    const char *name = HISTORY_NAMES[random_below(random, HOT_NAMES)];
    *wanted =
        (struct wanted){.entries = {{bytes_of_text(name), .is_exact = true}}, .entries_count = 1};
    wanted_set_dots(wanted, DOTS_MATCHED);
}

void wanted_fill(const struct wanted *wanted, struct request_subscribe *subscribe)
{
    memcpy(subscribe->entries, wanted->entries, sizeof wanted->entries);
    subscribe->entries_count = wanted->entries_count;
    memcpy(subscribe->attributes, wanted->attributes, sizeof wanted->attributes);
    subscribe->attributes_count = wanted->attributes_count;
    subscribe->timestamp_min_ms = wanted->timestamp_min_ms;
}

void wanted_describe(const struct wanted *wanted, char *text, size_t length)
{
    size_t at = (size_t)snprintf(text, length, "%s", wanted->entries_count == 0 ? "all names" : "");
    for (uint32_t i = 0; i < wanted->entries_count && at < length; i++) {
        struct bytes entry = wanted->entries[i].text;
        at += (size_t)snprintf(text + at, length - at, "%s%.*s", i > 0 ? " or " : "",
                               (int)entry.length, (const char *)entry.data);
    }
    if (wanted->entries_count > 0 && at < length) {
        at += (size_t)snprintf(text + at, length - at, ", %s leading dots",
                               wanted->dots == DOTS_SKIPPED ? "without" : "with");
    }
    for (uint32_t i = 0; i < wanted->attributes_count && at < length; i++) {
        at += (size_t)snprintf(text + at, length - at, "%s " EVENT_ATTRIBUTE "=%c",
                               i == 0 ? ", with" : " or", wanted->attributes[i].value.data[0]);
    }
    if (wanted->timestamp_min_ms > 0 && at < length) {
        snprintf(text + at, length - at, ", from time %" PRIu64 " on", wanted->timestamp_min_ms);
    }
}

void event_append_attribute(uint32_t produce, uint32_t place, uint64_t ttl_ms, struct buffer *out)
{
    char value = event_attribute(produce, place);
    const struct attribute attribute = {
        .key = bytes_of_text(EVENT_ATTRIBUTE),
        .value = bytes_of(&value, 1),
        .value_is_text = true,
    };
    if (value != '\0' || ttl_ms > 0) {
        memory_must(
            attributes_append_ttl(out, &attribute, value != '\0', (struct event_id){0}, ttl_ms));
    }
}

// The node's own attributes begin with a dollar sign. The timer book checks a timer's id.
static bool has_attribute(const struct event *event, char value)
{
    struct bytes rest = event->attributes;
    size_t left = 0;
    unsigned count = 0;
    memory_must(rest.length > 0 ? attributes_begin(&rest, &left) : 0);
    for (; left > 0; left--) {
        struct attribute attribute;
        memory_must(attributes_next(&rest, &attribute));
        if (attribute.key.data[0] == '$' ||
            bytes_equal(attribute.key, bytes_of_text(ATTRIBUTE_TIMER))) {
            continue;
        }
        if (!bytes_equal(attribute.value, bytes_of(&value, 1))) {
            return false;
        }
        count++;
    }
    return count == (value != '\0');
}

bool event_is_known(const struct history_event *known, uint64_t timestamp_ms,
                    const struct event *event)
{
    if (known->produce == UINT32_MAX) {
        return true;
    }
    return event->data.length >= EVENT_MARK_LENGTH && timestamp_ms == known->timestamp_ms &&
           load_be64(event->data.data) == known->produce &&
           load_be32((const uint8_t *)event->data.data + 8) == known->place &&
           bytes_equal(event->name, bytes_of_text(HISTORY_NAMES[known->name])) &&
           (known->was.actor != 0 ||
            has_attribute(event, event_attribute(known->produce, known->place)));
}
