// The callbacks through which a copier talks to the operator.
#pragma once

#include "client-cli/link/direction.h"

// For both, `context` is the address of a pointer to the direction's config.
void direction_voice_say(void *context, enum copier_tone tone, const char *text);

// Returns 0 if the reset may go on, or the exit status.
int direction_voice_confirm(void *context);
