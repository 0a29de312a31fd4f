// The errors that this thread has printed last, so that a follower can pass them on.
#pragma once

enum { LAST_ERROR_SIZE = 480 };

struct last_error {
    char text[LAST_ERROR_SIZE];
};

// Called by cli_say. Messages within one second are joined, because a remedy may follow its cause.
void last_error_add(const char *text);

// Returns the text, which may be empty, and forgets it.
struct last_error last_error_take(void);
