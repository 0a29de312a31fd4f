// What the options of many commands have in common: where the node is, --output, and one argument.
#pragma once

#include "client-cli/common/command.h"

struct format_options {
    struct connection_options *connection;
    enum format format; // human or json
    char *argument;
    const char *missing; // what is missing without one; NULL: the command takes none
    const char *only;    // said behind a second one
};

// The parts of such a command's struct argp; its input is a struct format_options, or begins with
// one.
extern const struct argp_option format_option_table[];
error_t format_options_parse(int key, char *argument, struct argp_state *state);
