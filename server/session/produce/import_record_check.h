// Turns a client's produce of an import record (proto/model/events/import_record.h) into a system
// event.
#pragma once

#include "server/session/produce/produce_check.h"

struct session;

// Whether the produce consists of one event of IMPORTS_NAMESPACE.
bool produce_is_import_record(const struct produce_input *input);

// As produce_check. Appends the events to store to `out`: the record, and then its copies.
enum wire_error import_record_check(struct session *session, const struct produce_input *input,
                                    struct buffer *out, struct produce_draft *draft_out,
                                    struct reason *reason) MUST_CHECK;
