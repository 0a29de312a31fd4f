#include "storage/removal/gone_names.h"

bool names_may_overlap(const struct filter *filter, const struct pending_removal *removal)
{
    struct bytes names = removal->removal.names.text;
    if (!filter) {
        return !namespace_is_system(names);
    }
    if (!removal->glob) {
        return filter_matches(filter, names);
    }
    for (size_t i = 0; i < filter_globs_count(filter); i++) {
        if (glob_may_overlap(filter_glob(filter, i), removal->glob)) {
            return true;
        }
    }
    return false;
}

bool names_cover(const struct filter *filter, const struct pending_removal *removal)
{
    struct bytes only;
    if (!removal->glob) {
        return filter && filter_only_name(filter, &only);
    }
    if (!filter) {
        return glob_is_everything(removal->glob);
    }
    for (size_t i = 0; i < filter_globs_count(filter); i++) {
        if (!glob_covers(removal->glob, filter_glob(filter, i))) {
            return false;
        }
    }
    return true;
}

bool names_are_wanted(const struct filter *filter, const struct pending_removal *removal)
{
    bool is_one_name = true;
    struct bytes name =
        removal->glob ? glob_prefix(removal->glob, &is_one_name) : removal->removal.names.text;
    if (!filter) {
        return !namespace_is_system(name);
    }
    if (is_one_name) {
        return filter_matches(filter, name);
    }
    for (size_t i = 0; i < filter_globs_count(filter); i++) {
        if (glob_covers(filter_glob(filter, i), removal->glob)) {
            return true;
        }
    }
    return false;
}

struct pattern_skip names_shared_prefix(const struct filter *filter)
{
    struct pattern_skip shared = {0};
    for (size_t i = 0; filter && i < filter_globs_count(filter); i++) {
        bool is_exact;
        struct bytes prefix = glob_prefix(filter_glob(filter, i), &is_exact);
        size_t length = i == 0 ? prefix.length : 0;
        while (length < prefix.length && length < shared.prefix.length &&
               prefix.data[length] == shared.prefix.data[length]) {
            length++;
        }
        shared = (struct pattern_skip){bytes_of(prefix.data, length), i == 0 && is_exact};
    }
    return shared;
}
