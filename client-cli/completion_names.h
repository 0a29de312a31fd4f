// Names that a node knows, for the shell to complete a word with.
#pragma once

#include "client-cli/common/command.h"

enum completion_kind { COMPLETION_NAMESPACES, COMPLETION_SUBSCRIPTIONS };

// Prints those that begin with the prefix, a line each; of namespaces only the next component, with
// a slash if there is more below it. Where no node answers within a second, nothing, and no word
// about it: somebody is typing. The exit status.
int completion_names(const struct cli *cli, enum completion_kind kind, const char *prefix);
