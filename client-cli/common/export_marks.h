// The lines of an export that are no events: {"mark":"export","cluster":"UUID"} in front, with
// {"mark":"pattern","pattern":"/a/**"} for each that chose its namespaces, then now and again
// {"mark":"cursor","cursor":"@..."}, and {"mark":"end","cursor":"@..."} behind the last.
// A cursor covers all events before it, so an export goes on behind the last of them.
// Without patterns, the token's rights choose the namespaces. They may follow the first line:
// {"mark":"reads","pattern":"/a/**"} for each right, or {"mark":"reads","type":"all"}.
// DOTS_MATCHED_MARK (dots.h) may follow the patterns, as if it were one.
// A restored cluster then names that of its backup: {"mark":"restored","cluster":"UUID"}.
// The marks of erasures are in erasure_marks.h.
#pragma once

#include "proto/base/bytes.h"
#include "proto/base/err.h"
#include "proto/base/limits.h"
#include "proto/model/reading/glob.h"

struct weir;

enum { EXPORT_CLUSTER_SIZE = 37 };

#define EXPORT_LINE_BYTES_MAX (6 * EVENT_DATA_BYTES_CEILING + MIB) // six bytes for one: \u0000

enum export_mark_kind {
    EXPORT_MARK_NONE, // any other line
    EXPORT_MARK_BEGIN,
    EXPORT_MARK_PATTERN,
    EXPORT_MARK_READS,
    EXPORT_MARK_READS_ALL,
    EXPORT_MARK_RESTORED,
    EXPORT_MARK_ARCHIVE, // only in an archive: its id
    EXPORT_MARK_CURSOR,
    EXPORT_MARK_NEXT, // only in an archive: the folder of the next file
    EXPORT_MARK_END,
};

// What stands in the mark: the uuid of the cluster (BEGIN), the pattern as JSON has it, or the
// cursor; a view of the line.
enum export_mark_kind export_mark_read(struct bytes line, struct bytes *value_out);

// Whether the line is empty or has only white space. Readers ignore such lines.
bool export_line_is_blank(struct bytes line);

// Sets *is_whole to whether this line of the cluster's export is an end mark; a blank line leaves
// it unchanged. ERR_INVALID: the export of another cluster begins there, as in joined files.
int export_mark_follow(struct bytes line, const char *cluster, bool *is_whole,
                       struct reason *reason) MUST_CHECK;

// Appends the line. ERR_MEMORY.
int export_mark_append(struct buffer *out, enum export_mark_kind kind,
                       const char *value) MUST_CHECK;

// Appends the marks of the patterns, and of their rule if that makes a difference. ERR_MEMORY.
int export_marks_append_patterns(struct buffer *out, const char *const *patterns, size_t count,
                                 enum dot_rule dots) MUST_CHECK;

// Returns the rule that such marks name.
enum dot_rule export_marks_dots(struct bytes patterns);

// Says so if an export with these marks omits names that a new one at this client's node would get.
void export_marks_warn_of_dots(struct bytes marks, const char *const *patterns, size_t count,
                               const struct weir *weir);

// How many bytes the patterns take in front of this text.
size_t export_marks_patterns(struct bytes text);

// The same for the rights.
size_t export_marks_reads(struct bytes text);

// Appends the marks for these rights: one per line, NULL for all. ERR_MEMORY.
int export_marks_append_reads(struct buffer *out, const char *reads) MUST_CHECK;

// Whether both have the same marks, in any order. Each ends with a newline.
bool export_marks_equal(struct bytes a, struct bytes b);

// Finds the last whole line with a cursor, and returns how many bytes end with it; 0: no cursor.
size_t export_mark_last(struct bytes text, struct bytes *cursor_out);
