// The former sources of a link, from whose backups its source may be restored once more.
#pragma once

#include "client-cli/follow/link_cluster.h"
#include "proto/text/json_writer.h"

struct link_former {
    char id[WEIR_UUID_TEXT_SIZE];
    struct version_vector copied; // its events that were copied before the present source
    struct version_vector shared; // its events that the present source has
};

// Zero-initialised is empty. An empty history is always correct, and only knows fewer backups.
struct link_history {
    struct link_former *formers;
    size_t count;
};

void link_history_deinit(struct link_history *history);

// Adds one item of the array that link_history_write makes. ERR_INVALID or ERR_LIMIT with a reason,
// ERR_MEMORY.
int link_history_read(struct link_history *history, struct bytes item,
                      struct reason *reason) MUST_CHECK;

// Writes a comma and a member of a position, or nothing.
void link_history_write(const struct link_history *history, struct json_writer *to);

// Whether the cluster was restored from a former source, and is not one itself.
bool link_history_leads_to(const struct link_history *history, const struct link_cluster *cluster);

// Moves the link from the source `left` to a restored cluster that has told its seals. Replaces
// *cursor by the cursor that covers the same copied events there. *was_covered_out: that cluster
// has all events that the old cursor covered. ERR_INVALID, ERR_MEMORY.
int link_history_follow(struct link_history *history, const char *left,
                        const struct link_cluster *cluster, char **cursor,
                        bool *was_covered_out) MUST_CHECK;
