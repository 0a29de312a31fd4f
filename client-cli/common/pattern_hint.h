// Hints for patterns in the style of MQTT, NATS or a shell.
#pragma once

#include "client-cli/common/command.h"

// Remarks on each pattern that has another system's wildcard. Readers call it when nothing has
// matched. Links and policies call it at once, because they work unattended.
void pattern_hint(const struct cli *cli, const char *const *patterns, size_t count);

// Returns the end of a message that the pattern has matched nothing: a likely cause, or "".
// `is_whole` says that the whole log was searched.
const char *pattern_hint_suffix(const char *pattern, bool is_whole);
