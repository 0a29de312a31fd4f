// The alarms of a node, as every status reply lists them.
#pragma once

#include "proto/model/cluster/alarm.h"

struct service;

// Replaces the contents of `out` with a line for each alarm that stands. Any loop. ERR_MEMORY.
int alarms_list(const struct service *service, struct buffer *out) MUST_CHECK;
