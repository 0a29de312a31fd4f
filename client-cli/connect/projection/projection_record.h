// The rows of weir_definitions, which say from which file a projection's tables were made. Tables
// may exist without such rows, so a record may be empty.
#pragma once

#include "client-cli/connect/projection/projection_state.h"

// Fills projection->record.
enum run_outcome record_load(struct projection *projection);

enum record_cause {
    RECORD_CREATED, // `setup` has just run
    RECORD_KEPT,    // the tables stay, with another file or other rows
    RECORD_FOUND,   // the tables exist, but have no record
};

// Replaces the stored record, in the open transaction. The loaded one stays.
enum run_outcome record_store(struct projection *projection, enum record_cause cause);

// Likewise for RECORD_CREATED. `objects` describes what `setup` has made, except columns.
enum run_outcome record_store_created(struct projection *projection, const struct buffer *objects);

// Finds out whether `setup` and the columns of the tables are as recorded.
enum run_outcome record_check_tables(struct projection *projection, bool *are_same_out);

// Whether the file has another `setup` than the record.
bool record_has_other_setup(const struct projection *projection);

// Whether the recorded `setup` made the column or object with this description.
bool record_has_made(const struct projection *projection, struct bytes description);

// Says what the rows of the recorded file lack.
void record_say_changes(struct projection *projection);
