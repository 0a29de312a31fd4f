#include "proto/model/subscriptions/subscription_rights.h"

#include "proto/model/subscriptions/subscription_event.h"

bool subscription_name_is_replay(struct bytes name)
{
    const struct bytes suffix = bytes_of_text(".replay");
    return name.length >= suffix.length &&
           bytes_equal(bytes_of(name.data + name.length - suffix.length, suffix.length), suffix);
}

// Whether the entry names the parked events of one subscription that the rights cover. An earlier
// subscription of that name may have parked other events, so each delivery is checked too.
static bool covers_parked(const struct rights_list *consume, const struct filter_entry *entry,
                          struct subscription_finder others)
{
    size_t prefix = sizeof PARKED_NAMESPACE - 1;
    if (!namespace_is_parked(entry->text) ||
        !(entry->is_exact || rights_entry(entry->text).is_exact)) {
        return false;
    }
    const struct bytes name = bytes_of(entry->text.data + prefix, entry->text.length - prefix);
    struct subscription_definition parking;
    return others.find(others.context, name, &parking) &&
           rights_cover_filter(consume, parking.entries, parking.entries_count);
}

bool subscription_rights_cover(const struct rights_list *consume, struct bytes name,
                               const struct subscription_definition *definition,
                               struct subscription_finder others)
{
    if (rights_cover_filter(consume, definition->entries, definition->entries_count)) {
        return true;
    }
    for (uint32_t i = 0; i < definition->entries_count; i++) {
        const struct filter_entry *entry = &definition->entries[i];
        if (!rights_cover_entry(consume, entry) && !covers_parked(consume, entry, others)) {
            return false;
        }
    }
    return definition->entries_count > 0 && !subscription_name_is_replay(name);
}
