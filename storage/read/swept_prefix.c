// Only settled removals count. Their events have left the chunks, so skipping them changes neither
// what a read hides nor what it reports, whatever its serial. A trim counts only for a read of
// numbered events, because it leaves plain events inside its position. For other reads, and after
// expiry, only earlier reads can tell where the events begin.

#include "storage/read/swept_prefix.h"

#include "storage/read/readers.h"
#include "storage/removal/gone_records.h"
#include "storage/store_state.h"

enum { RECORDS_MAX = 256 }; // of the name, and again of all patterns

struct prefix_search {
    struct bytes name;
    bool wants_only_numbered;
    struct version_vector *prefix;
    unsigned records_count;
    bool has_risen;
};

// A trim leaves the events without numbers, and a due time leaves those that have not expired.
static bool takes_all_wanted(const struct prefix_search *search, const struct removal *removal)
{
    return (removal->trimmed.length == 0 || search->wants_only_numbered) && removal->due_ms == 0 &&
           !removal->is_behind_seals;
}

static int add_removal(void *context, const struct pending_removal *settled)
{
    struct prefix_search *search = context;
    const struct removal *removal = &settled->removal;
    if (++search->records_count > RECORDS_MAX) {
        return RECORDS_END;
    }
    if (!takes_all_wanted(search, removal) ||
        !removal_matches_name(removal, settled->glob, search->name) ||
        version_vector_includes(search->prefix, &removal->position.vector)) {
        return 0;
    }
    search->has_risen = true;
    return version_vector_merge(search->prefix, &removal->position.vector);
}

static int visit_records(struct prefix_search *search, struct record_reader *reader,
                         struct disk *log)
{
    const struct filter_entry name = {.text = search->name, .is_exact = true};
    const struct pattern_skip wanted = {.prefix = search->name, .is_whole_name = true};
    int result = record_reader_seek_name(reader, log, &name, true);
    if (result == 0) {
        result = record_reader_visit(reader, add_removal, search);
    }
    if (result >= 0) {
        result = record_reader_seek_patterns(reader, log, wanted);
    }
    search->records_count = 0;
    return result != 0 ? result : record_reader_visit(reader, add_removal, search);
}

bool swept_prefix_raise(struct store *store, const struct filter *filter,
                        struct version_vector *prefix)
{
    struct prefix_search search = {.prefix = prefix};
    if (!filter || !filter_only_name(filter, &search.name) || gone_serial(store->gone) == 0) {
        return false;
    }
    search.wants_only_numbered = filter_wants_only_numbered(filter);
    search.has_risen = empty_prefixes_raise(store->readers->empty_prefixes, search.name, prefix);
    struct record_reader reader = {.has_limit = true};
    (void)visit_records(&search, &reader, store->log);
    record_reader_deinit(&reader);
    return search.has_risen;
}
