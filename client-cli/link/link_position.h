// The position of a link: how far the source has been copied. It is stored at the target as a JSON
// event in /.links/NAME, in the same transaction as the copies.
#pragma once

#include "client-cli/follow/link_cluster.h"
#include "client-cli/link/link_coverage.h"
#include "client-cli/link/link_history.h"
#include "proto/base/bytes.h"
#include "proto/base/limits.h"
#include "proto/text/json_writer.h"

enum { LINK_RUN_SIZE = 17, LINK_POSITIONS_PER_TRIM = 100 };

// The first copy that got another number than its original has.
struct link_renumbering {
    char name[NAMESPACE_BYTES_MAX + 1]; // at the target; empty if all numbers are the same
    uint64_t from;
    uint64_t to; // 0: the copy is a plain event
};

// How the copies differ from the source, since the first run or the last reset.
struct link_report {
    uint64_t skipped;  // events, by --on-misfit or --on-lost
    uint64_t missed;   // notices that events were removed before they were copied
    uint64_t splits;   // transactions that ended inside a produce, because it was too large
    bool is_unmatched; // no event has matched the patterns
    struct link_renumbering renumbering;
};

// Zero-initialised is empty. All texts are C strings.
struct link_position {
    char source[WEIR_UUID_TEXT_SIZE];   // the cluster to which the cursor belongs
    char *cursor;                       // all events up to it are copied
    char *patterns;                     // sorted, and each followed by a line feed
    enum dot_rule dots;                 // of the patterns; see link_position_set_dots
    char into[NAMESPACE_BYTES_MAX + 1]; // the prefix of the copies' namespaces
    char run[LINK_RUN_SIZE];            // the process that wrote it; empty after a reset
    char stuck[LINK_STUCK_SIZE];        // why the link cannot go on; empty if it can
    char partial[LINK_STUCK_SIZE];      // why the source may deliver only some events; or empty
    struct link_report report;
    uint64_t heartbeat_ms; // the next position is due after it
    // The events that were skipped since the last copy: how many, the age of the first, and why the
    // last one was.
    uint64_t skipped_in_row;
    uint64_t skipping_ms;
    char skip_reason[LINK_STUCK_SIZE];
    // The events of former patterns that are copied. They may lie after `cursor`, and the link then
    // is catching up with the older events of its new patterns.
    struct link_coverage earlier;
    bool is_catching_up;         // set by link_position_parse, and not written
    struct link_history history; // since the first run or the last reset; empty with `earlier`
};

void link_position_deinit(struct link_position *position);

// Sets the rule of the patterns, and of those that are added to `earlier`.
void link_position_set_dots(struct link_position *position, enum dot_rule dots);

// Whether a pattern misses names because the link has the old rule.
bool link_position_skips_dots(const struct link_position *position);

// Reads the data of an event into an empty position, which must be deinitialised in any case.
// Unknown members are ignored. ERR_INVALID or ERR_LIMIT with a reason, ERR_MEMORY.
int link_position_parse(struct bytes data, struct link_position *position,
                        struct reason *reason) MUST_CHECK;

// Writes the data of such an event.
void link_position_write(const struct link_position *position, struct json_writer *to);

// Writes the members of a row of `weir link list`, without braces.
void link_position_write_row(const struct link_position *position, struct json_writer *to);

bool link_position_has_pattern(const struct link_position *position, const char *pattern);

bool link_report_equals(const struct link_report *a, const struct link_report *b);

// Writes a sentence for people. The namespace is not made safe for a terminal.
void link_renumbering_describe(const struct link_renumbering *renumbering,
                               char out[LINK_STUCK_SIZE]);

// Returns the patterns in the form of a position, or NULL without memory. The caller frees it.
char *link_position_join_patterns(const char *const *patterns, size_t count);

// Writes such patterns for people: '/a/**' '/b'. A long list is shortened.
enum { LINK_PATTERNS_SHOWN_SIZE = 160 };
void link_position_show_patterns(const char *patterns, char out[LINK_PATTERNS_SHOWN_SIZE]);
