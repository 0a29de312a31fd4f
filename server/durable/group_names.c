// Finds a subscription in the table of all of them, which is sorted by name.

#include "server/durable/groups_state.h"

static int compare_names(struct bytes a, struct bytes b)
{
    size_t length = a.length < b.length ? a.length : b.length;
    int order = length > 0 ? memcmp(a.data, b.data, length) : 0;
    return order != 0 ? order : (a.length > b.length) - (a.length < b.length);
}

uint32_t groups_place_of(const struct groups *groups, struct bytes name)
{
    uint32_t low = 0;
    uint32_t high = groups->durables_count;
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        if (compare_names(durable_name(groups->durables[middle]), name) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

struct durable *durable_find(struct groups *groups, struct bytes name)
{
    uint32_t place = groups_place_of(groups, name);
    bool is_there =
        place < groups->durables_count && bytes_equal(durable_name(groups->durables[place]), name);
    return is_there ? groups->durables[place] : NULL;
}

bool durable_is_numbered(const struct durable *durable)
{
    const struct hosting *hosting = durable->hosting;
    if (hosting &&
        event_id_compare(hosting->generation, subscription_fold_generation(durable->fold)) == 0) {
        return hosting->definition.is_numbered;
    }
    struct subscription_definition definition;
    subscription_fold_definition(durable->fold, &definition);
    return definition.is_numbered;
}

bool groups_has(struct groups *groups, struct bytes name)
{
    const struct durable *durable = durable_find(groups, name);
    return durable && !event_id_is_none(subscription_fold_generation(durable->fold));
}

uint32_t groups_retry_delay_ms(struct groups *groups, struct bytes name)
{
    if (!groups_has(groups, name)) {
        return 0;
    }
    struct subscription_definition definition;
    subscription_fold_definition(durable_find(groups, name)->fold, &definition);
    return definition.backoff.delay_ms;
}
