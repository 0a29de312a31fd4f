// The functions that copier.c and copier_start.c share.
#pragma once

#include "client-cli/link/copier.h"

void copier_say(const struct copier *copier, enum copier_tone tone, const char *format, ...)
    PRINTF_LIKE(3, 4);

// Warns, and sets the step COPIER_STOP.
void copier_stop(struct copier *copier, int status, const char *format, ...) PRINTF_LIKE(3, 4);

// Forgets the batch, and sets the step COPIER_CONNECT.
void copier_start_over(struct copier *copier, struct instant at);

// An interval of the link: `usual_ms`, or less if the heartbeat is shorter.
struct duration copier_interval(const struct copier *copier, int64_t usual_ms);

// Replaces *text by a copy of `value`, which may be NULL. ERR_MEMORY.
int copier_set_text(char **text, const char *value) MUST_CHECK;
