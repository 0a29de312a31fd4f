// The rows of weir_definitions, which say from which file a projection's tables were made. Tables
// may exist without such rows, so a record may be empty.
#pragma once

#include "client-cli/connect/projection/projection_state.h"

// Fills projection->record.
enum run_outcome record_load(struct projection *projection);

// Replaces the stored record, in the open transaction. The loaded one stays.
enum run_outcome record_store(struct projection *projection);

// Likewise when `setup` has just run. `objects` describes its types and sequences.
enum run_outcome record_store_created(struct projection *projection, const struct buffer *objects);

// Sets whether the tables have other columns than the record. An empty record has no others.
enum run_outcome record_find_other_columns(struct projection *projection, bool *are_found_out);

// Sets whether the recorded `setup` created this existing table or view.
enum run_outcome record_find_created(struct projection *projection, const char *table,
                                     bool *is_found_out);

// Whether the file has another `setup` than the record.
bool record_has_other_setup(const struct projection *projection);

// Whether the file's `setup` has run, and was not merely accepted.
bool record_has_run_setup(const struct projection *projection);

// Whether the recorded `setup` made the type or sequence with this description.
bool record_has_made(const struct projection *projection, struct bytes description);

// Says what the rows of the recorded file lack.
void record_say_changes(struct projection *projection);
