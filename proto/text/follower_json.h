// A follower as JSON, for the command line and HTTP.
#pragma once

#include "proto/model/subscriptions/follower.h"
#include "proto/text/json_writer.h"

// Writes a whole object, without a line feed. Unknown numbers and an empty reason are null.
void follower_json_write(struct json_writer *to, const struct follower_row *row);
