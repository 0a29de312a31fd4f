// Finds tables that a rebuild writes although `tables` omits them. They are not emptied, so they
// get every event a second time.
#pragma once

#include "client-cli/connect/projection/projection_state.h"

// Appends the tables that the open transaction has written so far. Only PostgreSQL needs them.
enum run_outcome writes_list_earlier(struct projection *projection, struct buffer *earlier);

// Refuses a file whose statements write such a table. They were just prepared.
enum run_outcome writes_check_statements(struct projection *projection,
                                         const struct buffer *earlier);

// Names each such table, including those of triggers. Call it just before the commit.
enum run_outcome writes_warn(struct projection *projection);
