// Cursors from the HTTP interface that were given as options. libweir needs them as "@1042.1".
#pragma once

#include "client-cli/common/command.h"

struct http_cursor_option {
    const char *label;  // NULL: none was given
    const char **place; // holds the text
};

struct http_cursors {
    struct http_cursor_option options[CURSOR_USES_COUNT];
    const struct connection_options *source; // of a link; NULL: the command's own cluster
};

// Asks the nodes whether the cursors are valid in their cluster, and replaces each with a text that
// `cli` owns. Without `source`, later connections insist on that cluster. Does nothing if there are
// no such cursors. Returns 0, or prints an error and returns the exit status.
int http_cursors_convert(const struct http_cursors *cursors, struct cli *cli) MUST_CHECK;
