// What the operator should know about a member before retiring it or giving up its events.
#pragma once

#include "client-cli/admin/cluster_print.h"

enum { CLUSTER_PRESENCE_LENGTH = 512 };

// Writes sentences for the question of `retire` or `lost`: whether the member is running or may
// only be stopped. Each begins with a space. The text is empty if the status tells nothing of use.
void cluster_presence_describe(const struct cluster_table *table,
                               const struct weir_cluster_action *request,
                               char out[CLUSTER_PRESENCE_LENGTH]);
