// What somebody may do: the names that he may produce to and consume from, or everything. A right
// is an exact name or a whole subtree ("/orders/**", "**"), so that it can be decided whether a
// pattern stays within it. A subtree holds all names that begin as it does, also those with dots
// that its pattern would pass over, but none of the system's.
#pragma once

#include "proto/model/events/event.h"
#include "proto/model/reading/filter.h"

enum { RIGHTS_ENTRIES_MAX = 32 };

struct rights_list {
    struct filter_entry entries[RIGHTS_ENTRIES_MAX];
    uint32_t count; // 0: nothing
};

// Views; whoever keeps one copies what it needs.
struct rights {
    bool is_admin;     // everything, whatever the lists say
    bool is_for_url;   // the token may stand in URLs, so it may either consume or produce
    bool may_monitor;  // it may read metrics and status
    bool may_delegate; // it may sign derived tokens (derived_token.h)
    struct rights_list produce;
    struct rights_list consume; // it may read these names, also through durable subscriptions
    struct rights_list read;    // it may only read these; the limit is for both lists together
    struct rights_list trim;    // where produced events may have a time to live
};

// Returns a name, unless the text has a wildcard. rights_text.h also takes escapes.
struct filter_entry rights_entry(struct bytes text);

// ERR_INVALID or ERR_LIMIT, with a reason that names the entry, unless each of them is a name or a
// whole subtree, and none the system's; or if they are too much for a URL.
int rights_check(const struct rights *rights, struct reason *reason) MUST_CHECK;

// Whether any of the lists has an entry.
bool rights_name_anything(const struct rights *rights);

bool rights_equal(const struct rights *a, const struct rights *b);

// They must be sound. The layout is fixed (docs/protocol.md, "Rights"). ERR_MEMORY leaves `out` as
// it was.
int rights_encode(const struct rights *rights, struct buffer *out) MUST_CHECK;

// Takes them off the front of *rest, into which their views point. ERR_INVALID: they are cut or not
// sound, or have a flag that is not known.
int rights_decode(struct bytes *rest, struct rights *rights_out) MUST_CHECK;

// Writes the entries of a filter that matches every name that the list covers, and returns their
// count. They point into the list.
uint32_t rights_to_filter(const struct rights_list *list,
                          struct filter_entry out[2 * RIGHTS_ENTRIES_MAX]);

bool rights_cover_name(const struct rights_list *list, struct bytes name);

// Whether `consume` or `read` covers the name.
bool rights_may_read(const struct rights *rights, struct bytes name);

// Returns the entries of `consume` and `read` together, in `room` if both lists have some.
const struct rights_list *rights_readable(const struct rights *rights, struct rights_list *room);

// Whether `holder` has the rights of a derived token, whose `consume` allows only reading.
bool rights_cover_lists(const struct rights *holder, const struct rights *wanted);

// By its name; a parked event by the one that it had before, an erasure by the one that it takes,
// and an import record if a right of its writer overlaps the list.
bool rights_cover_event(const struct rights_list *list, const struct event *event);

// Whether one entry of the list covers every name that the glob can match, by the literal bytes
// with which they all begin.
bool rights_cover_glob(const struct rights_list *list, const struct glob *glob);

// The same for an entry of a filter. One that is malformed matches nothing, and is covered: whoever
// uses it is told what is wrong with it. Out of memory: false.
bool rights_cover_entry(const struct rights_list *list, const struct filter_entry *entry);

// All entries of a filter; without any it is everything.
bool rights_cover_filter(const struct rights_list *list, const struct filter_entry *entries,
                         size_t count);
