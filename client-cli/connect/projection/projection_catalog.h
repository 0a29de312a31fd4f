// Asks the catalog of SQLite or PostgreSQL about a projection's tables, which are spelled as in
// SQL.
#pragma once

#include "client-cli/connect/projection/projection_state.h"

// SQL for PostgreSQL: a subquery with the ids of the tables that are the lines of a parameter.
#define CATALOG_IDS_OF(parameter)                                                                  \
    "(SELECT id::oid FROM unnest(string_to_array(" parameter ", chr(10))) line, "                  \
    "to_regclass(nullif(line, '')) id WHERE id IS NOT NULL)"

// Begins a query with a row for each table of $1 and each of its publications. These may name a
// partition, or the root of its tree.
#define CATALOG_WITH_PUBLISHED                                                                     \
    "WITH RECURSIVE published AS (SELECT own.oid AS id, own.relname AS name, own.relreplident, "   \
    "pubname, pubinsert, pubdelete, pubtruncate FROM pg_publication "                              \
    "JOIN pg_publication_tables USING (pubname) JOIN pg_namespace n ON nspname = schemaname "      \
    "JOIN pg_class c ON c.relnamespace = n.oid AND c.relname = tablename JOIN pg_class own "       \
    "ON coalesce(pg_partition_root(own.oid), own.oid) = coalesce(pg_partition_root(c.oid), c.oid)" \
    " WHERE own.oid IN " CATALOG_IDS_OF("$1") ") "

// Sets the word that follows DROP, or an empty text if there is no such table or view.
enum run_outcome catalog_find_table(struct projection *projection, const char *table,
                                    char kind_out[WORD_SIZE]);

// Whether a table of this kind has rows that DELETE removes.
bool catalog_has_own_rows(const char *kind);

// For a full-text index of SQLite that does not store its text, sets the command that resets it.
// That is "rebuild" if it reads the text from another table. Otherwise it sets an empty text.
enum run_outcome catalog_find_reset(struct projection *projection, const char *table,
                                    char command_out[WORD_SIZE]);

// RUN_STOP if a table outside `tables` has a foreign key to this one.
enum run_outcome catalog_check_referrers(struct projection *projection, const char *table);

// The remaining functions append lines.

// The names in `tables`.
enum run_outcome catalog_list_tables(struct projection *projection, struct buffer *lines);

// The name of an existing table or view, in one spelling that does not depend on search_path.
enum run_outcome catalog_list_full_name(struct projection *projection, const char *table,
                                        struct buffer *lines);

// Describes the columns of all tables, or of one. A view has none.
enum run_outcome catalog_list_columns(struct projection *projection, struct buffer *lines);
enum run_outcome catalog_list_columns_of(struct projection *projection, const char *table,
                                         struct buffer *lines);

// The reasons not to drop this table: publications, row security, and views, partitions and the
// like that need it and are outside `tables`.
enum run_outcome catalog_list_obstacles(struct projection *projection, const char *table,
                                        struct buffer *lines);

// A harm for each table in which row security may hide old rows from DELETE.
enum run_outcome catalog_list_hidden(struct projection *projection, struct buffer *lines);

// Statements that lock the existing tables exclusively.
enum run_outcome catalog_list_locks(struct projection *projection, struct buffer *lines);

// Statements that drop the existing views and tables.
enum run_outcome catalog_list_drops(struct projection *projection, struct buffer *lines);

// Statements that restart this sequence, or those that `setup` gives this table, unless other
// tables use them.
enum run_outcome catalog_list_restarts(struct projection *projection, const char *table,
                                       struct buffer *lines);

// The foreign keys to the table that lack an index, so that each deleted row costs a scan.
enum run_outcome catalog_list_slow_keys(struct projection *projection, const char *table,
                                        struct buffer *lines);
