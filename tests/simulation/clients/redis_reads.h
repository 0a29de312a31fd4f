// The entries that Redis clients were given. Their ids and data are checked at once. Whether a read
// has skipped an entry is checked at the end, when it is known which entries have stayed.
#pragma once

#include "tests/simulation/clients/redis_connection.h"

enum { REDIS_COUNT_MAX = 40 }; // every read has a COUNT of at most so many

struct redis_entries {
    struct event_id events[REDIS_COUNT_MAX];
    uint32_t count;
};

// The changes to one key that a read must show. Zeros stand for none.
struct redis_known {
    struct event_id added;         // the newest entry
    struct event_number deleted;   // the last id that XDEL has removed
    struct event_number first_min; // the highest MINID that has removed entries
    struct instant deleted_at;     // when those two commands were sent
    struct instant trimmed_at;
};

// A command that returns entries of one key.
struct redis_read {
    uint8_t name;
    unsigned machine;
    uint32_t count;
    bool is_of_group;
    struct event_number first; // the range of XRANGE and XREAD, inclusive
    struct event_number last;
    struct redis_known known;
    struct instant sent_at;
};

struct redis_reads;
struct redis_reads *redis_reads_new(struct world *world);
void redis_reads_free(struct redis_reads *reads);

// Parses "TIME-NUMBER". Other words give zeros.
struct event_number redis_id_parse(struct bytes word);

// Returns the id of an entry that the machine holds, removed or not, with `back` newer ones after
// it; or the none id.
struct event_id redis_entry_held(const struct machine *machine, uint8_t name, unsigned back);

// Finds the events of a reply, and checks that they have the ids that the reply gives them. Returns
// false after a violation.
bool redis_entries_parse(struct world *world, const struct redis_read *read,
                         const struct redis_reply *reply, struct redis_entries *entries_out);

// Checks that `server` held no removal of the entries when it sent them.
void redis_entries_check_served(struct world *world, const struct redis_read *read,
                                const struct redis_entries *entries, unsigned server);

// Takes the answer to a read.
void redis_reads_add(struct redis_reads *reads, const struct redis_read *read,
                     const struct redis_entries *entries);

// Judges all reads by the log at the end. Call it after check_numbered, which finds the losses.
void redis_reads_check(const struct redis_reads *reads);

// Returns the ids of the key's entries in the machine's log, also of the removed ones, in order.
// The caller frees them.
struct event_id *redis_entries_list(const struct machine *machine, uint8_t name,
                                    uint32_t *count_out);
