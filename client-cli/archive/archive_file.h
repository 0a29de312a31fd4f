// The name and the text of one file of an archive (docs/details.md, "Files of an archive").
//
// The text is a whole export (export_marks.h): its first marks, the cursor at which it begins,
// events and `gone` marks, the folder of the next file, and the cursor at which it ends.
#pragma once

#include "client-cli/common/export_marks.h"
#include "client/weir.h"
#include "proto/base/limits.h"
#include "proto/model/events/version_vector.h"

#define ARCHIVE_FOLDER_PREFIX "day="
#define ARCHIVE_DAY_MS ((uint64_t)24 * 3600 * 1000)

enum { ARCHIVE_KEY_SIZE = 48, ARCHIVE_ID_SIZE = 17 };

// Number 0 is the file `_start`, which has no folder and no events, and only names file 1.
struct archive_name {
    uint32_t day; // since 1970-01-01, in UTC
    uint64_t number;
};

// Writes "day=2026-12-26/0000000123.json.gz".
void archive_name_format(struct archive_name name, char key_out[ARCHIVE_KEY_SIZE]);

// Returns false if the key is not that of a numbered file.
bool archive_name_parse(const char *key, struct archive_name *name_out);

// A `takeover` mark: a restored cluster continues the archive. Zero-initialised is no mark.
struct archive_takeover {
    char cluster[EXPORT_CLUSTER_SIZE]; // the former owner
    char key[ARCHIVE_KEY_SIZE];        // of the new owner's first file
    struct version_vector seals;       // covers the former owner's events that were restored
};

// Replaces *takeover, whose seals the caller frees in any case. ERR_CORRUPT, ERR_MEMORY.
int archive_takeover_read(struct bytes line, struct archive_takeover *takeover) MUST_CHECK;

// Appends the mark. ERR_MEMORY.
int archive_append_takeover(struct buffer *out, const char *cluster, const char *seals,
                            struct archive_name name) MUST_CHECK;

// Zero-initialised is valid. The views point into the text that was parsed.
struct archive_file {
    char cluster[EXPORT_CLUSTER_SIZE];
    char id[ARCHIVE_ID_SIZE]; // of the archive: random hexadecimal digits
    struct bytes patterns;    // the lines of these marks
    struct bytes reads;
    struct bytes takeovers;           // newest first
    struct archive_takeover takeover; // the newest
    struct bytes body;                // the lines of events, and of `gone` and `earlier` marks
    struct version_vector first;
    struct version_vector last;
    struct bytes first_text; // as weir_resume_cursor gave them
    struct bytes last_text;
    uint32_t next_day;
};

void archive_file_deinit(struct archive_file *file);

// Reads the marks around the body. ERR_CORRUPT and ERR_MEMORY, with a reason.
int archive_file_parse(struct archive_file *file, struct bytes text,
                       struct reason *reason) MUST_CHECK;

// The patterns as options, for a message: "-n '/a/**' -n '/b'", or "no -n". A long text is cut.
struct archive_options {
    char text[2048];
};
struct archive_options archive_file_options(const struct archive_file *file);

// Appends the two marks that end a file. ERR_MEMORY.
int archive_file_append_end(struct buffer *out, uint32_t next_day, const char *cursor) MUST_CHECK;

// Takes the first line off lines that end with a newline, and returns it without the newline.
struct bytes archive_take_line(struct bytes *lines);

// Appends the mark for a notice. ERR_MEMORY.
int archive_append_gone(struct buffer *out, const struct weir_gone *gone) MUST_CHECK;

// The same for events that were removed before the archive began, at the cursor `start`.
int archive_append_earlier(struct buffer *out, const struct weir_gone *gone,
                           const char *start) MUST_CHECK;

// A node reports removed events before the cursor reaches them, perhaps many files earlier. Appends
// the `gone` marks among the lines whose events the cursor has not passed, as repeated marks for
// the file that begins there, and such `earlier` marks as they are. ERR_MEMORY.
int archive_repeat_gone(struct buffer *out, struct bytes lines, struct bytes cursor) MUST_CHECK;

// Appends the marks of archive_repeat_gone for a restored cluster, whose cursor would never pass
// the events beyond the seals. ERR_MEMORY.
int archive_cut_gone(struct buffer *out, struct bytes lines,
                     const struct version_vector *seals) MUST_CHECK;

// The texts of a `pattern`, `reads`, `gone` or `earlier` mark; "" if it lacks the key or the text
// is too long.
struct archive_mark {
    bool is_gone;
    bool is_earlier;                     // it has the members of a `gone` mark, and `cursor`
    bool is_repeated;                    // the file before this one has the mark too
    char pattern[PATTERN_BYTES_MAX + 1]; // gone: a namespace or a pattern; "": several
    char at[4096];                       // gone: the cursor up to which events are gone
    char cursor[4096];                   // at which the archive began
    char detail[8192];                   // gone: the notice, for people
};

// Returns false if the line is not a mark.
bool archive_mark_read(struct bytes line, struct archive_mark *mark_out);

// Cuts the mark's cursors to the seals of a restore, if it can. Returns false if no event is left.
bool archive_mark_cut(struct archive_mark *mark, const struct version_vector *seals);

// Whether the cursor has passed all events of a `gone` mark. False if the mark does not tell.
bool archive_mark_is_passed(const struct archive_mark *mark, const struct version_vector *cursor);

// Whether a reader with these accounted removals (resume_cursor.h) knows those of an `earlier`
// mark.
bool archive_mark_is_accounted(const struct archive_mark *mark, struct bytes accounted);

// The keys with which the line of an event begins.
struct archive_line {
    struct event_id id;
    struct bytes name;
    struct bytes timestamp;
};

// Reads these keys without looking at the rest of the line. Returns false unless they stand as an
// export writes them, and the namespace has no escapes. Then use event_json_read.
bool archive_line_read(struct bytes line, struct archive_line *line_out);
