// A token, a source of logins, a rule or a block as a JSON object.
#pragma once

#include "proto/model/access/access_event.h"
#include "proto/text/json_writer.h"

// Writes an event of the kind GRANTED, TRUSTED, RULED or BLOCKED. `keys` is the key set of a source
// (access_rows_keys), of which only the ids are shown. Terms that cannot be read are left out.
void access_json_write(struct json_writer *to, const struct access_event *event, struct bytes keys);

// Returns the number of keys in a JSON key set, or 0 if the text is not a key set.
size_t access_json_count_keys(struct bytes keys);
