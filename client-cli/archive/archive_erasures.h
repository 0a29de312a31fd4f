// Collects the `erased` marks of an archive, before its events are read.
#pragma once

#include "client-cli/archive/archive.h"
#include "client-cli/common/erased_set.h"

// The part of the file, as erased_set.h counts them.
uint32_t archive_file_part(const struct archive_file *file);

// Whether the file has an `erased` mark.
bool archive_file_has_erased(const struct archive_file *file);

// Adds the marks of the files that archive_read_next is about to read. Call it after a seek, which
// it keeps. Returns as the functions of archive.h do.
int archive_load_erasures(struct archive *archive, struct erased_set *set) MUST_CHECK;
