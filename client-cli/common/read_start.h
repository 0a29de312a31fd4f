// Catches places to start a read that the node would accept, but with a surprising result.
#pragma once

#include "client-cli/common/command.h"
#include "proto/model/events/version_vector.h"

// For a tail that starts at or after an id. If that id is ahead of the node, waits a few seconds
// for the node to reach it. Other subscriptions pass at once. Returns 0, or prints an error and
// returns the exit status. `offers_after` tells whether the command has the option --after.
int read_start_await_id(const struct cli *cli, struct weir *weir,
                        const struct weir_subscribe_options *subscribe, bool offers_after);

// For a read by number that has found nothing. Prints a remark and returns true if the namespace,
// which `pattern` names exactly, has only plain events. Returns false if the node does not tell.
bool read_start_remark_on_plain(const struct cli *cli, struct weir *weir, const char *pattern);

// For --until-final. Moves a fresh start to the empty cursor, where it is told of earlier removals,
// unless the node only knows that events may be gone. Other starts stay as they are. Returns 0, or
// prints an error and returns the exit status, as for a beginning that is certainly gone.
int read_start_check_beginning(const struct cli *cli, struct weir *weir,
                               struct weir_subscribe_options *subscribe);

// Finds the events that the node has had. Returns 0, or says why not and returns the exit status.
int read_start_ask_held(const struct cli *cli, struct weir *weir, struct version_vector *held);
