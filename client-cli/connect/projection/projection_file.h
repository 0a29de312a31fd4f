// The YAML file of a projection: its patterns, its tables, and the SQL that makes and fills them.
#pragma once

#include "client-cli/connect/projection/statement.h"

enum { PROJECTION_TABLES_MAX = 256 };

#define PROJECTION_OTHER_TYPES "*"

struct projection_step {
    struct bytes type;          // of the events for which it runs; empty in the setup
    struct statement statement; // its `sql` is NULL for a type with an empty list
    int line;
    size_t prepared; // for the caller
};

struct projection_steps {
    struct projection_step *list; // in the order of the file
    size_t count;
};

// Zero-initialised is empty.
struct projection_file {
    struct patterns patterns;
    const char *tables[PROJECTION_TABLES_MAX]; // and views, spelled as in SQL
    size_t tables_count;
    struct projection_steps setup;
    struct projection_steps events;
    uint64_t hash; // of the statements and their types

    // Private: these own the texts.
    struct buffer source;
    struct fy_parser *parser;
    struct fy_document *document;
};

// Appends the file's bytes to `text`. Returns 0 or an errno.
int projection_file_load(const char *path, struct buffer *text) MUST_CHECK;

// Parses options->file_text. RUN_STOP names the line of a mistake. Deinit it after a failure too.
enum run_outcome projection_file_read(struct projection_file *file, struct connect_run *run,
                                      bool is_sqlite) MUST_CHECK;

void projection_file_deinit(struct projection_file *file);
