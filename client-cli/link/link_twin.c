// An event is known in all clusters by its namespace, and by the id and time of its first original.
// A search for these attributes reads one namespace, so only samples are looked up. Events between
// the samples can be stored twice, and so can an event that arrives on both routes at once. The
// search needs the right to read at the target, no prefix, and other links without --bare.

#include "client-cli/link/link_twin.h"

#include <stdlib.h>

#include "client-cli/common/event_identity.h"
#include "client-cli/common/views.h"
#include "client-cli/follow/link_scan.h"
#include "proto/base/hash.h"
#include "proto/base/message.h"
#include "proto/text/calendar.h"

enum {
    NEWEST_EVENTS = 1000, // an eighth of it after each failure, until the line carries them
    CUTS_MAX = 3,
    NEWEST_BYTES_MAX = 1024 * 1024,
    COPIES_MAX = 32,
    ORIGINALS_MAX = 16,
    SAMPLES_MAX = COPIES_MAX + ORIGINALS_MAX,
};

struct search {
    const struct link_copy_rules *rules;
    struct link_lineage *copy;
    uint64_t clocks_apart_ms;
    struct weir_id found;
};

static bool visit_candidate(void *context, const struct weir_event *event)
{
    struct search *search = context;
    struct link_lineage *copy = search->copy;
    struct weir_bytes route = link_copy_route(event);
    if (link_copy_has_passed(search->rules, event) || (route.length == 0 && !copy->route[0]) ||
        hash64(bytes_from(event->data)) != copy->data_hash) {
        return true;
    }
    search->found = event->id;
    if (!copy->route[0]) {
        message_format(copy->route, sizeof copy->route, "%.*s", (int)route.length,
                       (const char *)route.data);
    }
    return false;
}

static int find_other_copy(struct link_end *end, struct search *search)
{
    const struct link_lineage *copy = search->copy;
    uint64_t apart_ms = search->clocks_apart_ms;
    char id[WEIR_ID_TEXT_SIZE];
    char time[TIMESTAMP_TEXT_LENGTH + 1];
    weir_id_format(copy->original, id);
    timestamp_format(copy->original_ms, time);
    const struct weir_attribute attributes[] = {
        {weir_text(ATTRIBUTE_ORIGINAL_ID), weir_text(id), .is_text = true},
        {weir_text(ATTRIBUTE_ORIGINAL_TIME), weir_text(time), .is_text = true},
    };
    const char *names[] = {copy->name};
    const struct weir_subscribe_options options = {
        .names = names,
        .names_count = 1,
        .attributes = attributes,
        .attributes_count = 2,
        .start = WEIR_START_TIME,
        .start_time_ms = copy->original_ms > apart_ms ? copy->original_ms - apart_ms : 1,
    };
    return link_scan_events(end, options, visit_candidate, search);
}

int link_twin_find(struct link_end *end, const struct link_copy_rules *rules,
                   uint64_t clocks_apart_ms, struct link_lineage *copy, struct weir_id *id_out)
{
    const struct weir_event *original = NULL;
    struct search search = {.rules = rules, .copy = copy, .clocks_apart_ms = clocks_apart_ms};
    int outcome = copy->route[0] ? link_end_get(end, copy->original, &original) : 0;
    if (original && original->timestamp_ms == copy->original_ms &&
        bytes_equal(bytes_from(original->name), bytes_of_text(copy->name))) {
        search.found = original->id;
    } else if (outcome == 0) {
        outcome = find_other_copy(end, &search);
    }
    *id_out = search.found;
    return outcome == WEIR_ERR_DENIED ? 0 : outcome;
}

// A newer event replaces an older one of the same route and namespace.
struct samples {
    const struct copier *copier;
    bool is_source;
    size_t bytes;
    struct link_lineage copies[SAMPLES_MAX]; // an unused slot has no name
};

static bool visit_newest(void *context, const struct weir_event *event)
{
    struct samples *samples = context;
    struct link_lineage copy;
    if (link_copy_read_lineage(&samples->copier->config.rules, event, &copy) &&
        (samples->is_source ? !copier_is_echo(samples->copier, event) : copy.route[0] != '\0')) {
        uint64_t hash = hash64_keyed(bytes_from(event->name), hash64(bytes_of_text(copy.route)));
        samples->copies[copy.route[0] ? hash % COPIES_MAX : COPIES_MAX + hash % ORIGINALS_MAX] =
            copy;
    }
    samples->bytes += event->data.length + event->attributes.length;
    return samples->bytes < NEWEST_BYTES_MAX;
}

static int take_samples(struct link_end *end, struct samples *samples)
{
    const struct weir_subscribe_options options = {
        .patterns = samples->copier->config.patterns,
        .patterns_count = samples->copier->config.patterns_count,
        .start = WEIR_START_LAST,
        .start_last = NEWEST_EVENTS >> (3 * samples->copier->samples_cut),
    };
    int outcome = link_scan_events(end, options, visit_newest, samples);
    return outcome == WEIR_ERR_DENIED ? 0 : outcome;
}

static int report_twin(struct link_end *other, struct copier *copier, struct link_lineage *copy,
                       bool is_at_source)
{
    struct weir_id twin;
    int outcome = link_twin_find(other, &copier->config.rules, LINK_TWIN_FAR_MS, copy, &twin);
    if (outcome != 0 || id_is_none(twin)) {
        return outcome;
    }
    const struct weir_event *event = NULL;
    outcome = is_at_source ? 0 : link_end_get(other, twin, &event);
    if (outcome == 0 && !(event && copier_is_echo(copier, event))) {
        copier_on_twins(copier, copy, is_at_source ? copy->id : twin);
    }
    return outcome;
}

int link_twin_compare_ends(struct link_end *source, struct link_end *target, struct copier *copier,
                           const struct link_end **failed_out)
{
    struct samples *samples = malloc(sizeof *samples);
    int outcome = samples ? 0 : ERR_MEMORY;
    struct link_end *ends[] = {source, target};
    for (size_t i = 0; outcome == 0 && i < 2; i++) {
        *samples = (struct samples){.copier = copier, .is_source = ends[i] == source};
        *failed_out = ends[i];
        outcome = take_samples(ends[i], samples);
        for (size_t j = 0; outcome == 0 && j < SAMPLES_MAX; j++) {
            if (samples->copies[j].name[0]) {
                *failed_out = ends[1 - i];
                outcome = report_twin(ends[1 - i], copier, &samples->copies[j], samples->is_source);
            }
        }
    }
    copier->samples_cut = outcome == 0 ? 0 : copier->samples_cut + (copier->samples_cut < CUTS_MAX);
    free(samples);
    return outcome;
}
