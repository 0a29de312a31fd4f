// The files of the folder console/, which embed-console turns into a table when weir is built.
#pragma once

#include "proto/base/bytes.h"

struct console_file {
    const char *path; // in a URL: "/" or "/console/main.js"
    const char *type;
    struct bytes content;
};

extern const struct console_file CONSOLE_FILES[];
extern const size_t CONSOLE_FILES_COUNT;
