// The environment for a child process that must not see some of our secrets.
#pragma once

// Our variables, except those that begin with one of the prefixes, whose list ends with NULL. Free
// only the array. NULL: out of memory.
char **environment_without(const char *const *prefixes);
