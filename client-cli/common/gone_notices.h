// Notices about removed or lost events, and the option --on-gone of the commands that read.
#pragma once

#include "client-cli/common/option.h"
#include "client/weir.h"
#include "proto/base/bytes.h"

// These options fill a struct connection_options.
extern const struct option_set gone_option_set;

// Appends "events of /metrics/** up to @900.1 are gone", safe for a terminal. ERR_MEMORY.
int gone_append_text(struct buffer *out, const struct weir_gone *gone) MUST_CHECK;

// Returns ". Likely cause: ..." to follow that text, or "" if the notice is certain.
const char *gone_likely_cause(const struct weir_gone *gone);

// Prints the notice on standard error, also with --quiet, unless it equals the previous notice.
// The caller keeps *previous, which starts as 0.
void gone_say(const struct weir_gone *gone, uint64_t *previous);

// Prints a node's error. Its advice on-gone=continue becomes the option of the command line.
void gone_say_error(const char *text);
