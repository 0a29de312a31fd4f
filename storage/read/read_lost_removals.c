// Finds the removals whose events lie in a range that was given up. This log still has their
// records, but a node that had not received them would keep the removed events for good.
//
// Trims are left out, because only the leader of the series may write them.
#include "storage/read/steps.h"
#include "storage/removal/gone_records.h"
#include "storage/store_state.h"

enum { RECORDS_PER_STEP_MAX = 4096, IS_REPEATED = 2 };

struct finding {
    struct position lost;
    struct buffer *data; // of the oldest lost removal after the read's serial
    uint64_t serial;     // of that removal; UINT64_MAX if none was found
    struct event_id id;
    const struct removal *wanted;
};

static int add_range(void *context, uint64_t serial, struct done_range range)
{
    struct finding *finding = context;
    return position_add(&finding->lost, range.actor, range.first, range.last);
}

static int keep_if_oldest(void *context, const struct pending_removal *found)
{
    struct finding *finding = context;
    if (found->serial >= finding->serial || found->removal.trimmed.length > 0 ||
        !position_is_done(&finding->lost, found->id)) {
        return 0;
    }
    finding->serial = found->serial;
    finding->id = found->id;
    buffer_clear(finding->data);
    return removal_encode(&found->removal, finding->data);
}

// Advances *serial over the records that it has seen. Returns 0, RECORDS_END or an error.
static int search_settled(struct finding *finding, struct disk *log, uint64_t *serial)
{
    struct record_reader reader = {0};
    struct pending_removal *found;
    int result = record_reader_seek_serial(&reader, log, *serial);
    for (unsigned i = 0; result == 0 && i < RECORDS_PER_STEP_MAX && *serial < finding->serial;
         i++) {
        result = record_reader_next(&reader, &found);
        if (result == 0) {
            *serial = found->serial;
            result = keep_if_oldest(finding, found);
            pending_removal_free(found);
        }
    }
    record_reader_deinit(&reader);
    return result;
}

// An earlier removal does not count, because the sweep drops it in favour of the lost one.
static int check_repeats(void *context, const struct pending_removal *found)
{
    const struct finding *finding = context;
    bool repeats = found->serial > finding->serial &&
                   bytes_equal(found->removal.names.text, finding->wanted->names.text) &&
                   !position_is_done(&finding->lost, found->id) &&
                   removal_covers(&found->removal, finding->wanted);
    return repeats ? IS_REPEATED : 0;
}

// Returns IS_REPEATED if a removal that is not lost takes the same events, 0, or an error.
static int find_repeat(struct store *store, struct finding *finding)
{
    struct removal wanted;
    int result = removal_decode(buffer_bytes(finding->data), &wanted);
    if (result != 0) {
        return result;
    }
    const struct filter_entry *names = &wanted.names;
    struct record_reader reader = {0};
    finding->wanted = &wanted;
    result = gone_each_pending(store->gone, names->is_exact ? names->text : bytes_of_text(""),
                               check_repeats, finding);
    if (result == 0) {
        result = gone_each_settled(store->log, names, true, check_repeats, finding);
    }
    if (result == 0 && removal_has_list(&wanted)) {
        result = record_reader_seek_lists(&reader, store->log, names->text);
        if (result == 0) {
            result = record_reader_visit(&reader, check_repeats, finding);
        }
    }
    finding->wanted = NULL;
    record_reader_deinit(&reader);
    removal_deinit(&wanted);
    return result;
}

// The pending removals come first, so that none is missed while the sweep settles it.
static int find_next(struct store *store, struct read *read, struct finding *finding)
{
    int result = gone_each_lost(store->log, add_range, finding);
    if (result == 0) {
        result = gone_each_after(store->gone, read->view.told_serial, bytes_of(NULL, 0),
                                 keep_if_oldest, finding);
    }
    if (result == 0) {
        result = search_settled(finding, store->log, &read->view.told_serial);
    }
    if (result < 0) {
        return result;
    }
    bool has_ended = result == RECORDS_END;
    if (finding->serial == UINT64_MAX || (!has_ended && read->view.told_serial < finding->serial)) {
        buffer_clear(finding->data);
        read->done = has_ended;
        return 0;
    }
    read->view.told_serial = finding->serial;
    read->lost_removals.id = finding->id;
    result = find_repeat(store, finding);
    if (result == IS_REPEATED) {
        buffer_clear(finding->data);
        return 0;
    }
    return result;
}

int read_step_lost_removals(struct store *store, struct read *read)
{
    assert(read->kind == READ_LOST_REMOVALS);
    struct finding finding = {.data = &read->lost_removals.data, .serial = UINT64_MAX};
    buffer_clear(&read->lost_removals.data);
    read->done = false;
    int err = find_next(store, read, &finding);
    position_deinit(&finding.lost);
    return err;
}
