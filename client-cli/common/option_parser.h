// The state of a command line that is being read, as the functions in a command's tables see it.
#pragma once

#include "client-cli/common/command.h"
#include "client-cli/common/option_list.h"
#include "proto/base/err.h"

enum { OPTION_LABEL_SIZE = 32 };

// An opaque cursor that was given as an option.
struct cursor_option {
    const char *label;  // NULL: there is none, or the command resumes it itself
    const char **place; // holds the text
    uint32_t wait_ms;   // as in struct ancestry
};

struct option_parser {
    struct cli *cli;
    struct argp_state *state;
    const char *label; // of the current option, such as "--limit"; valid until the parse ends
    int action;        // -1: none
    const char *action_name;
    size_t operands_count; // before the current one, without the action
    struct cursor_option cursors[CURSOR_USES_COUNT];
    uint64_t patience_ms; // of the command, for a node that is not up yet
    struct option_list list;
    const char *values[OPTIONS_MAX]; // the last of each entry; "" for a flag, NULL if not given
    char labels[OPTIONS_MAX][OPTION_LABEL_SIZE];
};

// Ends the program with a usage error.
_Noreturn void option_refuse(const struct option_parser *parser, const char *format, ...)
    PRINTF_LIKE(2, 3);

// The last value of the option with this name: "" for a flag, and NULL if it was not given.
const char *option_value(const struct option_parser *parser, const char *name);

// The label of an option of this group that was given, or NULL.
const char *option_given(const struct option_parser *parser, const struct option_group *group);
