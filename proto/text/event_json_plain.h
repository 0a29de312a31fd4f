// The usual lines of event_json_read: an object in which everything but `data` is a text, or null.
#pragma once

#include "proto/text/event_json.h"

// Reads such a line. event->text is empty and has room for it and one byte more, and the defaults
// are filled in; they are still, and it is still, if the line is anything else: false.
bool event_json_read_plain(struct event_json *event, struct bytes line);
