// Finds how far the newest trims of one namespace reach, without reading the disk.

#include "storage/removal/gone.h"
#include "storage/store_state.h"

struct floor_search {
    struct bytes name;
    struct version_vector *floor;
};

static int add_trim(void *context, const struct pending_removal *found)
{
    const struct floor_search *search = context;
    const struct removal *removal = &found->removal;
    if (removal->trimmed.length == 0 || removal->due_ms != 0 || removal->is_behind_seals ||
        !bytes_equal(removal->names.text, search->name)) {
        return 0;
    }
    return version_vector_merge(search->floor, &removal->position.vector);
}

void store_port_find_trims(struct store_port *port, const struct filter *filter, uint64_t serial,
                           struct version_vector *floor)
{
    struct floor_search search = {.floor = floor};
    if (filter_only_name(filter, &search.name)) {
        (void)!gone_each_after(port->store->gone, serial, search.name, add_trim, &search);
    }
}
