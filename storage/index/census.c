// Looking for some names does not show that another one is gone. So they are counted, a few
// at a time, round after round: numbers are given one by one, and each has its name on the disk
// before any reader knows of it.

#include "storage/index/internal.h"

#include "proto/model/events/namespace.h"

enum { NAMES_PER_STEP = 4096 };

static void begin_round(struct index *index, uint32_t generation)
{
    struct name_census *census = &index->census;
    struct index_view *view = index_view_take(index);
    census->names = view->state.names;
    census->counted = 0;
    census->generation = generation;
    census->is_counting = true;
    buffer_clear(&census->next);
    index_view_release(index, view);
}

// Counts from the next name on. 0: it has come to the end.
enum { CENSUS_PAUSE = 1 };
static int count_some(struct name_census *census, struct disk_iterator *iterator)
{
    disk_iterator_seek(iterator, buffer_bytes(&census->next));
    for (unsigned i = 0; disk_iterator_is_valid(iterator); i++) {
        uint32_t number;
        struct bytes name = disk_iterator_key(iterator);
        if (bytes_equal(name, INDEX_NAMES_END)) {
            return 0;
        }
        if (i == NAMES_PER_STEP) {
            buffer_clear(&census->next);
            int err = buffer_append(&census->next, name);
            return err ? err : CENSUS_PAUSE;
        }
        int err = index_number_decode(disk_iterator_value(iterator), &number);
        if (err) {
            return err;
        }
        census->counted += number < census->names;
        disk_iterator_next(iterator);
    }
    int err = disk_iterator_status(iterator);
    return err ? err : ERR_CORRUPT;
}

int index_count_names(struct index *index)
{
    struct name_census *census = &index->census;
    struct disk_iterator *iterator;
    uint32_t generation = index_read_begin_new(index);
    if (!census->is_counting || census->generation != generation) {
        begin_round(index, generation);
    }
    int result = disk_iterator_open(index->disk, INDEX_NAMESPACES, DISK_READ_POINT, &iterator);
    if (result == 0) {
        result = count_some(census, iterator);
        disk_iterator_close(iterator);
    }
    index_read_end(index);
    census->is_counting = result == CENSUS_PAUSE;
    if (result == 0 && census->counted != census->names) {
        result = ERR_CORRUPT;
    }
    return result < 0 ? result : 0;
}

static int load_system_names(struct index *index)
{
    struct disk_iterator *iterator;
    int err = disk_iterator_open(index->disk, INDEX_NAMESPACES, DISK_READ_POINT, &iterator);
    if (err != 0) {
        return err;
    }
    for (disk_iterator_seek(iterator, bytes_of_text("/$"));
         err == 0 && disk_iterator_is_valid(iterator) &&
         namespace_is_system(disk_iterator_key(iterator));
         disk_iterator_next(iterator)) {
        uint32_t number;
        if (index_number_decode(disk_iterator_value(iterator), &number) == 0 &&
            number < index_namespaces_count(index)) {
            err = system_names_add(&index->system_names, number);
        }
    }
    err = err ? err : disk_iterator_status(iterator);
    disk_iterator_close(iterator);
    index->system_names.has_stored = err == 0;
    return err;
}

// MQTT gives the system a name for each client and retained topic, so the disk is read only once.
static int count_system_names(struct index *index)
{
    struct system_names *system = &index->system_names;
    int err = system->has_stored ? 0 : load_system_names(index);
    if (err) {
        return err;
    }
    const uint64_t names = index_namespaces_count(index);
    system->count = 0;
    for (size_t at = 0; at < system->bits.length; at++) {
        for (unsigned bits = system->bits.data[at]; bits != 0; bits &= bits - 1) {
            uint32_t number = (uint32_t)at * 8 + (unsigned)__builtin_ctz(bits);
            system->count += number < names && !emptied_has(&index->emptied, number);
        }
    }
    system->is_stale = false;
    return 0;
}

int index_count_system_names(struct index *index, uint64_t *count_out)
{
    int err = index->system_names.is_stale ? count_system_names(index) : 0;
    if (err == 0) {
        *count_out = index->system_names.count;
    }
    return err;
}
