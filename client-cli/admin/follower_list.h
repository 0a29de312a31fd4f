// All followers that a client may see, and their table.
#pragma once

#include "client-cli/common/output.h"
#include "client/weir.h"

// Zero-initialised, it is empty.
struct follower_list {
    struct weir_follower **rows; // the stalled first, then those with parked jobs, then by name
    size_t count;
    size_t stalled_count;
};

// Fills an empty list. Returns 0, WEIR_WOKEN, or an error of libweir with a reason. After a failure
// the list is partial, and the client may have requests whose results nobody takes.
int follower_list_load(struct follower_list *list, struct weir *weir,
                       struct reason *reason) MUST_CHECK;
void follower_list_deinit(struct follower_list *list);

// Appends the table for people, with each reason below its row. ERR_MEMORY.
int follower_list_print(const struct follower_list *list, struct output *output) MUST_CHECK;
