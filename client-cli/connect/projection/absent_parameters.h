// Warns of a parameter such as :data.usr that no event has had, and that is therefore always NULL.
#pragma once

#include "client-cli/connect/projection/projection_file.h"
#include "client-cli/connect/sink.h"

// Connects the file's parameters to run->absent_parameters, which outlasts the attempt. It precedes
// the other functions.
enum run_outcome absent_parameters_attach(struct projection_file *file,
                                          struct connect_run *run) MUST_CHECK;

// Records which of the statement's parameters the event has.
void absent_parameters_note(const struct statement *statement, const struct weir_event *event);

// Prints each new warning. Call it when the projection has caught up, since a key may occur only in
// later events.
void absent_parameters_report(const struct projection_file *file, struct connect_run *run);

// Call it after each write. It reports if the batch is newer than the process, because a busy
// projection is never idle.
void absent_parameters_end_batch(const struct projection_file *file, struct connect_run *run,
                                 const struct sink_batch *batch);
