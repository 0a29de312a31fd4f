// Our environment, and that for a child process that must not see some of our secrets.
#pragma once

// The value of a variable, or `fallback` if it is unset or empty.
const char *environment_get(const char *name, const char *fallback);

// Our variables, except those that begin with one of the prefixes, whose list ends with NULL. Free
// only the array. NULL: out of memory.
char **environment_without(const char *const *prefixes);
