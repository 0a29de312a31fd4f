// How similar two words are, for "did you mean".
#pragma once

// Counts the insertions, deletions and replacements between two words. Returns 40 if one of them
// is longer than that.
unsigned edit_distance(const char *a, const char *b);
