// The connections of one loop that have sent nothing yet, such as those of a pool that is filled in
// advance. They have no deadline, but give way to new clients. Internal to server/net.
#pragma once

#include <stdatomic.h>

#include "proto/base/instant.h"
#include "proto/base/list.h"

struct silent_list {
    struct list_node entries; // the oldest first

    // shared with the first loop
    atomic_int_fast64_t oldest_ns; // since when the first entry is silent; INSTANT_NEVER if none
    atomic_bool is_place_wanted;   // until the loop has freed its oldest one, or found none
};

struct silent_entry {
    struct list_node link; // empty while it is not in a list
    struct instant since;
};

void silent_list_init(struct silent_list *list);

// The entry must not be in a list.
void silent_list_add(struct silent_list *list, struct silent_entry *entry, struct instant now);

// Returns false if the entry was not in the list.
bool silent_list_remove(struct silent_list *list, struct silent_entry *entry);

// Returns since when the oldest entry is silent, or INSTANT_NEVER if it is so new that its first
// bytes may be on their way. Any thread.
struct instant silent_list_closable_since(const struct silent_list *list, struct instant now);
