#include "storage/read/gone_names.h"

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
