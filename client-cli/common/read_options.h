// The options that say how current a read must be: --after, and --linearizable.
#pragma once

#include "client-cli/common/after_options.h"
#include "client-cli/common/command.h"

// Zero-initialised: nothing was given.
struct read_options {
    struct after_options after;
    bool is_linearizable;
    struct buffer text; // holds after.cursor once it was raised
};

void read_options_deinit(struct read_options *options);

// These options fill a struct read_options, with after_option_set for its `after`.
extern const struct option_set read_option_set;

// With --linearizable, waits for a round of the leader and then calls read_options_raise. Returns
// 0, or prints an error and returns the exit status.
int read_options_await(struct read_options *options, const struct cli *cli, struct weir *weir);

// Raises after.cursor by the numbered events that the node held when it gave this result. A read
// that waits for that cursor sees them on any node. Returns as read_options_await.
int read_options_raise(struct read_options *options, const struct weir_result *result);

// Parses the id of --before, or ends the program with a usage error.
struct weir_id read_options_end_id(const char *text, const char *option,
                                   struct option_parser *parser);
