// Reads stored events at one end of a link, apart from the subscription that is copied.
#pragma once

#include "client-cli/follow/link_end.h"

// Returns whether the scan goes on. The event is valid during the call.
typedef bool link_scan_visit(void *context, const struct weir_event *event);

// The end must have no other subscription. All functions have the outcomes of an end.

// Visits the selected events that the node has now, in canonical order.
int link_scan_events(struct link_end *end, struct weir_subscribe_options options,
                     link_scan_visit *visit, void *context) MUST_CHECK;

// Returns the cursor at which such a subscription begins. The caller frees it.
int link_scan_find_start(struct link_end *end, struct weir_subscribe_options options,
                         char **cursor_out) MUST_CHECK;

// Finds out whether a subscription from the cursor is told of removed events. No event is sent.
int link_scan_find_gone(struct link_end *end, struct weir_subscribe_options options,
                        bool *has_gone_out) MUST_CHECK;
