// systemd copies the files of LoadCredential when a unit starts, and never updates the copies.
#pragma once

#include <stdbool.h>

// Whether the path lies in $CREDENTIALS_DIRECTORY.
bool systemd_is_copy(const char *path);
