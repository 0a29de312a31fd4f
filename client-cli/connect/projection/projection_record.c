// A record has these lines, each in a row:
//
//   setup HASH         of its statements
//   columns HASH       of the tables, as the catalog describes them
//   type HASH NAME     of the statements for an event type
//   made DESCRIPTION   a table or view, column, type or sequence that `setup` made; other
//                      descriptions are ignored
#include "client-cli/connect/projection/projection_record.h"

#include <inttypes.h>
#include <stdio.h>

#include "client-cli/connect/projection/projection_catalog.h"
#include "proto/base/hash.h"

#define MADE_TABLE "made TABLE "
#define MADE_EARLIER "made by an earlier setup" // than that of the line `setup`

enum { HASH_DIGITS = 16, TYPE_PREFIX_LENGTH = sizeof "type " - 1 + HASH_DIGITS + 1 };

static bool has_hash(const struct projection *projection, const char *prefix, uint64_t hash)
{
    char text[HASH_DIGITS + 1];
    snprintf(text, sizeof text, "%016" PRIx64, hash);
    return lines_have(&projection->record, prefix, bytes_of_text(text));
}

static bool has_prefix(struct bytes line, const char *prefix)
{
    return line.length >= strlen(prefix) && memcmp(line.data, prefix, strlen(prefix)) == 0;
}

static bool has_line_with(const struct projection *projection, const char *prefix)
{
    struct bytes line;
    for (struct bytes rest = buffer_bytes(&projection->record); lines_take(&rest, &line);) {
        if (has_prefix(line, prefix)) {
            return true;
        }
    }
    return false;
}

static uint64_t hash_setup(const struct projection *projection)
{
    const struct projection_steps *setup = &projection->file.setup;
    uint64_t hash = 0;
    for (size_t i = 0; i < setup->count; i++) {
        hash = hash64_keyed(bytes_of_text("setup"), hash + setup->list[i].statement.hash);
    }
    return hash;
}

// A sum does not depend on the order of `tables`.
static uint64_t hash_columns(const struct buffer *columns)
{
    uint64_t hash = 0;
    struct bytes line;
    for (struct bytes rest = buffer_bytes(columns); lines_take(&rest, &line);) {
        hash += hash64(line);
    }
    return hash;
}

static enum run_outcome list_types(struct projection *projection, struct buffer *lines)
{
    const struct projection_steps *events = &projection->file.events;
    enum run_outcome outcome = RUN_OK;
    uint64_t hash = 0;
    for (size_t i = 0; outcome == RUN_OK && i < events->count; i++) {
        struct bytes type = events->list[i].type;
        hash = hash64_keyed(type, hash + events->list[i].statement.hash);
        if (i + 1 == events->count || !bytes_equal(type, events->list[i + 1].type)) {
            outcome = lines_add(projection->run, lines, "type %016" PRIx64 " %.*s", hash,
                                (int)type.length, (const char *)type.data);
            hash = 0;
        }
    }
    return outcome;
}

// Appends those lines of `from` that begin with `wanted`, each after `prefix`.
static enum run_outcome copy_lines(struct connect_run *run, const struct buffer *from,
                                   const char *wanted, const char *prefix, struct buffer *to)
{
    enum run_outcome outcome = RUN_OK;
    struct bytes line;
    for (struct bytes rest = buffer_bytes(from); outcome == RUN_OK && lines_take(&rest, &line);) {
        if (has_prefix(line, wanted)) {
            outcome =
                lines_add(run, to, "%s%.*s", prefix, (int)line.length, (const char *)line.data);
        }
    }
    return outcome;
}

enum run_outcome record_load(struct projection *projection)
{
    char kind[WORD_SIZE];
    buffer_clear(&projection->record);
    enum run_outcome outcome = catalog_find_table(projection, "weir_definitions", kind);
    if (outcome != RUN_OK || !kind[0]) {
        return outcome;
    }
    return projection_query_lines(
        projection, "SELECT line FROM weir_definitions WHERE name = $1 ORDER BY place",
        TEXTS(projection->options->name), &projection->record);
}

static enum run_outcome list_made_tables(struct projection *projection, struct buffer *lines)
{
    LINES names = {0};
    enum run_outcome outcome = RUN_OK;
    for (size_t i = 0; outcome == RUN_OK && i < projection->file.tables_count; i++) {
        outcome = catalog_list_full_name(projection, projection->file.tables[i], &names);
    }
    return outcome == RUN_OK ? copy_lines(projection->run, &names, "", MADE_TABLE, lines) : outcome;
}

// `objects` is NULL unless `setup` has just run.
static enum run_outcome describe_file(struct projection *projection, const struct buffer *objects,
                                      struct buffer *lines)
{
    struct connect_run *run = projection->run;
    const struct buffer *old = &projection->record;
    LINES made = {0};
    enum run_outcome outcome = catalog_list_columns(projection, &made);
    if (outcome != RUN_OK ||
        (outcome = lines_add(run, lines, "columns %016" PRIx64, hash_columns(&made))) != RUN_OK ||
        (outcome = list_types(projection, lines)) != RUN_OK ||
        (outcome = lines_add(run, lines, "setup %016" PRIx64, hash_setup(projection))) != RUN_OK) {
        return outcome;
    }
    if (!objects && old->length > 0) {
        if (record_has_other_setup(projection) && !has_line_with(projection, MADE_EARLIER)) {
            outcome = lines_add(run, lines, MADE_EARLIER);
        }
        return outcome == RUN_OK ? copy_lines(run, old, "made ", "", lines) : outcome;
    }
    if (objects && ((outcome = list_made_tables(projection, lines)) != RUN_OK ||
                    (outcome = copy_lines(run, objects, "", "", &made)) != RUN_OK)) {
        return outcome;
    }
    return projection_has_setup(projection) ? copy_lines(run, &made, "", "made ", lines) : RUN_OK;
}

static enum run_outcome store_lines(struct projection *projection, const struct buffer *objects)
{
    const char *name = projection->options->name;
    LINES lines = {0};
    enum run_outcome outcome = describe_file(projection, objects, &lines);
    if (outcome == RUN_OK) {
        outcome = projection_query_word(projection, "DELETE FROM weir_definitions WHERE name = $1",
                                        TEXTS(name), NULL);
    }
    struct bytes line;
    for (struct bytes rest = buffer_bytes(&lines); outcome == RUN_OK && lines_take(&rest, &line);) {
        char place[WORD_SIZE];
        snprintf(place, sizeof place, "%td", line.data - lines.data);
        const struct database_value values[] = {{DATABASE_TEXT, bytes_of_text(name)},
                                                {DATABASE_NUMBER, bytes_of_text(place)},
                                                {DATABASE_TEXT, line}};
        outcome = projection->database->query(projection->database,
                                              "INSERT INTO weir_definitions VALUES ($1, $2, $3)",
                                              (struct database_row){values, 3}, NULL, NULL);
    }
    return outcome;
}

enum run_outcome record_store(struct projection *projection)
{
    return store_lines(projection, NULL);
}

enum run_outcome record_store_created(struct projection *projection, const struct buffer *objects)
{
    return store_lines(projection, objects);
}

enum run_outcome record_find_other_columns(struct projection *projection, bool *are_found_out)
{
    LINES columns = {0};
    enum run_outcome outcome = catalog_list_columns(projection, &columns);
    *are_found_out =
        projection->record.length > 0 && !has_hash(projection, "columns ", hash_columns(&columns));
    return outcome;
}

// Records up to version 1.3.0 name only the columns, so they know neither views nor schemas. A
// projection without a record has created all its tables.
static enum run_outcome find_created_columns(struct projection *projection, const char *table,
                                             bool *is_found_out)
{
    LINES columns = {0};
    enum run_outcome outcome = catalog_list_columns_of(projection, table, &columns);
    const char *column = lines_text(&columns); // "the column TABLE.NAME TYPE"
    char prefix[2 * WORD_SIZE];
    snprintf(prefix, sizeof prefix, "made %.*s.", (int)strcspn(column, "."), column);
    *is_found_out =
        projection->record.length == 0 || columns.length == 0 || has_line_with(projection, prefix);
    return outcome;
}

enum run_outcome record_find_created(struct projection *projection, const char *table,
                                     bool *is_found_out)
{
    if (!has_line_with(projection, MADE_TABLE)) {
        return find_created_columns(projection, table, is_found_out);
    }
    LINES names = {0};
    enum run_outcome outcome = catalog_list_full_name(projection, table, &names);
    struct bytes rest = buffer_bytes(&names);
    struct bytes name;
    *is_found_out = lines_take(&rest, &name) && lines_have(&projection->record, MADE_TABLE, name);
    return outcome;
}

bool record_has_other_setup(const struct projection *projection)
{
    return projection->record.length > 0 && projection->file.setup.count > 0 &&
           !has_hash(projection, "setup ", hash_setup(projection));
}

bool record_has_run_setup(const struct projection *projection)
{
    return projection->record.length > 0 && !record_has_other_setup(projection) &&
           !has_line_with(projection, MADE_EARLIER);
}

bool record_has_made(const struct projection *projection, struct bytes description)
{
    return lines_have(&projection->record, "made ", description);
}

// Returns the name in a line of a type. Its data is NULL for other lines.
static struct bytes type_of(struct bytes line)
{
    return has_prefix(line, "type ") && line.length >= TYPE_PREFIX_LENGTH
               ? bytes_of(line.data + TYPE_PREFIX_LENGTH, line.length - TYPE_PREFIX_LENGTH)
               : bytes_of(NULL, 0);
}

static bool has_type(const struct buffer *lines, struct bytes type)
{
    struct bytes line;
    for (struct bytes rest = buffer_bytes(lines); lines_take(&rest, &line);) {
        if (bytes_equal(type_of(line), type)) {
            return true;
        }
    }
    return false;
}

void record_say_changes(struct projection *projection)
{
    struct connect_run *run = projection->run;
    const struct buffer *old = &projection->record;
    LINES types = {0};
    if (old->length == 0 || list_types(projection, &types) != RUN_OK) {
        run_say(run, "the rows keep what the old statements wrote, and lack all that only the new "
                     "ones would have taken from earlier events");
        return;
    }
    struct bytes line;
    for (struct bytes rest = buffer_bytes(&types); lines_take(&rest, &line);) {
        struct bytes type = type_of(line);
        if (!lines_have(old, "", line)) {
            run_say(run, "%s earlier events of the type %.*s",
                    has_type(old, type) ? "the rows keep what the old statements made of"
                                        : "the rows lack what the new statements would make of",
                    (int)type.length, (const char *)type.data);
        }
    }
    for (struct bytes rest = buffer_bytes(old); lines_take(&rest, &line);) {
        struct bytes type = type_of(line);
        if (type.data && !has_type(&types, type)) {
            run_say(run,
                    "the rows keep what the old statements made of earlier events of the type %.*s",
                    (int)type.length, (const char *)type.data);
        }
    }
    if (record_has_other_setup(projection)) {
        run_say(run,
                "'setup' has changed, but was not run. In the old rows, a column that you have "
                "added has only its default");
    }
}
