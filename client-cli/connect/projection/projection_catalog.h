// Asks the catalog of SQLite or PostgreSQL about a projection's tables, which are spelled as in
// SQL.
#pragma once

#include "client-cli/connect/projection/projection_state.h"

// Sets the word that follows DROP, or an empty text if there is no such table or view.
enum run_outcome catalog_find_table(struct projection *projection, const char *table,
                                    char kind_out[WORD_SIZE]);

// Whether a table of this kind has rows that DELETE removes.
bool catalog_has_own_rows(const char *kind);

// For a full-text index of SQLite that does not store its text, sets the command that resets it.
// That is "rebuild" if it reads the text from another table. Otherwise it sets an empty text.
enum run_outcome catalog_find_reset(struct projection *projection, const char *table,
                                    char command_out[WORD_SIZE]);

// Sets the name of a table that is not the projection's, and has a foreign key to this one.
enum run_outcome catalog_find_referrer(struct projection *projection, const char *table,
                                       char name_out[WORD_SIZE]);

// Sets whether this is a view that reads another entry of `tables`.
enum run_outcome catalog_find_source(struct projection *projection, const char *view,
                                     bool *is_found_out);

// The remaining functions append lines.

// The names in `tables`.
enum run_outcome catalog_list_tables(struct projection *projection, struct buffer *lines);

// Describes the columns of all tables.
enum run_outcome catalog_list_columns(struct projection *projection, struct buffer *lines);

// Describes the defaults of these columns, apart from sequences.
enum run_outcome catalog_list_defaults(struct projection *projection, struct buffer *lines);

// Has a line for each view of SQLite that can be read. There a view outlives the columns it needs.
enum run_outcome catalog_list_working_views(struct projection *projection, struct buffer *lines);

// Describes all else that is lost with the tables: grants, indexes, triggers, views and so on.
enum run_outcome catalog_list_objects(struct projection *projection, struct buffer *lines);

// Describes the grants on a table, view or sequence, as catalog_list_objects does.
enum run_outcome catalog_list_grants(struct projection *projection, const char *name,
                                     struct buffer *lines);

// Describes the rights on the tables and sequences in PostgreSQL, for catalog_list_revokes.
enum run_outcome catalog_list_rights(struct projection *projection, struct buffer *lines);

// Statements that revoke those rights on a new table, view or sequence that its predecessor in
// `rights` lacked. An object without a predecessor needs no statements.
enum run_outcome catalog_list_revokes(struct projection *projection, const char *name,
                                      const struct buffer *rights, struct buffer *lines);

// The views that prevent a DROP of the table, as "view NAME", in an order for dropping them.
enum run_outcome catalog_list_views(struct projection *projection, const char *table,
                                    struct buffer *lines);

// Statements that restart this sequence, or those that `setup` gives this table, unless other
// tables use them.
enum run_outcome catalog_list_restarts(struct projection *projection, const char *table,
                                       struct buffer *lines);

// The foreign keys to the table that lack an index, so that each deleted row costs a scan.
enum run_outcome catalog_list_slow_keys(struct projection *projection, const char *table,
                                        struct buffer *lines);
