// A removal must cost nothing for the subscriptions of other namespaces. So the subscriptions are
// also kept in the order of the literal prefix that all their patterns share. Those that a pattern
// may concern have a part of its prefix, or lie in one run that begins with its prefix.

#include "server/durable/progress.h"

#include <inttypes.h>
#include <stdlib.h>

#include "proto/model/reading/glob.h"
#include "server/durable/groups_state.h"

enum { REMOVED_LOG_MS = 60000 };

bool groups_are_folded(const struct groups *groups)
{
    return !groups->refold.is_running && !groups_wants_deletions(groups);
}

static int find_progress(struct groups *groups, struct bytes name, bool is_live,
                         struct progress *progress_out)
{
    const struct durable *durable = durable_find(groups, name);
    if (!durable || event_id_is_none(subscription_fold_generation(durable->fold))) {
        return ERR_NOT_FOUND;
    }
    struct position done = {0};
    int err = is_live && durable->hosting ? group_position(durable->hosting->group, &done)
                                          : subscription_fold_position(durable->fold, &done);
    if (err) {
        position_deinit(&done);
        return err;
    }
    progress_out->generation = subscription_fold_generation(durable->fold);
    subscription_fold_definition(durable->fold, &progress_out->definition);
    progress_out->origin = subscription_fold_origin(durable->fold);
    progress_out->done = done;
    return 0;
}

int groups_stored_progress(struct groups *groups, struct bytes name, struct progress *progress_out)
{
    return find_progress(groups, name, false, progress_out);
}

bool groups_is_decided_by(struct groups *groups, struct bytes name, struct event_id id)
{
    const struct durable *durable = durable_find(groups, name);
    return durable && (event_id_compare(subscription_fold_generation(durable->fold), id) == 0 ||
                       event_id_compare(subscription_fold_barrier(durable->fold), id) == 0);
}

struct tuning groups_tuned_by(struct groups *groups, struct bytes name, struct event_id id)
{
    const struct durable *durable = durable_find(groups, name);
    return durable ? subscription_fold_tuning(durable->fold, id) : (struct tuning){0};
}

int groups_live_progress(struct groups *groups, struct bytes name, struct progress *progress_out)
{
    return find_progress(groups, name, true, progress_out);
}

void groups_set_policy_finder(struct groups *groups, policy_finder *find,
                              timestamp_corrector *correct, void *context)
{
    groups->find_policies = find;
    groups->correct_timestamp = correct;
    groups->policies_context = context;
}

uint32_t groups_find_policies(const struct groups *groups, struct bytes name,
                              const struct subscription_definition *definition,
                              struct filter_entry patterns_out[PATTERNS_MAX])
{
    assert(groups->find_policies);
    return groups->find_policies(groups->policies_context, name, definition, patterns_out);
}

static const char *way_to_catch_up(const struct durable *durable)
{
    const struct tuning tuning = subscription_fold_tuning(durable->fold, (struct event_id){0});
    return tuning.values[TUNING_PAUSED] != 0    ? "resume it"
           : worker_keeps_up_with_rate(durable) ? "raise its --rate"
                                                : "start more consumers";
}

void groups_note_removed(struct groups *groups, struct bytes name, struct bytes pattern,
                         uint64_t count, bool is_at_least)
{
    struct durable *durable = durable_find(groups, name);
    struct service *service = groups->service;
    groups->removed_unfinished += count;
    if (!durable) {
        return;
    }
    struct durable_metrics *metrics = &durable->metrics;
    metrics->removed_unlogged += count;
    if (metrics->removed_log_at.ns != 0 &&
        !instant_reached(metrics->removed_log_at, service->now)) {
        return;
    }
    // --done-by refuses Redis groups. The subscription may have been deleted since the count.
    bool is_deleted = event_id_is_none(subscription_fold_generation(durable->fold));
    const char *remedy = is_deleted ? "start more consumers" : way_to_catch_up(durable);
    const char *others =
        is_deleted || durable_is_numbered(durable)
            ? "or raise the policy's limit"
            : "raise the policy's limit, or name this subscription in its --done-by";
    service->env.log(service->env.context, LOG_WARNING, "retention",
                     "retention has removed %s%" PRIu64 " event%s of %.*s that the subscription "
                     "\"%.*s\" had not finished: %s, %s",
                     is_at_least ? "at least " : "", metrics->removed_unlogged,
                     metrics->removed_unlogged == 1 ? "" : "s", (int)pattern.length,
                     (const char *)pattern.data, (int)name.length, (const char *)name.data, remedy,
                     others);
    metrics->removed_unlogged = 0;
    metrics->removed_log_at = instant_add(service->now, duration_ms(REMOVED_LOG_MS));
}

// --- By prefix -----------------------------------------------------------------------------------

static struct bytes prefix_of(const struct durable *durable)
{
    return bytes_of(durable->prefix, durable->prefix_length);
}

static size_t common_length(struct bytes a, struct bytes b)
{
    size_t length = 0;
    while (length < a.length && length < b.length && a.data[length] == b.data[length]) {
        length++;
    }
    return length;
}

static int compare_bytes(struct bytes a, struct bytes b)
{
    size_t same = common_length(a, b);
    return same < a.length && same < b.length ? a.data[same] - b.data[same]
                                              : (a.length > b.length) - (a.length < b.length);
}

// Returns the place of the first subscription that is not below this prefix and name.
static uint32_t place_of(const struct groups *groups, struct bytes prefix, struct bytes name)
{
    uint32_t low = 0;
    for (uint32_t high = groups->by_prefix_count; low < high;) {
        uint32_t middle = low + (high - low) / 2;
        const struct durable *durable = groups->by_prefix[middle];
        int order = compare_bytes(prefix_of(durable), prefix);
        if ((order != 0 ? order : compare_bytes(durable_name(durable), name)) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

void durable_drop_prefix(struct durable *durable)
{
    struct groups *groups = durable->groups;
    if (!durable->has_prefix) {
        return;
    }
    uint32_t place = place_of(groups, prefix_of(durable), durable_name(durable));
    struct durable **at = groups->by_prefix + place;
    assert(*at == durable);
    memmove(at, at + 1, (--groups->by_prefix_count - place) * sizeof(struct durable *));
    durable->has_prefix = false;
}

// Without memory the prefix is empty, which is true of every subscription.
static void find_prefix(struct durable *durable, const struct subscription_definition *definition)
{
    struct filter *filter;
    struct reason ignored;
    bool is_exact;
    durable->prefix_length = 0;
    if (filter_new(definition->entries, definition->entries_count, &filter, &ignored)) {
        return;
    }
    struct bytes prefix = glob_prefix(filter_glob(filter, 0), &is_exact);
    for (size_t i = 1; i < filter_globs_count(filter); i++) {
        prefix.length = common_length(prefix, glob_prefix(filter_glob(filter, i), &is_exact));
    }
    for (; durable->prefix_length < prefix.length && durable->prefix_length < PREFIX_BYTES_MAX;
         durable->prefix_length++) {
        durable->prefix[durable->prefix_length] = prefix.data[durable->prefix_length];
    }
    filter_unref(filter);
}

void durable_sort_by_prefix(struct durable *durable)
{
    struct groups *groups = durable->groups;
    struct subscription_definition definition;
    durable_drop_prefix(durable);
    if (event_id_is_none(subscription_fold_generation(durable->fold))) {
        return;
    }
    subscription_fold_definition(durable->fold, &definition);
    if (definition.is_transient) {
        return;
    }
    find_prefix(durable, &definition);
    uint32_t place = place_of(groups, prefix_of(durable), durable_name(durable));
    struct durable **at = groups->by_prefix + place;
    assert(groups->by_prefix_count < groups->durables_capacity);
    memmove(at + 1, at, (groups->by_prefix_count++ - place) * sizeof(struct durable *));
    *at = durable;
    durable->has_prefix = true;
}

void groups_visit_by_prefix(const struct groups *groups, struct bytes prefix, bool is_exact,
                            subscription_visit *visit, void *context)
{
    size_t length_max = prefix.length < PREFIX_BYTES_MAX ? prefix.length : PREFIX_BYTES_MAX;
    for (size_t length = length_max + 1; length-- > 0;) { // the most specific ones first
        const struct bytes part = bytes_of(prefix.data, length);
        bool takes_longer = length == length_max && !is_exact;
        for (uint32_t i = place_of(groups, part, bytes_of(NULL, 0)); i < groups->by_prefix_count;
             i++) {
            const struct durable *durable = groups->by_prefix[i];
            if (common_length(prefix_of(durable), part) < length ||
                (durable->prefix_length > length && !takes_longer)) {
                break;
            }
            if (!visit(context, durable_name(durable))) {
                return;
            }
        }
    }
}
