#include "server/session/query/last_read.h"

#include <assert.h>

#include "proto/base/planted.h"

enum { LAST_BYTES_MAX = 16 * MIB }; // of the reply, or one larger event

void last_read_begin(struct last_read *last, struct read *read, uint32_t events_max)
{
    newest_slices_deinit(&last->gathered);
    last->events_max = events_max;
    read_init(read, READ_LAST);
    read->last.count = events_max;
}

void last_read_deinit(struct last_read *last)
{
    newest_slices_deinit(&last->gathered);
}

// Replaces the search by a read from the first of the last N, or of all if there are fewer.
static int begin_gathering(struct read *read)
{
    assert(read->kind == READ_LAST);
    const struct event_id found = read->last.first;
    struct version_vector upper = read->upper;
    struct filter *filter = filter_ref(read->filter);
    read->upper = (struct version_vector){0};
    read_deinit(read);
    read_init(read, READ_CANONICAL);
    read->upper = upper;
    read->filter = filter;
    read->canonical.slices_only = true;
    if (event_id_is_none(found)) {
        return 0;
    }
    if (IS_PLANTED(PLANTED_LAST_ONE_SHORT) &&
        version_vector_raise(&read->lower, found.actor, found.counter)) {
        return ERR_MEMORY;
    }
    return version_vector_merge_before(&read->lower, &upper, found);
}

int last_read_advance(struct last_read *last, struct read *read)
{
    if (read->kind == READ_LAST) {
        return read->done ? begin_gathering(read) : 0;
    }
    assert(read->kind == READ_CANONICAL);
    struct block *block = read->block;
    read->block = NULL;
    int err = newest_slices_take(&last->gathered, block, LAST_BYTES_MAX);
    return err ? err : read->done ? LAST_READ_DONE : 0;
}
